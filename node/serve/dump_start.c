/* dump_start.c: starts a dump: what the replica asks for, in which dialect, and where the dump
 * begins.
 *
 * Happy path: the command and the session's variables make a struct dump. The iterator is opened. A
 * ROTATE event tells the replica where the dump begins. If that is in the middle of a file, the
 * format description of the file follows.
 *
 * The replica may ask for a position that this node does not have yet. Either the node has no
 * binlog file, or the replica has read further on the source itself. Then the dump waits. Its
 * heartbeats confirm the position that the replica has.
 *
 * Failure modes: the place never existed, or it is gone: see dump_error.c. */
#include "node/serve/dump_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* shortest heartbeat interval */
constexpr struct duration PERIOD_MIN = MILLISECONDS(1);

/* For each phase, the phases that may follow it, as bits. */
static const unsigned next_phases[] = {
    [DUMP_ASKING] = 1u << DUMP_CATCHING_UP | 1u << DUMP_JUDGING | 1u << DUMP_OPENING,
    [DUMP_CATCHING_UP] = 1u << DUMP_ASKING,
    [DUMP_JUDGING] = 1u << DUMP_OPENING,
    [DUMP_OPENING] = 1u << DUMP_NO_PLACE | 1u << DUMP_SENDING,
    [DUMP_NO_PLACE] = 1u << DUMP_NO_PLACE_FORMAT | 1u << DUMP_SENDING,
    [DUMP_NO_PLACE_FORMAT] = 1u << DUMP_SENDING,
    [DUMP_SENDING] = 1u << DUMP_SENDING | 1u << DUMP_FULL,
    [DUMP_FULL] = 1u << DUMP_SENDING};

void dump_enter(struct dump *d, enum dump_phase next)
{
    CHECK(next_phases[d->phase] >> next & 1);
    d->phase = next;
}

/* ---- opening ---- */

/* Splits "base.000123" into the length of its base name and the number. */
[[nodiscard]] static bool split_name(const char *name, size_t *base, unsigned long long *number)
{
    const char *dot = strrchr(name, '.');
    if (!dot || !dot[1] || strspn(dot + 1, "0123456789") != strlen(dot + 1) ||
        strlen(dot + 1) > 18) {
        return false;
    }
    *base = (size_t)(dot - name);
    *number = strtoull(dot + 1, nullptr, 10);
    return true;
}

enum file_order dump_file_order(const char *name, const char *other)
{
    size_t base, other_base;
    unsigned long long number, other_number;
    if (!split_name(name, &base, &number) || !split_name(other, &other_base, &other_number) ||
        base != other_base || memcmp(name, other, base) != 0) {
        return FILE_UNRELATED;
    }
    return number > other_number ? FILE_LATER : FILE_NOT_LATER;
}

/* The place that the replica asks for does not exist here. Could it exist later, when the source
 * has written more? new_file: the whole file is missing, so the question is whether the source
 * could create it. Otherwise only the position is missing, so the question is whether this file
 * still grows. */
static bool place_may_come(struct dump *d, bool new_file)
{
    const struct fileset_entry *end;
    uint64_t offset;
    if (!store_sub_visible_end(&d->session->worker->sub, &end, &offset)) {
        return new_file;
    }
    if (d->named_era && d->named_era != end->file->era) {
        return false;
    }
    return new_file ? dump_file_order(d->file, end->file->name) == FILE_LATER
                    : strcmp(end->file->name, d->file) == 0;
}

/* How the format description is changed for a dump that begins after it. MySQL does not change it
 * for a client that has sent a GTID set. */
static unsigned dump_format_changes(const struct dump *d)
{
    return d->mode == DUMP_BY_POSITION_AND_GTIDS ? EVENT_FDE_AS_IS
                                                 : EVENT_FDE_CREATED_0 | EVENT_FDE_LOG_POS_0;
}

static void wait_for_place(struct dump *d, const struct errmsg *why)
{
    if (d->mode != DUMP_BY_GTIDS && d->file[0] && d->phase == DUMP_OPENING) {
        env_log(d->session->env, ENV_INFO,
                "dump waits id=%lu peer=%s replica_ahead=1 file=%s position=%llu why=\"%s\"",
                (unsigned long)d->session->sql.connection_id, d->session->peer, d->file,
                (unsigned long long)d->position, why->text);
        dump_enter(d, DUMP_NO_PLACE);
        snprintf(d->obstacle, sizeof d->obstacle,
                 "it waits for %.80s:%llu, which this node does not have", d->file,
                 (unsigned long long)d->position);
        dump_note(d, NOTE_DUMP_MOVED);
        dump_put_rotate(d, d->named_era, d->file, d->position);
    }
}

