/* problem_causes.c: the table of which problem is a consequence of which other problem.
 *
 * Problems are found independently, so one fault usually produces several: a stopped replica also
 * fails a check, which in turn prevents a failover. Each problem is linked to its cause by the
 * first rule that matches, and the problem at the end of the chain reports the consequences.
 *
 * Whatever the rules say, a stored alarm is never a consequence, and a critical problem is never
 * the consequence of a warning. A missing rule only makes the list longer. */
#include "node/monitor/problem_list.h"

#include "protocol/base/mem.h"
#include "protocol/policy/policy.h"

#include <string.h>

/* Selects problems of one kind. The other fields restrict the selection if they are set. */
struct selector {
    enum problem_kind kind;
    const struct check_row *check;
    unsigned dangers; /* the check delays or blocks because of one of these */
    enum problem_detail detail;
    const char *subject;
};

enum relation { SAME_SERVER, SAME_SUBJECT, MENTIONS_CAUSE, MENTIONED_BY_CAUSE, ANY_SUBJECT };

/* What the remaining problem inherits from a consequence. */
enum inheritance {
    NOTHING,  /* the consequence only restates its cause */
    HEADLINE, /* its text up to the first colon; the rest restates the cause */
    TEXT,
    TEXT_AND_ADVICE
};

/* clang-format off */
#define KIND(name) {.kind = PROBLEM_##name}
#define FAILED(name) {.kind = PROBLEM_server_condition, .check = &CHECK_ROWS[CHECK_##name]}
#define UNSAFE(name) {.kind = PROBLEM_unsafe_setting, .check = &CHECK_ROWS[CHECK_##name]}
#define RISKY(name) {.kind = PROBLEM_risky_setting, .check = &CHECK_ROWS[CHECK_##name]}
#define STOPPED(why) {.kind = PROBLEM_replica_stopped, .detail = DETAIL_##why}
#define RISKS(name, danger) {.kind = PROBLEM_##name, .dangers = DANGER_##danger}
#define JOB(name) {.kind = PROBLEM_job_fails, .subject = name}
#define NO_CONNECTIONS {.kind = PROBLEM_writes_down, .detail = DETAIL_NO_CONNECTIONS}
#define NO_FAILOVER KIND(failover_not_possible)

