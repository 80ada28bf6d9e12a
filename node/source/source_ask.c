/* source_ask.c: the queries between the login and the dump. They are those that a replica of the
 * source's flavour sends, and some more. One table holds them, one row each.
 *
 * Happy path: the text of a row is sent, and take_fact stores what the answer says about the
 * source. After the last row the dump is requested.
 *
 * Failure modes: an error from the server ends the connection with the server's text, unless the
 * row says that this error means "no". */
#include "node/source/source_impl.h"
#include "node/source/login_policy.h"
#include "node/source/source_variables.h"
#include "protocol/dialect/dialect.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/mutation.h"
#include "protocol/policy/setting_checks.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_SAME_SERVER_ID \
    "the source has the same server_id %u as the cluster. Change one of them (holdfast setting set cluster_server_id=N), then run: holdfast source start"
#define MSG_BINLOG_IN_ENGINE \
    "it keeps its binlog in a storage engine (binlog_storage_engine), where it has no file positions, and commits cannot wait for ACKs. Remove binlog_storage_engine from its configuration and restart it, then run: holdfast source start"
#define MSG_FILE_TOO_LARGE \
    "%s is larger than 4 GiB, and MariaDB cannot send a binlog from a position beyond that; run FLUSH BINARY LOGS on the source, and set max_binlog_size below 4 GiB"
#define MSG_EARLIER_FILES_NOT_LISTED \
    "it did not list the binlog files before %s, which may have transactions that the cluster is missing; grant the cluster's account there REPLICATION CLIENT for SHOW BINARY LOGS"
/* clang-format on */

constexpr int FOR_MYSQL = 1;
constexpr int FOR_MARIADB = 2;
constexpr int FOR_BOTH = 3;
constexpr int ANY_ERROR = 0xffff;

/* A fact about the source that an answer gives. Its value goes into struct source_peer. */
enum source_fact {
    NO_FACT, /* the answer does not matter */
    CLOCK,
    IS_MARIADB,
    SERVER_ID,
    SERVER_UUID,
    NODE_SOURCE,
    CHECKSUM,
    ENCRYPTED,
    BINLOG_ENGINE,
    BASE_NAME,
    CURRENT_FILE,
    CONNECTIONS_MAX,
    CONNECTIONS,
    BINARY_LOGS,
    SEMI_SYNC,
    START_FILE,
    GTID_MODE,
    EXECUTED_GTIDS,
    OWNED_GTIDS,
    PURGED_GTIDS,
    UNLOGGED_GTIDS,
    REPLICA_POSITION,
    APPLIED_STARTS,
    UPSTREAM_STARTS,
    LOG_SLAVE_UPDATES,
    READ_ONLY
};

struct source_query {
    unsigned flavours;
    const char *text; /* NULL: `build` makes the text */
    void (*build)(struct source *s, struct buf *sql);
    bool (*needed)(const struct source *s); /* NULL: the query is always sent */
    enum source_fact fact;
    /* this error number (ANY_ERROR: each one) means "no", and the next query follows */
    uint16_t tolerated;
};

static const char *first_row_value(const struct source *s, size_t column)
{
    const char *v = result_value(&s->result, 0, column, nullptr);
    return v ? v : "";
}

/* SHOW BINARY LOGS tells how far behind we are. It is only sent if that may be far.
 *
 * MariaDB cannot answer it while a commit waits for an ACK, because that commit holds a lock which
 * the statement needs. Perhaps the commit waits for our ACK. So the source gets only one second to
 * answer. After that the next connection leaves the statement out and registers for semi-sync at
 * once. Commits then wait until we have caught up, but they are waiting already. MySQL does the
 * same while a rotation of its binlog waits for a commit. */
static bool may_be_far_behind(const struct source *s)
{
    uint32_t newest = cluster_state(s->cluster)->last_timestamp;
    /* event timestamps are the source's, so compare them with the source's clock */
    uint64_t now = s->peer.clock ? s->peer.clock : wall_time_s(env_wall(s->loop));
    bool old = s->was_far_behind || newest + (uint64_t)duration_s(SOURCE_RECENT_TIME) < now ||
               source_newest_file_is_torn(s) || source_is_another(s);
    return s->short_dump == SHORT_DUMP_NONE && !s->skip_logs && old;
}

/* The size of a file in SHOW BINARY LOGS, as a position. For an encrypted file MySQL adds the size
 * of a header, which positions do not count. */
