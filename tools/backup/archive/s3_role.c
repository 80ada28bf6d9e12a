/* s3_role.c: fetches and renews the temporary credentials of a cloud role.
 *
 * Only the environment says where the services are. The archive's URL has no influence, because
 * whoever sets it must not receive this host's identity token. Answers are limited in size and
 * time, redirects are not followed, and no message quotes more of an answer than its error code. */
#include "tools/backup/archive/s3_role.h"

#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/remote_impl.h"
#include "tools/backup/archive/s3_xml.h"
#include "tools/common/client/input.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <curl/curl.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_NO_CREDENTIALS \
    "credentials for S3 are missing; give --credentials-file, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The instance metadata service supplied none"
/* clang-format on */

constexpr int ANSWER_MAX = 64 << 10; /* bytes of an answer, or of a token file */
constexpr int LOCAL_CONNECT_S = 1;   /* outside a cloud, nothing answers at the metadata address */
constexpr int REQUEST_S = 5;
constexpr int RENEW_S = 600; /* longest time between two renewals, since a role can be replaced */
constexpr int RETRY_S = 30;  /* longest pause after a failed renewal */

const char *s3_variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value && value[0] ? value : otherwise;
}

/* ---- answers ---- */

static bool role_is_word(const char *text)
{
    size_t n = 0;
    while (text[n] > ' ' && text[n] <= '~') {
        n++;
    }
    return n && !text[n];
}

[[nodiscard]] static bool role_json_skip(struct cur *c, uint8_t expected)
{
    while (isspace(cur_peek_u8(c))) {
        cur_skip(c, 1);
    }
    return cur_u8(c) == expected;
}

/* Reads what follows a backslash. Returns 0 for a character that credentials cannot contain. */
static char role_json_escape(struct cur *c)
{
    char one = (char)cur_u8(c), hex[5] = "";
    if (one != 'u') {
        return strchr("\"\\/", one) ? one : 0;
    }
    cur_text(c, 4, hex, sizeof hex);
    unsigned long code = strtoul(hex, nullptr, 16);
    return code < 128 ? (char)code : 0;
}

/* Copies a string member of a flat JSON object. */
[[nodiscard]] static bool role_json_text(struct span json, const char *name, char *to, size_t size)
{
    LOCAL_STR(key) = mem_printf("\"%s\"", name);
    const uint8_t *found = json.len ? memmem(json.data, json.len, key, strlen(key)) : nullptr;
    if (!found) {
        return false;
    }
    struct cur c = cur_of(found, json.len - (size_t)(found - json.data));
    cur_skip(&c, strlen(key));
    if (!role_json_skip(&c, ':') || !role_json_skip(&c, '"')) {
        return false;
    }
    for (size_t n = 0; n < size; n++) {
        char one = (char)cur_u8(&c);
        to[n] = one == '"' ? 0 : one == '\\' ? role_json_escape(&c) : one;
        if (!to[n]) {
            return one == '"';
        }
    }
    return false;
}

[[nodiscard]] static bool role_field(struct span answer, bool is_xml, const char *name, char *to,
                                     size_t size)
{
    return (is_xml ? s3_read_element : role_json_text)(answer, name, to, size) && role_is_word(to);
}

/* Reads a time in the format of RFC 3339. */
[[nodiscard]] static bool role_parse_time(const char *text, time_t *out)
{
    struct tm tm = {}, zone = {};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &tm);
    rest = rest ? strptime(rest + strspn(rest, ".0123456789"), "%z", &zone) : nullptr;
    *out = timegm(&tm) - zone.tm_gmtoff;
    return rest && !*rest;
}

bool s3_role_parse(struct span answer, bool is_xml, struct s3_credentials *out, time_t *expires)
{
    char expiration[64];
    return role_field(answer, is_xml, "AccessKeyId", out->id, sizeof out->id) &&
           role_field(answer, is_xml, "SecretAccessKey", out->secret, sizeof out->secret) &&
           role_field(answer, is_xml, is_xml ? "SessionToken" : "Token", out->token,
                      sizeof out->token) &&
           role_field(answer, is_xml, "Expiration", expiration, sizeof expiration) &&
           role_parse_time(expiration, expires);
}

/* ---- requests ---- */

struct role_request {
    const char *method, *url;
    const char *header, *body; /* may be NULL */
    bool is_local;             /* a proxy would answer with the role of its own host */
};

static size_t role_on_body(char *data, size_t size, size_t count, void *arg)
{
    struct buf *answer = arg;
    buf_bytes(answer, data, size * count);
    return answer->err ? 0 : size * count;
}

