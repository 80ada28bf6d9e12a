/* dump.c: the life cycle of a dump. It reads events and sends them; or it waits: for its replica,
 * for new events, or for the next heartbeat.
 *
 * Happy path: events go from the iterator to the wire, until as many bytes wait for the replica as
 * the dump may queue. When the kernel has taken them, dump_drained continues. A large event is sent
 * in pieces, each as large as space permits. At the watermark the dump waits for dump_changed.
 * While nothing new arrives, heartbeats tell the replica that this node is alive. If the replica
 * asks for a place that does not exist yet, the dump waits in the same way, and dump_changed opens
 * the iterator.
 *
 * The queue: a dump may queue `queue_each` bytes (struct serve_limits), but not more than an eighth
 * of what the other dumps leave of `queue_all`. So slow replicas cannot take the memory of the
 * others. DUMP_QUEUE_MIN is always allowed, so very many slow replicas may exceed the total. A dump
 * that waits for its replica also frees its read buffer.
 *
 * A stale node (staleness.h): a replica that has everything would show no lag and no error. So its
 * connection is closed. It reconnects at once, and is refused when it registers, which puts the
 * reason into its status until the next attempt. That attempt gets a dump again. A replica gives up
 * after some attempts in a row without an event, ten by default on MySQL 8.4, so it must not be
 * refused twice. Readers stay connected, because some of them never reconnect.
 *
 * Failure modes: see dump_error.c. In the middle of a large event no error packet can be sent, so
 * the connection is just closed. If a replica vanishes, its stream notices that nobody confirms the
 * next heartbeat or keep-alive probe, and closes. */
#include "node/serve/dump_impl.h"

#include "node/serve/relay.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/result.h"
#include "storage/filelist.h"

#include <stdio.h>
#include <string.h>

/* longest delay until the loop learns that a dump has moved */
constexpr struct duration REPORT_EVERY = MILLISECONDS(500);

/* A filter may hide nearly everything, so that the queue never fills. After this many bytes the
 * dump pauses, and the worker serves its other clients. */
constexpr int EXAMINED_MAX = 8 << 20;
/* time between two checks whether a dump gets the memory that it waits for */
constexpr struct duration MEMORY_RETRY = MILLISECONDS(50);

/* ---- sending ---- */

/* Returns how many bytes may be put now. 0: there is not enough room for an event or a piece of
 * one. */
static size_t queue_room(const struct dump *d)
{
    const struct worker *w = d->session->worker;
    size_t each = w->anchor->queue_each, all = w->anchor->queue_all;
    size_t others = w->host->counters->queued - d->queued;
    size_t part = others < all ? (all - others) / 8 : 0;
    each = each < part ? each : part;
    each = each > DUMP_QUEUE_MIN ? each : DUMP_QUEUE_MIN;
    size_t used = env_stream_pending(d->session->stream) + d->put;
    bool pauses = d->examined >= EXAMINED_MAX || dump_filter_must_wait(d) ||
                  time_is_set(d->rests_until) ||
                  (d->session->relay && relay_holds_back_dump(d->session->relay));
    return used + DUMP_EVENT < each && !pauses ? each - used : 0;
}

/* Has the replica got only a part of a transaction? */
static bool is_inside_transaction(const struct dump *d)
{
    return d->left || d->inside || dump_filter_is_busy(d);
}

/* Counts again how many bytes wait for the replica. */
static void update_queued(struct dump *d)
{
    size_t queued = dump_is_over(d) ? 0 : env_stream_pending(d->session->stream);
    atomic_fetch_add(&d->session->worker->host->counters->queued, queued - d->queued);
    d->queued = queued;
}

static void dump_flush(struct dump *d)
{
    d->put = 0;
    session_flush(d->session);
    update_queued(d);
}

