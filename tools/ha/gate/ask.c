/* ask.c: asks the cluster about the server on this machine, without ever waiting long. */
#include "tools/ha/gate/ask.h"

#include "protocol/admin/errors.h"
#include "protocol/admin/known_hosts.h"
#include "protocol/base/mem.h"
#include "protocol/policy/barrier.h"
#include "tools/common/client/input.h"
#include "tools/ha/gate/start.h"
#include "tools/server/host/node_list.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int ATTEMPT_S = 2; /* timeout of a connect, and of an answer */

/* A node is tried where the feeder has last reached it, so that no name server is needed. Its name
 * may have moved, so the attempts to connect to it alternate between the two. */
static void ask_choose_hosts(const struct asker *a)
{
    LOCAL_BUF(hosts, NODE_LIST_MAX);
    LOCAL_STR(path) = a->dir ? server_config_path(a->dir, GATE_HOSTS_FILE, "") : nullptr;
    if (path && !a->uses_name[a->at] && !input_read_path(path, &hosts)) {
        setenv(KNOWN_HOSTS_VARIABLE, buf_cstr(&hosts), 1);
    } else if (path) {
        unsetenv(KNOWN_HOSTS_VARIABLE);
    }
}

/* Takes the addresses of a list of nodes. False: it has none. */
static bool ask_use_list(struct asker *a, const char *list)
{
    size_t n = node_list_addresses(list, a->addrs);
    if (n) {
        a->n = n;
        a->at = 0;
        a->r->node->addrs[0] = a->addrs[0];
    }
    return n;
}

struct asker ask_begin(struct run *r, uint32_t server_id)
{
    struct node *node = r->node;
    struct asker a = {.r = r, .server_id = server_id, .n = node->naddrs, .timeout = node->timeout};
    memcpy(a.addrs, node->addrs, sizeof a.addrs);
    LOCAL_BUF(list, NODE_LIST_MAX);
    if (node_list_read(node, &list)) {
        ask_use_list(&a, buf_cstr(&list));
    }
    node_close(node);
    node->naddrs = 1;
    node->timeout = ATTEMPT_S;
    node->ignores_dates = true; /* as in the feeder, and also after ask_end */
    setenv("RES_OPTIONS", QUICK_LOOKUP, 0);
    return a;
}

struct asker ask_begin_for(struct run *r, const struct local_server *s)
{
    struct asker a = ask_begin(r, s->server_id);
    a.dir = s->dir;
    return a;
}

void ask_end(struct asker *a)
{
    struct node *node = a->r->node;
    const char *lookup = getenv("RES_OPTIONS");
    node_close(node);
    memcpy(node->addrs, a->addrs, sizeof a->addrs);
    node->naddrs = a->n;
    node->timeout = a->timeout;
    if (lookup && !strcmp(lookup, QUICK_LOOKUP)) { /* the server must not inherit it */
        unsetenv("RES_OPTIONS");
    }
}

static void ask_take_next_node(struct asker *a)
{
    node_close(a->r->node);
    a->at = (a->at + 1) % a->n;
    a->r->node->addrs[0] = a->addrs[a->at];
}

static bool ask_failed(struct asker *a, bool denied, const char *error)
{
    snprintf(a->error, sizeof a->error, "%.*s", (int)strcspn(error, "\n"), error);
    a->denied = denied;
    if (a->n) {
        ask_take_next_node(a);
    }
    return false;
}

[[nodiscard]] static bool ask_send(struct asker *a, const char *sql, struct result *answer)
{
    struct node *node = a->r->node;
    if (!a->n) {
        return ask_failed(a, true, "the addresses and the account for the nodes cannot be read");
    }
    if (!node->conn) {
        ask_choose_hosts(a);
    }
    int rv = node_try(node, sql, answer);
    if (node->connect_error) {
        a->uses_name[a->at] = !a->uses_name[a->at];
    }
    a->denied = false;
    return !rv || ask_failed(a, rv != OUTCOME_UNREACHABLE && !error_passes(node->error_number),
                             node->error);
}

bool ask_alter(struct asker *a, const char *fmt, ...)
{
    LOCAL_BUF(sql, RUN_TEXT_MAX);
    LOCAL_RESULT(answer);
    buf_printf(&sql, "ALTER SERVER %" PRIu32 " ", a->server_id);
    BUF_FORMAT(&sql, fmt);
    return ask_send(a, buf_cstr(&sql), &answer);
}

bool ask_is_other_server(struct asker *a, const char *lock)
{
    LOCAL_RESULT(answer);
    LOCAL_STR(sql) = mem_printf("CHECK SERVER %" PRIu32 " HAS LOCK '%s'", a->server_id, lock);
    bool is_other = !ask_send(a, sql, &answer) && a->r->node->error_number == ERROR_other_server;
    a->denied = false; /* an error of this check says nothing about other statements */
    return is_other;
}

