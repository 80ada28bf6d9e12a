/* promotion.c: says why a server may not become the source. */
#include "tools/server/checks/promotion.h"

#include <stdio.h>

struct promotion promotion_of(const struct run *r, const struct server *s,
                              const struct inspection *in)
{
    return decide_promotion(&in->policy, known_server_find(r, s->server_id).status,
                            &in->found.failed);
}

void promotion_put_reasons(const struct run *r, const struct server *s, const struct inspection *in,
                           enum fitness needed, struct buf *reasons, struct causes *causes)
{
    struct known_server k = known_server_find(r, s->server_id);
    struct promotion p = promotion_of(r, s, in);
    if (p.by_state < needed) {
        causes_add(causes, error_name_text(k.status.is_unsynced ? ERROR_needs_recovery
                                                                : ERROR_not_rejoined));
    }
    if (p.by_state < needed && k.refusal[0]) {
        buf_printf(reasons, "it was refused: %s", k.refusal);
    } else if (p.by_state < needed && k.status.is_unsynced) {
        buf_str(reasons, SERVER_IS_UNSYNCED);
    } else if (p.by_state < needed) {
        buf_printf(reasons, "%s (holdfast replica rejoin %s)",
                   SERVER_STATE_MEANINGS[k.status.state], s->name);
    }
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (p.by_check[id] < needed && in->found.failed.has[id]) {
            causes_add(causes, CHECK_ROWS[id].name);
            buf_printf(reasons, "%s%s [%s]", reasons->len ? "; " : "",
                       check_report_text(&in->found, id, s->name).text, CHECK_ROWS[id].name);
        }
    }
}

void promotion_warn(const struct server *s, const struct inspection *in)
{
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (in->found.failed.has[id] && policy_effect(&in->policy, id) != CHECK_IGNORED) {
            report_warn("%s: %s (%s) [%s]", s->name,
                        check_report_text(&in->found, id, s->name).text, CHECK_ROWS[id].why,
                        CHECK_ROWS[id].name);
        }
    }
}

/* The first failed check is described, and the others are only named, so that all of them fit. */
struct finding_text promotion_caveat(const struct server *s, const struct inspection *in)
{
    struct finding_text caveat;
    LOCAL_BUF(text, RUN_TEXT_MAX);
    for (enum check_id id = 0; id < CHECK_COUNT; id++) {
        if (in->found.failed.has[id] && CHECK_ROWS[id].dangers & DANGER_CLIENTS &&
            policy_effect(&in->policy, id) != CHECK_IGNORED) {
            buf_printf(&text, "%s [%s]",
                       text.len ? "; it also fails the check"
                                : check_report_text(&in->found, id, s->name).text,
                       CHECK_ROWS[id].name);
        }
    }
    snprintf(caveat.text, sizeof caveat.text, "%s", buf_cstr(&text));
    return caveat;
}

void promotion_find_doubt(struct run *r, struct server *s, char *doubt, size_t size)
{
    struct inspection in = {.as = OF_CANDIDATE, .policy.mode = MODE_PROTECTED, .rows_only = true};
    LOCAL_BUF(reasons, RUN_TEXT_MAX);
    struct attempt attempt = run_attempt(r);
    if (known_servers_read_local(r) && server_identify(r, s) && !server_is_source(r, s)) {
        inspect_server(r, s, &in);
        promotion_put_reasons(r, s, &in, promotion_needs(SOURCE_CHANGE_FAILOVER), &reasons,
                              &(struct causes){.n = 0});
        missing_rows_store(r, in.suspect);
    }
    if (run_recover(r, attempt, "cannot finish the check for missing rows") && !reasons.len) {
        buf_str(&reasons, "it could not be checked for missing rows");
    }
    snprintf(doubt, size, "%s", buf_cstr(&reasons));
}
