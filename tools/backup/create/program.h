/* program.h: finds and runs a vendor's program, such as mariadb-backup or mysqld.
 *
 * The program gets its own session, and neither our descriptors nor our credentials. It and its
 * children end when this process does, even after SIGKILL. Errors are recorded in the run. */
#ifndef HOLDFAST_TOOLS_BACKUP_CREATE_PROGRAM_H
#define HOLDFAST_TOOLS_BACKUP_CREATE_PROGRAM_H

#include "node/os/confine.h"
#include "node/os/owner.h"
#include "tools/common/procedure/run.h"

#include <limits.h>

/* Finds the first of `names`, which are separated by spaces, in PATH and then in the directories of
 * system programs. A name with a slash is a path. */
[[nodiscard]] bool program_find(const char *names, char path[PATH_MAX]);
bool program_need(struct run *r, const char *names, char path[PATH_MAX]); /* or fails the run */

/* Chooses the user whose programs read a backup: `user` unless that is NULL, else the owner of
 * `dir`, else mysql. A backup is untrusted input, so root is chosen only by name. A process that is
 * not root gets its own user. `dir` may be NULL or missing. */
bool program_choose_owner(struct run *r, const char *user, const char *dir, struct owner *owner);

/* Warns, once, if downloaders and programs cannot be fully confined on this machine. */
void program_warn_if_unconfined(void);

struct program_options {
    const char *const *argv; /* ends with NULL; argv[0] is a path, as from program_find */
    const char *const *env;  /* additional NAME=VALUE, ending with NULL; may be NULL */
    struct owner owner;
    const char *dir; /* the working directory; NULL: / */
    /* Standard input and output, which program_start closes. 0: /dev/null and the log. */
    int in, out;
    /* For a program that reads untrusted data; or NULL. It may also write in `dir`, which becomes
     * its TMPDIR, and read its own installation. Leave the last path of each list free for that.
     * After no_network_make it has no network. */
    const struct confinement *confinement;
};

struct program;

struct program *program_start(struct run *r, const struct program_options *options); /* or NULL */
/* Waits for up to `ms`. Returns true when the program has ended. Unless it has succeeded, the run
 * then fails with the end of the log. */
bool program_poll(struct run *r, struct program *p, int ms);
bool program_wait(struct run *r, struct program *p); /* until it ends, or the run is interrupted */
bool program_has_exited(const struct program *p);    /* it has run, and no signal has ended it */

/* The next complete line of the log, valid until the next call. NULL: there is none yet. */
const char *program_read_line(struct program *p);
bool program_log_has(const struct program *p, const char *text); /* anywhere; ignores case */
/* Adds the first errors and the end of the log to the failure of the run. */
void program_explain(struct run *r, const struct program *p);

void program_free(struct program **p); /* kills it if necessary; *p may be NULL */
#define LOCAL_PROGRAM(name) __attribute__((cleanup(program_free))) struct program *name

#endif
