/* s3_sign.c: loads S3 credentials, and signs requests with AWS Signature Version 4.
 *
 * No message contains anything of a credentials file. */
#include "tools/archive/s3_sign.h"

#include "protocol/base/cursor.h"
#include "tools/archive/digest.h"
#include "tools/client/input.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

enum { CREDENTIALS_FILE_MAX = 1 << 20, SIGNED_TEXT_MAX = 1 << 16 }; /* bytes */

/* ---- credentials ---- */

static char *credentials_trim(char *text)
{
    size_t n = strlen(text);
    while (n && isspace((unsigned char)text[n - 1])) {
        text[--n] = 0;
    }
    return text + strspn(text, " \t");
}

/* The value goes into a header, so it must not contain a line break. */
static bool credentials_copy(char *to, size_t size, const char *value)
{
    size_t n = value ? strlen(value) : 0;
    struct cur c = cur_of(value ? value : "", n);
    for (size_t i = 0; i < n; i++) {
        if (!isgraph((unsigned char)value[i])) {
            cur_fail(&c);
        }
    }
    cur_text(&c, n, to, size);
    return cur_ok(&c);
}

static const char *const CREDENTIAL_NAMES[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
                                               "AWS_SESSION_TOKEN"};
enum { CREDENTIAL_PARTS = 3 };

static void credentials_find(char *text, const char *profile, const char *values[CREDENTIAL_PARTS])
{
    bool is_wanted = strcmp(profile, "default") == 0; /* for lines before the first section */
    for (char *line; (line = strsep(&text, "\n"));) {
        line = credentials_trim(line);
        if (line[0] == '[') {
            line[strcspn(line, "]")] = 0;
            is_wanted = strcmp(credentials_trim(line + 1), profile) == 0;
            continue;
        }
        const char *name = credentials_trim(strsep(&line, "="));
        for (size_t i = 0; is_wanted && line && i < CREDENTIAL_PARTS; i++) {
            if (strcasecmp(name, CREDENTIAL_NAMES[i]) == 0) {
                values[i] = credentials_trim(line);
            }
        }
    }
}

int s3_credentials_load(const char *path, const char *profile, struct s3_credentials *out,
                        struct errmsg *em)
{
    const char *values[CREDENTIAL_PARTS] = {0};
    LOCAL_SECRET(text, CREDENTIALS_FILE_MAX);
    if (path) {
        int rv = input_read_path(path, &text);
        if (rv) {
            return err_set(em, E_INVALID, "cannot read the credentials file %s: %s", path,
                           rv == E_IO ? strerror(errno) : err_text(rv));
        }
        buf_u8(&text, 0);
        credentials_find(text.err ? NULL : (char *)text.data, profile, values);
    }
    for (size_t i = 0; !path && i < CREDENTIAL_PARTS; i++) {
        values[i] = getenv(CREDENTIAL_NAMES[i]);
    }
    if (!values[0] || !values[0][0] || !values[1] || !values[1][0]) {
        return path ? err_set(em, E_INVALID,
                              "the credentials file %s lacks aws_access_key_id or "
                              "aws_secret_access_key in the section [%s]",
                              path, profile)
                    : err_set(em, E_INVALID,
                              "credentials for S3 are missing; give --credentials-file, or set "
                              "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    }
    struct s3_credentials found;
    bool ok = credentials_copy(found.id, sizeof found.id, values[0]) &&
              credentials_copy(found.secret, sizeof found.secret, values[1]) &&
              credentials_copy(found.token, sizeof found.token, values[2]);
    if (ok) {
        *out = found;
    }
    explicit_bzero(&found, sizeof found);
    return ok ? 0
              : err_set(em, E_INVALID,
                        "invalid credentials in %s: a value is too long, or contains a blank",
                        path ? path : "the environment");
}

/* ---- the signature ---- */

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