static void reached_visible_end(struct dump *d)
{
    const char *file;
    uint64_t end;
    if (iterator_take_skipped(d->iterator, &file, &end)) {
        dump_take_skipped(d, file, end);
    }
    dump_put_skipped(d);
    d->moved = d->moved || !d->caught_up;
    d->caught_up = true;
    if (d->non_block && d->unconfirmed && !dump_is_over(d)) {
        dump_fail_unconfirmed(d);
    } else if (d->non_block && !dump_is_over(d)) {
        dump_finish(d);
    }
}

/* Replaces the dump's iterator with `next`, which reads the binlog of the next era. */
static void dump_read_from(struct dump *d, struct iterator *next)
{
    iterator_close(d->iterator);
    d->iterator = next;
    iterator_cut_large(d->iterator, DUMP_EVENT);
    d->announced = false;
}

/* Continues with the next era for a program that copies the files (mysqlbinlog, mariadb-binlog).
 *
 * The sources of both eras may count their files from 1 on. So a file of the new era could
 * overwrite an older one in the copy. If the program asked for ERA.FILE, it gets names in that form
 * for all files. If not, an error tells it to use that form. */
[[nodiscard]] static int copy_next_era(struct dump *d, struct errmsg *em)
{
    struct iterator *next;
    uint64_t era, offset;
    const char *file;
    int rv = iterator_open_next_whole(d->iterator, &next, em);
    if (rv) {
        return rv;
    }
    iterator_where(next, &era, &file, &offset);
    if (!d->named_era) {
        dump_fail_era(d, era, file);
        iterator_close(next);
        return 0;
    }
    dump_read_from(d, next);
    return 1;
}

/* A search does not wait at the end of an era: the next one may never get a new transaction. */
[[nodiscard]] static int search_next_era(struct dump *d, struct errmsg *em)
{
    struct iterator *next;
    int rv = iterator_open_next_once(d->iterator, &next, em);
    if (rv) {
        return rv;
    }
    dump_read_from(d, next);
    return 1;
}

/* A dump by position has reached the end of an era. It continues with the first transaction of the
 * next era that is new to the replica. Until there is one, the dump stays at the end of its era. */
[[nodiscard]] static int cross_era(struct dump *d, struct errmsg *em)
{
    const char *program = d->session->program;
    if (d->is_search) {
        return search_next_era(d, em);
    }
    if (!strcmp(program, "mysqlbinlog") || !strcmp(program, "mariadb-binlog")) {
        return copy_next_era(d, em);
    }
    if (d->era) {
        /* The client is the leader of another cluster. It copies the files of the next era whole,
         * as a new era, so it has to connect anew. */
        (void)err_set(em, E_CLOSED, "the era ends here, and the next one has another source");
        dump_drop(d, E_CLOSED, em);
        return 0;
    }
    int rv = d->next_era ? 0 : iterator_open_next_era(d->iterator, &d->next_era, em);
    rv = rv ? rv : iterator_find_new(d->next_era, em);
    if (rv > 0) {
        dump_read_from(d, d->next_era);
        d->next_era = nullptr;
    }
    return rv;
}

static void dump_iterator_failed(struct dump *d, int rv, const struct errmsg *em)
{
    if (rv == ITERATOR_DIVERGED && d->ahead) {
        /* The replica has a GTID that this node lacks. Another node may have it: the leader has not
         * found it errant. So only close the connection, and the replica tries again. */
        dump_drop(d, rv, em);
    } else if (rv == ITERATOR_DIVERGED || rv == ITERATOR_HOLE) {
        dump_fail_gtid(d, rv, iterator_missing_gtid(d->iterator));
    } else if (rv == ITERATOR_UNDECIDABLE) {
        dump_fail_because(d, em);
    } else if (rv == ITERATOR_PURGED && d->gtid_flavour == FLAVOUR_NONE) {
        /* The next file was purged. Only a replica that reads by position gets this error. One that
         * reads by GTID may lack nothing: perhaps it was ahead of this node, which has fetched
         * newer files since. For such a replica the branch below closes the connection, and it
         * tries again. */
        dump_fail(d, DUMP_ERROR_NO_NEXT);
    } else {
        dump_drop(d, rv, em);
    }
}

