/* remote_impl.h: the parts of a struct remote, and the two kinds of storage behind it. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_REMOTE_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_REMOTE_IMPL_H

#include "tools/backup/archive/remote.h"

#define LETTERS_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define KEY_CHARACTERS LETTERS_AND_DIGITS "._/-"

struct remote_listing {
    const char *folder;
    bool deep;
    void (*each)(void *arg, const char *key, uint64_t size);
    void *arg;
};

/* The calls of remote.h. open() gets the URL without its scheme. */
struct remote_kind {
    int (*open)(struct remote *r, const char *place, const struct archive_access *access,
                struct errmsg *em);
    void (*close)(struct remote *r);
    int (*create)(struct remote *r, const char *folder, struct errmsg *em); /* may be NULL */
    int (*put)(struct remote *r, const char *key, struct span bytes, struct errmsg *em);
    int (*get)(struct remote *r, const char *key, uint64_t from, size_t n, struct buf *out,
               struct errmsg *em);
    int (*remove)(struct remote *r, const char *key, struct errmsg *em);
    int (*list)(struct remote *r, const struct remote_listing *listing, struct errmsg *em);
};

extern const struct remote_kind REMOTE_DIRECTORY, REMOTE_S3;

/* Several threads may share it. */
struct remote_meter {
    _Atomic uint64_t rate;   /* bytes per second; 0: no limit */
    _Atomic double paid_for; /* the time at which the rate allows the bytes so far */
    _Atomic uint64_t moved;
};

struct remote {
    const struct remote_kind *kind;
    char *url;       /* for messages: without parameters, and without a slash at its end */
    char *directory; /* REMOTE_DIRECTORY */
    struct s3 *s3;   /* REMOTE_S3 */
    struct downloader
        *downloader; /* the process that uses the storage instead of this one; or NULL */

    struct remote_meter own_meter, *meter;
    bool (*tick)(void *arg);
    void *tick_arg;
    double ticked_at;
};

/* These call tick() when it is due, and return false if it cancels the call. */
bool remote_goes_on(struct remote *r);
[[nodiscard]] bool remote_sleep(struct remote *r, double seconds);
/* waits until the rate allows n more bytes */
[[nodiscard]] bool remote_pace(struct remote *r, size_t n);
/* How many of n bytes to move before the next remote_pace. */
size_t remote_portion(const struct remote *r, size_t n);

/* ---- downloader.c ---- */

[[nodiscard]] int downloader_list(struct remote *r, const struct remote_listing *listing,
                                  struct errmsg *em);
void downloader_stop(struct downloader *downloader); /* NULL is allowed */

#endif
