/* log_sim.c: the log of the world. The last lines are kept. If something fails, they are printed,
 * with the seed that repeats the run. */
#include "tests/sim/sim_impl.h"

#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct sim *caught_sim; /* its log is printed if an abort or a signal ends this program */

static void log_keep_line(struct sim *sim, const char *who, char level, const char *line)
{
    char *to = sim->log + sim->log_next * LOG_LINE_BYTES;
    struct duration t = sim_time(sim);
    snprintf(to, LOG_LINE_BYTES, "%4llu.%06llu %-16s %c %s", (unsigned long long)duration_s(t),
             (unsigned long long)(duration_us(t) % 1000000), who, level, line);
    sim->log_next = (sim->log_next + 1) % LOG_LINES;
    sim->log_count++;
    if (sim->verbose) {
        fprintf(sim->verbose, "%s\n", to);
    }
}

void sim_log_line(struct sim *sim, const struct sim_env *env, enum env_level level,
                  const char *line)
{
    char who[128];
    const struct sim_process *p = env->process;
    struct sim_struck *struck = &p->host->struck;
    for (unsigned i = 0; i < SIM_STRUCK_PATHS && !p->ghost; i++) {
        struck->told = struck->told || (struck->paths[i][0] && strstr(line, struck->paths[i]));
    }
    snprintf(who, sizeof who, "%.40s#%u%s/%.40s", p->host->name, p->incarnation,
             p->ghost ? "+" : "", env->name);
    log_keep_line(sim, who, "EWID"[level], line);
}

void sim_note(struct sim *sim, const char *fmt, ...)
{
    char line[LOG_LINE_BYTES];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(line, sizeof line, fmt, ap);
    va_end(ap);
    log_keep_line(sim, "-", ' ', line);
}

void sim_verbose(struct sim *sim, FILE *to)
{
    sim->verbose = to;
}

void sim_log_level(struct sim *sim, enum env_level level)
{
    sim->level = level;
}

void sim_dump(struct sim *sim, FILE *to)
{
    size_t n = sim->log_count < LOG_LINES ? sim->log_count : LOG_LINES;
    for (size_t i = 0; i < n && to != sim->verbose; i++) {
        fprintf(to, "%s\n",
                sim->log + (sim->log_next + LOG_LINES - n + i) % LOG_LINES * LOG_LINE_BYTES);
    }
    fprintf(to, "seed=%llu time=%llu.%06llu events=%llu hash=%016llx\n",
            (unsigned long long)sim->seed, (unsigned long long)duration_s(sim->now),
            (unsigned long long)(duration_us(sim->now) % 1000000),
            (unsigned long long)sim->n_events, (unsigned long long)sim->hash);
    fflush(to);
}

void sim_on_failure(struct sim *sim, void (*failed)(void *arg, const char *text), void *arg)
{
    sim->on_failure = failed;
    sim->on_failure_arg = arg;
}

void sim_fail(struct sim *sim, const char *fmt, ...)
{
    char text[LOG_LINE_BYTES];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    sim->failed = true;
    if (sim->on_failure) {
        sim->on_failure(sim->on_failure_arg, text);
        return;
    }
    sim_dump(sim, stderr);
    fprintf(stderr, "FAILED: %s\nagain with seed %llu\n", text, (unsigned long long)sim->seed);
    fflush(stderr);
    _exit(1);
}

bool sim_failed(const struct sim *sim)
{
    return sim->failed;
}

/* To print in a signal handler is not safe in general. But otherwise nobody would learn
 * anything. */
static void log_dump_caught(void)
{
    if (caught_sim && !caught_sim->dumping) {
        caught_sim->dumping = true;
        sim_dump(caught_sim, stderr);
    }
}

static void log_on_signal(int number)
{
    log_dump_caught();
    signal(number, SIG_DFL);
    raise(number);
}

/* Sanitizers end a program without a signal. If they are linked, they provide this function and
 * call `callback` first. */
void __sanitizer_set_death_callback(void (*callback)(void)) __attribute__((weak));

void sim_catch_abort(struct sim *sim)
{
    static const int numbers[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGALRM, SIGTERM};
    caught_sim = sim;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (!__sanitizer_set_death_callback || numbers[i] != SIGSEGV) {
            signal(numbers[i], sim ? log_on_signal : SIG_DFL);
        }
    }
    if (__sanitizer_set_death_callback) {
        __sanitizer_set_death_callback(sim ? log_dump_caught : nullptr);
    }
}
