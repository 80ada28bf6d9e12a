/* dump_send.c: the stream that a source would send: the events of its files, and its own events
 * between them.
 *
 * Stored events are sent unchanged, with three exceptions. An account may have a filter
 * (dump_filter.c). An event that the replica does not know is left out or replaced
 * (dump_rewrite.c). The format description is changed if a replica could wrongly think that the
 * source was restarted, or that the stream begins at the start of a file. A ROTATE event before
 * each file gives its name. If transactions were left out, another event moves the replica's
 * position past them: a heartbeat if it uses GTIDs of MySQL, and a ROTATE if it reads by position.
 * For MariaDB's GTIDs, see dump_domains.c. The events that are made here have checksums if the
 * last format description says so. */
#include "node/serve/dump_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

static void dump_put(struct dump *d, const uint8_t *event, size_t n)
{
    /* An error stays in the wire's output; session_flush then ends the session. */
    (void)stream_put_event(d->session->wire, d->semi_sync, false, event, n);
    d->put += n;
    d->last_sent = env_now(d->session->env);
}

void dump_put_run(struct dump *d, const struct iterator_run *run)
{
    const uint8_t *fde;
    size_t n;
    d->last_sent = env_now(d->session->env);
    d->at = run->end;
    d->events += run->events;
    d->moved = true;
    d->caught_up = d->inside = false;
    if (d->filter) {
        dump_filter_run(d, run, iterator_format(d->iterator, &fde, &n));
    } else {
        (void)stream_put_events(d->session->wire, d->semi_sync, run->bytes, run->sizes,
                                run->events);
        d->put += run->n;
    }
}

/* Puts the event as it is stored: all of it, or only the header of its packet if it is sent in
 * pieces. */
static void put_stored_event(struct dump *d, const struct iterator_event *ev)
{
    if (!ev->in_pieces) {
        dump_put(d, ev->bytes, ev->n);
        return;
    }
    (void)stream_open_event(d->session->wire, d->semi_sync, ev->n);
    d->left = ev->n;
}

int dump_put_piece(struct dump *d, size_t max, struct errmsg *em)
{
    const uint8_t *bytes;
    size_t n;
    int rv = iterator_next_piece(d->iterator, max, &bytes, &n, em);
    if (rv) {
        return rv;
    }
    (void)wire_more(d->session->wire, bytes, n);
    d->put += n;
    d->left -= n;
    d->last_sent = env_now(d->session->env);
    return 0;
}

static uint32_t node_server_id(const struct dump *d)
{
    return d->session->worker->view->server_id;
}

/* ---- events that are made here ---- */

static void put_built_event(struct dump *d)
{
    if (d->scratch.err) {
        struct errmsg em;
        (void)err_set(&em, d->scratch.err, "cannot build an event: %s", err_text(d->scratch.err));
        dump_drop(d, d->scratch.err, &em);
        return;
    }
    dump_put(d, d->scratch.data, d->scratch.len);
}

static const char *name_for_replica(struct dump *d, uint64_t era, const char *file)
{
    if (!d->named_era) {
        return file;
    }
    snprintf(d->name, sizeof d->name, "%llu%c%s", (unsigned long long)era, d->separator, file);
    return d->name;
}

void dump_put_rotate(struct dump *d, uint64_t era, const char *file, uint64_t position)
{
    file = name_for_replica(d, era, file);
    buf_reset(&d->scratch);
    event_build_rotate(&d->scratch, node_server_id(d), d->checksum, file, position);
    put_built_event(d);
}

void dump_put_heartbeat(struct dump *d, uint64_t era, const char *file, uint64_t position)
{
    if (d->counts_too_far) { /* MySQL stops at a heartbeat that is before its own position */
        dump_put_position(d, era, file, position);
    }
    file = name_for_replica(d, era, file);
    buf_reset(&d->scratch);
    event_build_heartbeat(&d->scratch, node_server_id(d), d->checksum,
                          d->heartbeat_v2 && !d->old_format, file, position);
    put_built_event(d);
}

