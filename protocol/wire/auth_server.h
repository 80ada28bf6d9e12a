/* auth_server.h: the server's side of the login, as a state machine that takes packets.
 *
 *     a = server_auth_new(&opts);
 *     server_auth_start(a, wire);    the greeting is now in the wire's output
 *     for every packet that wire_next returns:
 *         switch (server_auth_packet(a, wire, &packet, em)) {
 *         case SERVER_AUTH_MORE: send wire_output and continue
 *         case SERVER_AUTH_DONE: send wire_output; see owner_admits, server_auth_result
 *         default: an error (< 0); log em, send wire_output and close the connection
 *         }
 *
 * E_DENIED: the output has error 1045, or 3159 if the login needs TLS. E_MALFORMED, E_UNSUPPORTED:
 * it has error 1043.
 *
 * Normally an account has a verifier for each of the two plugins that we support (struct
 * account_secret). So the client can use the plugin that it knows, and caching_sha2_password's fast
 * path always works. If the client uses another plugin, it is switched to one of the two.
 *
 * Some accounts need more:
 * - A *cold* account has no verifiers. The client is switched to caching_sha2_password and asked
 *   for the password itself (full authentication). It sends the password in clear over TLS or a
 *   local socket. Otherwise it encrypts the password with our RSA key, which it may ask for.
 * - For an account with one plugin only, the client is switched to that plugin. Exception: if that
 *   is mysql_native_password, and the connection uses TLS or a local socket, a client of
 *   caching_sha2_password is asked for the password itself.
 *
 * For accounts that do not exist, the dialogue and its duration are the same. Only accounts with
 * mysql_native_password alone can be distinguished from others.
 *
 * The caller owns the struct, uses it on one thread, and frees it with server_auth_free. */
#ifndef HOLDFAST_PROTOCOL_WIRE_AUTH_SERVER_H
#define HOLDFAST_PROTOCOL_WIRE_AUTH_SERVER_H

#include "protocol/wire/auth_hash.h"
#include "protocol/base/err.h"
#include "protocol/wire/packet.h"
#include "protocol/wire/tls.h"

struct wire;
struct server_auth;

constexpr int SERVER_AUTH_MORE = 0;
constexpr int SERVER_AUTH_DONE = 1;

constexpr int AUTH_USER_MAX = 96;
constexpr int AUTH_DB_MAX = 256;
constexpr int AUTH_PROGRAM_MAX = 64;

/* server_auth_new copies the texts, and takes its own references to `tls` and `rsa`. */
struct server_auth_opts {
    /* Replicas choose their dialect by the version, such as "9.7.4-holdfast" or
     * "10.11.19-MariaDB-holdfast". */
    const char *version;
    uint32_t thread_id;
    /* random bytes; server_auth_new changes those that are invalid in a salt */
    uint8_t salt[AUTH_SALT];
    /* the plugin that the greeting names; AUTH_OTHER: use caching_sha2_password */
    enum auth_plugin plugin;
    struct tls_ctx *tls; /* NULL: TLS is not offered */
    bool require_tls;    /* refuse logins over unencrypted connections, except local ones */
    /* capabilities to offer; 0: use CAPS_SERVER. CAP_SSL is added if `tls` is set. */
    uint32_t caps;
    /* character set in the greeting; 0: use 255 if `version` is MySQL 8 or later, otherwise 45 */
    uint8_t charset;
    const char *peer_host; /* "10.0.0.7" or "localhost", for the text of error 1045 */
    bool is_local;         /* the connection is a local socket */
    /* The peer's process runs as root or as the daemon's own user. On a local socket, the account
     * "root" then needs no password. */
    bool admit_root;

    /* The key with which clients encrypt their password on a connection without TLS. NULL: such
     * clients cannot send the password itself. */
    struct auth_rsa *rsa;
    /* True: clients whose scramble does not match are asked for the password itself. Set this if
     * any account lacks the password hash (verifier) for one of our two plugins. If only the
     * clients of such accounts were asked, the dialogue would show that these accounts exist. */
    bool full;
    /* Called when a client has sent the right password of an account that had no usable password
     * hashes (account_secret.cold). `secret` has the hashes now. The owner can store them, so that
     * clients need not send the password again. May be NULL. */
    void (*learned)(void *arg, const char *user, const struct account_secret *secret);

    /* SERVER_AUTH_DONE comes before the OK packet. The owner checks its limits,
     * and then calls server_auth_admit, which puts that packet. */
    bool owner_admits;

    /* Finds an account. Returns 0 or E_NOTFOUND, and must take the same time for both. Called
     * inside server_auth_packet. */
    int (*lookup)(void *arg, const char *user, struct account_secret *out);
    void *lookup_arg; /* first argument of `lookup` and `learned` */
};

struct server_auth_result {
    char user[AUTH_USER_MAX + 1];
    char db[AUTH_DB_MAX + 1];
    /* the client's attribute program_name, otherwise _client_name; "" if it has neither */
    char program_name[AUTH_PROGRAM_MAX + 1];
    /* its attribute os_sudouser, otherwise os_user, as MySQL's client sends them; or "" */
    char os_user[AUTH_USER_MAX + 1];
    /* its attribute for_address: the address of the client on whose behalf it logs in; or "" */
    char for_address[AUTH_PROGRAM_MAX + 1];
    uint32_t caps;       /* capabilities that both sides have */
    uint32_t max_packet; /* max bytes of a packet, as the client has announced */
    uint8_t charset;     /* the character set that the client asks for; may be 0 */
    bool tls;
    unsigned checks; /* how many scrambles and passwords have been checked, at most 3 */
    bool by_socket;  /* root on the local socket: needs no account */
    enum auth_plugin plugin;
};

/* Completes the login; see owner_admits. Returns SERVER_AUTH_DONE or an error. */
[[nodiscard]] int server_auth_admit(struct server_auth *a, struct wire *w, struct errmsg *em);
struct server_auth *server_auth_new(const struct server_auth_opts *opts);
void server_auth_free(struct server_auth *a); /* NULL is allowed */
int server_auth_start(struct server_auth *a, struct wire *w);
/* Handles COM_CHANGE_USER on a connection that is logged in. Use a new struct with a new salt, and
 * call this instead of server_auth_start; it switches the client to the new salt. `caps` and `tls`
 * describe the connection as it is now. */
[[nodiscard]] int server_auth_change_user(struct server_auth *a, struct wire *w,
                                          const struct packet *p, uint32_t caps, bool tls,
                                          struct errmsg *em);
[[nodiscard]] int server_auth_packet(struct server_auth *a, struct wire *w, const struct packet *p,
                                     struct errmsg *em);

/* True if the client was asked for the password itself. Its next packet then has the password, or
 * asks for our RSA key. The caller may delay that packet, because checking a password takes
 * milliseconds. */
bool server_auth_wants_password(const struct server_auth *a);

/* `user` and `caps` are valid as soon as the client has sent them. They can be used for the log
 * after a refusal. */
const struct server_auth_result *server_auth_result(const struct server_auth *a);

#endif
