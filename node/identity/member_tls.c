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

#include <string.h>
#include <sys/stat.h>

/* clang-format off */
#define MSG_CLIENT_CERTIFICATE_AS_CA \
    "[raft] ssl_ca = %s contains a certificate that a node has made for its clients. Members must not trust it; use a CA of your own, or only a secret_file"
/* clang-format on */

constexpr int ROUNDS = 200000; /* of the key derivation */

/* A node that has neither a secret nor certificates must be the only member, and must listen on a
 * loopback address. Otherwise anybody who can reach it, or has a login on this machine, could
 * pretend to be a member. */
[[nodiscard]] static int check_alone(const struct config *config, struct errmsg *em)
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
 * start, and in a rotation. Somebody who has recorded a connection or has a backup of the data
 * directory needs this time for every secret that he tries. */
[[nodiscard]] static int derive_key(const struct config *config, struct span secret,
                                    struct tls_psk *psk, struct seal_key *seal_key,
                                    struct errmsg *em)
{
    static const char purpose[] = "holdfast members";
    if (PKCS5_PBKDF2_HMAC((const char *)secret.data, (int)secret.len,
                          (const unsigned char *)purpose, sizeof purpose, ROUNDS, EVP_sha256(),
                          sizeof psk->key, psk->key) != 1) {
        return err_set(em, E_TLS, "cannot derive a key from the secret in %s",
                       config->raft_secret_file);
    }
    seal_key_derive(seal_key, psk->key);
    psk->id = seal_key->id;
    return 0;
}

[[nodiscard]] static int use_member_secret(const struct config *config, struct member_keys *keys,
                                           struct errmsg *em)
{
    struct tls_psk psks[2] = {{}};
    struct seal_key other = {};
    int rv = derive_key(config, keys->file.current, &psks[0], &keys->seal_key, em);
    if (!rv && keys->file.other.len) {
        rv = derive_key(config, keys->file.other, &psks[1], &other, em);
    }
    keys->seal_key.other_id = other.id;
    keys->seal_key.other_is_previous = keys->file.other_is_previous;
    memcpy(keys->seal_key.other_bytes, other.bytes, sizeof other.bytes);
    if (!rv && !config->raft_ssl_cert[0]) {
        keys->tls.server = tls_members_ctx(true, psks, em);
        keys->tls.client = keys->tls.server ? tls_members_ctx(false, psks, em) : nullptr;
        rv = keys->tls.client ? 0 : E_TLS;
    }
    OPENSSL_cleanse(psks, sizeof psks);
    OPENSSL_cleanse(&other, sizeof other);
    return rv;
}

[[nodiscard]] static int open_member_certificates(struct env *env, const struct config *config,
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
        tls->client = tls->server ? tls_client_ctx(TLS_VERIFY_CA, &files, em) : nullptr;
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
[[nodiscard]] static int read_member_files(struct env *env, const struct config *config,
                                           struct member_keys *keys, struct errmsg *em)
{
    const char *path = config->raft_secret_file;
    *keys = (struct member_keys){.is_read = true,
                                 .text = {.max = MEMBER_SECRET_MAX, .secret = true}};
    if (config->tls_off) {
        return 0;
    }
    int rv = path[0] ? secret_file_read(env, path, &keys->text, &keys->file, em) : 0;
    if (!rv && config->raft_ssl_cert[0]) {
        return open_member_certificates(env, config, &keys->tls, em);
    }
    return rv || path[0] ? rv : check_alone(config, em);
}

int member_tls_check(struct env *env, const struct config *config, struct errmsg *em)
{
    struct member_keys keys;
    struct stat file;
    int rv = read_member_files(env, config, &keys, em);
    if (keys.text.len && !stat(config->raft_secret_file, &file) &&
        file.st_mode & (S_IRGRP | S_IROTH)) {
        env_log(env, ENV_WARN,
                "raft: other users of this machine can read the members' secret; run: chmod 600 %s",
                config->raft_secret_file);
    }
    member_keys_free(&keys);
    return rv;
}

int member_tls_open(struct env *env, const struct config *config, struct member_keys *keys,
                    struct errmsg *em)
{
    int rv = read_member_files(env, config, keys, em);
    return !rv && keys->text.len ? use_member_secret(config, keys, em) : rv;
}

void member_keys_free(struct member_keys *keys)
{
    tls_ctx_free(keys->tls.server);
    tls_ctx_free(keys->tls.client);
    buf_wipe(&keys->text);
    explicit_bzero(keys, sizeof *keys);
}
