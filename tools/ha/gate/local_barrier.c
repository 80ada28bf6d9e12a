/* local_barrier.c: finds the barrier's library and its page, and changes that page. */
#include "tools/ha/gate/local_barrier.h"

#include "protocol/base/mem.h"
#include "tools/barrier/page.h"

#include <errno.h>
#include <linux/futex.h>
#include <stdio.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#define PRELOAD_FILE "holdfast_barrier_mariadb.so"

/* ---- the library ---- */

/* An installed program has the libraries in ../lib/holdfast. In a build directory they are beside
 * it. */
static char *barrier_library(const char *name)
{
    char dir[PATH_MAX] = "/usr/bin/holdfast";
    (void)!realpath("/proc/self/exe", dir);
    *strrchr(dir, '/') = 0;
    LOCAL_STR(beside) = mem_printf("%s/%s", dir, name);
    const char *last = strrchr(dir, '/');
    return !access(beside, F_OK)
               ? mem_str(beside)
               : mem_printf("%.*s/lib/holdfast/%s", last ? (int)(last - dir) : 0, dir, name);
}

char *barrier_preload_list(void)
{
    LOCAL_STR(library) = barrier_library(PRELOAD_FILE);
    const char *others = getenv("LD_PRELOAD");
    if (!others || !others[0]) {
        return mem_str(library);
    }
    return strstr(others, library) ? mem_str(others) : mem_printf("%s:%s", library, others);
}

/* Returns NULL if this is not the directory of a server's plugins. */
static char *barrier_plugin_link(const char *plugin_dir)
{
    const char *usual[] = {"/usr/lib64/mysql/plugin", "/usr/lib/mysql/plugin"};
    for (size_t i = 0; i < sizeof usual / sizeof *usual; i++) {
        const char *dir = plugin_dir[0] ? plugin_dir : usual[i];
        LOCAL_STR(clone) = mem_printf("%s/mysql_clone.so", dir);
        if (dir[0] == '/' && !access(clone, F_OK)) {
            return mem_printf("%s%s" BARRIER_PLUGIN_FILE, dir,
                              dir[strlen(dir) - 1] == '/' ? "" : "/");
        }
    }
    return nullptr;
}

/* The server has named the directory, so root acts there only as its owner. */
static void barrier_link_plugin(struct run *r, const char *link)
{
    LOCAL_STR(library) = barrier_library(BARRIER_PLUGIN_FILE);
    LOCAL_STR(dir) = mem_printf("%.*s", (int)(strrchr(link, '/') - link), link);
    char target[PATH_MAX] = "";
    struct owner owner;
    (void)owner_find(dir, &owner, nullptr);
    AS_OWNER(owner);
    if (readlink(link, target, sizeof target - 1) > 0 && !strcmp(target, library)) {
        return;
    }
    run_say(r, "  link %s to %s", link, library);
    if (run_ok(r) && !r->options.dry_run &&
        ((unlink(link) && errno != ENOENT) || symlink(library, link)) && access(link, R_OK)) {
        run_fail(r, ERROR_file_error, "cannot create %s: %s. As root, run: ln -s %s %s", link,
                 strerror(errno), library, link);
    }
}

void barrier_provide_plugin(struct run *r, const struct local_server *s, const char *plugin_dir)
{
    LOCAL_STR(link) = s->dialect.preloads_barrier ? nullptr : barrier_plugin_link(plugin_dir);
    struct attempt attempt = run_attempt(r);
    if (link && run_ok(r)) {
        barrier_link_plugin(r, link);
    }
    run_recover(r, attempt, "the server cannot load its barrier");
}

/* ---- the page ---- */

/* A segment can outlive its creator. So another user could prepare one for each process id that a
 * server may get, and would then be believed in place of the library. */
static bool barrier_is_of_server(const struct shmid_ds *segment, pid_t server)
{
    LOCAL_STR(path) = mem_printf("/proc/%d", (int)server);
    struct stat process;
    uid_t creator = segment->shm_perm.cuid;
    return !creator || creator == geteuid() || (!stat(path, &process) && creator == process.st_uid);
}

struct page *barrier_attach(pid_t server)
{
    struct shm_info info;
    struct shmid_ds segment;
    int last = shmctl(0, SHM_INFO, (struct shmid_ds *)(void *)&info);
    for (int i = 0; server > 0 && i <= last; i++) {
        int id = shmctl(i, SHM_STAT, &segment);
        if (id < 0 || segment.shm_cpid != server || segment.shm_segsz != PAGE_BYTES ||
            !barrier_is_of_server(&segment, server)) {
            continue;
        }
        struct page *page = shmat(id, nullptr, 0);
        if ((intptr_t)page != -1 && page->magic == PAGE_MAGIC) {
            return page;
        }
        (void)shmdt(page);
    }
    return nullptr;
}

void barrier_detach(struct page **page)
{
    if (*page) {
        (void)shmdt(*page);
    }
    *page = nullptr;
}

static void barrier_wake(struct page *page)
{
    page->changes++;
    if (page->waiting) {
        syscall(SYS_futex, &page->changes, FUTEX_WAKE, INT_MAX);
    }
}

/* The mode is read before the waiting groups; see barrier_pass. */
struct guard_report barrier_read(const struct page *page)
{
    if (!page) {
        return (struct guard_report){.is_known = true};
    }
    uint64_t state = page->state;
    bool is_holding = page->waiting;
    uint64_t blocked_at = page->blocked_at, now = page_clock_ms();
    return (struct guard_report){.is_known = true,
                                 .process = page->process,
                                 .order = (uint32_t)(state >> 32),
                                 .is_armed = page_mode(state) == PAGE_ARMED,
                                 .is_lifted = page_mode(state) == PAGE_LIFTED,
                                 .has_waited = page->waits,
                                 .is_holding = is_holding,
                                 .held_ms = is_holding && now > blocked_at ? now - blocked_at : 0};
}

/* Within one era the position only grows, although a deposed leader may still send an old one. */
void barrier_store_position(struct page *page, const struct feed_position *at)
{
    uint64_t position = page_position(at->file, at->offset);
    bool is_later_era = at->era > page->era;
    if (page->is_reset && !is_later_era) {
        return;
    }
    if (at->era != page->era || !page_reaches(page->held, position)) {
        page->held = position;
    }
    page->era = at->era;
    if (is_later_era) {
        page->is_reset = false;
    }
    barrier_wake(page);
}

void barrier_obey(struct page *page, uint32_t order, bool arms)
{
    uint64_t state = page->state, next = page_state(order, arms ? PAGE_ARMED : PAGE_DISARMED);
    while (state >> 32 < order && !atomic_compare_exchange_weak(&page->state, &state, next)) {
    }
}

void barrier_arm_unasked(struct page *page)
{
    uint64_t untouched = page_state(0, PAGE_DISARMED);
    atomic_compare_exchange_strong(&page->state, &untouched, page_state(0, PAGE_ARMED));
}

void barrier_lift(struct page *page, bool frees)
{
    uint64_t state = page->state;
    while (!atomic_compare_exchange_weak(&page->state, &state,
                                         page_state((uint32_t)(state >> 32), PAGE_LIFTED))) {
    }
    page->lifts += frees;
    barrier_wake(page);
}
