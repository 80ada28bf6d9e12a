/* feeder.c: keeps a feed open to every node, and passes what arrives on to the barrier.
 *
 * Happy path: each node has a thread, which logs in and then only reads. So a node that hangs
 * delays nothing, and a new leader finds its connection ready. The main thread does whatever
 * touches a disk: it follows the list of nodes, and stores the addresses that their names have had.
 *
 * Failure modes:
 * - A connection fails, or is silent. Its thread connects again, for as long as the node is listed.
 * - The name server is down, or this host's clock is wrong. A node is tried at its last address
 *   first, and the dates in its certificate are ignored.
 * - This process dies or hangs. Commits wait until the guard has started another one
 * (supervisor.c). */
#include "tools/ha/gate/feeder.h"

#include "protocol/base/mem.h"
#include "protocol/wire/command.h"
#include "tools/barrier/page.h"
#include "tools/common/client/host_password.h"
#include "tools/common/client/input.h"
#include "tools/ha/gate/local_barrier.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

constexpr int LOOK_MS = 100;
constexpr int LIST_MS = 1000;    /* between two reads of the list of nodes */
constexpr int CONNECT_MS = 2000; /* for a connect and its login */
constexpr int RETRY_FIRST_MS = 20;
constexpr int RETRY_MAX_MS = 500;
constexpr int LOOKUP_PAUSES = 10; /* failing lookups take at most a tenth of the time */
constexpr int DENIED_MS = 5000;   /* the longest pause after a refused login, which the node logs */
constexpr int KILL_MS = 2000; /* a server that is not the source may hold a group for this long */

struct feeder;

struct feed_thread {
    struct feeder *feeder;
    bool runs, is_listed;
    struct env_addr node;
    char ip[CONN_IP_SIZE]; /* at which the node was last reached; "": nowhere yet */
    double lookup_at;      /* before this time, only `ip` is tried */
    unsigned rotations;    /* the value of feeder.rotations when the connection was opened */
};

struct feeder {
    const struct local_server *s;
    const struct local_process *server;
    const struct node *account;
    const struct volume_memory *volumes;
    pthread_mutex_t lock; /* for the rest; it is never held during I/O */
    struct page *page;    /* NULL: the server has no barrier, or not yet */
    char *certificates;
    struct host_passwords passwords;
    unsigned rotations; /* counts the new passwords that the cluster has confirmed */
    bool has_new_ip;
    /* An order to arm waits until the cluster holds what the server had written when it came. */
    uint32_t pending_order;
    uint64_t pending_position;
    struct feed_thread threads[2 * NODE_ADDRS_MAX]; /* that of a removed node may linger */
};

/* ---- messages ---- */

/* Arming at once would stop a source while the cluster catches up. It would stop it forever on a
 * server version whose positions the library misreads. */
static void feeder_arm_if_caught_up(struct feeder *f)
{
    if (!f->pending_order) {
        return;
    }
    if (!page_reaches(f->page->written, f->pending_position)) { /* the binlog was reset */
        f->pending_position = f->page->written;
    }
    if (!f->pending_position || page_cluster_holds(f->page, f->pending_position)) {
        barrier_obey(f->page, f->pending_order, true);
        f->pending_order = 0;
    }
}

/* Returns true if the server has to be killed. */
static bool feeder_take_order(struct feeder *f, const struct feed_order *order)
{
    if (order->verb == ORDER_LIFT) {
        f->pending_order = 0;
        barrier_lift(f->page, true);
    }
    if (order->process != f->page->process || order->number < barrier_read(f->page).order) {
        return false;
    }
    if (order->verb == ORDER_ARM && order->number > f->pending_order) {
        f->pending_order = order->number;
        f->pending_position = f->page->written;
    } else if (order->verb == ORDER_DISARM || order->verb == ORDER_DISARM_OR_KILL) {
        barrier_obey(f->page, order->number, false);
    }
    return order->verb == ORDER_DISARM_OR_KILL && barrier_read(f->page).held_ms >= KILL_MS;
}

[[nodiscard]] static int feeder_take_message(struct feeder *f, struct conn *conn,
                                             const struct feed_message *m, struct errmsg *em)
{
    pthread_mutex_lock(&f->lock);
    bool must_kill = f->page && m->kind == FEED_ORDER && feeder_take_order(f, &m->order);
    if (f->page && m->kind == FEED_POSITION) {
        barrier_store_position(f->page, &m->position);
    }
    bool was_pending = f->pending_order;
    feeder_arm_if_caught_up(f);
    bool reports = m->kind == FEED_ORDER || (was_pending && !f->pending_order);
    struct feed_message answer = {.kind = FEED_REPORT};
    if (reports) {
        answer.report = barrier_read(f->page);
        volumes_report(f->volumes, &answer.report);
    }
    pthread_mutex_unlock(&f->lock);
    if (must_kill && syscall(SYS_pidfd_send_signal, f->server->fd, SIGKILL, nullptr, 0)) {
        report_warn("cannot kill the server, which is not the source: %s", strerror(errno));
    } else if (must_kill) {
        report_warn("killed the server: it is not the source, and its barrier held a commit");
    }
    return reports ? conn_feed_send(conn, &answer, em) : 0;
}

