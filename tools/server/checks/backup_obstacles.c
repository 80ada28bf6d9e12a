/* backup_obstacles.c: the queries of backup_obstacles.h. */
#include "tools/server/checks/backup_obstacles.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/pattern.h"

#include <string.h>

constexpr int NAMED = 10;
constexpr int NAMED_BYTES = 200;

struct named {
    struct buf text;
    size_t n, unnamed;
};

static void named_add(struct named *names, const char *name)
{
    if (names->unnamed || names->n == NAMED ||
        (names->n && names->text.len + strlen(name) > NAMED_BYTES)) {
        names->unnamed++;
    } else {
        out_text(&names->text, names->n++ ? ", " : "", name, "");
    }
}

static char *named_end(struct named *names)
{
    if (names->unnamed) {
        buf_printf(&names->text, " and %zu more", names->unnamed);
    }
    char *text = names->n ? mem_str(buf_cstr(&names->text)) : nullptr;
    buf_free(&names->text);
    return text;
}

/* Returns the column Name of those rows of a query that meet the condition. */
static char *obstacles_find(struct run *r, struct server *s, const char *query,
                            const char *condition)
{
    struct named names = {.text.max = RUN_TEXT_MAX};
    server_scan_catalog(r, s, "SELECT Name FROM (%s) t WHERE %s ORDER BY 1", query, condition);
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        named_add(&names, run_cell(r, i, "Name"));
    }
    return named_end(&names);
}

const char *obstacles_read_exclusions(struct run *r)
{
    return run_setting(r, "backup_exclude");
}

/* Only these engines come back as empty local tables. A replayed TRUNCATE of a FEDERATED table, for
 * example, would empty the table on its remote server. */
static bool obstacles_may_exclude(const char *db, const char *table, const char *engine)
{
    static const char special[] = ".,*%? `\"'\\\n"; /* in a list of tables */
    return (!strcmp(engine, "MyISAM") || !strcmp(engine, "MEMORY") || !strcmp(engine, "CSV")) &&
           !strpbrk(db, special) && !strpbrk(table, special);
}

char *obstacles_find_tables(struct run *r, struct server *s, enum backup_method method,
                            struct buf *excluded)
{
    struct named names = {.text.max = RUN_TEXT_MAX};
    const char *patterns = obstacles_read_exclusions(r);
    server_scan_catalog(
        r, s,
        "SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES WHERE " IS_USER_TABLE
        " AND UPPER(ENGINE) NOT IN ('INNODB', 'BLACKHOLE'%s) ORDER BY 1, 2",
        method == BACKUP_CLONE ? "" : ", 'MYISAM', 'MRG_MYISAM', 'ARIA', 'CSV', 'ARCHIVE'");
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        const char *db = run_cell(r, i, "TABLE_SCHEMA"), *table = run_cell(r, i, "TABLE_NAME"),
                   *engine = run_cell(r, i, "ENGINE");
        if (pattern_matches(patterns, db, table) && obstacles_may_exclude(db, table, engine)) {
            buf_printf(excluded, "%s%s.%s", excluded->len ? "," : "", db, table);
        } else {
            LOCAL_STR(name) = mem_printf("%s.%s (%s)", db, table, engine);
            named_add(&names, name);
        }
    }
    return named_end(&names);
}

char *obstacles_find_outside(struct run *r, struct server *s)
{
    return obstacles_find(
        r, s, s->dialect.tablespaces_query,
        "Holds_tables AND Path NOT LIKE './%' AND INSTR(CAST(Path AS BINARY), CAST(@@datadir AS BINARY)) <> 1 AND Path LIKE '%/%' "
        "OR Name = 'innodb_system' AND @@innodb_data_file_path LIKE '%/%'");
}

char *obstacles_find_encrypted(struct run *r, struct server *s)
{
    char *tablespaces = obstacles_find(r, s, s->dialect.encrypted_tablespaces_query, "TRUE");
    if (!tablespaces &&
        server_ask(
            r, s,
            "SHOW GLOBAL VARIABLES WHERE Value = 'ON' AND Variable_name IN ('innodb_encrypt_log', 'aria_encrypt_tables', 'innodb_redo_log_encrypt', 'innodb_undo_log_encrypt')") &&
        r->rows.nrows) {
        return mem_str(run_cell(r, 0, "Variable_name"));
    }
    return tablespaces;
}