/* Puts a format description before the first heartbeat, as every source does: it decides how a
 * replica reads a heartbeat. The file that the replica waits for may not exist yet, so this is the
 * description of the newest file. The right one follows when the dump can begin. */
void dump_put_stand_in(struct dump *d)
{
    struct store_sub *sub = &d->session->worker->sub;
    const struct fileset_entry *end;
    struct iterator *iterator;
    struct iterator_event ev;
    struct errmsg em = {""};
    uint64_t offset;
    const uint8_t *fde;
    size_t n;
    if (!store_sub_visible_end(sub, &end, &offset) || offset <= EVENT_MAGIC_SIZE) {
        return;
    }
    int rv = iterator_open_position(sub, end->file->era, end->file->name, EVENT_MAGIC_SIZE,
                                    &iterator, &em);
    if (!rv) {
        rv = iterator_next(iterator, &ev, &em);
        const struct event_format *format = rv > 0 ? iterator_format(iterator, &fde, &n) : nullptr;
        if (format) {
            dump_enter(d, DUMP_NO_PLACE_FORMAT);
            dump_put_format(d, format, fde, n, EVENT_FDE_CREATED_0 | EVENT_FDE_LOG_POS_0);
        }
        iterator_close(iterator);
    }
    if (rv < 0) {
        env_log(d->session->env, ENV_WARN, "dump: cannot read %s: %s", end->file->name, em.text);
    }
}

bool dump_can_wait(struct dump *d, int rv, const struct errmsg *em)
{
    constexpr struct duration WARN_EVERY = SECONDS(60);
    constexpr struct duration STARVED_TIME = SECONDS(10);
    if (rv != ITERATOR_WAITS && (rv != ITERATOR_UNAVAILABLE || d->is_search || d->non_block)) {
        d->waits_since = INSTANT_NONE;
        return false;
    }
    struct instant now = env_now(d->session->env);
    d->waits_since = time_is_set(d->waits_since) ? d->waits_since : now;
    bool is_starved = time_gt(time_diff(now, d->waits_since), STARVED_TIME);
    if (is_starved) {
        d->session->worker->host->counters->starved_at = now;
    }
    if ((is_starved || rv == ITERATOR_UNAVAILABLE) && time_ge(now, d->warn_at)) {
        d->warn_at = time_add(now, WARN_EVERY);
        env_log(d->session->env, ENV_WARN, "dump waits for the archive id=%lu who=%s why=\"%s\"",
                (unsigned long)d->session->sql.connection_id, session_name(d->session).text,
                em->text);
    }
    return true;
}

/* No event begins at the position. A source notices that only after the format description, when it
 * takes some other bytes for the length of an event. */
static void fail_inside_event(struct dump *d)
{
    static const enum dump_error errors[] = {[MISREAD_BOGUS] = DUMP_ERROR_NO_EVENT,
                                             [MISREAD_TOO_LARGE] = DUMP_ERROR_TOO_LARGE,
                                             [MISREAD_TRUNCATED] = DUMP_ERROR_TRUNCATED};
    enum iterator_misreading misreading = MISREAD_BOGUS;
    struct iterator *iterator;
    struct iterator_event ev;
    struct errmsg em;
    const uint8_t *fde;
    size_t n;
    if (!iterator_open_position(&d->session->worker->sub, d->named_era ? d->named_era : d->era,
                                d->file, EVENT_MAGIC_SIZE, &iterator, &em) &&
        iterator_next(iterator, &ev, &em) > 0) {
        const struct event_format *format = iterator_format(iterator, &fde, &n);
        misreading = iterator_misread(iterator, d->position);
        dump_put_rotate(d, ev.era, ev.file, d->position);
        dump_put_format(d, format, fde, n, dump_format_changes(d));
    }
    iterator_close(iterator);
    if (!dump_is_over(d)) {
        dump_fail(d, errors[misreading]);
    }
}

