/* force_new_cluster.c: the offline command that makes a new cluster from one surviving node.
 *
 * Happy path: the process switches to the user that owns the data directory. Otherwise root would
 * leave files that the daemon cannot read. The directory is locked. What it contains is read and
 * shown. The operator types yes, and the new cluster is made. If an earlier run was interrupted
 * after that, this run completes it without prompting.
 *
 * Failure modes: nothing is changed, and the reason is shown, if
 * - the node is running
 * - its data cannot be read
 * - the node is not a member, or is already the only voter
 * - there is no terminal for the prompt, or the answer is not yes */
#include "node/offline/offline.h"

#include "node/identity/data_dir.h"
#include "node/uv/env_uv.h"

#include "node/os/owner.h"
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "raft/core/known_logs.h"
#include "raft/new_cluster.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

constexpr int EXIT_REFUSED = 2;   /* exit status */
constexpr int GTIDS_SHOWN = 2000; /* maximum length of the GTID set as it is shown, bytes */
constexpr int ANSWER_SIZE = 16;   /* size of a buffer for the operator's answer */
constexpr int LIST_SIZE = 200;    /* size of a buffer for ids of members */

int report_refusal(const char *text)
{
    fflush(stdout);
    fprintf(stderr, "holdfastd: %s\n", text);
    return EXIT_REFUSED;
}

/* ---- what the node has ---- */

const char *role_text(int role)
{
    return role == RAFT_VOTER ? "voter" : role == RAFT_STANDBY ? "standby" : "spare";
}

/* Returns the member with the lowest id above `id`, or NULL. */
static const struct raft_server *next_member(const struct recover *r, uint64_t id)
{
    const struct raft_server *next = nullptr;
    for (unsigned i = 0; i < r->configuration.n; i++) {
        const struct raft_server *s = &r->configuration.servers[i];
        if (s->id > id && (!next || s->id < next->id)) {
            next = s;
        }
    }
    return next;
}

static void show_members(const struct recover *r)
{
    const char *title = "members";
    for (const struct raft_server *s = next_member(r, 0); s; s = next_member(r, s->id)) {
        struct formation_member m = {};
        (void)formation_address_parse(s->address, &m);
        printf("  %-12s %llu  %s  %s%s\n", title, s->id, m.address, role_text(s->role),
               s->id == r->formation.self ? ", this node" : "");
        title = "";
    }
}

static void show_files(const struct state *s)
{
    const struct state_era *era = state_era(s);
    const struct state_file *file = state_file(s);
    if (!file) {
        printf("  %-12s none\n", "files");
        return;
    }
    printf("  %-12s era %" PRIu64 ", %s %s; the newest is %s, its last transaction ends at %" PRIu64
           "\n",
           "files", file->era, flavour_name(era->origin.flavour), era->origin.version, file->name,
           s->boundary);
    LOCAL_BUF(gtids, SIZE_MAX / 2);
    if (s->executed) {
        gtid_set_print(s->executed, &gtids);
    }
    const char *text = buf_cstr(&gtids);
    printf("  %-12s %.*s%s\n", "GTIDs", GTIDS_SHOWN, text[0] ? text : "none",
           strlen(text) > GTIDS_SHOWN ? " ..." : "");
}

static void show_node(const struct recover *r, const char *dir)
{
    const struct state *s = r->state;
    printf("Node %" PRIu64 " of cluster %s (%s)\n\n", r->formation.self, r->formation.cluster, dir);
    show_members(r);
    printf("  %-12s ends with entry %" PRIu64 " of term %" PRIu64 "\n", "log", r->last_index,
           r->last_term);
    show_files(s);
    if (s->has_source) {
        printf("  %-12s %s:%u%s\n", "source", s->source.host, s->source.port,
               s->source.running ? "" : ", not followed");
    }
}

/* ---- what may be lost ---- */

struct voters {
    size_t n, others;
    bool self;
    char list[LIST_SIZE]; /* ids of the other voters, such as "1 and 2" */
};

static struct voters count_voters(const struct recover *r)
{
    struct voters v = {};
    size_t at = 0, left;
    for (unsigned i = 0; i < r->configuration.n; i++) {
        const struct raft_server *s = &r->configuration.servers[i];
        v.n += s->role == RAFT_VOTER;
        v.self = v.self || (s->role == RAFT_VOTER && s->id == r->formation.self);
    }
    left = v.others = v.n - v.self;
    for (const struct raft_server *s = next_member(r, 0); s; s = next_member(r, s->id)) {
        if (s->role == RAFT_VOTER && s->id != r->formation.self && at < sizeof v.list) {
            at += (size_t)snprintf(v.list + at, sizeof v.list - at, "%llu%s", s->id,
                                   --left > 1  ? ", "
                                   : left == 1 ? " and "
                                               : "");
        }
    }
    return v;
}

