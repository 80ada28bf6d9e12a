/* privileges.c: reports the privileges that an account is missing. */
#include "tools/common/mysqld/privileges.h"

#include "protocol/base/mem.h"
#include "protocol/policy/grants.h"

#include <string.h>

bool privileges_have(const struct result *grants, const char *name)
{
    return grants_allow(grants, name, ALL_OBJECTS);
}

const char *privileges_own_account(struct run *r, struct server *s)
{
    return server_value(r, s, "SELECT CONCAT('`', REPLACE(CURRENT_USER(), '@', '`@`'), '`')");
}

bool privileges_need(struct run *r, struct server *s, const char *const *names)
{
    LOCAL_BUF(missing, RUN_TEXT_MAX);
    server_ask(r, s, "SHOW GRANTS"); /* it includes the roles that are active, and no others */
    for (; *names; names++) {
        if (!privileges_have(&r->rows, *names)) {
            buf_printf(&missing, "%s%s", missing.len ? ", " : "", *names);
        } else if (grants_withhold(&r->rows, *names, "")) {
            return run_fail(
                r, ERROR_missing_privilege,
                "the account of --db-user is missing the privilege %s for a database on %s: SHOW GRANTS has a REVOKE or a DENY",
                *names, s->name);
        }
    }
    return !missing.len ? run_ok(r)
                        : run_fail(r, ERROR_missing_privilege,
                                   "the account of --db-user is missing %s on %s",
                                   buf_cstr(&missing), s->name);
}

bool privileges_need_to_see(struct run *r, struct server *s, bool definitions)
{
    static const char *const for_tables[] = {"SELECT", nullptr}, *const for_all[] = {
                                                                     "SELECT", "SHOW VIEW",
                                                                     "TRIGGER", "EVENT", nullptr};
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
           (!strcmp(p->name, "SESSION_VARIABLES_ADMIN") &&
            privileges_have(grants, "SYSTEM_VARIABLES_ADMIN")) ||
           (strcmp(p->object, ALL_OBJECTS) != 0 && (grants_allow(grants, p->name, "`mysql`.*") ||
                                                    grants_allow(grants, p->name, p->object)));
}

void privileges_put_missing(const struct server *s, const struct result *grants,
                            enum privilege_need need, struct buf *lines)
{
    const struct privilege *p;
    const struct privilege *(*nth)(const struct dialect *, size_t) = need == NEEDED_TO_WATCH
                                                                         ? dialect_watch_privilege
                                                                         : dialect_privilege;
    bool line_is_open = false;
    for (size_t i = 0; (p = nth(&s->dialect, i)); i++) {
        const struct privilege *next = nth(&s->dialect, i + 1);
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
