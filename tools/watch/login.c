/* login.c: decides who may see the pages and the metrics over the network.
 *
 * An account of a cluster that has the role monitor may see that cluster. A login in the machine's
 * file may see all clusters, also while their nodes are down.
 *
 * Failure modes: a new login with an account gets 503 if the node does not answer. So does any
 * login that the throttle does not admit, whether its password is right or not. */
#include "tools/watch/watch.h"

#include "protocol/policy/throttle.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

constexpr int REMEMBER_S = 60;    /* seconds for which the login of an account is remembered */
constexpr int PASSWORD_MIN = 16;  /* characters of a password in the file */
constexpr int FILE_MAX = 1 << 20; /* bytes */

enum admission { ADMISSION_NO, ADMISSION_YES, ADMISSION_UNKNOWN };

static struct buf file_logins; /* lines USER:PASSWORD; read before any thread is started */

static pthread_mutex_t throttle_lock = PTHREAD_MUTEX_INITIALIZER;
static struct throttle *throttle; /* for the file and all clusters; NULL until it is needed */

/* Reads "Basic BASE64", where the encoded text is USER:PASSWORD. */
[[nodiscard]] static bool read_basic(const char *header, char *user, size_t size,
                                     const char **password)
{
    static const char basic[] = "Basic ";
    size_t n = strlen(header);
    if (n >= LOGIN_SIZE || strncmp(header, basic, sizeof basic - 1) != 0 || n / 4 * 3 + 1 > size) {
        return false;
    }
    n -= sizeof basic - 1;
    int got = n % 4 ? -1
                    : EVP_DecodeBlock((unsigned char *)user,
                                      (const unsigned char *)header + sizeof basic - 1, (int)n);
    if (got < 0) {
        return false;
    }
    user[got] = 0; /* EVP_DecodeBlock has also turned the padding into zeros */
    char *colon = strchr(user, ':');
    if (!colon) {
        return false;
    }
    *colon = 0;
    *password = colon + 1;
    return true;
}

/* ---- the machine's file ---- */

static bool is_comment(const char *line)
{
    return line[strspn(line, " \t")] == '#';
}

int login_read_file(const char *path)
{
    buf_init(&file_logins, FILE_MAX);
    int rv = input_read_file("logins_file", path, " to be a list of logins", &file_logins);
    buf_str(&file_logins, "\n");
    size_t number = 1;
    for (const char *line = buf_cstr(&file_logins); !rv && *line; number++) {
        size_t n = strcspn(line, "\n");
        if (n && !is_comment(line) && n < strcspn(line, ":") + 1 + PASSWORD_MIN) {
            rv = report_usage(
                "%s:%zu: invalid login; write USER:PASSWORD, with a password of %d characters or more",
                path, number, PASSWORD_MIN);
        }
        line += n + (line[n] != 0);
    }
    return rv;
}

static bool file_admits(const char *user, const char *password)
{
    LOCAL_SECRET(given, 2 * LOGIN_SIZE);
    bool found = false;
    buf_printf(&given, "%s:%s", user, password);
    for (size_t at = 0, n; at < file_logins.len; at += n + 1) {
        const char *line = (const char *)file_logins.data + at;
        n = strcspn(line, "\n");
        found |= !is_comment(line) && n == given.len && CRYPTO_memcmp(line, given.data, n) == 0;
    }
    return found;
}

/* ---- the accounts of a cluster ---- */

/* Only the node knows the accounts. So this function logs in there with the given account, and
 * tries a statement that needs the role monitor. The node sees a login from this machine and cannot
 * check where the HTTP client is. So an account that is allowed only from certain hosts is not
 * accepted. */