[[nodiscard]] static int role_send(struct role_request q, struct buf *answer, struct errmsg *em)
{
    CURL *curl = curl_easy_init();
    if (!curl) {
        return err_set(em, E_IO, "cannot initialize libcurl");
    }
    struct curl_slist *headers = q.header ? curl_slist_append(nullptr, q.header) : nullptr;
    const char *ca_file = s3_variable("AWS_CA_BUNDLE", nullptr);
    curl_easy_setopt(curl, CURLOPT_URL, q.url);
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, q.method);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)REQUEST_S);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, role_on_body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, answer);
    if (q.body) {
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, q.body);
    }
    if (q.is_local) {
        curl_easy_setopt(curl, CURLOPT_PROXY, "");
        curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)LOCAL_CONNECT_S);
    }
    if (ca_file) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file);
    }
    long status = 0;
    buf_reset(answer);
    CURLcode code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    if (code != CURLE_OK) {
        return err_set(em, E_IO, "%s",
                       answer->err ? "the answer is too large" : curl_easy_strerror(code));
    }
    if (status != 200) {
        struct s3_error error;
        s3_read_error((struct span){answer->data, answer->len}, &error);
        return err_set(em, E_IO, "HTTP status %ld%s%s", status, error.code[0] ? ", " : "",
                       error.code);
    }
    return 0;
}

static const char *role_trim(struct buf *text)
{
    while (text->len && isspace(text->data[text->len - 1])) {
        text->len--;
    }
    return buf_cstr(text);
}

/* The platform replaces a token file regularly, so each renewal reads it again. */
[[nodiscard]] static int role_read_token(const char *path, struct buf *token, struct errmsg *em)
{
    int rv = input_read_path(path, token);
    return rv ? err_set(em, E_IO, "cannot read %s: %s", path,
                        rv == E_IO ? strerror(errno) : err_text(rv))
              : 0;
}

/* ---- the three services ---- */

