/* privileges.c: parses the output of SHOW GRANTS, and reports missing privileges. */
#include "tools/db/privileges.h"

#include "protocol/base/mem.h"

#include <string.h>

/* Is there a line "VERB NAME, NAME" with this privilege, which goes on with `on`? */
static bool grants_have_line(const struct result *grants, const char *verb, const char *name,
                             const char *on)
{
    for (size_t i = 0; grants && i < grants->nrows; i++) {
        const char *line = result_value(grants, i, 0, NULL), *end = line ? strstr(line, on) : NULL;
        if (!end || strncmp(line, verb, strlen(verb)) != 0) {
            continue;
        }
        LOCAL_STR(names) = mem_printf("%.*s", (int)(end - line), line);
        for (char *rest = names + strlen(verb), *item; (item = strsep(&rest, ","));) {
            item += strspn(item, " ");
            if (!strcmp(item, name) || !strcmp(item, "ALL PRIVILEGES")) {
                return true;
            }
        }
    }
    return false;
}

static bool grants_have_on(const struct result *grants, const char *name, const char *object)
{
    LOCAL_STR(on) = mem_printf(" ON %s TO ", object);
    return grants_have_line(grants, "GRANT", name, on);
}

bool privileges_have(const struct result *grants, const char *name)
{
    return grants_have_on(grants, name, ALL_OBJECTS);
}

bool privileges_need(struct run *r, struct server *s, const char *const *names)
{
    server_ask(r, s, "SHOW GRANTS"); /* it includes the roles that are active, and no others */
    for (; *names; names++) {
        if (!privileges_have(&r->rows, *names)) {
            return run_fail(r, "the account of --db-user lacks the privilege %s on %s", *names,
                            s->name);
        }
        if (grants_have_line(&r->rows, "REVOKE", *names, " ON ")) {
            return run_fail(
                r,
                "the account of --db-user lacks the privilege %s for a database on %s: SHOW GRANTS has a REVOKE",
                *names, s->name);
        }
    }
    return run_ok(r);
}

bool privileges_need_to_see(struct run *r, struct server *s, bool definitions)
{
    static const char *const for_tables[] = {"SELECT", NULL}, *const for_all[] = {
                                                                  "SELECT", "SHOW VIEW", "TRIGGER",
                                                                  "EVENT", NULL};
    if (run_ok(r) && !privileges_need(r, s, definitions ? for_all : for_tables)) {
        run_explain(r, "To see all %s, it needs %s ON *.*",
                    definitions ? "tables and definitions" : "tables",
                    definitions ? "SELECT, SHOW VIEW, TRIGGER, EVENT" : "SELECT");
    }
    return run_ok(r);
}

static bool privilege_is_granted(const struct result *grants, const struct privilege *p)
{
    return privileges_have(grants, p->name) ||
           (strcmp(p->object, ALL_OBJECTS) != 0 && (grants_have_on(grants, p->name, "`mysql`.*") ||
                                                    grants_have_on(grants, p->name, p->object)));
}

void privileges_put_missing(const struct server *s, const struct result *grants,
                            enum privilege_need need, struct buf *lines)
{
    const struct privilege *p;
    bool line_is_open = false;
    for (size_t i = 0; (p = dialect_privilege(&s->dialect, i)); i++) {
        const struct privilege *next = dialect_privilege(&s->dialect, i + 1);
        if (p->need <= need && !privilege_is_granted(grants, p)) {
            buf_printf(lines, "%s%s", line_is_open ? ", " : "", p->name);
            line_is_open = true;
        }
        if (line_is_open && (!next || strcmp(next->object, p->object) != 0)) {
            buf_printf(lines, " ON %s\n", p->object);
            line_is_open = false;
        }
    }
}
