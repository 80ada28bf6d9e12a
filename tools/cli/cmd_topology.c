/* cmd_topology.c: `holdfast topology` draws the source, the nodes and the replicas as a tree. The
 * data comes from tools/client/topology.h. */
#include "tools/cli/cli.h"

#include "tools/client/topology.h"

#include <inttypes.h>
#include <string.h>

enum { NAME_WIDTH = 34, VERSION_WIDTH = 9, ROLE_WIDTH = 18 };

/* Fills the text that began at `start` with blanks, and adds the gap before the next column. */
static void tree_pad(struct buf *b, size_t start, int width)
{
    int used = (int)(b->len - start);
    buf_printf(b, "%*s", (used < width ? width - used : 0) + 2, "");
}

static void tree_put_replication(struct buf *b, const struct topology_item *item)
{
    if (item->replication != REPLICATION_UNKNOWN) {
        buf_printf(b, "%s, ", REPLICATION_STATE_NAMES[item->replication]);
    } else if (item->state[0]) {
        out_text(b, "", item->state, ", ");
    }
    if (item->has_lag) {
        buf_printf(b, "lag %s%" PRIu64 " s", item->lag_is_exact ? "" : "at least ", item->lag);
    } else {
        buf_str(b, "lag unknown");
    }
    if (item->delay) {
        buf_printf(b, ", delayed by %" PRIu64 " s on purpose", item->delay);
    }
    if (!item->node && item->upstream[0]) {
        out_text(b, ", reads ", item->upstream, "");
    }
}

static void tree_put_line(struct buf *b, const char *indent, const char *branch,
                          const struct topology_item *item)
{
    size_t start = b->len;
    buf_printf(b, "%s%s", indent, branch);
    if (item->kind == TOPOLOGY_NODE) {
        buf_printf(b, "node %" PRIu64 " ", item->id);
    }
    out_text(b, "", item->address, "");
    if (item->kind == TOPOLOGY_REPLICA && !item->known) {
        buf_printf(b, " (server_id %" PRIu64 ")", item->id);
    }
    tree_pad(b, start, NAME_WIDTH);
    start = b->len;
    out_plain(b, item->version, strcspn(item->version, "-"));
    tree_pad(b, start, VERSION_WIDTH);
    start = b->len;
    out_text(b, "", item->role, item->candidate ? ", candidate" : "");
    if (item->kind != TOPOLOGY_SOURCE) {
        tree_pad(b, start, ROLE_WIDTH);
    }
    if (item->kind == TOPOLOGY_REPLICA) {
        tree_put_replication(b, item);
    } else {
        out_text(b, "", item->state, "");
    }
    buf_str(b, "\n");
}

/* Returns the item below which this one is drawn. NULL: it is a root. Replicas of replicas are
 * roots, too, so that a ring of servers cannot hide itself. */
static const struct topology_item *tree_parent(const struct topology *t,
                                               const struct topology_item *item)
{
    const struct topology_item *source = t->items[0].kind == TOPOLOGY_SOURCE ? t->items : NULL;
    for (size_t i = 0; item->node && i < t->n; i++) {
        if (t->items[i].kind == TOPOLOGY_NODE && t->items[i].id == item->node) {
            return &t->items[i];
        }
    }
    return item->kind == TOPOLOGY_NODE ||
                   (source && item->upstream[0] && !strcmp(item->upstream, source->address))
               ? source
               : NULL;
}

static void tree_put_children(struct buf *b, const struct topology *t,
                              const struct topology_item *parent, const char *indent)
{
    const struct topology_item *last = NULL;
    for (size_t i = 0; i < t->n; i++) {
        last = tree_parent(t, &t->items[i]) == parent ? &t->items[i] : last;
    }
    for (const struct topology_item *item = t->items; last && item <= last; item++) {
        if (tree_parent(t, item) != parent) {
            continue;
        }
        tree_put_line(b, indent, item == last ? "`- " : "|- ", item);
        if (item->kind == TOPOLOGY_NODE) {
            tree_put_children(b, t, item, item == last ? "   " : "|  ");
        }
    }
}

int cmd_topology(struct cli *cli)
{
    LOCAL_TOPOLOGY(t);
    int rv = topology_read(&cli->node, &t);
    bool has_unknown = false;
    if (!rv && cli->json) {
        topology_put_json(&t, &cli->out);
        return OUTCOME_OK;
    }
    for (const struct topology_item *item = t.items; item < t.items + t.n; item++) {
        if (!tree_parent(&t, item)) {
            tree_put_line(&cli->out, "", "", item);
            tree_put_children(&cli->out, &t, item, "");
        }
        has_unknown = has_unknown ||
                      (item->kind == TOPOLOGY_REPLICA && item->replication == REPLICATION_UNKNOWN);
    }
    if (has_unknown) {
        buf_str(&cli->out, "\nA replica's lag is known if holdfast server list has the server, and "
                           "the nodes have a [failover] account.\n");
    }
    return rv;
}
