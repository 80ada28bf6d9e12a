/* sizes.c: estimates the sizes of schemas and tables, for the progress of a pass.
 *
 * information_schema would open every table for that, so the sizes come from InnoDB's stored
 * statistics. Whatever has none counts as one page. */
#include "tools/rows/verify/compare_impl.h"

#include <stdlib.h>
#include <string.h>

constexpr int PAGE_BYTES = 16384;

static int sizes_order(const void *name, const void *line)
{
    return strcmp(name, *(char *const *)line);
}

uint64_t *sizes_before_each(struct comparison *c, const char *schema, const struct lines *names)
{
    uint64_t *before = mem_array(names->n + 1, sizeof *before);
    LOCAL_BUF(where, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(c->r);
    if (schema) {
        sql_literal(&where, "WHERE database_name = ", schema);
    }
    /* The name of a partition follows that of its table after a '#'. */
    pair_share(
        c, nullptr, ON_SOURCE, nullptr,
        "SELECT %s, SUM(clustered_index_size) * @@innodb_page_size FROM mysql.innodb_table_stats %s GROUP BY 1",
        schema ? "SUBSTRING_INDEX(table_name, '#', 1)" : "database_name", buf_cstr(&where));
    if (c->r->failure.number && c->source.conn) {
        run_recover(c->r, attempt, nullptr);
    }
    for (size_t i = 0; names->n && i < c->answers[SOURCE].nrows; i++) {
        char **name = bsearch(pair_value(c, SOURCE, i, 0), names->all, names->n, sizeof *names->all,
                              sizes_order);
        if (name) {
            before[name - names->all + 1] = strtoull(pair_value(c, SOURCE, i, 1), nullptr, 10);
        }
    }
    for (size_t i = 1; i <= names->n; i++) {
        before[i] = before[i - 1] + (before[i] > PAGE_BYTES ? before[i] : PAGE_BYTES);
    }
    return before;
}
