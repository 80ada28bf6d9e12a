/* known_key: a library for LD_PRELOAD that spares a node the slow derivation of its members' key.
 *
 * The derivation would take a tenth of the processor time of the tests. The harness therefore does
 * it once, and passes the arguments in $KNOWN_ARGUMENTS and the result in $KNOWN_KEY. A call with
 * other arguments goes to OpenSSL, so the node has the same keys as without this library. */
#include <dlfcn.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A node's children may run as another user, who cannot read this file. */
__attribute__((constructor)) static void hide_from_children(void)
{
    unsetenv("LD_PRELOAD");
}

int PKCS5_PBKDF2_HMAC(const char *secret, int n_secret, const unsigned char *salt, int n_salt,
                      int rounds, const EVP_MD *digest, int n_key, unsigned char *key)
{
    const char *known = getenv("KNOWN_ARGUMENTS");
    char arguments[256];
    snprintf(arguments, sizeof arguments, "%d %d %d %d %.*s %.*s", digest == EVP_sha256(), rounds,
             n_key, n_salt, n_salt, (const char *)salt, n_secret, secret);
    if (known && strcmp(arguments, known) == 0) {
        return OPENSSL_hexstr2buf_ex(key, (size_t)n_key, nullptr, getenv("KNOWN_KEY"), '\0');
    }
    typeof(PKCS5_PBKDF2_HMAC) *derive = dlsym(RTLD_NEXT, "PKCS5_PBKDF2_HMAC");
    return derive(secret, n_secret, salt, n_salt, rounds, digest, n_key, key);
}
