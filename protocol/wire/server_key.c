/* server_key.c: computes and compares the fingerprints of a server's keys. */
#include "protocol/wire/server_key.h"

#include <openssl/sha.h>

#include <stdio.h>
#include <string.h>

constexpr int PREFIX = 4;
constexpr int DIGITS = 2 * SHA256_DIGEST_LENGTH;

void server_key_fingerprint(const char *kind, const void *key, size_t n, char out[FINGERPRINT_SIZE])
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    SHA256(key, n, digest);
    snprintf(out, PREFIX + 1, "%.3s:", kind);
    for (size_t i = 0; i < sizeof digest; i++) {
        snprintf(out + PREFIX + 2 * i, 3, "%02x", digest[i]);
    }
}

bool server_key_set(struct server_key *key, const char *fingerprint)
{
    char *field = !strncmp(fingerprint, "tls:", PREFIX)   ? key->tls
                  : !strncmp(fingerprint, "rsa:", PREFIX) ? key->rsa
                                                          : nullptr;
    bool has_digest = field && strspn(fingerprint + PREFIX, "0123456789abcdef") == DIGITS &&
                      !fingerprint[PREFIX + DIGITS];
    if (!field || (!has_digest && strcmp(fingerprint, FINGERPRINT_NO_TLS) != 0)) {
        return false;
    }
    snprintf(field, FINGERPRINT_SIZE, "%s", fingerprint);
    return true;
}

static bool fingerprints_conflict(const char *a, const char *b)
{
    return a[0] && b[0] && strcmp(a, b) != 0;
}

const char *server_key_changed(const struct server_key *pin, const struct server_key *seen)
{
    return fingerprints_conflict(pin->tls, seen->tls)   ? seen->tls
           : fingerprints_conflict(pin->rsa, seen->rsa) ? seen->rsa
                                                        : nullptr;
}

bool server_key_pin(struct server_key *pin, const struct server_key *seen)
{
    if (server_key_changed(pin, seen)) {
        return false;
    }
    bool adds_tls = !pin->tls[0] && server_key_set(pin, seen->tls);
    bool adds_rsa = !pin->rsa[0] && server_key_set(pin, seen->rsa);
    return adds_tls || adds_rsa;
}
