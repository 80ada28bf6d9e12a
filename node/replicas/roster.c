/* roster.c: keeps the connections and the last observed state of each replica.
 *
 * This file also reads the statement with which `holdfast replica watch` reports.
 *
 * Failure mode: the reports stop, because that program has exited or finds no leader. The last one
 * remains valid for SIGHTING_VALID_TIME. After that the server's state is unknown. */
#include "node/replicas/roster.h"

#include "node/replicas/handlers.h"
#include "node/replicas/roster_impl.h"
#include "protocol/admin/replica_user.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <stdlib.h>

/* longer than an election, during which nothing is reported */
constexpr struct duration SIGHTING_VALID_TIME = SECONDS(10);

/* ---- absences ---- */

/* A stranded replica does not count, because its node is the cause. */
static bool roster_is_absent(const struct control *control, uint32_t server_id)
{
    const struct state *state = cluster_state(control->cluster);
    const struct table *t = control->roster->connections;
    char user[32];
    for (size_t row = 0; row < roster_connections(control); row++) {
        if (connection_number(t, row, AT_LOCAL_REPLICA_Server_id) == server_id &&
            !connection_is(t, row, REPLICA_IS_GONE)) {
            return false;
        }
    }
    snprintf(user, sizeof user, REPLICA_USER_FORMAT, server_id);
    return servers_status(state, server_id).state == STATE_REPLICA && state_user(state, user, "%");
}

struct duration roster_absent_for(const struct control *control, uint32_t server_id)
{
    for (size_t i = 0; i < control->roster->n_absences; i++) {
        if (control->roster->absences[i].server_id == server_id) {
            return env_since(control->loop, control->roster->absences[i].since);
        }
    }
    return DURATION_ZERO;
}

static void roster_renew_absences(struct control *control)
{
    struct absence *list = nullptr;
    size_t n = 0;
    const struct record_server *s;
    for (size_t at = 0; (s = roster_next_replica(control, &at));) {
        if (roster_is_absent(control, s->server_id)) {
            list = mem_grow(list, n + 1, sizeof *list);
            list[n++] = (struct absence){
                s->server_id,
                time_sub(env_now(control->loop), roster_absent_for(control, s->server_id))};
        }
    }
    mem_free(control->roster->absences);
    control->roster->absences = list;
    control->roster->n_absences = n;
}

/* ---- the addresses of the nodes ---- */

static struct record stored_node(const struct control *control, uint64_t id)
{
    struct record key = {.kind = RECORD_NODE, .node.id = id};
    const struct record *found = records_find(&cluster_state(control->cluster)->records, &key);
    return found ? *found : key;
}

static void node_address_was_stored(void *arg, int status)
{
    struct control *control = arg;
    (void)status; /* after a failure the address still differs, so it is proposed again */
    control->roster->proposing = false;
}

void roster_store_addresses(struct control *control)
{
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    size_t n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX);
    bool may = cluster_leading(control->cluster) && !control->roster->proposing &&
               cluster_state(control->cluster)->has_source;
    for (size_t i = 0; may && i < n; i++) {
        struct record r = stored_node(control, infos[i].id);
        if (infos[i].up && infos[i].serves_at[0] && strcmp(infos[i].serves_at, r.node.address)) {
            memcpy(r.node.former, r.node.address, sizeof r.node.former);
            snprintf(r.node.address, sizeof r.node.address, "%s", infos[i].serves_at);
            control->roster->proposing = true;
            cluster_propose_record(control->cluster, &r, node_address_was_stored, control);
        }
    }
}

/* ---- start, renewal and end ---- */

struct roster *roster_new(void)
{
    return mem_new(sizeof(struct roster));
}

void roster_renew(struct control *control)
{
    replicas_renew(control);
    roster_renew_absences(control);
}

void roster_close(struct roster *roster)
{
    table_free(roster->connections);
    mem_free(roster->sightings);
    mem_free(roster->absences);
    roster->absences = nullptr;
    roster->n_absences = 0;
    roster->connections = nullptr;
    roster->sightings = nullptr;
    roster->n_sightings = 0;
}

/* ---- connections ---- */

const struct table *roster_table(const struct control *control)
{
    return control->roster->connections;
}

size_t roster_connections(const struct control *control)
{
    return control->roster->connections ? table_rows(control->roster->connections) : 0;
}

uint64_t connection_number(const struct table *connections, size_t row, size_t column)
{
    return strtoull(table_cell_text(connections, row, column), nullptr, 10);
}

bool connection_is(const struct table *connections, size_t row, enum replica_status status)
{
    return !strcmp(table_cell_text(connections, row, AT_LOCAL_REPLICA_State),
                   REPLICA_STATUS_NAMES[status]);
}

void connection_host(const struct table *connections, size_t row, char host[MEMBER_ADDRESS_SIZE])
{
    const char *reported = table_cell_text(connections, row, AT_LOCAL_REPLICA_Host),
               *peer = table_cell_text(connections, row, AT_LOCAL_REPLICA_Address),
               *port = strrchr(peer, ':');
    if (reported[0] || !port) {
        snprintf(host, MEMBER_ADDRESS_SIZE, "%s", reported[0] ? reported : peer);
    } else {
        snprintf(host, MEMBER_ADDRESS_SIZE, "%.*s", (int)(port - peer), peer);
    }
}

