/* certificate.h: the certificates and keys with which this node proves its identity to clients and
 * to other members.
 *
 * The daemon uses them on the loop. */
#ifndef HOLDFAST_NODE_CERTIFICATE_H
#define HOLDFAST_NODE_CERTIFICATE_H

#include "node/admin/config.h"
#include "node/source/pem.h"

#include "protocol/wire/auth_hash.h"

/* ---- for clients ---- */

/* certificate_open fills in these references, and certificate_close frees them. */
struct certificate {
    struct tls_ctx *tls;
    struct auth_rsa *rsa; /* clients without TLS encrypt their password with this key */
};

/* The files with the certificate and its key. */
struct certificate_paths {
    char cert[2048], key[2048];
    bool own; /* the configuration names no files, so the node makes its own */
};

void certificate_find_paths(const struct config *config, struct certificate_paths *paths);

/* Call it at the start: it blocks. Reads the certificate files that the configuration names. If it
 * names none, uses a self-signed certificate in the data directory, and makes it if it does not
 * exist. The RSA key is always in the data directory, and is made in the same way. */
int certificate_open(struct env *loop, const struct config *config, struct certificate *certificate,
                     struct errmsg *em);
void certificate_close(struct certificate *certificate);

/* Reads the certificate files again, on another thread, and passes them to done(). The RSA key is
 * not read again. */
struct pem_request *certificate_read(struct env *loop, const struct config *config, pem_done *done,
                                     void *arg);

/* ---- for members ---- */

/* Prepares how members of the cluster prove their identity to each other: by certificates, or by a
 * shared secret. A node that has neither can only be the single member of a cluster. The secret
 * also encrypts the passwords in the replicated state, so it is useful even if there are
 * certificates.
 *
 * Reads the files of the configuration; call it at the start, because it blocks. If both pointers
 * in *tls are NULL, connections are not encrypted, and only loopback addresses are allowed. The
 * caller frees them with tls_ctx_free. */
int member_tls_open(struct env *env, const struct config *config, struct peers_tls *tls,
                    struct seal_key *seal_key, struct errmsg *em);

#endif
