/* test_new_cluster: a node that has lost the other members becomes a new cluster, alone.
 *
 * It keeps everything in its log, and gets a new list of members and a new cluster name. Whichever
 * call fails, and wherever the process ends, the data directory belongs either to the old cluster,
 * unchanged, or to the complete new one. */
#include "node/identity/data_dir.h"
#include "node/offline/offline.h"
#include "raft/core/known_logs.h"
#include "raft/new_cluster.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "tests/unit/raft/sim_life.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define OLD_CLUSTER "3e11fa47-71ca-41e1-9e33-c80aa9429562"

constexpr int SELF = 3;
constexpr int RANDOM_PART = 0xabc;
constexpr int COUNTER = 2;
constexpr int TEXT_MAX = 4096;
constexpr int FAILED = 70;
constexpr int NOT_REACHED = 71;
constexpr int STEPS_MAX = 200;

/* How the data directory differs from that of a normal voter in a cluster of three. */
struct variation {
    enum formation_phase phase; /* 0: FORMED */
    unsigned voters;            /* 0: 3 */
    bool empty, retired, replaced, strange;
    uint32_t level;                  /* the cluster's feature level */
    bool snapshot;                   /* a snapshot covers the whole log */
    const struct record *old_record; /* the log has it before the level rises */
    uint32_t old_level;              /* the level of that entry */
};

static const struct rio_handler no_handler = {};
static unsigned dirs;

/* ---- a data directory ---- */

static void address_of(uint64_t id, char *text, size_t size)
{
    struct formation_member m = {.id = id, .incarnation = id == SELF ? RANDOM_PART : 0x100 + id};
    snprintf(m.address, sizeof m.address, "10.0.0.%u:4307", (unsigned)id);
    formation_address(&m, text, size);
}

static struct wal_record configuration_record(const struct variation *v)
{
    struct raft_configuration configuration;
    struct raft_buffer bytes;
    raft_configuration_init(&configuration);
    for (unsigned id = SELF; id > SELF - (v->voters ? v->voters : 3); id--) {
        char address[FORMATION_ADDRESS + 32];
        address_of(v->replaced && id == SELF ? 9 : id, address, sizeof address);
        UNIT_INT(raft_configuration_add(&configuration, id, address, RAFT_VOTER), 0);
    }
    UNIT_INT(raft_configuration_encode(&configuration, &bytes), 0);
    raft_configuration_close(&configuration);
    return (struct wal_record){.type = RAFT_CHANGE, .data = bytes.base, .len = bytes.len};
}

static void put(struct rio *rio, struct buf *b)
{
    struct wal_record record = {.type = RAFT_COMMAND, .data = b->data, .len = b->len};
    UNIT_INT(b->err, 0);
    rio_extend(rio, &record, 1);
    buf_free(b);
}

static void put_member(struct rio *rio, uint64_t id, enum member_goal goal)
{
    struct entry_member m = {
        .verb = MEMBER_PLAN, .id = id, .goal = goal, .fresh = goal != MEMBER_GONE};
    struct buf b;
    snprintf(m.address, sizeof m.address, "%s", goal == MEMBER_GONE ? "" : "10.0.0.9:4307");
    buf_init(&b, ENTRY_MAX);
    entry_put_member(&b, &m);
    put(rio, &b);
}

