/* semi_sync_start.c: see semi_sync_start.h.
 *
 * Failure modes:
 * - The account lacks the privilege, or the server is too old to know a variable: nothing more is
 *   tried on this connection. The reason is kept for the alarm.
 * - The leadership or the connection is lost half-way: the next leader or connection looks again
 *   and goes on from there. */
#include "node/monitor/semi_sync_start.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* PROTECT_WATCH ends after this many samples in a row in which every commit got its ACK. There is
 * one sample each second. */
enum { CALM_SAMPLES = 3 };

static bool protect_is_calm(struct protect *p, const struct source_counters *now)
{
    bool well = now->on && now->clients && now->no_tx == p->no_tx;
    p->no_tx = now->no_tx;
    p->calm = well ? p->calm + 1 : 0;
    return p->calm >= CALM_SAMPLES;
}

const char *protect_next(struct protect *p, const struct protect_facts *f)
{
    /* the greatest value that MariaDB takes means "never" */
    uint64_t timeout_ms = f->give_up_s ? f->give_up_s * 1000 : UINT64_MAX;
    if (!f->ready) {
        *p = (struct protect){.step = PROTECT_LOOK};
        return NULL;
    }
    if (p->step == PROTECT_WATCH && protect_is_calm(p, f->counters)) {
        p->step = PROTECT_RAISE;
    }
    switch (p->step) {
    /* Server id and start time identify a run of the server. The start time is exact even if
     * somebody changes the server's clock, because the current time and the uptime are read at the
     * same moment. */
    case PROTECT_LOOK:
        return "SELECT @@server_id, UNIX_TIMESTAMP() - VARIABLE_VALUE, "
               "@@GLOBAL.rpl_semi_sync_master_enabled "
               "FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'UPTIME'";
    /* The server itself decides whether the timeout is changed, because the answer to PROTECT_LOOK
     * is a second old. Example: `holdfast source resume` has meanwhile set an endless timeout and
     * made the server writable. A failover relies on that timeout. With a timeout of one second,
     * the server would commit alone during a partition.
     *
     * That procedure switches semi-sync on before it switches read_only off. So read_only is tested
     * first: then one of the two tests fails, wherever the procedure is. */
    case PROTECT_ON:
        return "BEGIN NOT ATOMIC "
               "IF CONCAT(@@GLOBAL.read_only) IN ('0', 'OFF') "
               "AND NOT @@GLOBAL.rpl_semi_sync_master_enabled "
               "THEN SET GLOBAL rpl_semi_sync_master_timeout = 1000; END IF; "
               "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, "
               "GLOBAL rpl_semi_sync_master_wait_no_slave = ON, "
               "GLOBAL rpl_semi_sync_master_enabled = ON; END";
    case PROTECT_RAISE:
        snprintf(p->query, sizeof p->query,
                 "IF @@GLOBAL.rpl_semi_sync_master_timeout < %" PRIu64
                 " THEN SET GLOBAL rpl_semi_sync_master_timeout = %" PRIu64 "; END IF",
                 timeout_ms, timeout_ms);
        return p->query;
    case PROTECT_WATCH:
    case PROTECT_DONE: break;
    }
    return NULL;
}

static uint64_t protect_number(const struct result *r, size_t column)
{
    const char *text = result_value(r, 0, column, NULL);
    return text ? strtoull(text, NULL, 10) : 0;
}

bool protect_answer(struct protect *p, const struct protect_facts *f, int status,
                    const struct result *r)
{
    if (status) {
        snprintf(p->error, sizeof p->error, "%.190s", r->message);
        p->step = PROTECT_DONE;
        return false;
    }
    if (p->step == PROTECT_LOOK) {
        p->start = (struct record_start){.server_id = (uint32_t)protect_number(r, 0),
                                         .started = protect_number(r, 1)};
        if (f->done.started && f->done.started == p->start.started &&
            f->done.server_id == p->start.server_id) {
            p->step = PROTECT_DONE;
        } else {
            p->step = protect_number(r, 2) ? PROTECT_WATCH : PROTECT_ON;
        }
        return false;
    }
    bool raised = p->step == PROTECT_RAISE;
    p->step = raised ? PROTECT_DONE : PROTECT_WATCH;
    return raised;
}
