/* local_server.h: the database server on this machine, which need not be running: its
 * configuration, its binlog, its process, and the gate's files in its data directory.
 *
 * These are plain files, because the server would take a directory for a database:
 *
 *     holdfast-gate.sql    the init file (start.h)
 *     holdfast-gate.last   what the last gate knew, for the commands that come after it
 *     holdfast-gate.open   the marker of `holdfast gate override`
 *     holdfast-gate.strict exists while the gate has to set gtid_strict_mode
 *     holdfast-gate.armed  exists while the cluster wants the barrier armed
 *     holdfast-gate.hosts  the IP addresses at which the guard has reached the nodes
 *     holdfast-gate.news   what the cluster has not been told yet, because no majority answered
 *     holdfast-gate.crash  names the binlog file with which the last crash recovery began
 *     holdfast-gate.left   `gate leave` has proved that no commit waits, or can begin to
 *     holdfast-gate.lock   is locked while the syncs are being switched off or on
 *     holdfast-gate.test   exists for a moment if the guard cannot create a file without a name
 *     holdfast-gate.unsynced exists while the disk may lack commits (unsynced.h)
 *
 * Errors are recorded in the run. The caller owns the struct, which needs no freeing. */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_LOCAL_SERVER_H
#define HOLDFAST_TOOLS_SERVER_HOST_LOCAL_SERVER_H

#include "protocol/admin/token.h"
#include "protocol/binlog/event.h"
#include "tools/common/mysqld/server_config.h"
#include "tools/common/procedure/server.h"

#include <sys/types.h>

#define GATE_INIT_FILE GATE_NAME ".sql"
#define GATE_LAST_FILE GATE_NAME ".last"
#define GATE_MARKER_FILE GATE_NAME ".open"
#define GATE_NEWS_FILE GATE_NAME ".news"
#define GATE_UNSYNCED_FILE GATE_NAME ".unsynced"
#define GATE_CRASH_FILE GATE_NAME ".crash"
#define GATE_LEFT_FILE GATE_NAME ".left"
#define GATE_LOCK_FILE GATE_NAME ".lock"
#define GATE_STRICT_FILE GATE_NAME ".strict"
#define GATE_ARMED_FILE GATE_NAME ".armed"
#define GATE_HOSTS_FILE GATE_NAME ".hosts"
#define GATE_TEST_FILE GATE_NAME ".test"

/* NULL: not given. */
struct local_options {
    const char *server_config, *data_dir;
    char *const *command;    /* the server's command line; ends with NULL */
    const char *credentials; /* the option file with the gate's account on the nodes */
};

struct local_server {
    struct local_options options;
    struct server_config config; /* what the user has configured, without the gate's options */
    char dir[PATH_MAX];          /* the data directory; absolute */
    struct owner user;           /* as whom the files are read and written */
    struct dialect dialect;      /* as far as the data directory shows it */
    uint32_t server_id;
    char password[64];          /* of the local account; "": unknown */
    char credentials[PATH_MAX]; /* absolute; "": unknown */
    bool arms_barrier;          /* the gate has started it as a source that had an armed barrier */
};

/* Reads the configuration, and finds the data directory and its user. Opens nothing in it. */
bool local_server_find(struct run *r, const struct local_options *options, struct local_server *s);
/* Completes `s` from the data directory. after_gate: also reads what the last gate knew, which may
 * come from the server's command line.
 *
 * This and all later functions that use the data directory must run as s->user. */
bool local_server_read(struct run *r, struct local_server *s, bool after_gate);
/* Becomes s->user irreversibly, and does local_server_read. */
bool local_server_enter(struct run *r, struct local_server *s, bool after_gate);
/* Stores what later commands need of `s`. */
bool local_server_remember(struct run *r, const struct local_server *s);
/* Has that been done in this data directory, for this server_id? */
bool local_server_is_remembered(const struct local_server *s);

/* ---- the process ---- */

/* Returns the process that has locked the data directory: a server, or a rewind. 0: none. -1: one
 * in another pid namespace. */
pid_t local_server_locker(const struct local_server *s);
/* The part of that for files which CLONE does not copy. MySQL loses its lock on each file that
 * CLONE has read, because closing any descriptor releases a process's POSIX locks. */
pid_t local_temporary_locker(const char *dir, const struct server_config *config);

/* The descriptor (a pidfd) keeps its meaning when the pid is reused. It becomes readable when the
 * process ends. */
struct local_process {
    pid_t pid;
    int fd; /* -1: there is no process */
};
#define LOCAL_PROCESS(name) __attribute__((cleanup(local_process_close))) struct local_process name

