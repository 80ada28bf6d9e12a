/* columns.c: finds the names of the columns for the rows that a decoder (decoder.h) returns.
 *
 * Happy path: the first rows of a table make this module ask the source for its columns. After the
 * answer a second decoder, the scout, goes ahead to the end of the binlog, and collects the DDL
 * that the caller has yet to pass. If none of it touches the table, the answer is right for these
 * rows, and for all that follow until the caller passes such DDL.
 *
 * Failure modes: the source cannot be asked, or the cluster is missing the end of its binlog. The
 * rows then have no names, and the question is repeated after a while. */
#include "tools/rows/log/columns.h"

#include "protocol/base/mem.h"
#include "tools/rows/log/schema.h"

#include <string.h>
#include <xxhash.h>

/* clang-format off */
#define MSG_OLD_TIME_FORMAT \
    "%s.%s has times in the format of MariaDB 5.3. If they have fractions of a second, its rows are misread: the binlog is missing the sizes of these columns, and %s"
/* clang-format on */

constexpr int BUCKETS = 1024;
constexpr int RETRY_S = 10;   /* seconds until a source that has failed is asked again */
constexpr int CATCH_UP_S = 3; /* seconds to wait for a cluster that is behind its source */
/* bytes at the beginning of a TABLE_MAP event that do not describe columns */
constexpr int TABLE_ID_SIZE = 8;

struct known_table {
    struct known_table *next;
    char *db, *name;
    struct buf body; /* of the event that was looked at; empty: look again */
    struct table_schema schema;
    struct table_map map; /* n is 0 if there are no names */
    bool is_unanswered;   /* the source could not be asked */
    char *warning;        /* the last one */
};

struct ddl {
    struct ddl *next;
    struct log_txn txn;
    struct event_query query; /* its texts follow this struct */
};

struct log_columns {
    struct run *r;
    struct server source; /* only with an account for it */
    struct known_table *tables[BUCKETS];
    double retry_at; /* clock_seconds; until then `trouble` is reported without asking */
    char *trouble;

    struct log_decoder *scout; /* NULL: it is not ahead of the caller */
    struct log_place scouted;  /* the last transaction that it has read */
    struct ddl *ahead, **last; /* in the order of the binlog */
};

/* ---- the DDL ahead ---- */

static bool places_are_equal(const struct log_place *a, const struct log_place *b)
{
    return log_place_compare(a, b) == 0;
}

static bool item_is_ddl(const struct log_item *item)
{
    return item->kind == LOG_QUERY && query_kind(&item->query) == QUERY_DDL;
}

static void add_ddl(struct log_columns *c, const struct log_item *item)
{
    const struct event_query *q = &item->query;
    struct ddl *ddl = mem_new(sizeof *ddl + q->db_len + q->text_len + q->status.len);
    char *texts = (char *)(ddl + 1);
    *ddl = (struct ddl){.txn = *item->txn, .query = *q};
    ddl->query.db = q->db_len ? memcpy(texts, q->db, q->db_len) : "";
    ddl->query.text = q->text_len ? memcpy(texts + q->db_len, q->text, q->text_len) : "";
    if (q->status.len) {
        ddl->query.status.data = memcpy(texts + q->db_len + q->text_len, q->status.data,
                                        q->status.len);
    }
    *c->last = ddl;
    c->last = &ddl->next;
}

static void drop_first_ddl(struct log_columns *c)
{
    struct ddl *first = c->ahead;
    c->ahead = first->next;
    c->last = c->ahead ? c->last : &c->ahead;
    mem_free(first);
}

static void recall_scout(struct log_columns *c)
{
    log_decoder_close(c->scout);
    c->scout = nullptr;
    while (c->ahead) {
        drop_first_ddl(c);
    }
}

/* Returns the first DDL on the table after the transaction; NULL: there is none. DDL in that
 * transaction itself is a CREATE TABLE ... SELECT, and comes before its rows. */
