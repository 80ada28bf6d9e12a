/* patch.c: describes how a string of bytes differs from the one before it.
 *
 * patch_make compares both strings from left to right. Where they differ, it looks for the nearest
 * place from which they agree again. That can be the same number of bytes ahead in both strings (a
 * number changed), or some bytes ahead in one of them (a part appeared or disappeared). If there is
 * no such place within WINDOW bytes, the whole rest is replaced. So a patch is never much larger
 * than its result, and the search compares at most 3 * WINDOW places for each difference. */
#include "storage/patch.h"

#include "protocol/base/err.h"

#include <string.h>

constexpr int AGREE = 8;
constexpr int WINDOW = 512;

struct string {
    const uint8_t *p;
    size_t n;
};

/* Do the strings agree from these places on, for AGREE bytes or to both ends? */
static bool agree(struct string a, size_t i, struct string b, size_t k)
{
    if (i > a.n || k > b.n) {
        return false;
    }
    size_t left_a = a.n - i, left_b = b.n - k;
    if (left_a < AGREE || left_b < AGREE) {
        return left_a == left_b && (left_a == 0 || memcmp(a.p + i, b.p + k, left_a) == 0);
    }
    return memcmp(a.p + i, b.p + k, AGREE) == 0;
}

/* The strings differ at i and k. Finds how many bytes to drop and to put until they agree again. */
static void find_agreement(struct string a, size_t i, struct string b, size_t k, size_t *drop,
                           size_t *put)
{
    for (size_t d = 1; d <= WINDOW; d++) {
        if (agree(a, i + d, b, k + d)) {
            *drop = *put = d;
            return;
        }
        if (agree(a, i, b, k + d)) {
            *drop = 0;
            *put = d;
            return;
        }
        if (agree(a, i + d, b, k)) {
            *drop = d;
            *put = 0;
            return;
        }
    }
    *drop = a.n - i;
    *put = b.n - k;
}

void patch_make(const void *from, size_t n_from, const void *to, size_t n_to, struct buf *out)
{
    struct string a = {.p = from, .n = n_from}, b = {.p = to, .n = n_to};
    size_t i = 0, k = 0;
    while (i < a.n || k < b.n) {
        size_t same = 0, drop, put;
        while (i + same < a.n && k + same < b.n && a.p[i + same] == b.p[k + same]) {
            same++;
        }
        i += same;
        k += same;
        if (i == a.n && k == b.n) {
            return;
        }
        find_agreement(a, i, b, k, &drop, &put);
        buf_lenenc(out, same);
        buf_lenenc(out, drop);
        buf_lenenc_bytes(out, b.p + k, put);
        i += drop;
        k += put;
    }
}

int patch_apply(const void *from, size_t n, struct cur patch, struct buf *out)
{
    struct cur rest = cur_of(from, n);
    size_t len;
    buf_reset(out);
    while (cur_left(&patch) > 0) {
        uint64_t same = cur_lenenc(&patch), drop = cur_lenenc(&patch);
        size_t put;
        const uint8_t *bytes = cur_lenenc_bytes(&patch, &put);
        const uint8_t *copied = cur_bytes(&rest, same);
        cur_skip(&rest, drop);
        if (!cur_ok(&patch) || !cur_ok(&rest)) {
            return E_CORRUPT;
        }
        buf_bytes(out, copied, (size_t)same);
        buf_bytes(out, bytes, put);
    }
    if (!cur_ok(&patch)) {
        return E_CORRUPT;
    }
    const uint8_t *tail = cur_rest(&rest, &len);
    buf_bytes(out, tail, len);
    return out->err;
}

/* Goes through the steps of a patch, and writes to `bytes` unless that is NULL. */
[[nodiscard]] static bool overwrite_steps(uint8_t *bytes, size_t n, struct cur patch)
{
    for (size_t at = 0, put; cur_left(&patch) > 0; at += put) {
        uint64_t same = cur_lenenc(&patch), drop = cur_lenenc(&patch);
        const uint8_t *new_bytes = cur_lenenc_bytes(&patch, &put);
        if (!cur_ok(&patch) || drop != put || same > n - at || put > n - at - same) {
            return false;
        }
        at += (size_t)same;
        if (bytes && put) {
            memcpy(bytes + at, new_bytes, put);
        }
    }
    return cur_ok(&patch);
}

bool patch_overwrite(void *bytes, size_t n, struct cur patch)
{
    return overwrite_steps(nullptr, n, patch) && overwrite_steps(bytes, n, patch);
}
