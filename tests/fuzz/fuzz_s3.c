/* fuzz_s3.c: the responses of an S3 service to get, put, delete and list, including retries.
 *
 * This file replaces the transfers of libcurl and the pauses of remote.c, so that remote_s3.c runs
 * unchanged and without a network.
 *
 * Input: a call and its range, followed by responses. Each has a status, a result of libcurl, a
 * header and a body. Properties: a successful get returns the requested number of bytes, a listing
 * stays within its folder, and an error message is printable and does not quote the secret. */
#include "tests/fuzz/fuzz.h"
#include "tools/backup/archive/remote_impl.h"

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <stdarg.h>

#define SECRET \
    "a-secret-key-that-is-too-long-to-fit-into-the-code-or-the-region-of-an-error-response"

/* bytes */
constexpr int BODY_MAX = 4096;
constexpr int CHUNK_SIZE = 100;

static struct {
    struct cur in;
    long status;
    curl_write_callback on_header, on_body;
    curl_read_callback on_send;
    void *arg;
} service;

/* ---- in place of libcurl ---- */

CURLcode(curl_easy_setopt)(CURL *, CURLoption option, ...)
{
    va_list ap;
    va_start(ap, option);
    if (option == CURLOPT_HEADERFUNCTION) {
        service.on_header = va_arg(ap, curl_write_callback);
    } else if (option == CURLOPT_WRITEFUNCTION) {
        service.on_body = va_arg(ap, curl_write_callback);
    } else if (option == CURLOPT_READFUNCTION) {
        service.on_send = va_arg(ap, curl_read_callback);
    } else if (option == CURLOPT_WRITEDATA) {
        service.arg = va_arg(ap, void *);
    }
    va_end(ap);
    return CURLE_OK;
}

CURLcode(curl_easy_getinfo)(CURL *curl, CURLINFO info, ...)
{
    va_list ap;
    MUST(curl && info == CURLINFO_RESPONSE_CODE);
    va_start(ap, info);
    *va_arg(ap, long *) = service.status;
    va_end(ap);
    return CURLE_OK;
}

/* Passes the next piece of the input to a callback. Returns false if that ends the transfer. */
static bool deliver(curl_write_callback callback, size_t at_once)
{
    size_t size;
    const uint8_t *piece = fuzz_piece(&service.in, &size);
    bool is_taken = true;
    for (size_t at = 0; is_taken && at < size; at += at_once) {
        size_t n = size - at < at_once ? size - at : at_once;
        char *exact = (char *)fuzz_exact(piece + at, n);
        is_taken = callback(exact, 1, n, service.arg) == n;
        free(exact);
    }
    return is_taken;
}

CURLcode curl_easy_perform(CURL *)
{
    char sent[CHUNK_SIZE];
    if (service.on_send) {
        service.on_send(sent, 1, sizeof sent, service.arg);
        service.on_send = nullptr;
    }
    service.status = cur_u16(&service.in) % 1000;
    CURLcode code = (CURLcode)(cur_u8(&service.in) % CURL_LAST);
    return deliver(service.on_header, UINT16_MAX) && deliver(service.on_body, CHUNK_SIZE)
               ? code
               : CURLE_WRITE_ERROR;
}

/* ---- in place of remote.c ---- */

bool remote_goes_on(struct remote *)
{
    return true;
}

bool remote_sleep(struct remote *, double)
{
    return true;
}

bool remote_pace(struct remote *, size_t)
{
    return true;
}

size_t remote_portion(const struct remote *, size_t n)
{
    return n;
}

/* ---- the calls ---- */

static void check_key(void *, const char *key, uint64_t)
{
    MUST(!strncmp(key, "c/", 2) && !key[strspn(key, KEY_CHARACTERS)]);
}

static int check_get(struct remote *r, uint64_t from, size_t n, struct errmsg *em)
{
    LOCAL_BUF(out, BODY_MAX);
    buf_u8(&out, '!');
    int rv = REMOTE_S3.get(r, "c/key", n ? from : 0, n, &out, em);
    MUST(out.len && out.data[0] == '!');
    MUST(rv || !n || (from == REMOTE_TAIL ? out.len - 1 <= n : out.len - 1 == n));
    return rv;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct remote r = {.kind = &REMOTE_S3, .meter = &r.own_meter};
    struct errmsg em;
    setenv("AWS_ACCESS_KEY_ID", "identity", 1);
    setenv("AWS_SECRET_ACCESS_KEY", SECRET, 1);
    MUST(!REMOTE_S3.open(&r, "bucket/p", &(struct archive_access){}, &em));
    service.in = cur_of(data, size);
    uint8_t call = cur_u8(&service.in), from = cur_u8(&service.in), n = cur_u8(&service.in);
    struct remote_listing listing = {"c/", from & 1, check_key, nullptr};
    int rv;
    switch (call % 5) {
    case 0: rv = check_get(&r, from, n, &em); break;
    case 1: rv = check_get(&r, REMOTE_TAIL, n, &em); break;
    case 2: rv = REMOTE_S3.put(&r, "c/key", (struct span){&n, 1}, &em); break;
    case 3: rv = REMOTE_S3.remove(&r, "c/key", &em); break;
    default: rv = REMOTE_S3.list(&r, &listing, &em);
    }
    MUST(!rv || !strstr(em.text, SECRET));
    for (const char *c = em.text; rv && *c; c++) {
        MUST(*c >= ' ' && *c <= '~');
    }
    REMOTE_S3.close(&r);
    return 0;
}
