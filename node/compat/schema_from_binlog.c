/* schema_from_binlog.c: finds the columns of a table in the binlog, for clients that ask while the
 * source does not answer.
 *
 * Happy path: the loop could not answer a question about columns, and tells this to the session's
 * worker (SQL_COLUMNS). The worker searches the newest part of the binlog files backwards, step by
 * step, for the newest TABLE_MAP event of the table. This event has the names of the columns if the
 * source runs with binlog_row_metadata=FULL.
 *
 * Failure modes: there is no such event, it has no names, or a file cannot be read. Then the client
 * gets the loop's error. */
#include "node/compat/compat.h"
#include "node/compat/schema.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/table_map.h"
#include "storage/filelist.h"
#include "storage/reader.h"

#include <string.h>
#include <strings.h>

enum {
    /* maximum size of the events that one statement searches, decompressed, bytes */
    SEARCH_MAX = 64 << 20,
    SEARCH_STEP = 4 << 20, /* bytes of a file that are searched at a time */
    TYPE_MAX = 16 << 20    /* maximum length of a column's type as text, bytes */
};

/* ---- the question ---- */

/* the columns of INFORMATION_SCHEMA.COLUMNS that a question may ask for */
/* clang-format off */
#define FACTS(X) \
    X(TABLE_SCHEMA) X(TABLE_NAME) X(COLUMN_NAME) X(ORDINAL_POSITION) X(COLUMN_DEFAULT) \
    X(IS_NULLABLE) X(DATA_TYPE) X(CHARACTER_SET_NAME) X(COLLATION_NAME) X(COLUMN_TYPE) \
    X(COLUMN_KEY) X(EXTRA) X(PRIVILEGES) X(COLUMN_COMMENT)
/* clang-format on */

enum fact {
#define FACT_ENUM(name) name,
    FACTS(FACT_ENUM)
#undef FACT_ENUM
        N_FACTS
};

static const char *const facts[N_FACTS] = {
#define FACT_NAME(name) #name,
    FACTS(FACT_NAME)
#undef FACT_NAME
};

struct columns_question {
    const char *db, *table;
    const char *like; /* pattern for the names of columns; NULL: all columns */
    struct table *answer;
    enum fact *wanted; /* for each column of the answer: what it shows */
};

static bool take_named(struct sql_call *call, const char *name)
{
    return sql_is_name(sql_peek(call)) && strcasecmp(sql_peek(call)->text, name) == 0 &&
           sql_take(call);
}

static bool read_wanted_column(struct sql_call *call, struct columns_question *q)
{
    const char *heading = sql_peek(call)->text;
    size_t fact = 0, n = table_columns(q->answer);
    while (fact < N_FACTS && !take_named(call, facts[fact])) {
        fact++;
    }
    if (fact == N_FACTS || n == SQL_COLUMNS_MAX) {
        return false;
    }
    if (sql_take_word(call, "AS")) {
        if (!sql_is_name(sql_peek(call))) {
            return false;
        }
        heading = sql_take(call)->text;
    } else if (!sql_is_mariadb(call)) {
        heading = facts[fact]; /* MySQL uses its own spelling of the name, not the client's */
    }
    q->wanted = mem_grow(q->wanted, n + 1, sizeof *q->wanted);
    q->wanted[n] = (enum fact)fact;
    table_column(q->answer, heading, fact == ORDINAL_POSITION ? TABLE_NUMBER : TABLE_TEXT);
    return true;
}

static bool read_columns_condition(struct sql_call *call, struct columns_question *q)
{
    const char **value = take_named(call, facts[TABLE_SCHEMA])  ? &q->db
                         : take_named(call, facts[TABLE_NAME])  ? &q->table
                         : take_named(call, facts[COLUMN_NAME]) ? &q->like
                                                                : NULL;
    if (!value || *value ||
        !(value == &q->like ? sql_take_word(call, "LIKE") : sql_take_mark(call, "=")) ||
        sql_peek(call)->kind != TOKEN_STRING) {
        return false;
    }
    *value = sql_take(call)->text;
    return true;
}

