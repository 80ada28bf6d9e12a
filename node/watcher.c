/* watcher.c: runs holdfast-watch as a child of the node, if its configuration or the setting
 * https needs it.
 *
 * Happy path: holdfast-watch is started once, and exits when the node does.
 *
 * Failure modes: if holdfast-watch exits earlier, the reason is in the node's log, because both
 * write to the same standard error. The node restarts it (node/child/job_health.h), and does not
 * depend on it. */
#include "node/watcher.h"

#include "node/admin/members/members.h"
#include "node/child/child.h"
#include "node/identity/certificate.h"
#include "node/os/process.h"
#include "node/sql/sql_session.h"
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"

#include <errno.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

/* between two checks whether holdfast-watch runs as it should */
constexpr struct duration LOOK_TIME = MILLISECONDS(500);

static struct {
    struct env *loop;
    const struct config *config;
    const struct control *control;
    struct env_timer timer;
    pid_t pid;                  /* 0: the process does not run */
    enum node_http http;        /* how it was started */
    unsigned certificate_loads; /* of the node at that time */
} watcher;

static void start_program(const struct env_addr *listen)
{
    char program[1024] = "holdfast-watch", address[300], self[16];
    const struct config *config = watcher.config;
    struct certificate_paths paths;
    const char *argv[18] = {program, "--child", self, "--socket", config->socket};
    size_t n = 5;
    snprintf(self, sizeof self, "%ld", (long)getpid());
    if (watcher.http) {
        env_addr_format(listen, address, sizeof address);
        argv[n++] = "--listen";
        argv[n++] = address;
    }
    if (watcher.http == NODE_HTTPS) {
        certificate_find_paths(config, &paths);
        argv[n++] = "--cert";
        argv[n++] = paths.cert;
        argv[n++] = "--key";
        argv[n++] = paths.key;
    }
    LOCAL_STR(state_file) = mem_printf("%s/alarm-hook", config->data_dir);
    if (config->alarm_command[0]) {
        argv[n++] = "--alarm-state";
        argv[n++] = state_file;
        argv[n++] = "--alarm-command";
        argv[n++] = config->alarm_command;
    }
    struct errmsg em;
    if (child_find_program("holdfast-watch", program, sizeof program)
            ? process_start(&(struct process_options){.argv = argv}, &watcher.pid, &em)
            : err_errno(&em, ENOENT, "cannot run %s", program)) {
        env_log(watcher.loop, ENV_ERROR, "watch: %s", em.text);
        job_failed(watcher.control->job_health, JOB_KIND_HOLDFAST_WATCH, 0, em.text);
    }
}

static void send_signal(int signum)
{
    if (watcher.pid) {
        (void)kill(watcher.pid, signum);
    }
}

/* The timer starts it again. Its end does not count as a failure. */
static void watcher_replace(void)
{
    job_forget(watcher.control->job_health, JOB_KIND_HOLDFAST_WATCH, 0);
    send_signal(SIGTERM);
}

static void watcher_timer_fired(struct env_timer *timer)
{
    struct job_health *health = watcher.control->job_health;
    int status;
    if (watcher.pid && process_wait(&watcher.pid, 0, &status)) {
        LOCAL_STR(error) = mem_printf("holdfast-watch exited status=%d", status);
        env_log(watcher.loop, ENV_WARN, "watch: %s", error);
        if (job_is_running(health, JOB_KIND_HOLDFAST_WATCH, 0)) {
            job_failed(health, JOB_KIND_HOLDFAST_WATCH, 0, error);
        }
    }
    struct env_addr listen;
    enum node_http http = nodes_find_http(watcher.control, &listen);
    bool has_old_certificate = http == NODE_HTTPS &&
                               watcher.certificate_loads != watcher.control->certificate_loads;
    if (http != watcher.http || has_old_certificate) {
        watcher_replace();
    }
    if (!watcher.pid) {
        watcher.http = http;
        watcher.certificate_loads = watcher.control->certificate_loads;
        if (job_is_due(health, JOB_KIND_HOLDFAST_WATCH, 0,
                       http || watcher.config->alarm_command[0])) {
            job_began(health, JOB_KIND_HOLDFAST_WATCH, 0);
            start_program(&listen);
        }
    }
    env_timer_start(timer, LOOK_TIME);
}

uint32_t watcher_find_uid(void)
{
    const struct passwd *user = getpwnam(WATCH_USER);
    return user ? user->pw_uid : 0;
}

/* Adds the service's user to the socket's mode 0660 with an ACL. As a member of the node's group,
 * that user could read secrets that an administrator has given to the group. */
static void watcher_share_socket(struct env *loop, const struct config *config)
{
    static const uint16_t tags[] = {ACL_USER_OBJ, ACL_USER, ACL_GROUP_OBJ, ACL_MASK, ACL_OTHER};
    LOCAL_BUF(acl, 256);
    buf_u32(&acl, POSIX_ACL_XATTR_VERSION);
    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++) {
        buf_u16(&acl, tags[i]);
        buf_u16(&acl, tags[i] == ACL_OTHER ? 0 : ACL_READ | ACL_WRITE);
        buf_u32(&acl, tags[i] == ACL_USER ? config->watch_uid : (uint32_t)ACL_UNDEFINED_ID);
    }
    if (lsetxattr(config->socket, "system.posix_acl_access", acl.data, acl.len, 0)) {
        env_log(loop, ENV_WARN, "watch: cannot give the user " WATCH_USER " access to %s: %s",
                config->socket, strerror(errno));
    }
}

void watcher_begin(const struct control *control)
{
    struct env *loop = control->loop;
    const struct config *config = control->config;
    if (config->watch_uid) {
        watcher_share_socket(loop, config);
    }
    watcher.control = control;
    watcher.loop = loop;
    watcher.config = config;
    env_timer_open(loop, &watcher.timer, watcher_timer_fired);
    env_timer_start(&watcher.timer, DURATION_ZERO);
}

void watcher_stopping(void)
{
    if (watcher.loop) {
        env_timer_close(&watcher.timer);
        watcher.loop = nullptr;
    }
    send_signal(SIGUSR1);
}
