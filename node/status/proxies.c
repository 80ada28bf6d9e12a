/* proxies.c: notices a proxy whose configuration is missing a database server or a node.
 *
 * Happy path: the HAProxy of `holdfast generate` reports every five seconds what its file lists.
 * The leader remembers only the proxies that are missing something, and forgets each when it
 * reports a complete list, or falls silent.
 *
 * Anybody who reaches the health checks can make such a report. So none of its text is shown, and
 * it only raises a warning: no decision may depend on it. */
#include "node/admin/members/members.h"
#include "node/replicas/roster.h"
#include "node/status/handlers.h"
#include "node/status/problems.h"

#include "protocol/base/mem.h"
#include "protocol/base/word_list.h"
#include "raft/state/servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr struct duration SILENT_TIME = SECONDS(20);

/* HAProxy resolves a name only when it starts. So the file lists each name with the IP addresses
 * that it had then, as in "db2:3306,db2:3306@10.0.0.12". */
static bool proxies_has_moved(const struct control *control, const char *knows,
                              const struct record_server *s)
{
    const char *ip = roster_ip(control, s);
    LOCAL_STR(any) = mem_printf(",%s@", s->address);
    LOCAL_STR(word) = mem_printf("%s@%s", s->address, ip);
    return ip[0] && strstr(knows, any) && !list_has_word(knows, word);
}

/* An operator may have given the source another address than its record has. */
static void proxies_address_of(const struct state *state, const struct record_server *s,
                               char address[MEMBER_ADDRESS_SIZE])
{
    if (s->server_id == servers_source_id(state) && state->source.host[0] &&
        !strchr(state->source.host, ',')) {
        source_change_address(state->source.host, state->source.port, address);
    } else {
        snprintf(address, MEMBER_ADDRESS_SIZE, "%s", s->address);
    }
}

/* Notes what `knows` does not list. proxy->missing stays empty if it is complete. A proxy that can
 * verify no node lists only the word "blind" and the source at which it is stuck. */
static void proxies_find_missing(const struct control *control, const char *knows,
                                 struct outdated_proxy *proxy)
{
    const struct state *state = cluster_state(control->cluster);
    struct cluster_member_info members[CLUSTER_MEMBERS_MAX];
    const struct record_server *s;
    char *missing = proxy->missing;
    size_t size = sizeof proxy->missing;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        char address[MEMBER_ADDRESS_SIZE];
        proxies_address_of(state, s, address);
        bool is_listed = list_has_word(knows, address);
        if (!s->address[0] || (is_listed && !proxies_has_moved(control, knows, s))) {
            continue;
        }
        proxy->misses_source = s->server_id == servers_source_id(state);
        snprintf(missing, size, "%s%s%s", is_listed ? "the new IP address of " : "",
                 proxy->misses_source ? "the source " : "", address);
        if (proxy->misses_source) {
            return;
        }
    }
    if (list_has_word(knows, "blind")) {
        snprintf(missing, size, "the certificate of any node");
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
    const char *knows = sql_need_word(call, "KNOWS") ? sql_take_string(call) : nullptr;
    if (!sql_expect_end(call)) {
        return;
    }
    proxies_find_missing(call->control, knows, &seen);
    for (struct outdated_proxy *p = all; p < all + OUTDATED_PROXIES_MAX; p++) {
        if (!strcmp(p->address, seen.address)) {
            *p = (struct outdated_proxy){.seen_at = INSTANT_NONE};
        }
        slot = time_lt(p->seen_at, slot->seen_at) ? p : slot;
    }
    if (seen.missing[0]) {
        *slot = seen;
    }
    reply_ok(call->reply);
}

static bool proxy_reports(const struct control *control, const struct outdated_proxy *p)
{
    return time_is_set(p->seen_at) && time_lt(env_since(control->loop, p->seen_at), SILENT_TIME);
}

/* Status names only one outdated proxy, and prefers one that does not know the source. */
static bool proxy_comes_first(const struct outdated_proxy *a, const struct outdated_proxy *b)
{
    return a->misses_source != b->misses_source ? a->misses_source
                                                : strcmp(a->address, b->address) < 0;
}

void problems_find_of_proxies(const struct control *control, struct problem_list *list)
{
    const struct outdated_proxy *all = problems_proxies(control->problems), *first = nullptr;
    size_t n = 0;
    for (const struct outdated_proxy *p = all; p < all + OUTDATED_PROXIES_MAX; p++) {
        if (proxy_reports(control, p)) {
            first = first && proxy_comes_first(first, p) ? first : p;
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
        /* After a reload, the old process would keep its clients on the old source. */
        problem_advise(
            problem_add(list, PROBLEM_proxy_outdated, "cluster",
                        "the HAProxy on %s does not know %s%s%s", first->address, first->missing,
                        first->misses_source ? ", so its clients cannot write" : "", more),
            first->misses_source
                ? "Install a new configuration there, and restart HAProxy; a reload is not enough. To print it"
                : "Install a new configuration there, and reload HAProxy. To print it",
            "holdfast generate haproxy");
    }
}
