/* certificate.h: the certificates and keys with which this node proves its identity to clients.
 *
 * The daemon uses them on the loop. */
#ifndef HOLDFAST_NODE_IDENTITY_CERTIFICATE_H
#define HOLDFAST_NODE_IDENTITY_CERTIFICATE_H

#include "node/admin/config.h"
#include "node/source/pem.h"

#include "protocol/wire/auth_hash.h"

/* certificate_open fills in these references, and certificate_close frees them. */
struct certificate {
    struct tls_ctx *tls;
    struct auth_rsa *rsa; /* clients without TLS encrypt their password with this key */
    char *next;           /* PEM: the certificate that a rotation has prepared; NULL: none */
};

/* The files with the certificate and its key. */
struct certificate_paths {
    char cert[2048], key[2048];
    bool own; /* the configuration names no files, so the node makes its own */
};

void certificate_find_paths(const struct config *config, struct certificate_paths *paths);

/* Does this PEM text contain a certificate that a node has made itself? */
bool certificate_any_is_own(const char *pem);

/* Call it at the start: it blocks. Reads the certificate files that the configuration names. If it
 * names none, uses a self-signed certificate in the data directory, and makes it if it does not
 * exist. The RSA key is always in the data directory, and is made in the same way. */
[[nodiscard]] int certificate_open(struct env *loop, const struct config *config,
                                   struct certificate *certificate, struct errmsg *em);
void certificate_close(struct certificate *certificate);

/* The two steps of a rotation; they block, and can be repeated. Afterwards call certificate_open.
 * They do nothing if the configuration names the files. */
[[nodiscard]] int certificate_prepare_next(struct env *env, const struct config *config,
                                           struct errmsg *em);
[[nodiscard]] int certificate_take_next(struct env *env, const struct config *config,
                                        struct errmsg *em);

/* Reads the certificate files again, on another thread, and passes them to done(). The RSA key is
 * not read again. */
struct pem_request *certificate_read(struct env *loop, const struct config *config, pem_done *done,
                                     void *arg);

#endif
