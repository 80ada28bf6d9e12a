/* files.c: the file calls of the simulated env table.
 *
 * A call is done immediately on the disk of the process, and makes its env busy for as long as a
 * real call would take. The disk stores when the call began, and from when on it is durable. So a
 * crash in between finds it half done.
 *
 * Failure modes: faults that the test has planned, and the errors of a file system. Mistakes of the
 * program are a CHECK: unaligned direct I/O, or a write to a file that was opened only for
 * reading. */
#include "tests/sim/sim_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <string.h>

/* Maximum time of one file call, also on a very slow disk. After a test has made the disk fast
 * again, the last slow call may still take this long. */
constexpr struct duration CALL_MOST = SECONDS(10);

struct env_file {
    struct env_stream_head head;
    struct sim_process *process;
    struct disk_node *node;
    int flags;
    char *path;
    struct env_file *next; /* in the list of the process */
};

struct call {
    struct sim_env *env;
    struct sim_process *process;
    struct duration begun, ended;
    int code;   /* error of a planned fault; 0: none */
    bool crash; /* the process dies inside this call */
};

static struct sim_process *files_process(struct env *env)
{
    return ((struct sim_env *)env)->process;
}

static int files_planned_error(struct sim_host *host, enum sim_call what)
{
    struct fault *fault = &host->faults[what];
    if (fault->countdown == 0) {
        return 0;
    }
    if (fault->countdown > 1) {
        fault->countdown--;
        return 0;
    }
    if (!fault->forever) {
        fault->countdown = 0;
    }
    return fault->code;
}

/* Returns the error of the fault that sim_fault has set; 0: this call does not fail. */
static int files_fault_error(struct sim_host *host, enum sim_call what, const char *path,
                             bool creating)
{
    struct sim_fault *fault = &host->fault;
    bool meant = fault->countdown > 0 && (fault->calls & 1u << what) &&
                 (!fault->path || strstr(path, fault->path)) &&
                 (what != SIM_OPEN || creating || !fault->creating);
    if (!meant) {
        return 0;
    }
    if (fault->countdown > 1) {
        fault->countdown--;
        return 0;
    }
    if (!fault->forever) {
        fault->countdown = 0;
    }
    host->struck.call = what;
    snprintf(host->struck.paths[host->struck.times++ % SIM_STRUCK_PATHS],
             sizeof host->struck.paths[0], "%s", path);
    return fault->code;
}

/* Every file call begins here. The function decides how long it takes, whether it fails, and
 * whether the process dies in it. */
static struct call call_begin(struct sim_process *p, enum sim_call what, const char *path,
                              struct duration least, struct duration most, size_t bytes,
                              bool creating)
{
    struct sim_env *e = p->sim->current; /* a file may move between threads */
    struct call call = {.env = e, .process = p};
    CHECK(e && e->process == p);
    call.begun = e->clock;
    disk_settle(p->disk, p->sim->now);
    struct duration took = time_add(rng_duration(&p->sched, least, most),
                                    NANOSECONDS(bytes / 2)); /* 2 GB/s */
    if (time_ge(most, MICROSECONDS(100)) && rng_chance(&p->sched, 1) && !p->host->is_disk_steady) {
        took = time_add(took, rng_duration(&p->sched, MILLISECONDS(5),
                                           MILLISECONDS(100))); /* sometimes a disk is slow */
    }
    took = duration_mul(took, p->host->slow);
    took = time_add(took, time_ge(most, MICROSECONDS(100)) ? p->host->disk_delay : DURATION_ZERO);
    call.ended = time_max(call.begun, p->host->disk_hangs_until);
    call.ended = time_add(call.ended, time_min(took, CALL_MOST));
    sim_hash_add(p->sim, (uint64_t)what << 32 | bytes);
    if (p->ghost) {
        return call;
    }
    p->host->file_calls++;
    p->host->loop_file_calls += e->id == 0 && !p->in_start;
    call.code = files_planned_error(p->host, what);
    if (!call.code) {
        call.code = files_fault_error(p->host, what, path, creating);
    }
    call.crash = p->host->crash_in > 0 && --p->host->crash_in == 0;
    return call;
}

