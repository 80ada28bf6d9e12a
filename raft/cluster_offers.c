/* cluster_offers.c: keeps what this node has offered to a member available until it is fetched.
 *
 * Under load, the leader replaces its snapshot several times a second, and drops its log within a
 * second. A member that needs longer than that would never catch up. So the manifest of each offer
 * is kept while members ask for it. And while a member is about to finish, more of the log stays
 * (raft/cluster_snapshot.c), so that it can continue from the snapshot that it installs.
 *
 * Failure modes: a manifest that nobody has asked for in MANIFEST_TIME is dropped. A member that
 * asks for it later takes a newer offer. */
#include "raft/cluster_impl.h"

#include "protocol/base/mem.h"
#include "protocol/base/mutation.h"

/* libraft makes about one offer a second to each member that needs one */
constexpr int MANIFESTS = 16;
constexpr struct duration MANIFEST_TIME = SECONDS(5);
/* after its last offer, a member has this long to catch up from the log */
constexpr struct duration RETURN_TIME = SECONDS(60);
/* a member whose last report is older than this counts as hung */
constexpr struct duration REPORT_TIME = SECONDS(3);

struct offers {
    struct offered_manifest {
        uint64_t index; /* 0: this struct is unused */
        struct instant used_at;
        struct buf data;
    } manifests[MANIFESTS];
    struct member_offer {
        uint64_t id;
        struct instant at;
        uint64_t index; /* of the snapshot for which libraft waits; 0: it waits for none */
    } members[CLUSTER_MEMBERS_MAX];
};

static struct offered_manifest *offers_find_manifest(const struct cluster *c, uint64_t index)
{
    for (size_t i = 0; i < MANIFESTS; i++) {
        if (c->offers->manifests[i].index == index) {
            return &c->offers->manifests[i];
        }
    }
    return nullptr;
}

static struct member_offer *offers_find_member(const struct cluster *c, uint64_t id)
{
    for (size_t i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->offers->members[i].id == id) {
            return &c->offers->members[i];
        }
    }
    return nullptr;
}

static void offers_keep_manifest(struct cluster *c, const struct raft_install_snapshot *offer)
{
    struct offered_manifest *kept = offers_find_manifest(c, offer->last_index);
    if (!kept) {
        kept = &c->offers->manifests[0];
        for (size_t i = 1; i < MANIFESTS; i++) {
            struct offered_manifest *other = &c->offers->manifests[i];
            kept = time_lt(other->used_at, kept->used_at) ? other : kept;
        }
        buf_free(&kept->data);
        buf_init(&kept->data, SNAPSHOT_MAX);
        buf_bytes(&kept->data, offer->data.base, offer->data.len);
        kept->index = offer->last_index;
    }
    kept->used_at = env_now(c->loop);
}

void cluster_offers_made(struct cluster *c, const struct raft_message *m)
{
    struct member_offer *place = offers_find_member(c, m->server_id);
    if (!place) {
        place = &c->offers->members[0];
        for (size_t i = 1; i < CLUSTER_MEMBERS_MAX; i++) {
            place = time_lt(c->offers->members[i].at, place->at) ? &c->offers->members[i] : place;
        }
    }
    *place = (struct member_offer){
        .id = m->server_id, .at = env_now(c->loop), .index = m->install_snapshot.last_index};
    offers_keep_manifest(c, &m->install_snapshot);
}

const struct buf *cluster_offers_manifest(void *owner, uint64_t index)
{
    struct cluster *c = owner;
    struct offered_manifest *kept = offers_find_manifest(c, index);
    if (kept && (index == rio_snapshot_index(c->rio) || !MUTATED(OFFER_KEPT))) {
        kept->used_at = env_now(c->loop);
        return &kept->data;
    }
    const struct snapshot *own = rio_snapshot(c->rio);
    return own && own->index == index ? &own->data : nullptr;
}

/* libraft waits up to OFFER_TIME for the snapshot that it has offered last, even if the member has
 * installed an earlier one and could continue from there. Only a refusal of that last snapshot ends
 * the wait. */
void cluster_offers_answered(struct cluster *c, struct raft_message *m)
{
    struct member_offer *offer = offers_find_member(c, m->server_id);
    struct raft_append_entries_result *answer = &m->append_entries_result;
    if (!offer || !offer->index || answer->rejected || !answer->last_log_index ||
        answer->term != core_term(c->core)) {
        return;
    }
    answer->rejected = offer->index;
    offer->index = 0;
    if (answer->last_log_index < answer->rejected) {
        rio_receive(c->rio, m);
    }
}

bool cluster_offers_is_returning(const struct cluster *c, uint64_t id, uint64_t missing_max)
{
    const struct member_offer *offer = offers_find_member(c, id);
    const struct cluster_member_info *r = cluster_report_of(c, id);
    struct instant now = env_now(c->loop);
    return offer && time_lt(time_diff(now, offer->at), RETURN_TIME) && r &&
           time_lt(time_diff(now, r->at), REPORT_TIME) && !r->fetch_waits_for_room &&
           r->to_fetch - r->fetched <= missing_max && !MUTATED(OFFER_KEPT);
}

void cluster_offers_tick(struct cluster *c)
{
    for (size_t i = 0; i < MANIFESTS; i++) {
        struct offered_manifest *kept = &c->offers->manifests[i];
        if (kept->index && time_gt(env_since(c->loop, kept->used_at), MANIFEST_TIME)) {
            buf_free(&kept->data);
            kept->index = 0;
        }
    }
}

void cluster_offers_open(struct cluster *c)
{
    c->offers = mem_new(sizeof *c->offers);
}

void cluster_offers_free(struct cluster *c)
{
    for (size_t i = 0; i < MANIFESTS; i++) {
        buf_free(&c->offers->manifests[i].data);
    }
    mem_free(c->offers);
}
