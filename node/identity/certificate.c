/* certificate.c: provides the certificates and keys that this node presents to clients.
 *
 * Happy path: the certificate for clients is read at startup, or generated once and kept in the
 * data directory. At SIGHUP the files are read again: new sessions get the new certificate,
 * existing ones keep theirs.
 *
 * Failure modes: at startup, an invalid file terminates the process, and so does a missing one that
 * the configuration names. The error names the file. At SIGHUP the old certificate stays in use,
 * and the reason is logged. */
#include "node/identity/certificate.h"

#include "protocol/base/buf.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

constexpr int PAIR_MAX = 64 << 10; /* bytes of a certificate and its key */

static const char RSA_FILE[] = "rsa-key.pem";
/* The next certificate, followed by its key. It is renamed when it is to be used, so that a start
 * can complete the change after a crash. */
static const char NEXT_FILE[] = "server-next.pem", TAKEN_FILE[] = "server-taken.pem";
static const char KEY_BEGINS[] = "-----END CERTIFICATE-----\n"; /* after this */

void certificate_find_paths(const struct config *config, struct certificate_paths *p)
{
    bool given = config->mysql_ssl_cert[0];
    p->own = !given;
    snprintf(p->cert, sizeof p->cert, "%s%s", given ? config->mysql_ssl_cert : config->data_dir,
             given ? "" : "/server-cert.pem");
    snprintf(p->key, sizeof p->key, "%s%s", given ? config->mysql_ssl_key : config->data_dir,
             given ? "" : "/server-key.pem");
}

[[nodiscard]] static int generate_pair(struct env *loop, const struct config *config,
                                       struct buf *cert, struct buf *key, struct errmsg *em)
{
    char subject[65];
    const char *const names[] = {subject, "holdfast", "localhost", "127.0.0.1"};
    uint64_t serial;
    env_random(loop, &serial, sizeof serial);
    /* Of several trusted certificates with one subject, OpenSSL tries only the first. The random
     * part keeps a replaced member, and the nodes of another cluster, apart too. */
    snprintf(subject, sizeof subject, "node%llu-%08x%s", (unsigned long long)config->id,
             (unsigned)(serial >> 32), TLS_GENERATED_SUFFIX);
    buf_reset(cert);
    buf_reset(key);
    return tls_self_signed(names, 4, (int64_t)(wall_time_s(env_wall(loop))), serial >> 1, cert, key,
                           em);
}

[[nodiscard]] static int store_pair(struct env *env, const struct config *config, struct span cert,
                                    struct span key, struct errmsg *em)
{
    int rv = env_replace_file(env, config->data_dir, "server-key.pem", key.data, key.len, em);
    return rv ? rv
              : env_replace_file(env, config->data_dir, "server-cert.pem", cert.data, cert.len, em);
}

[[nodiscard]] static int make_self_signed(struct env *loop, const struct config *config,
                                          struct buf *cert, struct buf *key, struct errmsg *em)
{
    int rv = generate_pair(loop, config, cert, key, em);
    rv = rv ? rv
            : store_pair(loop, config, (struct span){cert->data, cert->len},
                         (struct span){key->data, key->len}, em);
    if (!rv) {
        env_log(loop, ENV_INFO,
                "tls: generated a self-signed certificate for clients file=%s/server-cert.pem",
                config->data_dir);
    }
    return rv;
}

/* Reads NEXT_FILE or TAKEN_FILE. *cert_len is the length of the certificate; 0: there is no file.
 */
[[nodiscard]] static int read_pair(struct env *env, const struct config *config, const char *name,
                                   struct buf *text, size_t *cert_len, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/%s", config->data_dir, name);
    int rv = config->mysql_ssl_cert[0] ? E_NOTFOUND : env_read_file(env, path, text, em);
    const char *end = rv ? nullptr : strstr(buf_cstr(text), KEY_BEGINS);
    *cert_len = end ? (size_t)(end - buf_cstr(text)) + strlen(KEY_BEGINS) : 0;
    return rv == E_NOTFOUND ? 0
           : rv || end      ? rv
                            : err_set(em, E_MALFORMED, "%s has no certificate", path);
}

int certificate_prepare_next(struct env *env, const struct config *config, struct errmsg *em)
{
    LOCAL_SECRET(text, PAIR_MAX);
    LOCAL_SECRET(key, PAIR_MAX);
    size_t cert_len;
    int rv = read_pair(env, config, NEXT_FILE, &text, &cert_len, em);
    if (rv || cert_len || config->mysql_ssl_cert[0]) {
        return rv;
    }
    rv = generate_pair(env, config, &text, &key, em);
    buf_bytes(&text, key.data, key.len);
    return rv ? rv : env_replace_file(env, config->data_dir, NEXT_FILE, text.data, text.len, em);
}