void dump_put_format(struct dump *d, const struct event_format *format, const uint8_t *event,
                     size_t n, unsigned how)
{
    struct errmsg em = {""};
    if (format->checksum != CHECKSUM_NONE && !d->knows_checksums) {
        dump_fail(d, DUMP_ERROR_CHECKSUM);
        return;
    }
    if (d->created_0 || (d->domains.seen && iterator_awaits_position(d->iterator))) {
        how |= EVENT_FDE_CREATED_0;
    }
    buf_reset(&d->scratch);
    int rv = event_build_format(&d->scratch, event, n, how, &em);
    if (rv) {
        dump_drop(d, rv, &em);
        return;
    }
    if (format->checksum == CHECKSUM_NONE && !d->is_search) {
        /* A source does not renew a checksum that nobody is meant to check. */
        memcpy(d->scratch.data + n - EVENT_CRC_SIZE, event + n - EVENT_CRC_SIZE, EVENT_CRC_SIZE);
    }
    put_built_event(d);
    d->old_format = format->post_header_count < EVENT_HEARTBEAT_V2;
    d->checksum = format->checksum == CHECKSUM_NONE ? CHECKSUM_NONE : CHECKSUM_CRC32;
}

/* ---- transactions that were left out ---- */

void dump_take_skipped(struct dump *d, const char *file, uint64_t end)
{
    d->skipped = true;
    const char *now;
    uint64_t offset;
    iterator_where(d->iterator, &d->skipped_era, &now, &offset);
    snprintf(d->skipped_file, sizeof d->skipped_file, "%s", file);
    d->skipped_end = end;
}

void dump_put_gtid_list(struct dump *d, uint8_t flags)
{
    buf_reset(&d->scratch);
    event_build_gtid_list(&d->scratch, node_server_id(d), d->checksum, d->domains.seen, flags,
                          d->at);
    put_built_event(d);
}

/* Only a ROTATE event can do that. */
void dump_put_position(struct dump *d, uint64_t era, const char *file, uint64_t position)
{
    const uint8_t *fde;
    size_t n;
    const struct event_format *format = iterator_format(d->iterator, &fde, &n);
    d->counts_too_far = false;
    dump_put_rotate(d, era, file, position);
    if (format && !dump_is_over(d)) {
        dump_put_format(d, format, fde, n, EVENT_FDE_CREATED_0 | EVENT_FDE_LOG_POS_0);
    }
}

void dump_put_skipped(struct dump *d)
{
    if (!d->skipped) {
        return;
    }
    d->skipped = false;
    if (d->mode == DUMP_BY_POSITION) {
        dump_put_position(d, d->skipped_era, d->skipped_file, d->skipped_end);
    } else {
        dump_put_heartbeat(d, d->skipped_era, d->skipped_file, d->skipped_end);
    }
    uint64_t era, offset;
    const char *file;
    iterator_where(d->iterator, &era, &file, &offset);
    d->at_era = strcmp(file, d->skipped_file) == 0 ? era : d->at_era;
    snprintf(d->at_file, sizeof d->at_file, "%s", d->skipped_file);
    d->at = d->skipped_end;
}

/* ---- stored events ---- */

/* True if the event belongs to a transaction that is left out here. These are: transactions that
 * the replica has, if it gave both a position and GTIDs, and those after the end that START SLAVE
 * UNTIL gives. (In a dump by GTIDs, the iterator leaves out what the replica has.) */
static bool is_left_out(struct dump *d, const struct iterator_event *ev,
                        const struct event_format *format)
{
    struct event_gtid g;
    if (event_is_gtid(ev->type) && (d->mode == DUMP_BY_POSITION_AND_GTIDS || d->domains.seen) &&
        event_gtid_read(format, ev->bytes, ev->n, &g, nullptr) == 0) {
        bool has = d->mode == DUMP_BY_POSITION_AND_GTIDS && g.gtid.flavour == FLAVOUR_MYSQL &&
                   gtid_set_contains(d->have, &g.gtid);
        d->leaving_out = has || (d->domains.seen && dump_domains_leaves_out(d, &g.gtid));
    }
    if (!d->leaving_out) {
        return false;
    }
    d->leaving_out = !ev->ends_transaction;
    if (ev->ends_transaction && !d->domains.seen) {
        dump_take_skipped(d, ev->file, ev->end);
    }
    return true;
}

/* Sets the event types that MySQL refuses to send from this file because of its gtid_mode. */
static void apply_gtid_mode(struct dump *d, const struct iterator_event *ev)
{
    const char *mode = dump_gtid_mode_since(d, ev->era, ev->file);
    d->unusual[EVENT_GTID] = d->unusual[EVENT_GTID_TAGGED] = mode && !strcmp(mode, "OFF");
    d->unusual[EVENT_ANONYMOUS_GTID] = d->gtid_flavour == FLAVOUR_MYSQL ||
                                       (mode && !strcmp(mode, "ON"));
}