/* Sends the next whole transactions at once, unless some of their events have to be looked at one
 * by one. Returns the same as iterator_next_run. */
[[nodiscard]] static int send_next_run(struct dump *d, size_t max, struct errmsg *em)
{
    struct iterator_run run;
    if (d->left || d->skipped || d->leaving_out || d->domains.until || d->limit.era ||
        d->skips_replication || d->mode == DUMP_BY_POSITION_AND_GTIDS) {
        return 0;
    }
    int rv = iterator_next_run(d->iterator, max, d->unusual, &run, em);
    if (rv > 0) {
        dump_put_run(d, &run);
    }
    return rv;
}

/* Sends what comes next: whole transactions or a piece of a large event, of at most `max` bytes, or
 * a single event. Returns > 0; 0 at the watermark; or an error. */
[[nodiscard]] static int send_next_event(struct dump *d, size_t max, struct errmsg *em)
{
    struct iterator_event ev;
    if (dump_filter_is_busy(d)) {
        int rv = dump_filter_continue(d, max, em);
        dump_domains_check_end(d);
        return rv;
    }
    if (d->left) {
        int rv = dump_put_piece(d, max, em);
        dump_domains_check_end(d);
        return rv ? rv : 1;
    }
    if (d->search_tables) {
        d->examined += iterator_skip_other_tables(d->iterator, d->search_tables);
    }
    int rv = send_next_run(d, max, em);
    if (rv) {
        return rv;
    }
    rv = iterator_next(d->iterator, &ev, em);
    if (rv > 0) {
        d->caught_up = false;
        dump_put_event(d, &ev);
    }
    return rv;
}

static bool reads_old_file(const struct dump *d)
{
    const struct filelist *files = d->session->worker->sub.fileset->files;
    size_t at;
    return filelist_find(files, d->at_era, d->at_file, &at) && at + 1 < filelist_count(files);
}

/* Pauses a dump that reads an old binlog file while the node is saturated. All such dumps of a
 * worker share one allowance of time. A pause lasts at most a second, so that the replica does not
 * time out. */
static void dump_give_way(struct dump *d, struct instant began)
{
    struct worker *w = d->session->worker;
    struct instant now = env_now(w->env);
    struct duration rest = store_rest_after(w->store, time_diff(now, began));
    if (time_is_set(rest) && !time_is_set(d->rests_until) && reads_old_file(d)) {
        struct instant until =
            time_add(time_add(time_max(w->rests_until, began), time_diff(now, began)), rest);
        w->rests_until = time_min(until, time_add(now, SECONDS(1)));
        /* A timer cannot wait for less, so shorter rests add up. */
        d->rests_until = time_gt(w->rests_until, time_add(now, MILLISECONDS(1))) ? w->rests_until
                                                                                 : INSTANT_NONE;
    }
    if (time_is_set(d->rests_until)) {
        env_timer_start(&d->pause, time_diff_or_zero(d->rests_until, now));
    }
}

static _Atomic uint32_t *sent_away_slot(const struct worker *w, uint32_t server_id)
{
    return &w->anchor->sent_away[server_id % SENT_AWAY_SLOTS];
}

/* Call it when there is nothing to send. Bytes that are still queued would be lost with the
 * connection, so the dump then waits for dump_drained. */
static void send_away_if_stale(struct dump *d)
{
    struct worker *w = d->session->worker;
    if (w->stale && d->is_server && !dump_is_over(d) && !is_inside_transaction(d) &&
        !env_stream_pending(d->session->stream)) {
        *sent_away_slot(w, d->server_id) = d->server_id;
        session_end(d->session);
    }
}

bool dump_was_sent_away(struct worker *w, uint32_t server_id)
{
    uint32_t expected = server_id;
    return server_id &&
           atomic_compare_exchange_strong(sent_away_slot(w, server_id), &expected, 0) && w->stale;
}