static uint64_t binlog_size(const struct result *r, size_t row)
{
    constexpr int ENCRYPTED_HEAD = 512;
    const char *text = result_value(r, row, 1, nullptr),
               *encrypted = r->ncols > 2 ? result_value(r, row, 2, nullptr) : nullptr;
    uint64_t size = text ? strtoull(text, nullptr, 10) : 0;
    return encrypted && !strcasecmp(encrypted, "Yes") && size > ENCRYPTED_HEAD
               ? size - ENCRYPTED_HEAD
               : size;
}

/* The source has named the file in which our dump should begin (SHORT_DUMP_FIND). Must the files
 * before it be searched as well?
 *
 * A MySQL server chooses that file by the GTID sets at the heads of its files. The head of a file
 * may lack the last transactions of the file before it, for example a commit that still waits for
 * an ACK. If we lack that transaction, a dump that begins after it would skip it and acknowledge
 * it. Holdfast nodes choose the file by the transactions that they really have, so they need no
 * search. */
static bool must_short_dump_before(const struct source *s)
{
    return s->found_file[0] && !s->found_is_final && !s->peer.node_era &&
           s->peer.origin.flavour == FLAVOUR_MYSQL;
}

/* A statement that we give up keeps its connection until the commits have their ACK. If that is the
 * source's reserve, there would be no next connection, and so no ACK. */
static bool must_ask_connections(const struct source *s)
{
    return may_be_far_behind(s) && !s->peer.node_era && !must_short_dump_before(s);
}

/* Uses this connection for SHORT_DUMP_BEFORE, which searches the files before row `found` of SHOW
 * BINARY LOGS for transactions that we lack. Chooses the file in which that search begins. The next
 * connection makes the real dump. */
static void choose_before_file(struct source *s, size_t found)
{
    /* Go back file by file until the files have this many bytes together, or no older file is
     * left. */
    constexpr int LOOK_BYTES = 16 << 20;
    uint64_t bytes = 0;
    size_t row = found;
    while (row > 0 && bytes < LOOK_BYTES) {
        bytes += binlog_size(&s->result, --row);
    }
    const char *name = result_value(&s->result, row, 0, nullptr);
    s->found_is_final = row == found || MUTATED(LOOK_BEFORE); /* there is no file before it */
    if (!s->found_is_final && name) {
        snprintf(s->peer.before_file, sizeof s->peer.before_file, "%s", name);
        source_set_short_dump(s, SHORT_DUMP_BEFORE);
    }
}

/* Takes the answer of SHOW BINARY LOGS: how many bytes does the source have after our end, or after
 * the place where we will begin? */
static void take_binary_logs(struct source *s)
{
    const struct state_file *file = state_file(cluster_state(s->cluster));
    bool is_another_server = source_is_another(s),
         counting = !file || (s->successor[0] && !is_another_server), next = false;
    const char *from = is_another_server ? s->found_file : file ? file->name : "";
    uint64_t held = is_another_server || !file ? 0 : file->size;
    for (size_t row = 0; row < s->result.nrows; row++) {
        const char *name = result_value(&s->result, row, 0, nullptr);
        uint64_t size = binlog_size(&s->result, row);
        if (!name) {
            continue;
        }
        if (must_short_dump_before(s) && !strcmp(name, s->found_file)) {
            choose_before_file(s, row);
        }
        if (next) {
            snprintf(s->peer.next_file, sizeof s->peer.next_file, "%s", name);
            next = false;
        }
        if (counting) {
            s->peer.behind += size;
        } else if (!strcmp(name, from)) {
            counting = next = true;
            s->peer.behind += size > held ? size - held : 0;
        }
        snprintf(s->peer.end_file, sizeof s->peer.end_file, "%s", name);
        s->peer.end_position = size;
    }
}

/* Returns the file in which the real dump begins; "": the oldest. */
static const char *first_file(const struct source *s)
{
    const struct state_file *file = state_file(cluster_state(s->cluster));
    const char *start = s->settings.start;
    if (file && !source_is_another(s)) {
        if (s->successor[0]) {
            return s->successor;
        }
        return source_newest_file_is_torn(s) && s->peer.next_file[0] ? s->peer.next_file
                                                                     : file->name;
    }
    if (file || s->found_file[0]) {
        return s->found_file;
    }
    return start[0] && strcmp(start, "oldest") != 0 && strcmp(start, "now") != 0
               ? start
               : s->peer.start_file;
}

static bool is_nearly_caught_up(const struct source *s)
{
    return s->short_dump == SHORT_DUMP_NONE && s->peer.behind <= SOURCE_NEARLY_CAUGHT_UP &&
           !source_newest_file_is_torn(s) && !source_has_old_name(s, first_file(s)) &&
           !source_file_may_be_torn(s, first_file(s));
}

