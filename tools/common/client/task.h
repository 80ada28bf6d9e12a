/* task.h: lets a program that blocks work on several servers at once.
 *
 * A task is a thread, but only one task of the process runs at a time, the main thread included.
 * They take turns in task_poll, which every wait for a server and every clock_sleep goes through.
 * So tasks need no locks, and the simulator can run them in a repeatable order.
 *
 * Signals go to the main thread. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_TASK_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_TASK_H

struct task;

/* The work begins when the caller next waits. NULL: the system has no thread left. */
[[nodiscard]] struct task *task_start(void (*work)(void *arg), void *arg);
bool task_has_ended(const struct task *task);
/* Ends the task's present wait, and all later ones, as if their time were over. */
void task_cancel(struct task *task);
bool task_is_cancelled(void);      /* is the caller a task that has been cancelled? */
void task_join(struct task *task); /* waits for its end, and frees it */

/* Waits up to `ms` for the events of poll(2) on a descriptor, or only for the time if that is -1.
 * Returns 1 if there is an event, 0 if there is none, and -1 with errno after an error. */
[[nodiscard]] int task_poll(int fd, short events, int ms);
/* Other tasks run between these two calls. They surround any other call that may block. */
void task_step_aside(void);
void task_resume(void);

#endif
