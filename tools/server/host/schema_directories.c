/* schema_directories.c: makes MySQL's schema directories match its data dictionary.
 *
 * In the name of a directory, only ASCII letters, digits and the underscore stand for themselves.
 * Letters of some alphabets become "@" and two characters, by a table that only the server has. Any
 * other character becomes "@" and four hexadecimal digits. */
#include "tools/server/host/schema_directories.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/server_config.h"
#include "tools/rows/verify/lines.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define RESERVED_SUFFIX "@@@" /* follows a name that Windows reserves */

/* of a character in `codes`, which is a schema's name as hexadecimal UCS-2 */
constexpr int DIGITS = 4;

/* Writes the usual form of the first character. Returns true if it may have the short form instead.
 */
static bool schema_encode_first(const char *codes, char text[DIGITS + 2])
{
    snprintf(text, DIGITS + 2, "@%.*s", DIGITS, codes);
    long c = strtol(text + 1, nullptr, 16);
    if (c > 0 && c < 0x80 && strchr(PLAIN, (int)c)) {
        snprintf(text, DIGITS + 2, "%c", (char)c);
    }
    return (c >= 0xc0 && c <= 0x5ff) || (c >= 0x1e00 && c <= 0x1fff) ||
           (c >= 0x2160 && c <= 0x217f) || (c >= 0x24b0 && c <= 0x24ef) ||
           (c >= 0xff20 && c <= 0xff5f);
}

/* A schema and its directory have the same key. It is the directory's name, with "?" for each
 * character that may have the short form. */
static char *schema_key(const char *codes)
{
    LOCAL_BUF(key, RUN_TEXT_MAX);
    for (char text[DIGITS + 2]; strlen(codes) >= DIGITS; codes += DIGITS) {
        buf_str(&key, schema_encode_first(codes, text) ? "?" : text);
    }
    return mem_str(buf_cstr(&key));
}

/* No short form consists of two hexadecimal digits. */
static char *directory_key(const char *name)
{
    LOCAL_BUF(key, RUN_TEXT_MAX);
    for (char text[DIGITS + 2]; name[0] && strcmp(name, RESERVED_SUFFIX) != 0;) {
        if (name[0] == '@' && strspn(name + 1, "0123456789abcdef") >= DIGITS) {
            buf_str(&key, schema_encode_first(name + 1, text) ? "?" : text);
            name += 1 + DIGITS;
        } else if (name[0] == '@' && strlen(name) >= 3) {
            buf_str(&key, "?");
            name += 3;
        } else {
            buf_bytes(&key, name++, 1);
        }
    }
    return mem_str(buf_cstr(&key));
}

static void schema_make_directory(struct run *r, const char *data_dir, const char *name,
                                  const char *codes)
{
    LOCAL_BUF(path, RUN_TEXT_MAX);
    buf_printf(&path, "%s/", data_dir);
    for (char text[DIGITS + 2]; strlen(codes) >= DIGITS; codes += DIGITS) {
        if (schema_encode_first(codes, text)) {
            report_warn("the schema %s has no directory; creating a table in it restores that",
                        name);
            return;
        }
        buf_str(&path, text);
    }
    if (mkdir(buf_cstr(&path), 0750)) {
        run_fail(r, ERROR_file_error, "cannot create %s: %s", buf_cstr(&path), strerror(errno));
    }
    run_say(r, "Created the missing directory of the schema %s.", name);
}

/* The server may use an empty directory for something else, such as temporary files. */
static bool schema_is_configured(struct run *r, const char *data_dir,
                                 const struct result *variables, const char *directory)
{
    LOCAL_STR(path) = server_config_path(data_dir, directory, "");
    for (size_t i = 0; i < variables->nrows; i++) {
        LOCAL_STR(value) = mem_str(run_cell_in(r, variables, i, "Value"));
        for (char *rest = value, *part, real[PATH_MAX]; (part = strsep(&rest, ":;"));) {
            LOCAL_STR(named) = server_config_path(data_dir, part, "");
            if (access(named, F_OK)) { /* a file that does not exist yet */
                *strrchr(named, '/') = 0;
            }
            if (realpath(named, real) && !strcmp(real, path)) {
                return true;
            }
        }
    }
    return false;
}

static bool schema_is_older(DIR *dir, const char *name, const struct timespec *limit)
{
    struct stat st;
    return !fstatat(dirfd(dir), name, &st, AT_SYMLINK_NOFOLLOW) &&
           (st.st_mtim.tv_sec < limit->tv_sec ||
            (st.st_mtim.tv_sec == limit->tv_sec && st.st_mtim.tv_nsec < limit->tv_nsec));
}

bool schema_directories_repair(struct run *r, const char *data_dir, struct server *session,
                               const struct timespec *started)
{
    LOCAL_RESULT(schemas);
    LOCAL_RESULT(variables);
    server_query(r, session, "SHOW GLOBAL VARIABLES", &variables);
    server_query(
        r, session,
        "SELECT SCHEMA_NAME AS name, LOWER(HEX(CONVERT(SCHEMA_NAME USING utf16))) AS codes "
        "FROM information_schema.SCHEMATA WHERE SCHEMA_NAME <> 'information_schema'",
        &schemas);
    if (run_ok(r) && !rows_find(&schemas, "", "mysql")) {
        return run_fail(r, ERROR_missing_privilege,
                        "Holdfast's account on %s cannot see all schemas", session->name);
    }
    bool has_removed = false;
    DIR *dir = run_ok(r) ? opendir(data_dir) : nullptr;
    if (!dir) {
        return run_fail(r, ERROR_file_error, "cannot read %s: %s", data_dir, strerror(errno));
    }
    LOCAL_LINES(known);
    LOCAL_LINES(directories);
    for (size_t i = 0; i < schemas.nrows; i++) {
        LOCAL_STR(key) = schema_key(run_cell_in(r, &schemas, i, "codes"));
        lines_add(&known, key);
    }
    lines_sort(&known);
    for (const struct dirent *entry; (entry = readdir(dir));) {
        const char *name = entry->d_name;
        LOCAL_STR(key) = directory_key(name);
        bool is_leftover = !name[strspn(name, PLAIN "@")] && !lines_have(&known, key);
        lines_add(&directories, key);
        if (is_leftover && (!started || schema_is_older(dir, name, started)) &&
            !schema_is_configured(r, data_dir, &variables, name) &&
            !unlinkat(dirfd(dir), name, AT_REMOVEDIR)) {
            run_say(r, "Removed the empty directory %s, which belongs to no schema.", name);
            has_removed = true;
        }
    }
    closedir(dir);
    lines_sort(&directories);
    for (size_t i = 0; !started && i < schemas.nrows; i++) {
        LOCAL_STR(key) = schema_key(run_cell_in(r, &schemas, i, "codes"));
        if (!lines_have(&directories, key)) {
            schema_make_directory(r, data_dir, run_cell_in(r, &schemas, i, "name"),
                                  run_cell_in(r, &schemas, i, "codes"));
        }
    }
    return has_removed;
}
