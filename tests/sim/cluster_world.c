/* cluster_world.c: builds a simulated cluster with a source, replicas and an operator. */
#include "tests/sim/cluster_world.h"

#include "tests/sim/node_sim.h"

#include "node/daemon.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/core/configuration.h"
#include "raft/core/core_impl.h"
#include "tests/sim/disk.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define DATA_DIR "/data"
#define SOCKET "/run/holdfast.sock"

static const char *const set_up_statements[] = {
    "SET GLOBAL holdfast_log_compression = on", /* left out with most seeds */
    "CREATE USER 'replica' IDENTIFIED BY 'secret of the nodes'",
    "GRANT REPLICATION SLAVE ON *.* TO 'replica'",
    "CHANGE REPLICATION SOURCE TO SOURCE_HOST='db1', SOURCE_PORT=3306, SOURCE_USER='" SOURCE_SIM_USER
    "', SOURCE_PASSWORD='" SOURCE_SIM_PASSWORD
    "', SOURCE_SSL_MODE='disabled', SOURCE_ACKNOWLEDGE='on'",
    "START REPLICA",
    nullptr};
static const char *const purge_statements[] = {"SET GLOBAL holdfast_replica_margin = '1M'",
                                               "SET GLOBAL holdfast_replica_grace = 2",
                                               "PURGE BINARY LOGS BEFORE NOW()", nullptr};
static const char *const forced_statements[] = {"PURGE MASTER LOGS BEFORE NOW() FORCE", nullptr};

/* ---- a node's process ---- */

static void world_process_start(struct sim_process *process, struct env *env, void *arg)
{
    struct world_node *node = arg;
    struct daemon *daemon = nullptr;
    struct errmsg em;
    int rv = daemon_start(env, &node->config, &daemon, &em);
    sim_process_set(process, daemon); /* after a failure too: a leak checker finds it there */
    if (rv) {
        bool may_end = node->may_fail || strstr(em.text, "was removed from cluster") ||
                       strstr(em.text, "was replaced: this data directory");
        if (!sim_process_is_ghost(process) && !may_end) {
            sim_fail(node->world->sim, "%s does not start: %s", sim_host_name(node->host), em.text);
        }
        env_fatal(env, "the node does not start: %s", em.text);
    }
    if (!sim_process_is_ghost(process)) {
        node->cluster = daemon_cluster(daemon);
        node->committed = 0;
        node->state = -1;
        ledger_started(node->world->ledger, node->number);
    }
}

static void world_process_stopped(void *arg)
{
    sim_exit(arg);
}

static void world_process_stop(struct sim_process *process, void *arg)
{
    struct world_node *node = arg;
    if (!sim_process_is_ghost(process)) {
        node->cluster = nullptr;
        node->led = false;
    }
    daemon_stop(sim_process_get(process), world_process_stopped, process);
}

static void world_forget_process(struct world_node *node)
{
    node->cluster = nullptr;
    node->led = false;
    node->n_checked = node->n_counted = 0;
    node->index = 0;
    gtid_set_free(node->counted);
    node->counted = nullptr;
    ledger_crashed(node->world->ledger, node->number);
}

/* This may be called late if the process dies while it is busy. Another process may run there by
 * then. */
static void world_process_gone(struct sim_host *host, bool, void *arg)
{
    if (!sim_host_process(host)) {
        world_forget_process(arg);
    }
}

static const struct sim_program world_program = {world_process_start, world_process_stop,
                                                 world_process_gone};

void world_node_start(struct world *w, size_t i)
{
    world_forget_process(&w->nodes[i]);
    sim_start(w->nodes[i].host, &world_program, &w->nodes[i]);
}

