/* known_servers.c: reads and writes what the cluster knows of the database servers.
 *
 * Failure mode: the node runs a different version, and is missing a column or sends an unknown
 * role. That is an error, because an empty value would mean "not replaced" or "has not crashed". */
#include "tools/common/procedure/known_servers.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/policy/checks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct server_status known_server_parse_status(struct row_cursor *in)
{
    struct server_status status = {
        .state = (enum server_state)row_state(in, SERVER_State, SERVER_STATE_NAMES, SERVER_STATES),
        .data = (enum server_data)row_state(in, SERVER_Data, SERVER_DATA_NAMES, SERVER_DATA_STATES),
        .startup = row_is_yes(in, SERVER_Gate) ? STARTUP_GATE : STARTUP_PLAIN,
        .replaced_by = row_number(in, SERVER_Replaced_by)};
    if (row_text(in, SERVER_Verification)[0]) {
        status.match = (enum server_match)row_state(in, SERVER_Verification, SERVER_MATCH_NAMES,
                                                    SERVER_MATCHES);
    }
    return status;
}

static bool known_server_parse(struct run *r, size_t row, struct known_server *k)
{
    struct row_cursor in = {.rows = &r->rows, .row = row};
    *k = (struct known_server){
        .server_id = (uint32_t)row_number(&in, SERVER_Server_id),
        .role = (enum server_role)row_state(&in, SERVER_Role, SERVER_ROLE_NAMES, SERVER_ROLES),
        .status = known_server_parse_status(&in),
        .candidate = row_is_yes(&in, SERVER_Candidate),
        .relaxed = row_is_yes(&in, SERVER_Relaxed),
        .hook_is_pending = row_is_yes(&in, SERVER_Hook_pending),
        .leaving = (enum leave_state)row_state(&in, SERVER_Leaving, LEAVE_STATE_NAMES,
                                               LEAVE_STATES),
        .priority = (uint32_t)row_number(&in, SERVER_Priority),
        .version = (uint32_t)row_number(&in, SERVER_Version),
        .max_user_connections = (uint32_t)row_number(&in, SERVER_Max_user_connections),
        .starts = row_number(&in, SERVER_Starts),
        .checked_start = row_number(&in, SERVER_Checked_start),
        .unfinished = (uint32_t)row_number(&in, SERVER_Unfinished_work),
        .channel = {.is_standard = row_is_yes(&in, SERVER_Channel_standard),
                    .is_stopped = row_is_yes(&in, SERVER_Channel_stopped),
                    .delay = (uint32_t)row_number(&in, SERVER_Channel_delay)},
        .demotion_pending = row_is_yes(&in, SERVER_Demotion_pending)};
    snprintf(k->address, sizeof k->address, "%s", row_text(&in, SERVER_Address));
    snprintf(k->refusal, sizeof k->refusal, "%s", row_text(&in, SERVER_Refusal));
    snprintf(k->accepted, sizeof k->accepted, "%s", row_text(&in, SERVER_Accepted));
    snprintf(k->compared, sizeof k->compared, "%s", row_text(&in, SERVER_Compared));
    snprintf(k->uuid, sizeof k->uuid, "%s", row_text(&in, SERVER_Uuid));
    snprintf(k->differences, sizeof k->differences, "%s", row_text(&in, SERVER_Differences));
    k->differs_harmlessly = row_is_yes(&in, SERVER_Harmless);
    k->has_conclusive_pass = row_is_yes(&in, SERVER_Has_conclusive_pass);
    int health = state_name_find(VOLUME_HEALTH_NAMES, VOLUME_HEALTHS,
                                 row_text(&in, SERVER_Volume_health));
    k->lacks_guard = known_server_has_gate(k) && !row_is_yes(&in, SERVER_Guard_connected);
    k->volumes = health < 0 ? VOLUME_UNTESTED : (enum volume_health)health;
    if (row_text(&in, SERVER_Durability)[0]) {
        k->durability = (enum sync_state)row_state(&in, SERVER_Durability, SYNC_STATE_NAMES,
                                                   SYNC_STATES);
        k->status.is_unsynced = k->durability != SYNC_DURABLE;
    }
    return in.bad ? run_fail_version(r, in.bad) : run_ok(r);
}

bool known_servers_take(struct run *r)
{
    r->asked_servers = true;
    if (!run_ok(r)) {
        return false;
    }
    mem_free(r->servers);
    r->servers = mem_array(r->rows.nrows + 1, sizeof *r->servers);
    for (r->n_servers = 0; r->n_servers < r->rows.nrows; r->n_servers++) {
        known_server_parse(r, r->n_servers, &r->servers[r->n_servers]);
    }
    return run_ok(r);
}

