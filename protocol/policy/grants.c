/* grants.c: finds a privilege in the lines of SHOW GRANTS. */
#include "protocol/policy/grants.h"

#include "protocol/base/mem.h"

#include <string.h>

/* A line is "VERB NAME, NAME (columns) ON object ...". */
static bool grants_have_line(const struct result *grants, const char *verb, const char *name,
                             const char *prefix)
{
    size_t n = strlen(name);
    for (size_t i = 0; grants && i < grants->nrows; i++) {
        const char *line = result_value(grants, i, 0, NULL);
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