static void world_configure_node(struct world *w, struct world_node *node)
{
    char text[2048];
    struct errmsg em;
    bool joins = w->members && (node->number >= w->n_first || node->id != node->number + 1);
    int n = snprintf(text, sizeof text,
                     "[node]\nid = %" PRIu64 "\ndata_dir = " DATA_DIR
                     "\n[mysql]\nlisten = 0.0.0.0:3307\nsocket = " SOCKET
                     "\n[raft]\nlisten = %s:4307\n%s = ",
                     node->id, sim_host_name(node->host), joins ? "join" : "initial_cluster");
    bool first = true;
    for (unsigned i = 0; i < (joins ? w->n_nodes : w->n_first); i++) {
        if (joins && i != node->number) {
            n += snprintf(text + n, sizeof text - (size_t)n, "%s%s:4307", first ? "" : ", ",
                          sim_host_name(w->node_hosts[i]));
            first = false;
        } else if (!joins) {
            n += snprintf(text + n, sizeof text - (size_t)n, "%s%u@%s:4307", i ? ", " : "", i + 1,
                          sim_host_name(w->node_hosts[i]));
        }
    }
    snprintf(text + n, sizeof text - (size_t)n, "\n");
    config_defaults(&node->config);
    int rv = config_parse(sim_host_name(node->host), text, &node->config, &em);
    CHECK(rv == 0);
    node->config.forgets = !w->memory;
    /* keys would be made with OpenSSL's random numbers, which do not depend on the seed */
    node->config.tls_off = true;
}

/* Creates the data directory, as the main program of holdfastd does before it locks it. */
static void world_make_data_dir(struct sim_host *host)
{
    int rv = disk_mkdir(sim_host_disk(host), DATA_DIR, DURATION_ZERO);
    rv = rv ? rv : disk_sync_dir(sim_host_disk(host), "/", DURATION_ZERO);
    CHECK(rv == 0);
}

void world_node_wipe(struct world *w, size_t i)
{
    sim_wipe(w->nodes[i].host);
    world_make_data_dir(w->nodes[i].host);
    ledger_wiped(w->ledger, i);
    w->nodes[i].term = w->nodes[i].vote = 0;
}

void world_node_anew(struct world *w, size_t i, uint64_t id)
{
    uint64_t snapshot_bytes = w->nodes[i].config.snapshot_bytes;
    world_node_wipe(w, i);
    sim_forget_words(w->nodes[i].host);
    w->nodes[i].id = id;
    w->nodes[i].lost = w->nodes[i].asked = w->nodes[i].replaced = w->nodes[i].away = false;
    w->nodes[i].successor = nullptr;
    world_configure_node(w, &w->nodes[i]);
    w->nodes[i].config.snapshot_bytes = snapshot_bytes;
}

/* The address must match too: another machine may have taken over the id. */
const struct raft_server *world_member(const struct world_node *node, const struct cluster *c)
{
    const struct raft_server *s = configuration_find(&c->core->raft.configuration, node->id);
    size_t n = strlen(sim_host_name(node->host));
    return s && !strncmp(s->address, sim_host_name(node->host), n) && s->address[n] == ':'
               ? s
               : nullptr;
}

bool world_is_member(struct world *w, size_t i, bool voter)
{
    struct world_node *leader = world_leader(w);
    const struct raft_server *s = leader ? world_member(&w->nodes[i], leader->cluster) : nullptr;
    return s && (!voter || s->role == RAFT_VOTER);
}

/* ---- the world ---- */

size_t world_oldest(void *arg)
{
    struct world *w = arg;
    size_t newest = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        size_t at = sim_oldest_file(w->node_hosts[i], w->history);
        newest = at > newest ? at : newest;
    }
    return newest;
}

/* With half of the seeds (every other group of 16) an operator purges files. There are no purges in
 * runs with only one kind of fault: mutations.test uses such runs with fixed seeds, and a purge
 * would change what happens in them. */
static bool world_has_purges(const struct world *w)
{
    return w->archive || (!w->fate && w->seed / 16 % 2 == 1);
}

static size_t world_count_durable(void *arg)
{
    struct world *w = arg;
    return ledger_transactions(w->ledger);
}

static size_t world_count_seen(void *arg)
{
    struct world *w = arg;
    size_t most = 0;
    for (unsigned i = 0; i < w->n_replicas; i++) {
        size_t seen = replica_sim_seen(w->replicas[i]);
        most = seen > most ? seen : most;
    }
    return most;
}