static enum admission node_admits(const struct watch *watch, const char *client, const char *user,
                                  const char *password)
{
    constexpr int LIMIT_MS = 4000; /* the node's own throttle may hold the answer back */
    struct conn_opts opts = {.addr = watch->cluster.socket,
                             .user = user,
                             .password = password,
                             .for_address = client,
                             .connect_ms = LIMIT_MS,
                             .answer_ms = LIMIT_MS};
    struct conn *conn = nullptr;
    struct errmsg em;
    bool refused = false;
    LOCAL_RESULT(r);
    int rv = strcmp(user, "root") != 0 ? conn_open(&opts, &conn, &refused, &em) : E_DENIED;
    rv = rv ? rv : conn_query(conn, "SHOW CLUSTER MEMBERS", &r, &em);
    rv = rv ? rv : conn_query(conn, "SELECT CURRENT_USER()", &r, &em);
    const char *host = rv ? nullptr : strrchr(rows_single(&r), '@');
    conn_close(conn);
    return host && !strcmp(host, "@%")                        ? ADMISSION_YES
           : !rv || refused || rv == E_DENIED || rv == E_PEER ? ADMISSION_NO
                                                              : ADMISSION_UNKNOWN;
}

static struct login *find_login(struct logins *logins, const char *header)
{
    for (struct login *l = logins->known; l < logins->known + LOGINS; l++) {
        if (l->header[0] && strlen(header) == strlen(l->header) &&
            CRYPTO_memcmp(header, l->header, strlen(header)) == 0) {
            return l;
        }
    }
    return nullptr;
}

/* A login that is remembered is checked again after REMEMBER_S. Only a refusal ends it; if the node
 * does not answer, the login stays valid.
 *
 * The caller holds the lock. It is released while the node is asked. */
[[nodiscard]] static int check_account(struct watch *watch, const char *client, const char *header,
                                       const char *user, const char *password)
{
    struct logins *logins = &watch->logins;
    double now = clock_seconds();
    struct login *l = find_login(logins, header);
    if (l && now < l->until) {
        return HTTP_OK;
    }
    if (l) {
        l->until = now + REMEMBER_S;
    }
    pthread_mutex_unlock(&logins->lock);
    enum admission admission = node_admits(watch, client, user, password);
    pthread_mutex_lock(&logins->lock);
    l = find_login(logins, header);
    if (admission == ADMISSION_NO) {
        if (l) {
            l->header[0] = 0;
        }
        return HTTP_UNAUTHORIZED;
    }
    if (admission == ADMISSION_UNKNOWN && !l) {
        return HTTP_UNAVAILABLE;
    }
    l = l ? l : &logins->known[logins->next++ % LOGINS];
    snprintf(l->header, sizeof l->header, "%s", header);
    l->until = clock_seconds() + REMEMBER_S;
    return HTTP_OK;
}

static struct instant throttle_now(void)
{
    return instant_from_ns((uint64_t)(clock_seconds() * 1e9));
}

/* Comparing a login with those that are remembered is a check of its password, too. */
static bool charge_guess(struct guesser *guesser)
{
    pthread_mutex_lock(&throttle_lock);
    throttle = throttle ? throttle : throttle_new();
    bool is_admitted = throttle_admits(throttle, guesser, throttle_now());
    if (is_admitted) {
        throttle_charge(throttle, guesser, throttle_now());
    }
    pthread_mutex_unlock(&throttle_lock);
    return is_admitted;
}

int login_check(struct watch *watch, const char *client, const char *header)
{
    char user[LOGIN_SIZE];
    const char *password;
    if (!header || !read_basic(header, user, sizeof user, &password)) {
        return HTTP_UNAUTHORIZED;
    }
    struct guesser guesser = guesser_of(user, client, GUESSER_STRANGER);
    int code = !charge_guess(&guesser)       ? HTTP_UNAVAILABLE
               : file_admits(user, password) ? HTTP_OK
                                             : HTTP_UNAUTHORIZED;
    if (code == HTTP_UNAUTHORIZED && watch) {
        pthread_mutex_lock(&watch->logins.lock);
        code = check_account(watch, client, header, user, password);
        pthread_mutex_unlock(&watch->logins.lock);
    }
    if (code == HTTP_OK) {
        pthread_mutex_lock(&throttle_lock);
        throttle_passed(throttle, &guesser, throttle_now());
        pthread_mutex_unlock(&throttle_lock);
    }
    OPENSSL_cleanse(user, sizeof user);
    return code;
}