/* ---- the thread of one node ---- */

[[nodiscard]] static int feeder_connect(struct feed_thread *t, struct conn **conn, bool *refused,
                                        struct errmsg *em)
{
    struct feeder *f = t->feeder;
    pthread_mutex_lock(&f->lock);
    LOCAL_STR(certificates) = f->certificates ? mem_str(f->certificates) : nullptr;
    LOCAL_STR(ip) = mem_str(t->ip);
    struct host_passwords passwords = f->passwords;
    t->rotations = f->rotations;
    pthread_mutex_unlock(&f->lock);
    struct conn_opts opts = {.addr = t->node,
                             .ip = ip[0] ? ip : nullptr,
                             .user = f->account->user ? f->account->user : "root",
                             .password = f->account->password,
                             .tls_mode = tls_choice_mode(&f->account->tls),
                             .ssl_ca = certificates,
                             .ignores_dates = true,
                             .connect_ms = CONNECT_MS,
                             .answer_ms = duration_ms(FEED_SILENCE)};
    int rv = host_password_log_in(&passwords, &opts, conn, refused, em);
    double began = clock_seconds();
    if (rv && opts.ip && began >= t->lookup_at) { /* the name may have moved */
        opts.ip = nullptr;
        rv = host_password_log_in(&passwords, &opts, conn, refused, em);
        /* While this thread waits for a silent name server, it misses the return of its node. */
        t->lookup_at = rv == E_NOTFOUND ? began + LOOKUP_PAUSES * (clock_seconds() - began) : 0;
    }
    if (!rv && !opts.ip && !t->node.is_path && strcmp(t->node.host, conn_peer_ip(*conn)) != 0) {
        pthread_mutex_lock(&f->lock);
        f->has_new_ip |= strcmp(t->ip, conn_peer_ip(*conn)) != 0;
        snprintf(t->ip, sizeof t->ip, "%s", conn_peer_ip(*conn));
        pthread_mutex_unlock(&f->lock);
    }
    return rv;
}

/* A login with the new password makes the node end all feeds that have the old one. */
static bool feeder_has_new_password(struct feed_thread *t)
{
    pthread_mutex_lock(&t->feeder->lock);
    bool is_new = t->rotations != t->feeder->rotations;
    pthread_mutex_unlock(&t->feeder->lock);
    return is_new;
}

/* Returns when the connection has failed, or is to be renewed. True: it has worked until then. */
static bool feeder_use_connection(struct feed_thread *t, bool *refused, struct errmsg *em)
{
    struct conn *conn;
    struct feed_message m;
    bool has_worked = false;
    int rv = feeder_connect(t, &conn, refused, em);
    rv = rv ? rv : conn_feed_begin(conn, t->feeder->s->server_id, em);
    while (!rv && !(has_worked && feeder_has_new_password(t)) &&
           !(rv = conn_feed_next(conn, &m, em))) {
        has_worked = true;
        rv = feeder_take_message(t->feeder, conn, &m, em);
    }
    *refused |= rv == E_UNSUPPORTED;
    conn_close(conn);
    return has_worked;
}

static bool feeder_keeps_thread(struct feed_thread *t)
{
    pthread_mutex_lock(&t->feeder->lock);
    bool runs = t->runs = t->is_listed;
    pthread_mutex_unlock(&t->feeder->lock);
    return runs;
}

static void *feeder_serve_node(void *arg)
{
    struct feed_thread *t = arg;
    unsigned pause_ms = RETRY_FIRST_MS;
    struct errmsg said = {""};
    do {
        struct errmsg em = {""};
        bool refused;
        if (feeder_use_connection(t, &refused, &em)) {
            pause_ms = RETRY_FIRST_MS;
            said.text[0] = 0;
        } else if (strcmp(said.text, em.text) != 0) {
            said = em;
            report_warn("the guard gets no positions for the barrier from %s:%u: %s", t->node.host,
                        (unsigned)t->node.port, em.text);
        }
        clock_sleep(pause_ms);
        /* Even a refused login is retried soon at first, because a node that has just joined
         * refuses all logins until it has received the cluster's accounts. */
        unsigned max_ms = refused ? DENIED_MS : RETRY_MAX_MS;
        pause_ms = 2 * pause_ms < max_ms ? 2 * pause_ms : max_ms;
    } while (feeder_keeps_thread(t));
    return nullptr;
}

/* ---- the list of nodes ---- */

/* The file has " NAME=IP" for each node that is known by a name. */
static void feeder_recall_ip(const char *stored, struct feed_thread *t)
{
    LOCAL_STR(key) = mem_printf(" %s=", t->node.host);
    const char *at = strstr(stored, key), *ip = at ? at + strlen(key) : "";
    snprintf(t->ip, sizeof t->ip, "%.*s", (int)strcspn(ip, " \n"), ip);
}

