/* remote_s3.c: an S3 service as the storage of an archive, through libcurl.
 *
 * Happy path: each call is one request, on a connection that stays open. Only a put first asks
 * whether the object exists, because some services ignore If-None-Match.
 *
 * Failure modes: a request that fails with a possibly transient error is retried after a short
 * pause. An answer counts only if it is complete and is the one that was asked for. Only the error
 * NoSuchKey means that an object is missing: a missing bucket or a wrong endpoint answer 404
 * too. */
#include "tools/backup/archive/remote_impl.h"

#include "build.h"
#include "protocol/base/check.h"
#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/opener.h"
#include "tools/backup/archive/s3_url.h"
#include "tools/backup/archive/s3_xml.h"
#include "tools/common/client/clock.h"

#include <curl/curl.h>
#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

constexpr int ATTEMPTS = 4;
constexpr int STALLS = 2; /* of the attempts may end in a timeout */
/* bytes; a transfer that moves fewer within the timeout has stalled */
constexpr int PROGRESS_MIN = 1024;
constexpr int ERROR_MAX = 64 << 10;   /* bytes of an error's body that are read */
constexpr int PAGE_MAX = 16 << 20;    /* bytes of a page of a listing */
constexpr int REQUEST_MAX = 64 << 10; /* bytes of the headers, or of the URL */

struct s3 {
    struct s3_url url;
    char *credentials_file, *ca_file;
    struct s3_credentials credentials;
    bool refuses_condition; /* the service has answered If-None-Match with HTTP status 501 */
    CURL *curl;
};

/* One call: what is asked, and the answer to its last attempt. */
struct s3_request {
    struct remote *remote;
    const char *method, *key, *query; /* key NULL: the bucket */
    struct span body;
    uint64_t from; /* with n, as in remote_get */
    size_t n;
    struct buf *out; /* gets the body of a success; NULL: it is dropped */
    size_t out_start;

    struct s3_answer {
        long status;
        char range[80], region[64]; /* headers */
        struct s3_error error;
        size_t sent, moved; /* bytes of the body; bytes in both directions since moved_at */
        double moved_at;
        int stopped; /* why a callback has ended the transfer */
        bool may_pass;
    } answer;
    struct buf error_body;
};

[[nodiscard]] static int s3_open(struct remote *r, const char *place,
                                 const struct archive_access *given, struct errmsg *em)
{
    struct s3 *s3 = r->s3 = mem_new(sizeof *s3);
    const char *credentials = given->credentials_file, *ca = given->ca_file;
    s3->credentials_file = credentials && credentials[0] ? mem_str(credentials) : nullptr;
    s3->ca_file = ca && ca[0] ? mem_str(ca) : nullptr;
    int rv = s3_url_parse(place, &s3->url, em);
    rv = rv ? rv : opener_credentials(s3->credentials_file, s3->url.profile, &s3->credentials, em);
    if (!rv && s3->ca_file && access(ca, R_OK)) {
        rv = err_set(em, E_INVALID, "cannot read the CA file %s: %s", ca, strerror(errno));
    }
    if (!rv && !(s3->curl = curl_easy_init())) {
        rv = err_set(em, E_IO, "cannot initialize libcurl");
    }
    return rv;
}

static void s3_close(struct remote *r)
{
    curl_easy_cleanup(r->s3->curl);
    mem_free(r->s3->credentials_file);
    mem_free(r->s3->ca_file);
    explicit_bzero(r->s3, sizeof *r->s3);
    mem_free(r->s3);
}

/* ---- libcurl's callbacks ---- */

static bool s3_count_bytes(struct s3_request *q, size_t n)
{
    if (!remote_pace(q->remote, n)) {
        q->answer.stopped = E_CANCELED;
    }
    q->answer.moved += n;
    if (q->answer.moved >= PROGRESS_MIN || q->remote->meter->rate) {
        q->answer.moved = 0;
        q->answer.moved_at = clock_seconds();
    }
    return !q->answer.stopped;
}

static size_t s3_on_send(char *to, size_t size, size_t count, void *arg)
{
    struct s3_request *q = arg;
    size_t left = q->body.len - q->answer.sent;
    size_t n = remote_portion(q->remote, left < size * count ? left : size * count);
    if (n) {
        memcpy(to, q->body.data + q->answer.sent, n);
    }
    q->answer.sent += n;
    return s3_count_bytes(q, n) ? n : CURL_READFUNC_ABORT;
}

