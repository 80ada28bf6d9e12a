/* cmd_server_list.c: `holdfast server list`: every database server, and every other reader.
 *
 * Happy path: four answers are joined into one line for each server. The leader has the stored
 * records. The node that was asked has the connections, the lag and the alarms.
 *
 * Failure mode: no leader answers. The records are then those that the node has, which may be out
 * of date, and the output says so. */
#include "tools/cli/cli.h"

#include "protocol/admin/problem_kinds.h"
#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/common/client/grid.h"
#include "tools/common/client/topology.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/procedure/known_servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define NO_ROW SIZE_MAX
#define READER_ROLE "reader" /* the role of a replica or a client of which there is no record */

struct server_line {
    const char *server_id, *address, *role;
    size_t record, connection; /* rows of the answers, or NO_ROW */
    const struct topology_item *item;
};

struct server_listing {
    struct result records, connections, alarms;
    struct topology topology;
    bool is_confirmed; /* a majority has confirmed the records */
    struct server_line *lines;
    size_t n;
};

/* These return NULL if the line has no such row. */
#define RECORD(column) \
    (line->record == NO_ROW ? nullptr : rows_value(&l->records, line->record, column))
#define CONNECTION(column) \
    (line->connection == NO_ROW ? nullptr : rows_value(&l->connections, line->connection, column))

static const struct topology_item NOT_OBSERVED = {.version = "",
                                                  .upstream = "",
                                                  .error = "",
                                                  .verify_percent = "",
                                                  .replication = REPLICATION_UNKNOWN};

/* ---- joining the answers ---- */

[[nodiscard]] static int listing_read(struct cli *cli, struct server_listing *l)
{
    LOCAL_RESULT(status);
    const char *leader;
    int rv = cli_read_status(cli, STATUS_leader_id, &status, &leader);
    l->is_confirmed = !rv && strcmp(leader, "0") != 0 &&
                      !node_try(&cli->node, "SHOW SERVERS", &l->records);
    if (!rv && !l->is_confirmed) {
        rv = node_query(&cli->node, "SHOW LOCAL SERVERS", &l->records);
    }
    /* This statement renews the node's list of connections, which SHOW TOPOLOGY then uses. */
    rv = rv ? rv : node_query(&cli->node, "SHOW CLUSTER REPLICAS", &l->connections);
    rv = rv ? rv : topology_read(&cli->node, &l->topology);
    return rv ? rv : node_query(&cli->node, "SHOW ALARMS", &l->alarms);
}

static void listing_free(struct server_listing *l)
{
    result_free(&l->records);
    result_free(&l->connections);
    result_free(&l->alarms);
    topology_free(&l->topology);
    mem_free(l->lines);
}

static struct server_line *listing_add(struct server_listing *l, const char *server_id,
                                       const char *address, const char *role)
{
    struct server_line *line = &l->lines[l->n++];
    *line = (struct server_line){server_id, address, role, NO_ROW, NO_ROW, &NOT_OBSERVED};
    return line;
}

/* Several readers may use one server_id. Only one connection belongs to the recorded server, and a
 * live one is preferred. */
static size_t listing_find_connection(const struct server_listing *l, const char *server_id)
{
    size_t found = NO_ROW;
    for (size_t row = 0; row < l->connections.nrows; row++) {
        if (!strcmp(rows_text(&l->connections, row, REPLICA_Server_id), server_id) &&
            (found == NO_ROW ||
             replica_status_is_connected(rows_text(&l->connections, row, REPLICA_State)))) {
            found = row;
        }
    }
    return found;
}

static void listing_add_servers(struct server_listing *l)
{
    for (size_t row = 0; row < l->records.nrows; row++) {
        struct server_line *line = listing_add(l, rows_text(&l->records, row, SERVER_Server_id),
                                               rows_text(&l->records, row, SERVER_Address),
                                               rows_text(&l->records, row, SERVER_Role));
        line->record = row;
        line->connection = listing_find_connection(l, line->server_id);
    }
    size_t recorded = l->n;
    for (size_t row = 0; row < l->topology.n; row++) {
        const struct topology_item *item = &l->topology.items[row];
        const char *id = rows_text(&l->topology.rows, row, TOPOLOGY_Id);
        size_t i = 0;
        while (i < recorded && strcmp(l->lines[i].server_id, id) != 0) {
            i++;
        }
        if (i == recorded && item->kind == TOPOLOGY_SOURCE) { /* as in copy mode */
            listing_add(l, id, item->address, item->role)->item = item;
        } else if (i < recorded && (item->kind == TOPOLOGY_SOURCE || item->known)) {
            l->lines[i].item = item;
        }
    }
}

