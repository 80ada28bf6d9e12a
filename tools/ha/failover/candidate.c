/* candidate.c: finds the servers that may become the source, and ranks them.
 *
 * Happy path: each server is inspected now, whatever the cluster has stored about it. In a tie, the
 * first that was named wins.
 *
 * Failure modes: a server that is much slower than a fit one is not waited for. The error lists
 * everything that disqualifies each server, so that an operator can fix all of it in one pass. */
#include "tools/ha/failover/candidate.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/base/mutation.h"
#include "tools/common/client/status.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/consent.h"
#include "tools/server/checks/promotion.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int LOOK_MS = 2;
/* Once a candidate is fit, the others get at least this long after the start: */
constexpr int PATIENCE_S = 1;
constexpr int PREFERRED_PATIENCE_S = 5; /* one with a higher priority, or a better host */
constexpr int PLANNED_PATIENCE_S = 10;  /* in a switchover, while clients still write */
/* for a side run that may have stopped its server's replication for a moment */
constexpr int FINISH_S = 2;

/* ---- one server ---- */

static enum host_rank host_rank_of(struct known_server k)
{
    if (k.lacks_guard) {
        return HOST_UNGUARDED;
    }
    if (volume_is_faulty(k.volumes)) {
        return k.volumes == VOLUME_SLOW ? HOST_SLOW : HOST_BROKEN;
    }
    return k.volumes == VOLUME_HEALTHY ? HOST_HEALTHY : HOST_UNPROVEN;
}

static void candidate_measure(struct run *r, const struct inspection *in, struct candidate *c)
{
    struct server *s = &c->server;
    LOCAL_DIFFERENCE(d) = difference_of(r, s);
    LOCAL_GTIDS(own) = inspect_errant(r, s);
    LOCAL_GTIDS(received) = gtid_lacking(s->received ? s->received : s->has, r->held, nullptr);

    (void)gtid_set_union(received, d.errant);
    (void)gtid_set_subtract(received, own);
    c->may_differ = promotion_of(r, s, in).may_differ ||
                    (in->allow_errant && !gtid_set_is_empty(own));
    c->extra = gtid_lacking_count(received, r->held);
    c->rank = promotion_rank(promotion_of(r, s, in), known_server_find(r, s->server_id).priority);
    c->host = host_rank_of(known_server_find(r, s->server_id));
    c->lacks = d.n_lacking;
}

/* The cluster restarts a channel to move or tune it. That is no reason to refuse a switchover. */
static void candidate_await_connection(struct run *r, struct server *s)
{
    constexpr int CONNECT_S = 5;
    if (run_ok(r) && s->receives && !s->connected && !s->io_error[0]) {
        replica_await_running(r, s, CONNECT_S);
    }
}

static bool candidate_check(struct run *r, const struct candidate_options *options, bool planned,
                            struct candidate *c)
{
    struct server *s = &c->server;
    struct inspection in = {.as = OF_CANDIDATE,
                            .policy = run_policy(r),
                            .planned = planned,
                            .urgent = !planned,
                            .promotes = true,
                            .source_variables = c->list->source_variables,
                            .allow_errant = options->allow_errant};
    LOCAL_BUF(against, RUN_TEXT_MAX);
    struct causes causes = {.n = 0};

    if (run_ok(r) && server_is_source(r, s)) {
        return run_fail(r, ERROR_is_source,
                        s->channels
                            ? "%s cannot become the source: it has the same server_id as the source"
                            : "%s is already the source",
                        s->name);
    }
    if (planned && options->kills) { /* a client's global lock would fail the inspection */
        read_only_end_relays(r, s);
    }
    if (planned) {
        candidate_await_connection(r, s);
    } else { /* this session may have the one connection that is reserved for an administrator */
        struct attempt attempt = run_attempt(r);
        read_only_free_connections(r, s);
        run_recover(r, attempt, nullptr);
    }
    if (!inspect_server(r, s, &in) || !missing_rows_store(r, in.suspect)) {
        return false;
    }
    /* The candidate shows that the source was released without a majority. Store that in the
     * cluster at once: it forbids an automatic failover, and a rewind of the old source. */
    if (in.found.failed.has[CHECK_released]) {
        struct check_findings found = check_report_get(&in.found, CHECK_released);
        check_store(r, s->server_id, CHECK_released, &found);
    }
    enum fitness fitness = promotion_of(r, s, &in).fitness,
                 needed = promotion_needs(planned ? SOURCE_CHANGE_SWITCHOVER
                                                  : SOURCE_CHANGE_FAILOVER);
    promotion_put_reasons(r, s, &in, needed, &against, &causes);
    /* The operator may know that nothing is missing, or may prefer a loss to an outage. */
    if (fitness == FIT_WITH_LOSS && !planned && !options->best) {
        if (!consent_loss(r, "%s: %s", s->name, buf_cstr(&against))) {
            r->failure.causes = causes;
        }
    } else if (fitness < needed) {
        run_fail_because(
            r, ERROR_not_promotable, causes, "%s cannot become the source: %s%s", s->name,
            buf_cstr(&against),
            fitness == FIT_WITH_LOSS && !planned
                ? ". To promote it anyway, name only this server, and give --accept-data-loss"
                : "");
    }
    if (!run_ok(r)) {
        return false;
    }
    s->errant_is_accepted = true;
    if (!r->options.unattended) {
        promotion_warn(s, &in);
    }
    c->caveat = promotion_caveat(s, &in);
    candidate_measure(r, &in, c);
    c->extra = planned ? 0
                       : c->extra; /* while the source lives, the cluster gets them in a moment */
    return run_ok(r);
}