static void call_end(struct call *call)
{
    struct sim_process *p = call->process;
    if (call->crash && !p->ghost) {
        struct duration when = call->ended;
        if (rng_chance(&p->host->rng, 70)) {
            when = rng_chance(&p->host->rng, 50)
                       ? call->begun
                       : rng_duration(&p->host->rng, call->begun, call->ended);
        }
        process_die(p, p->host->crash_kind, when);
    }
    call->env->clock = call->ended;
}

static int files_set_error(struct errmsg *em, int code, const char *verb, const char *path)
{
    return err_set(em, code, "cannot %s %s: %s", verb, path, err_text(code));
}

static bool files_will_create(struct env *env, const char *path, int flags)
{
    struct disk_node *node = nullptr;
    struct disk *disk = files_process(env)->disk;
    if (!(flags & ENV_CREATE) || disk_open(disk, path, false, false, DURATION_ZERO, &node)) {
        return flags & ENV_CREATE;
    }
    disk_release(disk, node);
    return false;
}

int sim_open(struct env *env, const char *path, int flags, struct env_file **file,
             struct errmsg *em)
{
    struct call call = call_begin(files_process(env), SIM_OPEN, path, MICROSECONDS(5),
                                  MICROSECONDS(60), 0, files_will_create(env, path, flags));
    struct disk *disk = call.process->disk;
    struct disk_node *node = nullptr;
    int rv = call.code;
    if (!rv) {
        rv = disk_open(disk, path, flags & ENV_CREATE, flags & ENV_EXCL, call.begun, &node);
    }
    if (!rv) {
        if ((flags & ENV_TRUNC) && disk_size(node) > 0) {
            CHECK(flags & ENV_WRITE);
            disk_truncate(disk, node, 0, call.begun);
        }
        *file = mem_new(sizeof **file);
        **file = (struct env_file){
            .process = call.process, .node = node, .flags = flags, .path = mem_str(path)};
        (*file)->head.env = env;
        (*file)->next = call.process->files;
        call.process->files = *file;
    }
    call_end(&call);
    return rv ? files_set_error(em, rv, "open", path) : 0;
}

static bool files_is_aligned(const struct env_file *file, const void *data, size_t n, uint64_t at)
{
    return !(file->flags & ENV_DURABLE) ||
           ((uintptr_t)data % ENV_BLOCK == 0 && n % ENV_BLOCK == 0 && at % ENV_BLOCK == 0);
}

int sim_pread(struct env_file *file, void *data, size_t n, uint64_t at, size_t *got,
              struct errmsg *em)
{
    struct call call = call_begin(file->process, SIM_READ, file->path, MICROSECONDS(1),
                                  MICROSECONDS(8), n, false);
    CHECK(file->flags & ENV_READ);
    CHECK(files_is_aligned(file, data, n, at));
    *got = call.code ? 0 : disk_read(file->node, data, n, at);
    call_end(&call);
    return call.code ? files_set_error(em, call.code, "read", file->path) : 0;
}

static void files_report_write(const struct call *call, const struct env_file *file,
                               const void *data, size_t n, uint64_t at, struct duration durable)
{
    struct sim *sim = call->process->sim;
    if (sim->write_seen && !call->process->ghost) {
        sim->write_seen(sim->write_seen_arg, call->process->host, file->path, data, n, at, durable);
    }
}

int sim_pwrite(struct env_file *file, const void *data, size_t n, uint64_t at, struct errmsg *em)
{
    bool durable = file->flags & ENV_DURABLE;
    struct call call = call_begin(file->process, SIM_WRITE, file->path,
                                  MICROSECONDS(durable ? 60 : 2), MICROSECONDS(durable ? 400 : 10),
                                  n, false);
    struct disk *disk = call.process->disk;
    CHECK(file->flags & ENV_WRITE);
    CHECK(files_is_aligned(file, data, n, at));
    if (!call.code) {
        disk_write(disk, file->node, data, n, at, call.begun, durable ? call.ended : DISK_NEVER);
        files_report_write(&call, file, data, n, at, durable ? call.ended : DISK_NEVER);
    } else if (n > 0) {
        size_t part = (size_t)rng_below(&call.process->host->rng, n + 1);
        disk_write(disk, file->node, data, durable ? part / ENV_BLOCK * ENV_BLOCK : part, at,
                   call.begun, DISK_NEVER);
    }
    call_end(&call);
    return call.code ? files_set_error(em, call.code, "write", file->path) : 0;
}