static bool semi_sync_still_unknown(const struct source *s)
{
    return is_nearly_caught_up(s) && !s->peer.has_semi_sync;
}

static bool must_register_semi_sync(const struct source *s)
{
    return is_nearly_caught_up(s) && s->peer.semi_sync;
}

static bool starts_at_source_end(const struct source *s)
{
    return !state_file(cluster_state(s->cluster)) && !strcmp(s->settings.start, "now");
}

static bool needs_gtid_start(const struct source *s)
{
    return s->short_dump == SHORT_DUMP_FIND || (source_is_another(s) && !s->found_file[0]);
}

/* An invalid text gives an empty set: then every transaction counts as missing. */
static void take_gtids(struct source *s, struct gtid_set **set)
{
    const char *text = first_row_value(s, 0);
    gtid_set_free(*set);
    *set = gtid_set_new(s->peer.origin.flavour);
    (void)gtid_set_parse(*set, text, strlen(text), nullptr);
}

/* After a source change was undone, the cluster may hold a transaction that it got from the chosen
 * replica, and that still waits for its ACK on the old source. MySQL does not count that one as
 * executed yet. */
static bool may_have_waiting_gtids(const struct source *s)
{
    const struct source_change *h = source_change_newest(cluster_state(s->cluster));
    return source_is_another(s) && h && h->step >= SOURCE_CHANGE_UNDOING;
}

static void take_owned_gtids(struct source *s)
{
    LOCAL_GTIDS(owned) = gtid_set_of_owned(first_row_value(s, 0));
    if (owned && s->peer.has) {
        (void)gtid_set_union(s->peer.has, owned);
    }
}

/* A source that is read-only commits nothing, so it is no loss that its semi-sync is off. */
static bool must_ask_read_only(const struct source *s)
{
    return source_is_another(s) || (must_register_semi_sync(s) && !s->peer.semi_sync_on) ||
           source_newest_file_is_torn(s) || source_file_may_be_torn(s, first_file(s));
}

static void build_connect_state(struct source *s, struct buf *sql)
{
    LOCAL_GTIDS(set) = source_short_dump_set(s, FLAVOUR_MARIADB);
    buf_str(sql, "SET @slave_connect_state='");
    if (set) {
        gtid_set_print_position(set, sql);
    }
    buf_str(sql, "'");
}

/* A node of another cluster also sends heartbeats while it fetches a file. A short dump would take
 * those for the end of the binlog. */
static void build_heartbeat(struct source *s, struct buf *sql)
{
    bool is_short = s->short_dump != SHORT_DUMP_NONE && !s->peer.node_era;
    uint64_t ns = duration_ns(is_short ? SOURCE_SHORT_HEARTBEAT_TIME : SOURCE_HEARTBEAT_TIME);
    buf_printf(sql, "SET @master_heartbeat_period= %" PRIu64, ns);
    if (s->peer.origin.flavour == FLAVOUR_MYSQL) {
        buf_printf(sql, ", @source_heartbeat_period= %" PRIu64, ns);
    }
}

static void build_uuid(struct source *s, struct buf *sql)
{
    const char *uuid = state_uuid(cluster_state(s->cluster));
    buf_printf(sql, "SET @slave_uuid= '%s', @replica_uuid= '%s'", uuid, uuid);
}

/* A node of another Holdfast cluster sends the files of its own source, and it says which source
 * that is. We tell the node where our files end. If they end inside one of its older eras, the node
 * names the source of that era until we have the whole era. */
static bool is_holdfast_node(const struct source *s)
{
    return strstr(s->peer.origin.version, "-holdfast") != nullptr;
}

static void build_held_position(struct source *s, struct buf *sql)
{
    const struct state *state = cluster_state(s->cluster);
    const struct state_era *era = state_era(state);
    const struct state_file *file = state_file(state);
    buf_printf(sql, "SET @holdfast_origin= '%" PRIu32 " %s', @holdfast_at= '%s:%" PRIu64 "'",
               era ? era->origin.server_id : 0, era ? era->origin.uuid : "", file ? file->name : "",
               file ? file->size : 0);
}

static bool is_first_dump(const struct source *s)
{
    return !state_file(cluster_state(s->cluster));
}

static bool is_holdfast_node_for_first_dump(const struct source *s)
{
    return is_holdfast_node(s) && is_first_dump(s);
}

/* The source is a node of another cluster. Tells it where we want to begin (the setting `start`),
 * so that it can choose the era that it serves to us. */
static void build_start(struct source *s, struct buf *sql)
{
    buf_str(sql, "SET @holdfast_start= '");
    for (const char *p = s->settings.start; *p; p++) {
        if (*p != '\'' && *p != '\\') {
            buf_u8(sql, (uint8_t)*p);
        }
    }
    buf_str(sql, "'");
}

