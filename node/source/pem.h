/* pem.h: reads PEM files for the loop, which must not block on a file.
 *
 * The caller holds the request until done() is called, or until it calls pem_end. After that the
 * request is freed. The caller's env is `home`; done() runs there. */
#ifndef HOLDFAST_NODE_SOURCE_PEM_H
#define HOLDFAST_NODE_SOURCE_PEM_H

#include "protocol/base/buf.h"
#include "protocol/base/env.h"
#include "protocol/wire/tls.h"

enum pem_file { PEM_CA, PEM_CERT, PEM_KEY, PEM_FILES };

struct pem_request;

/* `code` is 0, or `why` says which file could not be read. The texts are freed with the request. */
typedef void pem_done(void *arg, int code, const char *why, const struct tls_files *files);

/* Reads the files on a new thread. Paths that are "" are left out. done() is called later, on
 * `home`. NULL: no thread can be started. */
[[nodiscard]] struct pem_request *pem_read(struct env *home, const char *const paths[PEM_FILES],
                                           pem_done *done, void *arg);

/* Ends a request: done() will not be called. It waits until the files have been read, so call it
 * only at the end of the process. NULL is fine. */
void pem_end(struct pem_request *request);

/* Reads one file at once; `path` may be "". Free the text with buf_wipe, also after an error. */
[[nodiscard]] int pem_read_file(struct env *env, const char *path, struct buf *text,
                                struct errmsg *em);
/* Reads the files at once, for callers that may block. An empty file is an error. Call pem_free
 * afterwards, also after an error. */
[[nodiscard]] int pem_read_now(struct env *env, const char *const paths[PEM_FILES],
                               struct buf texts[PEM_FILES], struct errmsg *em);
struct tls_files pem_files(struct buf texts[PEM_FILES]); /* valid until pem_free */
void pem_free(struct buf texts[PEM_FILES]);

#endif
