/* monitor_requests.c: the requests that other parts of the node make with monitor_ask. Each waits
 * until the monitor's connection is idle. One answer of the source serves all requests that were
 * waiting when the statement was sent. */
#include "node/monitor/monitor_impl.h"

#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

struct monitor_request {
    struct monitor_request *next;
    enum monitor_question question;
    enum request_state state;
    monitor_done *done;
    void *arg;
};

bool monitor_has_requests(const struct monitor *m, enum monitor_question question,
                          enum request_state states)
{
    const struct monitor_request *r = m->requests;
    while (r && !(r->question == question && r->state & states)) {
        r = r->next;
    }
    return r != nullptr;
}

void monitor_mark_sent(struct monitor *m, enum monitor_question question)
{
    for (struct monitor_request *r = m->requests; r; r = r->next) {
        r->state = r->question == question ? REQUEST_SENT : r->state;
    }
}

void monitor_answer_requests(struct monitor *m, enum monitor_question question,
                             enum request_state states, const struct monitor_answer *answer)
{
    for (struct monitor_request *r = m->requests, *next; r; r = next) {
        next = r->next;
        if (r->question == question && r->state & states) {
            MEM_UNLINK(m->requests, r);
            r->done(r->arg, answer);
            mem_free(r);
        }
    }
}

void monitor_fail_requests(struct monitor *m, enum monitor_question question,
                           enum request_state states, const char *error)
{
    monitor_answer_requests(m, question, states, &(struct monitor_answer){.error = error});
}

void monitor_ask(struct monitor *m, enum monitor_question question, monitor_done *done, void *arg)
{
    m->requests = MEM_NEW(struct monitor_request, .next = m->requests, .question = question,
                          .state = REQUEST_WAITS, .done = done, .arg = arg);
    if (question != MONITOR_GTIDS) { /* MONITOR_GTIDS waits for the next regular tick */
        env_timer_start(&m->tick, DURATION_ZERO); /* `done` must not be called inside this call */
    }
}

/* ---- switching semi-sync off for an operator ---- */

static void release_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    monitor_answer_requests(m, MONITOR_SEMI_SYNC_OFF, REQUEST_SENT,
                            &(struct monitor_answer){.error = status ? r->message : nullptr});
}

void monitor_switch_semi_sync_off(struct monitor *m)
{
    char sql[128];
    struct dialect dialect = client_dialect(m->client);
    constexpr struct duration RELEASE_TIME = SECONDS(10); /* for the command to change the mode */
    monitor_cancel_probe(m, RELEASE_TIME, "the source is being released");
    monitor_mark_sent(m, MONITOR_SEMI_SYNC_OFF);
    snprintf(sql, sizeof sql, "SET %s rpl_semi_sync_%s_enabled = OFF", dialect.lasting_scope,
             dialect.has_builtin_semi_sync || m->counters.master ? "master" : "source");
    monitor_query(m, sql, release_answered);
}

/* ---- the transactions that the source has ---- */

struct gtid_set *monitor_parse_gtids(enum flavour flavour, const char *text)
{
    struct gtid_set *set = gtid_set_new(flavour);
    if (!text || gtid_set_parse(set, text, strlen(text), nullptr)) {
        gtid_set_free(set);
        return nullptr;
    }
    return set;
}

static void gtid_request_answered(void *owner, int status, const struct result *r)
{
    struct monitor *m = owner;
    struct dialect dialect = client_dialect(m->client);
    const char *value = status || !r->nrows ? nullptr : result_value(r, 0, 1, nullptr);
    const char *second = value ? value : "";
    LOCAL_GTIDS(has) = status || !r->nrows
                           ? nullptr
                           : monitor_parse_gtids(dialect.flavour, result_value(r, 0, 0, nullptr));
    LOCAL_GTIDS(more) = dialect.has_gtid_domains ? monitor_parse_gtids(dialect.flavour, second)
                                                 : gtid_set_of_owned(second);
    if (!has || !more || (dialect.has_gtid_sets && gtid_set_union(has, more))) {
        monitor_fail_requests(m, MONITOR_GTIDS, REQUEST_SENT,
                              "the source did not report which transactions it has");
    } else {
        monitor_answer_requests(
            m, MONITOR_GTIDS, REQUEST_SENT,
            &(struct monitor_answer){.has = has,
                                     .applied = dialect.has_gtid_domains ? more : nullptr});
    }
    /* The GTID query took the place of this second's query for the counters, so send that one
     * now. */
    if (m->client && client_idle(m->client)) {
        monitor_begin_sample(m);
    }
}

void monitor_send_gtid_request(struct monitor *m)
{
    monitor_mark_sent(m, MONITOR_GTIDS);
    monitor_query(m, client_dialect(m->client).select_all_gtids, gtid_request_answered);
}
