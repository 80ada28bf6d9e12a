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

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* ---- for clients ---- */

static const char RSA_FILE[] = "rsa-key.pem";
/* the end of the subject of a certificate that a node has made itself */
static const char OWN_SUFFIX[] = ".self-signed.holdfast";

void certificate_find_paths(const struct config *config, struct certificate_paths *p)
{
    bool given = config->mysql_ssl_cert[0];
    p->own = !given;
    snprintf(p->cert, sizeof p->cert, "%s%s", given ? config->mysql_ssl_cert : config->data_dir,
             given ? "" : "/server-cert.pem");
    snprintf(p->key, sizeof p->key, "%s%s", given ? config->mysql_ssl_key : config->data_dir,
             given ? "" : "/server-key.pem");
}

static int make_self_signed(struct env *loop, const struct config *config, struct buf *cert,
                            struct buf *key, struct errmsg *em)
{
    char subject[65];
    const char *const names[] = {subject, "holdfast", "localhost", "127.0.0.1"};
    uint64_t serial;
    env_random(loop, &serial, sizeof serial);
    /* Of several trusted certificates with one subject, OpenSSL tries only the first. The random
     * part keeps a replaced member, and the nodes of another cluster, apart too. */
    snprintf(subject, sizeof subject, "node%llu-%08x%s", (unsigned long long)config->id,
             (unsigned)(serial >> 32), OWN_SUFFIX);
    buf_reset(cert);
    buf_reset(key);
    int rv = tls_self_signed(names, 4, (int64_t)(env_wall(loop) / 1000000), serial >> 1, cert, key,
                             em);
    rv = rv ? rv
            : env_replace_file(loop, config->data_dir, "server-key.pem", key->data, key->len, em);
    rv = rv ? rv
            : env_replace_file(loop, config->data_dir, "server-cert.pem", cert->data, cert->len,
                               em);
    if (!rv) {
        env_log(loop, ENV_INFO,
                "tls: generated a self-signed certificate for clients file=%s/server-cert.pem",
                config->data_dir);
    }
    return rv;
}

bool certificate_any_is_own(const char *pem)
{
    struct tls_cert_names names;
    for (size_t i = 0; tls_cert_describe(pem, i, &names); i++) {
        if (strstr(names.subject, OWN_SUFFIX)) {
            return true;
        }
    }
    return false;
}

static int open_certificate(struct env *loop, const struct config *config, struct certificate *c,
                            struct errmsg *em)
{
    struct certificate_paths paths;
    struct buf texts[PEM_FILES], *cert = &texts[PEM_CERT], *key = &texts[PEM_KEY];
    certificate_find_paths(config, &paths);
    int rv = pem_read_file(loop, config->mysql_ssl_ca, &texts[PEM_CA], em);
    int rv_cert = pem_read_file(loop, paths.cert, cert, rv ? NULL : em);
    int rv_key = pem_read_file(loop, paths.key, key, rv || rv_cert ? NULL : em);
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

static int open_rsa_key(struct env *loop, const struct config *config, struct certificate *c,
                        struct errmsg *em)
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
    int rv = open_certificate(loop, config, c, em);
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
    *c = (struct certificate){0};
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
