/* source_follow.c: the follow rule: may the cluster follow a server other than the one whose binlog
 * it holds?
 *
 * Happy path: the source was lost, a replica was promoted, and the operator names it. By its GTIDs
 * it has executed every transaction that we hold. Then its own files become a new era, beginning
 * with the first file that has something we are missing. The server itself reports which file that
 * is (SHORT_DUMP_FIND in source_short_dump.c). The files are copied whole. The state machine
 * (raft/state/state.c) accepts the first one only if no transaction is missing between what we hold
 * and the head of that file.
 *
 * The server is refused, with the reason, in these cases:
 * - It is missing a transaction that we hold. The reason names it, and the command that brings it
 *   there. The server is retried, since it may get the transaction.
 * - GTIDs cannot prove what it has: they are off there, or some of our transactions have none.
 * - It is of the other flavour.
 * - It is a MariaDB server whose binlog does not show which of its transactions are new
 *   (can_tell_new_from_old).
 * - The source is set as a list of addresses, and nothing shows that this server is meant
 *   (is_intended_source).
 *
 * Every connection checks the rule again, because transactions can also vanish from a server. */
#include "node/source/source_impl.h"

#include "protocol/base/mutation.h"
#include "protocol/binlog/gtid.h"

#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_OTHER_SERVER_WITHOUT_GTIDS \
    "it is not the server whose binlog the cluster holds, and its gtid_mode is %s: without GTIDs nothing proves that it has the same transactions. Set gtid_mode = ON there, then run: holdfast source start"
#define MSG_HELD_WITHOUT_GTIDS \
    "it is not the server whose binlog the cluster holds, and the newest files of that binlog have transactions without GTIDs: nothing proves that this server has them. The cluster can only change to another server if at least the two newest files have GTIDs throughout"
#define MSG_LOCAL_ORDER_UNKNOWN \
    "it ran with log_slave_updates=OFF, and has local transactions up to %s: its binlog does not show which of them are newer than those held here, and replicas could run old ones again, such as the load of a dump. Follow another server. If there is none, run: holdfast source stop && holdfast source reset --keep-old DIR && holdfast source start; then rebuild the replicas from a copy of it"
#define MSG_OTHER_ADDRESS \
    "it is not the server that is followed, but only another one of the source's addresses. To follow it, run: " SOURCE_SET_COMMAND
/* clang-format on */

constexpr int NAMED_MAX = 500; /* longest list of GTIDs in a message, in bytes */

static bool same_server(const struct entry_origin *a, const struct entry_origin *b)
{
    return a->flavour == b->flavour &&
           (a->uuid[0] || b->uuid[0] ? !strcmp(a->uuid, b->uuid) : a->server_id == b->server_id);
}

bool source_is_another(const struct source *s)
{
    const struct state_era *era = state_era(cluster_state(s->cluster));
    const struct entry_origin *origin = &s->peer.origin;
    return era && origin->server_id && !same_server(origin, &era->origin);
}

void source_forget_peer(struct source *s)
{
    gtid_set_free(s->peer.has);
    gtid_set_free(s->peer.applied);
    gtid_set_free(s->peer.purged);
    gtid_set_free(s->peer.unlogged);
    s->peer.has = s->peer.applied = s->peer.purged = s->peer.unlogged = nullptr;
}

/* Can GTIDs prove which of our transactions the server has? */
static bool gtids_can_prove(struct source *s)
{
    const struct state *state = cluster_state(s->cluster);
    if (s->peer.origin.flavour == FLAVOUR_MYSQL && strcasecmp(s->peer.gtid_mode, "ON") != 0) {
        return source_refused(s, MSG_OTHER_SERVER_WITHOUT_GTIDS,
                              s->peer.gtid_mode[0] ? s->peer.gtid_mode : "unknown");
    }
    if (state->anonymous || state->anonymous_before || !state->executed ||
        gtid_set_is_empty(state->executed)) {
        return source_refused(s, MSG_HELD_WITHOUT_GTIDS);
    }
    return true;
}

