/* fuzz_token: the text of a token, and the exchange that redeems it: the TLS handshake, the
 * holder's request and the member's answer. The first byte chooses one.
 *
 * Properties: a message that was read has terminated texts and values within their limits, and can
 * be written and read again. Its beginning is never taken for a whole message. A member receives a
 * request only from a holder with the right id and key, and only unchanged. */
#include "protocol/admin/token.h"
#include "protocol/base/env.h"
#include "tests/fuzz/fuzz.h"

#define IS_TERMINATED(text) (strnlen(text, sizeof text) < sizeof text)

static void check_request(const struct buf *message)
{
    struct token_request request;
    LOCAL_BUF(again, TOKEN_MESSAGE_MAX);
    if (!token_request_get(message, &request)) {
        MUST(request.kind < TOKEN_KINDS && IS_TERMINATED(request.address) &&
             IS_TERMINATED(request.lock));
        MUST(!server_lock_is_valid(request.lock) || !strpbrk(request.lock, "'\\"));
        token_request_put(&again, &request);
        MUST(!token_request_get(&again, &request));
        again.len--;
        MUST(token_request_get(&again, &request) == E_AGAIN);
    }
}

static void check_answer(const struct buf *message)
{
    struct token_answer answer;
    LOCAL_BUF(again, TOKEN_MESSAGE_MAX);
    if (!token_answer_get(message, &answer)) {
        MUST(answer.secret_length <= sizeof answer.secret && IS_TERMINATED(answer.why) &&
             IS_TERMINATED(answer.name) && IS_TERMINATED(answer.members) &&
             IS_TERMINATED(answer.cluster_id) && IS_TERMINATED(answer.awaited) &&
             IS_TERMINATED(answer.client_address) && IS_TERMINATED(answer.certificate) &&
             IS_TERMINATED(answer.source_user));
        token_answer_put(&again, &answer);
        MUST(!token_answer_get(&again, &answer));
    }
}

static void check_text(struct buf *text)
{
    struct token token;
    struct env_addr member;
    const char *whole = buf_cstr(text);
    char *exact = (char *)fuzz_exact(whole, strlen(whole) + 1);
    if (token_parse(exact, &token)) {
        MUST(strspn(exact, "0123456789abcdefABCDEF") == 2 * TOKEN_BYTES);
        MUST(strlen(token.id) == TOKEN_ID_SIZE - 1 && IS_TERMINATED(token.member));
        MUST(env_addr_parse(token.member, 0, &member, nullptr) || IS_TERMINATED(member.host));
    }
    free(exact);
}

static const uint8_t MEMBERS_KEY[TLS_PSK_BYTES] = {1}, TOKEN_KEY[TLS_PSK_BYTES] = {2},
                     WRONG_KEY[TLS_PSK_BYTES] = {3};

static bool find_token(void *, const char *id, uint8_t key[TLS_PSK_BYTES])
{
    MUST(strlen(id) < TLS_GUEST_NAME_SIZE);
    memcpy(key, TOKEN_KEY, TLS_PSK_BYTES);
    return !strcmp(id, "id");
}

/* Delivers the bytes in `wire`, with the changes that the input asks for, and replaces them by the
 * reply. */
static int deliver(struct cur *in, struct tls *to, struct buf *wire, struct buf *plain)
{
    for (unsigned changes = cur_u8(in) % 8; changes && wire->len; changes--) {
        size_t at = cur_u16(in) % wire->len;
        wire->data[at] ^= cur_u8(in);
    }
    size_t n = wire->len;
    uint8_t *exact = fuzz_exact(wire->data, n);
    buf_reset(wire);
    int rv = tls_feed(to, exact, n, plain, wire, nullptr);
    free(exact);
    return rv;
}

static void check_exchange(struct cur *in)
{
    char id[TLS_GUEST_NAME_SIZE];
    bool has_key = cur_u8(in) & 1;
    fuzz_text(in, id, sizeof id);
    bool is_holder = has_key && !strcmp(id, "id"), is_undisturbed = !cur_left(in);
    struct tls_ctx *members = tls_psk_ctx(true, MEMBERS_KEY, nullptr),
                   *guests = tls_guest_ctx(id, has_key ? TOKEN_KEY : WRONG_KEY, nullptr);
    struct tls *member = tls_server_new(members, nullptr),
               *holder = tls_client_new(guests, nullptr, nullptr);
    LOCAL_BUF(wire, TOKEN_MESSAGE_MAX);
    LOCAL_BUF(sent, TOKEN_MESSAGE_MAX);
    LOCAL_BUF(received, TOKEN_MESSAGE_MAX);
    tls_accept_guests(member, find_token, nullptr);
    token_request_put(&sent, &(struct token_request){.address = "a:1"});
    int rv = deliver(in, holder, &wire, &received);
    rv = rv ? rv : deliver(in, member, &wire, &received);
    rv = rv ? rv : deliver(in, holder, &wire, &received);
    if (!rv && tls_ready(holder) && !tls_write(holder, sent.data, sent.len, &wire, nullptr)) {
        deliver(in, member, &wire, &received);
    }
    MUST(!tls_ready(member) || (is_holder && !strcmp(tls_guest(member), id)));
    MUST(received.len ? received.len == sent.len && !memcmp(received.data, sent.data, sent.len)
                      : !is_holder || !is_undisturbed);
    tls_free(holder);
    tls_free(member);
    tls_ctx_free(guests);
    tls_ctx_free(members);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { BODY, MESSAGE, TEXT, EXCHANGE, KINDS };
    struct cur in = cur_of(data, size);
    unsigned kind = cur_u8(&in) % KINDS;
    LOCAL_BUF(bytes, size + 2);
    if (kind == BODY) { /* few random messages would begin with their own length */
        buf_u16(&bytes, (uint16_t)cur_left(&in));
    }
    buf_bytes(&bytes, in.p, cur_left(&in));
    if (kind == TEXT) {
        check_text(&bytes);
    } else if (kind == EXCHANGE) {
        check_exchange(&in);
    } else {
        check_request(&bytes);
        check_answer(&bytes);
    }
    return 0;
}