bool ask_state(struct asker *a, struct standing *state)
{
    LOCAL_RESULT(answer);
    char sql[64];
    snprintf(sql, sizeof sql, "SHOW SERVERS %" PRIu32, a->server_id);
    if (!ask_send(a, sql, &answer)) {
        return false;
    }
    int role = state_name_find(SERVER_ROLE_NAMES, SERVER_ROLES, rows_text(&answer, 0, SERVER_Role));
    int leaving = state_name_find(LEAVE_STATE_NAMES, LEAVE_STATES,
                                  rows_text(&answer, 0, SERVER_Leaving));
    if (role < 0 || leaving < 0) {
        return ask_failed(a, true, "cannot understand the node; does it have the same version?");
    }
    *state = (struct standing){
        .role = (enum server_role)role,
        .leaving = (enum leave_state)leaving,
        .gate = value_is_yes(rows_text(&answer, 0, SERVER_Gate)),
        .crashed = value_is_yes(rows_text(&answer, 0, SERVER_Crashed)),
        .strict_gtids = value_is_yes(rows_text(&answer, 0, SERVER_Strict_gtids)),
        .stays_offline = value_is_yes(rows_text(&answer, 0, SERVER_Stays_offline)),
        .forbids_writes = value_is_yes(rows_text(&answer, 0, SERVER_Guarded)),
        .must_end = value_is_yes(rows_text(&answer, 0, SERVER_Must_end))};
    int rebuild = state_name_find(REBUILD_VERDICT_NAMES, REBUILD_VERDICTS,
                                  rows_text(&answer, 0, SERVER_Rebuild));
    state->rebuild = rebuild < 0 ? REBUILD_OFF : (enum rebuild_verdict)rebuild;
    int durability = state_name_find(SYNC_STATE_NAMES, SYNC_STATES,
                                     rows_text(&answer, 0, SERVER_Durability));
    state->durability = durability < 0 ? SYNC_DURABLE : (enum sync_state)durability;
    int barrier_state = state_name_find(BARRIER_STATE_NAMES, BARRIER_STATES,
                                        rows_text(&answer, 0, SERVER_Barrier));
    state->keeps_barrier =
        role != SERVER_REPLACED && barrier_state >= 0 &&
        barrier_may_be_armed((struct barrier){.state = (enum barrier_state)barrier_state});
    state->may_relax = value_is_yes(rows_text(&answer, 0, SERVER_May_relax));
    snprintf(state->note, sizeof state->note, "%s", rows_text(&answer, 0, SERVER_Durability_note));
    snprintf(state->doubt, sizeof state->doubt, "%s", rows_text(&answer, 0, SERVER_Doubt));
    state->replaced_by = strtoull(rows_text(&answer, 0, SERVER_Replaced_by), nullptr, 10);
    snprintf(state->acked_file, sizeof state->acked_file, "%s",
             rows_text(&answer, 0, SERVER_Acked_file));
    state->acked_position = strtoull(rows_text(&answer, 0, SERVER_Acked_position), nullptr, 10);
    return true;
}

bool ask_state_of_any(struct asker *a, struct standing *state)
{
    size_t tried = 0;
    while (!ask_state(a, state)) {
        if (++tried >= a->n) {
            return false;
        }
    }
    return true;
}

bool ask_tell_start(struct asker *a, const char *verb, const struct local_server *s,
                    struct start_news news)
{
    LOCAL_BUF(words, RUN_TEXT_MAX);
    local_news_put(news, &words);
    if (!s->dialect.has_offline_mode && start_user_limit(s)) {
        buf_printf(&words, " MAX_USER_CONNECTIONS %lu", start_user_limit(s));
    }
    return ask_alter(a, "%s%s", verb, buf_cstr(&words));
}

bool ask_tell_durability(struct asker *a, const struct standing *known, enum sync_state state,
                         const char *note)
{
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    char line[sizeof known->note];
    snprintf(line, sizeof line, "%.*s", (int)strcspn(note, "\n"), note);
    sql_literal(&literal, "", line);
    return (known && known->durability == state && !strcmp(known->note, line)) ||
           ask_alter(a, "DURABILITY %s %s", SYNC_STATE_NAMES[state], buf_cstr(&literal));
}

void ask_report_override(struct asker *a, bool has_majority)
{
    LOCAL_RESULT(answer);
    LOCAL_STR(sql) = mem_printf("ALTER BARRIER %" PRIu32 " RELEASE", a->server_id);
    if (has_majority && !ask_send(a, sql, &answer)) {
        report_warn(
            "cannot tell the cluster of the override: %s\nUntil the guard has done so, an automatic failover could lose commits.",
            a->error);
    }
    for (size_t i = 0; !has_majority && i < a->n; i++) {
        if (ask_send(a, "ALTER NODE SOURCE RELEASED", &answer)) {
            ask_take_next_node(a);
        }
    }
}

bool ask_renew_nodes(struct asker *a, const struct local_server *s, struct guard_memory *memory)
{
    struct node *node = a->r->node;
    LOCAL_BUF(list, NODE_LIST_MAX);
    LOCAL_BUF(next, NODE_LIST_MAX);
    if (!node_list_read(node, &list)) {
        return false;
    }
    node->extra_time = ATTEMPT_S; /* the node waits that long for a silent member */
    bool fetched = node_list_fetch(node, memory->nodes[0] ? memory->nodes : buf_cstr(&list), &next);
    node->extra_time = 0;
    if (fetched && !strcmp(buf_cstr(&list), buf_cstr(&next))) {
        feeder_offer_nodes(memory, "");
    } else if (fetched && ask_use_list(a, buf_cstr(&next))) {
        feeder_offer_nodes(memory, buf_cstr(&next));
        local_file_write(a->r, node->tls.ca, &next, s->user.uid, s->user.gid, 0600);
        run_say(a->r, "The nodes have changed. The gate now knows %zu of them.", a->n);
    }
    return true;
}
