/* member_tls.h: how members of the cluster prove their identity to each other: by certificates, or
 * by a shared secret. A node that has neither can only be the single member of a cluster.
 *
 * The secret also encrypts the passwords in the replicated state, so it is useful even if there are
 * certificates. */
#ifndef HOLDFAST_NODE_IDENTITY_MEMBER_TLS_H
#define HOLDFAST_NODE_IDENTITY_MEMBER_TLS_H

#include "node/identity/certificate.h"
#include "node/identity/secret_file.h"

struct member_keys {
    bool is_read;
    /* If both pointers are NULL, connections are not encrypted, and only loopback addresses are
     * allowed. */
    struct peers_tls tls;
    struct seal_key seal_key;
    struct buf text;         /* of the file with the secret; empty: there is none */
    struct secret_file file; /* points into `text` */
};

/* What a step of a rotation has read. A part that it has not read is zero. */
struct node_keys {
    struct member_keys members;
    struct certificate certificate;
    bool reconnects; /* the connections to the other members are to be authenticated anew */
};

/* Reads the files of the configuration, which blocks. Call member_keys_free also after an error. */
[[nodiscard]] int member_tls_open(struct env *env, const struct config *config,
                                  struct member_keys *keys, struct errmsg *em);
void member_keys_free(struct member_keys *keys);
/* Finds the same errors, but quickly. */
[[nodiscard]] int member_tls_check(struct env *env, const struct config *config, struct errmsg *em);

#endif
