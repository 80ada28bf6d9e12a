/* fuzz_statement: the packets for prepared statements.
 *
 * Input: capabilities (four bytes), the number of parameters (one byte), which of them came as long
 * data (one byte), then a packet. Properties: a value that was read is inside of the packet. It can
 * be written into a statement, and that statement can be read. */
#include "node/sql/sql_lex.h"
#include "protocol/base/buf.h"
#include "protocol/wire/statement.h"
#include "tests/fuzz/fuzz.h"

constexpr int VALUES_MAX = 8;

static void try_values(const struct packet *p, uint32_t caps, struct statement_value *values,
                       size_t n)
{
    if (statement_values(p, caps, values, n, nullptr)) {
        return;
    }
    struct buf text;
    struct sql_tokens tokens;
    size_t bad;
    buf_init(&text, 1 << 26);
    for (size_t i = 0; i < n; i++) {
        if (!values[i].is_null && !values[i].is_given && values[i].n) {
            MUST(values[i].data >= p->data && values[i].n <= p->len &&
                 values[i].data <= p->data + p->len - values[i].n);
        }
        statement_value_put(&text, &values[i]);
        buf_str(&text, ", ");
    }
    MUST(!text.err);
    if (text.len && !memchr(text.data, 0, text.len)) { /* a statement contains no zero bytes */
        MUST(sql_lex((const char *)text.data, text.len, &tokens, &bad) == 0);
        MUST(tokens.n >= 2 * n && tokens.n <= 3 * n); /* a negative number is two tokens */
        sql_tokens_free(&tokens);
    }
    buf_free(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t given[] = "long data...";
    struct cur in = cur_of(data, size);
    struct statement_value values[VALUES_MAX] = {{}};
    uint32_t caps = cur_u32(&in), id;
    size_t n_values = cur_u8(&in) % (VALUES_MAX + 1), n;
    unsigned long_ones = cur_u8(&in);
    for (size_t i = 0; i < VALUES_MAX; i++) {
        if (long_ones >> i & 1) {
            values[i] = (struct statement_value){
                .type = TYPE_BLOB, .is_given = true, .data = given, .n = i * 5 % 12};
        }
    }
    const uint8_t *rest = cur_rest(&in, &n);
    n = cur_ok(&in) ? n : 0;
    uint8_t *exact = fuzz_exact(rest, n);
    struct packet p = {.data = exact, .len = n};
    if (n) {
        const uint8_t *bytes;
        uint16_t parameter;
        size_t len;
        (void)statement_id(&p, &id, nullptr);
        if (statement_long_data(&p, &parameter, &bytes, &len, nullptr) == 0) {
            MUST(len == n - 7);
        }
        try_values(&p, caps, values, n_values);
    }
    free(exact);
    return 0;
}