/* libcurl sends the body again if the service has closed an idle connection. */
static int s3_on_seek(void *, curl_off_t, int)
{
    /* libcurl wants to repeat a PUT whose connection has died. The object may be there by now, so
     * only s3_put may repeat it: that asks first. */
    return CURL_SEEKFUNC_FAIL;
}

static size_t s3_on_body(char *data, size_t size, size_t count, void *arg)
{
    struct s3_request *q = arg;
    size_t n = size * count;
    curl_easy_getinfo(q->remote->s3->curl, CURLINFO_RESPONSE_CODE, &q->answer.status);
    if (q->answer.status / 100 != 2 || !q->out) {
        buf_bytes(&q->error_body, data, n);
        q->answer.stopped = q->error_body.err ? E_CLOSED : 0;
    } else if (q->n && n > q->n - (q->out->len - q->out_start)) {
        q->answer.stopped = E_UNSUPPORTED;
    } else {
        buf_bytes(q->out, data, n);
        q->answer.stopped = q->out->err;
    }
    return s3_count_bytes(q, n) ? n : 0;
}

static void s3_copy_header(struct cur line, const char *name, char *to, size_t size)
{
    const uint8_t *start = cur_bytes(&line, strlen(name));
    if (start && strncasecmp((const char *)start, name, strlen(name)) == 0) {
        while (cur_peek_u8(&line) == ' ') {
            cur_skip(&line, 1);
        }
        cur_text(&line, cur_left(&line), to, size);
        to[strcspn(to, "\r\n")] = 0;
    }
}

static size_t s3_on_header(char *data, size_t size, size_t count, void *arg)
{
    struct s3_answer *answer = &((struct s3_request *)arg)->answer;
    struct cur line = cur_of(data, size * count);
    s3_copy_header(line, "content-range:", answer->range, sizeof answer->range);
    s3_copy_header(line, "x-amz-bucket-region:", answer->region, sizeof answer->region);
    return size * count;
}

[[nodiscard]] static int s3_on_progress(void *arg, curl_off_t, curl_off_t, curl_off_t, curl_off_t)
{
    struct s3_request *q = arg;
    if (!remote_goes_on(q->remote)) {
        q->answer.stopped = E_CANCELED;
    } else if (!q->answer.stopped &&
               clock_seconds() - q->answer.moved_at > q->remote->s3->url.timeout) {
        q->answer.stopped = E_TIMEOUT;
    }
    return q->answer.stopped != 0;
}

/* ---- one attempt ---- */

static void s3_put_headers(const struct s3_request *q, struct buf *headers)
{
    if (q->n && q->from == REMOTE_TAIL) {
        buf_printf(headers, "range: bytes=-%zu%c", q->n, 0);
    } else if (q->n) {
        buf_printf(headers, "range: bytes=%" PRIu64 "-%" PRIu64 "%c", q->from, q->from + q->n - 1,
                   0);
    }
    if (strcmp(q->method, "PUT") != 0) {
        return;
    }
    buf_str_nul(headers, "Expect:"); /* saves a round trip */
    if (!q->remote->s3->refuses_condition) {
        buf_str_nul(headers, "if-none-match: *");
    }
    /* Some services check only this hash, and a bucket with Object Lock requires it. */
    unsigned char md5[16], text[32];
    if (EVP_Digest(q->body.data, q->body.len, md5, nullptr, EVP_md5(), nullptr)) {
        EVP_EncodeBlock(text, md5, sizeof md5);
        buf_printf(headers, "content-md5: %s%c", text, 0);
    }
}