/* Returns the setting because of which MySQL would not send this event, or NULL. */
static const char *forbidding_setting(const struct dump *d, const struct iterator_event *ev)
{
    if (ev->type == EVENT_ANONYMOUS_GTID && d->unusual[EVENT_ANONYMOUS_GTID]) {
        return d->gtid_flavour == FLAVOUR_MYSQL ? "AUTO_POSITION = 1" : "@@GLOBAL.GTID_MODE = ON";
    }
    return (ev->type == EVENT_GTID || ev->type == EVENT_GTID_TAGGED) && d->unusual[EVENT_GTID]
               ? "@@GLOBAL.GTID_MODE = OFF"
               : nullptr;
}

static void announce_file(struct dump *d, const struct iterator_event *ev,
                          const struct event_format *format, const uint8_t *fde, size_t n)
{
    /* If the iterator began at the very end of a file, its first event may be in the next file. The
     * replica has not been told the name of that one. */
    bool known = d->announced && strcmp(ev->file, d->at_file) == 0;
    d->announced = false;
    if (known) {
        return;
    }
    dump_put_rotate(d, ev->era, ev->file, ev->start);
    if (ev->type != EVENT_FORMAT_DESCRIPTION && format) {
        dump_put_format(d, format, fde, n, EVENT_FDE_CREATED_0 | EVENT_FDE_LOG_POS_0);
    }
}

/* Notes that the dump has passed this event, or these transactions. */
static void move_past(struct dump *d, const struct iterator_event *ev)
{
    d->at = ev->end;
    d->at_era = ev->era;
    snprintf(d->at_file, sizeof d->at_file, "%s", ev->file);
    d->moved = true;
}

static void put_wanted_event(struct dump *d, const struct iterator_event *ev,
                             const struct event_format *format, const uint8_t *fde, size_t n)
{
    /* MySQL skips everything up to the next GTID or ROTATE. If the file ends first, only an old
     * version sends the heartbeat. */
    if (d->skipped && d->gtid_flavour == FLAVOUR_MYSQL && ev->type == EVENT_STOP) {
        dump_take_skipped(d, ev->file, ev->end);
        return;
    }
    d->skipped = d->skipped &&
                 !(ev->new_file && d->gtid_flavour == FLAVOUR_MYSQL && !d->old_format);
    dump_put_skipped(d);
    if (!dump_is_over(d) && ev->new_file) {
        announce_file(d, ev, format, fde, n);
    }
    if (dump_is_over(d)) {
        return;
    }
    move_past(d, ev);
    d->events++;
    d->inside = ev->inside;
    if (!d->skips_replication || !(event_flags(ev->bytes) & EVENT_FLAG_SKIP)) {
        dump_put_content(d, ev);
    } else {
        (void)dump_rewrite(d, ev, format); /* MariaDB fails there before it looks at the flag */
    }
}

void dump_put_event(struct dump *d, const struct iterator_event *ev)
{
    const uint8_t *fde;
    size_t n;
    const struct event_format *format = iterator_format(d->iterator, &fde, &n);
    CHECK(format); /* the iterator returns no event before it has a format description */
    if (ev->skipped) {
        dump_take_skipped(d, ev->skipped_file, ev->skipped_end);
    }
    if (ev->new_file && format->flavour == FLAVOUR_MYSQL) {
        apply_gtid_mode(d, ev);
    }
    if ((ev->new_file && dump_must_ask_again(d, ev->era, fde, n)) ||
        (d->limit.era && !ev->left_out && dump_limit_withholds(d, ev))) {
        return;
    }
    if (forbidding_setting(d, ev)) {
        dump_fail_gtid_event(d, ev, forbidding_setting(d, ev));
        return;
    }
    if (!ev->left_out && !is_left_out(d, ev, format)) {
        put_wanted_event(d, ev, format, fde, n);
    } else if (d->domains.seen) {
        d->examined += ev->end - d->at;
        move_past(d, ev);
    }
    if (d->domains.seen && !dump_is_over(d)) {
        dump_domains_after(d, ev);
    }
}

void dump_put_content(struct dump *d, const struct iterator_event *ev)
{
    const uint8_t *fde;
    size_t n;
    const struct event_format *format = iterator_format(d->iterator, &fde, &n);
    if (d->filter && !dump_filter_event(d, ev, format)) {
        return;
    }
    if (ev->type == EVENT_FORMAT_DESCRIPTION) {
        dump_put_format(d, format, ev->bytes, ev->n, EVENT_FDE_AS_IS);
    } else {
        switch (dump_rewrite(d, ev, format)) {
        case SEND_AS_IS: put_stored_event(d, ev); break;
        case LEAVE_OUT: break;
        case SEND_DUMMY:
        case SEND_BEGIN: put_built_event(d); break;
        }
    }
}
