/* push_node.c: the statements with which `holdfast archive push` talks to its node. The node's side
 * is node/retention/sql_archive.c. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/admin/errors.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/quote.h"

#include <inttypes.h>
#include <stdio.h>

/* clang-format off */
#define MSG_ONLY_ONE_FILE \
    "the node cannot describe the files of so large a GTID set. Restart it with the current version of holdfastd"
/* clang-format on */

constexpr int STATEMENT_MAX = 4096;

#define READ_TEXT(in, column, to) snprintf(to, sizeof to, "%s", row_text(in, column))

int push_query(struct push *p, const char *sql, struct result *rows)
{
    LOCAL_RESULT(unused);
    int outcome = node_try(p->node, sql, rows ? rows : &unused);
    if (!outcome) {
        return 0;
    }
    /* A node that is behind has to leave the work to another member. */
    unsigned number = p->node->error_number;
    bool passes = outcome == OUTCOME_UNREACHABLE || number == ERROR_step_refused ||
                  (error_passes(number) && number != ERROR_no_majority);
    return err_set(&p->em, passes ? E_AGAIN : E_PEER, "%.900s", p->node->error);
}

struct archive_name row_file(struct row_cursor *in, enum answer_column era, enum answer_column file)
{
    struct archive_name name = {.era = row_number(in, era)};
    READ_TEXT(in, file, name.file);
    return name;
}

int push_report(struct push *p)
{
    LOCAL_RESULT(rows);
    LOCAL_BUF(sql, STATEMENT_MAX);
    buf_printf(&sql, "REPORT ARCHIVE %" PRIu64 " %" PRIu64 " '%s'", p->epoch, p->node_id,
               UPLOADER_STATE_NAMES[p->state]);
    sql_literal(&sql, " ", p->error);
    int rv = push_query(p, buf_cstr(&sql), &rows);
    p->reported_at = clock_seconds();
    if (rv) {
        return p->node->has_invalid_answer ? E_VERSION : E_AGAIN;
    }
    struct row_cursor in = {.rows = &rows};
    struct orders o = {.epoch = row_number(&in, ORDER_Epoch),
                       .running = row_is_yes(&in, ORDER_Running),
                       .chosen = row_is_yes(&in, ORDER_Chosen),
                       .has_work = row_is_yes(&in, ORDER_Has_work),
                       .next = row_file(&in, ORDER_Next_era, ORDER_Next_file),
                       .untimed = row_file(&in, ORDER_Untimed_era, ORDER_Untimed_file),
                       .interval = row_number(&in, ORDER_Interval),
                       .rate = row_number(&in, ORDER_Rate),
                       .expire = row_number(&in, ORDER_Expire),
                       .trial = row_number(&in, ORDER_Trial),
                       .trial_step = row_byte(&in, ORDER_Trial_step)};
    if (in.bad) {
        return E_VERSION;
    }
    READ_TEXT(&in, ORDER_Expired, o.expired);
    READ_TEXT(&in, ORDER_Url, o.place.url);
    READ_TEXT(&in, ORDER_Cluster, o.place.cluster);
    READ_TEXT(&in, ORDER_Credentials_file, o.place.credentials_file);
    READ_TEXT(&in, ORDER_Ca_file, o.place.ca_file);
    READ_TEXT(&in, ORDER_Key_file, o.place.key_file);
    READ_TEXT(&in, ORDER_Trial_url, o.trial_place.url);
    READ_TEXT(&in, ORDER_Trial_cluster, o.trial_place.cluster);
    READ_TEXT(&in, ORDER_Trial_credentials_file, o.trial_place.credentials_file);
    READ_TEXT(&in, ORDER_Trial_ca_file, o.trial_place.ca_file);
    READ_TEXT(&in, ORDER_Trial_key_file, o.trial_place.key_file);
    READ_TEXT(&in, ORDER_Backup_to_check, o.to_check.text);
    READ_TEXT(&in, ORDER_Backup_to_delete, o.to_delete.text);
    READ_TEXT(&in, ORDER_Key_id, o.place.key_id);
    READ_TEXT(&in, ORDER_Key_links, o.place.key_links);
    memcpy(o.trial_place.key_links, o.place.key_links, sizeof o.place.key_links);
    p->orders = o;
    return 0;
}

int push_record(struct push *p, const char *verb, const struct archive_name *name, uint64_t offset,
                uint32_t time)
{
    LOCAL_BUF(sql, STATEMENT_MAX);
    buf_printf(&sql, "ALTER ARCHIVE %" PRIu64 " %s %" PRIu64, p->epoch, verb, name->era);
    sql_literal(&sql, " ", name->file);
    buf_printf(&sql, " OFFSET %" PRIu64 " TIME %" PRIu32, offset, time);
    return push_query(p, buf_cstr(&sql), nullptr);
}

int push_list_files(struct push *p, const char *which, const struct archive_name *from,
                    struct result *rows)
{
    LOCAL_BUF(sql, STATEMENT_MAX);
    buf_printf(&sql, "SHOW ARCHIVE FILES %s", from ? "FROM" : which);
    if (from) {
        buf_printf(&sql, " %" PRIu64, from->era);
        sql_literal(&sql, " ", from->file);
    }
    int rv = push_query(p, buf_cstr(&sql), rows);
    /* Each caller continues with the last row, so it would get the same answer for ever. */
    if (!rv && rows->nrows == 1 && value_is_yes(rows_text(rows, 0, ARCHIVE_FILE_Closed))) {
        return err_set(&p->em, E_PEER, MSG_ONLY_ONE_FILE);
    }
    return rv;
}
