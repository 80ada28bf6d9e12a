/* s3_url.c: parses an s3:// URL, and determines where its requests go. */
#include "tools/backup/archive/s3_url.h"

#include "protocol/base/mem.h"
#include "tools/backup/archive/remote_impl.h"
#include "tools/common/client/input.h"

#include <stdio.h>
#include <string.h>

/* seconds */
constexpr int TIMEOUT_DEFAULT = 15;
constexpr int TIMEOUT_MAX = 3600;

/* Copies a text without the slashes at its end. False: it is empty, too long, or has a character
 * that is not allowed. */
[[nodiscard]] static bool url_copy(char *to, size_t size, const char *text, const char *allowed)
{
    size_t n = strlen(text);
    while (n && text[n - 1] == '/') {
        n--;
    }
    snprintf(to, size, "%.*s", (int)n, text);
    return n && n < size && strspn(text, allowed) >= n;
}

[[nodiscard]] static int url_set_parameter(struct s3_url *url, const char *name, const char *value,
                                           struct errmsg *em)
{
    const char *expected;
    bool ok;
    if (strcmp(name, "endpoint") == 0) {
        expected = "https://HOST[:PORT] or http://HOST[:PORT]";
        url->is_plain_http = strncmp(value, "http://", 7) == 0;
        ok = (url->is_plain_http || strncmp(value, "https://", 8) == 0) &&
             url_copy(url->endpoint, sizeof url->endpoint, strstr(value, "//") + 2,
                      LETTERS_AND_DIGITS "._-:[]");
    } else if (strcmp(name, "region") == 0) {
        expected = "a name such as eu-west-1";
        ok = url_copy(url->region, sizeof url->region, value, LETTERS_AND_DIGITS "_-");
        url->has_region = true;
    } else if (strcmp(name, "profile") == 0) {
        expected = "a section of the credentials file";
        ok = url_copy(url->profile, sizeof url->profile, value, LETTERS_AND_DIGITS "._-");
    } else if (strcmp(name, "timeout") == 0) {
        unsigned long seconds = 0;
        expected = "1-3600 seconds";
        ok = input_read_number(value, TIMEOUT_MAX, &seconds) == 0;
        url->timeout = (unsigned)seconds;
    } else {
        return err_set(em, E_INVALID,
                       "unknown parameter in the URL; valid: endpoint, region, profile, timeout");
    }
    return ok ? 0 : err_set(em, E_INVALID, "invalid %s in the URL; expected %s", name, expected);
}

int s3_url_parse(const char *text, struct s3_url *url, struct errmsg *em)
{
    *url = (struct s3_url){.region = "us-east-1", .timeout = TIMEOUT_DEFAULT};
    if (strchr(text, '@')) {
        return err_set(em, E_INVALID,
                       "a URL must not contain a user or a password, because others can see it; "
                       "use --credentials-file");
    }
    LOCAL_STR(copy) = mem_str(text);
    char *parameters = copy, *prefix = strsep(&parameters, "?"), *bucket = strsep(&prefix, "/");
    if (!url_copy(url->bucket, sizeof url->bucket, bucket, LETTERS_AND_DIGITS "._-") ||
        bucket[0] == '.') {
        return err_set(em, E_INVALID,
                       "invalid bucket in the URL; for a service other than AWS, write "
                       "s3://BUCKET/PREFIX?endpoint=https://HOST:PORT");
    }
    if (prefix && prefix[0]) {
        if (!url_copy(url->prefix, sizeof url->prefix - 1, prefix, KEY_CHARACTERS) ||
            strchr("./", prefix[0]) || strstr(url->prefix, "//") || strstr(prefix, "/.")) {
            return err_set(em, E_INVALID,
                           "invalid prefix in the URL; its folders may have letters, digits and "
                           ". _ -, and must not begin with a dot");
        }
        url->prefix[strlen(url->prefix)] = '/';
    }
    int rv = 0;
    for (char *value; !rv && (value = strsep(&parameters, "&"));) {
        const char *name = strsep(&value, "=");
        rv = url_set_parameter(url, name, value ? value : "", em);
    }
    return rv;
}

void s3_url_locate(const struct s3_url *url, const char *key, struct buf *host, struct buf *path)
{
    /* The certificate of AWS does not cover a host name with more dots. */
    bool is_in_host = !url->endpoint[0] && !strchr(url->bucket, '.');
    if (url->endpoint[0]) {
        buf_str(host, url->endpoint);
    } else {
        buf_printf(host, "%s%ss3.%s.amazonaws.com%s", is_in_host ? url->bucket : "",
                   is_in_host ? "." : "", url->region,
                   strncmp(url->region, "cn-", 3) == 0 ? ".cn" : "");
    }
    if (!is_in_host) {
        buf_printf(path, "/%s", url->bucket);
    }
    if (key || is_in_host) {
        buf_printf(path, "/%s%s", key ? url->prefix : "", key ? key : "");
    }
}
