/* check_report.h: the findings (protocol/policy/findings.h) of all checks of one server. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_CHECK_REPORT_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_CHECK_REPORT_H

#include "protocol/policy/findings.h"
#include "tools/common/procedure/run.h"

constexpr int REPORT_FINDINGS_MAX = 2 * CHECK_COUNT;

/* A zeroed report is empty. */
struct check_report {
    struct check_set failed;
    struct {
        enum check_id check;
        struct finding finding;
    } all[REPORT_FINDINGS_MAX];
    size_t n;
};

void check_report_add(struct check_report *report, enum check_id check, struct finding finding);
/* Makes the check count as passed. */
void check_report_drop(struct check_report *report, enum check_id check);
struct check_findings check_report_get(const struct check_report *report, enum check_id check);
/* Returns a clause about the server; "": the check has not failed. */
struct finding_text check_report_text(const struct check_report *report, enum check_id check,
                                      const char *server);

/* Read and replace what the cluster has stored about a server. They need run_read_cluster. */
bool check_report_load(struct run *r, uint32_t server_id, struct check_report *report);
bool check_report_store(struct run *r, uint32_t server_id, const struct check_report *report);
bool check_store(struct run *r, uint32_t server_id, enum check_id check,
                 const struct check_findings *found);
/* Returns true if the cluster already has `found` as the result of this check, so that it need not
 * be stored again. `stored` comes from check_report_load. */
bool check_is_stored(const struct check_report *stored, enum check_id check,
                     const struct check_findings *found);

#endif
