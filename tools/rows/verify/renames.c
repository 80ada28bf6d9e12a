/* renames.c: finds in the cluster's log the tables whose rows have got another name.
 *
 * A pass goes by names, and may take days. Example: the pass is at shop.m when a client renames
 * shop.z to shop.a. The pass would end without having seen those rows.
 *
 * Failure modes: the log no longer reaches back to the beginning of the pass, or a name cannot be
 * read. The pass then has a gap. */
#include "tools/rows/verify/compare_impl.h"

#include <ctype.h>

/* The source's clock may be this many seconds behind that of the pass. */
constexpr int CLOCK_SKEW_S = 300;

/* The server may ignore the case of names, so the key does too. */
static char *renames_key(const char *schema, const char *table)
{
    char *key = mem_printf("%s.%s", schema, table ? table : "");
    for (char *at = key; *at; at++) {
        *at = (char)tolower((uint8_t)*at);
    }
    return key;
}

bool renames_have(const struct lines *renamed, const char *schema, const char *table)
{
    LOCAL_STR(key) = renames_key(schema, table);
    return lines_have(renamed, key);
}

struct statement_names {
    struct lines keys;
    bool has_new_name, is_unreadable;
};

static void renames_collect(void *arg, const struct query_name *name)
{
    struct statement_names *names = arg;
    LOCAL_STR(schema) = renames_key(name->db, nullptr);
    LOCAL_STR(table) = renames_key(name->db, name->table);
    lines_add(&names->keys, schema);
    lines_add(&names->keys, table);
    names->has_new_name |= name->is_new;
    names->is_unreadable |= !name->is_utf8;
}

static void renames_take_ddl(struct comparison *c, const struct event_query *q,
                             struct lines *renamed)
{
    enum flavour flavour = c->source.dialect.flavour;
    struct statement_names names = {.keys.n = 0};
    query_each_name(q, flavour, renames_collect, &names);
    if (names.has_new_name || (query_has_word(q, flavour, "PARTITION") &&
                               query_has_word(q, flavour, "EXCHANGE|CONVERT"))) {
        for (size_t i = 0; i < names.keys.n; i++) {
            lines_add(renamed, names.keys.all[i]);
        }
        if (names.is_unreadable) {
            pair_omit(c, RENAMED_TABLES, "a name in the binlog cannot be read", true);
        }
    }
    lines_free(&names.keys);
}

struct log_decoder *renames_open(struct comparison *c, uint64_t since)
{
    struct log_start start = {.since = (uint32_t)(since - CLOCK_SKEW_S)};
    struct log_decoder *decoder = log_decoder_open(c->r, &start, false);
    struct log_item first; /* it is the beginning of a transaction, and so has no statement */
    struct span format;
    if (!decoder) {
        return nullptr;
    }
    log_decoder_want_tables(decoder, "mysql.none"); /* only the statements are needed */
    (void)log_decoder_next(decoder, &first);
    if (log_decoder_began_at_oldest(decoder) && log_decoder_format(decoder, &format)) {
        struct cur header = cur_of(format.data, format.len); /* it begins with the file's time */
        if (cur_u32(&header) > since + CLOCK_SKEW_S) {
            pair_omit(c, RENAMED_TABLES,
                      "the binlog since the beginning of the pass has been purged", true);
        }
    }
    return decoder;
}

bool renames_read(struct comparison *c, struct log_decoder *decoder, struct lines *renamed)
{
    struct log_place end = window_end(c);
    struct log_item item;
    lines_free(renamed);
    window_await_log(c->r, &end);
    while (run_ok(c->r) && log_decoder_next(decoder, &item)) {
        if (item.kind == LOG_QUERY && query_kind(&item.query) == QUERY_DDL) {
            renames_take_ddl(c, &item.query, renamed);
        } else if (item.kind == LOG_END) {
            pair_rest(c); /* notices a signal or a source change */
        }
    }
    lines_sort(renamed);
    return renamed->n && pair_await(c);
}