void dump_send_events(struct dump *d)
{
    struct errmsg em = {""};
    if (dump_is_over(d) || d->phase < DUMP_OPENING || (!d->iterator && !dump_open(d))) {
        if (!dump_is_over(d)) {
            dump_flush(d);
        }
        if (d->phase > DUMP_OPENING) {
            send_away_if_stale(d);
        }
        return;
    }
    int rv = 1;
    size_t max;
    bool waits = false;
    struct instant began = env_now(d->session->env);
    d->rests_until = time_gt(d->rests_until, began) ? d->rests_until : INSTANT_NONE;
    while (!dump_is_over(d) && rv != 0 && (max = queue_room(d)) > 0) {
        rv = send_next_event(d, max, &em);
        if (rv == ITERATOR_ERA_END) {
            rv = cross_era(d, &em);
        }
        if (dump_is_over(d)) {
            break;
        }
        if (dump_can_wait(d, rv, &em)) {
            waits = true;
            rv = 0;
            break;
        }
        if (rv < 0) {
            dump_iterator_failed(d, rv, &em);
        } else if (rv == 0) {
            reached_visible_end(d);
        }
        if (d->last && !is_inside_transaction(d) && !dump_is_over(d)) {
            dump_stop(d, END_SHUTDOWN);
            session_send_and_end(d->session);
        }
    }
    if (dump_is_over(d)) {
        return;
    }
    dump_enter(d, rv ? DUMP_FULL : DUMP_SENDING);
    /* Nothing tells a dump that a relay has stopped holding it back. */
    if (d->examined >= EXAMINED_MAX || dump_filter_must_wait(d) || (rv && d->session->relay)) {
        env_timer_start(&d->pause, d->examined >= EXAMINED_MAX ? NANOSECONDS(1) : MEMORY_RETRY);
    }
    d->examined = 0;
    if ((rv == 0 && !waits) || (d->large.n > DUMP_EVENT && !dump_filter_is_busy(d))) {
        iterator_free_buffer(d->iterator);
        d->large.n = 0;
    }
    dump_flush(d);
    if (d->filter && !dump_is_over(d)) {
        dump_filter_count_memory(d);
    }
    if (rv && !dump_is_over(d)) {
        dump_give_way(d, began);
    } else if (!waits) {
        send_away_if_stale(d);
    }
    struct worker *w = d->session->worker;
    if (d->moved && !dump_is_over(d) && !w->reporting_soon && !w->closing) {
        w->reporting_soon = true;
        env_timer_start(&w->reporting, REPORT_EVERY);
    }
}

void dump_changed(struct dump *d)
{
    if (d->phase != DUMP_FULL) {
        dump_send_events(d);
    }
}

void dump_rest(struct dump *d)
{
    if (d->phase == DUMP_FULL && !dump_filter_is_busy(d)) {
        iterator_free_buffer(d->iterator);
    }
    if (d->filter) {
        filter_rest(d->filter);
    }
    wire_rest(d->session->wire);
    if (d->moved) {
        d->moved = false;
        dump_note(d, NOTE_DUMP_MOVED);
    }
}

void dump_drained(struct dump *d)
{
    update_queued(d);
    if (d->phase == DUMP_FULL) {
        dump_enter(d, DUMP_SENDING);
        dump_send_events(d);
    } else if (d->session->worker->stale) {
        dump_send_events(d);
    }
}

static void pause_timer_fired(struct env_timer *timer)
{
    struct dump *d = CONTAINER_OF(timer, struct dump, pause);
    if (!dump_is_over(d)) {
        dump_drained(d);
    }
}

/* ---- heartbeats ---- */

static void send_heartbeat(struct dump *d)
{
    if (d->phase == DUMP_NO_PLACE) {
        dump_put_stand_in(d);
    }
    if (d->phase == DUMP_NO_PLACE_FORMAT && !dump_is_over(d)) {
        dump_put_heartbeat(d, d->named_era, d->file, d->position);
    } else if (d->iterator && d->at > EVENT_MAGIC_SIZE) {
        /* The heartbeat names the file and position up to which events were sent, because the
         * replica has the format description of that file. d->iterator may be in a later file
         * already. */
        dump_put_heartbeat(d, d->at_era, d->at_file, d->at);
    }
    if (!dump_is_over(d)) {
        dump_flush(d);
    }
}