static void take_node_source(struct source *s)
{
    char uuid[UUID_TEXT_SIZE] = "", cluster[64] = "";
    uint32_t server_id = 0;
    if (sscanf(first_row_value(s, 0), "%" SCNu64 " %" SCNu32 " %36s %63s", &s->peer.node_era,
               &server_id, uuid, cluster) < 4) {
        s->peer.node_empty = true; /* the node follows no source yet */
        return;
    }
    s->peer.own = !strcmp(cluster, cluster_name(s->cluster));
    *strstr(s->peer.origin.version, "-holdfast") = '\0'; /* the rest is the version of its source */
    s->peer.origin.server_id = server_id;
    snprintf(s->peer.origin.uuid, sizeof s->peer.origin.uuid, "%s", strcmp(uuid, "-") ? uuid : "");
}

static bool serves_an_era(const struct source *s)
{
    return s->peer.node_era != 0;
}

static bool is_server(const struct source *s)
{
    return !serves_an_era(s);
}

static bool serves_a_new_era(const struct source *s)
{
    return serves_an_era(s) && source_is_another(s);
}

static void build_era(struct source *s, struct buf *sql)
{
    buf_printf(sql, "SET @holdfast_era= %" PRIu64, s->peer.node_era);
}

static bool must_ask_base_name(const struct source *s)
{
    return s->short_dump == SHORT_DUMP_NONE && !s->skip_base_name && !s->peer.node_era;
}

/* Stores the file name in log_bin_basename, up to its first dot. MySQL and MariaDB differ in how
 * much of a name with dots they use for their binlog files. */
static void take_base_name(struct source *s, const char *path)
{
    const char *name = path + strlen(path);
    while (name > path && name[-1] != '/' && name[-1] != '\\') {
        name--;
    }
    snprintf(s->peer.base_name, sizeof s->peer.base_name, "%.*s", (int)strcspn(name, "."), name);
}

/* A first dump rarely meets a torn file, so it asks only after it has failed once. */
static bool must_ask_current_file(const struct source *s)
{
    return s->short_dump == SHORT_DUMP_NONE && !s->skip_current_file && !s->peer.node_era &&
           !source_is_another(s) && (!is_first_dump(s) || s->status.error[0]);
}

/* Also provides defaults for what SHOW BINARY LOGS tells, which blocks while a commit waits. */
static void take_current_file(struct source *s, const char *name)
{
    struct source_peer *peer = &s->peer;
    snprintf(peer->current_file, sizeof peer->current_file, "%s", name);
    snprintf(peer->end_file, sizeof peer->end_file, "%s", name);
    peer->end_position = EVENT_MAGIC_SIZE + 1;
    (void)source_name_after(s->torn_file, peer->next_file);
}

static void take_fact(struct source *s, enum source_fact fact)
{
    struct source_peer *peer = &s->peer;
    const char *value = first_row_value(s, 0);
    bool on = !strcmp(value, "1") || !strcmp(value, "ON"),
         off = !strcmp(value, "0") || !strcmp(value, "OFF");
    switch (fact) {
    case NO_FACT: break;
    case CLOCK: peer->clock = strtoull(value, nullptr, 10); break;
    /* Only MariaDB answers this query. The greeting may be that of a proxy in front of it. */
    case IS_MARIADB: peer->origin.flavour = FLAVOUR_MARIADB; break;
    case SERVER_ID: peer->origin.server_id = (uint32_t)strtoul(value, nullptr, 10); break;
    case SERVER_UUID: snprintf(peer->origin.uuid, sizeof peer->origin.uuid, "%.36s", value); break;
    case NODE_SOURCE: take_node_source(s); break;
    case CHECKSUM: peer->checksum = strcmp(value, "CRC32") ? CHECKSUM_NONE : CHECKSUM_CRC32; break;
    case ENCRYPTED: peer->encrypted = on; break;
    case BINLOG_ENGINE: peer->binlog_in_engine = value[0] != '\0'; break;
    case BASE_NAME: take_base_name(s, value); break;
    case CURRENT_FILE: take_current_file(s, first_row_value(s, s->result.ncols > 1 ? 1 : 0)); break;
    case CONNECTIONS_MAX: peer->connections_max = client_connections_in(&s->result); break;
    case CONNECTIONS:
        s->skip_logs = peer->connections_max &&
                       client_connections_in(&s->result) > peer->connections_max;
        break;
    case BINARY_LOGS: take_binary_logs(s); break;
    case SEMI_SYNC:
        /* Register for semi-sync even while it is off at the source. Then ACKs work as soon as it
         * is switched on. */
        value = first_row_value(s, s->result.ncols > 1 ? 1 : 0);
        peer->has_semi_sync = true;
        peer->semi_sync = state_acknowledges(cluster_state(s->cluster));
        peer->semi_sync_on = !strcmp(value, "1") || !strcmp(value, "ON");
        break;
    case START_FILE: snprintf(peer->start_file, sizeof peer->start_file, "%s", value); break;
    case GTID_MODE:
        snprintf(peer->gtid_mode, sizeof peer->gtid_mode, "%.31s", value);
        peer->for_replicas = source_variable_record(SOURCE_VARIABLE_gtid_mode, value);
        break;
    case APPLIED_STARTS: (void)source_applied_read(&s->result, &peer->for_replicas); break;
    case UPSTREAM_STARTS: peer->for_replicas = source_applied_record(value); break;
    case EXECUTED_GTIDS: take_gtids(s, &peer->has); break;
    case OWNED_GTIDS: take_owned_gtids(s); break;
    case PURGED_GTIDS: take_gtids(s, &peer->purged); break;
    case UNLOGGED_GTIDS: take_gtids(s, &peer->unlogged); break;
    case REPLICA_POSITION: take_gtids(s, &peer->applied); break;
    case LOG_SLAVE_UPDATES: peer->logs_own_only = off; break;
    case READ_ONLY:
        peer->writable = off;
        peer->read_only = dialect_is_read_only(value);
        break;
    }
}

