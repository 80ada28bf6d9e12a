/* verdict.c: see verdict.h. The reasons are independent of each other: after one problem is solved,
 * the others still show. */
#include "node/monitor/verdict.h"

#include "node/monitor/monitor.h"

#include "protocol/base/buf.h"

#include <stdio.h>
#include <string.h>

/* Begins another reason. Its text is then added to the buffer. */
static struct buf *next_reason(struct buf *r)
{
    if (r->len) {
        buf_str(r, "; ");
    }
    return r;
}

static void add_catching_up(struct buf *r, const struct source_status *link,
                            const struct monitor_report *report)
{
    buf_printf(next_reason(r), "catching up: %llu bytes behind", (unsigned long long)link->behind);
    if (report && report->catch_up_s) {
        buf_printf(r, ", about %llu s", (unsigned long long)report->catch_up_s);
    }
}

/* Adds the problems that the monitor has found at the source, as far as they break the promise. */
static void add_source_problems(struct buf *r, const struct source_status *link,
                                const struct monitor_report *report)
{
    const struct checks *checks = report->checks;
    if (report->counters.known && !report->counters.on && link->semi_sync) {
        buf_printf(next_reason(r),
                   "the source %s commits without waiting (its semi-sync status is OFF)",
                   link->address);
    }
    if (!checks->n) {
        buf_printf(next_reason(r), "the source's settings were not checked yet%s%s",
                   report->error[0] ? ": " : "", report->error);
    }
    for (size_t i = 0; i < checks->n; i++) {
        const struct check_result *c = &checks->results[i];
        if (c->state == CHECK_CRITICAL) {
            if (!strcmp(c->name, "other_clients")) {
                buf_printf(
                    next_reason(r),
                    "another semi-sync replica is connected to the source; its ACK could replace the cluster's");
            } else {
                buf_printf(next_reason(r), "the source's %s is %s, not %s", c->name, c->value,
                           c->wanted);
            }
        }
    }
}

/* Does the source wait for ACKs? The link only learns it when the source asks for an ACK. The
 * source's own counters show it earlier. */
static bool source_waits(const struct source_status *link, const struct monitor_report *report)
{
    return link->semi_sync || (report && report->counters.on);
}

static void add_link_problems(struct buf *r, const struct source_status *link,
                              const struct monitor_report *report)
{
    if (link->phase != SOURCE_STREAMING) {
        buf_printf(next_reason(r), "not following %s (%s%s%s)", link->address,
                   SOURCE_PHASE_NAMES[link->phase], link->error[0] ? ": " : "", link->error);
        return;
    }
    if (link->catching_up) {
        add_catching_up(r, link, report);
    } else if (!link->semi_sync && !link->registered && report && report->counters.on) {
        buf_printf(
            next_reason(r),
            "the source %s waits for acknowledgements, and the cluster has not registered for them yet",
            link->address);
    } else if (!source_waits(link, report)) {
        buf_printf(next_reason(r),
                   "the source %s does not wait for acknowledgements (semi-sync is off)",
                   link->address);
    }
    if (report) {
        add_source_problems(r, link, report);
    }
}

bool verdict(const struct verdict_facts *facts, char *reason, size_t size)
{
    enum { REASONS_MAX = 64 << 10 };
    LOCAL_BUF(r, REASONS_MAX);
    if (facts->voters < 2 && facts->leader) {
        buf_printf(next_reason(&r), "one voter, no redundancy");
    }
    const struct state *state = facts->state;
    if (facts->leader == 0) {
        buf_printf(next_reason(&r), "%s", facts->quorum ? facts->quorum : "no leader is known");
        if (state->has_source && state->source.running) {
            buf_printf(&r, ". No ACKs; commits on %s wait", facts->source->address);
        }
    } else if (!state->has_source || !state->source.host[0]) {
        buf_printf(next_reason(&r), "no source is set");
    } else if (!state->source.running && handover_owns_source(state)) {
        buf_printf(next_reason(&r), "the master is being changed");
    } else if (!state->source.running) {
        buf_printf(next_reason(&r), "following %s is stopped", facts->source->address);
    } else if (facts->leader != facts->self) {
        buf_printf(next_reason(&r),
                   "node %llu leads and knows the rest; ask it (SHOW CLUSTER STATUS)",
                   (unsigned long long)facts->leader);
    } else {
        add_link_problems(&r, facts->source, facts->report);
    }
    if (facts->report && facts->report->hanging_s) {
        buf_printf(
            next_reason(&r),
            "commits on %s have been waiting for %llu s, and no semi-sync replica is registered there",
            facts->source->address, (unsigned long long)facts->report->hanging_s);
    }
    snprintf(reason, size, "%s", buf_cstr(&r));
    return !reason[0];
}

void verdict_source_alarm(const struct source_status *link, const struct monitor_report *report,
                          char *text, size_t size)
{
    text[0] = '\0';
    if (report->hanging_s) {
        snprintf(
            text, size,
            "commits on %s have been waiting for %llu s, and no semi-sync replica is registered there. To let them continue unprotected, run on the source (in a session that is already open, if logins hang): SET GLOBAL rpl_semi_sync_%s_enabled = OFF",
            link->address, (unsigned long long)report->hanging_s,
            report->counters.master ? "master" : "source");
    } else if (link->phase == SOURCE_STREAMING && !link->catching_up &&
               !source_waits(link, report)) {
        const char *error = report->protect_error ? report->protect_error : "";
        snprintf(
            text, size,
            "%s does not wait for acknowledgements: transactions that it commits now are lost if it dies.%s%s%s Run: holdfast source protect %s",
            link->address,
            error[0] ? " It was restarted, and semi-sync could not be switched on: " : "", error,
            error[0] ? "." : "", link->address);
    }
}