static void world_make_source(struct world *w, const struct world_options *options)
{
    enum flavour flavour = options->flavour != FLAVOUR_NONE ? options->flavour
                           : w->seed % 2                    ? FLAVOUR_MYSQL
                                                            : FLAVOUR_MARIADB;
    struct source_sim_options o = source_sim_defaults(flavour);
    o.clients = (unsigned)rng_between(w->rng, 1, 12);
    /* up to 128 ms, so that faults happen while clients are working */
    o.think_time = MILLISECONDS(1ull << rng_below(w->rng, 8));
    o.rotate = (unsigned)rng_below(w->rng, 5);
    o.large = rng_chance(w->rng, 25) ? 8 : 0;
    if (w->archive && !o.rotate) {
        o.rotate = 5; /* otherwise there is nothing to archive */
    }
    if (options->sick) {
        o.clients = 1;
        o.think_time = MILLISECONDS(100);
        o.large = 0;
    }
    w->db = sim_host_new(w->sim, "db1");
    w->source = source_sim_new(w->db, &o);
    w->history = source_sim_history(w->source);
    source_sim_witness(w->source, cluster_check_ack, w);
    source_sim_floor(w->source, world_count_seen, w);
    sim_note(w->sim, "seed=%" PRIu64 " nodes=%u flavour=%s clients=%u rotate=%u large=%u", w->seed,
             w->n_nodes, flavour_name(flavour), o.clients, o.rotate, o.large);
}

static void world_on_write(void *arg, struct sim_host *host, const char *path, const void *data,
                           size_t n, uint64_t at, struct duration durable)
{
    struct world *w = arg;
    ledger_write(w->ledger, host, path, data, n, at, durable);
    cluster_check_write(w, host, path, data, n, at);
}

static void world_make_nodes(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        char name[16];
        snprintf(name, sizeof name, "node%u", i + 1);
        w->node_hosts[i] = sim_host_new(w->sim, name);
        world_make_data_dir(w->node_hosts[i]);
        snprintf(w->target_texts[i], sizeof w->target_texts[i], "%s:3307", name);
        w->targets[i] = w->target_texts[i];
    }
    uint64_t snapshot_bytes = rng_chance(w->rng, 50) ? rng_between(w->rng, 64, 1024) << 10 : 0;
    /* with many seeds the log is short, so that a node which was away for a moment must fetch
     * files */
    uint64_t keep_bytes = w->seed / 2 % 4 ? snapshot_bytes / 4 : 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        w->nodes[i] =
            (struct world_node){.world = w, .number = i, .id = i + 1, .host = w->node_hosts[i]};
        world_configure_node(w, &w->nodes[i]);
        w->nodes[i].config.snapshot_bytes = snapshot_bytes;
        w->nodes[i].config.keep_bytes = keep_bytes;
    }
    w->ledger = ledger_new(w->sim, w->node_hosts, w->n_nodes, w->history);
    sim_see_writes(w->sim, world_on_write, w);
}

static void world_make_replicas(struct world *w)
{
    for (unsigned i = 0; i < w->n_replicas; i++) {
        char name[16];
        struct replica_sim_options o = {.flavour = w->history->flavour,
                                        .server_id = 500 + i,
                                        .targets = w->targets,
                                        .n_targets = w->n_nodes,
                                        .user = "replica",
                                        .password = "secret of the nodes",
                                        .slow = (unsigned)rng_below(w->rng, 4),
                                        .by_position = rng_chance(w->rng, 20),
                                        .semi_sync = rng_chance(w->rng, 30),
                                        .ceiling = world_count_durable,
                                        .ceiling_arg = w,
                                        .oldest = world_has_purges(w) && !w->archive ? world_oldest
                                                                                     : nullptr,
                                        .oldest_arg = w,
                                        /* nodes that crash forget which replicas were connected */
                                        .forced = true};
        snprintf(name, sizeof name, "app%u", i + 1);
        w->apps[i] = sim_host_new(w->sim, name);
        w->replicas[i] = replica_sim_new(w->apps[i], w->history, &o);
    }
}

