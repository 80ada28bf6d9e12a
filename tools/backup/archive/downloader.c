/* downloader.c: starts downloaders, and carries the requests of a command to its downloader.
 *
 * A message is its length, followed by its fields. A request names an object or a folder. An answer
 * has an error code and its text, and then the record and the content of the object, or the keys
 * and sizes in the folder. The command checks an answer like any other untrusted input.
 *
 * Failure modes: the downloader is killed, or a request is canceled. All later requests then fail
 * with E_IO, which never counts as damage. */
#include "tools/backup/archive/downloader.h"

#include "node/os/confine.h"
#include "node/os/owner.h"
#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/archive_impl.h"
#include "tools/backup/archive/opener.h"
#include "tools/backup/archive/remote_impl.h"
#include "tools/common/client/input.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>

enum download_kind : uint8_t { READ_OBJECT, LIST_FOLDER, LIST_DEEP };
constexpr int MESSAGE_MAX = OBJECT_MAX;
constexpr int CA_FILE_MAX = 16 << 20;
constexpr int TICK_MS = 250;

struct downloader {
    pid_t pid;
    int socket; /* -1: the downloader is of no use any more */
};

/* ---- becoming a downloader ---- */

/* libcurl needs a path that it can open for each connection. */
[[nodiscard]] static int downloader_copy_ca_file(struct archive_access *access, struct errmsg *em)
{
    LOCAL_BUF(text, CA_FILE_MAX);
    if (!access->ca_file || !access->ca_file[0] || strncmp(access->url, "s3:", 3) != 0) {
        return 0;
    }
    int fd = memfd_create("ca", MFD_CLOEXEC);
    if (fd < 0 || input_read_path(access->ca_file, &text) ||
        write(fd, text.data, text.len) != (ssize_t)text.len) {
        return err_errno(em, errno, "cannot read the CA file %s", access->ca_file);
    }
    static char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    access->ca_file = path;
    return 0;
}

/* owner_become clears the environment, but libcurl and OpenSSL need these variables. */
[[nodiscard]] static int downloader_drop_privileges(const char *dir, struct errmsg *em)
{
    static const char *const names[] = {
        "SSL_CERT_FILE", "SSL_CERT_DIR", "OPENSSL_CONF", "http_proxy", "https_proxy",
        "HTTPS_PROXY",   "all_proxy",    "ALL_PROXY",    "no_proxy",   "NO_PROXY"};
    char *values[sizeof names / sizeof *names];
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        values[i] = mem_str(getenv(names[i]));
    }
    int rv = dir && chdir(dir) ? err_errno(em, errno, "cannot enter %s", dir) : 0;
    rv = rv ? rv : owner_become(owner_of_downloaders(), em);
    struct confinement c = {.writable = {dir ? "." : nullptr},
                            .readable = {values[0], values[1], values[2]}};
    rv = rv ? rv : confine(&c, em);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (values[i]) {
            setenv(names[i], values[i], 1);
        }
        mem_free(values[i]);
    }
    return rv;
}

int downloader_become(struct archive_access *access, const char *cluster, const char *dir,
                      struct archive **out, struct errmsg *em)
{
    struct archive *with_key = nullptr; /* stays open as long as the process lives */
    CHECK(getsid(0) == getpid());       /* see DOWNLOADER_OPTIONS */
    int rv = archive_prepare(access, cluster, &with_key, em);
    rv = rv ? rv : opener_start(access, em);
    rv = rv ? rv : downloader_copy_ca_file(access, em);
    rv = rv ? rv : downloader_drop_privileges(dir, em);
    rv = rv ? rv : archive_open_beside(with_key, access, out, em);
    return rv ? rv : archive_find_cluster(*out, em);
}

/* ---- messages ---- */