/* Reads SELECT column, ... FROM INFORMATION_SCHEMA.COLUMNS WHERE TABLE_SCHEMA = 'db' AND TABLE_NAME
 * = 'table' [AND COLUMN_NAME LIKE 'pattern'] [ORDER BY ORDINAL_POSITION], beginning after SELECT.
 * False: the statement is something else. */
static bool read_columns_question(struct sql_call *call, struct columns_question *q)
{
    bool good;
    do {
        good = read_wanted_column(call, q);
    } while (good && sql_take_mark(call, ","));
    good = good && sql_take_word(call, "FROM") && take_named(call, "INFORMATION_SCHEMA") &&
           sql_take_mark(call, ".") && take_named(call, "COLUMNS") && sql_take_word(call, "WHERE");
    do {
        good = good && read_columns_condition(call, q);
    } while (good && sql_take_word(call, "AND"));
    if (good && sql_take_word(call, "ORDER")) {
        good = sql_take_word(call, "BY") && take_named(call, facts[ORDINAL_POSITION]);
    }
    return good && q->db && q->table && sql_peek(call)->kind == TOKEN_END;
}

static void free_columns_question(struct columns_question *q)
{
    table_free(q->answer);
    mem_free(q->wanted);
}

bool sql_asks_columns(struct sql_call *call)
{
    struct columns_question q = {.answer = table_new()};
    size_t from = call->at;
    bool asks = read_columns_question(call, &q);
    call->at = from;
    free_columns_question(&q);
    return asks;
}

/* ---- the search ---- */

struct column_search {
    const struct columns_question *q;
    uint64_t left;              /* bytes that may still be searched; 0: the search is over */
    struct buf found;           /* the newest event of the table so far; empty: none */
    struct event_format format; /* format of the file that contains `found` */
};

static void check_event(struct column_search *s, const struct event_format *f, const uint8_t *event,
                        size_t n)
{
    if (table_map_is_of(f, event, n, s->q->db, s->q->table)) {
        buf_reset(&s->found);
        buf_bytes(&s->found, event, n);
        s->format = *f;
    }
}

/* Ends the search without a result, because a part of the binlog could not be read. That part may
 * have a newer TABLE_MAP event of the table, so the columns found so far may be out of date. */
static void give_up_search(struct column_search *s)
{
    buf_reset(&s->found);
    s->left = 0;
}

/* Searches a transaction that MySQL has compressed. */
static void check_payload(struct column_search *s, const struct event_format *f,
                          const uint8_t *event, size_t n)
{
    struct event_payload payload;
    struct event_header h;
    struct event_format bare = *f;
    bare.checksum = CHECKSUM_NONE;
    LOCAL_BUF(events, SEARCH_MAX);
    if (event_payload_read(f, event, n, &payload, NULL) == 0 &&
        event_payload_unpack(&payload, &events, NULL) == 0) {
        struct cur c = cur_of(events.data, events.len);
        while (event_peek(c.p, cur_left(&c), &h, NULL) == 0 && h.size <= cur_left(&c)) {
            check_event(s, &bare, cur_bytes(&c, h.size), h.size);
        }
        s->left -= events.len < s->left ? events.len : s->left;
    } else {
        give_up_search(s);
    }
}

/* Searches the events that begin at an offset in [from, to). */
static void search_part(struct column_search *s, struct store_sub *files,
                        const struct catalog_file *file, uint64_t from, uint64_t to)
{
    struct reader *reader = NULL;
    struct reader_event ev;
    const char *name;
    const uint8_t *fde;
    size_t n;
    uint64_t era, at = from;
    int rv = reader_open_near(files, file->era, file->name, from, &reader, NULL);
    if (!rv) {
        reader_where(reader, &era, &name, &at);
    }
    while (!rv && at < to && reader_next(reader, &ev, NULL) == 1) {
        const struct event_format *format = reader_format(reader, &fde, &n);
        if (ev.type == EVENT_TRANSACTION_PAYLOAD) {
            check_payload(s, format, ev.bytes, ev.n);
        } else {
            check_event(s, format, ev.bytes, ev.n);
        }
        at = ev.end;
    }
    if (at < to) {
        give_up_search(s);
    }
    reader_close(reader);
}