int sim_sync(struct env_file *file, struct errmsg *em)
{
    struct call call = call_begin(file->process, SIM_SYNC, file->path, MICROSECONDS(200),
                                  MICROSECONDS(2000), 0, false);
    if (call.code) {
        disk_sync_failed(file->node);
    } else {
        disk_sync(call.process->disk, file->node, call.ended);
    }
    call_end(&call);
    return call.code ? files_set_error(em, call.code, "sync", file->path) : 0;
}

int sim_truncate(struct env_file *file, uint64_t size, struct errmsg *em)
{
    struct call call = call_begin(file->process, SIM_TRUNCATE, file->path, MICROSECONDS(5),
                                  MICROSECONDS(50), 0, false);
    CHECK(file->flags & ENV_WRITE);
    if (!call.code) {
        disk_truncate(call.process->disk, file->node, size, call.begun);
    }
    call_end(&call);
    return call.code ? files_set_error(em, call.code, "truncate", file->path) : 0;
}

int sim_size(struct env_file *file, uint64_t *size, struct errmsg *)
{
    *size = disk_size(file->node);
    return 0;
}

void sim_close(struct env_file *file)
{
    struct env_file **at = &file->process->files;
    while (*at != file) {
        CHECK(*at);
        at = &(*at)->next;
    }
    *at = file->next;
    disk_release(file->process->disk, file->node);
    mem_free(file->path);
    mem_free(file);
}

const char *files_first_open(const struct sim_process *process)
{
    return process->files ? process->files->path : nullptr;
}

int sim_rename(struct env *env, const char *from, const char *to, struct errmsg *em)
{
    struct call call = call_begin(files_process(env), SIM_RENAME, from, MICROSECONDS(10),
                                  MICROSECONDS(50), 0, false);
    int rv = call.code ? call.code : disk_rename(call.process->disk, from, to, call.begun);
    call_end(&call);
    return rv ? files_set_error(em, rv, "rename", from) : 0;
}

int sim_unlink(struct env *env, const char *path, struct errmsg *em)
{
    struct call call = call_begin(files_process(env), SIM_UNLINK, path, MICROSECONDS(10),
                                  MICROSECONDS(50), 0, false);
    int rv = call.code ? call.code : disk_unlink(call.process->disk, path, call.begun);
    call_end(&call);
    return rv ? files_set_error(em, rv, "remove", path) : 0;
}

int sim_mkdir(struct env *env, const char *path, struct errmsg *em)
{
    struct call call = call_begin(files_process(env), SIM_MKDIR, path, MICROSECONDS(10),
                                  MICROSECONDS(50), 0, false);
    int rv = call.code ? call.code : disk_mkdir(call.process->disk, path, call.begun);
    call_end(&call);
    return rv ? files_set_error(em, rv, "create directory", path) : 0;
}

int sim_sync_dir(struct env *env, const char *path, struct errmsg *em)
{
    struct call call = call_begin(files_process(env), SIM_SYNC_DIR, path, MICROSECONDS(200),
                                  MICROSECONDS(2000), 0, false);
    int rv = call.code ? call.code : disk_sync_dir(call.process->disk, path, call.ended);
    call_end(&call);
    return rv ? files_set_error(em, rv, "sync directory", path) : 0;
}

int sim_list_dir(struct env *env, const char *path, void (*entry)(void *arg, const char *name),
                 void *arg, struct errmsg *em)
{
    struct call call = call_begin(files_process(env), SIM_READ, path, MICROSECONDS(5),
                                  MICROSECONDS(50), 0, false);
    int rv = call.code;
    call_end(&call);
    if (!rv) {
        rv = disk_list(call.process->disk, path, entry, arg);
    }
    return rv ? files_set_error(em, rv, "list", path) : 0;
}
