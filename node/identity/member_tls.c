/* member_tls.c: authenticates members to each other, by certificates or by a shared secret.
 *
 * Failure modes: a file that is missing or invalid, or a secret that is too short, is an error that
 * names the file. A secret that other users can read causes a warning. */
#include "node/identity/member_tls.h"

#include "node/identity/certificate.h"
#include "node/source/pem.h"

#include "protocol/base/buf.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include <ctype.h>
#include <sys/stat.h>

/* clang-format off */
#define MSG_CLIENT_CERTIFICATE_AS_CA \
    "[raft] ssl_ca = %s contains a certificate that a node has made for its clients. Members must not trust it; use a CA of your own, or only a secret_file"
/* clang-format on */

enum {
    SECRET_MIN = 16, /* bytes of the shortest secret that is allowed */
    ROUNDS = 200000  /* rounds of the key derivation */
};

/* A node that has neither a secret nor certificates must be the only member, and must listen on a
 * loopback address. Otherwise anybody who can reach it, or has a login on this machine, could
 * pretend to be a member. */
static int check_alone(const struct config *config, struct errmsg *em)
{
    const char *host = config->raft_listen.port ? config->raft_listen.host : "127.0.0.1";
    if (config->n_initial > 1 || config->n_join) {
        return err_set(
            em, E_INVALID,
            "several members need a [raft] secret_file (the same on each node), or ssl_ca, ssl_cert and ssl_key");
    }
    return env_host_is_loopback(host)
               ? 0
               : err_set(
                     em, E_INVALID,
                     "[raft] listen = %s needs a secret_file, or ssl_ca, ssl_cert and ssl_key: without them only a loopback address is allowed",
                     host);
}

static int read_member_secret(struct env *env, const char *path, struct buf *secret,
                              struct errmsg *em)
{
    int rv = env_read_file(env, path, secret, em);
    if (rv) {
        return rv;
    }
    while (secret->len && isspace(secret->data[secret->len - 1])) {
        secret->len--;
    }
    if (secret->len < SECRET_MIN) {
        return err_set(
            em, E_INVALID,
            "%s: the secret has only %zu bytes, but needs at least %d; make one with: openssl rand -hex 32",
            path, secret->len, SECRET_MIN);
    }
    return 0;
}

/* The keys are derived from the secret, so any text that is long enough can be the secret. The
 * derivation is slow on purpose: it takes about a tenth of a second. A node does it only at its
 * start. Somebody who has recorded a connection or has a backup of the data directory needs this
 * time for every secret that he tries. */
static int use_member_secret(const struct config *config, const struct buf *secret,
                             struct peers_tls *tls, struct seal_key *seal_key, struct errmsg *em)
{
    static const char purpose[] = "holdfast members";
    uint8_t key[SHA256_DIGEST_LENGTH];
    int rv = 0;
    if (PKCS5_PBKDF2_HMAC((const char *)secret->data, (int)secret->len,
                          (const unsigned char *)purpose, sizeof purpose, ROUNDS, EVP_sha256(),
                          sizeof key, key) != 1) {
        return err_set(em, E_TLS, "cannot derive a key from the secret in %s",
                       config->raft_secret_file);
    }
    seal_key_derive(seal_key, key);
    if (!config->raft_ssl_cert[0]) {
        tls->server = tls_psk_ctx(true, key, em);
        tls->client = tls->server ? tls_psk_ctx(false, key, em) : NULL;
        rv = tls->client ? 0 : E_TLS;
    }
    OPENSSL_cleanse(key, sizeof key);
    return rv;
}

static int open_member_certificates(struct env *env, const struct config *config,
                                    struct peers_tls *tls, struct errmsg *em)
{
    const char *const paths[PEM_FILES] = {config->raft_ssl_ca, config->raft_ssl_cert,
                                          config->raft_ssl_key};
    struct buf texts[PEM_FILES];
    int rv = pem_read_now(env, paths, texts, em);
    /* Such a certificate has the name holdfast, and its key is in every backup of a data directory.
     * Whoever has one could join as a member. */
    if (!rv && certificate_any_is_own(buf_cstr(&texts[PEM_CA]))) {
        rv = err_set(em, E_INVALID, MSG_CLIENT_CERTIFICATE_AS_CA, paths[PEM_CA]);
    }
    if (!rv) {
        struct tls_files files = pem_files(texts);
        tls->server = tls_server_ctx(&files, em);
        tls->client = tls->server ? tls_client_ctx(TLS_VERIFY_CA, &files, em) : NULL;
        rv = tls->client ? 0
                         : err_wrap(em, E_TLS, "[raft] %s, %s, %s", paths[0], paths[1], paths[2]);
    }
    if (!rv) {
        tls_ctx_require_peer(tls->server, config->raft_ssl_name);
        tls_ctx_require_peer(tls->client, config->raft_ssl_name);
    }
    pem_free(texts);
    return rv;
}

/* Does everything but the slow derivation. */
static int read_member_files(struct env *env, const struct config *config, struct peers_tls *tls,
                             struct buf *secret, struct errmsg *em)
{
    const char *path = config->raft_secret_file;
    int rv = path[0] ? read_member_secret(env, path, secret, em) : 0;
    if (!rv && config->raft_ssl_cert[0]) {
        return open_member_certificates(env, config, tls, em);
    }
    return rv || path[0] ? rv : check_alone(config, em);
}

int member_tls_check(struct env *env, const struct config *config, struct errmsg *em)
{
    struct peers_tls tls = {NULL, NULL};
    struct stat file;
    LOCAL_SECRET(secret, MEMBER_SECRET_MAX);
    int rv = config->tls_off ? 0 : read_member_files(env, config, &tls, &secret, em);
    tls_ctx_free(tls.server);
    tls_ctx_free(tls.client);
    if (secret.len && !stat(config->raft_secret_file, &file) &&
        file.st_mode & (S_IRGRP | S_IROTH)) {
        env_log(env, ENV_WARN,
                "raft: other users of this machine can read the members' secret; run: chmod 600 %s",
                config->raft_secret_file);
    }
    return rv;
}

int member_tls_open(struct env *env, const struct config *config, struct peers_tls *tls,
                    struct seal_key *seal_key, struct buf *secret, struct errmsg *em)
{
    *tls = (struct peers_tls){NULL, NULL};
    *seal_key = (struct seal_key){0};
    int rv = config->tls_off ? 0 : read_member_files(env, config, tls, secret, em);
    return !rv && secret->len ? use_member_secret(config, secret, tls, seal_key, em) : rv;
}