static bool holds_all_of_ours(struct source *s)
{
    const struct gtid_set *held = cluster_state(s->cluster)->executed;
    if (!s->peer.has) {
        return source_failed(s, 0, "it did not report which transactions it has");
    }
    LOCAL_GTIDS(missing) = gtid_lacking(held, s->peer.has, s->peer.applied);
    bool all = gtid_set_is_empty(missing) || MUTATED(FOLLOW_RULE);
    if (!all) {
        LOCAL_BUF(named, 2 * NAMED_MAX);
        /* the transactions that both sides have; those that only the server has must not affect the
         * message */
        LOCAL_GTIDS(common) = gtid_set_copy(s->peer.has);
        (void)gtid_set_intersect(common, held);
        gtid_lacking_print(missing, common, NAMED_MAX, &named);
        uint64_t n = gtid_lacking_count(missing, common);
        source_refused_for_now(
            s,
            "it is missing %llu transaction%s held here (%s). If this is the right server, run: holdfast compensate %s",
            (unsigned long long)n, n == 1 ? "" : "s", buf_cstr(&named), s->status.address);
    }
    return all;
}

/* Can replicas tell which transactions of the server are new?
 *
 * A MariaDB server with log_slave_updates=OFF does not log what it replicates. Its own later
 * transactions have higher numbers than the replicated ones, and by that replicas know what is new.
 * But if it had logged transactions with higher numbers before, such as the load of a dump,
 * replicas would run these too. */
static bool can_tell_new_from_old(struct source *s)
{
    const struct gtid_set *held = cluster_state(s->cluster)->executed;
    LOCAL_GTIDS(marks) = s->peer.logs_own_only ? gtid_unlogged_marks(held, s->peer.has) : nullptr;
    struct gtid mark, newest;
    size_t at = 0;
    bool tells = true;
    while (marks && tells && gtid_set_next(marks, &at, &mark, nullptr)) {
        tells = !gtid_set_newest(s->peer.has, mark.domain, &newest) || newest.gno <= mark.gno;
    }
    if (!tells) {
        char name[GTID_TEXT_SIZE];
        gtid_text(&newest, name, sizeof name);
        source_refused(s, MSG_LOCAL_ORDER_UNKNOWN, name);
    }
    return tells;
}

/* Did the operator intend the cluster to follow this server?
 *
 * If the source is a list of addresses, another server may just be the first one that answered: for
 * example a replica. A node of another Holdfast cluster is always accepted, even if the list names
 * several of its members: that cluster has applied the follow rule to its source. */
static bool is_intended_source(struct source *s)
{
    struct env_addr second;
    if (!source_candidate(&s->settings, 1, &second) || s->peer.node_era) {
        /* there is only one address, so the operator named this server; or it is a Holdfast node */
        return true;
    }
    return source_refused(s, MSG_OTHER_ADDRESS, s->status.addr.host, (unsigned)s->status.addr.port);
}

void source_mark_unlogged(const struct source *s, struct gtid_set *before)
{
    if (before && s->peer.has && source_is_another(s) &&
        s->peer.origin.flavour == FLAVOUR_MARIADB) {
        LOCAL_GTIDS(marks) = gtid_unlogged_marks(cluster_state(s->cluster)->executed, s->peer.has);
        gtid_unlogged_add(before, s->peer.unlogged ? s->peer.unlogged : marks);
    }
}

bool source_follow_rule(struct source *s)
{
    const struct state_era *era = state_era(cluster_state(s->cluster));
    if (era->origin.flavour != s->peer.origin.flavour) {
        return source_refused(s, "it is a %s server, but the binlog held here comes from %s",
                              flavour_name(s->peer.origin.flavour),
                              flavour_name(era->origin.flavour));
    }
    if ((!s->found_file[0] && !is_intended_source(s)) || !gtids_can_prove(s) ||
        !holds_all_of_ours(s) || !can_tell_new_from_old(s)) {
        return false;
    }
    if (!s->found_file[0]) {
        const struct state *state = cluster_state(s->cluster);
        /* The new source of a source change needs no search of its older files (SHORT_DUMP_BEFORE):
         * it is read-only, and has nothing that we lack. During a source change the search could
         * make clients wait for seconds. */
        s->found_is_final = source_change_owns_source(state) &&
                            source_change_newest(state)->step == SOURCE_CHANGE_FOLLOWING &&
                            !s->peer.writable && gtid_set_subset(s->peer.has, state->executed);
        source_set_short_dump(s, SHORT_DUMP_FIND);
        env_log(
            s->loop, ENV_INFO,
            "source: another server, which has all transactions held here source=%s server_id=%u uuid=%s",
            s->status.address, (unsigned)s->peer.origin.server_id, s->peer.origin.uuid);
    } else if (!same_server(&s->found_at, &s->peer.origin)) {
        return source_failed(s, 0, "the address now leads to a different server than a moment ago");
    }
    return true;
}
