/* opener.c: both ends of the socket to the process that opens files.
 *
 * A question and its answer are one packet each, of a fixed size. The opener does not trust a
 * question, because the process that asks has read untrusted data.
 *
 * Failure mode: the opener is killed. Every call then fails with EPIPE. */
#include "tools/backup/archive/opener.h"

#include "node/os/owner.h"
#include "node/os/process.h"
#include "tools/backup/archive/s3_credentials.h"
#include "tools/backup/archive/s3_url.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define FILE_SCHEME "file://"
#define S3_SCHEME "s3://"

struct opener_question {
    enum { ASK_OPEN, ASK_STAT, ASK_CREDENTIALS } kind;
    char path[PATH_MAX];
};

/* An open file comes with the packet. */
struct opener_answer {
    int error; /* an errno value; for credentials, a code of err.h */
    struct stat st;
    struct s3_credentials credentials;
    struct errmsg em;
};

union descriptor_space {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof(int))];
};

static struct {
    pthread_mutex_t lock; /* held from a question until its answer */
    int socket;           /* -1: there is no opener */
} opener = {PTHREAD_MUTEX_INITIALIZER, -1};

/* ---- the opener ---- */

static bool opener_is_in_archive(const char *url, const char *path)
{
    if (strncmp(url, FILE_SCHEME, strlen(FILE_SCHEME)) != 0) {
        return false;
    }
    const char *dir = url + strlen(FILE_SCHEME);
    size_t n = strlen(dir);
    while (n && dir[n - 1] == '/') {
        n--;
    }
    return !strncmp(path, dir, n) && (!path[n] || path[n] == '/') && !strstr(path + n, "/.");
}

[[nodiscard]] static int opener_load_credentials(const struct archive_access *access,
                                                 struct opener_answer *a)
{
    const char *file = access->credentials_file;
    struct s3_url url;
    int rv = strncmp(access->url, S3_SCHEME, strlen(S3_SCHEME))
                 ? E_INVALID
                 : s3_url_parse(access->url + strlen(S3_SCHEME), &url, &a->em);
    return rv ? rv
              : s3_credentials_load(file && file[0] ? file : nullptr, url.profile, &a->credentials,
                                    &a->em);
}

static void opener_answer(const struct archive_access *access, const struct opener_question *q)
{
    struct opener_answer a = {};
    union descriptor_space space = {.bytes = {}};
    struct msghdr message = {.msg_iov = &(struct iovec){&a, sizeof a}, .msg_iovlen = 1};
    int fd = -1;
    if (q->kind == ASK_CREDENTIALS) {
        a.error = opener_load_credentials(access, &a);
    } else if (!opener_is_in_archive(access->url, q->path)) {
        a.error = EACCES;
    } else if (stat(q->path, &a.st)) {
        a.error = errno;
    } else if (q->kind == ASK_STAT) {
        a.error = 0;
    } else if (!S_ISREG(a.st.st_mode) && !S_ISDIR(a.st.st_mode)) {
        a.error = EINVAL;
    } else if ((fd = owner_open(q->path, nullptr)) < 0) { /* a writer may have planted a link */
        a.error = errno;
    } else {
        space.header = (struct cmsghdr){
            .cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(space.bytes + CMSG_LEN(0), &fd, sizeof fd);
        message.msg_control = &space;
        message.msg_controllen = sizeof space;
    }
    (void)sendmsg(STDIN_FILENO, &message, MSG_NOSIGNAL);
    if (fd >= 0) {
        close(fd);
    }
}

static int opener_serve(void *access)
{
    struct opener_question q;
    while (recv(STDIN_FILENO, &q, sizeof q, 0) == sizeof q) {
        q.path[sizeof q.path - 1] = 0;
        opener_answer(access, &q);
    }
    return 0;
}

int opener_start(const struct archive_access *access, struct errmsg *em)
{
    int ends[2];
    pid_t pid;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends)) {
        return err_errno(em, errno, "cannot create a socket");
    }
    struct archive_access copy = *access;
    struct process_options options = {.function = opener_serve,
                                      .arg = &copy,
                                      PROCESS_FDS(ends[1], STDOUT_FILENO, STDERR_FILENO),
                                      .closes_other_fds = true};
    int rv = process_start(&options, &pid, em);
    close(ends[1]);
    opener.socket = ends[0];
    return rv;
}

/* ---- the process that asks ---- */

/* Returns false, with errno, if there is no answer. *fd is -1 unless the answer has a file. */
[[nodiscard]] static bool opener_ask(struct opener_question q, const char *path,
                                     struct opener_answer *a, int *fd)
{
    union descriptor_space space = {.bytes = {}};
    struct msghdr message = {.msg_iov = &(struct iovec){a, sizeof *a},
                             .msg_iovlen = 1,
                             .msg_control = &space,
                             .msg_controllen = sizeof space};
    *fd = -1;
    if (snprintf(q.path, sizeof q.path, "%s", path) >= (int)sizeof q.path) {
        errno = ENAMETOOLONG;
        return false;
    }
    pthread_mutex_lock(&opener.lock);
    bool is_answered = send(opener.socket, &q, sizeof q, MSG_NOSIGNAL) == sizeof q &&
                       recvmsg(opener.socket, &message, MSG_CMSG_CLOEXEC) == sizeof *a;
    pthread_mutex_unlock(&opener.lock);
    if (is_answered && space.header.cmsg_len == CMSG_LEN(sizeof *fd)) {
        memcpy(fd, space.bytes + CMSG_LEN(0), sizeof *fd);
    }
    errno = EPIPE;
    return is_answered;
}

int opener_open(const char *path, int flags)
{
    struct opener_answer a;
    int fd;
    if (opener.socket < 0) {
        return open(path, O_RDONLY | O_CLOEXEC | flags);
    }
    if (opener_ask((struct opener_question){.kind = ASK_OPEN}, path, &a, &fd)) {
        errno = a.error ? a.error : EMFILE;
    }
    return fd;
}

int opener_stat(const char *path, struct stat *st)
{
    struct opener_answer a;
    int fd;
    if (opener.socket < 0) {
        return stat(path, st);
    }
    if (!opener_ask((struct opener_question){.kind = ASK_STAT}, path, &a, &fd)) {
        return -1;
    }
    *st = a.st;
    errno = a.error;
    return a.error ? -1 : 0;
}

int opener_credentials(const char *path, const char *profile, struct s3_credentials *out,
                       struct errmsg *em)
{
    struct opener_answer a;
    int fd;
    if (opener.socket < 0) {
        return s3_credentials_load(path, profile, out, em);
    }
    if (!opener_ask((struct opener_question){.kind = ASK_CREDENTIALS}, "", &a, &fd)) {
        return err_set(em, E_IO, "the process that supplies the credentials has ended");
    }
    if (!a.error) {
        *out = a.credentials;
    }
    explicit_bzero(&a.credentials, sizeof a.credentials);
    return a.error ? err_set(em, a.error, "%s", a.em.text) : 0;
}