static const struct rule {
    struct selector consequence, cause;
    enum relation relation;
    enum inheritance inherits;
} RULES[] = {
    /* a server has lost unsynced writes, and may be recovering under another server_id */
    {KIND(source_unreachable),  KIND(source_lost_writes),  ANY_SUBJECT,        NOTHING},
    {KIND(source_disconnected), KIND(source_lost_writes),  ANY_SUBJECT,        NOTHING},
    {KIND(source_rejected),     KIND(source_lost_writes),  ANY_SUBJECT,        NOTHING},
    {KIND(server_condition),    KIND(source_lost_writes),  SAME_SERVER,        NOTHING},
    {NO_FAILOVER,               KIND(source_lost_writes),  ANY_SUBJECT,        TEXT},
    {KIND(server_condition),    KIND(server_lost_writes),  SAME_SERVER,        NOTHING},
    {KIND(replica_stopped),     KIND(server_lost_writes),  SAME_SERVER,        NOTHING},
    {NO_FAILOVER,               KIND(server_lost_writes),  MENTIONS_CAUSE,     HEADLINE},

    /* the source is down or not followed */
    {FAILED(reachable),         KIND(source_unreachable),  SAME_SERVER,        NOTHING},
    {FAILED(reachable),         KIND(source_disconnected), SAME_SERVER,        NOTHING},
    {KIND(job_fails),           KIND(source_unreachable),  MENTIONS_CAUSE,     TEXT},
    {NO_FAILOVER,               KIND(source_unreachable),  ANY_SUBJECT,        TEXT},
    {NO_FAILOVER,               KIND(source_stopped),      ANY_SUBJECT,        TEXT},

    /* clients cannot write */
    {KIND(writes_down),         KIND(commits_stalled),      ANY_SUBJECT,        NOTHING},
    {KIND(writes_slow),         KIND(commits_stalled),      ANY_SUBJECT,        NOTHING},
    {KIND(writes_down),         KIND(commits_waiting),      ANY_SUBJECT,        NOTHING},
    {KIND(writes_slow),         KIND(commits_waiting),      ANY_SUBJECT,        NOTHING},
    {KIND(writes_down),         KIND(source_disk_hangs),    ANY_SUBJECT,        NOTHING},
    {KIND(writes_slow),         KIND(source_disk_hangs),    ANY_SUBJECT,        NOTHING},
    {KIND(writes_down),         KIND(out_of_room),          ANY_SUBJECT,        NOTHING},
    {KIND(writes_slow),         KIND(out_of_room),          ANY_SUBJECT,        NOTHING},
    {KIND(writes_down),         KIND(majority_cannot_write), ANY_SUBJECT,        NOTHING},
    {KIND(writes_slow),         KIND(majority_cannot_write), ANY_SUBJECT,        NOTHING},
    {KIND(no_proof),            KIND(writes_down),         SAME_SERVER,        NOTHING},
    {KIND(no_proof),            KIND(writes_slow),         SAME_SERVER,        NOTHING},
    {KIND(no_proof),            KIND(source_read_only),    SAME_SERVER,        NOTHING},
    {FAILED(reachable),         NO_CONNECTIONS,            SAME_SERVER,        NOTHING},
    {KIND(member_cannot_reach_source), NO_CONNECTIONS,     ANY_SUBJECT,        NOTHING},
    {KIND(job_fails),           NO_CONNECTIONS,            MENTIONS_CAUSE,     NOTHING},

    /* the source does not wait for the cluster */
    {UNSAFE(semi_sync),         KIND(semi_sync_off),       SAME_SERVER,        TEXT},
    {UNSAFE(wait_point),        KIND(semi_sync_off),       SAME_SERVER,        NOTHING},
    {RISKY(timeout),            KIND(semi_sync_off),       SAME_SERVER,        NOTHING},
    {FAILED(semi_sync_replica), UNSAFE(other_clients),     ANY_SUBJECT,        TEXT},
    {KIND(commits_return_early), KIND(semi_sync_off),      SAME_SERVER,        NOTHING},
    {KIND(commits_return_early), UNSAFE(other_clients),    SAME_SERVER,        NOTHING},
    {KIND(no_proof),            KIND(semi_sync_off),       SAME_SERVER,        NOTHING},
    {KIND(no_proof),            KIND(source_disk_hangs),   SAME_SERVER,        NOTHING},
    {KIND(no_proof),            KIND(commits_stalled),     SAME_SERVER,        NOTHING},
    {NO_FAILOVER,               KIND(commits_return_early), ANY_SUBJECT,       HEADLINE},
    {NO_FAILOVER,               KIND(semi_sync_off),       ANY_SUBJECT,        HEADLINE},
    {NO_FAILOVER,      RISKS(unsafe_setting, TWO_SOURCES), ANY_SUBJECT,        HEADLINE},

    /* a job fails, and its undone work is a problem of its own */
    {JOB("failover"),           NO_FAILOVER,               ANY_SUBJECT,        NOTHING},
    {JOB("resume"),             KIND(change_unfinished),   ANY_SUBJECT,        TEXT},
    {JOB("failover-hook"),      KIND(failover_hook_failed), ANY_SUBJECT,       TEXT},
    {NO_FAILOVER,               JOB("check"),              ANY_SUBJECT,        HEADLINE},

    /* a replica differs, or may */
    {KIND(verification_stalled), RISKS(server_condition, FAILOVER), SAME_SERVER, TEXT},
    {FAILED(filtered),          KIND(replica_differs),     SAME_SERVER,        NOTHING},
    {NO_FAILOVER,               KIND(replica_differs),     MENTIONS_CAUSE,     HEADLINE},

    /* a server was refused */
    {KIND(replica_stopped),     KIND(server_refused),      SAME_SERVER,        NOTHING},
    {RISKS(server_condition, FAILOVER), KIND(server_refused), SAME_SERVER,     NOTHING},
    {NO_FAILOVER,               KIND(server_refused),      MENTIONS_CAUSE,     HEADLINE},

    /* an old source waits for an operator */
    {FAILED(offline),           KIND(failover_hook_failed), ANY_SUBJECT,       TEXT},
    {KIND(replica_stopped),     KIND(server_detached),     SAME_SERVER,        NOTHING},
    {KIND(server_condition),    KIND(server_detached),     SAME_SERVER,        TEXT},
    {NO_FAILOVER,               KIND(server_detached),     MENTIONS_CAUSE,     HEADLINE},

    /* a node is down */
    {KIND(replica_stranded),    KIND(member_unreachable),  SAME_SUBJECT,       TEXT_AND_ADVICE},
    {STOPPED(DISCONNECTED),     KIND(replica_stranded),    MENTIONED_BY_CAUSE, NOTHING},

    /* a replica is down, is stopped, or has a filter */
    {FAILED(reachable),         STOPPED(UNREACHABLE),      SAME_SERVER,        NOTHING},
    {FAILED(replication),       STOPPED(APPLIER_ERROR),    SAME_SERVER,        NOTHING},
    {FAILED(replicates),        KIND(replica_stopped),     SAME_SERVER,        NOTHING},
    {FAILED(replicates),        KIND(replica_stranded),    MENTIONED_BY_CAUSE, NOTHING},
    {FAILED(lag),               KIND(replica_stopped),     SAME_SERVER,        NOTHING},
    {FAILED(rejoined),          FAILED(reachable),         SAME_SERVER,        TEXT},
    {FAILED(filtered),          FAILED(replication),       SAME_SERVER,        TEXT},

    /* a server fails a check */
    {RISKY(binlog_format),      FAILED(binlog_format),     SAME_SERVER,        NOTHING},
    {RISKY(gtid_mode),          FAILED(gtid_mode),         SAME_SERVER,        NOTHING},
    {FAILED(filters),           UNSAFE(filters),           SAME_SERVER,        NOTHING},
    {NO_FAILOVER,    RISKS(server_condition, FAILOVER),    MENTIONS_CAUSE,     HEADLINE},
    {NO_FAILOVER,    RISKS(server_condition, TWO_SOURCES), MENTIONS_CAUSE,     HEADLINE},
};
/* clang-format on */

