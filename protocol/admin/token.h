/* token.h: tokens, with which a new node or a gate joins a cluster, and the exchange that redeems
 * one. docs/security.md describes the user-visible behaviour.
 *
 * A token is 128 random bits, written as hexadecimal digits. Only its holder has it. The cluster
 * has a key that is derived from it, and a public id that is derived from the key. The holder opens
 * TLS on the members' port with that key, sends one request, and gets one answer.
 *
 * A token for gates or backups ends with @HOST:PORT, the members' port of a member. So it is all
 * that a database machine needs.
 *
 * Pure functions. The node's side is node/accounts/redeem_token.c; the holder's is
 * tools/common/client/redeem.c. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_TOKEN_H
#define HOLDFAST_PROTOCOL_ADMIN_TOKEN_H

#include "protocol/admin/limits.h"
#include "protocol/base/cursor.h"
#include "protocol/wire/tls.h"

#include <inttypes.h>

constexpr int TOKEN_BYTES = 16;
constexpr int TOKEN_TEXT_SIZE = 2 * TOKEN_BYTES + 1;
constexpr int TOKEN_ADDRESS_SIZE = 300;
constexpr int TOKEN_ID_SIZE = 13;     /* 12 hexadecimal digits and the NUL */
constexpr int TOKEN_CLAIM_BYTES = 16; /* see struct token_request */
constexpr int SERVER_LOCK_SIZE = 33;  /* 32 hexadecimal digits and the NUL */
constexpr int TOKEN_LIFETIME_MAX_S = 365 * 86400;
/* bytes of the longest members' secret that an answer can carry */
constexpr int TOKEN_SECRET_MAX = 1024;
constexpr int TOKEN_MESSAGE_MAX = 16384; /* bytes of a request or an answer */

enum token_kind : uint8_t { TOKEN_FOR_NODE, TOKEN_FOR_GATE, TOKEN_FOR_BACKUP, TOKEN_KINDS };
extern const char *const TOKEN_KIND_NAMES[TOKEN_KINDS];

struct token {
    char id[TOKEN_ID_SIZE];
    uint8_t key[TLS_PSK_BYTES];
    char member[TOKEN_ADDRESS_SIZE]; /* the text after its @; "": there is none */
};

/* false: the text is not a token */
[[nodiscard]] bool token_parse(const char *text, struct token *token);
void token_derive_id(struct token *token); /* from token->key */

#define GATE_USER_FORMAT "gate_%" PRIu32 /* with the server_id */
/* Is this the account of a gate or of a backup host? */
bool token_is_host_account(const char *user);
/* Is this an account that Holdfast creates for a gate, a backup host or a replica? */
bool account_is_generated(const char *user);
/* The arguments are the name of the account, twice. */
#define GATE_ACCOUNT_EXISTS \
    "the nodes have an account %s already, and a token cannot take it over.\nIs the server_id unique? If its old holder is gone, run on a node: holdfast user drop %s"

/* The name of a lock becomes a part of statements, so it may have only hexadecimal digits. */
bool server_lock_is_valid(const char *name);

struct token_request {
    enum token_kind kind; /* a token of another kind is refused */
    bool uses; /* false: only asks for the description of the cluster, which costs no use */
    /* A random number that the holder has stored before it asks. A request with the same claim and
     * address repeats an earlier one, and costs no further use. */
    uint8_t claim[TOKEN_CLAIM_BYTES];
    char address[300];  /* where the members will reach a new node; the name of a spare host */
    uint32_t server_id; /* of a gate's server; the claim, in hexadecimal, becomes its password */
    /* The name of a lock that the holder has taken on the gate's server. The request is refused
     * unless the cluster finds it there (CHECK SERVER). Only without `uses`; "": no check. */
    char lock[SERVER_LOCK_SIZE];
};

/* The account that a gate or a backup host gets for this request. */
struct token_user {
    char name[32];
};
struct token_user token_request_user(const struct token_request *request);

enum token_verdict : uint8_t {
    TOKEN_REFUSED,
    TOKEN_TRY_AGAIN, /* for example, there is no leader */
    TOKEN_ACCEPTED
};

struct token_answer {
    enum token_verdict verdict;
    char why[512]; /* unless it is accepted */

    /* the description of the cluster */
    char cluster_id[40];
    char name[64];                     /* on the machine of the member that answers */
    uint16_t client_port, member_port; /* of that member; 0: unknown */
    char members[5000];                /* the members' addresses, each followed by a blank */
    char awaited[1000]; /* likewise, of those that have not joined; cut off if they do not fit */

    /* for a gate */
    char client_address[TOKEN_ADDRESS_SIZE]; /* of the member that answers */
    char certificate[8192];                  /* which it shows to clients, as PEM */
    char source_user[97];                    /* the cluster's own account on the servers */
    bool has_gate_account, is_used_up;

    /* for a new node that has used the token */
    uint64_t node_id;
    uint16_t secret_length;
    uint8_t secret[TOKEN_SECRET_MAX];
};

/* A message is its length in two bytes, and its fields. The get functions return 0, E_AGAIN if
 * bytes are missing, or E_MALFORMED. */
void token_request_put(struct buf *b, const struct token_request *request);
[[nodiscard]] int token_request_get(const struct buf *b, struct token_request *request);
void token_answer_put(struct buf *b, const struct token_answer *answer);
[[nodiscard]] int token_answer_get(const struct buf *b, struct token_answer *answer);

#endif
