/* job_health.c: the pauses between the attempts of a job, and the point at which an operator is
 * told; see job_health.h.
 *
 * The pause doubles with each failure in a row. For a job that clients may be waiting for, it stays
 * within a few seconds. */
#include "node/child/job_health.h"

#include "protocol/base/mem.h"
#include "protocol/base/text.h"

constexpr int DOUBLINGS_MAX = 10;
/* A program that runs for ever has recovered when it has run twice as long as the last time,
 * within these bounds. A fixed time would hide one that always crashes a little later. */
constexpr struct duration RECOVERED_MIN = SECONDS(10);
constexpr struct duration RECOVERED_MAX = SECONDS(600);

/* clang-format off */
#define USES_ACCOUNT \
    "Remove the reported cause. The failover account is used (holdfast source repair renews it), and the job is retried automatically"
#define READ_LOG "Read that node's log, and remove the cause. The program is run again automatically"

static const struct job_rules {
    const char *name, *purpose, *action;
    struct duration first_pause, longest_pause;
    /* The pause may also grow to this multiple of the time that the attempt took. So an expensive
     * failure leaves the servers alone, and a cheap one is still retried soon. */
    unsigned rest;
    struct duration quiet_for;   /* failures are normal for this long, as during the restart of a server */
    struct duration overdue; /* an attempt that takes longer makes no progress; 0: it may take any time */
} RULES[JOB_KINDS] = {
    [JOB_KIND_FAILOVER]        = {"failover", "replace the source", USES_ACCOUNT,                   MILLISECONDS(250),   MILLISECONDS(4000),  0, SECONDS(10),    DURATION_ZERO},
    [JOB_KIND_RESUME]          = {"resume", "finish or undo the source change", USES_ACCOUNT,       MILLISECONDS(250),   MILLISECONDS(4000),  0, SECONDS(10),    DURATION_ZERO},
    [JOB_KIND_REOPEN]          = {"reopen", "open the source after its restart", USES_ACCOUNT,      MILLISECONDS(250),   MILLISECONDS(4000),  0,  DURATION_ZERO,  SECONDS(600)},
    [JOB_KIND_CHECK]           = {"check", "check the database servers", USES_ACCOUNT,             MILLISECONDS(5000),   MILLISECONDS(5000),  0,  DURATION_ZERO,  SECONDS(600)},
    [JOB_KIND_REJOIN]          = {"rejoin", "rejoin", USES_ACCOUNT,                                SECONDS(1),   SECONDS(1), 20, SECONDS(10), SECONDS(7200)},
    [JOB_KIND_VERIFY]          = {"verify", "verify", USES_ACCOUNT,                                SECONDS(1), MILLISECONDS(256000),  0,  SECONDS(7),    DURATION_ZERO},
    [JOB_KIND_FAILOVER_HOOK]   = {"failover-hook", "run the [failover] command", READ_LOG,        MILLISECONDS(10000),  MILLISECONDS(10000),  0,  DURATION_ZERO,    DURATION_ZERO},
    [JOB_KIND_SWITCHOVER_HOOK] = {"switchover-hook", "run the switchover_command", READ_LOG,      MILLISECONDS(10000),  MILLISECONDS(10000),  0,  DURATION_ZERO,    DURATION_ZERO},
    [JOB_KIND_REPLICA_WATCH]   = {"replica-watch", "watch the replicas", READ_LOG,                  MILLISECONDS(250),   MILLISECONDS(2000),  0,  SECONDS(5),    DURATION_ZERO},
    [JOB_KIND_ARCHIVE_PUSH]    = {"archive-push", "upload to the archive", READ_LOG,                MILLISECONDS(250),  MILLISECONDS(30000),  0,  SECONDS(5),    DURATION_ZERO},
    [JOB_KIND_ARCHIVE_PULL]    = {"archive-pull", "download from the archive", READ_LOG,            MILLISECONDS(250),   MILLISECONDS(2000),  0,  SECONDS(5),    DURATION_ZERO},
    [JOB_KIND_HOLDFAST_WATCH]  = {"holdfast-watch", "keep holdfast-watch running", READ_LOG,        MILLISECONDS(250),   MILLISECONDS(5000),  0,  SECONDS(5),    DURATION_ZERO},
};
/* clang-format on */

/* A job that is running, or whose last attempt has failed. */
struct job {
    enum job_kind kind;
    uint32_t server_id;
    bool is_running;
    unsigned failures; /* in a row */
    struct instant began_at, first_failed_at, failed_at, retry_at;
    struct duration took; /* the last attempt that failed */
    char error[500];
};

struct job_health {
    struct env *loop;
    struct job *jobs;
    size_t n;
};

struct job_health *job_health_new(struct env *loop)
{
    return MEM_NEW(struct job_health, .loop = loop);
}

void job_health_free(struct job_health *h)
{
    mem_free(h->jobs);
    mem_free(h);
}

