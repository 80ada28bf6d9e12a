/* proxies.c: notices a proxy whose configuration is missing a database server or a node.
 *
 * Happy path: the HAProxy of `holdfast generate` reports every five seconds what its file lists.
 * The leader remembers only the proxies that are missing something, and forgets each when it
 * reports a complete list, or falls silent.
 *
 * Anybody who reaches the health checks can make such a report. So it only causes a warning, and
 * none of its text is shown. */
#include "node/admin/members/members.h"
#include "node/status/handlers.h"
#include "node/status/problems.h"

#include "protocol/base/word_list.h"
#include "raft/state/servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SILENT_S = 20 };

/* Writes the first server or node that `knows` does not list, or "". */
static void proxies_find_missing(const struct control *control, const char *knows, char *missing,
                                 size_t size)
{
    const struct state *state = cluster_state(control->cluster);
    struct cluster_member_info members[CLUSTER_MEMBERS_MAX];
    const struct record_server *s;
    missing[0] = 0;
    for (size_t at = 0; !missing[0] && (s = servers_next(state, &at));) {
        if (s->address[0] && !list_has_word(knows, s->address)) {
            snprintf(missing, size, "%s", s->address);
        }
    }
    size_t n = cluster_infos(control->cluster, members, CLUSTER_MEMBERS_MAX);
    for (const struct cluster_member_info *m = members; !missing[0] && m < members + n; m++) {
        if (m->up && m->reported && m->serves_at[0] && !list_has_word(knows, nodes_key(m).text)) {
            snprintf(missing, size, "node %" PRIu64, m->id);
        }
    }
}

void sql_report_proxy(struct sql_call *call)
{
    struct outdated_proxy *all = problems_proxies(call->control->problems), *slot = all;
    struct outdated_proxy seen = {.seen_at = env_now(call->control->loop)};
    sql_read_text(call, "the proxy's address", seen.address, sizeof seen.address);
    const char *knows = sql_need_word(call, "KNOWS") ? sql_take_string(call) : NULL;
    if (!sql_expect_end(call)) {
        return;
    }
    proxies_find_missing(call->control, knows, seen.missing, sizeof seen.missing);
    for (struct outdated_proxy *p = all; p < all + OUTDATED_PROXIES_MAX; p++) {
        if (!strcmp(p->address, seen.address)) {
            *p = (struct outdated_proxy){.seen_at = 0};
        }
        slot = p->seen_at < slot->seen_at ? p : slot;
    }
    if (seen.missing[0]) {
        *slot = seen;
    }
    reply_ok(call->reply);
}

void problems_find_of_proxies(const struct control *control, struct problem_list *list)
{
    const struct outdated_proxy *all = problems_proxies(control->problems), *first = NULL;
    size_t n = 0;
    for (const struct outdated_proxy *p = all; p < all + OUTDATED_PROXIES_MAX; p++) {
        if (p->seen_at && env_now(control->loop) - p->seen_at < SILENT_S * ENV_S) {
            first = first && strcmp(first->address, p->address) < 0 ? first : p;
            n++;
        }
    }
    char more[64] = "";
    if (n > 1) {
        snprintf(more, sizeof more, "; %s%zu more %s outdated",
                 n == OUTDATED_PROXIES_MAX ? "at least " : "", n - 1,
                 n == 2 ? "proxy is" : "proxies are");
    }
    if (first) {
        problem_advise(problem_add(list, PROBLEM_proxy_outdated, "cluster",
                                   "the HAProxy on %s does not know %s%s", first->address,
                                   first->missing, more),
                       "Install a new configuration there, and reload HAProxy. To print it",
                       "holdfast generate haproxy");
    }
}
