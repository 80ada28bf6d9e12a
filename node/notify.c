/* notify.c: reports the node's state to systemd (Type=notify).
 *
 * Failure modes: a message that cannot be sent is lost. The next keepalive for the watchdog follows
 * a second later, and a status text is sent again only when it has changed. If the loop hangs or a
 * write to the Raft log does not return, the watchdog gets no keepalive, and the service manager
 * restarts the node. Losing the majority or the source never causes a restart. */
#include "node/notify.h"

#include "node/os/service.h"
#include "protocol/base/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

constexpr int STATUS_SIZE = 600;

static struct {
    struct env *loop;
    struct daemon *daemon; /* NULL before notify_begin, and when the node stops */
    struct env_timer timer;
    /* the time without a sign of life after which the service manager restarts the node; 0: never
     */
    struct duration watchdog;
    char status[STATUS_SIZE];
} notify;

static void notify_timer_fired(struct env_timer *timer)
{
    char status[STATUS_SIZE];
    if (!notify.daemon) {
        return;
    }
    daemon_status(notify.daemon, status, sizeof status);
    if (strcmp(status, notify.status) != 0) {
        memcpy(notify.status, status, sizeof status);
        service_notify("STATUS=%s", status);
    }
    if (time_is_set(notify.watchdog) && time_lt(daemon_writing(notify.daemon), notify.watchdog)) {
        service_notify("WATCHDOG=1");
    }
    env_timer_start(timer, SECONDS(1));
}

static struct duration read_watchdog(void)
{
    const char *us = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    bool ours = !pid || strtol(pid, nullptr, 10) == (long)getpid();
    return us && ours ? MICROSECONDS(strtoull(us, nullptr, 10)) : DURATION_ZERO;
}

void notify_begin(struct env *loop, struct daemon *daemon)
{
    if (!getenv("NOTIFY_SOCKET")) {
        return;
    }
    notify.loop = loop;
    notify.daemon = daemon;
    notify.watchdog = read_watchdog();
    env_timer_open(loop, &notify.timer, notify_timer_fired);
    env_timer_start(&notify.timer, DURATION_ZERO);
    service_notify("READY=1");
}

void notify_reloading(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    service_notify("RELOADING=1\nMONOTONIC_USEC=%lld",
                   (long long)now.tv_sec * 1000000 + now.tv_nsec / 1000);
}

void notify_reloaded(void)
{
    service_notify("READY=1");
}

void notify_stopping(void)
{
    if (notify.daemon) {
        notify.daemon = nullptr;
        env_timer_close(&notify.timer);
    }
    service_notify("STOPPING=1");
}
