/* archive_children.c: keeps `holdfast archive push` and `holdfast archive pull` running.
 *
 * Happy path: `push` runs while there is an archive, and asks the node for its work. `pull` runs
 * while a file is only in the archive. It has all that it needs on its command line, and is
 * replaced when that changes. A temporary node has no access to the archive, so the restore that
 * has started it runs `pull`.
 *
 * Failure modes: a program that exits is restarted. Both may be killed at any moment, and both exit
 * when the node dies. */
#include "node/retention/archive_children.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "raft/state/settings.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/resource.h>

constexpr int NICENESS = 10;       /* the node and the database server get the processor first */
constexpr int VARIABLES_MAX = 256; /* of a child's environment */

extern char **environ;

/* Credentials, proxies and certificates. Not HOME and HOLDFAST_..., so that no options of a person
 * apply. */
static bool is_passed_on(const char *variable)
{
    static const char *const starts[] = {"AWS_", "SSL_CERT_",
                                         "http_proxy=", "https_proxy=", "no_proxy="};
    for (size_t i = 0; i < sizeof starts / sizeof *starts; i++) {
        if (strncasecmp(variable, starts[i], strlen(starts[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* `own` is one more variable; NULL: none. */
static void start_child(struct child *child, const struct command_line *line, char *own)
{
    char *environment[VARIABLES_MAX + 1] = {own};
    size_t n = own != nullptr;
    for (char **variable = environ; *variable && n < VARIABLES_MAX; variable++) {
        if (is_passed_on(*variable)) {
            environment[n++] = *variable;
        }
    }
    if (child_start(child, line->words, environment)) {
        (void)setpriority(PRIO_PGRP, (id_t)child->pid, NICENESS);
    }
}

static bool archive_is_wanted(const struct state *state)
{
    return state_archive(state)->running || records_get(&state->records, RECORD_TRIAL)->trial.id;
}

static void tend_push(struct archive_children *c, const struct state *state)
{
    struct command_line line;
    if (!archive_is_wanted(state)) {
        child_dismiss(&c->push, SIGKILL);
    }
    if (child_supervise(&c->push, c->health, JOB_KIND_ARCHIVE_PUSH, archive_is_wanted(state))) {
        command_line_begin(&line, c->config->socket);
        command_line_add(&line, "archive", "push");
        command_line_add(&line, "--data-dir", c->config->data_dir);
        start_child(&c->push, &line, nullptr);
    }
}

static void tend_pull(struct archive_children *c, const struct state *state)
{
    const struct record_archive *a = state_archive(state);
    char cache_size[24];
    snprintf(cache_size, sizeof cache_size, "%" PRIu64,
             setting_number(state, SETTING_ID_archive_cache));
    const char *const words[][2] = {{"archive", "pull"},
                                    {"--data-dir", c->config->data_dir},
                                    {"--cache-size", cache_size},
                                    {"--of-cluster", a->cluster},
                                    {"--credentials-file", a->credentials_file},
                                    {"--ca-file", a->ca_file},
                                    {"--key-file", a->key_file},
                                    {"--", a->url}};
    struct command_line line;
    uint32_t sum = crc32c_of(0, a->key_links, strlen(a->key_links));
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        sum = crc32c_of(sum, words[i][1], strlen(words[i][1]) + 1);
    }
    bool is_wanted = filelist_first_local(state->files) > 0 && !c->config->first_state;
    if (!is_wanted || sum != c->pull_sum) {
        child_dismiss(&c->pull, SIGKILL);
    }
    if (child_supervise(&c->pull, c->health, JOB_KIND_ARCHIVE_PULL, is_wanted)) {
        command_line_begin(&line, c->config->socket);
        for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
            command_line_add(&line, words[i][0], words[i][1]);
        }
        c->pull_sum = sum;
        LOCAL_STR(links) = mem_printf(ARCHIVE_LINKS_VARIABLE "=%s", a->key_links);
        start_child(&c->pull, &line, links);
    }
}

void archive_children_begin(struct archive_children *c, struct env *loop,
                            const struct config *config, struct job_health *health)
{
    struct child child = {.loop = loop, .topic = "archive"};
    *c =
        (struct archive_children){.config = config, .health = health, .push = child, .pull = child};
}

void archive_children_tend(struct archive_children *c, const struct state *state)
{
    tend_push(c, state);
    tend_pull(c, state);
}

void archive_children_stop(struct archive_children *c)
{
    child_signal(&c->push, SIGKILL);
    child_signal(&c->pull, SIGKILL);
}