/* MariaDB keeps the dump of a leader that hangs or has lost its power (see dump_server_id), and
 * counts it as another semi-sync replica. So does MySQL, while it waits to write to that dump. So
 * each dump holds a named lock, by which the leader can find and end it later. The name contains
 * the Raft term and source.dump_turn. */
static void put_dump_lock(const struct source *s, uint64_t term, unsigned turn, struct buf *sql)
{
    char secret[SEAL_WORD_SIZE];
    login_policy_lock_secret(s->cluster, "dump", secret);
    buf_printf(sql, "'holdfast %s %" PRIu64 "%c'", secret, term, (int)('a' + turn));
}

static void build_dump_lock(struct source *s, struct buf *sql)
{
    buf_str(sql, "DO GET_LOCK(");
    put_dump_lock(s, cluster_term(s->cluster), s->dump_turn, sql);
    buf_str(sql, ", 0)");
}

bool source_put_old_dump_query(const struct source *s, struct buf *sql)
{
    constexpr int TERMS = 32;
    uint64_t own = cluster_term(s->cluster);
    buf_str(sql, "SELECT CONCAT_WS(' ', NULL");
    for (uint64_t term = own > TERMS ? own - TERMS : 1; term <= own; term++) {
        for (unsigned turn = 0; turn < DUMP_TURNS; turn++) {
            if (term != own || turn != s->dump_turn) {
                buf_str(sql, ", IS_USED_LOCK(");
                put_dump_lock(s, term, turn, sql);
                buf_str(sql, ")");
            }
        }
    }
    buf_str(sql, ")");
    return s->status.phase == SOURCE_STREAMING;
}

