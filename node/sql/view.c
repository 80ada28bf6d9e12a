/* view.c: reference counting and account lookups of views, and the hosts of accounts.
 *
 * The loop and all workers hold references, so the count is atomic. Nothing else in a view changes
 * after it was published. The thread that drops the last reference frees the view. */
#include "node/sql/view.h"

#include "node/sql/sql_lex.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/wire/tls.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct view *view_ref(struct view *view)
{
    unsigned before = atomic_fetch_add_explicit(&view->refs, 1, memory_order_relaxed);
    CHECK(before > 0);
    return view;
}

void view_unref(struct view *view)
{
    if (!view) {
        return;
    }
    unsigned before = atomic_fetch_sub_explicit(&view->refs, 1, memory_order_acq_rel);
    CHECK(before > 0);
    if (before == 1) {
        tls_ctx_free(view->tls);
        auth_rsa_free(view->rsa);
        mem_free(view->users);
        records_free(&view->records);
        mem_free(view->cuts);
        mem_free(view);
    }
}

const struct user_account *view_user(const struct view *view, const char *name, const char *address)
{
    return account_of_client(view->users, view->n_users, name, address);
}

const struct user_account *view_account(const struct view *view, const char *name, const char *host)
{
    for (size_t i = 0; i < view->n_users; i++) {
        if (strcmp(view->users[i].name, name) == 0 && strcmp(view->users[i].host, host) == 0) {
            return &view->users[i];
        }
    }
    return nullptr;
}

bool view_may_ask_password(const struct view *view)
{
    for (size_t i = 0; i < view->n_users; i++) {
        const struct account_secret *secret = &view->users[i].secret;
        bool unreadable = !seal_can_open(&secret->seal, &view->seal_key);
        if (secret->cold || secret->native_only || secret->sha2_only || unreadable) {
            return true;
        }
    }
    return false;
}

/* ---- the hosts of accounts ---- */

/* Addresses are compared as bytes if both texts are addresses, so ::1 equals 0:0:0:0:0:0:0:1. An
 * IPv4 client on an IPv6 socket has an address like ::ffff:10.0.0.1, which is treated as IPv4. */

constexpr int ADDRESS_TEXT = 64;          /* size of a buffer for an address */
constexpr int SPECIFICITY_ADDRESS = 1000; /* host_specificity of a single address */
/* host_specificity of a network is this plus its number of prefix bits */
constexpr int SPECIFICITY_NETWORK = 500;

struct address {
    size_t n; /* number of bytes: 4 or 16 */
    uint8_t bytes[16];
};

[[nodiscard]] static bool parse_client_address(const char *text, struct address *a)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    memset(a, 0, sizeof *a);
    if (inet_pton(AF_INET, text, a->bytes) == 1) {
        a->n = 4;
    } else if (inet_pton(AF_INET6, text, a->bytes) == 1) {
        a->n = 16;
        if (memcmp(a->bytes, mapped, sizeof mapped) == 0) {
            memmove(a->bytes, a->bytes + 12, 4);
            a->n = 4;
        }
    }
    return a->n > 0;
}

bool host_is_numeric(const char *host)
{
    struct address a;
    return parse_client_address(host, &a);
}

/* Reads ADDRESS/BITS or ADDRESS/MASK. Returns the number of bits that identify the network, or -1
 * if the text is not a network. */
[[nodiscard]] static int parse_network(const char *host, struct address *base)
{
    const char *slash = strchr(host, '/');
    char text[ADDRESS_TEXT];
    struct address mask;
    size_t n = slash ? (size_t)(slash - host) : 0;
    if (!slash || n >= sizeof text) {
        return -1;
    }
    memcpy(text, host, n);
    text[n] = 0;
    if (!parse_client_address(text, base)) {
        return -1;
    }
    size_t digits = strspn(slash + 1, "0123456789");
    if (digits > 0 && digits <= 3 && !slash[1 + digits]) {
        int bits = (int)strtol(slash + 1, nullptr, 10);
        return bits <= (int)base->n * 8 ? bits : -1;
    }
    if (base->n != 4 || !parse_client_address(slash + 1, &mask) || mask.n != 4) {
        return -1;
    }
    uint32_t word = (uint32_t)mask.bytes[0] << 24 | (uint32_t)mask.bytes[1] << 16 |
                    (uint32_t)mask.bytes[2] << 8 | mask.bytes[3];
    int bits = __builtin_popcount(word);
    /* -1: the mask has a 1 bit after a 0 bit */
    return word == (uint32_t)(UINT64_MAX << (32 - bits)) ? bits : -1;
}

static bool address_bit(const struct address *a, int i)
{
    return a->bytes[i / 8] & 0x80 >> i % 8;
}

static bool is_in_network(const struct address *base, int bits, const struct address *a)
{
    for (int i = 0; i < bits; i++) {
        if (address_bit(base, i) != address_bit(a, i)) {
            return false;
        }
    }
    return a->n == base->n;
}

static bool is_localhost(const char *host)
{
    return strcasecmp(host, "localhost") == 0;
}

bool account_host_ok(const char *host)
{
    struct address a;
    int bits;
    if (is_localhost(host) || parse_client_address(host, &a)) {
        return true;
    }
    /* Refuse a network with bits set after its prefix, such as 10.1.2.3/16. The user meant either
     * 10.1.0.0/16 or 10.1.2.3. */
    if (strchr(host, '/')) {
        bits = parse_network(host, &a);
        for (int i = bits; i >= 0 && i < (int)a.n * 8; i++) {
            if (address_bit(&a, i)) {
                return false;
            }
        }
        return bits >= 0;
    }
    return strpbrk(host, "%_") && host[strspn(host, "0123456789abcdefABCDEF.:%_")] == 0;
}

bool account_host_matches(const char *host, const char *address)
{
    struct address base, a;
    char text[INET6_ADDRSTRLEN];
    bool is_address = parse_client_address(address, &a);
    if (is_localhost(host)) {
        static const uint8_t loopback[16] = {[15] = 1};
        return is_localhost(address) ||
               (is_address &&
                (a.n == 4 ? a.bytes[0] == 127 : memcmp(a.bytes, loopback, sizeof loopback) == 0));
    }
    if (strcmp(host, "%") == 0) {
        return true;
    }
    if (!is_address) {
        return false;
    }
    if (parse_client_address(host, &base)) {
        return base.n == a.n && memcmp(base.bytes, a.bytes, a.n) == 0;
    }
    if (strchr(host, '/')) {
        int bits = parse_network(host, &base);
        return bits >= 0 && is_in_network(&base, bits, &a);
    }
    return inet_ntop(a.n == 4 ? AF_INET : AF_INET6, a.bytes, text, sizeof text) &&
           sql_like(text, host);
}

/* A more specific host has a higher value. */
static int host_specificity(const char *host)
{
    struct address base;
    int bits = parse_network(host, &base);
    if (bits >= 0) {
        return SPECIFICITY_NETWORK + bits;
    }
    return strpbrk(host, "%_") ? (int)strcspn(host, "%_") : SPECIFICITY_ADDRESS;
}

const struct user_account *account_of_client(const struct user_account *users, size_t n,
                                             const char *name, const char *address)
{
    const struct user_account *best = nullptr;
    for (size_t i = 0; i < n; i++) {
        if (strcmp(users[i].name, name) == 0 && account_host_matches(users[i].host, address) &&
            (!best || host_specificity(users[i].host) > host_specificity(best->host))) {
            best = &users[i];
        }
    }
    return best;
}