static CURLcode s3_perform(struct s3_request *q, const char *url, const struct buf *headers,
                           char *reason)
{
    struct s3 *s3 = q->remote->s3;
    struct curl_slist *list = nullptr;
    for (size_t at = 0; at < headers->len; at += strlen((const char *)headers->data + at) + 1) {
        list = curl_slist_append(list, (const char *)headers->data + at);
        CHECK(list);
    }
    CURL *curl = s3->curl;
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, q->method);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, list);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "holdfast/" HOLDFAST_VERSION);
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, 256L << 10);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)s3->url.timeout);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, reason);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, s3_on_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, q);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, s3_on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, q);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, s3_on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, q);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    if (s3->ca_file) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, s3->ca_file);
        curl_easy_setopt(curl, CURLOPT_CAPATH, (const char *)nullptr);
    }
    if (strcmp(q->method, "PUT") == 0) {
        curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)q->body.len);
        curl_easy_setopt(curl, CURLOPT_READFUNCTION, s3_on_send);
        curl_easy_setopt(curl, CURLOPT_READDATA, q);
        curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, s3_on_seek);
        curl_easy_setopt(curl, CURLOPT_SEEKDATA, q);
    }
    CURLcode code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &q->answer.status);
    curl_easy_reset(curl); /* keeps the connection */
    curl_slist_free_all(list);
    return code;
}

[[nodiscard]] static int s3_transfer_failed(struct s3_request *q, CURLcode code, const char *reason,
                                            struct errmsg *em)
{
    int rv = q->answer.stopped;
    q->answer.may_pass = true;
    if (rv == E_TIMEOUT || code == CURLE_OPERATION_TIMEDOUT) {
        return err_set(em, E_TIMEOUT, "no answer for %u s", q->remote->s3->url.timeout);
    }
    if (rv == E_UNSUPPORTED) {
        return err_set(em, rv, "the service sent more than the requested range");
    }
    if (rv) {
        q->answer.may_pass = false;
        return err_set(em, rv, "%s", rv == E_TOOBIG ? "it is larger than expected" : err_text(rv));
    }
    reason = reason[0] ? reason : curl_easy_strerror(code);
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE) {
        q->answer.may_pass = false;
        return err_set(em, E_TLS, "%s; --ca-file names the certificates to trust", reason);
    }
    bool is_unreachable = code == CURLE_COULDNT_CONNECT || code == CURLE_COULDNT_RESOLVE_HOST;
    return err_set(em, is_unreachable ? E_REFUSED : E_RESET, "%s", reason);
}

[[nodiscard]] static int s3_service_failed(struct s3_request *q, struct errmsg *em)
{
    struct s3 *s3 = q->remote->s3;
    struct s3_answer *answer = &q->answer;
    const char *code = answer->error.code, *message = answer->error.message;
    long status = answer->status;
    if (status == 404 && strcmp(code, "NoSuchKey") == 0 && q->key) {
        return err_set(em, E_NOTFOUND, "it is missing");
    }
    if (strcmp(code, "NoSuchBucket") == 0) {
        return err_set(em, E_IO, "the bucket %s does not exist", s3->url.bucket);
    }
    if (status == 412) {
        return err_set(em, E_EXISTS, "it exists already");
    }
    if (status == 416) {
        return err_set(em, E_CORRUPT, "it is shorter than expected");
    }
    if ((status == 301 || status == 400) && answer->region[0] &&
        !answer->region[strspn(answer->region, LETTERS_AND_DIGITS "-")] &&
        strcmp(answer->region, s3->url.region) != 0) {
        answer->may_pass = !s3->url.has_region;
        if (answer->may_pass) {
            memcpy(s3->url.region, answer->region, sizeof s3->url.region);
        }
        return err_set(em, E_IO, "the bucket is in another region; write region=%s in the URL",
                       answer->region);
    }
    s3->refuses_condition |= status == 501 && strcmp(q->method, "PUT") == 0;
    /* 409: another member writes the same object. A wrong digest: bytes changed on their way. */
    answer->may_pass = (status >= 500 && status != 507) || status == 408 || status == 409 ||
                       status == 429 || strcmp(code, "RequestTimeout") == 0 ||
                       strcmp(code, "BadDigest") == 0 || strstr(code, "SHA256Mismatch");

    /* A service may quote the request. The message may end in the middle of a token. */
    char token[17];
    text_copy(token, sizeof token, s3->credentials.token, strlen(s3->credentials.token), true);
    if (strstr(message, s3->credentials.id) || strstr(message, s3->credentials.secret) ||
        (token[0] && strstr(message, token))) {
        message = "";
    }
    int rv = status == 401 || status == 403 ? E_DENIED : status == 507 ? E_NOSPACE : E_IO;
    return err_set(em, rv, "HTTP status %ld%s%s%s%s", status, code[0] ? ", " : "", code,
                   message[0] ? ": " : "", message);
}

