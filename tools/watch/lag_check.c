/* lag_check.c: /replica/NAME?lag=SECONDS tells a load balancer whether clients may use a server.
 * /replicas?lag=SECONDS tells a tool whether all replicas keep up with its writes.
 *
 * The node answers from its own sightings (node/replicas/roster.h), so an election changes
 * nothing. A replica that has just lost its node still counts while its lag allows it: it has
 * another node within seconds, and its clients should not notice.
 *
 * The paths need no login, so a reason names no other server and quotes no error. */
#include "tools/watch/watch.h"

#include "protocol/base/word_list.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_LAG_NOT_MEASURED \
    "no: the lag of one reader is not measured; see holdfast server list. Add &ignore=SERVER_ID or &ignore=unknown if it is not a database server\n"
/* clang-format on */

constexpr int DEFAULT_LAG_S = 5;
constexpr int LAG_DIGITS_MAX = 9;
constexpr int TOPOLOGY_VALID_MS = 200;

static const struct topology_item *lag_check_find(const struct topology *t, const char *name)
{
    for (size_t i = 0; i < t->n; i++) {
        const struct topology_item *item = &t->items[i];
        /* An unknown replica chooses its own name, so it could pose as any server. */
        if ((item->kind == TOPOLOGY_SOURCE || item->known) && !strcmp(item->address, name)) {
            return item;
        }
    }
    return nullptr;
}

[[nodiscard]] static int lag_check_judge(const struct topology_item *item, uint64_t allowed,
                                         struct buf *text)
{
    if (!item) {
        buf_str(text, "no: the cluster knows no server with this HOST:PORT\n");
    } else if (strcmp(item->role, SERVER_ROLE_NAMES[SERVER_REPLICA]) != 0) {
        buf_printf(text, "no: its role is %s\n", item->role);
    } else if (item->replication != REPLICATION_RUNS &&
               item->replication != REPLICATION_RECONNECTING) {
        buf_printf(text, "no: its state is %s\n", REPLICATION_STATE_NAMES[item->replication]);
    } else if (!item->has_lag || !item->lag_is_exact) {
        buf_str(text, "no: its lag is unknown\n");
    } else {
        buf_printf(text, "%s: its lag is %" PRIu64 " s\n", item->lag <= allowed ? "yes" : "no",
                   item->lag);
        return item->lag <= allowed ? HTTP_OK : HTTP_UNAVAILABLE;
    }
    return HTTP_UNAVAILABLE;
}

static bool lag_check_is_ignored(const struct topology_item *item, const char *ignore)
{
    char id[24];
    snprintf(id, sizeof id, "%" PRIu64, item->id);
    return list_has_word(ignore, id) ||
           list_has_word(ignore, item->known ? item->address : "unknown");
}

/* Without any replica the answer is no: the replicas may still be below the source, where nobody
 * measures them. */
[[nodiscard]] static int lag_check_judge_all(const struct topology *t, uint64_t allowed,
                                             const char *ignore, struct buf *text)
{
    size_t n = 0;
    for (const struct topology_item *item = t->items; item < t->items + t->n; item++) {
        if (!topology_is_awaited(item) || lag_check_is_ignored(item, ignore)) {
            continue;
        }
        if (!item->known) {
            buf_str(text, MSG_LAG_NOT_MEASURED);
            return HTTP_UNAVAILABLE;
        }
        if (lag_check_judge(item, allowed, text) != HTTP_OK) {
            buf_str(text, "That is one replica's answer; holdfast server list shows all\n");
            return HTTP_UNAVAILABLE;
        }
        buf_reset(text);
        n++;
    }
    buf_str(text, n ? "yes: all replicas are within that lag\n"
                    : "no: the cluster knows no replica to wait for\n");
    return n ? HTTP_OK : HTTP_UNAVAILABLE;
}

int lag_check_answer(struct watch *watch, const char *name, const char *lag, const char *ignore,
                     struct buf *text)
{
    if (lag && (!lag[0] || lag[strspn(lag, "0123456789")] || strlen(lag) > LAG_DIGITS_MAX)) {
        buf_str(text, "invalid lag; give whole seconds, such as ?lag=5\n");
        return HTTP_BAD_REQUEST;
    }
    if (watch->topology_at <= 0 ||
        clock_seconds() - watch->topology_at >= TOPOLOGY_VALID_MS / 1000.0) {
        (void)topology_read(&watch->node, &watch->topology);
        watch->topology_at = clock_seconds();
    }
    if (!watch->topology.n) {
        buf_str(text, "the node does not answer\n");
        return HTTP_UNAVAILABLE;
    }
    uint64_t allowed = lag ? strtoull(lag, nullptr, 10) : DEFAULT_LAG_S;
    return name ? lag_check_judge(lag_check_find(&watch->topology, name), allowed, text)
                : lag_check_judge_all(&watch->topology, allowed, ignore, text);
}