/* Sends heartbeats only while the dump waits for new events, or for the archive. While bytes are
 * queued, they show that the node is alive. No source sends one in the middle of a transaction. */
static void heartbeat_timer_fired(struct env_timer *timer)
{
    struct dump *d = CONTAINER_OF(timer, struct dump, timer);
    struct instant now = env_now(d->session->env), due = time_add(d->last_sent, d->period);
    if (dump_is_over(d)) {
        return;
    }
    if (time_ge(now, due)) {
        if (d->phase != DUMP_FULL && !is_inside_transaction(d) &&
            env_stream_pending(d->session->stream) == 0) {
            send_heartbeat(d);
        }
        due = time_add(now, d->period);
    }
    if (!dump_is_over(d)) {
        env_timer_start(&d->timer, time_diff(due, now));
    }
}

/* ---- life ---- */

void dump_answered(struct dump *d, const struct reply *reply)
{
    if (dump_filter_server_checked(d, reply)) {
        dump_admit(d);
    }
}

/* The audit trail omits the dumps of registered replicas, because they reconnect too often. Any
 * client can register as a replica; it then appears only in the node's log and its list of
 * replicas. */
static void audit_dump(const struct dump *d)
{
    if (d->is_search || !d->session->registered) {
        LOCAL_BUF(text, 4 * AUDIT_TEXT_SIZE);
        buf_str(&text, d->is_search ? "SEARCH BINLOG" : "DUMP BINLOG");
        if (d->file[0]) {
            buf_printf(&text, " IN '%s' FROM %llu", d->file, (unsigned long long)d->position);
        }
        if (d->search_tables) {
            buf_printf(&text, " FOR TABLES '%.*s'", AUDIT_TEXT_SIZE, d->search_tables);
        }
        session_note_access(d->session, buf_cstr(&text), false);
    }
}

void dump_begin(struct session *s, const struct packet *packet)
{
    struct dump *d = dump_new(s, packet);
    if (!d) {
        return;
    }
    env_timer_open(s->env, &d->timer, heartbeat_timer_fired);
    env_timer_open(s->env, &d->pause, pause_timer_fired);
    s->dump = d;
    session_enter(s, SESSION_DUMPING);
    dump_find_unusual(d);
    wire_seq_separate(s->wire, true);
    wire_gather_to(s->wire, s->stream);
    /* After an ordinary end of the data, Debezium's binlog library waits for up to two minutes. It
     * may then resume after the transaction of which it has only a part. */
    env_stream_reset_at_death(s->stream);
    d->since_wall = env_wall(s->env);
    d->last_sent = env_now(s->env);
    if (time_is_set(d->period)) {
        env_timer_start(&d->timer, d->period);
    }
    env_log(
        s->env, d->is_search ? ENV_DEBUG : ENV_INFO,
        "dump begins id=%lu who=%s server_id=%lu uuid=%s mode=%s file=%s position=%llu semi_sync=%d",
        (unsigned long)s->sql.connection_id, session_name(s).text, (unsigned long)d->server_id,
        d->uuid[0] ? d->uuid : "-", d->mode == DUMP_BY_POSITION ? "position" : "gtid",
        d->file[0] ? d->file : "-", (unsigned long long)d->position, (int)d->semi_sync);
    audit_dump(d);
    LIST_INSERT_HEAD(&s->worker->dumps, d, link);
    store_sub_pause(&s->worker->sub, false); /* dump_send_events checks for new bytes after this */
    dump_note(d, NOTE_DUMP_BEGINS);
    if (!dump_filter_checks_server(d)) {
        dump_admit(d);
    }
}

bool dump_finish_transaction(struct dump *d)
{
    d->last = is_inside_transaction(d);
    return d->last;
}