/* Sends the request once. 0: the status says success. */
[[nodiscard]] static int s3_send(struct s3_request *q, struct errmsg *em)
{
    struct s3 *s3 = q->remote->s3;
    /* A file is invalid for a moment while it is rewritten; its previous keys are used then. */
    if (opener_credentials(s3->credentials_file, s3->url.profile, &s3->credentials, em) == E_IO) {
        q->answer = (struct s3_answer){.may_pass = true};
        return E_IO;
    }
    LOCAL_BUF(host, REQUEST_MAX);
    LOCAL_BUF(path, REQUEST_MAX);
    LOCAL_SECRET(headers, REQUEST_MAX);
    s3_url_locate(&s3->url, q->key, &host, &path);
    struct s3_signed request = {q->method,       buf_cstr(&host),          s3->url.region,
                                buf_cstr(&path), q->query ? q->query : "", q->body,
                                time(nullptr)};
    s3_sign(&s3->credentials, &request, &headers);
    s3_put_headers(q, &headers);
    CHECK(!headers.err);
    LOCAL_STR(url) = mem_printf("%s://%s%s%s%s", s3->url.is_plain_http ? "http" : "https",
                                request.host, request.path, q->query ? "?" : "", request.query);

    char reason[CURL_ERROR_SIZE] = "";
    q->answer = (struct s3_answer){.moved_at = clock_seconds()};
    if (q->out) {
        q->out->len = q->out_start;
    }
    buf_init(&q->error_body, ERROR_MAX);
    CURLcode code = s3_perform(q, url, &headers, reason);
    s3_read_error((struct span){q->error_body.data, q->error_body.len}, &q->answer.error);
    buf_free(&q->error_body);
    if (code != CURLE_OK && q->answer.stopped != E_CLOSED) { /* E_CLOSED: we have read enough */
        return s3_transfer_failed(q, code, reason, em);
    }
    return q->answer.status / 100 == 2 ? 0 : s3_service_failed(q, em);
}

[[nodiscard]] static int s3_repeat(struct s3_request *q,
                                   int (*attempt)(struct s3_request *, struct errmsg *),
                                   struct errmsg *em)
{
    double pause = 0.1;
    for (int attempts = 1, stalls = 0;; attempts++, pause *= 3) {
        int rv = attempt(q, em);
        stalls += rv == E_TIMEOUT;
        if (!rv || !q->answer.may_pass || attempts == ATTEMPTS || stalls == STALLS) {
            return rv;
        }
        if (!remote_sleep(q->remote, pause)) {
            return E_CANCELED;
        }
    }
}

/* ---- the calls ---- */

[[nodiscard]] static int s3_put_once(struct s3_request *q, struct errmsg *em)
{
    /* Not HEAD: its answer has no body, which would say why it has failed. */
    struct s3_request probe = {.remote = q->remote, .method = "GET", .key = q->key, .n = 1};
    int rv = s3_send(&probe, em);
    q->answer = probe.answer;
    if (!rv || probe.answer.status == 416) {
        return err_set(em, E_EXISTS, "it exists already");
    }
    return rv == E_NOTFOUND ? s3_send(q, em) : rv;
}

[[nodiscard]] static int s3_put(struct remote *r, const char *key, struct span bytes,
                                struct errmsg *em)
{
    struct s3_request q = {.remote = r, .method = "PUT", .key = key, .body = bytes};
    return s3_repeat(&q, s3_put_once, em);
}

/* Reads "bytes FIRST-LAST/SIZE". */
[[nodiscard]] static bool s3_read_range(const char *text, uint64_t *first, uint64_t *last,
                                        uint64_t *size)
{
    char *end;
    if (strncmp(text, "bytes ", 6) != 0) {
        return false;
    }
    *first = strtoull(text + 6, &end, 10);
    *last = *end == '-' ? strtoull(end + 1, &end, 10) : 0;
    *size = *end == '/' ? strtoull(end + 1, &end, 10) : 0;
    return !*end && *first <= *last && *last < *size;
}