static struct job *job_find(const struct job_health *h, enum job_kind kind, uint32_t server_id)
{
    for (size_t i = 0; i < h->n; i++) {
        if (h->jobs[i].kind == kind && h->jobs[i].server_id == server_id) {
            return &h->jobs[i];
        }
    }
    return nullptr;
}

static struct job *job_find_or_add(struct job_health *h, enum job_kind kind, uint32_t server_id)
{
    struct job *job = job_find(h, kind, server_id);
    if (!job) {
        h->jobs = mem_grow(h->jobs, ++h->n, sizeof *h->jobs);
        job = &h->jobs[h->n - 1];
        *job = (struct job){.kind = kind, .server_id = server_id};
    }
    return job;
}

void job_forget(struct job_health *h, enum job_kind kind, uint32_t server_id)
{
    struct job *job = job_find(h, kind, server_id);
    if (job) {
        *job = h->jobs[--h->n];
    }
}

void job_forget_kind(struct job_health *h, enum job_kind kind)
{
    for (size_t i = h->n; i--;) {
        if (h->jobs[i].kind == kind) {
            h->jobs[i] = h->jobs[--h->n];
        }
    }
}

bool job_is_due(struct job_health *h, enum job_kind kind, uint32_t server_id, bool is_wanted)
{
    if (!is_wanted) {
        job_forget(h, kind, server_id);
        return false;
    }
    const struct job *job = job_find(h, kind, server_id);
    return !job || time_ge(env_now(h->loop), job->retry_at);
}

void job_began(struct job_health *h, enum job_kind kind, uint32_t server_id)
{
    struct job *job = job_find_or_add(h, kind, server_id);
    job->is_running = true;
    job->began_at = env_now(h->loop);
}

static bool job_has_recovered(const struct job *job, struct instant now)
{
    struct duration ran = job->is_running ? time_diff(now, job->began_at) : DURATION_ZERO;
    return !job_is_of_leader(job->kind) &&
           (time_ge(ran, time_add(RECOVERED_MIN, duration_mul(job->took, 2))) ||
            time_ge(ran, RECOVERED_MAX));
}

struct duration job_failed(struct job_health *h, enum job_kind kind, uint32_t server_id,
                           const char *error)
{
    const struct job_rules *rules = &RULES[kind];
    struct job *job = job_find_or_add(h, kind, server_id);
    struct instant now = env_now(h->loop);
    if (!job->failures || job_has_recovered(job, now)) {
        job->failures = 0;
        job->first_failed_at = now;
    }
    job->took = job->is_running ? time_diff(now, job->began_at) : DURATION_ZERO;
    struct duration longest = rules->longest_pause, rest = duration_mul(job->took, rules->rest);
    struct duration pause =
        duration_mul(rules->first_pause,
                     1ull << (job->failures < DOUBLINGS_MAX ? job->failures : DOUBLINGS_MAX));
    longest = time_max(rest, longest);
    pause = time_min(pause, longest);
    job->is_running = false;
    job->failures++;
    job->failed_at = now;
    job->retry_at = time_add(now, pause);
    text_shorten(job->error, sizeof job->error, error);
    return pause;
}

bool job_is_running(const struct job_health *h, enum job_kind kind, uint32_t server_id)
{
    const struct job *job = job_find(h, kind, server_id);
    return job && job->is_running;
}

bool job_has_failed(const struct job_health *h, enum job_kind kind, uint32_t server_id)
{
    const struct job *job = job_find(h, kind, server_id);
    return job && job->failures;
}

/* One failure is always normal: a source change may begin during a check, for example. */
bool job_next_trouble(const struct job_health *h, size_t *at, struct job_trouble *trouble)
{
    struct instant now = env_now(h->loop);
    while (*at < h->n) {
        const struct job *job = &h->jobs[(*at)++];
        const struct job_rules *rules = &RULES[job->kind];
        bool keeps_failing = job->failures > 1 && !job_has_recovered(job, now) &&
                             time_ge(time_diff(job->failed_at, job->first_failed_at),
                                     rules->quiet_for);
        bool is_overdue = job->is_running && time_is_set(rules->overdue) &&
                          time_ge(time_diff(now, job->began_at), rules->overdue);
        if (keeps_failing || is_overdue) {
            *trouble = (struct job_trouble){
                .kind = job->kind,
                .server_id = job->server_id,
                .name = rules->name,
                .purpose = rules->purpose,
                .action = rules->action,
                .error = is_overdue ? "the program is still running, and seems to hang"
                                    : job->error,
                .lasted = time_diff(now, job->failures ? job->first_failed_at : job->began_at)};
            return true;
        }
    }
    return false;
}

bool job_find_trouble(const struct job_health *h, enum job_kind kind, struct job_trouble *trouble)
{
    for (size_t at = 0; job_next_trouble(h, &at, trouble);) {
        if (trouble->kind == kind) {
            return true;
        }
    }
    return false;
}