static void listing_add_readers(struct server_listing *l)
{
    size_t servers = l->n;
    for (size_t row = 0; row < l->connections.nrows; row++) {
        size_t i = 0;
        while (i < servers && l->lines[i].connection != row) {
            i++;
        }
        if (i == servers) {
            listing_add(l, rows_text(&l->connections, row, REPLICA_Server_id),
                        rows_text(&l->connections, row, REPLICA_Address), READER_ROLE)
                ->connection = row;
        }
    }
}

/* Returns the address of the errant replica that an alarm names. NULL: the alarm is of another
 * kind, or it was acknowledged. */
static const char *listing_errant_address(const struct server_listing *l, size_t alarm)
{
    bool is_errant = problem_kind_find(rows_text(&l->alarms, alarm, ALARM_Kind)) ==
                     &PROBLEM_KIND_ROWS[PROBLEM_errant_replica];
    return is_errant && !value_is_yes(rows_value(&l->alarms, alarm, ALARM_Acknowledged))
               ? rows_value(&l->alarms, alarm, ALARM_Source)
               : nullptr;
}

/* A node may refuse an errant replica, so an alarm can be the only trace of it. */
static void listing_add_errant(struct server_listing *l)
{
    for (size_t alarm = 0; alarm < l->alarms.nrows; alarm++) {
        const char *address = listing_errant_address(l, alarm);
        size_t i = 0;
        while (address && i < l->n && strcmp(l->lines[i].address, address) != 0) {
            i++;
        }
        if (address && i == l->n) {
            listing_add(l, "", address, READER_ROLE);
        }
    }
}

/* Returns the node that the server reads from; 0: none. */
static uint64_t listing_node(const struct server_listing *l, const struct server_line *line)
{
    uint64_t node = line->item->node;
    if (!line->item->known && CONNECTION(REPLICA_Node) &&
        !units_parse_number(CONNECTION(REPLICA_Node), &node)) {
        return 0;
    }
    return node;
}

/* ---- JSON ---- */

static const char *unless_empty(const char *text)
{
    return text && text[0] ? text : nullptr;
}

static void listing_json_record(struct json *j, const struct server_listing *l,
                                const struct server_line *line)
{
    json_str(j, "state", RECORD(SERVER_State));
    json_str(j, "data", RECORD(SERVER_Data));
    json_str(j, "durability", sync_state_shown(RECORD(SERVER_Durability)));
    json_bool(j, "candidate", value_is_yes(RECORD(SERVER_Candidate)));
    json_number(j, "priority", RECORD(SERVER_Priority));
    json_bool(j, "gate", value_is_yes(RECORD(SERVER_Gate)));
    if (RECORD(SERVER_Guard_connected)) {
        json_bool(j, "guard_connected", value_is_yes(RECORD(SERVER_Guard_connected)));
    } else {
        json_str(j, "guard_connected", nullptr);
    }
    json_str(j, "volume_health", RECORD(SERVER_Volume_health));
    json_str(j, "volume", unless_empty(RECORD(SERVER_Volume)));
    json_bool(j, "filtered", value_is_yes(RECORD(SERVER_Filtered)));
    json_str(j, "refusal", unless_empty(RECORD(SERVER_Refusal)));
    json_str(j, "verification", RECORD(SERVER_Verification));
    json_number(j, "verified_seconds_ago", RECORD(SERVER_Verified_seconds_ago));
    json_str(j, "differences", unless_empty(RECORD(SERVER_Differences)));
}

