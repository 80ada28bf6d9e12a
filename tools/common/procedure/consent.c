/* consent.c: prints warnings, and gets the operator's decision from an option or the terminal. */
#include "tools/common/procedure/consent.h"

#include "tools/common/client/input.h"

#include <string.h>

/* Without a terminal, the warning becomes the error, so that JSON and the node's status have it. */
static bool consent_get(struct run *r, enum error_name refusal, bool is_given, const char *question,
                        const char *warning)
{
    bool asks = !is_given && question && !r->options.unattended && input_has_terminal();
    if (run_ok(r) && (is_given || asks)) {
        report_warn("%s", warning);
    }
    return (run_ok(r) && (is_given || (asks && input_confirm("%s", question)))) ||
           run_fail(r, refusal, "%s", asks ? "not confirmed" : warning);
}

bool consent_continue(struct run *r, const char *warning, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, warning);
    if (run_ok(r) &&
        !consent_get(r, ERROR_not_confirmed, r->options.yes, "Continue?", buf_cstr(&text))) {
        run_explain(r, "To continue without a prompt, give --yes");
    }
    return run_ok(r);
}

bool consent_fact(struct run *r, const char *fact, const char *question, const char *warning, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, warning);
    if (run_ok(r) && !consent_get(r, ERROR_fact_not_confirmed, strstr(r->options.assumed, fact),
                                  question, buf_cstr(&text))) {
        run_explain(r, "%s If so, give --assume %s", question, fact);
    }
    return run_ok(r);
}

static void consent_record(struct run *r, const char *risk)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(answer);
    sql_literal(&sql, "REPORT ACCEPTED LOSS ", risk);
    sql_literal(&sql, " REASON ", r->options.loss_reason);
    if (node_try(r->node, buf_cstr(&sql), &answer)) {
        report_warn("the accepted risk is not in the cluster's history: %.*s",
                    (int)strcspn(r->node->error, "\n"), r->node->error);
    }
}

bool consent_loss(struct run *r, const char *risk, ...)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    BUF_FORMAT(&text, risk);
    if (run_ok(r) && !consent_get(r, ERROR_loss_not_accepted, r->options.loss_reason, nullptr,
                                  buf_cstr(&text))) {
        run_explain(r, "To accept possible data loss, give --accept-data-loss REASON");
    }
    if (run_ok(r) && !r->options.dry_run) {
        consent_record(r, buf_cstr(&text));
    }
    return run_ok(r);
}