static const struct source_query source_queries[] = {
    {FOR_BOTH, "SELECT UNIX_TIMESTAMP()", nullptr, nullptr, CLOCK, ANY_ERROR},
    {FOR_MYSQL, "SELECT @@GLOBAL.gtid_domain_id", nullptr, nullptr, IS_MARIADB, ANY_ERROR},
    {FOR_BOTH, "SELECT @@GLOBAL.server_id", nullptr, nullptr, SERVER_ID, 0},
    {FOR_MYSQL, "SELECT @@GLOBAL.server_uuid", nullptr, nullptr, SERVER_UUID, 1193},
    {FOR_BOTH, nullptr, build_held_position, is_holdfast_node, NO_FACT, 0},
    {FOR_BOTH, nullptr, build_start, is_holdfast_node_for_first_dump, NO_FACT, ANY_ERROR},
    {FOR_BOTH, "SELECT @@GLOBAL.holdfast_source", nullptr, is_holdfast_node, NODE_SOURCE, 1193},
    {FOR_BOTH, nullptr, build_era, serves_an_era, NO_FACT, 0},
    {FOR_BOTH, "SELECT @@GLOBAL.holdfast_unlogged", nullptr, serves_a_new_era, UNLOGGED_GTIDS, 0},
    {FOR_BOTH, nullptr, build_heartbeat, nullptr, NO_FACT, 0},
    {FOR_BOTH,
     "SET @master_binlog_checksum= @@global.binlog_checksum, @source_binlog_checksum= @@global.binlog_checksum",
     nullptr, nullptr, NO_FACT, 1193},
    {FOR_BOTH, "SELECT @master_binlog_checksum", nullptr, nullptr, CHECKSUM, 0},
    {FOR_MARIADB, "SET @mariadb_slave_capability=4", nullptr, nullptr, NO_FACT, 0},
    {FOR_MYSQL, "SELECT @@GLOBAL.binlog_encryption", nullptr, nullptr, ENCRYPTED, ANY_ERROR},
    {FOR_MARIADB, "SELECT @@GLOBAL.binlog_storage_engine", nullptr, nullptr, BINLOG_ENGINE, 1193},
    {FOR_MYSQL, nullptr, build_uuid, nullptr, NO_FACT, 0},
    {FOR_BOTH, "SELECT @@GLOBAL.log_bin_basename", nullptr, must_ask_base_name, BASE_NAME,
     ANY_ERROR},
    {FOR_MARIADB, "SHOW STATUS LIKE 'Binlog_snapshot_file'", nullptr, must_ask_current_file,
     CURRENT_FILE, ANY_ERROR},
    {FOR_BOTH, CONNECTIONS_MAX_QUERY, nullptr, must_ask_connections, CONNECTIONS_MAX, ANY_ERROR},
    {FOR_BOTH, CONNECTIONS_QUERY, nullptr, must_ask_connections, CONNECTIONS, ANY_ERROR},
    {FOR_BOTH, "SHOW BINARY LOGS", nullptr, may_be_far_behind, BINARY_LOGS, ANY_ERROR},
    {FOR_MYSQL, "SELECT @@global.rpl_semi_sync_source_enabled", nullptr, is_nearly_caught_up,
     SEMI_SYNC, 1193},
    {FOR_MYSQL, "SELECT @@global.rpl_semi_sync_master_enabled", nullptr, semi_sync_still_unknown,
     SEMI_SYNC, 1193},
    {FOR_MARIADB, "SHOW VARIABLES LIKE 'rpl_semi_sync_master_enabled'", nullptr,
     is_nearly_caught_up, SEMI_SYNC, 0},
    {FOR_BOTH, "SET @rpl_semi_sync_replica= 1, @rpl_semi_sync_slave= 1", nullptr,
     must_register_semi_sync, NO_FACT, 0},
    {FOR_BOTH, nullptr, build_dump_lock, must_register_semi_sync, NO_FACT, ANY_ERROR},
    {FOR_MYSQL, "SHOW BINARY LOG STATUS", nullptr, starts_at_source_end, START_FILE, 1064},
    {FOR_BOTH, "SHOW MASTER STATUS", nullptr, starts_at_source_end, START_FILE, 1064},
    {FOR_MARIADB, nullptr, build_connect_state, needs_gtid_start, NO_FACT, 0},
    {FOR_MARIADB, "SET @slave_gtid_strict_mode=1", nullptr, needs_gtid_start, NO_FACT, 0},
    {FOR_MYSQL, "SELECT @@GLOBAL.gtid_purged", nullptr, is_first_dump, PURGED_GTIDS, ANY_ERROR},
    {FOR_MYSQL, "SELECT @@GLOBAL.gtid_mode", nullptr, nullptr, GTID_MODE, 1193},
    {FOR_MARIADB, SOURCE_APPLIED_QUERY, nullptr, is_server, APPLIED_STARTS, ANY_ERROR},
    {FOR_MARIADB, "SELECT @@GLOBAL.holdfast_applied", nullptr, serves_an_era, UPSTREAM_STARTS,
     ANY_ERROR},
    {FOR_MYSQL, "SELECT @@GLOBAL.gtid_executed", nullptr, source_is_another, EXECUTED_GTIDS, 1193},
    {FOR_MYSQL, "SELECT @@GLOBAL.gtid_owned", nullptr, may_have_waiting_gtids, OWNED_GTIDS,
     ANY_ERROR},
    {FOR_MARIADB, "SELECT @@GLOBAL.gtid_binlog_state", nullptr, source_is_another, EXECUTED_GTIDS,
     0},
    {FOR_MARIADB, "SELECT @@GLOBAL.gtid_slave_pos", nullptr, source_is_another, REPLICA_POSITION,
     ANY_ERROR},
    {FOR_MARIADB, "SELECT @@GLOBAL.log_slave_updates", nullptr, source_is_another,
     LOG_SLAVE_UPDATES, ANY_ERROR},
    {FOR_BOTH, "SELECT @@GLOBAL.read_only", nullptr, must_ask_read_only, READ_ONLY, ANY_ERROR},
};