static void listing_json_errant(struct json *j, const struct server_listing *l, const char *address)
{
    json_open(j, "errant", '[');
    for (size_t i = 0; i < l->alarms.nrows; i++) {
        const char *named = listing_errant_address(l, i);
        if (named && !strcmp(named, address)) {
            json_open(j, nullptr, '{');
            json_str(j, "gtids", rows_value(&l->alarms, i, ALARM_From_gtid));
            json_str(j, "since", rows_value(&l->alarms, i, ALARM_Since));
            json_str(j, "text", rows_value(&l->alarms, i, ALARM_Text));
            json_number(j, "alarm", rows_value(&l->alarms, i, ALARM_Id));
            json_close(j, '}');
        }
    }
    json_close(j, ']');
}

static void listing_put_json(struct buf *out, const struct server_listing *l)
{
    struct json j = json_begin(out, '[');
    for (const struct server_line *line = l->lines; line < l->lines + l->n; line++) {
        uint64_t node = listing_node(l, line);
        json_open(&j, nullptr, '{');
        json_number(&j, "server_id", line->server_id);
        json_str(&j, "address", line->address);
        json_str(&j, "role", line->role);
        json_str(&j, "version", unless_empty(line->item->version));
        json_bool(&j, "confirmed", l->is_confirmed);
        listing_json_record(&j, l, line);
        topology_json_number(&j, "node_id", node, node);
        topology_json_replication(&j, line->item);
        if (line->connection == NO_ROW) {
            json_str(&j, "connection", nullptr);
        } else {
            json_row(&j, "connection", &l->connections, line->connection);
        }
        listing_json_errant(&j, l, line->address);
        json_close(&j, '}');
    }
    json_end(&j, ']');
}

/* ---- text ---- */

static void listing_describe(const struct server_listing *l, const struct server_line *line,
                             struct grid *grid)
{
    const struct topology_item *item = line->item;
    const char *stored = RECORD(SERVER_State) ? RECORD(SERVER_State) : "",
               *connection = CONNECTION(REPLICA_State) ? CONNECTION(REPLICA_State) : "";
    bool is_source = item->kind == TOPOLOGY_SOURCE && item != &NOT_OBSERVED,
         is_recorded = line->record != NO_ROW;
    uint64_t node = listing_node(l, line), unsent;
    if (line->address[0]) {
        grid_add(grid, line->address);
    } else {
        grid_printf(grid, "server_id %s", line->server_id);
    }
    grid_add(grid, is_source ? "source"
                   : is_recorded
                       ? topology_role_word(stored, value_is_yes(RECORD(SERVER_Candidate)))
                       : line->role);
    grid_add(grid, !is_source ? topology_state_word(stored, item->replication, connection)
                   : strcmp(stored, SERVER_STATE_NAMES[STATE_SOURCE]) ? stored
                                                                      : "");
    grid_printf(grid, "%.0" PRIu64, node); /* 0 prints nothing */
    if (item->has_lag) {
        grid_printf(grid, "%s%" PRIu64 " s", item->lag_is_exact ? "" : ">= ", item->lag);
    } else {
        grid_add(grid, is_source ? "" : "unknown");
    }
    bool has_unsent = CONNECTION(REPLICA_Unsent_bytes) &&
                      units_parse_number(CONNECTION(REPLICA_Unsent_bytes), &unsent);
    grid_add(grid, has_unsent ? units_size_text(unsent).text : "");
    grid_add(grid, RECORD(SERVER_Data));
    grid_add(grid, RECORD(SERVER_Gate));
    grid_add(grid, line->server_id);
    /* The cluster names the account of a recorded server itself, so that would only be another
     * name. */
    grid_add(grid, is_recorded ? "" : CONNECTION(REPLICA_Account));
}

static void listing_put_table(struct buf *b, const struct server_listing *l)
{
    static const char *const titles[] = {"address", "role", "state", "node", "lag",
                                         "unsent",  "data", "gate",  "id",   "account"};
    LOCAL_GRID(grid, titles);
    for (size_t i = 0; i < l->n; i++) {
        listing_describe(l, &l->lines[i], &grid);
    }
    grid_print(b, &grid, 0);
}