/* Shows how far the logs of the other members went, as far as this node knows. */
static void show_known_members(const struct recover *r)
{
    for (const struct raft_server *s = next_member(r, 0); s; s = next_member(r, s->id)) {
        struct formation_member m = {};
        const struct known_log *row = formation_address_parse(s->address, &m)
                                          ? nullptr
                                          : known_logs_of(rio_known_logs(r->rio), s->id,
                                                          m.incarnation);
        if (s->id == r->formation.self) {
            continue;
        }
        if (!row) {
            printf("  It is not known what node %llu had.\n", s->id);
        } else {
            printf("  Node %llu had everything up to entry %" PRIu64 "%s; it may have had more.\n",
                   s->id, row->held,
                   row->held > r->last_index ? ", which is more than this node has" : "");
        }
    }
}

static void show_loss(const struct recover *r)
{
    struct voters v = count_voters(r);
    size_t majority = v.n / 2 + 1;
    printf("\nWhat may be lost\n\n");
    if (v.others < majority) {
        printf(
            "  Nothing that was acknowledged to the source: each ACK needed %zu of %zu voters, including this node.\n",
            majority, v.n);
    } else {
        printf(
            "  Everything that node%s %s had and this node is missing. An ACK needs %zu of %zu voters, and this node may not have been one of them%s:\n"
            "  everything after entry %" PRIu64
            " is lost, even if clients of the source were told that it was committed. If the\n"
            "  source still runs, it sends these transactions again.\n",
            v.others == 1 ? "" : "s", v.list, majority, v.n, v.self ? "" : " (it is not a voter)",
            r->last_index);
        show_known_members(r);
        printf("  If another node has survived, recover the one whose log is newer.\n");
    }
    printf(
        "\n  If %zu of the %zu voters can still be started with their data, start them instead: they are a majority, and nothing is lost.\n",
        majority, v.n);
    printf(
        "\nWhat happens next\n\n"
        "  A new cluster begins, with node %" PRIu64
        " as its only voter. It keeps everything in this node's log: binlog files, accounts, settings and the source.\n"
        "  The source sees a new replica (with a new server_id and server_uuid). Keep the members of the old cluster %s from starting\n"
        "  until their data directories are empty: a majority of them would keep running alongside the new cluster. To let new members join: holdfast "
        "token create\n",
        r->formation.self, r->formation.cluster);
    if (state_archive(r->state)->url[0]) {
        printf("  The archive is only read, until you run holdfast archive set again.\n");
    }
}

/* ---- the question ---- */

static bool is_confirmed(void)
{
    char answer[ANSWER_SIZE] = "";
    printf("\nThis cannot be undone. Type yes to continue: ");
    fflush(stdout);
    if (!fgets(answer, sizeof answer, stdin)) {
        return false;
    }
    answer[strcspn(answer, "\n")] = 0;
    return !strcmp(answer, "yes");
}

[[nodiscard]] static int force_new_cluster(struct recover *r, const char *dir, bool yes)
{
    struct errmsg em;
    char before[UUID_TEXT_SIZE];
    if (r->formation.phase == FORMATION_ALONE) {
        printf("An earlier --force-new-cluster of node %" PRIu64
               " was interrupted; completing it now.\n",
               r->formation.self);
    } else {
        show_node(r, dir);
        show_loss(r);
        if (!yes && !isatty(STDIN_FILENO)) {
            (void)report_refusal(
                "nothing was changed: standard input is not a terminal, so this command cannot ask; confirm with --yes");
            return EXIT_FAILURE;
        }
        if (!yes && !is_confirmed()) {
            (void)report_refusal("nothing was changed");
            return EXIT_FAILURE;
        }
    }
    snprintf(before, sizeof before, "%s", r->formation.cluster);
    if (recover_force(r, &em)) {
        return report_refusal(em.text);
    }
    printf(
        "\nNode %" PRIu64
        " is now the only voter of the new cluster %s. Start holdfastd, then run: holdfast status\n",
        r->formation.self, r->formation.cluster);
    return EXIT_SUCCESS;
}

/* ---- the program ---- */

[[nodiscard]] static int check_is_data_dir(const char *dir, struct errmsg *em)
{
    struct stat st;
    LOCAL_STR(path) = mem_printf("%s/node", dir);
    if (stat(path, &st)) {
        return err_set(em, E_INVALID, "%s is not a data directory of a node: %s: %s", dir, path,
                       strerror(errno));
    }
    return 0;
}

[[nodiscard]] static int recover_in_env(struct env *env, const char *dir, bool yes)
{
    struct errmsg em;
    struct identity id = {};
    struct recover r;
    if (identity_read(env, dir, &id, &em)) {
        return report_refusal(em.text);
    }
    int rv = recover_open(env, dir, id.node_id, id.incarnation, &r, &em);
    if (rv && rv != E_INVALID) {
        return report_refusal(em.text);
    }
    int code = rv ? report_refusal(em.text) : force_new_cluster(&r, dir, yes);
    recover_close(&r);
    return code;
}

int recover_data_dir(const char *dir, bool yes)
{
    struct errmsg em;
    if (check_is_data_dir(dir, &em) || owner_become_of(dir, &em)) {
        return report_refusal(em.text);
    }
    int lock = data_dir_lock(dir, false, &em);
    if (lock < 0) {
        return report_refusal(em.text);
    }
    struct env *env = env_uv_main(ENV_WARN);
    if (!env) {
        close(lock);
        return report_refusal(strerror(errno));
    }
    int code = recover_in_env(env, dir, yes);
    env_uv_free(env);
    close(lock);
    return code;
}