static void search_file(struct column_search *s, struct store_sub *files,
                        const struct catalog_file *file, uint64_t size)
{
    for (uint64_t to = size, from; to > EVENT_MAGIC_SIZE && s->left > 0 && !s->found.len;
         to = from) {
        uint64_t step = s->left < SEARCH_STEP ? s->left : SEARCH_STEP;
        from = to - EVENT_MAGIC_SIZE > step ? to - step : EVENT_MAGIC_SIZE;
        s->left -= to - from;
        search_part(s, files, file, from, to);
    }
}

static void search_files(struct column_search *s, struct store_sub *files)
{
    const struct catalog_entry *end;
    uint64_t size;
    if (!store_sub_visible_end(files, &end, &size)) {
        return;
    }
    /* keeps this catalog alive: the readers may switch `files` to a newer one */
    struct catalog *catalog = catalog_ref(files->catalog);
    uint64_t newest = end->file->ordinal;
    uint64_t oldest = catalog->first + filelist_first_local(catalog->files);
    for (uint64_t ordinal = newest; ordinal >= oldest && s->left > 0 && !s->found.len; ordinal--) {
        struct catalog_entry entry;
        if (catalog_by_ordinal(catalog, ordinal, &entry, NULL)) {
            break;
        }
        search_file(s, files, entry.file, ordinal == newest ? size : entry.size);
        catalog_entry_drop(&entry);
    }
    catalog_unref(catalog);
}

/* ---- the answer ---- */

static void put_column_fact(const struct columns_question *q, const struct table_map *map,
                            size_t at, enum fact fact, const char *type)
{
    const struct table_map_column *column = &map->columns[at];
    const char *collation = column->collation[0] ? column->collation : NULL;
    switch (fact) {
    case TABLE_SCHEMA: table_text(q->answer, q->db); break;
    case TABLE_NAME: table_text(q->answer, q->table); break;
    case COLUMN_NAME: table_text(q->answer, column->name); break;
    case ORDINAL_POSITION: table_number(q->answer, at + 1); break;
    case IS_NULLABLE: table_text(q->answer, column->is_nullable ? "YES" : "NO"); break;
    case COLUMN_TYPE: table_text(q->answer, type); break;
    case DATA_TYPE: table_bytes(q->answer, type, strcspn(type, "( ")); break;
    case COLLATION_NAME: table_text(q->answer, collation); break;
    case CHARACTER_SET_NAME:
        table_bytes(q->answer, collation, collation ? collation_charset_length(collation) : 0);
        break;
    case COLUMN_DEFAULT: table_text(q->answer, NULL); break;
    case COLUMN_KEY: table_text(q->answer, column->is_key ? "PRI" : ""); break;
    default: table_text(q->answer, ""); break; /* binlog events do not have the other facts */
    }
}

static void put_all_columns(const struct columns_question *q, const struct table_map *map)
{
    LOCAL_BUF(type, TYPE_MAX);
    for (size_t i = 0; i < map->n; i++) {
        if (q->like && !sql_like(map->columns[i].name, q->like)) {
            continue;
        }
        buf_reset(&type);
        table_map_type(map, &map->columns[i], &type);
        table_begin_row(q->answer);
        for (size_t k = 0; k < table_columns(q->answer); k++) {
            put_column_fact(q, map, i, q->wanted[k], buf_cstr(&type));
        }
    }
}

bool sql_columns_of_binlog(struct sql_call *call)
{
    struct columns_question q = {.answer = table_new()};
    struct column_search s = {.q = &q, .left = SEARCH_MAX};
    struct table_map map = {.n = 0};
    buf_init(&s.found, UINT32_MAX);
    if (read_columns_question(call, &q) && call->session->files &&
        schema_may_know(call->session, q.db, q.table)) {
        search_files(&s, call->session->files);
    }
    bool found = s.found.len &&
                 table_map_read(&s.format, s.found.data, s.found.len, &map, NULL) == 0 &&
                 table_map_is_complete(&map);
    if (found) {
        put_all_columns(&q, &map);
        reply_rows(call->reply, q.answer);
        q.answer = NULL;
    }
    table_map_free(&map);
    buf_free(&s.found);
    free_columns_question(&q);
    return found;
}
