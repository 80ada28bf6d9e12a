/* check_candidates.c: `holdfast source prepare` without a server: checks the servers of the setting
 * `candidates`, and changes nothing. With failover=auto the leader runs this periodically, and
 * shows the error as a problem. */
#include "tools/ops/procedures.h"

#include "tools/ops/candidate.h"

/* Fails if a candidate other than the source is writable. For example, an old source that starts
 * writable takes commits that no other server gets. */
static void candidates_check_read_only(struct run *r, const char *address, void *arg)
{
    LOCAL_SERVER(s);
    (void)arg;
    if (!server_open(r, &s, address)) {
        run_recover(r, NULL);
    } else if (!s.read_only && run_look(r) && !changes_unfinished(&r->changes) &&
               !server_is_source(r, &s)) {
        run_fail(
            r,
            "%s is writable beside the source. Keep clients away from it, and see holdfast source check %s",
            s.name, s.name);
    }
}

/* Nobody is there to read the warnings of an automatic failover about scheduled events. */
static void candidates_check_events(struct run *r)
{
    LOCAL_SERVER(source);
    server_open(r, &source, run_status(r, STATUS_source));
    const char *event = server_value(
        r, &source,
        "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE "
        "STATUS LIKE '%%SIDE_DISABLED' OR (STATUS = 'ENABLED' AND @@event_scheduler = 'OFF')");
    if (event[0]) {
        run_fail(
            r,
            "the event %s has not run since the failover. Enable it and event_scheduler on %s, or disable it there",
            event, source.name);
    }
}

void check_candidates(struct run *r, bool accept_own)
{
    LOCAL_SERVER(best);
    struct candidate_options all = {.best = true, .accept_own = accept_own};
    if (!server_prepare_login(r, all.named) || !run_look(r)) {
        return;
    }
    r->connect_quickly = true;
    candidate_each(r, all.named, candidates_check_read_only, NULL);
    candidate_choose(r, &best, FOR_PROMOTE, &all);
    const struct change *last = changes_newest(&r->changes);
    if (last && last->kind == HANDOVER_AUTO) {
        candidates_check_events(r);
    }
    json_str(&r->json, "best", best.name);
    run_done(r, "%s is the best candidate.", best.name);
}
