/* dump_filter.c: the dumps of an account that is limited to tables, or that unpacks events. Their
 * events pass through a filter (protocol/binlog/filter.h).
 *
 * Libraries take their position from the header of each event. Database servers need more care:
 * - MySQL adds up the sizes of the events. If it reads by position, the filter keeps all sizes. If
 *   it reads by GTID, its position matters only when it compares it with that of a heartbeat.
 * - MariaDB notices gaps, but not events that have grown. It unpacks its events itself.
 * - A server that has read only some tables has all GTIDs, and looks complete. So an
 *   administrator has to mark it first. The client cannot do that: it may claim any server_id.
 *
 * A compressed transaction and some other large events are in memory as a whole, for as long as
 * their reader needs. The readers of one account take turns if that is too much.
 *
 * Failure modes:
 * - The client needs the files as they are: `holdfast log`, or another cluster. It is refused.
 * - The server is not marked. It is refused.
 * - The filter refuses an event. The reader gets error 1236, each time it reaches that event. */
#include "node/serve/dump_impl.h"

#include "protocol/admin/errors.h"
#include "protocol/base/check.h"

#include <stdio.h>
#include <string.h>

static struct account_filter filter_of_account(const struct session *s)
{
    const struct user_account *account = view_account(s->worker->view, s->sql.user,
                                                      s->sql.account_host);
    return account && !s->sql.by_socket ? account->filter
                                        : (struct account_filter){.unpack = false};
}

static bool is_mysql_server(const struct dump *d)
{
    return !strcmp(d->session->program, "mysqld");
}

/* MariaDB's server gives only the name of its client library. Other programs with that library do
 * not register as a replica. */
static bool is_mariadb_server(const struct dump *d)
{
    return !strcmp(d->session->program, "libmysql") && d->capability && d->session->registered;
}

bool dump_filter_open(struct dump *d)
{
    d->session->sql.view = d->session->worker->view; /* as before each statement */
    struct filter_options options = {.tables = sql_session_tables(&d->session->sql)};
    d->filter_asked = filter_of_account(d->session);
    options.omitted_rows = d->filter_asked.omits_rows ? d->filter_asked.tables : nullptr;
    options.omits_others = d->filter_asked.omits_others;
    d->is_server = is_mysql_server(d) || is_mariadb_server(d);
    options.keeps_sizes = is_mysql_server(d) && d->mode == DUMP_BY_POSITION;
    options.unpacks_events = d->filter_asked.unpack && !options.keeps_sizes &&
                             !is_mariadb_server(d);
    if (d->is_search || d->era) {
        return !options.tables.patterns;
    }
    if (options.tables.patterns || options.omitted_rows || options.unpacks_events) {
        d->filter = filter_new(&options);
    }
    return true;
}

bool dump_filter_is_outdated(const struct dump *d)
{
    struct account_filter now = filter_of_account(d->session);
    return strcmp(now.tables, d->filter_asked.tables) != 0 || now.unpack != d->filter_asked.unpack;
}

void dump_filter_find_unusual(struct dump *d)
{
    /* Compressed events grow, so the queue has to be looked at after each. */
    d->unusual[EVENT_TRANSACTION_PAYLOAD] = true;
    for (int type = EVENT_QUERY_COMPRESSED; type <= EVENT_DELETE_ROWS_COMPRESSED; type++) {
        d->unusual[type] = d->filter_asked.unpack;
    }
    if (d->filter_asked.tables[0] && !d->filter_asked.omits_rows) {
        d->unusual[EVENT_ANNOTATE_ROWS] = false; /* the filter hides them */
    }
}

/* ---- servers ---- */

bool dump_filter_checks_server(struct dump *d)
{
    struct session *s = d->session;
    struct record key = {.kind = RECORD_SERVER, .server.server_id = d->server_id};
    const struct record *known = records_find(&s->worker->view->records, &key);
    /* The server of a restore is no replica, so it needs no mark. */
    if (!d->is_server || !d->filter_asked.tables[0] || d->filter_asked.omits_rows ||
        (known && known->server.status.data == DATA_SUSPECT)) {
        return false;
    }
    char text[64];
    struct sql_statement *statement = nullptr;
    struct reply reply = {};
    struct sql_session node = {.env = s->env,
                               .view = s->worker->view,
                               .vars = s->sql.vars,
                               .by_socket = true,
                               .roles = ROLE_ADMIN};
    int n = snprintf(text, sizeof text, "CHECK FILTERED SERVER %lu", (unsigned long)d->server_id);
    CHECK(s->worker->host->execute(&node, text, (size_t)n, &reply, &statement) == SQL_LOOP);
    worker_submit(s, statement);
    return true;
}

bool dump_filter_server_checked(struct dump *d, const struct reply *reply)
{
    struct errmsg em;
    if (reply->kind == REPLY_ERROR && reply->code == ERROR_step_refused) {
        dump_fail_unmarked(d);
    } else if (reply->kind == REPLY_ERROR) {
        dump_drop(d,
                  err_set(&em, E_AGAIN,
                          "cannot check whether this server may read only some tables: %s",
                          reply->message),
                  &em);
    }
    return reply->kind != REPLY_ERROR;
}

/* ---- memory ---- */

constexpr int HOLDS_LEAST = 8 << 20; /* bytes; a dump between two events may keep this much */
/* bytes for the dumps of one account on one worker, and one more event */
constexpr int HOLDS_MAX = 128 << 20;