bool known_servers_read(struct run *r)
{
    run_sql(r, "SHOW SERVERS");
    return known_servers_take(r);
}

bool known_servers_read_local(struct run *r)
{
    run_sql(r, "SHOW LOCAL SERVERS");
    return known_servers_take(r);
}

bool known_server_read(struct run *r, uint32_t server_id, struct known_server *k)
{
    return run_sql(r, "SHOW SERVERS %" PRIu32, server_id) && known_server_parse(r, 0, k);
}

bool known_server_read_local(struct run *r, uint32_t server_id, struct known_server *k)
{
    run_sql(r, "SHOW LOCAL SERVERS %" PRIu32, server_id);
    for (size_t row = 0; run_ok(r) && row < r->rows.nrows; row++) {
        if (strtoul(rows_text(&r->rows, row, SERVER_Server_id), nullptr, 10) == server_id) {
            return known_server_parse(r, row, k);
        }
    }
    return run_ok(r);
}

bool known_server_refresh(struct run *r, uint32_t server_id)
{
    struct known_server k;
    if (!known_server_read(r, server_id, &k)) {
        return false;
    }
    for (size_t i = 0; i < known_servers_count(r); i++) {
        if (r->servers[i].server_id == server_id && !strcmp(r->servers[i].address, k.address)) {
            r->servers[i] = k;
        }
    }
    return true;
}

size_t known_servers_count(const struct run *r)
{
    CHECK(!run_ok(r) || r->asked_servers);
    return r->n_servers;
}

struct known_server known_server_find(const struct run *r, uint32_t server_id)
{
    for (size_t i = 0; i < known_servers_count(r); i++) {
        if (r->servers[i].server_id == server_id) {
            return r->servers[i];
        }
    }
    return (struct known_server){.server_id = server_id, .role = SERVER_UNMANAGED};
}

const struct known_server *known_server_with_same_uuid(const struct run *r, const struct server *s)
{
    for (size_t i = 0; s->uuid[0] && i < known_servers_count(r); i++) {
        const struct known_server *k = &r->servers[i];
        if (k->server_id != s->server_id && k->address[0] && strcmp(k->address, s->name) != 0 &&
            !strcmp(k->uuid, s->uuid)) {
            return k;
        }
    }
    return nullptr;
}

bool known_server_check_uuid(struct run *r, const struct server *s)
{
    const struct known_server *twin = known_server_with_same_uuid(r, s);
    if (twin) {
        run_fail(r, ERROR_same_server_uuid, "%s has the same server_uuid as %s.\n%s", s->name,
                 twin->address, CHECK_ROWS[CHECK_server_uuid].remedy);
    }
    return run_ok(r);
}

bool known_server_is_source(struct run *r, const struct known_server *k)
{
    return k->server_id == strtoul(run_status(r, STATUS_source_server_id), nullptr, 10);
}

bool known_server_alter(struct run *r, uint32_t server_id, const char *fmt, ...)
{
    LOCAL_BUF(words, RUN_TEXT_MAX);
    BUF_FORMAT(&words, fmt);
    return r->options.dry_run
               ? run_ok(r)
               : run_sql(r, "ALTER SERVER %" PRIu32 " %s", server_id, buf_cstr(&words));
}

bool known_server_alter_text(struct run *r, uint32_t server_id, const char *words, const char *text)
{
    LOCAL_BUF(literal, RUN_TEXT_MAX);
    sql_literal(&literal, " ", text);
    return known_server_alter(r, server_id, "%s%s", words, buf_cstr(&literal));
}

uint32_t known_server_unfinished(struct run *r, uint32_t server_id)
{
    struct known_server k;
    return known_server_read(r, server_id, &k) ? k.unfinished : 0;
}

bool known_server_store_marks(struct run *r, const struct known_server *old,
                              const struct known_server *k)
{
    const struct {
        const char *name;
        uint32_t old, new;
    } marks[] = {{"unfinished_work", old->unfinished, k->unfinished},
                 {"channel_standard", old->channel.is_standard, k->channel.is_standard},
                 {"channel_stopped", old->channel.is_stopped, k->channel.is_stopped},
                 {"channel_delay", old->channel.delay, k->channel.delay},
                 {"demotion_pending", old->demotion_pending, k->demotion_pending}};
    LOCAL_BUF(words, RUN_TEXT_MAX);
    for (size_t i = 0; i < sizeof marks / sizeof *marks; i++) {
        if (marks[i].new != marks[i].old) {
            buf_printf(&words, "%s %s = %" PRIu32, words.len ? "," : "SET", marks[i].name,
                       marks[i].new);
        }
    }
    return words.len ? known_server_alter(r, k->server_id, "%s", buf_cstr(&words)) : run_ok(r);
}

