/* own_server_id.c: detects missing transactions that a MariaDB replica would skip as its own. */
#include "tools/common/mysqld/own_server_id.h"

#include "tools/common/procedure/known_servers.h"

#include <string.h>

static struct gtid_set *own_id_compared(const struct run *r, const struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    struct gtid_set *compared = gtid_set_new(FLAVOUR_MARIADB);
    (void)gtid_set_parse(compared, k.compared, strlen(k.compared), nullptr);
    return compared;
}

static bool own_id_is_reached(const struct gtid_set *set, const struct gtid *own)
{
    struct gtid newest;
    return gtid_set_newest(set, own->domain, &newest) && newest.gno >= own->gno;
}

/* `own` is the last transaction with the server's id that the cluster holds in one domain. */
static enum own_id_gap own_id_gap_at(const struct run *r, const struct server *s,
                                     const struct gtid *own)
{
    struct gtid logged;
    bool is_applied = own_id_is_reached(s->applied, own);
    if (gtid_set_contains(s->has, own)) {
        /* The position of an old source is before its own transactions, too, but only until it has
         * replicated a later one. Otherwise an old dump was loaded, and the binlog was kept. */
        bool was_set_back = s->channels && !is_applied &&
                            gtid_set_newest(s->has, own->domain, &logged) &&
                            logged.server != own->server;
        return was_set_back ? OWN_ID_WOULD_SKIP : OWN_ID_COMPLETE;
    }
    if (!is_applied && !own_id_is_reached(s->has, own)) {
        return OWN_ID_WOULD_SKIP;
    }
    LOCAL_GTIDS(compared) = own_id_compared(r, s);
    return gtid_set_contains(compared, own) ? OWN_ID_COMPLETE : OWN_ID_MAY_HAVE_SKIPPED;
}

static enum own_id_gap own_id_worst_gap(const struct run *r, const struct server *s)
{
    enum own_id_gap worst = OWN_ID_COMPLETE;
    struct gtid held;
    for (size_t at = 0; gtid_set_next(r->held, &at, &held, nullptr);) {
        enum own_id_gap gap = held.server == s->server_id ? own_id_gap_at(r, s, &held)
                                                          : OWN_ID_COMPLETE;
        worst = gap > worst ? gap : worst;
    }
    return worst;
}

bool own_id_prepare(struct run *r, struct server *s)
{
    return s->dialect.has_gtid_domains ? server_identify(r, s) && known_servers_read_local(r)
                                       : run_ok(r);
}

enum own_id_gap own_id_find_gap(struct run *r, struct server *s)
{
    if (!run_ok(r) || !s->dialect.has_gtid_domains || !r->held ||
        !run_dialect(r).has_gtid_domains || own_id_worst_gap(r, s) == OWN_ID_COMPLETE) {
        return OWN_ID_COMPLETE;
    }
    /* Look again: if it was the source at the last look, it has committed more since. */
    return server_look(r, s) ? own_id_worst_gap(r, s) : OWN_ID_COMPLETE;
}

bool own_id_check_may_replicate(struct run *r, struct server *s)
{
    if (own_id_find_gap(r, s) == OWN_ID_WOULD_SKIP) {
        run_fail(
            r, ERROR_would_skip_own,
            "%s " OWN_ID_WOULD_SKIP_TEXT
            ".\nWas it restored from an old backup, or started with init_rpl_role=SLAVE? Rebuild it: holdfast replica add %s --replace",
            s->name, s->name);
    }
    return run_ok(r);
}

bool own_id_check_complete(struct run *r, struct server *s)
{
    if (own_id_check_may_replicate(r, s) && own_id_find_gap(r, s) != OWN_ID_COMPLETE) {
        run_fail(r, ERROR_may_have_skipped_own,
                 "%s " OWN_ID_MAY_HAVE_SKIPPED_TEXT
                 ".\nCompare it with the source: holdfast replica rejoin %s",
                 s->name, s->name);
    }
    return run_ok(r);
}

void own_id_accept(struct run *r, struct server *s)
{
    if (own_id_find_gap(r, s) != OWN_ID_MAY_HAVE_SKIPPED) {
        return;
    }
    LOCAL_GTIDS(compared) = own_id_compared(r, s);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    struct gtid held;
    for (size_t at = 0; gtid_set_next(r->held, &at, &held, nullptr);) {
        if (held.server == s->server_id && !gtid_set_contains(compared, &held)) {
            (void)gtid_set_add(compared, &held);
        }
    }
    gtid_set_print(compared, &text);
    known_server_alter_text(r, s->server_id, "SET compared =", buf_cstr(&text));
}
