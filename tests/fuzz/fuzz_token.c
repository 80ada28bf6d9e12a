/* fuzz_token: the request of a token's holder, and the member's answer.
 *
 * Input: a message without its length. Properties: a message that was read has terminated texts and
 * values within their limits, and can be written and read again. Its beginning is never taken for a
 * whole message. */
#include "protocol/admin/token.h"
#include "tests/fuzz/fuzz.h"

#define IS_TERMINATED(text) (strnlen(text, sizeof text) < sizeof text)

static void check_request(const struct buf *message)
{
    struct token_request request;
    LOCAL_BUF(again, TOKEN_MESSAGE_MAX);
    if (!token_request_get(message, &request)) {
        MUST(request.kind < TOKEN_KINDS && IS_TERMINATED(request.address));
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
             IS_TERMINATED(answer.name) && IS_TERMINATED(answer.members));
        token_answer_put(&again, &answer);
        MUST(!token_answer_get(&again, &answer));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(message, size + 2);
    buf_u16(&message, (uint16_t)size);
    buf_bytes(&message, data, size);
    check_request(&message);
    check_answer(&message);
    return 0;
}