/* ---- the ranking ---- */

bool candidates_are_equal(const struct candidate *a, const struct candidate *b)
{
    return a->may_differ == b->may_differ && a->extra == b->extra && a->host == b->host &&
           a->rank == b->rank;
}

static bool candidate_is_better(const struct candidate *a, const struct candidate *b)
{
    if (a->may_differ != b->may_differ) {
        return b->may_differ;
    }
    if (a->extra != b->extra) {
        return a->extra > b->extra;
    }
    if (a->host != b->host) {
        return a->host > b->host;
    }
    return a->rank != b->rank ? a->rank > b->rank : a->lacks < b->lacks;
}

struct candidate *candidates_best(const struct candidates *list, enum candidate_state at_least)
{
    struct candidate *best = nullptr;
    for (struct candidate *c = list->all; c < list->all + list->n; c++) {
        if (c->state >= at_least && c->state != CANDIDATE_OUT &&
            (!best || candidate_is_better(c, best))) {
            best = c;
        }
    }
    return best;
}

bool candidates_are_left(const struct candidates *list)
{
    return candidates_best(list, CANDIDATE_INSPECTED);
}

/* ---- the side runs ---- */

/* The proxies route by the recorded address, so another spelling of it must not become the
 * source's. */
static void candidate_open(struct run *r, struct candidate *c)
{
    struct env_addr recorded;
    if (!server_open(r, &c->server, c->address)) {
        return;
    }
    struct known_server k = known_server_find(r, c->server.server_id);
    if (k.address[0] && strcmp(k.address, c->server.name) != 0 &&
        !env_addr_parse(k.address, 0, &recorded, nullptr) &&
        conn_is_same_endpoint(&c->server.addr, &recorded)) {
        snprintf(c->address, sizeof c->address, "%s", k.address);
        server_close(&c->server);
        server_open(r, &c->server, c->address);
    }
}

static void candidate_work(struct run *r, void *arg)
{
    struct candidate *c = arg;
    const struct candidates *list = c->list;
    double began_at = clock_seconds();
    run_read_cluster(r);
    candidate_open(r, c);
    if (candidate_check(r, list->options, list->planned, c)) {
        if (list->options->best) {
            run_say(r, "  %s is missing %" PRIu64 " transactions%s", c->server.name, c->lacks,
                    c->extra ? ", and has read more from the source than the cluster" : "");
        }
        c->inspection_s = clock_seconds() - began_at;
        c->state = CANDIDATE_FIT;
        if (list->prepare) {
            list->prepare(r, c, list->arg);
        }
    }
    bool was_fit = c->state == CANDIDATE_FIT;
    c->state = run_ok(r) ? CANDIDATE_READY : CANDIDATE_OUT;
    c->failure = r->failure;
    if (!run_ok(r)) {
        server_close(&c->server);
    }
    if (!run_ok(r) && !list->is_over &&
        (was_fit ? candidates_are_left(list) : list->options->best)) {
        report_warn("%s: %s", was_fit ? "skipping a candidate" : "left out", r->failure.text);
    }
}

static void candidate_start(struct run *r, const char *address, void *arg)
{
    struct candidates *list = arg;
    if (list->n == SERVERS_MAX) {
        report_warn("left out: %s, because at most %d candidates are compared", address,
                    SERVERS_MAX);
    } else if (!list->options->best || strcmp(address, run_status(r, STATUS_source)) != 0) {
        struct candidate *c = &list->all[list->n];
        c->list = list;
        snprintf(c->address, sizeof c->address, "%s", address);
        c->side_run = side_run_start(r, candidate_work, c);
        list->n += c->side_run != nullptr;
    }
}