/* The subject of a server's problem is "ADDRESS" or "ADDRESS CHECK". */
static size_t address_length(const struct problem *p)
{
    return strcspn(p->subject, " ");
}

static bool selector_matches(const struct selector *s, const struct problem *p)
{
    if (p->kind != s->kind || (s->detail && p->detail != s->detail) ||
        (s->subject && strcmp(p->subject, s->subject) != 0)) {
        return false;
    }
    const char *blank = strchr(p->subject, ' ');
    const struct check_row *check = blank ? check_find(blank + 1) : nullptr;
    return (!s->check || check == s->check) &&
           (!s->dangers ||
            (check && (check_has(check, s->dangers, CHECK_DELAYS) ||
                       (s->dangers & DANGER_FAILOVER && check_is_in_profile(check->id)))));
}

/* Does the text contain the address of p's server as a whole word? */
static bool mentions_server(const char *text, const struct problem *p)
{
    size_t n = address_length(p);
    for (const char *at = text; *at; at++) {
        if ((at == text || at[-1] == ' ') && !strncmp(at, p->subject, n) &&
            (!at[n] || strchr(" :;,)", at[n]))) {
            return true;
        }
    }
    return false;
}

static bool are_related(enum relation relation, const struct problem *p,
                        const struct problem *cause)
{
    switch (relation) {
    case SAME_SERVER: return mentions_server(p->subject, cause);
    case SAME_SUBJECT: return !strcmp(p->subject, cause->subject);
    case MENTIONS_CAUSE: return mentions_server(p->text, cause);
    case MENTIONED_BY_CAUSE: return mentions_server(cause->text, p);
    case ANY_SUBJECT: break;
    }
    return true;
}

static struct problem *root_cause(struct problem *p)
{
    while (p->cause) {
        p = p->cause;
    }
    return p;
}

static bool is_critical(const struct problem *p)
{
    return !strcmp(problem_severity(p->kind), SEVERITY_CRITICAL);
}

/* Sets p->cause, and returns what the cause inherits. */
static enum inheritance link_to_cause(const struct problem_list *list, struct problem *p)
{
    for (const struct rule *r = RULES; r < RULES + sizeof RULES / sizeof *RULES; r++) {
        if (p->alarm || !selector_matches(&r->consequence, p)) {
            continue;
        }
        for (struct problem *cause = list->first; cause; cause = cause->next) {
            if (selector_matches(&r->cause, cause) && are_related(r->relation, p, cause) &&
                (is_critical(cause) || !is_critical(p)) && root_cause(cause) != p) {
                p->cause = cause;
                return r->inherits;
            }
        }
    }
    return NOTHING;
}

static void inherit(struct problem *root, const struct problem *p, enum inheritance what)
{
    LOCAL_STR(before) = root->text;
    size_t n = strlen(before);
    if (n && before[n - 1] == '.') { /* the text ends with a quoted message */
        before[n - 1] = 0;
    }
    root->text = mem_printf("%s; %.*s", before, (int)strcspn(p->text, what == HEADLINE ? ":" : ""),
                            p->text);
    if (what == TEXT_AND_ADVICE && p->command) {
        problem_advise(root, p->action, "%s", p->command);
    }
}

void problem_list_link_causes(struct problem_list *list)
{
    size_t n = 0;
    for (const struct problem *p = list->first; p; p = p->next) {
        n++;
    }
    enum inheritance *inherits = mem_array(n + 1, sizeof *inherits), *what = inherits;
    for (struct problem *p = list->first; p; p = p->next) {
        *what++ = link_to_cause(list, p);
    }
    /* The texts change only now, because the rules search them. */
    what = inherits;
    for (struct problem *p = list->first; p; p = p->next, what++) {
        if (*what != NOTHING) {
            inherit(root_cause(p), p, *what);
        }
    }
    mem_free(inherits);
}