/* Appends the facts that only some servers have. */
static void listing_put_notes(struct buf *b, const struct server_listing *l,
                              const struct server_line *line)
{
    LOCAL_STR(name) = line->address[0] ? mem_str(line->address)
                                       : mem_printf("server_id %s", line->server_id);
    const char *differences = unless_empty(RECORD(SERVER_Differences));
    const struct topology_item *item = line->item;
    if (unless_empty(RECORD(SERVER_Refusal))) {
        grid_put_note(b, 0, "%s is refused: %s", name, RECORD(SERVER_Refusal));
    }
    if (l->is_confirmed && value_is_yes(RECORD(SERVER_Gate)) &&
        !value_is_yes(RECORD(SERVER_Guard_connected))) {
        grid_put_note(b, 0, "The guard of %s is not connected to the leader.", name);
    }
    if (unless_empty(RECORD(SERVER_Volume))) {
        grid_put_note(b, 0, "The %s volume of %s is %s.", RECORD(SERVER_Volume), name,
                      RECORD(SERVER_Volume_health));
    }
    if (item->error[0]) {
        grid_put_note(b, 0, "%s: %s", name, item->error);
    }
    if (!item->node && item->upstream[0]) {
        grid_put_note(b, 0, "%s reads from %s.", name, item->upstream);
    }
    if (item->delay) {
        grid_put_note(b, 0, "%s is intentionally delayed by %" PRIu64 " s.", name, item->delay);
    }
    const char *priority = RECORD(SERVER_Priority);
    if (priority && strcmp(priority, "0") != 0) {
        grid_put_note(b, 0, "%s has priority %s.", name, priority);
    }
    if (differences || unless_empty(RECORD(SERVER_Verified_seconds_ago))) {
        char verified[40];
        topology_describe_verification(&l->records, line->record, verified, sizeof verified);
        grid_put_note(b, 0, "%s: %s%s%s%s.", name, differences ? "" : "fully verified ", verified,
                      differences ? " in " : "", differences ? differences : "");
    }
    int durability = state_name_find(SYNC_STATE_NAMES, SYNC_STATES,
                                     rows_text(&l->records, line->record, SERVER_Durability));
    if (durability > SYNC_DURABLE) {
        grid_put_note(b, 0, "%s %s.", name,
                      durability == SYNC_RELAXED ? "is relaxed: only the nodes sync its commits"
                                                 : "has lost its unsynced writes");
    }
    if (value_is_yes(RECORD(SERVER_Filtered))) {
        grid_put_note(b, 0, "%s cannot become the source: " KNOWN_SERVER_FILTERED ".", name);
    }
}

static void listing_put_text(struct buf *b, const struct server_listing *l)
{
    if (!l->n) {
        buf_str(b, "The cluster has no known servers. Begin with: holdfast source protect HOST\n");
        return;
    }
    listing_put_table(b, l);
    for (size_t i = 0; i < l->n && l->lines[i].record != NO_ROW; i++) {
        listing_put_notes(b, l, &l->lines[i]);
    }
    for (size_t i = 0; i < l->alarms.nrows; i++) {
        const char *address = listing_errant_address(l, i);
        if (address) {
            grid_put_note(b, 0, "Errant replica %s: %s", address,
                          rows_text(&l->alarms, i, ALARM_Text));
        }
    }
}

[[nodiscard]] int cmd_server_list(struct cli *cli)
{
    if (cli->options.server_list.dsn_table || cli->options.server_list.hosts) {
        return cli_list_replica_hosts(cli);
    }
    __attribute__((cleanup(listing_free))) struct server_listing l = {
        .records = rows_new(), .connections = rows_new(), .alarms = rows_new()};
    int rv = listing_read(cli, &l);
    if (rv) {
        return rv;
    }
    if (!l.is_confirmed) {
        report_warn("no leader answers, so the roles and states may be out of date");
    }
    l.lines = mem_array(l.records.nrows + l.topology.n + l.connections.nrows + l.alarms.nrows + 1,
                        sizeof *l.lines);
    listing_add_servers(&l);
    listing_add_readers(&l);
    listing_add_errant(&l);
    (cli->json ? listing_put_json : listing_put_text)(&cli->out, &l);
    return OUTCOME_OK;
}
