/* filter_query.c: filters logged statements for a reader that is limited to some tables.
 *
 * Happy path: DDL is shown if it defines one of the reader's tables, or their database. All other
 * statements are hidden, such as those about views, triggers, routines and accounts.
 *
 * DDL may name other tables too. In the lists of DROP and RENAME, the items about other tables are
 * removed. Any other such name is replaced by _ and a number. So the reader learns that its table
 * has changed, and a server that cannot follow stops with an error.
 *
 * Example, for a reader of crm.people:
 *
 *     DROP TABLE people, salaries                  ->  DROP TABLE people
 *     RENAME TABLE people TO old, new TO people    ->  RENAME TABLE people TO _1, _2 TO people
 *
 * Failure modes, both FILTER_QUERY_REFUSED: rows are changed by a statement, and not by row events.
 * Or a name may be one of the reader's, but cannot be read, or is in a character set that is not
 * converted here. */
#include "protocol/binlog/filter_query.h"

#include "protocol/binlog/query.h"

#include <stdio.h>
#include <string.h>

constexpr int NAMES_MAX = 64 << 20; /* bytes */
constexpr int NUMBERED_MAX = 64;

struct written_name {
    size_t from, to; /* offsets in the text */
    bool is_shown, is_new;
};

struct found_names {
    const struct table_list *tables;
    const uint8_t *text;
    struct buf all; /* of struct written_name */
    size_t n, n_shown;
    bool is_in_doubt;   /* a name cannot be compared with the patterns */
    bool changes_shown; /* the statement changes one of the reader's tables */
};

/* The server writes these statements itself, so they have no comment or value of a client. */
bool filter_query_is_control(const struct event_query *q)
{
    return event_query_is(q, "BEGIN") || event_query_is(q, "COMMIT") ||
           event_query_is(q, "ROLLBACK") || event_query_begins(q, "ROLLBACK TO ") ||
           event_query_begins(q, "SAVEPOINT ") || event_query_begins(q, "XA ");
}

static bool is_ascii(const char *text)
{
    while (*text && (uint8_t)*text < 0x80) {
        text++;
    }
    return !*text;
}

static void note_name(void *arg, const struct query_name *name)
{
    struct found_names *found = arg;
    size_t from = (size_t)(name->written.data - found->text);
    struct written_name w = {from, from + name->written.len,
                             table_list_has(found->tables, name->db, name->table), name->is_new};
    buf_bytes(&found->all, &w, sizeof w);
    found->is_in_doubt = found->is_in_doubt ||
                         (!w.is_shown && !name->is_utf8 && !is_ascii(found->tables->patterns));
    found->n++;
    found->n_shown += w.is_shown;
    found->changes_shown = found->changes_shown || (w.is_shown && !name->is_model);
}

/* Blanks the items of a list that name only other tables, each with one of the commas next to it.
 * Their names count as shown afterwards. */
static void blank_items(uint8_t *text, struct written_name *names, size_t n, size_t per_item)
{
    bool one_is_kept = false;
    for (size_t i = 0, last = per_item - 1; last < n; i += per_item, last += per_item) {
        if (names[i].is_shown || names[last].is_shown) {
            one_is_kept = true;
            continue;
        }
        size_t from = one_is_kept ? names[i - 1].to : names[i].from;
        size_t to = one_is_kept || last + 1 == n ? names[last].to : names[last + 1].from;
        memset(text + from, ' ', to - from);
        names[i].is_shown = names[last].is_shown = true;
    }
}

/* Replaces the name of each hidden table with a numbered placeholder. Within a statement, equal
 * names get equal numbers, so a RENAME that swaps two tables still works. A table that the
 * statement creates gets an odd number, and a table that must exist already gets an even number. So
 * a statement never uses a placeholder table that an earlier statement has created on the replica.
 */
static void number_hidden_names(uint8_t *text, const struct written_name *names, size_t n)
{
    while (n-- > 0) { /* from the end, because the earlier names are still needed */
        const struct written_name *w = &names[n];
        size_t size = w->to - w->from, first = 0;
        char number[32];
        if (w->is_shown) {
            continue;
        }
        while (first < n && first < NUMBERED_MAX &&
               (names[first].to - names[first].from != size ||
                memcmp(text + names[first].from, text + w->from, size) != 0)) {
            first++;
        }
        first = first < NUMBERED_MAX ? first : n;
        size_t len = (size_t)snprintf(number, sizeof number, "_%zu",
                                      first + (first % 2 != names[first].is_new));
        memset(text + w->from, ' ', size);
        memcpy(text + w->from, number, len < size ? len : size);
    }
}

enum filter_query_result filter_query_judge(const struct table_list *tables, enum flavour flavour,
                                            const struct event_query *q, uint8_t *text)
{
    enum query_kind kind = query_kind(q);
    if (kind == QUERY_CONTROL || kind == QUERY_ROLLBACK) {
        return FILTER_QUERY_HIDDEN; /* such as a text that is only a comment */
    }
    struct found_names found = {.tables = tables, .text = text, .all.max = NAMES_MAX};
    struct query_form form = query_each_name(q, flavour, note_name, &found);
    struct written_name *names = (struct written_name *)(void *)found.all.data;
    enum filter_query_result result = FILTER_QUERY_EDITED;
    if (kind != QUERY_DDL) {
        result = found.changes_shown || found.is_in_doubt || form.is_unknown ? FILTER_QUERY_REFUSED
                                                                             : FILTER_QUERY_HIDDEN;
    } else if (!form.defines_tables ||
               !(found.changes_shown || found.is_in_doubt || form.is_unknown)) {
        result = FILTER_QUERY_HIDDEN;
    } else if (form.is_unknown || found.is_in_doubt || form.copies_rows || found.all.err) {
        result = FILTER_QUERY_REFUSED;
    } else if (found.n_shown == found.n) {
        result = FILTER_QUERY_SHOWN;
    } else {
        if (form.names_per_item) {
            blank_items(text, names, found.n, form.names_per_item);
        }
        number_hidden_names(text, names, found.n);
    }
    buf_free(&found.all);
    return result;
}

static void mask_database(const struct table_list *tables, uint8_t *name, size_t n)
{
    if (n && !table_list_has(tables, (const char *)name, nullptr)) {
        memset(name, '_', n);
    }
}

void filter_query_mask_databases(const struct table_list *tables, const struct event_query *q,
                                 uint8_t *event)
{
    struct span used = event_query_databases(q);
    struct cur c = cur_of(used.data, used.len);
    size_t n;
    mask_database(tables, event + ((const uint8_t *)q->db - event), q->db_len);
    for (const char *name; cur_left(&c) && (name = cur_str_nul(&c, &n));) {
        mask_database(tables, event + ((const uint8_t *)name - event), n);
    }
}