[[nodiscard]] static int role_ask_sts(const char *token_file, struct buf *answer, struct errmsg *em)
{
    const char *arn = s3_variable("AWS_ROLE_ARN", nullptr);
    if (!arn) {
        return err_set(em, E_INVALID, "AWS_ROLE_ARN is not set");
    }
    LOCAL_SECRET(token, ANSWER_MAX);
    int rv = role_read_token(token_file, &token, em);
    LOCAL_SECRET(form, 4 * ANSWER_MAX);
    buf_str(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    s3_put_encoded(&form, arn);
    buf_str(&form, "&RoleSessionName=");
    s3_put_encoded(&form, s3_variable("AWS_ROLE_SESSION_NAME", "holdfast"));
    buf_str(&form, "&WebIdentityToken=");
    s3_put_encoded(&form, role_trim(&token));

    const char *region = s3_variable("AWS_REGION", s3_variable("AWS_DEFAULT_REGION", "us-east-1"));
    LOCAL_STR(regional) = mem_printf("https://sts.%s.amazonaws.com%s/", region,
                                     strncmp(region, "cn-", 3) ? "" : ".cn");
    const char *url = s3_variable("AWS_ENDPOINT_URL_STS",
                                  s3_variable("AWS_ENDPOINT_URL", regional));
    return rv ? rv
              : role_send((struct role_request){"POST", url, nullptr, buf_cstr(&form), false},
                          answer, em);
}

/* Without TLS, the agent has to be on this host: on loopback, or at the address of ECS or EKS. */
static bool role_is_safe_agent(const char *url)
{
    static const char *const hosts[] = {"localhost", "[::1]", "169.254.170.2", "169.254.170.23",
                                        "[fd00:ec2::23]"};
    bool is_safe = strncmp(url, "https://", 8) == 0;
    CURLU *parsed = curl_url();
    char *host = nullptr;
    if (strncmp(url, "http://", 7) == 0 && !curl_url_set(parsed, CURLUPART_URL, url, 0) &&
        !curl_url_get(parsed, CURLUPART_HOST, &host, 0)) {
        uint8_t address[4];
        is_safe = inet_pton(AF_INET, host, address) == 1 && address[0] == 127;
        for (size_t i = 0; i < sizeof hosts / sizeof *hosts; i++) {
            is_safe |= strcmp(host, hosts[i]) == 0;
        }
    }
    curl_free(host);
    curl_url_cleanup(parsed);
    return is_safe;
}

[[nodiscard]] static int role_ask_agent(const char *url, struct buf *answer, struct errmsg *em)
{
    if (!role_is_safe_agent(url)) {
        return err_set(em, E_INVALID, "its URL must use https, or a local address");
    }
    const char *file = s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", nullptr);
    LOCAL_SECRET(content, ANSWER_MAX);
    int rv = file ? role_read_token(file, &content, em) : 0;
    const char *token = file ? role_trim(&content)
                             : s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN", "");
    if (!rv && strpbrk(token, "\r\n")) {
        rv = err_set(em, E_INVALID, "the authorization token contains a line break");
    }
    LOCAL_SECRET(header, 2 * ANSWER_MAX);
    buf_printf(&header, "Authorization: %s", token);
    struct role_request q = {"GET", url, token[0] ? buf_cstr(&header) : nullptr, nullptr, true};
    return rv ? rv : role_send(q, answer, em);
}

[[nodiscard]] static int role_ask_instance(struct buf *answer, struct errmsg *em)
{
    if (strcasecmp(s3_variable("AWS_EC2_METADATA_DISABLED", ""), "true") == 0) {
        return err_set(em, E_INVALID, "AWS_EC2_METADATA_DISABLED is set");
    }
    bool is_ipv6 = strcasecmp(s3_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", ""), "IPv6") ==
                   0;
    const char *base = s3_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT",
                                   is_ipv6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254");
    const char *slash = base[strlen(base) - 1] == '/' ? "" : "/";

    LOCAL_STR(token_url) = mem_printf("%s%slatest/api/token", base, slash);
    struct role_request q = {"PUT", token_url, "X-aws-ec2-metadata-token-ttl-seconds: 60", "",
                             true};
    int rv = role_send(q, answer, em);
    if (rv || !role_is_word(role_trim(answer))) {
        return rv ? rv : err_set(em, E_IO, "invalid session token");
    }
    LOCAL_SECRET(header, 2 * ANSWER_MAX);
    buf_printf(&header, "X-aws-ec2-metadata-token: %s", buf_cstr(answer));

    LOCAL_STR(list_url) = mem_printf("%s%slatest/meta-data/iam/security-credentials/", base, slash);
    q = (struct role_request){"GET", list_url, buf_cstr(&header), nullptr, true};
    rv = role_send(q, answer, em);
    if (rv) {
        return err_wrap(em, rv, "cannot find the role of this instance");
    }
    const char *name = role_trim(answer);
    if (!name[0] || name[strspn(name, LETTERS_AND_DIGITS "+=,.@_-")]) {
        return err_set(em, E_IO, "invalid role name");
    }
    LOCAL_STR(role_url) = mem_printf("%s%s", list_url, name);
    q.url = role_url;
    return role_send(q, answer, em);
}

/* Asks the first service that is configured. Its failure is final: the next one would supply a
 * different identity. */
[[nodiscard]] static int role_fetch(struct s3_credentials *out, time_t *expires, struct errmsg *em)
{
    const char *token_file = s3_variable("AWS_WEB_IDENTITY_TOKEN_FILE", nullptr);
    const char *relative = s3_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", nullptr);
    LOCAL_STR(agent) = relative
                           ? mem_printf("http://169.254.170.2%s", relative)
                           : mem_str(s3_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI", nullptr));
    LOCAL_SECRET(answer, ANSWER_MAX);
    const char *failure;
    int rv;
    if (token_file) {
        failure = "cannot get credentials for S3 by web identity";
        rv = role_ask_sts(token_file, &answer, em);
    } else if (agent) {
        failure = "cannot get credentials for S3 from the container's agent";
        rv = role_ask_agent(agent, &answer, em);
    } else {
        failure = MSG_NO_CREDENTIALS;
        rv = role_ask_instance(&answer, em);
    }
    if (!rv && !s3_role_parse((struct span){answer.data, answer.len}, token_file != nullptr, out,
                              expires)) {
        rv = err_set(em, E_IO, "invalid answer");
    }
    return rv ? err_wrap(em, rv, "%s", failure) : 0;
}

/* ---- renewal ---- */

static struct {
    pthread_mutex_t lock; /* also held during a renewal, so that only one thread asks */
    struct s3_credentials credentials;
    time_t expires, renew_at;
} role = {.lock = PTHREAD_MUTEX_INITIALIZER};

[[nodiscard]] static int role_renew(struct errmsg *em)
{
    struct s3_credentials fresh = {};
    time_t expires = 0;
    int rv = role_fetch(&fresh, &expires, em);
    if (!rv) {
        /* S3 decides whether they have expired: during an outage, AWS extends their life. */
        role.credentials = fresh;
        role.expires = expires;
    }
    explicit_bzero(&fresh, sizeof fresh);
    time_t now = time(nullptr), left = role.expires - now, longest = rv ? RETRY_S : RENEW_S;
    if (rv && left <= 0) {
        return rv;
    }
    role.renew_at = now + (left < 2 ? 1 : left / 2 < longest ? left / 2 : longest);
    return 0;
}

int s3_role_credentials(struct s3_credentials *out, struct errmsg *em)
{
    pthread_mutex_lock(&role.lock);
    time_t wait = role.renew_at - time(nullptr);
    int rv = wait <= 0 || wait > RENEW_S /* the clock was set back */ ? role_renew(em) : 0;
    if (!rv) {
        *out = role.credentials;
    }
    pthread_mutex_unlock(&role.lock);
    return rv;
}