constexpr int N_QUERIES = sizeof source_queries / sizeof source_queries[0];

/* The server id of the cluster. All nodes use the same one, so that the source counts one
 * replica. */
static uint32_t cluster_server_id(struct source *s)
{
    return (uint32_t)setting_number(cluster_state(s->cluster), SETTING_ID_cluster_server_id);
}

/* The server id in the dump request.
 *
 * MariaDB ends an older dump with the same server id. If that dump's connection is silent, because
 * the old leader hangs or the network has failed, the whole server stands still meanwhile. So on
 * MariaDB the id changes with each Raft term, and after each semi-sync dump (source.dump_turn). */
static uint32_t dump_server_id(struct source *s)
{
    constexpr unsigned IDS = 64;
    uint64_t offset = (cluster_term(s->cluster) + s->dump_turn * (IDS / DUMP_TURNS)) % IDS;
    return cluster_server_id(s) +
           (s->peer.origin.flavour == FLAVOUR_MARIADB ? (uint32_t)offset : 0);
}

/* May this source be followed? False: the connection was ended, with the reason. */
static bool check_follow_rule(struct source *s)
{
    if (s->peer.origin.server_id == cluster_server_id(s)) {
        return source_refused(s, MSG_SAME_SERVER_ID, (unsigned)s->peer.origin.server_id);
    }
    if (s->peer.binlog_in_engine) {
        return source_refused(s, MSG_BINLOG_IN_ENGINE);
    }
    if (s->peer.node_empty) {
        /* The other cluster's node cannot tell yet which server its files will come from. If we
         * followed it now, we would record the node itself as their origin, and later see a change
         * of source that never happened. */
        return source_failed(
            s, 0, "it is a node of another Holdfast cluster, which has no binlog files yet");
    }
    if (s->peer.own) {
        return source_refused(
            s, "it is a member of this cluster; set another source: holdfast source set host=HOST");
    }
    const struct state *state = cluster_state(s->cluster);
    if (!source_is_another(s) && state_era(state) &&
        source_change_has_closed(state, state_era(state)->id)) {
        return source_refused_for_now(s, "it is the old source, whose era is closed");
    }
    return !source_is_another(s) || source_follow_rule(s);
}

static void choose_start(struct source *s)
{
    const struct state_file *file = state_file(cluster_state(s->cluster));
    snprintf(s->file, sizeof s->file, "%s", first_file(s));
    s->position = EVENT_MAGIC_SIZE;
    if (source_is_another(s)) { /* a new era, with the files of this server from their beginning */
        s->era = file->era + 1;
    } else if (file) {
        s->era = file->era;
        s->position = strcmp(s->file, file->name) ? EVENT_MAGIC_SIZE : file->size;
    } else {
        s->era = state_next_era(cluster_state(s->cluster));
    }
}

/* Sets the file and the position that a short dump begins with. */
static void choose_short_dump(struct source *s)
{
    const struct state *state = cluster_state(s->cluster);
    s->position = EVENT_MAGIC_SIZE;
    s->file[0] = 0;
    if (s->short_dump == SHORT_DUMP_BEFORE) {
        snprintf(s->file, sizeof s->file, "%s", s->peer.before_file);
    } else if (s->short_dump == SHORT_DUMP_NEXT) {
        snprintf(s->file, sizeof s->file, "%s", s->successor);
    } else if (s->short_dump != SHORT_DUMP_FIND) {
        snprintf(s->file, sizeof s->file, "%s", state_file(state)->name);
        s->position = s->short_dump == SHORT_DUMP_TAIL ? state->proof.last_start : EVENT_MAGIC_SIZE;
    }
}

