/* summary.c: summarizes one transaction as a line of `holdfast log find`.
 *
 * names.c reads these lines again: it needs the name of the transaction after the time, or as the
 * first field of the object. */
#include "tools/rows/log/summary.h"

#include "protocol/base/mem.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int TABLES_SHOWN = 3;      /* in a line of text; the others are only counted */
constexpr int TABLES_WIDTH = 20;     /* characters that the column has at least */
constexpr int STATEMENT_SHOWN = 200; /* bytes, in a line of text */
constexpr int CELL_MAX = 1 << 20;

const char *const CHANGE_KIND_NAMES[CHANGE_KINDS] = {"insert", "update", "delete", "ddl"};

void summary_begin(struct summary *s)
{
    *s = (struct summary){.tables = s->tables, .room = s->room, .statement = s->statement};
    s->statement.max = SUMMARY_STATEMENT_MAX;
    buf_reset(&s->statement);
}

void summary_free(struct summary *s)
{
    mem_free(s->tables);
    buf_free(&s->statement);
}

struct summary_table *summary_table(struct summary *s, const char *db, const char *name)
{
    for (size_t i = s->n_tables; i-- > 0;) {
        if (!strcmp(s->tables[i].name, name) && !strcmp(s->tables[i].db, db)) {
            return &s->tables[i];
        }
    }
    if (s->n_tables == s->room) {
        s->room = 2 * s->room + 4;
        s->tables = mem_grow(s->tables, s->room, sizeof *s->tables);
    }
    /* field by field: this runs for each transaction, and the struct is large */
    struct summary_table *t = &s->tables[s->n_tables++];
    t->db[0] = t->name[0] = 0;
    strncat(t->db, db, sizeof t->db - 1);
    strncat(t->name, name, sizeof t->name - 1);
    memset(t->rows, 0, sizeof t->rows);
    t->uncounted = 0;
    t->is_wanted = false;
    return t;
}

void summary_set_statement(struct summary *s, const void *text, size_t n)
{
    s->is_statement_cut = n >= SUMMARY_STATEMENT_MAX;
    buf_reset(&s->statement);
    buf_bytes(&s->statement, text, s->is_statement_cut ? SUMMARY_STATEMENT_MAX - 1 : n);
}

static uint64_t count_rows(const struct summary *s, enum rows_kind kind)
{
    uint64_t rows = 0;
    for (size_t i = 0; i < s->n_tables; i++) {
        rows += s->tables[i].rows[kind];
    }
    return rows;
}

/* ---- text ---- */

static void put_tables(struct buf *out, const struct summary *s)
{
    size_t shown = 0;
    for (int wanted = 1; wanted >= 0; wanted--) {
        for (size_t i = 0; i < s->n_tables && shown < TABLES_SHOWN; i++) {
            const struct summary_table *t = &s->tables[i];
            if (t->is_wanted == wanted) {
                out_text(out, shown++ ? "," : "", t->db, t->db[0] ? "." : "");
                out_text(out, "", t->name[0] ? t->name : "*", "");
            }
        }
    }
    if (shown < s->n_tables) {
        buf_printf(out, ",+%zu", s->n_tables - shown);
    }
    buf_str(out, shown ? "" : "-");
}

/* on one line, and without the indentation that it had */
static void put_statement(struct buf *out, const struct summary *s)
{
    char text[STATEMENT_SHOWN + 3]; /* the last character is completed */
    size_t n = 0, at = 0;
    for (; at < s->statement.len && n < sizeof text; at++) {
        uint8_t c = s->statement.data[at];
        if (n >= STATEMENT_SHOWN && (c & 0xc0) != 0x80) {
            break;
        }
        if (!isspace(c) || (n && text[n - 1] != ' ')) {
            text[n++] = isspace(c) ? ' ' : (char)c;
        }
    }
    buf_str(out, s->is_incident ? "[incident: the source did not log some changes] " : "");
    buf_str(out, s->xa == XA_PREPARES ? "[XA, prepared] " : "");
    buf_str(out, s->has_rollback ? "[with a rollback] " : "");
    out_plain(out, text, n);
    buf_str(out, !n ? "-" : at < s->statement.len ? "..." : "");
}

