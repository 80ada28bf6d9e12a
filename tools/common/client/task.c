/* task.c: threads that take turns; see task.h. */
#include "tools/common/client/task.h"

#include "protocol/base/mem.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

constexpr int STACK_BYTES = 8 << 20; /* as much as the main thread usually has */

struct task {
    void (*work)(void *arg);
    void *arg;
    pthread_t thread;
    int wakeup; /* an eventfd, which is readable once the task is cancelled */
    bool is_cancelled, has_ended;
};

static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
static thread_local bool takes_turns; /* this thread is a task, or has started one */
static thread_local struct task *current;

void task_step_aside(void)
{
    if (takes_turns) {
        pthread_mutex_unlock(&turn);
    }
}

void task_resume(void)
{
    int error = errno;
    if (takes_turns) {
        pthread_mutex_lock(&turn);
    }
    errno = error;
}

int task_poll(int fd, short events, int ms)
{
    struct pollfd watched[] = {{.fd = fd, .events = events},
                               {.fd = current ? current->wakeup : -1, .events = POLLIN}};
    task_step_aside();
    int n = poll(watched, 2, ms);
    task_resume();
    return n < 0 ? n : watched[0].revents != 0;
}

static void *task_run(void *arg)
{
    current = arg;
    takes_turns = true;
    task_resume();
    current->work(current->arg);
    current->has_ended = true;
    task_step_aside();
    return nullptr;
}

struct task *task_start(void (*work)(void *arg), void *arg)
{
    struct task *task = MEM_NEW(struct task, .work = work, .arg = arg,
                                .wakeup = eventfd(0, EFD_CLOEXEC));
    pthread_attr_t attributes;
    sigset_t all, before;
    if (task->wakeup < 0) {
        mem_free(task);
        return nullptr;
    }
    if (!takes_turns) {
        takes_turns = true;
        task_resume();
    }
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rv = pthread_create(&task->thread, &attributes, task_run, task);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    pthread_attr_destroy(&attributes);
    if (rv) {
        close(task->wakeup);
        mem_free(task);
        return nullptr;
    }
    return task;
}

bool task_has_ended(const struct task *task)
{
    return task->has_ended;
}

void task_cancel(struct task *task)
{
    task->is_cancelled = true;
    (void)eventfd_write(task->wakeup, 1);
}

bool task_is_cancelled(void)
{
    return current && current->is_cancelled;
}

void task_join(struct task *task)
{
    task_step_aside();
    pthread_join(task->thread, nullptr);
    task_resume();
    close(task->wakeup);
    mem_free(task);
}
