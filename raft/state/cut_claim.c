/* cut_claim.c: decides whether to trust a gate's claim that it has cut transactions from its
 * server.
 *
 * Every replica with a cut transaction is refused. So the claim must not include a transaction that
 * the cluster holds, or one that another server has written or will write. */
#include "raft/state/servers.h"

#include <string.h>

/* A tail has at most one transaction for each session. */
constexpr int TAIL_MAX = 1 << 20;

static bool cut_names_uuid(const struct gtid_set *cut, const char *uuid)
{
    LOCAL_BUF(text, 1 << 16);
    gtid_set_print(cut, &text);
    return uuid[0] && strcasestr(buf_cstr(&text), uuid);
}

static bool cut_is_plausible_for_mysql(const struct state *s, uint32_t server_id, const char *text)
{
    LOCAL_GTIDS(cut) = gtid_set_new(FLAVOUR_MYSQL);
    const struct record_server *other;
    if (gtid_set_parse(cut, text, strlen(text), nullptr) || gtid_set_count(cut) > TAIL_MAX ||
        cut_names_uuid(cut, state_era(s)->origin.uuid)) {
        return false;
    }
    for (size_t at = 0; (other = servers_next(s, &at));) {
        if (other->server_id != server_id && cut_names_uuid(cut, other->uuid)) {
            return false;
        }
    }
    return !gtid_set_intersect(cut, s->executed) && gtid_set_is_empty(cut);
}

static bool cut_is_plausible_for_mariadb(const struct state *s, uint32_t server_id,
                                         const char *text)
{
    while (text[0]) {
        struct gtid first, held;
        uint64_t last;
        if (!gtid_next_cut(&text, &first, &last) || first.server != server_id || last < first.gno ||
            (gtid_set_last(s->executed, first.domain, first.server, &held) &&
             held.gno >= first.gno)) {
            return false;
        }
        uint64_t end = gtid_set_newest(s->executed, first.domain, &held) ? held.gno : 0;
        if (last > end && last - end > TAIL_MAX) {
            return false;
        }
    }
    return true;
}

bool servers_cut_is_plausible(const struct state *s, uint32_t server_id, const char *cut)
{
    if (!servers_status(s, server_id).replaced_by || !s->executed || !state_era(s)) {
        return false;
    }
    return gtid_set_flavour(s->executed) == FLAVOUR_MYSQL
               ? cut_is_plausible_for_mysql(s, server_id, cut)
               : cut_is_plausible_for_mariadb(s, server_id, cut);
}