[[nodiscard]] static int s3_get_once(struct s3_request *q, struct errmsg *em)
{
    int rv = s3_send(q, em);
    if (rv) {
        return q->answer.status == 416 && q->from == REMOTE_TAIL ? 0 : rv; /* an empty object */
    }
    /* Without Content-Range it is the whole object. rclone sends a range with the status 200. */
    uint64_t got = q->out->len - q->out_start, first = 0, last = 0, size = got;
    bool ok = q->n && q->answer.range[0]
                  ? s3_read_range(q->answer.range, &first, &last, &size) && last - first + 1 == got
                  : q->answer.status == 200;
    if (ok && q->n && q->from == REMOTE_TAIL) {
        ok = first + got == size && (got == q->n || first == 0);
    } else if (ok && q->n) {
        if (first == q->from && got < q->n && first + got == size) {
            return err_set(em, E_CORRUPT, "it is shorter than expected");
        }
        ok = first == q->from && got == q->n;
    }
    q->answer.may_pass = true;
    return ok ? 0 : err_set(em, E_IO, "the service did not send the requested range");
}

[[nodiscard]] static int s3_get(struct remote *r, const char *key, uint64_t from, size_t n,
                                struct buf *out, struct errmsg *em)
{
    struct s3_request q = {.remote = r,
                           .method = "GET",
                           .key = key,
                           .from = from,
                           .n = n,
                           .out = out,
                           .out_start = out->len};
    return s3_repeat(&q, s3_get_once, em);
}

[[nodiscard]] static int s3_remove(struct remote *r, const char *key, struct errmsg *em)
{
    struct s3_request q = {.remote = r, .method = "DELETE", .key = key};
    int rv = s3_repeat(&q, s3_send, em);
    return rv == E_NOTFOUND ? 0 : rv;
}

[[nodiscard]] static int s3_list_once(struct s3_request *q, struct errmsg *em)
{
    char next[S3_TOKEN_SIZE];
    int rv = s3_send(q, em);
    if (!rv && !s3_read_page((struct span){q->out->data, q->out->len}, nullptr, nullptr, next)) {
        q->answer.may_pass = true;
        return err_set(em, E_IO, "the answer is not a complete S3 listing; check the endpoint");
    }
    return rv;
}

struct s3_listing {
    const struct remote_listing *asked;
    const char *start;    /* of all keys: the URL's prefix and the folder */
    size_t prefix_length; /* of the URL's prefix */
};

static void s3_list_key(void *arg, const char *key, uint64_t size)
{
    const struct s3_listing *listing = arg;
    size_t n = strlen(listing->start);
    if (strncmp(key, listing->start, n) == 0 && key[n] && !key[strspn(key, KEY_CHARACTERS)]) {
        listing->asked->each(listing->asked->arg, key + listing->prefix_length, size);
    }
}

[[nodiscard]] static int s3_list(struct remote *r, const struct remote_listing *asked,
                                 struct errmsg *em)
{
    LOCAL_STR(start) = mem_printf("%s%s", r->s3->url.prefix, asked->folder);
    struct s3_listing listing = {asked, start, strlen(r->s3->url.prefix)};
    char token[S3_TOKEN_SIZE] = "", next[S3_TOKEN_SIZE];
    do {
        LOCAL_BUF(query, REQUEST_MAX);
        LOCAL_BUF(page, PAGE_MAX);
        if (token[0]) {
            buf_str(&query, "continuation-token=");
            s3_put_encoded(&query, token);
            buf_str(&query, "&");
        }
        buf_printf(&query, "%slist-type=2&prefix=", asked->deep ? "" : "delimiter=%2F&");
        s3_put_encoded(&query, start);
        struct s3_request q = {
            .remote = r, .method = "GET", .query = buf_cstr(&query), .out = &page};
        int rv = s3_repeat(&q, s3_list_once, em);
        if (rv) {
            return rv;
        }
        /* The page is valid, because s3_list_once has checked it. */
        (void)s3_read_page((struct span){page.data, page.len}, s3_list_key, &listing, next);
        if (next[0] && strcmp(next, token) == 0) {
            return err_set(em, E_IO, "the service sent the same page again");
        }
        memcpy(token, next, strlen(next) + 1);
    } while (token[0]);
    return 0;
}

const struct remote_kind REMOTE_S3 = {s3_open, s3_close,  nullptr, s3_put,
                                      s3_get,  s3_remove, s3_list};
