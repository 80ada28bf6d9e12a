/* s3_credentials.c: reads S3 credentials from the environment or a file, or else asks for a role's.
 */
#include "tools/backup/archive/s3_credentials.h"

#include "protocol/base/cursor.h"
#include "protocol/base/mem.h"
#include "tools/backup/archive/s3_role.h"
#include "tools/common/client/input.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

constexpr int CREDENTIALS_FILE_MAX = 1 << 20; /* bytes */

static char *credentials_trim(char *text)
{
    size_t n = strlen(text);
    while (n && isspace((unsigned char)text[n - 1])) {
        text[--n] = 0;
    }
    return text + strspn(text, " \t");
}

/* The value goes into a header, so it must not contain a line break. */
[[nodiscard]] static bool credentials_copy(char *to, size_t size, const char *value)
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
constexpr int CREDENTIAL_PARTS = 3;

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

/* E_NOTFOUND, without a message: a key is missing. */
[[nodiscard]] static int credentials_take(const char *values[CREDENTIAL_PARTS], const char *origin,
                                          struct s3_credentials *out, struct errmsg *em)
{
    if (!values[0] || !values[0][0] || !values[1] || !values[1][0]) {
        return E_NOTFOUND;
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
                        "invalid credentials in %s: a value is too long, or contains a space",
                        origin);
}

/* E_NOTFOUND: the file is unreadable, or has no keys for the profile. */
[[nodiscard]] static int credentials_from_file(const char *path, const char *profile,
                                               struct s3_credentials *out, struct errmsg *em)
{
    const char *values[CREDENTIAL_PARTS] = {};
    LOCAL_SECRET(text, CREDENTIALS_FILE_MAX);
    int rv = input_read_path(path, &text);
    if (rv) {
        return err_set(em, E_NOTFOUND, "cannot read the credentials file %s: %s", path,
                       rv == E_IO ? strerror(errno) : err_text(rv));
    }
    buf_u8(&text, 0);
    credentials_find(text.err ? nullptr : (char *)text.data, profile, values);
    rv = credentials_take(values, path, out, em);
    if (rv == E_NOTFOUND) {
        err_set(
            em, rv,
            "the credentials file %s is missing aws_access_key_id or aws_secret_access_key in the section [%s]",
            path, profile);
    }
    return rv;
}

[[nodiscard]] static int credentials_from_environment(struct s3_credentials *out, struct errmsg *em)
{
    const char *values[CREDENTIAL_PARTS];
    for (size_t i = 0; i < CREDENTIAL_PARTS; i++) {
        values[i] = s3_variable(CREDENTIAL_NAMES[i], nullptr);
    }
    if (!values[0] != !values[1]) {
        return err_set(
            em, E_INVALID,
            "credentials for S3 are missing: only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set");
    }
    return credentials_take(values, "the environment", out, em);
}

/* A profile that the operator has named must exist, or a typing error would select another
 * identity. */
[[nodiscard]] static int credentials_from_shared_file(const char *profile,
                                                      struct s3_credentials *out, struct errmsg *em)
{
    LOCAL_STR(usual) = mem_printf("%s/.aws/credentials", s3_variable("HOME", "/nonexistent"));
    profile = profile[0] ? profile : s3_variable("AWS_PROFILE", "default");
    int rv = credentials_from_file(s3_variable("AWS_SHARED_CREDENTIALS_FILE", usual), profile, out,
                                   em);
    return rv == E_NOTFOUND && strcmp(profile, "default") != 0 ? E_INVALID : rv;
}

int s3_credentials_load(const char *path, const char *profile, struct s3_credentials *out,
                        struct errmsg *em)
{
    if (path) {
        return credentials_from_file(path, profile[0] ? profile : "default", out, em) ? E_INVALID
                                                                                      : 0;
    }
    int rv = credentials_from_environment(out, em);
    rv = rv == E_NOTFOUND ? credentials_from_shared_file(profile, out, em) : rv;
    return rv == E_NOTFOUND ? s3_role_credentials(out, em) : rv;
}
