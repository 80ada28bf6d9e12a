/* previous.c: speaks to nodes of version 0.3; see previous.h. */
#include "tools/common/procedure/previous.h"

#include "protocol/admin/previous.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { ER_PARSE_ERROR = 1064 };

bool previous_check_level(struct run *r)
{
    const char *level = rows_find(&r->status, "", STATUS_NAMES[STATUS_feature_level]);
    if (level && !strcmp(level, "1")) {
        run_fail(
            r, ERROR_not_upgraded,
            "the cluster is still at the feature level of Holdfast 0.2. Upgrade all nodes to 0.3 first, and use the holdfast command of 0.3 until then");
    }
    return run_ok(r);
}

bool previous_read_marks(const struct result *rows, size_t row, struct known_server *k)
{
    const char *packed = rows_optional(rows, row, SERVER_Unfinished);
    if (packed) {
        previous_unpack((uint32_t)strtoul(packed, NULL, 10), &k->unfinished, &k->channel,
                        &k->demotion_pending);
    }
    return packed;
}

/* The node that has answered SHOW SERVERS need not be the leader, so only trying tells. */
bool previous_store_marks(struct run *r, struct attempt attempt, const struct known_server *k)
{
    if (r->failure.number == ER_PARSE_ERROR && run_recover(r, attempt, NULL)) {
        known_server_alter(r, k->server_id, "SET unfinished = %" PRIu32,
                           previous_pack(k->unfinished, k->channel, k->demotion_pending));
    }
    return run_ok(r);
}

void previous_list_local_servers(struct run *r, struct attempt attempt)
{
    if (r->failure.number == ER_PARSE_ERROR && run_recover(r, attempt, NULL)) {
        run_sql(r, "SHOW LOCAL SERVERS");
    }
}

bool previous_may_run(struct run *r)
{
    enum { LEVEL_WITH_CODES = 3 };
    const char *level = rows_find(&r->status, "", STATUS_NAMES[STATUS_feature_level]);
    return !level || strtoul(level, NULL, 10) < LEVEL_WITH_CODES;
}

bool previous_lacks_check(struct run *r, enum check_id check)
{
    bool is_new = CHECK_ROWS[check].dangers & DANGER_CLIENTS || check == CHECK_backups ||
                  check == CHECK_package_scripts;
    return is_new && previous_may_run(r);
}

struct finding_text previous_sentence(struct run *r, uint32_t server_id, enum check_id check,
                                      const struct check_findings *found)
{
    struct known_server k = known_server_find(r, server_id);
    return check_findings_text(found, CHECK_ROWS[check].name, k.address);
}

struct finding previous_read_finding(const struct row_reader *row)
{
    return finding_of_text(FOUND_text, row_text(row, CONDITION_Text));
}

bool previous_has_external_backup(struct run *r, const char *name)
{
    return run_sql(r, "SHOW ARCHIVE BACKUPS") && rows_find(&r->rows, "", name);
}