static void source_request_dump(struct source *s)
{
    bool mariadb = s->peer.origin.flavour == FLAVOUR_MARIADB;
    struct binlog_dump dump = {.server_id = dump_server_id(s),
                               .pos = s->position,
                               .flags = mariadb ? DUMP_ANNOTATE_ROWS : DUMP_HEARTBEAT_V2};
    LOCAL_BUF(set, 1 << 20);
    snprintf(dump.file, sizeof dump.file, "%s", s->file);
    bool by_set = (s->short_dump == SHORT_DUMP_FIND && !mariadb) ||
                  s->short_dump == SHORT_DUMP_BEFORE;
    if (s->position > UINT32_MAX || by_set) {
        /* use COM_BINLOG_DUMP_GTID: COM_BINLOG_DUMP has only 32 bits for the position, and no GTID
         * set */
        LOCAL_GTIDS(start) = by_set ? source_short_dump_set(s, FLAVOUR_MYSQL)
                                    : gtid_set_new(FLAVOUR_MYSQL);
        if (mariadb) {
            source_refused(s, MSG_FILE_TOO_LARGE, s->file);
            return;
        }
        gtid_set_encode(start, &set);
        dump.by_gtid = true;
        dump.gtids = set.data;
        dump.ngtids = set.len;
    }
    int rv = set.err ? set.err : command_put_binlog_dump(s->link.wire, &dump);
    if (rv) {
        source_failed(s, 0, "cannot build the dump request: %s", err_text(rv));
        return;
    }
    wire_set_max_packet(s->link.wire, SOURCE_EVENT_MAX);
    wire_seq_separate(s->link.wire, true);
    event_format_init(&s->format, s->peer.origin.flavour, s->peer.checksum);
    if (s->short_dump != SHORT_DUMP_NONE) {
        source_phase(s, SOURCE_PROVING);
        s->short_dump_crc = 0;
        s->short_dump_got = 0;
    } else {
        env_log(s->loop, ENV_INFO,
                "source: dump from file=%s position=%llu behind=%llu semi_sync=%s",
                s->file[0] ? s->file : "(oldest)", (unsigned long long)s->position,
                (unsigned long long)s->peer.behind,
                !s->peer.semi_sync     ? "no"
                : s->peer.semi_sync_on ? "yes"
                                       : "off there");
        source_stream_begin(s);
        source_early_ack_begin(s, dump.server_id);
    }
    source_send(s);
}

static bool query_is_optional(const struct source *s)
{
    enum source_fact fact = source_queries[s->step].fact;
    return fact == CURRENT_FILE ||
           ((fact == CONNECTIONS || fact == BINARY_LOGS) && !must_short_dump_before(s));
}

bool source_ask_give_up(struct source *s)
{
    if (!query_is_optional(s)) {
        return false;
    }
    if (source_queries[s->step].fact == CURRENT_FILE) {
        s->skip_current_file = true;
    } else {
        s->skip_logs = true;
    }
    return true;
}

/* Sends the next query that applies. After the last one it requests the dump.
 *
 * This connection does not register as a replica: on MySQL that needs a lock, which a GRANT holds
 * while it waits for its ACK. The monitor's connection registers (node/monitor/monitor.c). */
static void ask_next_query(struct source *s)
{
    unsigned flavour = s->peer.origin.flavour == FLAVOUR_MARIADB ? FOR_MARIADB : FOR_MYSQL;
    while (s->step < N_QUERIES &&
           (!(source_queries[s->step].flavours & flavour) ||
            (source_queries[s->step].needed && !source_queries[s->step].needed(s)))) {
        s->step++;
    }
    if (s->step == N_QUERIES) {
        if (!check_follow_rule(s)) {
            return;
        }
        if (s->short_dump != SHORT_DUMP_NONE) {
            choose_short_dump(s);
        } else if (must_short_dump_before(s)) {
            source_failed(s, 0, MSG_EARLIER_FILES_NOT_LISTED, s->found_file);
            return;
        } else {
            choose_start(s);
        }
        source_request_dump(s);
        return;
    }
    LOCAL_BUF(sql, SQL_TEXT_MAX); /* MariaDB's position has a GTID for each domain */
    if (source_queries[s->step].text) {
        buf_str(&sql, source_queries[s->step].text);
    } else {
        source_queries[s->step].build(s, &sql);
    }
    env_timer_start(&s->timer, query_is_optional(s) ? SECONDS(1) : SOURCE_ANSWER_TIME);
    result_reset(&s->result);
    if (sql.err || command_put_query(s->link.wire, s->caps, buf_cstr(&sql), sql.len)) {
        source_failed(s, 0, "cannot build a query");
        return;
    }
    source_send(s);
}

void source_ask_begin(struct source *s)
{
    s->step = 0;
    ask_next_query(s);
}

void source_ask_packet(struct source *s, const struct packet *p)
{
    struct errmsg em;
    int rv = result_packet(&s->result, s->caps, p, &em);
    if (rv == RESULT_MORE) {
        return;
    }
    bool tolerated = rv < 0 && s->result.code &&
                     (s->result.code == source_queries[s->step].tolerated ||
                      source_queries[s->step].tolerated == ANY_ERROR);
    if (rv < 0 && !tolerated) {
        source_failed(s, (uint16_t)s->result.code, "a query failed: %s", em.text);
        return;
    }
    if (!tolerated && s->result.nrows) {
        take_fact(s, source_queries[s->step].fact);
    }
    s->step++;
    ask_next_query(s);
}