/* ---- sightings ---- */

const struct record_server *roster_next_replica(const struct control *control, size_t *at)
{
    const struct state *state = cluster_state(control->cluster);
    const struct record_server *s;
    do {
        s = servers_next(state, at);
    } while (s && (!s->address[0] || s->server_id == servers_source_id(state)));
    return s;
}

static size_t roster_sighting_at(const struct roster *roster, uint32_t server_id)
{
    size_t i = 0;
    while (i < roster->n_sightings && roster->sightings[i].server_id != server_id) {
        i++;
    }
    return i;
}

const struct sighting *roster_sighting(const struct control *control, uint32_t server_id)
{
    static const struct sighting unknown = {.state = REPLICATION_UNKNOWN};
    const struct roster *roster = control->roster;
    size_t i = roster_sighting_at(roster, server_id);
    return i < roster->n_sightings &&
                   time_lt(env_since(control->loop, roster->sightings[i].at), SIGHTING_VALID_TIME)
               ? &roster->sightings[i]
               : &unknown;
}

const char *roster_ip(const struct control *control, const struct record_server *server)
{
    const struct roster *roster = control->roster;
    size_t i = roster_sighting_at(roster, server->server_id);
    return i < roster->n_sightings && roster->sightings[i].starts == server->starts
               ? roster->sightings[i].ip
               : "";
}

static void read_sighting(struct sql_call *call, struct sighting *s)
{
    const char *name = sql_take_string(call);
    int state = state_name_find(REPLICATION_STATE_NAMES, REPLICATION_STATES, name);
    if (name && state < 0) {
        sql_fail(call, ERROR_invalid_argument, "unknown state '%.64s'", name);
    }
    s->state = state < 0 ? REPLICATION_UNKNOWN : (enum replication_state)state;
    if (sql_take_word(call, "LAG")) {
        s->lag_is_exact = !sql_match(call, "AT LEAST");
        s->has_lag = sql_read_number(call, &s->lag);
    }
    if (sql_take_word(call, "DELAY")) {
        sql_read_number(call, &s->delay);
    }
    if (sql_take_word(call, "VERSION")) {
        sql_read_number(call, &s->version);
    }
    if (sql_take_word(call, "FROM")) {
        sql_read_text(call, "FROM", s->upstream, sizeof s->upstream);
    }
    if (sql_take_word(call, "ERROR")) {
        const char *error = sql_take_string(call); /* a long one is cut, and not lost */
        snprintf(s->error, sizeof s->error, "%s", error ? error : "");
    }
    if (sql_take_word(call, "AT")) {
        sql_read_text(call, "AT", s->ip, sizeof s->ip);
    }
}

/* The lag of a server that applies nothing grows exactly as fast as the time. */
static void carry_over(const struct sighting *last, struct sighting *s)
{
    constexpr struct duration ROUNDING_TIME = SECONDS(2);
    struct duration lag_if_stuck = time_add(SECONDS(last->advanced_lag),
                                            duration_whole_s(time_diff(s->at, last->advanced_at)));
    if (!s->ip[0]) {
        memcpy(s->ip, last->ip, sizeof s->ip);
        s->starts = last->starts;
    }
    if (s->has_lag && s->lag && time_ge(time_add(SECONDS(s->lag), ROUNDING_TIME), lag_if_stuck)) {
        s->advanced_at = last->advanced_at;
        s->advanced_lag = last->advanced_lag;
    }
}

void sql_report_replica(struct sql_call *call)
{
    struct roster *roster = call->control->roster;
    struct sighting s = {.at = env_now(call->control->loop)};
    uint64_t id = 0;
    sql_read_number(call, &id);
    read_sighting(call, &s);
    if (!sql_expect_end(call)) {
        return;
    }
    s.server_id = (uint32_t)id;
    struct record_server server = servers_get(cluster_state(call->control->cluster), s.server_id);
    if (id != s.server_id || !server.address[0]) {
        sql_fail(call, ERROR_unknown_server, "unknown server %llu; see holdfast server list",
                 (unsigned long long)id);
        return;
    }
    size_t i = roster_sighting_at(roster, s.server_id);
    s.starts = server.starts;
    /* If this server becomes the source, the link must find it without a name server. */
    struct env_addr name;
    if (s.ip[0] && !env_addr_parse(server.address, 0, &name, nullptr)) {
        env_note_host(call->control->loop, &name, s.ip);
    }
    s.advanced_at = s.at;
    s.advanced_lag = s.lag;
    if (i == roster->n_sightings) {
        roster->sightings = mem_grow(roster->sightings, ++roster->n_sightings, sizeof s);
    } else {
        carry_over(&roster->sightings[i], &s);
    }
    roster->sightings[i] = s;
    reply_ok(call->reply);
}
