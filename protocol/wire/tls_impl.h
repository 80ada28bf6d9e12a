/* tls_impl.h: private to protocol/: helpers around OpenSSL. They have no state. */
#ifndef HOLDFAST_PROTOCOL_WIRE_TLS_IMPL_H
#define HOLDFAST_PROTOCOL_WIRE_TLS_IMPL_H

#include "protocol/base/buf.h"

#include <openssl/bio.h>
#include <openssl/x509_vfy.h>
#include <stddef.h>

/* Writes to `text` why OpenSSL refuses the certificate that it is checking in `store`. `name` is
 * the expected name of the peer, or NULL. */
void tls_explain(X509_STORE_CTX *store, const char *name, char *text, size_t size);

/* Appends the content of a memory BIO to `to`, and frees the BIO. `written` says whether the
 * content was written without an error. Returns false if it was not, if there is no content, or if
 * it does not fit. */
[[nodiscard]] bool bio_drain(BIO *bio, bool written, struct buf *to);

/* A BIO that reads `pem`, and the next certificate in it. NULL: there is none. */
[[nodiscard]] BIO *bio_of_text(const char *pem);
[[nodiscard]] X509 *bio_next_cert(BIO *bio);

/* A passphrase callback for OpenSSL's functions that read keys; it never gives one. Without it,
 * OpenSSL would ask on the terminal if a text from a peer or a file claims to be encrypted. */
int bio_no_passphrase(char *to, int size, int writing, void *arg);

#endif
