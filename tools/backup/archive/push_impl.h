/* push_impl.h: what the files of `holdfast archive push` share. push.c has the overview. Functions
 * that return an int return 0 or an error of protocol/base/err.h, with its text in push.em. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_PUSH_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_PUSH_IMPL_H

#include "protocol/admin/archiving.h"
#include "tools/backup/archive/backup.h"
#include "tools/backup/archive/local_file.h"
#include "tools/backup/archive/upload.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

/* The note that `archive set` leaves. A member that can read it has the right place and key. */
#define PLACE_NOTE "cluster"

constexpr int NOTE_MAX = 4096; /* bytes */
constexpr int AGES_MAX = 64;   /* files, as in one answer of the node */

struct place {
    char url[512], cluster[64], credentials_file[512], ca_file[512], key_file[512];
    char key_links[ARCHIVE_LINKS_SIZE], key_id[64];
};

/* The leader's answer to the last report. */
struct orders {
    uint64_t epoch;
    bool running, chosen, has_work;
    struct place place;
    struct archive_name next;    /* the file that is being uploaded */
    struct archive_name untimed; /* the first recoverable second is unknown, and is from here on */
    char expired[2048];          /* files to delete: "ERA/NAME/ERA/NAME/" */
    uint64_t interval, rate, expire; /* the settings */
    uint64_t trial;                  /* 0: none */
    enum trial_step trial_step;
    struct place trial_place;
    struct backup_id to_check, to_delete; /* "": none */
};

struct known_piece {
    struct archive_piece piece;
    bool is_verified; /* it was read back, and has the bytes of the local file */
};

/* Objects that are written at the same time. Each takes up to three segments of memory. */
constexpr int UPLOADS_MAX = 12;

/* A segment, or the index of a closed file. */
struct upload {
    struct archive_name name;
    uint64_t from;              /* where the segment begins */
    struct archive_file closed; /* the description that follows the index; era 0: a segment */
    /* How far the archive reaches with this object and all before it. Era 0: no further. */
    struct archive_name reached;
    uint64_t reached_offset;
};

struct upload_queue {
    /* Until has_ended is set, a slot in the queue belongs to its thread. */
    struct upload_slot {
        struct push *push;
        struct archive *archive; /* NULL: not opened yet */
        pthread_t thread;
        struct upload upload;
        struct buf bytes;
        atomic_bool has_ended;
        int rv;
        struct errmsg em;
    } slots[UPLOADS_MAX];
    size_t first, n;
    atomic_bool is_canceled;
};

/* Times are those of clock_seconds. */
struct push {
    struct node *node;
    const char *data_dir;
    uint64_t node_id;
    struct errmsg em;

    struct orders orders;
    double reported_at;
    enum uploader_state state;
    char error[400];   /* of the last failure */
    unsigned failures; /* since the last progress */
    double resume_at;

    uint64_t epoch;          /* of `archive` */
    struct place place;      /* of `archive`; the orders may change during an upload */
    struct archive *archive; /* NULL: it has not been reached */
    uint64_t moved;          /* remote_moved at `moved_at` */
    double moved_at;

    /* push_pieces.c */
    bool has_listed; /* `pieces` are all that the archive has, unless another member writes too */
    struct known_piece *pieces;
    size_t n_pieces;
    struct archive_name swept_at; /* orders.next at the last pieces_sweep */

    /* push_files.c */
    struct archive_name name; /* of `file` */
    struct local_file *file;  /* NULL: none is open */
    uint64_t segments_end;    /* its segments up to here are in the archive, or in the queue */
    uint32_t first_time;      /* of that file */
    bool may_be_ahead;        /* the archive may have more than the cluster has recorded */
    double piece_at;
    struct archive_name repeated; /* the first file of the last list, if that list had no end */
    struct archive_name
        searched; /* no time was found from this file on, and nothing is new since */

    struct upload_queue queue; /* push_queue.c; it is empty outside of files_upload */

    /* push_expire.c */
    double expire_at;
    struct archive_name deleting; /* the first file of the list that `deleted` is about */
    size_t deleted;               /* bytes of orders.expired whose files are deleted */
    struct {
        struct archive_name name;
        uint32_t last_time;
    } ages[AGES_MAX];
    size_t n_ages;

