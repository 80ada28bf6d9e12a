/* candidate.c: finds the servers that may become the source, and ranks them.
 *
 * Happy path: each server is inspected now, whatever the cluster has stored about it. In a tie, the
 * first that was named wins.
 *
 * Failure modes: the error lists everything that disqualifies each server, so that an operator can
 * fix all of it in one pass. */
#include "tools/ha/failover/candidate.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/gtid_difference.h"
#include "tools/common/mysqld/replication.h"
#include "tools/common/procedure/consent.h"
#include "tools/server/checks/promotion.h"

#include <inttypes.h>
#include <string.h>

/* ---- one server ---- */

static void candidate_measure(struct run *r, const struct inspection *in, struct candidate *c)
{
    struct server *s = &c->server;
    LOCAL_DIFFERENCE(d) = difference_of(r, s);
    LOCAL_GTIDS(own) = inspect_errant(r, s);
    LOCAL_GTIDS(received) = gtid_lacking(s->received ? s->received : s->has, r->held, NULL);

    (void)gtid_set_union(received, d.errant);
    (void)gtid_set_subtract(received, own);
    c->may_differ = promotion_of(r, s, in).may_differ ||
                    (in->allow_errant && !gtid_set_is_empty(own));
    c->extra = gtid_lacking_count(received, r->held);
    c->rank = promotion_rank(promotion_of(r, s, in), known_server_find(r, s->server_id).priority);
    c->lacks = d.n_lacking;
}

/* The cluster restarts a channel to move or tune it. That is no reason to refuse a switchover. */
static void candidate_await_connection(struct run *r, struct server *s)
{
    enum { CONNECT_S = 5 };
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
    if (planned) {
        candidate_await_connection(r, s);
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
    candidate_measure(r, &in, c);
    c->extra = planned ? 0
                       : c->extra; /* while the source lives, the cluster gets them in a moment */
    return run_ok(r);
}

/* ---- the ranking ---- */

bool candidates_are_equal(const struct candidate *a, const struct candidate *b)
{
    return a->may_differ == b->may_differ && a->extra == b->extra && a->rank == b->rank;
}

static bool candidate_is_better(const struct candidate *a, const struct candidate *b)
{
    if (a->may_differ != b->may_differ) {
        return b->may_differ;
    }
    if (a->extra != b->extra) {
        return a->extra > b->extra;
    }
    return a->rank != b->rank ? a->rank > b->rank : a->lacks < b->lacks;
}

struct ranking {
    const struct candidate_options *options;
    bool planned;
    struct candidates *list;
    struct buf *refusals;
    struct causes causes;
};

static void candidate_rank(struct run *r, const char *address, void *arg)
{
    struct ranking *k = arg;
    struct candidate c = {.lacks = 0};
    size_t at = k->list->n;
    if (at == SERVERS_MAX || (k->options->best && !strcmp(address, run_status(r, STATUS_source)))) {
        return;
    }
    struct attempt attempt = run_attempt(r);
    server_open(r, &c.server, address);
    if (!candidate_check(r, k->options, k->planned, &c)) {
        server_close(&c.server);
        if (k->options->best) {
            buf_printf(k->refusals, "%s%s", k->refusals->len ? "; " : "", r->failure.text);
            run_add_causes(r, &k->causes);
            run_recover(r, attempt, "left out");
        }
        return;
    }
    if (k->options->best) {
        run_say(r, "  %s is missing %" PRIu64 " transactions%s", c.server.name, c.lacks,
                c.extra ? ", and has read more from the source than the cluster" : "");
    }
    for (k->list->n++; at && candidate_is_better(&c, &k->list->all[at - 1]); at--) {
        k->list->all[at] = k->list->all[at - 1];
    }
    k->list->all[at] = c;
}

bool candidates_find(struct run *r, const struct candidate_options *options, bool planned,
                     struct candidates *list)
{
    LOCAL_BUF(refusals, RUN_TEXT_MAX);
    struct ranking k = {
        .options = options, .planned = planned, .list = list, .refusals = &refusals};
    if (options->best) {
        r->connect_quickly = true; /* one dead candidate must not delay the others for long */
        run_say(r, "Compare the candidates:");
    }
    known_candidates_each(r, options->named, candidate_rank, &k);
    if (!list->n) {
        run_fail_because(r, ERROR_no_candidate, k.causes, "there is no candidate: %s",
                         refusals.len
                             ? buf_cstr(&refusals)
                             : "name the replica to promote; holdfast server list lists them");
    }
    return run_ok(r);
}

void candidates_remove(struct candidates *list, size_t i, struct server *to)
{
    CHECK(i < list->n && (!to || !to->conn));
    if (to) {
        *to = list->all[i].server;
    } else {
        server_close(&list->all[i].server);
    }
    memmove(&list->all[i], &list->all[i + 1], (--list->n - i) * sizeof *list->all);
}

void candidates_free(struct candidates *list)
{
    while (list->n) {
        candidates_remove(list, 0, NULL);
    }
}
