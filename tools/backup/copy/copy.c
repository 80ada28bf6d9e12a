/* copy.c: the steps that CLONE and the dump have in common. */
#include "tools/backup/copy/copy.h"

#include "protocol/base/units.h"
#include "tools/common/client/progress.h"

#include <stdlib.h>

void copy_show_progress(uint64_t bytes, uint64_t total)
{
    total = bytes > total ? bytes : total;
    progress_show(bytes, total, "%s of about %s are copied", units_size_text(bytes).text,
                  units_size_text(total).text);
}

bool copy_forget_gtids(struct run *r, struct server *s)
{
    return server_change(r, s, "%s", s->dialect.reset_binlog);
}

bool copy_set_gtids(struct run *r, struct server *s, const struct gtid_set *gtids)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    struct gtid held, newest;
    gtid_set_print_position(gtids, &text);
    copy_forget_gtids(r, s);
    server_change(r, s, "SET GLOBAL %s = '%s'", s->dialect.initial_gtids_variable, buf_cstr(&text));
    if (s->dialect.has_gtid_sets) {
        return run_ok(r);
    }
    /* A position has only the newest GTID of each domain. Without the older sources' GTIDs in its
     * binlog state, the server would seem to lack their transactions. */
    LOCAL_GTIDS(state) = gtid_set_new(FLAVOUR_MARIADB);
    for (size_t at = 0; gtid_set_next(r->held, &at, &held, nullptr);) {
        if (gtid_set_newest(gtids, held.domain, &newest)) {
            if (held.gno < newest.gno) {
                (void)gtid_set_add(state, &held);
            }
            (void)gtid_set_add(state, &newest);
        }
    }
    buf_reset(&text);
    gtid_set_print(state, &text);
    return server_change(r, s, "SET GLOBAL gtid_binlog_state = '%s'", buf_cstr(&text));
}

bool copy_list_databases(struct run *r, struct server *s, struct result *databases)
{
    return server_query(r, s,
                        "SELECT SCHEMA_NAME AS Name FROM information_schema.SCHEMATA "
                        "WHERE SCHEMA_NAME NOT LIKE '#mysql50#%' AND SCHEMA_NAME" IS_USER_SCHEMA
                        " ORDER BY 1",
                        databases);
}

uint64_t copy_ask_size(struct run *r, struct server *s)
{
    const char *bytes = server_scan_catalog(
        r, s,
        "SELECT SUM(DATA_LENGTH) FROM information_schema.TABLES WHERE TABLE_SCHEMA" IS_USER_SCHEMA);
    return strtoull(bytes, nullptr, 10);
}