static void put_log(struct rio *rio, const struct variation *v)
{
    struct wal_record first = configuration_record(v);
    struct buf b;
    rio_extend(rio, &first, 1);
    raft_free((void *)(uintptr_t)first.data);
    buf_init(&b, ENTRY_MAX);
    struct record uuid = {.kind = RECORD_IDENTITY};
    snprintf(uuid.identity.uuid, sizeof uuid.identity.uuid, "%s", OLD_CLUSTER);
    entry_put_record(&b, &uuid);
    put(rio, &b);
    for (unsigned i = 0; i < COUNTER; i++) { /* plans to replace the nodes 1 and 2 */
        put_member(rio, 1 + i, MEMBER_VOTER);
    }
    put_member(rio, v->retired ? SELF : 8, MEMBER_GONE);
    if (v->old_record) {
        buf_init(&b, ENTRY_MAX);
        entry_put_record(&b, v->old_record);
        entry_set_level(&b, v->old_level);
        put(rio, &b);
    }
    if (v->level) {
        struct entry_member m = {.verb = MEMBER_LEVEL, .level = v->level};
        buf_init(&b, ENTRY_MAX);
        entry_put_member(&b, &m);
        put(rio, &b);
    }
    if (v->strange) {
        buf_init(&b, ENTRY_MAX);
        buf_str(&b, "no entry of any kind that is known here");
        put(rio, &b);
    }
}

/* Stores a snapshot of the whole log, as if all of it had been applied. The log stays too. */
static void put_snapshot(struct env *env, const char *dir, struct rio *rio)
{
    const struct wal_found *found = rio_found(rio);
    const struct wal_record *last = &found->records[found->n - 1];
    struct snapshot s = {.index = last->index, .term = last->term, .configuration_index = 1};
    struct state *state = state_new();
    struct state_effect effect;
    struct errmsg em;
    for (size_t i = 1; i < found->n; i++) {
        UNIT_INT(state_apply(state, found->records[i].index, found->records[i].data,
                             found->records[i].len, &effect),
                 0);
    }
    for (uint64_t id = 1; id <= 3; id++) {
        char address[CONFIGURATION_ADDRESS];
        address_of(id, address, sizeof address);
        UNIT_INT(raft_configuration_add(&s.members, id, address, RAFT_VOTER), 0);
    }
    buf_init(&s.data, SNAPSHOT_DATA_MAX);
    state_encode(state, &s.data);
    UNIT_INT(snapshot_write(env, dir, SNAPSHOT_FILE, &s, &em), 0);
    snapshot_free(&s);
    state_free(state);
}

static void prepare_in(struct env *env, const char *dir, const struct variation *v)
{
    char *raft = mem_printf("%s/raft", dir);
    struct formation_member members[3];
    struct formation f;
    struct errmsg em;
    struct rio *rio;
    memset(members, 0, sizeof members);
    UNIT_INT(env_make_dir(env, dir, "raft", &em), 0);
    for (uint64_t i = 0; i < 3; i++) {
        members[i] = (struct formation_member){
            .id = i + 1, .incarnation = i + 1 == SELF ? RANDOM_PART : 0x101 + i};
        snprintf(members[i].address, sizeof members[i].address, "10.0.0.%u:4307", (unsigned)i + 1);
    }
    UNIT_REQUIRE(rio_open(env, raft, &no_handler, nullptr, &rio, &em) == 0);
    UNIT_REQUIRE(rio_resume(rio, &em) == 0);
    UNIT_REQUIRE(formation_open(env, raft, SELF, RANDOM_PART, members, 3, &f, &em) == 0);
    if (v->phase != FORMATION_EMPTY) {
        formation_joined(&f, OLD_CLUSTER, members, 3);
    }
    if (!v->phase) {
        formation_formed(&f);
    }
    if (v->phase == FORMATION_REMOVED) {
        formation_removed(&f, "was told to go");
    }
    if (!v->empty) {
        put_log(rio, v);
    }
    if (v->snapshot) {
        put_snapshot(env, raft, rio);
    }
    formation_close(&f);
    UNIT_INT(rio_remember(rio, &em), 0);
    known_logs_take(rio_known_logs(rio),
                    &(struct known_log){.id = 1, .incarnation = 0x101, .held = 9, .term = 9}, 1);
    known_logs_store(rio_known_logs(rio));
    rio_free(rio);
    mem_free(raft);
}