static void put_titles(struct buf *out, const struct summary_widths *w)
{
    buf_printf(out, "%-*s  %-*s  %-*s  %8s  %8s  %8s  STATEMENT\n", LOG_TIME_SIZE - 1, "TIME (UTC)",
               (int)w->name, "GTID", (int)w->tables, "TABLES", "INSERTED", "UPDATED", "DELETED");
}

void summary_put_line(struct buf *out, const struct summary *s, const struct log_txn *txn,
                      struct summary_widths *w)
{
    char time[LOG_TIME_SIZE], name[LOG_NAME_SIZE], count[32];
    LOCAL_BUF(tables, CELL_MAX);
    log_time_text(txn->time, time);
    log_txn_name(txn, name);
    put_tables(&tables, s);
    if (!w->name) {
        w->name = strlen(name) + 2; /* the numbers grow */
        w->tables = tables.len > TABLES_WIDTH ? tables.len : TABLES_WIDTH;
        put_titles(out, w);
    }
    buf_printf(out, "%s  ", time);
    size_t begin = out->len;
    out_text(out, "", name, "");
    size_t width = out->len - begin;
    buf_printf(out, "%*s  %-*s", (int)(width < w->name ? w->name - width : 0), "", (int)w->tables,
               buf_cstr(&tables));
    for (enum rows_kind kind = 0; kind < ROWS_KINDS; kind++) {
        snprintf(count, sizeof count, "%" PRIu64, count_rows(s, kind));
        buf_printf(out, "  %8s", s->uncounted >> kind & 1 ? "?" : count);
    }
    buf_str(out, "  ");
    put_statement(out, s);
    buf_u8(out, '\n');
}

/* ---- JSON ---- */

static void put_counts(struct json *j, const uint64_t rows[ROWS_KINDS], unsigned uncounted)
{
    static const char *const keys[ROWS_KINDS] = {"inserted", "updated", "deleted"};
    for (enum rows_kind kind = 0; kind < ROWS_KINDS; kind++) {
        if (uncounted >> kind & 1) {
            json_str(j, keys[kind], nullptr);
        } else {
            json_u64(j, keys[kind], rows[kind]);
        }
    }
}

void summary_put_json(struct buf *out, const struct summary *s, const struct log_txn *txn)
{
    static const char *const xa_names[] = {nullptr, "prepare", "commit", "rollback"};
    char time[LOG_TIME_SIZE + 1], name[2 * TABLE_MAP_NAME_SIZE];
    struct json j = json_begin_line(out);
    log_txn_name(txn, name);
    json_str(&j, "gtid", name);
    log_time_json(txn->time, time);
    json_str(&j, "time", time);
    json_u64(&j, "era", txn->place.era);
    json_str(&j, "file", txn->place.file);
    json_u64(&j, "position", txn->place.offset);
    json_open(&j, "kinds", '[');
    for (enum change_kind kind = 0; kind < CHANGE_KINDS; kind++) {
        if (s->kinds >> kind & 1) {
            json_str(&j, nullptr, CHANGE_KIND_NAMES[kind]);
        }
    }
    json_close(&j, ']');
    put_counts(&j,
               (uint64_t[]){count_rows(s, ROWS_INSERT), count_rows(s, ROWS_UPDATE),
                            count_rows(s, ROWS_DELETE)},
               s->uncounted);
    json_open(&j, "tables", '[');
    for (size_t i = 0; i < s->n_tables; i++) {
        const struct summary_table *t = &s->tables[i];
        snprintf(name, sizeof name, "%s.%s", t->db, t->name[0] ? t->name : "*");
        json_open(&j, nullptr, '{');
        json_str(&j, "table", name);
        put_counts(&j, t->rows, t->uncounted);
        json_close(&j, '}');
    }
    json_close(&j, ']');
    json_text(&j, "statement", s->statement.len ? (const char *)s->statement.data : nullptr,
              s->statement.len);
    json_bool(&j, "statement_is_cut", s->is_statement_cut);
    json_str(&j, "xa", xa_names[s->xa]);
    json_bool(&j, "rollback", s->has_rollback);
    json_bool(&j, "incident", s->is_incident);
    json_end(&j, '}');
}