struct local_process local_process_open(pid_t pid);
/* Returns the running server, and never a holdfast process. Fails if it cannot be reached. */
struct local_process local_server_process(struct run *r, const struct local_server *s);
bool local_process_has_ended(const struct local_process *p, int wait_ms);
bool local_process_kill(struct run *r, const struct local_process *p); /* SIGKILL */
void local_process_close(struct local_process *p);

bool local_server_is_listening(const struct local_server *s); /* on its socket */
/* Connects through the server's socket, with r->options.user and r->password. */
bool local_server_connect(struct run *r, const struct local_server *s, struct server *session);
/* The same with server_open. */
bool local_server_open(struct run *r, const struct local_server *s, struct server *session);
/* Is this a session of the server that runs on the data directory? */
bool local_server_is(struct run *r, const struct local_server *s, struct server *session);
/* Connects with the local account. */
bool local_server_log_in(struct run *r, const struct local_server *s, struct server *session);
/* Takes a lock with a random name, which lasts as long as the session. If the cluster finds it
 * (CHECK SERVER), this is the server that the cluster knows. */
bool local_server_take_lock(struct run *r, struct server *session, char name[SERVER_LOCK_SIZE]);

/* ---- files ---- */

/* Replaces a file atomically. */
bool local_file_write(struct run *r, const char *path, struct buf *content, uid_t uid, gid_t gid,
                      mode_t mode);
/* The same for a file that only the server's user can read. `name` is absolute, or in the data
 * directory. */
bool local_server_write(struct run *r, const struct local_server *s, const char *name,
                        struct buf *content);

bool local_server_remove(struct run *r, const struct local_server *s,
                         const char *name); /* if it exists */

/* Does the server profile require gtid_strict_mode here? The answer of the cluster is kept for
 * starts without a majority. */
[[nodiscard]] bool local_strict_read(const struct local_server *s);
bool local_strict_set(struct run *r, const struct local_server *s, bool is_strict);
/* The same for the question whether the barrier has to be armed after a start. */
[[nodiscard]] bool local_armed_read(const struct local_server *s);
bool local_armed_set(struct run *r, const struct local_server *s, bool is_armed);

/* Returns true if `gate leave` has stopped the server's commits, and its shutdown has begun. */
bool local_server_is_leaving(const struct local_server *s);
bool local_leaving_set(struct run *r, const struct local_server *s, bool is_leaving);

enum marker local_marker_read(const struct local_server *s);
bool local_marker_set(struct run *r, const struct local_server *s, enum marker marker);

/* The facts of a start that the cluster has to know. */
struct start_news {
    bool untold; /* the news file exists */
    bool crashed;
    bool new_data; /* no gate of this server has seen the data directory before */
    bool rebuilt;  /* its data was replaced by a backup (swap.h) */
};

/* Returns the news that are kept in the data directory. */
struct start_news local_news_read(const struct local_server *s);
/* Keeps the news. NULL: they were told. */
bool local_news_keep(struct run *r, const struct local_server *s, const struct start_news *news);
/* Appends the words of ALTER SERVER for the news. */
void local_news_put(struct start_news news, struct buf *words);

/* ---- local_binlog.c ---- */

/* Returns the path of the next binlog file, which the caller frees; NULL if there is none yet. If
 * the index does not list `path`, returns that of the newest file. */
char *local_binlog_file_after(const struct local_server *s, const char *path);
/* Returns the path of the index, which the caller frees; NULL if it is unknown. */
char *local_binlog_index(const struct local_server *s);
/* The server_id in the newest binlog file. 0: unknown. */
uint32_t local_binlog_server_id(const struct local_server *s);
/* Was the newest binlog file left open? Also true if it cannot be read. */
bool local_binlog_has_crashed(const struct local_server *s);
/* Has this server itself written the last transaction? False if that cannot be read. May read
 * whole files. */
bool local_binlog_ends_with_own(const struct local_server *s);
/* Call it before a crashed server starts. Its recovery commits the transactions in the binlog
 * before it changes any binlog file, so after a second crash only this note shows that it has run.
 */
bool local_binlog_note_recovery(struct run *r, const struct local_server *s);
/* Does the note in the data directory `dir` name this file, whose first event has `head`? Also
 * true if the note cannot be read. */
bool local_binlog_is_recovered(const char *dir, const char *name, const struct event_header *head);
/* If the newest binlog file is torn, truncates it after its last intact transaction, and saves the
 * removed bytes beside it. The server must have committed nothing beyond the given position.
 *
 * Left to itself, the server would commit a transaction with a bad checksum, which nobody can
 * replicate. MariaDB may also recover an older GTID state from a torn file, and reuse GTIDs. */
void local_binlog_cut_torn_end(struct run *r, const struct local_server *s, const char *acked_file,
                               uint64_t acked_position);

#endif
