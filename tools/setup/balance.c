/* balance.c: `holdfast balance`: spreads the leaders evenly over the machines.
 * On each machine, holdfast-watch runs this command every 20 seconds.
 *
 * A machine is known by the host in its members' addresses. Clusters whose voters are on the same
 * machines form a group, and each group is balanced separately. So all machines of a group count
 * the same leaders, and none undoes the moves of another. A cluster with a voter that is down or
 * drained is left out: its leadership would have to move again soon.
 *
 * Example: of 50 leaders, A and B have 25 each, and C has just come back. The shares are 17, 17 and
 * 16. A and B each give 8 to C, whoever begins. Each move lowers the sum of the squares of these
 * numbers, so the moves terminate.
 *
 * Only a cluster's leader decides whether its leadership may move (raft/cluster_succession.c).
 *
 * Failure mode: a move fails. The command continues with other clusters, and fails at its end. */
#include "tools/setup/maintenance.h"

#include "protocol/admin/states.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { VOTERS_MAX = 16, ANSWER_S = 3 /* seconds for the answers of all nodes */ };

struct voter {
    struct env_addr address;
    uint64_t id;
    bool is_self, leads, may_lead;
};

/* Where the voters of one cluster are. */
struct placement {
    struct voter voters[VOTERS_MAX]; /* sorted by host */
    size_t n;                        /* 0: the cluster is left out */
    bool was_tried;                  /* a run moves each lead once at most */
};

static int voter_compare(const void *a, const void *b)
{
    return strcmp(((const struct voter *)a)->address.host, ((const struct voter *)b)->address.host);
}

static void placement_ask(const struct local_cluster *cluster, struct node *node, void *answer)
{
    struct placement *p = answer;
    LOCAL_RESULT(members);
    struct row_reader in = {.rows = &members};
    bool counts = !node_try(node, "SHOW CLUSTER READINESS", &members);
    (void)cluster;
    for (p->n = 0; counts && in.row < members.nrows && p->n < VOTERS_MAX; in.row++) {
        if (row_is_yes(&in, READINESS_Voter)) {
            struct voter *v = &p->voters[p->n++];
            *v = (struct voter){.id = row_number(&in, READINESS_Id),
                                .is_self = row_is_yes(&in, READINESS_Self),
                                .leads = row_is_yes(&in, READINESS_Leader),
                                .may_lead = row_is_yes(&in, READINESS_May_balance)};
            counts =
                row_is_yes(&in, READINESS_Up) &&
                row_state(&in, READINESS_Drain, DRAIN_STATE_NAMES, DRAIN_STATES) == DRAIN_NONE &&
                !env_addr_parse(row_text(&in, READINESS_Address), PORT_MEMBERS, &v->address, NULL);
        }
    }
    qsort(p->voters, p->n, sizeof *p->voters, voter_compare);
    for (size_t i = 1; i < p->n; i++) { /* two voters on one host cannot be told apart */
        counts = counts && voter_compare(&p->voters[i - 1], &p->voters[i]) != 0;
    }
    p->n = counts && !in.bad ? p->n : 0;
}

static bool same_group(const struct placement *a, const struct placement *b)
{
    size_t i = 0;
    while (i < a->n && i < b->n && !voter_compare(&a->voters[i], &b->voters[i])) {
        i++;
    }
    return i == a->n && i == b->n;
}

/* Counts the leaders that each machine of `p` has in the group of `p`. Returns their sum. */
static size_t count_leaders(const struct placement *all, size_t n, const struct placement *p,
                            size_t leaders[VOTERS_MAX])
{
    size_t sum = 0;
    for (const struct placement *other = all; other < all + n; other++) {
        for (size_t i = 0; i < p->n && same_group(p, other); i++) {
            leaders[i] += other->voters[i].leads;
            sum += other->voters[i].leads;
        }
    }
    return sum;
}

/* If the leaders cannot be shared equally, the machines that have the most keep one more. */
static size_t share_of(const size_t *leaders, size_t machines, size_t sum, size_t own)
{
    size_t before = 0;
    for (size_t i = 0; i < machines; i++) {
        before += leaders[i] > leaders[own] || (leaders[i] == leaders[own] && i < own);
    }
    return sum / machines + (before < sum % machines);
}

struct move {
    size_t cluster, from, to; /* places in the list, and among the voters */
    size_t gap; /* how many more leaders this machine has than the other; 0: no move */
};

/* The move that closes the widest gap. With a difference of one, a move would only reverse the
 * imbalance. */
static struct move choose_move(const struct placement *all, size_t n)
{
    struct move best = {.gap = 0};
    for (const struct placement *p = all; p < all + n; p++) {
        size_t leaders[VOTERS_MAX] = {0}, own = 0;
        while (own < p->n && !(p->voters[own].is_self && p->voters[own].leads)) {
            own++;
        }
        if (own == p->n || p->was_tried) {
            continue;
        }
        size_t sum = count_leaders(all, n, p, leaders);
        bool has_too_many = leaders[own] > share_of(leaders, p->n, sum, own);
        for (size_t i = 0; has_too_many && i < p->n; i++) {
            size_t gap = leaders[own] > leaders[i] ? leaders[own] - leaders[i] : 0;
            if (p->voters[i].may_lead && gap >= 2 && gap > best.gap) {
                best =
                    (struct move){.cluster = (size_t)(p - all), .from = own, .to = i, .gap = gap};
            }
        }
    }
    return best;
}

static int move_lead(const struct maintenance *m, const struct local_cluster *cluster,
                     const struct voter *to)
{
    struct node node;
    LOCAL_RESULT(r);
    LOCAL_STR(sql) = mem_printf("ALTER CLUSTER LEADER %" PRIu64 " FOR BALANCE", to->id);
    local_node_init(&node, cluster);
    int rv = m->dry_run ? OUTCOME_OK : node_try(&node, sql, &r);
    node_close(&node);
    if (rv) {
        return report_error(node.error_number ? error_name_of(node.error_number)
                                              : ERROR_member_unreachable,
                            "%s: %s", cluster->name, node.error);
    }
    maintenance_tell(m, cluster->name, m->dry_run ? "ready" : "moved",
                     "leadership %s to node %" PRIu64 " on %s",
                     m->dry_run ? "would move" : "has moved", to->id, to->address.host);
    return OUTCOME_OK;
}

int machine_balance(const struct maintenance *m, const struct local_clusters *list)
{
    struct placement *all = mem_array(list->n, sizeof *all);
    int rv = OUTCOME_OK;
    size_t moves = 0;
    for (;; moves++) {
        if (!moves || !m->dry_run) { /* another machine may have moved leads meanwhile */
            local_nodes_ask(list, ANSWER_S, placement_ask, all, sizeof *all);
        }
        struct move move = choose_move(all, list->n);
        struct placement *p = &all[move.cluster];
        if (!move.gap) {
            break;
        }
        rv = move_lead(m, &list->all[move.cluster], &p->voters[move.to]) ? OUTCOME_FAILED : rv;
        p->was_tried = p->voters[move.to].leads = true;
        p->voters[move.from].leads = false;
    }
    mem_free(all);
    if (!moves) {
        maintenance_say(
            m,
            "No leader was moved: this machine has no more than its share, or no move is safe now.");
    }
    return rv;
}
