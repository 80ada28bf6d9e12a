/* readers.c: /replica/NAME?lag=SECONDS tells a load balancer whether readers may use a server.
 *
 * The node answers from its own sightings (node/admin/roster.h), so an election changes nothing. A
 * replica that has just lost its node still counts while its lag allows it: it has another node
 * within seconds, and its readers should not notice.
 *
 * The path needs no login, so a reason names no other server and quotes no error. */
#include "tools/watch/watch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { HTTP_OK = 200, HTTP_BAD_REQUEST = 400, HTTP_UNAVAILABLE = 503 };
enum { DEFAULT_LAG_S = 5, LAG_DIGITS_MAX = 9, TOPOLOGY_VALID_MS = 200 };

static const struct topology_item *readers_find(const struct topology *t, const char *name)
{
    for (size_t i = 0; i < t->n; i++) {
        const struct topology_item *item = &t->items[i];
        /* An unknown replica chooses its own name, so it could pose as any server. */
        if ((item->kind == TOPOLOGY_SOURCE || item->known) && !strcmp(item->address, name)) {
            return item;
        }
    }
    return NULL;
}

static int readers_judge(const struct topology_item *item, uint64_t allowed, struct buf *text)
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

int readers_answer(struct watch *watch, const char *name, const char *lag, struct buf *text)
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
    return readers_judge(readers_find(&watch->topology, name),
                         lag ? strtoull(lag, NULL, 10) : DEFAULT_LAG_S, text);
}