static void feeder_store_ips(struct run *r, struct feeder *f)
{
    LOCAL_BUF(text, NODE_LIST_MAX);
    pthread_mutex_lock(&f->lock);
    for (size_t i = 0; f->has_new_ip && i < sizeof f->threads / sizeof *f->threads; i++) {
        if (f->threads[i].runs && f->threads[i].ip[0]) {
            buf_printf(&text, " %s=%s", f->threads[i].node.host, f->threads[i].ip);
        }
    }
    f->has_new_ip = false;
    pthread_mutex_unlock(&f->lock);
    if (text.len) {
        struct attempt attempt = run_attempt(r);
        local_server_write(r, f->s, GATE_HOSTS_FILE, &text);
        run_recover(r, attempt, "the next guard will need the name server");
    }
}

static void feeder_list_node(struct feeder *f, const struct env_addr *node, const char *stored_ips)
{
    struct feed_thread *unused = nullptr;
    for (size_t i = 0; i < sizeof f->threads / sizeof *f->threads; i++) {
        struct feed_thread *t = &f->threads[i];
        if (t->runs && t->node.port == node->port && !strcmp(t->node.host, node->host)) {
            t->is_listed = true;
            return;
        }
        unused = unused || t->runs ? unused : t;
    }
    pthread_t thread;
    if (unused) { /* otherwise the next read of the list tries again */
        *unused = (struct feed_thread){.feeder = f, .is_listed = true, .node = *node};
        feeder_recall_ip(stored_ips, unused);
        unused->runs = !pthread_create(&thread, nullptr, feeder_serve_node, unused) &&
                       !pthread_detach(thread);
    }
}

void feeder_offer_nodes(struct guard_memory *memory, const char *list)
{
    memory->version |= 1;
    snprintf(memory->nodes, sizeof memory->nodes, "%s", list);
    memory->version++;
}

static void feeder_read_list(struct feeder *f, const struct guard_memory *memory)
{
    struct env_addr nodes[NODE_ADDRS_MAX];
    LOCAL_BUF(list, NODE_LIST_MAX);
    LOCAL_BUF(stored_ips, NODE_LIST_MAX);
    LOCAL_STR(path) = server_config_path(f->s->dir, GATE_HOSTS_FILE, "");
    (void)input_read_path(path, &stored_ips);
    unsigned version = memory->version;
    buf_bytes(&list, memory->nodes, strnlen(memory->nodes, NODE_LIST_MAX));
    atomic_thread_fence(memory_order_acquire);
    if (version % 2 || version != memory->version) {
        return;
    }
    size_t n = list.len || node_list_read(f->account, &list)
                   ? node_list_addresses(buf_cstr(&list), nodes)
                   : 0;
    if (f->account->tls.ca && !list.len) {
        return; /* without these certificates, no node could be verified */
    }
    struct host_passwords passwords = host_password_read(f->account);
    pthread_mutex_lock(&f->lock);
    if (passwords.newest[0]) { /* a file that cannot be read for a moment changes nothing */
        f->rotations += !passwords.previous[0] &&
                        (f->passwords.previous[0] ||
                         strcmp(passwords.newest, f->passwords.newest) != 0);
        f->passwords = passwords;
    }
    mem_free(f->certificates);
    f->certificates = list.len ? mem_str(buf_cstr(&list)) : nullptr;
    for (size_t i = 0; i < sizeof f->threads / sizeof *f->threads; i++) {
        f->threads[i].is_listed = false;
    }
    for (size_t i = 0; i < (n ? n : f->account->naddrs); i++) {
        feeder_list_node(f, n ? &nodes[i] : &f->account->addrs[i], buf_cstr(&stored_ips));
    }
    pthread_mutex_unlock(&f->lock);
}

/* ---- the main thread ---- */

/* MySQL gets its plugin while it runs, so the search continues. */
static void feeder_find_page(struct feeder *f)
{
    struct page *page = f->page ? nullptr : barrier_attach(f->server->pid);
    if (!page) {
        return;
    }
    if (!barrier_read(page).order && local_marker_read(f->s) == MARKER_WRITABLE) {
        barrier_lift(page, true);
    }
    pthread_mutex_lock(&f->lock);
    f->page = page;
    pthread_mutex_unlock(&f->lock);
}

void feeder_run(struct run *r, const struct local_server *s, const struct local_process *server,
                struct guard_memory *memory)
{
    static struct feeder f = {.lock = PTHREAD_MUTEX_INITIALIZER};
    bool has_started = false;
    double list_at = 0;
    unsigned version = 0;
    setenv("RES_OPTIONS", QUICK_LOOKUP, 0);
    f.s = s;
    f.server = server;
    f.account = r->node;
    f.volumes = &memory->volumes;
    do {
        /* A server has its page before it listens. Until then, "no barrier" would be a guess. */
        bool listens = !has_started && local_server_is_listening(s);
        feeder_find_page(&f);
        has_started |= listens || f.page;
        if (has_started && (clock_seconds() >= list_at || memory->version != version)) {
            version = memory->version;
            feeder_read_list(&f, memory);
            list_at = clock_seconds() + LIST_MS / 1000.0;
        }
        feeder_store_ips(r, &f);
        memory->pulse++;
    } while (!local_process_has_ended(server, LOOK_MS));
}