void dump_stop(struct dump *d, enum session_end_reason why)
{
    if (wire_is_open(d->session->wire)) {
        return; /* the replica would take a packet for a part of the event */
    }
    if (why == END_DUPLICATE) {
        dump_put_error(d, DUMP_ERROR_DUPLICATE);
    } else if (why == END_SHUTDOWN && d->session->worker->view->flavour != FLAVOUR_MARIADB) {
        put_eof(d->session->wire, STATUS_AUTOCOMMIT, 0); /* as a MySQL source does */
    }
}

struct dump *dump_next(struct dump *d)
{
    return LIST_NEXT(d, link);
}

static void describe_obstacle(const struct dump *d, char *text)
{
    const struct gtid *passed = d->iterator ? iterator_passed_gtid(d->iterator) : nullptr;
    char name[GTID_TEXT_SIZE];
    if (d->non_block || (dump_is_over(d) && !d->is_dropped)) {
        return;
    }
    if (d->obstacle[0]) {
        memcpy(text, d->obstacle, OBSTACLE_SIZE);
    } else if (passed) {
        gtid_text(passed, name, sizeof name);
        snprintf(text, OBSTACLE_SIZE, "it waits for GTID %s, and so skips later transactions",
                 name);
    }
}

static struct serve_replica describe_replica(const struct dump *d)
{
    const struct session *s = d->session;
    struct serve_replica r = {.connection_id = s->sql.connection_id,
                              .server_id = d->server_id,
                              .gtid = d->mode != DUMP_BY_POSITION,
                              .era = d->at_era,
                              .waits = d->phase == DUMP_NO_PLACE ||
                                       d->phase == DUMP_NO_PLACE_FORMAT,
                              .position = d->at_file[0] ? d->at : d->position,
                              .caught_up = d->caught_up,
                              .is_answered = d->iterator && !iterator_awaits_position(d->iterator),
                              .since_wall = d->since_wall};
    snprintf(r.uuid, sizeof r.uuid, "%s", d->uuid);
    snprintf(r.user, sizeof r.user, "%s", s->sql.user);
    snprintf(r.account_host, sizeof r.account_host, "%s", s->sql.account_host);
    snprintf(r.peer, sizeof r.peer, "%s", s->peer);
    snprintf(r.file, sizeof r.file, "%.255s", d->at_file[0] ? d->at_file : d->file);
    if (s->registered) {
        r.registered = true;
        snprintf(r.host, sizeof r.host, "%.63s", s->registered->host);
        r.port = s->registered->port;
    }
    describe_obstacle(d, r.obstacle);
    return r;
}

void dump_note(struct dump *d, enum serve_note_kind kind)
{
    if ((!d->is_search && !d->limit.era) || kind == NOTE_DUMP_WAITS) {
        struct serve_replica replica = describe_replica(d);
        session_note(d->session->worker, kind, &replica);
    }
}

void dump_note_ahead(struct dump *d, struct gtid_set *ahead, struct gtid_set *until)
{
    struct serve_replica replica = describe_replica(d);
    session_note_ahead(d->session->worker, &replica, ahead, until);
}

void dump_close(struct dump *d)
{
    struct worker *w = d->session->worker;
    dump_note(d, NOTE_DUMP_ENDS);
    LIST_REMOVE(d, link);
    atomic_fetch_sub(&w->host->counters->queued, d->queued);
    d->queued = 0;
    env_timer_close(&d->timer);
    env_timer_close(&d->pause);
    iterator_close(d->iterator);
    iterator_close(d->next_era);
    d->iterator = d->next_era = nullptr;
    env_log(w->env, d->is_search ? ENV_DEBUG : ENV_INFO,
            "dump ends id=%lu peer=%s server_id=%lu file=%s position=%llu events=%llu",
            (unsigned long)d->session->sql.connection_id, d->session->peer,
            (unsigned long)d->server_id, d->at_file[0] ? d->at_file : "-",
            (unsigned long long)d->at, (unsigned long long)d->events);
    if (LIST_EMPTY(&w->dumps)) {
        store_sub_pause(&w->sub, true);
    }
}
