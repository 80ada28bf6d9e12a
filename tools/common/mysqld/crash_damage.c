/* crash_damage.c: takes a candidate offline if a crash during DDL has damaged it.
 *
 * The statement is neither skipped nor repeated. Even if the server's binlog has it, its changes to
 * files and to the account tables may not have reached the disk. */
#include "tools/common/mysqld/crash_damage.h"

#include "protocol/base/mem.h"
#include "tools/common/mysqld/channel_repair.h"
#include "tools/common/mysqld/errant.h"
#include "tools/common/mysqld/read_only.h"
#include "tools/common/mysqld/strict_gtids.h"
#include "tools/common/procedure/known_servers.h"

#include <string.h>

static bool crash_damage_is_watched(struct run *r, const struct server *s)
{
    struct known_server k = known_server_find(r, s->server_id);
    struct policy policy = run_policy(r);
    return k.candidate && !(k.unfinished & UNFINISHED_BUILD) &&
           decide_damage_watch(&policy, k.status, s->dialect.has_atomic_ddl);
}

bool crash_damage_is_possible(struct run *r, const struct server *s)
{
    return known_server_find(r, s->server_id).status.data == DATA_CRASHED &&
           crash_damage_is_watched(r, s);
}

/* Returns the evidence; NULL: there is none. The leader repairs a relay log, and passes a local
 * statement such as FLUSH. */
static const char *crash_damage_find(struct run *r, struct server *s)
{
    LOCAL_GTIDS(own) = gtid_lacking(s->has, r->held, NULL);
    bool has_errant = s->dialect.has_gtid_domains && strict_gtids_end_with_errant(r, s);
    if (s->apply_failed && !channel_is_unreadable(s) &&
        !(has_errant && strict_gtids_have_stopped(s))) {
        return s->stop_error;
    }
    const char *table =
        !crash_damage_is_possible(r, s)
            ? ""
            : server_scan_catalog(
                  r, s,
                  "SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME, ': ', TABLE_COMMENT) FROM information_schema.TABLES "
                  "WHERE ENGINE IS NULL AND TABLE_TYPE <> 'VIEW' AND LOCATE('.par', TABLE_COMMENT) LIMIT 1");
    if (table[0]) {
        return table;
    }
    return has_errant && crash_damage_is_possible(r, s) &&
                   errant_classify(r, s, own, NULL, NULL) != ERRANT_HARMLESS
               ? "its binlog ends with an errant transaction, as after the recovery of interrupted DDL"
               : NULL;
}

void crash_damage_contain(struct run *r, struct server *s)
{
    if (s->dialect.has_atomic_ddl || strcmp(run_status(r, STATUS_durability), "cluster") != 0 ||
        !run_read_cluster(r) || !crash_damage_is_watched(r, s)) {
        return;
    }
    bool is_refused = refusal_is_for_damage(known_server_find(r, s->server_id).refusal);
    if ((is_refused && read_only_is_closed(r, s)) || !crash_damage_find(r, s) ||
        !server_claim(r, s, false)) {
        return;
    }
    const char *evidence = server_look(r, s) ? crash_damage_find(r, s) : NULL;
    /* The cluster rejects the refusal of a server that is being promoted. */
    if (evidence) {
        LOCAL_STR(refusal) = mem_printf(REFUSAL_DAMAGED "a crash damaged it: %.250s", evidence);
        known_server_alter_text(r, s->server_id, "REFUSED", refusal);
        run_say(r, "Take %s offline: %s", s->name, refusal);
        read_only_close(r, s);
        read_only_end_clients(r, s);
    }
    server_close(s); /* ends the claim, also after a failure */
}
