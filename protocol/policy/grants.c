/* grants.c: finds a privilege in the lines of SHOW GRANTS. */
#include "protocol/policy/grants.h"

#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

/* A line is "VERB NAME, NAME (columns) ON object ...". */
static bool grants_have_line(const struct result *grants, const char *verb, const char *name,
                             const char *prefix)
{
    size_t n = strlen(name);
    for (size_t i = 0; grants && i < grants->nrows; i++) {
        const char *line = result_value(grants, i, 0, nullptr);
        const char *list = line && !strncmp(line, verb, strlen(verb)) ? line + strlen(verb) : "";
        const char *on = strstr(list, " ON ");
        if (!on || strncmp(on + strlen(" ON "), prefix, strlen(prefix)) != 0) {
            continue;
        }
        LOCAL_STR(names) = mem_printf("%.*s", (int)(on - list), list);
        for (char *rest = names, *item; (item = strsep(&rest, ","));) {
            item += strspn(item, " ");
            bool has_columns = !strncmp(item, name, n) && !strncmp(item + n, " (", 2);
            if (!strcmp(item, name) || !strcmp(item, "ALL PRIVILEGES") ||
                (has_columns && !strcmp(verb, "DENY"))) {
                return true;
            }
        }
    }
    return false;
}

bool grants_allow_reserve(const struct result *grants, const struct dialect *dialect)
{
    return grants_allow(grants, dialect->reserve_privilege, "*.*") ||
           (dialect->super_uses_reserve && grants_allow(grants, "SUPER", "*.*"));
}

bool grants_withhold(const struct result *grants, const char *privilege, const char *prefix)
{
    return grants_have_line(grants, "REVOKE", privilege, prefix) ||
           grants_have_line(grants, "DENY", privilege, prefix);
}

bool grants_allow(const struct result *grants, const char *privilege, const char *object)
{
    LOCAL_STR(prefix) = mem_printf("%s TO ", object);
    return grants_have_line(grants, "GRANT", privilege, prefix) &&
           !grants_withhold(grants, privilege, "*.* ");
}

static bool is_reading_privilege(const char *name, size_t n)
{
    static const char READING[] =
        "|USAGE|SELECT|REFERENCES|SHOW DATABASES|SHOW VIEW|SHOW_ROUTINE|SHOW CREATE ROUTINE|PROCESS"
        "|RELOAD|FLUSH_TABLES|LOCK TABLES|REPLICATION SLAVE|REPLICATION CLIENT|BINLOG MONITOR"
        "|SLAVE MONITOR|REPLICA MONITOR|";
    LOCAL_STR(item) = mem_printf("|%.*s|", (int)n, name);
    return strstr(READING, item) != nullptr;
}

/* Skips a list of columns, whose quoted names may contain any text. NULL: the list has no end. */
static const char *skip_columns(const char *at)
{
    for (char quote = 0; *at; at++) {
        if (!quote && *at == ')') {
            return at + 1;
        }
        quote = *at == quote ? 0 : !quote && strchr("`\"", *at) ? *at : quote;
    }
    return nullptr;
}

/* `at` is after the word GRANT. Returns the first privilege that is not for reading, or NULL. */
static const char *find_writing_in_line(const char *at, size_t *n)
{
    for (;;) {
        const char *name = at;
        while (*at && *at != ',' && strncmp(at, " (", 2) != 0 && strncmp(at, " ON ", 4) != 0) {
            at++;
        }
        *n = (size_t)(at - name);
        at = strncmp(at, " (", 2) == 0 ? skip_columns(at) : at;
        if (!at || !is_reading_privilege(name, *n)) {
            return name;
        }
        if (*at != ',') {
            break;
        }
        at += 1 + strspn(at + 1, " ");
    }
    const char *option = strstr(at, " WITH GRANT OPTION");
    *n = strlen("GRANT OPTION");
    return option ? option + strlen(" WITH ") : nullptr;
}

bool grants_find_writing(const struct result *grants, char *name, size_t size)
{
    for (size_t i = 0; i < grants->nrows; i++) {
        const char *line = result_value(grants, i, 0, nullptr);
        const char *list = line && !strncmp(line, "GRANT ", 6) ? line + 6 : "";
        size_t n;
        /* The grant of a role begins with a quote. An active role has lines of its own. */
        const char *found = *list && !strchr("`'\"", *list) ? find_writing_in_line(list, &n)
                                                            : nullptr;
        if (found) {
            snprintf(name, size, "%.*s", (int)n, found);
            return true;
        }
    }
    return false;
}

bool grants_host_is_anywhere(const char *host)
{
    const char *mask = strchr(host, '/');
    return mask ? !mask[1 + strspn(mask + 1, "0.")] : !host[strspn(host, "%_.:")];
}