int certificate_take_next(struct env *env, const struct config *config, struct errmsg *em)
{
    LOCAL_STR(next) = mem_printf("%s/%s", config->data_dir, NEXT_FILE);
    LOCAL_STR(taken) = mem_printf("%s/%s", config->data_dir, TAKEN_FILE);
    int rv = config->mysql_ssl_cert[0] ? E_NOTFOUND : env_rename(env, next, taken, em);
    return rv == E_NOTFOUND ? 0 : rv ? rv : env_sync_dir(env, config->data_dir, em);
}

[[nodiscard]] static int open_rotation(struct env *env, const struct config *config,
                                       struct certificate *c, struct errmsg *em)
{
    LOCAL_SECRET(taken, PAIR_MAX);
    LOCAL_SECRET(next, PAIR_MAX);
    LOCAL_STR(path) = mem_printf("%s/%s", config->data_dir, TAKEN_FILE);
    size_t n;
    int rv = read_pair(env, config, TAKEN_FILE, &taken, &n, em);
    if (!rv && n) {
        rv = store_pair(env, config, (struct span){taken.data, n},
                        (struct span){taken.data + n, taken.len - n}, em);
        rv = rv ? rv : env_unlink(env, path, em);
    }
    rv = rv ? rv : read_pair(env, config, NEXT_FILE, &next, &n, em);
    c->next = !rv && n ? mem_printf("%.*s", (int)n, buf_cstr(&next)) : nullptr;
    return rv;
}

bool certificate_any_is_own(const char *pem)
{
    struct tls_cert_names names;
    for (size_t i = 0; tls_cert_describe(pem, i, &names); i++) {
        if (strstr(names.subject, TLS_GENERATED_SUFFIX)) {
            return true;
        }
    }
    return false;
}

[[nodiscard]] static int open_certificate(struct env *loop, const struct config *config,
                                          struct certificate *c, struct errmsg *em)
{
    struct certificate_paths paths;
    struct buf texts[PEM_FILES], *cert = &texts[PEM_CERT], *key = &texts[PEM_KEY];
    certificate_find_paths(config, &paths);
    int rv = pem_read_file(loop, config->mysql_ssl_ca, &texts[PEM_CA], em);
    int rv_cert = pem_read_file(loop, paths.cert, cert, rv ? nullptr : em);
    int rv_key = pem_read_file(loop, paths.key, key, rv || rv_cert ? nullptr : em);
    if (!rv && paths.own && (rv_cert == E_NOTFOUND || rv_key == E_NOTFOUND)) {
        rv = make_self_signed(loop, config, cert, key, em);
    } else if (!rv) {
        rv = rv_cert ? rv_cert : rv_key;
    }
    if (!rv) {
        struct tls_files files = pem_files(texts);
        c->tls = tls_server_ctx(&files, em);
        rv = c->tls ? 0 : err_wrap(em, E_TLS, "certificate %s", paths.cert);
    }
    pem_free(texts);
    return rv;
}

[[nodiscard]] static int open_rsa_key(struct env *loop, const struct config *config,
                                      struct certificate *c, struct errmsg *em)
{
    char path[sizeof((struct certificate_paths *)0)->cert];
    struct buf key;
    snprintf(path, sizeof path, "%s/%s", config->data_dir, RSA_FILE);
    int rv = pem_read_file(loop, path, &key, em);
    if (rv == E_NOTFOUND) {
        buf_reset(&key);
        rv = auth_rsa_make(&key, em);
        rv = rv ? rv : env_replace_file(loop, config->data_dir, RSA_FILE, key.data, key.len, em);
    }
    if (!rv) {
        c->rsa = auth_rsa_new(buf_cstr(&key), em);
        rv = c->rsa ? 0 : err_wrap(em, E_MALFORMED, "%s", path);
    }
    buf_wipe(&key);
    return rv;
}

int certificate_open(struct env *loop, const struct config *config, struct certificate *c,
                     struct errmsg *em)
{
    int rv = open_rotation(loop, config, c, em);
    rv = rv ? rv : open_certificate(loop, config, c, em);
    rv = rv ? rv : open_rsa_key(loop, config, c, em);
    if (rv) {
        certificate_close(c);
    }
    return rv;
}

void certificate_close(struct certificate *c)
{
    tls_ctx_free(c->tls);
    auth_rsa_free(c->rsa);
    mem_free(c->next);
    *c = (struct certificate){};
}

struct pem_request *certificate_read(struct env *loop, const struct config *config, pem_done *done,
                                     void *arg)
{
    struct certificate_paths paths;
    certificate_find_paths(config, &paths);
    const char *const names[PEM_FILES] = {
        [PEM_CA] = config->mysql_ssl_ca, [PEM_CERT] = paths.cert, [PEM_KEY] = paths.key};
    return pem_read(loop, names, done, arg);
}