/* For how long is `c` waited for, although `best` is fit? A replaced source is probably down. */
static double candidate_patience(struct run *r, const struct candidate *c,
                                 const struct candidate *best)
{
    double usual = 2 * best->inspection_s > PATIENCE_S ? 2 * best->inspection_s : PATIENCE_S;
    double least = c->list->planned ? PLANNED_PATIENCE_S : 0;
    for (const struct known_server *k = r->servers; k < r->servers + known_servers_count(r); k++) {
        if (strcmp(k->address, c->address) != 0) {
            continue;
        }
        if (k->status.replaced_by) {
            return 0;
        }
        bool is_preferred = host_rank_of(*k) != best->host
                                ? host_rank_of(*k) > best->host
                                : k->priority >
                                      known_server_find(r, best->server.server_id).priority;
        if (!c->list->planned && is_preferred) {
            least = PREFERRED_PATIENCE_S;
        }
    }
    return least > usual ? least : usual;
}

/* Returns a server whose inspection has to be waited for; NULL: there is none. */
static const struct candidate *candidates_awaited(struct run *r, const struct candidates *list,
                                                  bool needs_all)
{
    const struct candidate *best = candidates_best(list, CANDIDATE_FIT);
    for (const struct candidate *c = list->all; c < list->all + list->n; c++) {
        if (c->state == CANDIDATE_INSPECTED &&
            (!best || needs_all || MUTATED(DEADLINE) ||
             clock_seconds() < list->began_at + candidate_patience(r, c, best))) {
            return c;
        }
    }
    return nullptr;
}

static void candidates_fail(struct run *r, const struct candidates *list)
{
    LOCAL_BUF(refusals, RUN_TEXT_MAX);
    struct causes causes = {.n = 0};
    for (const struct candidate *c = list->all; c < list->all + list->n; c++) {
        buf_printf(&refusals, "%s%s", refusals.len ? "; " : "", c->failure.text);
        failure_add_causes(&c->failure, &causes);
    }
    if (list->n && !list->options->best) {
        r->failure = list->all[0].failure;
    }
    run_fail_because(r, ERROR_no_candidate, causes, "there is no candidate: %s",
                     list->n ? buf_cstr(&refusals)
                             : "name the replica to promote; holdfast server list lists them");
}

bool candidates_find(struct run *r, struct candidates *list, bool needs_all)
{
    if (list->options->best) {
        r->connect_quickly = true;
        run_say(r, "Compare the candidates:");
    }
    list->all = mem_array(SERVERS_MAX, sizeof *list->all);
    list->began_at = clock_seconds();
    known_candidates_each(r, list->options->named, candidate_start, list);
    /* Protected mode needs no list of candidates. The checks exclude delayed or filtered replicas.
     */
    if (!list->n && !list->options->named.n && run_mode(r) != MODE_MANAGED) {
        for (size_t i = 0; i < known_servers_count(r); i++) {
            struct known_server k = r->servers[i];
            if (k.address[0] && !known_server_is_source(r, &k)) {
                candidate_start(r, k.address, list);
            }
        }
    }
    while (run_check_interrupt(r) && candidates_awaited(r, list, needs_all)) {
        clock_sleep(LOOK_MS);
    }
    if (run_ok(r) && !candidates_are_left(list)) {
        candidates_fail(r, list);
    }
    for (const struct candidate *c = list->all; c < list->all + list->n; c++) {
        if (c->state == CANDIDATE_INSPECTED) {
            run_say(r, "  %s is too slow to wait for", c->address);
        }
    }
    return run_ok(r);
}

void candidate_take(struct candidate *c, struct server *to)
{
    CHECK(c->state == CANDIDATE_READY && !to->conn);
    *to = c->server;
    c->server = (struct server){.conn = nullptr};
    c->state = CANDIDATE_OUT;
}

void candidates_free(struct candidates *list)
{
    double end = clock_seconds() + FINISH_S;
    list->is_over = true;
    for (struct candidate *c = list->all; c < list->all + list->n; c++) {
        while (c->state == CANDIDATE_FIT && clock_seconds() < end) {
            clock_sleep(LOOK_MS);
        }
        side_run_free(c->side_run);
        server_close(&c->server);
    }
    mem_free(list->all);
    list->all = nullptr;
    list->n = 0;
}