static void iterator_not_opened(struct dump *d, int rv, const struct errmsg *em)
{
    bool wait = false;
    if (dump_can_wait(d, rv, em)) {
        return;
    }
    switch (rv) {
    case ITERATOR_NOT_YET: wait = !d->non_block || !d->session->worker->sub.fileset; break;
    case ITERATOR_UNKNOWN_FILE: wait = !d->non_block && place_may_come(d, true); break;
    case ITERATOR_BEYOND: wait = !d->non_block && place_may_come(d, false); break;
    default: break;
    }
    if (wait) {
        wait_for_place(d, em);
        return;
    }
    if (d->unconfirmed) { /* another node may have that place */
        dump_fail_unconfirmed(d);
        return;
    }
    switch (rv) {
    case ITERATOR_NOT_YET: dump_finish(d); break;
    case ITERATOR_UNKNOWN_FILE: dump_fail(d, DUMP_ERROR_UNKNOWN_FILE); break;
    case ITERATOR_BEYOND: dump_fail(d, DUMP_ERROR_BEYOND); break;
    case ITERATOR_BAD_POSITION:
        if (d->position < EVENT_MAGIC_SIZE) {
            dump_fail(d, DUMP_ERROR_BELOW);
        } else {
            fail_inside_event(d);
        }
        break;
    case ITERATOR_PURGED: dump_fail_purged(d); break;
    case ITERATOR_UNDECIDABLE: dump_fail_because(d, em); break;
    default: dump_drop(d, rv, em); break;
    }
}

/* Does the replica have the first transaction of the file in which the iterator begins? If so, it
 * has read the beginning of that file before, and must not be told again that the source was
 * restarted there (created_0). */
static bool has_first_transaction(struct dump *d)
{
    constexpr int EVENTS_MAX = 8; /* the GTID event is among the first events of a file */
    struct iterator *iterator = nullptr;
    struct iterator_event ev;
    uint64_t era, offset;
    const char *file;
    struct errmsg em;
    bool has = false;
    iterator_where(d->iterator, &era, &file, &offset);
    if (gtid_set_is_empty(d->have)) {
        return false;
    }
    int rv = iterator_open_position(&d->session->worker->sub, era, file, EVENT_MAGIC_SIZE,
                                    &iterator, &em);
    bool open = !rv;
    for (int i = 0; open && i < EVENTS_MAX && (rv = iterator_next(iterator, &ev, &em)) > 0; i++) {
        const uint8_t *fde;
        size_t n;
        struct event_gtid g;
        if (event_is_gtid(ev.type)) {
            has = event_gtid_read(iterator_format(iterator, &fde, &n), ev.bytes, ev.n, &g,
                                  nullptr) == 0 &&
                  g.gtid.flavour == FLAVOUR_MYSQL && gtid_set_contains(d->have, &g.gtid);
            break;
        }
    }
    if (!open || rv < 0) {
        env_log(d->session->env, ENV_WARN, "dump: cannot read the file's first transaction: %s",
                em.text);
    }
    iterator_close(iterator);
    return has;
}

static void log_start(struct dump *d, const char *file, uint64_t offset)
{
    struct env *env = d->session->env;
    if (env->level < ENV_DEBUG) {
        return;
    }
    LOCAL_BUF(have, DUMP_ARTIFICIAL_MAX);
    if (d->have) {
        gtid_set_print_position(d->have, &have);
    }
    env_log(env, ENV_DEBUG, "dump reads id=%lu file=%s offset=%llu have=\"%s\"",
            (unsigned long)d->session->sql.connection_id, file, (unsigned long long)offset,
            buf_cstr(&have));
}

/* The iterator has been opened: tells the replica where it begins. */
static void iterator_opened(struct dump *d)
{
    uint64_t era, offset;
    const char *file;
    const uint8_t *fde;
    size_t n;
    iterator_where(d->iterator, &era, &file, &offset);
    if (d->filter && d->mode != DUMP_BY_GTIDS && offset < d->position) {
        offset = d->position;
        filter_skip_to(d->filter, offset);
    }
    log_start(d, file, offset);
    if (d->mode == DUMP_BY_GTIDS && d->gtid_flavour == FLAVOUR_MYSQL) {
        d->created_0 = has_first_transaction(d);
    }
    dump_enter(d, DUMP_SENDING);
    d->obstacle[0] = 0;
    d->announced = true;
    d->at_era = era;
    snprintf(d->at_file, sizeof d->at_file, "%s", file);
    d->at = offset;
    dump_note(d, NOTE_DUMP_MOVED);
    dump_put_rotate(d, era, file, offset);
    const struct event_format *format = iterator_format(d->iterator, &fde, &n);
    if (!dump_is_over(d) && offset > EVENT_MAGIC_SIZE && format) {
        dump_put_format(d, format, fde, n, dump_format_changes(d));
    }
}

/* Is the log of the other flavour than the replica's GTID set? Then the set says nothing about this
 * log. */
static bool is_other_flavour(struct dump *d)
{
    const struct fileset_entry *end;
    uint64_t offset;
    return d->have && store_sub_visible_end(&d->session->worker->sub, &end, &offset) &&
           end->file->state_before && gtid_set_flavour(end->file->state_before) != d->gtid_flavour;
}

