/* member_tls.c: see member_tls.h.
 *
 * Failure modes: a file that is missing or invalid, or a secret that is too short, is an error that
 * names the file. A secret that other users can read causes a warning. */
#include "node/member_tls.h"

#include "node/certificate.h"
#include "node/source/pem.h"

#include "protocol/base/buf.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include <ctype.h>
#include <sys/stat.h>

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

/* The keys are derived from the secret, so any text that is long enough can be the secret. The
 * derivation is slow on purpose: it takes about a tenth of a second. A node does it only at its
 * start. Somebody who has recorded a connection or has a backup of the data directory needs this
 * time for every secret that he tries. */
static int derive_member_key(struct env *env, const char *path, struct buf *secret,
                             uint8_t key[SHA256_DIGEST_LENGTH], struct errmsg *em)
{
    static const char purpose[] = "holdfast members";
    struct stat file;
    LOCAL_SECRET(b, MEMBER_SECRET_MAX);
    int rv = env_read_file(env, path, &b, em);
    if (rv) {
        return rv;
    }
    while (b.len && isspace(b.data[b.len - 1])) {
        b.len--;
    }
    if (b.len < SECRET_MIN) {
        return err_set(
            em, E_INVALID,
            "%s: the secret has only %zu bytes, but needs at least %d; make one with: openssl rand -hex 32",
            path, b.len, SECRET_MIN);
    }
    buf_bytes(secret, b.data, b.len);
    if (!stat(path, &file) && file.st_mode & (S_IRGRP | S_IROTH)) {
        env_log(env, ENV_WARN,
                "raft: other users of this machine can read the members' secret; run: chmod 600 %s",
                path);
    }
    return PKCS5_PBKDF2_HMAC((const char *)b.data, (int)b.len, (const unsigned char *)purpose,
                             sizeof purpose, ROUNDS, EVP_sha256(), SHA256_DIGEST_LENGTH, key) == 1
               ? 0
               : err_set(em, E_TLS, "cannot derive a key from the secret in %s", path);
}

static int open_member_secret(struct env *env, const struct config *config, struct peers_tls *tls,
                              struct seal_key *seal_key, struct buf *secret, struct errmsg *em)
{
    uint8_t key[SHA256_DIGEST_LENGTH];
    int rv = derive_member_key(env, config->raft_secret_file, secret, key, em);
    if (rv) {
        return rv;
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
        rv = err_set(
            em, E_INVALID,
            "[raft] ssl_ca = %s contains a certificate that a node has made for its clients. Members must not trust it; use a CA of your own, or only a secret_file",
            paths[PEM_CA]);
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

int member_tls_open(struct env *env, const struct config *config, struct peers_tls *tls,
                    struct seal_key *seal_key, struct buf *secret, struct errmsg *em)
{
    *tls = (struct peers_tls){NULL, NULL};
    *seal_key = (struct seal_key){0};
    if (config->tls_off) {
        return 0;
    }
    int rv = config->raft_secret_file[0]
                 ? open_member_secret(env, config, tls, seal_key, secret, em)
                 : 0;
    if (rv || tls->client) {
        return rv;
    }
    return config->raft_ssl_cert[0] ? open_member_certificates(env, config, tls, em)
                                    : check_alone(config, em);
}