[[nodiscard]] static bool message_send(int socket, const struct buf *body)
{
    uint8_t length[4];
    struct buf head = {.data = length, .len = sizeof length};
    for (size_t i = 0; i < sizeof length; i++) {
        length[i] = (uint8_t)(body->len >> 8 * i);
    }
    for (const struct buf *part = &head; part; part = part == body ? nullptr : body) {
        for (size_t at = 0; at < part->len;) {
            ssize_t n = send(socket, part->data + at, part->len - at, MSG_NOSIGNAL);
            if (n < 0 && errno != EINTR) {
                return false;
            }
            at += n > 0 ? (size_t)n : 0;
        }
    }
    return true;
}

/* Replaces the content of `to` by the next n bytes. The tick of `r` may cancel the wait. */
[[nodiscard]] static int message_read(struct remote *r, int socket, size_t n, struct buf *to)
{
    buf_reset(to);
    if (n && !buf_reserve(to, n)) {
        return E_IO;
    }
    while (to->len < n) {
        if (r && !remote_goes_on(r)) {
            return E_CANCELED;
        }
        if (poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, r ? TICK_MS : -1) > 0) {
            ssize_t got = read(socket, to->data + to->len, n - to->len);
            if (got <= 0) {
                return E_IO;
            }
            to->len += (size_t)got;
        }
    }
    return 0;
}

[[nodiscard]] static int message_receive(struct remote *r, int socket, struct buf *body)
{
    int rv = message_read(r, socket, sizeof(uint32_t), body);
    struct cur c = cur_of(body->data, body->len);
    return rv ? rv : message_read(r, socket, cur_u32(&c), body);
}

/* ---- the downloader's side ---- */

static void downloader_put_key(void *list, const char *key, uint64_t size)
{
    buf_str_nul(list, key);
    buf_u64(list, size);
}

[[nodiscard]] static int downloader_carry_out(struct archive *a, struct cur *request,
                                              struct buf *record, struct buf *content,
                                              struct errmsg *em)
{
    size_t n;
    enum download_kind kind = cur_u8(request);
    struct object_request q = {
        .key = cur_str_nul(request, &n), .content = content, .record = record};
    if (kind != READ_OBJECT) {
        return remote_list(a->remote, q.key, kind == LIST_DEEP, downloader_put_key, content, em);
    }
    q.size = cur_u64(request);
    q.first = cur_u32(request);
    q.end = cur_u32(request);
    content->max = cur_u32(request);
    record->max = cur_u32(request);
    return archive_read_object(a, q, em);
}

/* A failure to become a downloader is the answer to every request. */
static int downloader_serve(void *access)
{
    struct archive *a = nullptr;
    struct errmsg em = {""};
    LOCAL_BUF(message, MESSAGE_MAX);
    int failure = downloader_become(access, "unused", nullptr, &a, &em); /* keys are complete */
    while (!message_receive(nullptr, STDIN_FILENO, &message)) {
        LOCAL_BUF(record, MESSAGE_MAX);
        LOCAL_BUF(content, MESSAGE_MAX);
        struct cur request = cur_of(message.data, message.len);
        int rv = failure ? failure : downloader_carry_out(a, &request, &record, &content, &em);
        if (!rv && (content.err || record.len + content.len > MESSAGE_MAX - ERRMSG_MAX)) {
            rv = err_set(&em, E_TOOBIG, "an object or a listing of the archive is too large");
        }
        buf_reset(&message);
        buf_u8(&message, (uint8_t)-rv);
        buf_str_nul(&message, rv ? em.text : "");
        if (!rv) {
            buf_u32(&message, (uint32_t)record.len);
            buf_bytes(&message, record.data, record.len);
            buf_bytes(&message, content.data, content.len);
        }
        (void)message_send(STDIN_FILENO, &message);
    }
    return 0;
}

/* ---- the command's side ---- */

static int downloader_fail(struct remote *r, int rv, struct errmsg *em)
{
    if (r->downloader->socket >= 0) {
        close(r->downloader->socket);
        r->downloader->socket = -1;
    }
    return err_set(em, rv, "cannot read %s: %s", r->url,
                   rv == E_CANCELED ? "canceled" : "the process that reads it has failed");
}

