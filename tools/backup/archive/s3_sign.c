/* s3_sign.c: signs requests with AWS Signature Version 4. */
#include "tools/backup/archive/s3_sign.h"

#include "tools/backup/archive/digest.h"

#include <ctype.h>
#include <string.h>

constexpr int SIGNED_TEXT_MAX = 1 << 16; /* bytes */

void s3_put_encoded(struct buf *out, const char *text)
{
    for (const unsigned char *at = (const unsigned char *)text; *at; at++) {
        buf_printf(out, isalnum(*at) || strchr("-._~", *at) ? "%c" : "%%%02X", *at);
    }
}

static struct span sign_bytes_of(const char *text)
{
    return (struct span){(const uint8_t *)text, strlen(text)};
}

void s3_sign(const struct s3_credentials *credentials, const struct s3_signed *request,
             struct buf *headers)
{
    char day[16], moment[32];
    struct tm tm;
    gmtime_r(&request->time, &tm);
    strftime(day, sizeof day, "%Y%m%d", &tm);
    strftime(moment, sizeof moment, "%Y%m%dT%H%M%SZ", &tm);

    const char *token = credentials->token;
    struct digest_text body = digest_text(digest_of(request->body));
    LOCAL_SECRET(lines, SIGNED_TEXT_MAX);
    buf_printf(&lines, "host:%s\nx-amz-content-sha256:%s\nx-amz-date:%s\n", request->host, body.hex,
               moment);
    if (token[0]) {
        buf_printf(&lines, "x-amz-security-token:%s\n", token);
    }
    const char *names = token[0] ? "host;x-amz-content-sha256;x-amz-date;x-amz-security-token"
                                 : "host;x-amz-content-sha256;x-amz-date";

    LOCAL_SECRET(text, SIGNED_TEXT_MAX);
    buf_printf(&text, "%s\n%s\n%s\n%s\n%s\n%s", request->method, request->path, request->query,
               buf_cstr(&lines), names, body.hex);
    struct digest_text canonical = digest_text(digest_of((struct span){text.data, text.len}));

    buf_reset(&text);
    buf_printf(&text, "AWS4%s", credentials->secret);
    struct digest key = digest_keyed((struct span){text.data, text.len}, sign_bytes_of(day));
    buf_reset(&text);
    buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%s/%s/s3/aws4_request\n%s", moment, day,
               request->region, canonical.hex);
    const char *steps[] = {request->region, "s3", "aws4_request", buf_cstr(&text)};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        key = digest_keyed((struct span){key.bytes, DIGEST_SIZE}, sign_bytes_of(steps[i]));
    }

    for (size_t i = 0; i < lines.len; i++) {
        buf_u8(headers, lines.data[i] == '\n' ? 0 : lines.data[i]);
    }
    buf_printf(headers,
               "authorization: AWS4-HMAC-SHA256 Credential=%s/%s/%s/s3/aws4_request, "
               "SignedHeaders=%s, Signature=%s",
               credentials->id, day, request->region, names, digest_text(key).hex);
    buf_u8(headers, 0);
}