/* Makes a data directory on the real disk. */
static char *prepare(const struct variation *v)
{
    char *dir = mem_printf("%s/%u", unit_tmpdir(), ++dirs);
    struct env *env = test_env_new(1);
    UNIT_TRUE(mkdir(dir, 0700) == 0);
    prepare_in(env, dir, v);
    UNIT_UINT(test_env_open_files(env), 0);
    test_env_free(env);
    return dir;
}

/* ---- the result ---- */

static bool says_alone(const struct raft_configuration *configuration, uint64_t incarnation)
{
    struct formation_member m = {};
    const struct raft_server *me = configuration_find(configuration, SELF);
    return configuration->n == 1 && me && me->role == RAFT_VOTER &&
           !formation_address_parse(me->address, &m) && m.incarnation == incarnation &&
           !strcmp(m.address, "10.0.0.3:4307");
}

static bool holds_all(const struct state *s)
{
    return !strcmp(state_uuid(s), OLD_CLUSTER) && state_members_retired(&s->members, 8);
}

enum found { FOUND_WRONG, FOUND_OLD, FOUND_NEW };

/* Opens the data directory as a start of the node does, which also finishes an interrupted
 * recovery. Returns whether it now belongs to the old cluster, unchanged, or to the complete new
 * one. */
static enum found look_in(struct env *env, const char *dir)
{
    struct recover r;
    struct errmsg em = {""};
    int rv = recover_open(env, dir, SELF, RANDOM_PART, &r, &em);
    enum found found = FOUND_WRONG;
    if (rv && rv != E_INVALID) {
        fprintf(stderr, "%s: %s\n", dir, em.text);
        return found;
    }
    if (r.formation.phase == FORMATION_FORMED && !strcmp(r.formation.cluster, OLD_CLUSTER)) {
        found = !rv && r.formation.n == 3 && r.configuration.n == 3 &&
                        r.state->members.counter == COUNTER && holds_all(r.state)
                    ? FOUND_OLD
                    : FOUND_WRONG;
    } else if (r.formation.phase == FORMATION_ALONE) {
        found = !recover_finish(r.rio, &r.formation, &em) ? FOUND_NEW : FOUND_WRONG;
    } else if (r.formation.phase == FORMATION_FORMED && r.formation.cluster[0]) {
        found = FOUND_NEW;
    }
    recover_close(&r);
    if (found == FOUND_NEW) { /* open it again, to see what is on disk */
        uint64_t incarnation = (COUNTER + 1ull) << INCARNATION_RANDOM_BITS | RANDOM_PART;
        rv = recover_open(env, dir, SELF, RANDOM_PART, &r, &em);
        bool same = rv == E_INVALID && strstr(em.text, "is already the only voter") &&
                    r.formation.phase == FORMATION_FORMED && r.formation.n == 1 &&
                    r.formation.members[0].incarnation == incarnation &&
                    strcmp(r.formation.cluster, OLD_CLUSTER) != 0;
        found = same && says_alone(&r.configuration, incarnation) &&
                        r.state->members.counter == COUNTER + 1 && holds_all(r.state)
                    ? FOUND_NEW
                    : FOUND_WRONG;
        recover_close(&r);
    }
    return found;
}

static enum found look(const char *dir)
{
    struct env *env = test_env_new(1);
    enum found found = look_in(env, dir);
    UNIT_UINT(test_env_open_files(env), 0);
    test_env_free(env);
    return found;
}