void world_make(struct world *w, uint64_t seed, const struct world_options *options)
{
    *w = (struct world){.seed = seed, .sim = sim_new(seed), .fate = options->fate};
    w->rng = sim_rng(w->sim);
    w->members = options->members;
    w->memory = options->memory;
    w->old = options->old;
    w->archive = options->archive;
    w->n_nodes = w->members               ? WORLD_NODES
                 : options->nodes         ? options->nodes
                 : rng_chance(w->rng, 70) ? 3
                                          : 5;
    /* 3 nodes, so that one of them may be replaced immediately */
    w->n_first = w->old ? 3 : w->members ? (unsigned)rng_between(w->rng, 1, 3) : w->n_nodes;
    w->next_id = w->n_nodes;
    w->n_replicas = (unsigned)rng_between(w->rng, 2, WORLD_REPLICAS);
    if (options->verbose) {
        sim_verbose(w->sim, stdout);
        sim_log_level(w->sim, ENV_DEBUG);
    }
    sim_catch_abort(w->sim);
    world_make_source(w, options);
    world_make_nodes(w);
    world_make_replicas(w);
    w->tool = sim_host_new(w->sim, "tool1");
    w->admin = admin_sim_new(w->tool, SOCKET,
                             set_up_statements + (seed % WORLD_COMPRESSES_EVERY != 0));
    admin_sim_roam(w->admin, w->node_hosts, w->n_nodes);
    if (world_has_purges(w)) {
        rng_init(&w->purge_rng, seed, 31);
        w->janitor_host = sim_host_new(w->sim, "janitor1");
        w->janitor = admin_sim_new(w->janitor_host, SOCKET,
                                   rng_chance(&w->purge_rng, 50) || w->archive ? purge_statements
                                                                               : forced_statements);
        admin_sim_roam(w->janitor, w->node_hosts, w->n_nodes);
    }
    if (w->archive) {
        rng_init(&w->archive_rng, seed, 41);
        sim_after(w->sim, DURATION_ZERO, cluster_play_archive, w);
    }
    w->moves[0] = w->move;
    w->tool2 = sim_host_new(w->sim, "tool2");
    w->mover = admin_sim_new(w->tool2, SOCKET, w->moves);
    admin_sim_roam(w->mover, w->node_hosts, w->n_nodes);
    if (w->members) {
        rng_init(&w->member_rng, seed, 37);
        w->orders[0] = w->order;
        w->steward = admin_sim_new(w->tool2, SOCKET, w->orders);
        admin_sim_roam(w->steward, w->node_hosts, w->n_nodes);
        admin_sim_watch(w->steward, cluster_was_told, w);
    }
    admin_sim_watch(w->mover, cluster_check_moved, w);
}

void world_free(struct world *w)
{
    w->archive = false;
    admin_sim_free(w->steward);
    sim_see_writes(w->sim, nullptr, nullptr);
    ledger_free(w->ledger);
    sim_free(w->sim);
    sim_catch_abort(nullptr);
    source_sim_free(w->source);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        mem_free(w->nodes[i].checked);
        gtid_set_free(w->nodes[i].counted);
    }
    for (unsigned i = 0; i < w->n_replicas; i++) {
        replica_sim_free(w->replicas[i]);
    }
    admin_sim_free(w->admin);
    admin_sim_free(w->janitor);
    admin_sim_free(w->mover);
}

struct world_node *world_leader(struct world *w)
{
    struct world_node *leader = nullptr;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        struct world_node *node = &w->nodes[i];
        if (node->cluster && cluster_leading(node->cluster) &&
            (!leader || cluster_term(node->cluster) > cluster_term(leader->cluster))) {
            leader = node;
        }
    }
    return leader;
}

/* ---- time ---- */

struct waiting {
    struct world *world;
    bool (*done)(struct world *w);
};

static bool world_after_event(void *arg)
{
    struct waiting *waiting = arg;
    cluster_check_step(waiting->world);
    return waiting->done && waiting->done(waiting->world);
}

bool world_until(struct world *w, bool (*done)(struct world *w), struct duration duration)
{
    struct waiting waiting = {w, done};
    return sim_run_until(w->sim, world_after_event, &waiting, duration);
}

void world_run(struct world *w, struct duration duration)
{
    struct duration end = time_add(sim_now(w->sim), duration);
    world_until(w, nullptr, duration);
    sim_run(w->sim, time_sub(end, sim_now(w->sim)));
}
