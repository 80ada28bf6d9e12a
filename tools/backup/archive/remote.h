/* remote.h: the storage that an archive is in: an S3 service, or a directory. It holds objects,
 * which are written once and as a whole.
 *
 * A key has only the characters [A-Za-z0-9._/-], and is relative to the URL. Each call makes a few
 * attempts if an error may be transient, gives up on a transfer that stalls, and blocks. A message
 * names the URL and the key, and never a secret. One thread at a time uses a struct remote. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_REMOTE_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_REMOTE_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"

/* How an archive is reached. The files are paths; NULL or "": not given. */
struct archive_access {
    /* s3://BUCKET/PREFIX[?endpoint=URL&region=NAME&profile=NAME&timeout=SECONDS], or
     * file:///DIRECTORY */
    const char *url;
    const char *credentials_file; /* s3_credentials.h lists the other sources */
    const char *ca_file;          /* certificates to trust instead of those of the system */
    const char *key_file;         /* for archive.h: the objects are encrypted */
    /* From the cluster, if there is one: the links to newer keys than those of the file
     * (keyring.h), and the key with which to write. Without an id, that is the newest one. */
    const char *key_links, *key_id;
};

struct remote;

/* Reads the files and finds the credentials, but sends nothing to the storage. E_INVALID: the URL
 * or a file is invalid. */
[[nodiscard]] int remote_open(const struct archive_access *access, struct remote **out,
                              struct errmsg *em);
void remote_close(struct remote *remote);            /* NULL is allowed */
const char *remote_url(const struct remote *remote); /* for messages: without its parameters */
/* Limits remote_put and remote_get, in bytes per second; 0: no limit. */
void remote_limit(struct remote *remote, uint64_t rate);
/* tick(arg) is called about once a second during a transfer. If it returns false, the call ends
 * with E_CANCELED. */
void remote_on_tick(struct remote *remote, bool (*tick)(void *arg), void *arg);

/* The bytes sent and received so far. It grows during a transfer too. */
uint64_t remote_moved(const struct remote *remote);
/* From now on the two have one rate limit, and one count of bytes. Another thread may be using
 * `other`, which has to stay open. */
void remote_share_meter(struct remote *remote, const struct remote *other);

/* Creates a folder directly below the URL; it may exist. In a directory, the other calls fail if
 * the first folder of their key is missing. Otherwise an empty mount point would look like an
 * archive that has nothing, and objects would be written to the disk below it. */
[[nodiscard]] int remote_create(struct remote *remote, const char *folder, struct errmsg *em);

/* When it returns 0, the object is durable. E_EXISTS: there is one already, and it was left alone,
 * even by a service that ignores If-None-Match. That may be the work of an earlier attempt. */
[[nodiscard]] int remote_put(struct remote *remote, const char *key, struct span bytes,
                             struct errmsg *em);

#define REMOTE_TAIL UINT64_MAX /* as `from`: the last n bytes, or all if there are fewer */
/* Appends n bytes at offset `from` to `out`; with n = 0, the whole object. E_NOTFOUND: the storage
 * says that there is no such object. E_CORRUPT: it ends before these bytes do. E_TOOBIG: `out` is
 * too small. */
[[nodiscard]] int remote_get(struct remote *remote, const char *key, uint64_t from, size_t n,
                             struct buf *out, struct errmsg *em);
/* missing: fine */
[[nodiscard]] int remote_delete(struct remote *remote, const char *key, struct errmsg *em);

/* Calls each() for the objects below `folder`, which is "" or ends with a slash, in no particular
 * order. Without `deep`, a folder in it is reported once, with a slash at its end. */
[[nodiscard]] int remote_list(struct remote *remote, const char *folder, bool deep,
                              void (*each)(void *arg, const char *key, uint64_t size), void *arg,
                              struct errmsg *em);

#endif
