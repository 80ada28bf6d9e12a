/* batch.c: lists the source's tables in small batches.
 *
 * MariaDB and MySQL 5.7 read a file for each table that a statement on information_schema may
 * concern, and the answer for a whole server can have hundreds of megabytes. So only names are
 * listed for a whole schema. All other statements name a schema and a few of its tables. */
#include "tools/rows/verify/compare_impl.h"

#include <stdio.h>
#include <string.h>

static bool batch_read_names(struct comparison *c, const char *sql, struct lines *names)
{
    pair_share(c, nullptr, ON_SOURCE, nullptr, "%s", sql);
    for (size_t i = 0; i < c->answers[SOURCE].nrows; i++) {
        lines_add(names, pair_value(c, SOURCE, i, 0));
    }
    lines_sort(names);
    return run_ok(c->r);
}

bool batch_list_schemas(struct comparison *c, struct lines *schemas)
{
    return batch_read_names(
        c,
        "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT LIKE '#mysql50#%' AND "
        "(SCHEMA_NAME = CAST('sys' AS BINARY) OR SCHEMA_NAME" IS_USER_SCHEMA ")",
        schemas);
}

bool batch_list_names(struct comparison *c, const char *schema, struct lines *names)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    sql_literal(&sql,
                "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = ", schema);
    return batch_read_names(c, buf_cstr(&sql), names);
}

bool batch_put_condition(const struct batch *b, unsigned kinds, const char *schema_column,
                         const char *table_column, struct buf *sql)
{
    size_t n = 0;
    buf_str(sql, schema_column);
    sql_literal(sql, " = ", b->schema);
    buf_printf(sql, " AND %s IN (", table_column);
    for (size_t i = 0; i < b->n; i++) {
        if (b->tables[i].kind & kinds) {
            sql_literal(sql, n++ ? ", " : "", b->tables[i].name);
        }
    }
    buf_str(sql, n ? ")" : "'')");
    return n;
}

static void batch_describe(struct comparison *c, struct batch *b, size_t row)
{
    struct batch_table *t = b->tables;
    const char *type = pair_value(c, SOURCE, row, 1), *engine = pair_value(c, SOURCE, row, 2);
    /* IN may ignore case, and so find a table of another batch. */
    while (t < b->tables + b->n && strcmp(t->name, pair_value(c, SOURCE, row, 0)) != 0) {
        t++;
    }
    if (t == b->tables + b->n) {
        return;
    }
    t->kind = !value_is_yes(pair_value(c, SOURCE, row, 3))   ? BATCH_IGNORED
              : !strcmp(type, "VIEW")                        ? BATCH_VIEW
              : !value_is_yes(pair_value(c, SOURCE, row, 4)) ? BATCH_WITHOUT_ROWS
              : !strcmp(engine, "InnoDB")                    ? BATCH_INNODB
                                                             : BATCH_OTHER_ENGINE;
    t->is_plain = !strcmp(type, "BASE TABLE");
    bool is_sequence = !strcmp(type, "SEQUENCE");
    snprintf(t->why, sizeof t->why, "%s%s",
             is_sequence ? "a sequence" : "ENGINE=", is_sequence ? "" : engine);
}

bool batch_read(struct comparison *c, const char *schema, const struct lines *names, size_t first,
                struct batch *b)
{
    LOCAL_BUF(where, RUN_TEXT_MAX);
    b->schema = schema;
    b->n = names->n - first < BATCH_TABLES ? names->n - first : BATCH_TABLES;
    b->after = first ? names->all[first - 1] : nullptr;
    b->up_to = first + b->n < names->n ? names->all[first + b->n - 1] : nullptr;
    /* The catalog may leave out a table that is locked, so one without a row is compared. */
    for (size_t i = 0; i < b->n; i++) {
        b->tables[i] = (struct batch_table){.name = names->all[first + i],
                                            .kind = BATCH_OTHER_ENGINE};
    }
    if (batch_put_condition(b, ~0u, "TABLE_SCHEMA", "TABLE_NAME", &where) &&
        pair_share(
            c, nullptr, ON_SOURCE, nullptr,
            "SELECT TABLE_NAME, TABLE_TYPE, ENGINE, TABLE_TYPE <> 'TEMPORARY' AND " IS_USER_TABLE
            ", " IS_COMPARED " FROM information_schema.TABLES WHERE %s",
            buf_cstr(&where))) {
        for (size_t i = 0; i < c->answers[SOURCE].nrows; i++) {
            batch_describe(c, b, i);
        }
    }
    return run_ok(c->r);
}