/* Sends the request in `message`, and replaces it by the answer. */
[[nodiscard]] static int downloader_ask(struct remote *r, struct buf *message, struct span *record,
                                        struct cur *content, struct errmsg *em)
{
    int socket = r->downloader->socket;
    int rv = message_send(socket, message) ? message_receive(r, socket, message) : E_IO;
    if (rv) {
        return downloader_fail(r, rv, em);
    }
    size_t n;
    *content = cur_of(message->data, message->len);
    rv = -(int)cur_u8(content);
    const char *text = cur_str_nul(content, &n);
    record->len = rv ? 0 : cur_u32(content);
    record->data = cur_bytes(content, record->len);
    return !cur_ok(content) ? downloader_fail(r, E_IO, em) : rv ? err_set(em, rv, "%s", text) : 0;
}

int downloader_read_object(struct remote *r, struct object_request q, struct errmsg *em)
{
    LOCAL_BUF(message, MESSAGE_MAX);
    struct span record;
    struct cur content;
    buf_u8(&message, READ_OBJECT);
    buf_str_nul(&message, q.key);
    buf_u64(&message, q.size);
    buf_u32(&message, (uint32_t)q.first);
    buf_u32(&message, (uint32_t)q.end);
    for (const struct buf *b = q.content; b; b = b == q.record ? nullptr : q.record) {
        buf_u32(&message,
                b->max - b->len < MESSAGE_MAX ? (uint32_t)(b->max - b->len) : MESSAGE_MAX);
    }
    int rv = downloader_ask(r, &message, &record, &content, em);
    if (rv) {
        return rv;
    }
    size_t n = cur_left(&content);
    buf_bytes(q.record, record.data, record.len);
    buf_bytes(q.content, cur_bytes(&content, n), n);
    return q.content->err || q.record->err || (q.size && !q.end && n != q.size)
               ? downloader_fail(r, E_IO, em)
               : 0;
}

int downloader_list(struct remote *r, const struct remote_listing *listing, struct errmsg *em)
{
    LOCAL_BUF(message, MESSAGE_MAX);
    size_t folder_length = strlen(listing->folder), n;
    struct span record;
    struct cur keys;
    buf_u8(&message, listing->deep ? LIST_DEEP : LIST_FOLDER);
    buf_str_nul(&message, listing->folder);
    int rv = downloader_ask(r, &message, &record, &keys, em);
    while (!rv && cur_left(&keys)) {
        const char *key = cur_str_nul(&keys, &n);
        uint64_t size = cur_u64(&keys);
        if (!cur_ok(&keys) || n <= folder_length || key[strspn(key, KEY_CHARACTERS)] ||
            strncmp(key, listing->folder, folder_length) != 0) {
            return downloader_fail(r, E_IO, em);
        }
        listing->each(listing->arg, key, size);
    }
    return rv;
}

[[nodiscard]] static int downloader_start(struct remote *r, struct archive_access access,
                                          struct errmsg *em)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)) {
        return err_errno(em, errno, "cannot create a socket");
    }
    r->downloader = MEM_NEW(struct downloader, .socket = ends[0]);
    struct process_options options = {.function = downloader_serve,
                                      .arg = &access,
                                      PROCESS_FDS(ends[1], STDOUT_FILENO, STDERR_FILENO),
                                      .closes_other_fds = true,
                                      DOWNLOADER_OPTIONS};
    int rv = process_start(&options, &r->downloader->pid, em);
    close(ends[1]);
    return rv;
}

void downloader_stop(struct downloader *downloader)
{
    if (downloader) {
        process_kill(&downloader->pid);
    }
    if (downloader && downloader->socket >= 0) {
        close(downloader->socket);
    }
    mem_free(downloader);
}

int downloader_open(const struct archive_access *access, const char *cluster, struct archive **out,
                    struct errmsg *em)
{
    int rv = archive_prepare(access, cluster, out, em);
    rv = rv ? rv : downloader_start((*out)->remote, *access, em);
    rv = rv ? rv : archive_find_cluster(*out, em);
    if (rv) {
        archive_close(*out);
        *out = nullptr;
    }
    return rv;
}