static void run_command(const char *const *command)
{
    int status = -1;
    pid_t pid = fork();
    if (pid == 0) {
        execvp(command[0], (char *const *)(uintptr_t)command);
        _exit(1);
    }
    UNIT_TRUE(waitpid(pid, &status, 0) == pid && WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

static void remove_dir(char *dir)
{
    run_command((const char *const[]){"rm", "-rf", dir, nullptr});
    mem_free(dir);
}

static char *copy_of(const char *dir)
{
    char *copy = mem_printf("%s/%u", unit_tmpdir(), ++dirs);
    run_command((const char *const[]){"cp", "-a", "--sparse=always", dir, copy, nullptr});
    return copy;
}

/* ---- the recovery ---- */

/* Runs the recovery in a process of its own, whose call number `fail_at` fails. Returns the exit
 * status. */
static int life(const char *dir, uint64_t fail_at)
{
    int status = -1, null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    pid_t pid = fork();
    if (pid == 0) {
        struct recover r;
        struct errmsg em;
        struct env *env = test_env_new(fail_at + 1);
        test_env_fatal_to(env, null);
        test_env_fail(env, fail_at, EIO, true);
        int rv = recover_open(env, dir, SELF, RANDOM_PART, &r, &em);
        rv = rv ? rv : recover_force(&r, &em);
        _exit(rv ? FAILED : fail_at && !test_env_failed(env) ? NOT_REACHED : 0);
    }
    close(null);
    CU_ASSERT_TRUE_FATAL(waitpid(pid, &status, 0) == pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void one_becomes_a_cluster(void)
{
    struct variation v = {};
    struct recover r;
    struct errmsg em = {""};
    char *dir = prepare(&v);
    UNIT_INT(look(dir), FOUND_OLD);
    struct env *env = test_env_new(1);
    UNIT_REQUIRE(recover_open(env, dir, SELF, RANDOM_PART, &r, &em) == 0);
    uint64_t last = r.last_index, term = r.last_term;
    UNIT_UINT(r.configuration.n, 3);
    UNIT_UINT(last, 3 + COUNTER);
    UNIT_UINT(r.state->index, last);
    UNIT_INT(recover_force(&r, &em), 0);
    UNIT_TRUE(strcmp(r.formation.cluster, OLD_CLUSTER) != 0);
    recover_close(&r);
    /* the node is the only voter now: there is nothing to force any more */
    UNIT_INT(recover_open(env, dir, SELF, RANDOM_PART, &r, &em), E_INVALID);
    UNIT_UINT(r.last_index, last + 2);
    UNIT_UINT(r.last_term, term + 1);
    /* the plan for node 1, which was not finished, is still there */
    UNIT_TRUE(r.state->members.n_plans && state_members_plan(&r.state->members, 1));
    recover_close(&r);
    UNIT_UINT(test_env_open_files(env), 0);
    test_env_free(env);
    UNIT_INT(look(dir), FOUND_NEW);
    remove_dir(dir);
}

/* The log still has entries that the snapshot covers. They must not be applied twice. */
static void what_the_snapshot_has_counts(void)
{
    struct variation v = {.snapshot = true, .level = FEATURE_LEVEL};
    char *dir = prepare(&v);
    UNIT_INT(look(dir), FOUND_OLD);
    UNIT_INT(life(dir, 0), 0);
    UNIT_INT(look(dir), FOUND_NEW);
    remove_dir(dir);
}

static void refused(const struct variation *v, int want, const char *text)
{
    struct recover r;
    struct errmsg em = {""};
    char *dir = prepare(v);
    struct env *env = test_env_new(1);
    int rv = recover_open(env, dir, SELF, RANDOM_PART, &r, &em);
    UNIT_INT(rv, want);
    if (!UNIT_TRUE(strstr(em.text, text) != nullptr)) {
        printf("# expected '%s', got '%s'\n", text, em.text);
    }
    if (!rv || rv == E_INVALID) {
        recover_close(&r);
    }
    UNIT_UINT(test_env_open_files(env), 0);
    test_env_free(env);
    remove_dir(dir);
}

static void who_cannot_be_one_is_told(void)
{
    refused(&(struct variation){.phase = FORMATION_EMPTY, .empty = true}, E_INVALID,
            "was never a member");
    refused(&(struct variation){.phase = FORMATION_JOINED, .empty = true}, E_INVALID,
            "has not received anything");
    refused(&(struct variation){.retired = true}, E_INVALID, "was removed from cluster");
    /* only the file raft/cluster says that the node was removed, not its log */
    refused(&(struct variation){.phase = FORMATION_REMOVED}, E_INVALID, "was told to go");
    refused(&(struct variation){.replaced = true}, E_INVALID, "removed or replaced");
    refused(&(struct variation){.voters = 1}, E_INVALID, "is already the only voter");
    refused(&(struct variation){.strange = true}, E_MALFORMED, "cannot read log entry");
    refused(&(struct variation){.phase = FORMATION_JOINED}, 0, "");
}

/* The cluster was upgraded to feature level 5. A program that supports only level 4 must not change
 * its log: it refuses to recover it, as it refuses to start with it (raft/cluster.c). */
static void a_newer_level_is_refused(void)
{
    const char *text = "the cluster uses feature level 5, this holdfastd supports only 4: install";
    CU_ASSERT_TRUE_FATAL(FEATURE_LEVEL == 4);
    refused(&(struct variation){.level = 5}, E_VERSION, text);
    refused(&(struct variation){.level = 5, .snapshot = true}, E_VERSION, text);
    refused(&(struct variation){.level = 4}, 0, "");
    for (unsigned version = 0; version <= 5; version++) {
        struct entry_head head;
        struct cur body;
        struct buf b;
        buf_init(&b, ENTRY_MAX);
        entry_noop(&b);
        entry_set_level(&b, 5); /* a program never writes a version that it cannot read */
        UNIT_INT(b.data[0], 4);
        b.data[0] = (uint8_t)version;
        UNIT_INT(entry_read(b.data, b.len, &head, &body),
                 version >= 1 && version <= 4 ? 0 : E_VERSION);
        buf_free(&b);
    }
}

static void a_cluster_below_the_oldest_level_is_refused(void)
{
    static const struct record same = {.kind = RECORD_FENCE}, changed = {.kind = RECORD_CHECK};
    const char *text = "upgrade to 0.5 first";
    refused(&(struct variation){.level = 3}, E_VERSION, text);
    refused(&(struct variation){.level = 3, .snapshot = true}, E_VERSION, text);
    /* These are new clusters of versions 0.4 and 0.5, which have not stored a level yet. */
    refused(&(struct variation){.old_record = &same, .old_level = 2}, E_VERSION, text);
    refused(&(struct variation){.old_record = &changed, .old_level = 3}, 0, "");
    /* An upgraded cluster may still have older entries, which are valid if their layout is. */
    refused(&(struct variation){.old_record = &same, .old_level = 2, .level = 4}, 0, "");
    refused(&(struct variation){.old_record = &changed, .old_level = 3, .level = 4}, 0, "");
    refused(&(struct variation){.old_record = &changed, .old_level = 2, .level = 4}, E_VERSION,
            text);
}

/* ---- a crash at each call ---- */

#define SIM_DIR "/d"

static void sim_prepares(const struct sim_life *life, void *)
{
    struct variation v = {};
    UNIT_INT(env_make_dir(life->env, "/", "d", nullptr), 0);
    prepare_in(life->env, SIM_DIR, &v);
}

/* Sets *arg to true if the process was not killed before the end. */
static void sim_forces(const struct sim_life *life, void *arg)
{
    struct recover r;
    struct errmsg em = {""};
    int rv = recover_open(life->env, SIM_DIR, SELF, RANDOM_PART, &r, &em);
    bool known = !rv || rv == E_INVALID;
    UNIT_TRUE(known);
    if (!rv) {
        UNIT_INT(recover_force(&r, &em), 0);
    }
    if (known) {
        recover_close(&r);
    }
    *(bool *)arg = !sim_process_is_ghost(life->process);
}

static void sim_looks(const struct sim_life *life, void *arg)
{
    *(enum found *)arg = look_in(life->env, SIM_DIR);
}

static void failure(void *, const char *text)
{
    printf("# %s\n", text);
}

/* Kills the process at file call `call`, and the second attempt, which continues the first one, at
 * call `again` (0: no second attempt). Returns what the data directory is then. */
static enum found crash_twice(uint64_t seed, uint64_t call, uint64_t again, enum sim_crash kind,
                              bool *through)
{
    struct sim *sim = sim_new(seed);
    struct sim_host *host = sim_host_new(sim, "a");
    enum found found = FOUND_WRONG;
    bool second = true;
    sim_on_failure(sim, failure, nullptr);
    *through = false;
    (void)sim_life(host, sim_prepares, nullptr);
    sim_crash_after(host, call, kind);
    (void)sim_life(host, sim_forces, through);
    sim_crash_after(host, again, kind);
    if (again) {
        (void)sim_life(host, sim_forces, &second);
        sim_crash_after(host, 0, kind);
    }
    (void)sim_life(host, sim_looks, &found);
    UNIT_TRUE(!sim_failed(sim));
    sim_free(sim);
    return found;
}

static void crashes(enum sim_crash kind)
{
    unsigned old = 0, new = 0;
    uint64_t call = 0;
    for (bool through = false; !through && call < STEPS_MAX;) {
        call++;
        for (uint64_t again = 0; again < 40; again += again ? 13 : 12) {
            bool this_one;
            enum found found = crash_twice(unit_seed() + call, call, again, kind, &this_one);
            through = through || this_one;
            old += found == FOUND_OLD;
            new += found == FOUND_NEW;
            if (!UNIT_TRUE(found == FOUND_OLD || found == FOUND_NEW) ||
                !UNIT_TRUE(!this_one || found == FOUND_NEW)) {
                printf("# crash at call %u, then at %u\n", (unsigned)call, (unsigned)again);
            }
        }
    }
    printf("# %u calls; the old cluster was there %u times, the new one %u times\n",
           (unsigned)call - 1, old, new);
    UNIT_TRUE(old > 10 && new > 10);
    UNIT_TRUE(call < STEPS_MAX);
}

static void a_crash_at_any_call(void)
{
    crashes(SIM_KILL);
}

static void a_power_loss_at_any_call(void)
{
    crashes(SIM_POWER);
}

static void a_call_that_fails(void)
{
    /* test_env counts each name in a directory listing as a call, but such a call cannot fail. So
     * only 10 calls in a row that did not fail mean that the recovery has no more calls. */
    unsigned failed = 0, new = 0, missed = 0;
    struct variation v = {};
    uint64_t at = 0;
    char *whole = prepare(&v);
    for (int end = 0; missed < 10 && at < STEPS_MAX;) {
        char *dir = copy_of(whole);
        at++;
        end = life(dir, at);
        enum found found = look(dir);
        if (!UNIT_TRUE(found == FOUND_OLD || found == FOUND_NEW) ||
            !UNIT_TRUE(end != 0 || found == FOUND_NEW)) {
            printf("# call %u fails: ends with %d\n", (unsigned)at, end);
        }
        missed = end == NOT_REACHED ? missed + 1 : 0;
        failed += end == FAILED || end == TEST_ENV_FATAL;
        new += found == FOUND_NEW;
        remove_dir(dir);
    }
    remove_dir(whole);
    printf("# %u calls; %u failures ended it, the new cluster was there %u times\n",
           (unsigned)at - 1, failed, new);
    UNIT_TRUE(failed > 10 && new > 2);
    UNIT_TRUE(at < STEPS_MAX);
}

/* ---- holdfastd --force-new-cluster ---- */

static void write_identity(const char *dir)
{
    struct env *env = test_env_new(1);
    struct buf b;
    struct errmsg em;
    buf_init(&b, 1000);
    buf_printf(&b, "format=1\nid=%d\nincarnation=%016x\nserver_uuid=%s\nserver_id=7\n", SELF,
               RANDOM_PART, OLD_CLUSTER);
    buf_printf(&b, "sum=%08x\n", crc32c_of(0, b.data, b.len));
    UNIT_INT(env_replace_file(env, dir, "node", b.data, b.len, &em), 0);
    buf_free(&b);
    test_env_free(env);
}

/* Runs the command without a terminal. Its output goes to `text`. */
static int run_on(const char *dir, bool yes, char text[TEXT_MAX])
{
    int fds[2], status = -1;
    size_t n = 0;
    CU_ASSERT_TRUE_FATAL(pipe(fds) == 0);
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
        close(fds[0]);
        if (dup2(null, 0) < 0 || dup2(fds[1], 1) < 0 || dup2(fds[1], 2) < 0) {
            _exit(FAILED);
        }
        int code = recover_data_dir(dir, yes);
        fflush(stdout);
        _exit(code);
    }
    close(fds[1]);
    for (ssize_t got = 1; got > 0 && n < TEXT_MAX - 1; n += got > 0 ? (size_t)got : 0) {
        got = read(fds[0], text + n, TEXT_MAX - 1 - n);
    }
    text[n] = 0;
    close(fds[0]);
    CU_ASSERT_TRUE_FATAL(waitpid(pid, &status, 0) == pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void says(const char *text, const char *what)
{
    if (!UNIT_TRUE(strstr(text, what) != nullptr)) {
        printf("# '%s' is missing in:\n%s\n", what, text);
    }
}

static void it_says_what_may_be_lost_and_asks(void)
{
    struct variation v = {};
    struct errmsg em;
    char text[TEXT_MAX];
    char *dir = prepare(&v);
    UNIT_INT(run_on(dir, true, text), 2);
    says(text, "is not a data directory");
    write_identity(dir);
    int lock = data_dir_lock(dir, false, &em);
    UNIT_TRUE(lock >= 0);
    UNIT_INT(run_on(dir, true, text), 2);
    says(text, "is in use by another holdfastd");
    close(lock);
    UNIT_INT(run_on(dir, false, text), 1);
    says(text, "Node 3 of cluster " OLD_CLUSTER);
    says(text, "1  10.0.0.1:4307  voter\n");
    says(text, "3  10.0.0.3:4307  voter, this node\n");
    says(text, "ends with entry 5 of term ");
    says(text, "Everything that nodes 1 and 2 had and this node is missing");
    says(
        text,
        "Node 1 had everything up to entry 9, which is more than this node has; it may have had more");
    says(text, "It is not known what node 2 had");
    says(text, "confirm with --yes");
    UNIT_INT(look(dir), FOUND_OLD);
    UNIT_INT(run_on(dir, true, text), 0);
    says(text, ". Start holdfastd, then run");
    UNIT_INT(look(dir), FOUND_NEW);
    UNIT_INT(run_on(dir, true, text), 2);
    says(text, "is already the only voter of cluster");
    remove_dir(dir);
}

/* With two voters, a majority is both. So this node has every acknowledged transaction. */
static void nothing_is_lost_of_two(void)
{
    struct variation v = {.voters = 2};
    char text[TEXT_MAX];
    char *dir = prepare(&v);
    write_identity(dir);
    UNIT_INT(run_on(dir, true, text), 0);
    says(text, "Nothing that was acknowledged");
    UNIT_INT(look(dir), FOUND_NEW);
    remove_dir(dir);
}

UNIT_MAIN("recover", UNIT_TEST(one_becomes_a_cluster), UNIT_TEST(what_the_snapshot_has_counts),
          UNIT_TEST(who_cannot_be_one_is_told), UNIT_TEST(a_newer_level_is_refused),
          UNIT_TEST(a_cluster_below_the_oldest_level_is_refused), UNIT_TEST(a_crash_at_any_call),
          UNIT_TEST(a_power_loss_at_any_call), UNIT_TEST(a_call_that_fails),
          UNIT_TEST(it_says_what_may_be_lost_and_asks), UNIT_TEST(nothing_is_lost_of_two))