static const struct ddl *find_later_ddl(struct log_columns *c, const struct log_txn *txn,
                                        const struct known_table *t)
{
    struct log_item item;
    if (!c->scout) {
        c->scout = log_decoder_open(c->r, &(struct log_start){.place = &txn->place}, false);
        log_decoder_want_tables(c->scout, "");
    }
    while (c->scout && log_decoder_next(c->scout, &item)) {
        if (item.kind == LOG_BEGIN) {
            c->scouted = item.txn->place;
        } else if (item_is_ddl(&item) && !places_are_equal(&item.txn->place, &txn->place)) {
            add_ddl(c, &item);
        }
    }
    const struct ddl *ddl = c->ahead;
    while (ddl && !query_may_alter(&ddl->query, t->db, t->name)) {
        ddl = ddl->next;
    }
    return ddl;
}

void log_columns_pass(struct log_columns *c, const struct log_item *item)
{
    /* The caller's decoder may have left out the scout's last transaction. */
    if (c->scout && (item->kind == LOG_BEGIN || item->kind == LOG_END) &&
        log_place_compare(&item->txn->place, &c->scouted) >= (item->kind == LOG_BEGIN)) {
        recall_scout(c);
    }
    if (!item_is_ddl(item)) {
        return;
    }
    while (c->ahead && places_are_equal(&c->ahead->txn.place, &item->txn->place)) {
        drop_first_ddl(c);
    }
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct known_table *t = c->tables[i]; t; t = t->next) {
            if (t->body.len && query_may_alter(&item->query, t->db, t->name)) {
                buf_reset(&t->body);
            }
        }
    }
}

/* ---- the source ---- */

/* The source may have changed since the last question. */
static bool connect_to_source(struct log_columns *c)
{
    struct run *r = c->r;
    run_read_status(r);
    LOCAL_STR(address) = mem_str(run_status(r, STATUS_source));
    if (!address[0]) {
        return run_fail(r, ERROR_no_source, "the cluster has no source");
    }
    struct attempt attempt = run_attempt(r);
    if (c->source.conn && !strcmp(c->source.name, address) && !server_ask(r, &c->source, "DO 0")) {
        run_recover(r, attempt, nullptr); /* an idle connection may have been closed */
    }
    if (!c->source.conn || strcmp(c->source.name, address) != 0) {
        server_close(&c->source);
        server_connect(r, &c->source, address);
    }
    return run_ok(r);
}

/* DDL that the source has run, and that has not reached the cluster, would go unnoticed. */
static bool check_caught_up(struct run *r)
{
    double end = clock_seconds() + CATCH_UP_S;
    while (run_read_status(r) && (run_source_phase(r) != SOURCE_STREAMING ||
                                  strcmp(run_status(r, STATUS_source_lag), "0") != 0)) {
        if (clock_seconds() > end) {
            return run_fail(r, ERROR_source_not_streaming,
                            "the cluster may be missing its latest DDL; see holdfast status");
        }
        clock_nap();
    }
    return run_ok(r);
}

/* False: c->trouble says why not. The run does not fail. */
static bool ask_source(struct log_columns *c, struct known_table *t)
{
    struct run *r = c->r;
    if (clock_seconds() < c->retry_at) {
        return false;
    }
    struct attempt attempt = run_attempt(r);
    if (connect_to_source(c) && schema_read(r, &c->source, t->db, t->name, &t->schema) &&
        check_caught_up(r)) {
        return true;
    }
    mem_free(c->trouble);
    c->trouble = mem_str(r->failure.text);
    c->retry_at = clock_seconds() + RETRY_S;
    run_recover(r, attempt, nullptr);
    return false;
}

/* ---- tables ---- */

static struct known_table *find_table(struct log_columns *c, const struct table_map *map)
{
    uint64_t hash = XXH3_64bits_withSeed(map->table, strlen(map->table),
                                         XXH3_64bits(map->db, strlen(map->db)));
    struct known_table **t = &c->tables[hash % BUCKETS];
    while (*t && (strcmp((*t)->name, map->table) || strcmp((*t)->db, map->db))) {
        t = &(*t)->next;
    }
    if (!*t) {
        *t = MEM_NEW(struct known_table, .db = mem_str(map->db), .name = mem_str(map->table),
                     .body.max = UINT32_MAX);
    }
    return *t;
}

