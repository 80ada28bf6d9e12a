/* pem.c: reads certificates and keys from files, on a thread other than the loop.
 *
 * Happy path: each request starts a thread. The thread reads the files and posts the request back
 * to the loop, which joins the thread and calls done(). The files are small and seldom read (at a
 * connect, at a SIGHUP), so nothing is kept between requests.
 *
 * Failure modes: if a file cannot be read or is too large, done() gets the reason with the name of
 * the file. A file system that hangs blocks only this thread, until pem_end waits for it. */
#include "node/source/pem.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"

/* bytes of one file */
constexpr int PEM_MAX = 1 << 20;

struct pem_request {
    struct env_msg msg;
    struct env *home;
    struct env *reader;
    char *paths[PEM_FILES];
    struct buf texts[PEM_FILES];
    int code;
    struct errmsg why;
    pem_done *done; /* NULL: pem_end was called and has joined the thread */
    void *arg;
};

void pem_free(struct buf texts[PEM_FILES])
{
    for (int i = 0; i < PEM_FILES; i++) {
        buf_wipe(&texts[i]);
    }
}

struct tls_files pem_files(struct buf texts[PEM_FILES])
{
    return (struct tls_files){.ca = buf_cstr(&texts[PEM_CA]),
                              .cert = buf_cstr(&texts[PEM_CERT]),
                              .key = buf_cstr(&texts[PEM_KEY])};
}

int pem_read_file(struct env *env, const char *path, struct buf *text, struct errmsg *em)
{
    buf_init(text, PEM_MAX);
    int rv = path[0] ? env_read_file(env, path, text, em) : 0;
    /* To the TLS code an empty text means that no file is set. So with an empty CA file, nobody
     * would have to show a certificate. */
    if (!rv && !text->len && path[0]) {
        rv = err_set(em, E_INVALID, "%s is empty", path);
    }
    return rv;
}

int pem_read_now(struct env *env, const char *const paths[PEM_FILES], struct buf texts[PEM_FILES],
                 struct errmsg *em)
{
    int rv = 0;
    for (int i = 0; i < PEM_FILES; i++) {
        int file = pem_read_file(env, paths[i], &texts[i], rv ? nullptr : em);
        rv = rv ? rv : file;
    }
    return rv;
}

static void pem_request_free(struct pem_request *r)
{
    pem_free(r->texts);
    for (int i = 0; i < PEM_FILES; i++) {
        mem_free(r->paths[i]);
    }
    mem_free(r);
}

static void pem_deliver(struct env_msg *msg)
{
    struct pem_request *r = CONTAINER_OF(msg, struct pem_request, msg);
    if (r->done) {
        struct tls_files files = pem_files(r->texts);
        env_join(r->reader);
        r->done(r->arg, r->code, r->why.text, &files);
    }
    pem_request_free(r);
}

static void pem_read_files(struct env_msg *msg)
{
    struct pem_request *r = CONTAINER_OF(msg, struct pem_request, msg);
    r->code = pem_read_now(r->reader, (const char *const *)r->paths, r->texts, &r->why);
    env_post_run(r->home, &r->msg, pem_deliver);
}

struct pem_request *pem_read(struct env *home, const char *const paths[PEM_FILES], pem_done *done,
                             void *arg)
{
    struct pem_request *r = MEM_NEW(struct pem_request, .home = home, .done = done, .arg = arg);
    CHECK(done);
    for (int i = 0; i < PEM_FILES; i++) {
        r->paths[i] = mem_str(paths[i]);
    }
    if (env_spawn(home, "pem", &r->reader)) {
        pem_request_free(r);
        return nullptr;
    }
    env_post_run(r->reader, &r->msg, pem_read_files);
    return r;
}

void pem_end(struct pem_request *r)
{
    if (r) {
        r->done = nullptr;
        env_join(r->reader); /* the thread has posted the request by now: pem_deliver() frees it */
    }
}