void dump_filter_count_memory(struct dump *d)
{
    bool is_busy = dump_filter_is_busy(d);
    if (!is_busy && filter_memory(d->filter) >= HOLDS_LEAST) {
        filter_rest(d->filter);
    }
    size_t holds = filter_memory(d->filter) + d->queued +
                   (is_busy && !d->needs_all ? d->large.n : 0);
    d->holds = (is_busy && !d->begins_large) || holds >= HOLDS_LEAST ? holds : 0;
}

bool dump_filter_must_wait(const struct dump *d)
{
    size_t all = 0;
    if (!d->begins_large || d->holds) {
        return false;
    }
    for (const struct dump *other = LIST_FIRST(&d->session->worker->dumps); other;
         other = LIST_NEXT(other, link)) {
        all += other->holds && !strcmp(other->session->sql.user, d->session->sql.user)
                   ? other->holds
                   : 0;
    }
    return all > HOLDS_MAX;
}

/* ---- events ---- */

static void filter_failed(struct dump *d, int rv, uint64_t at, struct errmsg *em)
{
    if (rv == FILTER_BAD_POSITION) {
        dump_fail(d, DUMP_ERROR_NO_EVENT);
    } else {
        dump_fail_filter(d, at, em);
    }
}

/* Sends the next event that the filter has ready. False: there is none. */
static bool put_filtered_event(struct dump *d)
{
    struct filter_output out;
    struct errmsg em;
    int rv = filter_next(d->filter, &out, &em);
    if (rv < 0) {
        filter_failed(d, rv, d->fed_at, &em);
    }
    if (rv <= 0) {
        return false;
    }
    d->examined += out.work;
    if (out.size > out.bytes.len) {
        (void)stream_open_event(d->session->wire, d->semi_sync, out.size);
        (void)wire_more(d->session->wire, out.bytes.data, out.bytes.len);
        d->left = out.size - out.bytes.len;
    } else if (out.size) {
        (void)stream_put_event(d->session->wire, d->semi_sync, false, out.bytes.data, out.size);
    }
    d->put += out.bytes.len;
    return true;
}

/* Returns what filter_feed returns. After an error, the dump is over. */
[[nodiscard]] static int feed_event(struct dump *d, const struct event_format *format,
                                    const uint8_t *event, bool is_whole, uint64_t start)
{
    struct errmsg em;
    int rv = filter_feed(d->filter, format, event, is_whole, start, &em);
    d->fed_at = start;
    if (rv < 0) {
        filter_failed(d, rv, start, &em);
    }
    while (rv == FILTER_AS_IT_IS && filter_is_busy(d->filter) && put_filtered_event(d)) {
    }
    return rv;
}

/* A server by position may connect again at any time, so it is corrected at once. */
static void correct_server_position(struct dump *d)
{
    if (!dump_is_over(d) && !d->inside && !dump_filter_is_busy(d) &&
        filter_take_growth(d->filter) && d->is_server) {
        d->counts_too_far = true;
        if (d->mode == DUMP_BY_POSITION) {
            dump_put_position(d, d->at_era, d->at_file, d->at);
        }
    }
}

void dump_filter_run(struct dump *d, const struct iterator_run *run,
                     const struct event_format *format)
{
    const uint8_t *event = run->bytes;
    /* An error ends the dump and frees the memory that `run` points to, so the loop stops then. */
    for (size_t i = 0; i < run->events && !dump_is_over(d); i++) {
        size_t size = run->sizes[i];
        uint64_t start = run->end - run->n + (uint64_t)(event - run->bytes);
        int rv = feed_event(d, format, event, true, start);
        if (rv == FILTER_AS_IT_IS) {
            (void)stream_put_event(d->session->wire, d->semi_sync, false, event, size);
            d->put += size;
        }
        /* A run is smaller than FILTER_WHOLE_MAX, so no event comes out in pieces. */
        while (rv == FILTER_TAKEN && filter_is_busy(d->filter) && put_filtered_event(d)) {
        }
        event += size;
    }
    d->examined += run->n;
    correct_server_position(d);
}

bool dump_filter_event(struct dump *d, const struct iterator_event *event,
                       const struct event_format *format)
{
    int rv = feed_event(d, format, event->bytes, !event->in_pieces, event->start);
    d->examined += event->n;
    d->needs_all = rv == FILTER_NEEDS_ALL;
    d->begins_large = d->needs_all ||
                      (event->type == EVENT_TRANSACTION_PAYLOAD && rv == FILTER_TAKEN);
    if (d->begins_large) {
        d->large = *event;
    }
    return rv == FILTER_AS_IT_IS;
}

bool dump_filter_is_busy(const struct dump *d)
{
    return d->filter && (d->needs_all || filter_is_busy(d->filter));
}

int dump_filter_continue(struct dump *d, size_t max, struct errmsg *em)
{
    d->last_sent = env_now(d->session->env);
    if (d->needs_all) {
        struct iterator_event event = d->large;
        int rv = iterator_read_whole(d->iterator, &event, em);
        if (rv) {
            return rv;
        }
        dump_put_content(d, &event);
    } else if (d->left) {
        struct span piece = filter_next_piece(d->filter, max);
        (void)wire_more(d->session->wire, piece.data, piece.len);
        d->put += piece.len;
        d->left -= piece.len;
    } else {
        put_filtered_event(d);
    }
    d->begins_large = false;
    correct_server_position(d);
    return 1;
}