/* MySQL serves by GTID only with gtid_mode=ON, and only a replica that has all of gtid_purged. */
static bool is_refused_by_mysql(struct dump *d)
{
    const struct fileset_entry *end;
    uint64_t offset;
    if (d->gtid_flavour != FLAVOUR_MYSQL ||
        !store_sub_visible_end(&d->session->worker->sub, &end, &offset)) {
        return false;
    }
    const char *mode = dump_gtid_mode_since(d, end->file->era, end->file->name);
    if (mode && strcmp(mode, "ON") != 0) {
        dump_fail_gtid_mode(d, mode);
    } else if (d->lacks_imported && !gtid_set_is_empty(d->lacks_imported)) {
        dump_fail_purged(d);
    }
    return dump_is_over(d);
}

bool dump_open(struct dump *d)
{
    struct errmsg em = {""};
    struct store_sub *sub = &d->session->worker->sub;
    int rv;
    if (is_refused_by_mysql(d)) {
        return false;
    }
    if (d->bad_name && d->mode != DUMP_BY_GTIDS) {
        dump_fail(d, DUMP_ERROR_UNKNOWN_FILE);
        return false;
    }
    if (is_other_flavour(d)) {
        rv = err_set(&em, E_INVALID,
                     "the replica uses GTIDs of %s, but the binlog is of the other flavour",
                     flavour_name(d->gtid_flavour));
        dump_drop(d, rv, &em);
        return false;
    }
    rv = d->mode == DUMP_BY_GTIDS ? iterator_open_gtid(sub, d->have, &d->iterator, &em)
         : d->is_search
             ? iterator_open_once(sub, d->named_era, d->file, d->position, &d->iterator, &em)
         : d->filter
             ? iterator_open_before(sub, d->named_era, d->file, d->position, &d->iterator, &em)
             : iterator_open_position(sub, d->named_era ? d->named_era : d->era, d->file,
                                      d->position, &d->iterator, &em);
    if (rv) {
        iterator_not_opened(d, rv, &em);
        return false;
    }
    if (d->domains.seen) {
        dump_domains_open(d);
    }
    iterator_cut_large(d->iterator, DUMP_EVENT);
    iterator_opened(d);
    return !dump_is_over(d);
}

/* ---- what the replica asks for ---- */

/* Returns the value of a session variable that has a newer and an older name. */
static const char *replica_variable(const struct session *s, const char *newer, const char *older)
{
    const char *value = sql_vars_get(s->sql.vars, newer);
    return value ? value : sql_vars_get(s->sql.vars, older);
}

static unsigned long long parse_number(const char *value)
{
    return value ? strtoull(value, nullptr, 10) : 0;
}

uint64_t dump_number(const struct session *s, const char *variable)
{
    return parse_number(sql_vars_get(s->sql.vars, variable));
}

static void read_replica_variables(struct dump *d, bool mariadb_log)
{
    const struct session *s = d->session;
    const char *checksum = replica_variable(s, "source_binlog_checksum", "master_binlog_checksum");
    const char *uuid_given = replica_variable(s, "replica_uuid", "slave_uuid");
    uint8_t uuid[16];
    d->period = NANOSECONDS(
        parse_number(replica_variable(s, "source_heartbeat_period", "master_heartbeat_period")));
    d->period = time_is_set(d->period) && time_lt(d->period, PERIOD_MIN) ? PERIOD_MIN : d->period;
    d->semi_sync =
        parse_number(replica_variable(s, "rpl_semi_sync_replica", "rpl_semi_sync_slave")) > 0;
    d->capability = (unsigned)dump_number(s, "mariadb_slave_capability");
    d->skips_replication = s->sql.skips_replication;
    d->knows_checksums = checksum != nullptr;
    d->checksum = CHECKSUM_NONE;
    if (checksum && (strcasecmp(checksum, "CRC32") == 0 ||
                     (mariadb_log && strcasecmp(checksum, "NONE") != 0))) {
        d->checksum = CHECKSUM_CRC32;
    }
    if (uuid_given && uuid_parse(uuid, uuid_given) == 0) {
        uuid_text(uuid, d->uuid);
    }
}

void dump_free(struct dump *d)
{
    if (d) {
        gtid_set_free(d->have);
        gtid_set_free(d->lacks_imported);
        dump_domains_free(d);
        mem_free(d->search_tables);
        mem_free(d->unconfirmed);
        filter_free(d->filter);
        buf_free(&d->scratch);
        mem_free(d);
    }
}

