/* cut.c: stores the rows that a rewind has cut, and compares them with the new source.
 *
 * The stored bytes begin with the number of the source change and a checksum, so that a stale or
 * incomplete list is not used. */
#include "tools/rows/verify/cut.h"

#include "protocol/base/crc.h"
#include "protocol/binlog/cut_rows.h"
#include "tools/rows/verify/compare_impl.h"

#include <inttypes.h>
#include <string.h>

#define MSG_SUSPECT "After its rejoin, this server will be suspect until it has been verified"

constexpr int STORED_MAX = CUT_PARTS * CUT_PART_BYTES;

static void cut_store_part(struct run *r, uint32_t server_id, size_t part, const char *hex)
{
    run_sql(r, "ALTER CUT ROWS %" PRIu32 " PART %zu '%s'", server_id, part, hex);
}

void cut_store(struct run *r, const struct change *change, const struct buf *list)
{
    LOCAL_BUF(stored, STORED_MAX);
    char hex[2 * CUT_PART_BYTES + 1];
    if (list->err) {
        report_warn("the cut rows do not fit into the cluster's list of %d bytes. " MSG_SUSPECT,
                    CUT_ROWS_BYTES);
        return;
    }
    buf_u64(&stored, change->number);
    buf_u32(&stored, crc32c_of(0, list->data, list->len));
    buf_lenenc_bytes(&stored, list->data, list->len);
    struct attempt attempt = run_attempt(r);
    for (size_t at = 0; at < stored.len; at += CUT_PART_BYTES) {
        hex_write(hex, stored.data + at,
                  stored.len - at < CUT_PART_BYTES ? stored.len - at : CUT_PART_BYTES);
        cut_store_part(r, change->server_id, at / CUT_PART_BYTES, hex);
    }
    run_recover(r, attempt, "the cut rows were not stored. " MSG_SUSPECT);
}

void cut_erase(struct run *r, uint32_t server_id)
{
    struct attempt attempt = run_attempt(r);
    for (size_t n = run_sql(r, "SHOW CUT ROWS %" PRIu32, server_id) ? r->rows.nrows : 0; n; n--) {
        cut_store_part(r, server_id, n - 1, "");
    }
    run_recover(r, attempt, nullptr);
}

/* *list points into `stored`. */
static bool cut_load(struct run *r, uint32_t server_id, uint64_t change, struct buf *stored,
                     struct span *list)
{
    if (!run_sql(r, "SHOW CUT ROWS %" PRIu32, server_id)) {
        return false;
    }
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *hex = rows_text(&r->rows, i, CUT_Part);
        uint8_t *bytes = buf_extend(stored, strlen(hex) / 2);
        if (!bytes || !hex_read(hex, bytes, strlen(hex) / 2)) {
            return false;
        }
    }
    struct cur c = cur_of(stored->data, stored->len);
    uint64_t number = cur_u64(&c);
    uint32_t crc = cur_u32(&c);
    list->data = cur_lenenc_bytes(&c, &list->len);
    return cur_ok(&c) && number == change && crc == crc32c_of(0, list->data, list->len);
}

/* Adds "database<TAB>table" for each table of the list. False: the list is invalid. */
[[nodiscard]] static bool cut_list_tables(enum flavour flavour, struct span list,
                                          struct lines *tables)
{
    struct cur c = cur_of(list.data, list.len);
    for (struct span body = {}, row; cut_rows_next(&c, &body, &row);) {
        struct table_map map;
        if (table_map_read_body(flavour, body, &map, nullptr)) {
            return false;
        }
        LOCAL_STR(line) = mem_printf("%s\t%s", map.db, map.table);
        lines_add(tables, line);
        table_map_free(&map);
    }
    lines_sort(tables);
    return cur_done(&c);
}

struct cut_table_work {
    struct span list;
    bool has_keys; /* false: the table has no usable index, or was altered since */
};

/* Adds the keys of the rows that the list has for one TABLE_MAP event. `list` is after the first of
 * them, which is `row`. False: a key is unknown. */
[[nodiscard]] static bool cut_add_keys(struct table *t, struct table_map *map, struct cur list,
                                       struct span row, struct lines *keys)
{
    LOCAL_BUF(key, RUN_TEXT_MAX);
    struct cell *cells = mem_array(map->n + 1, sizeof *cells);
    struct span next_body = {};
    bool is_known = !schema_describe(&t->schema, map, nullptr);
    do {
        is_known = is_known && cut_rows_read(row, map, cells) &&
                   table_logged_key(t, map, cells, cells, &key);
        lines_add(keys, buf_cstr(&key));
    } while (is_known && cut_rows_next(&list, &next_body, &row) && !next_body.len);
    mem_free(cells);
    return is_known;
}

static bool cut_step(struct comparison *c, struct table *t, void *arg)
{
    struct cut_table_work *work = arg;
    struct cur list = cur_of(work->list.data, work->list.len);
    LOCAL_LINES(keys);
    work->has_keys = table_read_relations(c, t);
    for (struct span body = {}, row; work->has_keys && cut_rows_next(&list, &body, &row);
         body.len = 0) {
        struct table_map map;
        if (body.len && !table_map_read_body(c->source.dialect.flavour, body, &map, nullptr)) {
            if (!strcmp(map.db, t->database) && !strcmp(map.table, t->name)) {
                work->has_keys = cut_add_keys(t, &map, list, row, &keys);
            }
            table_map_free(&map);
        }
    }
    if (work->has_keys) {
        rows_settle(c, t, &keys);
    }
    return true;
}

const char *cut_compare(struct comparison *c, uint64_t change)
{
    LOCAL_BUF(stored, STORED_MAX);
    LOCAL_LINES(tables);
    struct span list;
    const char *unfinished = nullptr;
    if (!cut_load(c->r, c->servers[REPLICA]->server_id, change, &stored, &list) ||
        !cut_list_tables(c->source.dialect.flavour, list, &tables)) {
        return "the cluster has no complete list of the rows that its rewind has cut";
    }
    for (size_t i = 0; i < tables.n; i++) {
        LOCAL_TABLE(t);
        struct cut_table_work work = {.list = list};
        char *name = tables.all[i];
        const char *database = strsep(&name, "\t");
        table_init(&t, database, name, nullptr);
        pass_run_steps(c, &t, cut_step, &work);
        if (!work.has_keys && t.exact.n && !t.is_small) {
            unfinished = "its rewind has cut rows of a large table, and their keys are unknown";
        } else if (!work.has_keys) {
            pass_compare_table(c, &t);
        } else if (pair_continues(c) && !t.n_mismatches && !t.is_incomplete) {
            c->on_equal(c, &t, "the cut rows");
        }
    }
    return unfinished;
}
