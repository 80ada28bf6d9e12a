/* check_report.c: collects the findings about a server, and stores them in the cluster. */
#include "tools/server/checks/check_report.h"

#include "protocol/base/check.h"
#include "tools/common/procedure/known_servers.h"

#include <stdio.h>
#include <string.h>

void check_report_add(struct check_report *report, enum check_id check, struct finding finding)
{
    CHECK(check < CHECK_COUNT);
    /* The second half is kept for the first finding of each check, so no failure is ever lost. */
    size_t at = report->n;
    if (report->failed.has[check] && report->n >= REPORT_FINDINGS_MAX - CHECK_COUNT) {
        while (report->all[--at].check != check) {
        }
        report->all[at].finding = finding_of(FOUND_too_many, "", "");
        return;
    }
    CHECK(at < REPORT_FINDINGS_MAX);
    report->all[at].check = check;
    report->all[at].finding = finding;
    report->failed.has[check] = true;
    report->n++;
}

void check_report_drop(struct check_report *report, enum check_id check)
{
    size_t kept = 0;
    for (size_t i = 0; i < report->n; i++) {
        if (report->all[i].check != check) {
            report->all[kept++] = report->all[i];
        }
    }
    report->n = kept;
    report->failed.has[check] = false;
}

struct check_findings check_report_get(const struct check_report *report, enum check_id check)
{
    struct check_findings found = {.n = 0};
    for (size_t i = 0; i < report->n; i++) {
        if (report->all[i].check == check) {
            check_findings_add(&found, report->all[i].finding);
        }
    }
    return found;
}

struct finding_text check_report_text(const struct check_report *report, enum check_id check,
                                      const char *server)
{
    struct check_findings found = check_report_get(report, check);
    return check_findings_text(&found, CHECK_ROWS[check].name, server);
}

/* ---- the cluster's record ---- */

static struct finding finding_read(const struct row_cursor *row)
{
    struct finding f = {.code = ""};
    snprintf(f.code, sizeof f.code, "%s", row_text(row, FINDING_Code));
    snprintf(f.values[0], sizeof f.values[0], "%s", row_text(row, FINDING_First_value));
    snprintf(f.values[1], sizeof f.values[1], "%s", row_text(row, FINDING_Second_value));
    return f;
}

bool check_report_load(struct run *r, uint32_t server_id, struct check_report *report)
{
    memset(report, 0, sizeof *report);
    run_sql(r, "SHOW SERVER FINDINGS");
    for (struct row_cursor row = {.rows = &r->rows}; run_ok(r) && row.row < r->rows.nrows;
         row.row++) {
        const struct check_row *check = check_find(row_text(&row, FINDING_Name));
        if (row_number(&row, FINDING_Server_id) == server_id && check) {
            check_report_add(report, check->id, finding_read(&row));
        }
    }
    return run_ok(r);
}

bool check_is_stored(const struct check_report *stored, enum check_id check,
                     const struct check_findings *found)
{
    struct check_findings old = check_report_get(stored, check);
    return check_findings_equal(&old, found);
}

bool check_store(struct run *r, uint32_t server_id, enum check_id check,
                 const struct check_findings *found)
{
    LOCAL_BUF(words, RUN_TEXT_MAX);
    buf_str(&words, found->n ? "FOUND" : "PASSED");
    for (size_t i = 0; i < found->n; i++) {
        sql_literal(&words, i ? ", " : " ", found->all[i].code);
        sql_literal(&words, " ", found->all[i].values[0]);
        sql_literal(&words, " ", found->all[i].values[1]);
    }
    return known_server_alter(r, server_id, "CONDITION '%s' %s", CHECK_ROWS[check].name,
                              buf_cstr(&words));
}

bool check_report_store(struct run *r, uint32_t server_id, const struct check_report *report)
{
    struct check_report stored;
    check_report_load(r, server_id, &stored);
    for (enum check_id id = 0; id < CHECK_COUNT && run_ok(r); id++) {
        struct check_findings found = check_report_get(report, id);
        /* An unreachable server cannot show whether it was released, and the leader may have stored
         * that meanwhile. */
        bool is_unknown = id == CHECK_released && report->failed.has[CHECK_reachable];
        /* A leader of version 0.5 would refuse this check, which is only advice. */
        if (!is_unknown && id != CHECK_reserved_connection &&
            !check_is_stored(&stored, id, &found)) {
            check_store(r, server_id, id, &found);
        }
    }
    return run_ok(r);
}
