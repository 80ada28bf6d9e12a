/* member_tls.h: how members of the cluster prove their identity to each other: by certificates, or
 * by a shared secret. A node that has neither can only be the single member of a cluster.
 *
 * The secret also encrypts the passwords in the replicated state, so it is useful even if there are
 * certificates. */
#ifndef HOLDFAST_NODE_IDENTITY_MEMBER_TLS_H
#define HOLDFAST_NODE_IDENTITY_MEMBER_TLS_H

#include "node/admin/config.h"

enum { MEMBER_SECRET_MAX = 1 << 20 /* bytes of the file with the secret */ };

/* Reads the files of the configuration; call it at the start, because it blocks. If both pointers
 * in *tls are NULL, connections are not encrypted, and only loopback addresses are allowed. The
 * caller frees them with tls_ctx_free. The secret, if there is one, is appended to `secret`. */
int member_tls_open(struct env *env, const struct config *config, struct peers_tls *tls,
                    struct seal_key *seal_key, struct buf *secret, struct errmsg *em);
/* Finds the same errors, but quickly. */
int member_tls_check(struct env *env, const struct config *config, struct errmsg *em);

#endif