/* Answers with an error. There is no dump, and the session goes on. */
static struct dump *refuse_dump(struct dump *d, unsigned code, const char *text)
{
    put_err_text(d->session->wire, code, nullptr, text);
    dump_free(d);
    return nullptr;
}

static struct dump *read_mysql_gtids(struct dump *d, const struct binlog_dump *asked)
{
    struct cur c = cur_of(asked->gtids, asked->ngtids);
    d->gtid_flavour = FLAVOUR_MYSQL;
    d->have = gtid_set_new(FLAVOUR_MYSQL);
    d->mode = asked->file[0] ? DUMP_BY_POSITION_AND_GTIDS : DUMP_BY_GTIDS;
    if (gtid_set_decode(d->have, &c, nullptr) || !cur_done(&c)) {
        return refuse_dump(d, ER_MALFORMED_GTID_ENCODING, "Malformed GTID set encoding.");
    }
    return d;
}

static struct dump *read_mariadb_position(struct dump *d, const char *text)
{
    d->gtid_flavour = FLAVOUR_MARIADB;
    d->mode = DUMP_BY_GTIDS;
    return dump_domains_read(d, text)
               ? d
               : refuse_dump(d, ER_BAD_GTID_LIST, "Could not parse GTID list");
}

/* A search gives its position in this variable, because the command has only 32 bits for it. 0: the
 * client is no search. */
static uint64_t search_position_of(const struct session *s)
{
    return dump_number(s, "holdfast_search_from");
}

static struct dump *read_request(struct session *s, const struct binlog_dump *asked)
{
    enum flavour log = s->worker->view->flavour;
    struct dump *d = mem_new(sizeof *d);
    const char *state = sql_vars_get(s->sql.vars, "slave_connect_state");
    d->session = s;
    dump_limit_set(d);
    d->server_id = asked->server_id;
    d->non_block = (asked->flags & DUMP_NON_BLOCK) || asked->server_id == 0;
    d->position = asked->pos;
    const char *file = store_split_name(asked->file, &d->named_era);
    d->separator = file > asked->file ? file[-1] : 0;
    d->bad_name = asked->file[0] && !store_name_ok(file);
    snprintf(d->file, sizeof d->file, "%s", d->bad_name ? "" : file);
    buf_init(&d->scratch, DUMP_ARTIFICIAL_MAX);
    d->era = dump_number(s, "holdfast_era");
    read_replica_variables(d, log == FLAVOUR_MARIADB);
    d->heartbeat_v2 = (asked->flags & DUMP_HEARTBEAT_V2) && d->capability == 0 &&
                      log != FLAVOUR_MARIADB;
    d->annotate = asked->flags & DUMP_ANNOTATE_ROWS;
    if (search_position_of(s)) {
        d->is_search = true;
        d->search_tables = mem_str(sql_vars_get(s->sql.vars, "holdfast_search_tables"));
        d->position = search_position_of(s);
        d->non_block = asked->flags & DUMP_NON_BLOCK;
        return d;
    }
    if (asked->by_gtid) {
        return log == FLAVOUR_MARIADB ? refuse_dump(d, ER_UNKNOWN_COM, "Unknown command")
                                      : read_mysql_gtids(d, asked);
    }
    if (state && log != FLAVOUR_MYSQL) {
        return read_mariadb_position(d, state);
    }
    return d;
}

struct dump *dump_new(struct session *s, const struct packet *p)
{
    struct binlog_dump asked;
    struct errmsg em = {""};
    if (command_binlog_dump(p, &asked, &em)) {
        put_err(s->wire, ER_MALFORMED_PACKET, nullptr, "Malformed communication packet.");
        return nullptr;
    }
    if (!(s->sql.roles & (ROLE_REPLICA | (search_position_of(s) ? ROLE_ADMIN : 0)))) {
        session_note_access(s, "DUMP BINLOG", true);
        put_err(
            s->wire, ER_SPECIFIC_ACCESS_DENIED, nullptr,
            "Access denied; you need (at least one of) the REPLICATION SLAVE privilege(s) for this operation");
        return nullptr;
    }
    struct dump *d = read_request(s, &asked);
    if (!d) {
        return nullptr;
    }
    if (!dump_filter_open(d)) {
        return refuse_dump(
            d, ER_SPECIFIC_ACCESS_DENIED,
            "Access denied; this account is limited to some tables, and this client needs the whole binlog");
    }
    /* twice the size, because d->iterator will have its own copy of the set */
    s->gtid_bytes = d->have ? 2 * gtid_set_memory(d->have) : 0;
    if (!session_may_use(s, 0)) {
        dump_free(d);
        return nullptr;
    }
    return d;
}