/* Sets t->map. Otherwise returns why there are no names; the caller frees that. */
static char *describe_table(struct log_columns *c, struct known_table *t,
                            const struct log_item *item)
{
    struct errmsg em;
    char name[LOG_NAME_SIZE];
    if (!c->r->options.user) {
        return mem_str("the source is only asked with --db-user");
    }
    t->is_unanswered = !ask_source(c, t);
    if (t->is_unanswered) {
        return mem_printf("the source cannot provide them: %s", c->trouble);
    }
    if (!t->schema.n) {
        return mem_str("the source has no such table now, or the account may not see it");
    }
    const struct ddl *ddl = find_later_ddl(c, item->txn, t);
    if (ddl) {
        log_txn_name(&ddl->txn, name);
        return mem_printf("the DDL %s may have changed them since", name);
    }
    t->schema.has_old_json_text = false; /* that text does not tell 1.0 from 1 */
    if (table_map_read_body(item->table->map.flavour, (struct span){t->body.data, t->body.len},
                            &t->map, &em) ||
        schema_describe(&t->schema, &t->map, &em)) {
        table_map_free(&t->map);
        return mem_printf("those of the source are different: %s", em.text);
    }
    return nullptr;
}

static bool is_up_to_date(const struct log_columns *c, const struct known_table *t,
                          struct span body)
{
    return t->body.len == body.len &&
           !memcmp(t->body.data + TABLE_ID_SIZE, body.data + TABLE_ID_SIZE,
                   body.len - TABLE_ID_SIZE) &&
           !(t->is_unanswered && clock_seconds() >= c->retry_at);
}

static void warn_of_table(const struct table_map *map, const char *why)
{
    if (!(map->logged & TABLE_MAP_NAMES)) {
        report_warn("the columns of %s.%s are numbered: the binlog is missing their names, and %s",
                    map->db, map->table, why);
    }
    if (table_map_lacks_old_digits(map)) {
        report_warn(MSG_OLD_TIME_FORMAT, map->db, map->table, why);
    }
}

const struct table_map *log_columns_of(struct log_columns *c, const struct log_item *item)
{
    const struct log_table *logged = item->table;
    if (logged->unreadable) {
        run_fail(c->r, ERROR_binlog_unreadable,
                 "cannot read the columns of %s.%s in the binlog: %s", logged->map.db,
                 logged->map.table, logged->unreadable);
    }
    bool has_names = logged->map.logged & TABLE_MAP_NAMES;
    if ((has_names && !table_map_lacks_old_digits(&logged->map)) || !run_ok(c->r)) {
        return &logged->map;
    }
    struct known_table *t = find_table(c, &logged->map);
    if (!is_up_to_date(c, t, logged->body)) {
        table_map_free(&t->map);
        schema_free(&t->schema);
        buf_reset(&t->body);
        buf_bytes(&t->body, logged->body.data, logged->body.len);
        char *why = describe_table(c, t, item);
        if (why && run_ok(c->r) && (!t->warning || strcmp(why, t->warning) != 0)) {
            warn_of_table(&logged->map, why);
        }
        mem_free(t->warning);
        t->warning = why;
    }
    return t->map.n ? &t->map : &logged->map;
}

struct log_columns *log_columns_open(struct run *r)
{
    struct log_columns *c = MEM_NEW(struct log_columns, .r = r);
    c->last = &c->ahead;
    if (r->options.user && server_prepare_login(r, (struct server_list){.n = 0})) {
        connect_to_source(c);
    }
    return c;
}

void log_columns_close(struct log_columns *c)
{
    if (!c) {
        return;
    }
    for (size_t i = 0; i < BUCKETS; i++) {
        for (struct known_table *t; (t = c->tables[i]); mem_free(t)) {
            c->tables[i] = t->next;
            table_map_free(&t->map);
            schema_free(&t->schema);
            buf_free(&t->body);
            mem_free(t->db);
            mem_free(t->name);
            mem_free(t->warning);
        }
    }
    recall_scout(c);
    server_close(&c->source);
    mem_free(c->trouble);
    mem_free(c);
}