bool known_server_mark(struct run *r, uint32_t server_id, uint32_t set, uint32_t clear)
{
    struct known_server old = {};
    known_server_read(r, server_id, &old);
    struct known_server k = old;
    k.unfinished = (k.unfinished & ~clear) | set;
    return known_server_store_marks(r, &old, &k);
}

bool known_server_note_demotion(struct run *r, uint32_t server_id, bool is_pending)
{
    struct known_server old = {};
    known_server_read(r, server_id, &old);
    struct known_server k = old;
    k.demotion_pending = is_pending;
    return known_server_store_marks(r, &old, &k);
}

bool known_server_has_bypassed_gate(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    /* A gate may have been installed on the running server. Only a later start has to pass it. */
    return known_server_has_gate(&k) &&
           (k.checked_start ? server_start_time(r, s) != k.checked_start : k.starts) &&
           !server_has_passed_gate(r, s);
}

void known_server_check_gate(struct run *r, struct server *s)
{
    if (known_server_has_bypassed_gate(r, s)) {
        known_server_alter(r, s->server_id, "GATE OFF");
    }
}

bool known_server_skips_syncs(struct run *r, struct server *s)
{
    static const char sql[] = "SELECT @@innodb_flush_log_at_trx_commit IN (%s)";
    struct known_server k;
    /* The second query is needed because the gate may have restored the syncs since the first. */
    return value_is_yes(server_value(r, s, sql, "0, 2")) &&
           known_server_read(r, s->server_id, &k) &&
           value_is_yes(server_value(r, s, sql, k.durability == SYNC_DURABLE ? "0, 2" : "0"));
}

bool known_server_checked(struct run *r, struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    uint64_t started = server_start_time(r, s);
    bool relaxed = known_server_skips_syncs(r, s);
    if (!k.address[0]) {
        known_server_alter_text(r, s->server_id, "SET address =", s->name);
    }
    /* The server that had the UUID first keeps it, so only the copy is refused. */
    if (strcmp(k.uuid, s->uuid) != 0 && !known_server_with_same_uuid(r, s)) {
        known_server_alter_text(r, s->server_id, "SET uuid =", s->uuid);
    }
    if (k.relaxed != relaxed || k.version != s->dialect.version) {
        known_server_alter(r, s->server_id, "SET relaxed = %d, version = %u", relaxed,
                           s->dialect.version);
    }
    if (k.checked_start != started || k.status.data == DATA_CRASHED) {
        known_server_check_gate(r, s);
        known_server_alter(r, s->server_id, "CHECKED %" PRIu64 " AFTER %" PRIu64, started,
                           k.starts);
    }
    return run_ok(r);
}

void known_candidates_each(struct run *r, struct server_list named,
                           void (*visit)(struct run *r, const char *address, void *arg), void *arg)
{
    for (size_t i = 0; i < named.n && run_ok(r); i++) {
        visit(r, named.addresses[i], arg);
    }
    for (size_t i = 0; !named.n && i < known_servers_count(r) && run_ok(r); i++) {
        struct known_server k = r->servers[i]; /* visit() may read the list again */
        if (k.candidate && k.address[0] && !known_server_is_source(r, &k)) {
            visit(r, k.address, arg);
        }
    }
}

bool known_server_suspect(struct run *r, uint32_t server_id)
{
    return known_server_alter(r, server_id, "SET filtered = 1");
}

bool known_server_compared(struct run *r, uint32_t server_id)
{
    return known_server_alter(r, server_id, "SET filtered = 0");
}

enum mode known_servers_protected_mode(struct run *r, uint32_t source_id)
{
    bool was_managed = !strcmp(run_setting(r, "failover"), "auto") &&
                       !strcmp(run_setting(r, "give_up_after"), "0") &&
                       run_status_is_yes(r, STATUS_failover_account);
    return was_managed && known_server_find(r, source_id).status.startup == STARTUP_GATE
               ? MODE_MANAGED
               : MODE_PROTECTED;
}

/* Goes by the address, because the server may be gone for good. */
const struct known_server *known_server_at(struct run *r, const char *address)
{
    struct env_addr addr;
    char name[SERVER_NAME_SIZE] = "";
    if (!env_addr_parse(address, SERVER_PORT, &addr, nullptr)) {
        env_addr_format(&addr, name, sizeof name);
    }
    for (size_t i = 0; name[0] && i < known_servers_count(r); i++) {
        if (!strcmp(r->servers[i].address, name)) {
            return &r->servers[i];
        }
    }
    run_fail(r, ERROR_unknown_server,
             "unknown server %s; holdfast server list shows the known ones", address);
    return nullptr;
}