    /* push_backups.c */
    struct backup_child {
        pid_t pid; /* 0: none is running */
        uint64_t epoch;
        struct backup_id id;
        double repeat_at; /* the same backup is not taken again before this time */
    } checker, deleter;

    /* trial.c */
    struct {
        uint64_t id;
        enum trial_step step; /* the last one that is done */
        double since;
        struct archive *archive;
        char error[400];
        struct archive_name lacking;
    } trial;
};

/* The start of the segment that has the last byte before `end`. */
static inline uint64_t segment_before(uint64_t end)
{
    return end ? (end - 1) / ARCHIVE_SEGMENT * ARCHIVE_SEGMENT : 0;
}

/* ---- push_node.c: the statements ---- */

/* Tells the leader this member's state, and renews p->orders. E_AGAIN: no leader answers. */
[[nodiscard]] int push_report(struct push *p);
/* Runs a statement. `rows` may be NULL. E_AGAIN: it has failed for a reason that passes. */
[[nodiscard]] int push_query(struct push *p, const char *sql, struct result *rows);
/* ALTER ARCHIVE epoch `verb` era 'file' OFFSET offset TIME time */
[[nodiscard]] int push_record(struct push *p, const char *verb, const struct archive_name *name,
                              uint64_t offset, uint32_t time);
/* SHOW ARCHIVE FILES `which`, or from the file `from` on if that is not NULL. */
[[nodiscard]] int push_list_files(struct push *p, const char *which,
                                  const struct archive_name *from, struct result *rows);
struct archive_name row_file(struct row_cursor *in, enum answer_column era,
                             enum answer_column file);

/* ---- push.c ---- */

struct archive_access place_access(const struct place *place);
[[nodiscard]] int place_open(const struct place *place, struct archive **out, struct errmsg *em);
[[nodiscard]] int place_check(struct push *p); /* reads PLACE_NOTE */
/* For long work, with a struct push: reports every second. False: the work is to be given up. */
bool push_goes_on(void *arg);
/* The same while bytes should be moving. It notices if they are not. */
bool push_transfer_goes_on(void *arg);

/* ---- push_files.c ---- */

/* Uploads what is due of the next files. *more: further files are due at once. */
[[nodiscard]] int files_upload(struct push *p, bool *more);
void files_forget(struct push *p);
/* Finds and records the first recoverable second, from orders.untimed on. */
[[nodiscard]] int files_find_beginning(struct push *p);

/* ---- push_queue.c ---- */

bool queue_is_full(const struct push *p);
/* Begins to write the object. Copies the bytes, and takes over upload->closed. */
[[nodiscard]] int queue_add(struct push *p, const struct upload *upload, struct span bytes);
/* Waits for the oldest object, and returns its result. The caller frees upload->closed. */
[[nodiscard]] int queue_take(struct push *p, struct upload *upload);
void queue_cancel(struct push *p); /* empties the queue */
void queue_close(struct push *p);  /* closes its connections; call it before p->archive is closed */

/* ---- push_pieces.c ---- */

[[nodiscard]] int pieces_list(struct push *p);
/* Deletes the known pieces of files that the archive has as a whole. */
[[nodiscard]] int pieces_sweep(struct push *p);
/* Compares the pieces that others have written of the open local file with that file. */
[[nodiscard]] int pieces_adopt(struct push *p, const struct archive_file *file);
/* Makes the archive reach the end of the file, whose earlier segments it has. */
[[nodiscard]] int pieces_extend(struct push *p, const struct archive_file *file);
[[nodiscard]] int pieces_delete_all(struct push *p, const struct archive_name *name);

/* ---- push_expire.c ---- */

[[nodiscard]] int expire_files(struct push *p, bool *more);

/* ---- push_backups.c ---- */

/* Starts and ends the child processes for the current orders. Never waits for the archive. */
void push_tend_backups(struct push *p);

/* ---- trial.c ---- */

/* Does the step that orders.trial_step names, unless it is done, and tells the leader. */
void trial_follow(struct push *p);

#endif
