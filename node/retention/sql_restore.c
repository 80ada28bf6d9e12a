/* sql_restore.c: SHOW BINLOG RESTORE 'gtids': where `holdfast restore` begins to read the log for a
 * backup with those GTIDs. It runs on a worker, and looks only at the list of files.
 *
 * The result is the file that has the backup's last transaction, so that the restore sees how old
 * the backup is. If that file is gone, it is the next one. There is no row if the backup is missing
 * transactions that are older than all files. */
#include "node/retention/handlers.h"

#include "storage/filelist.h"
#include "storage/search.h"

#include <stdio.h>

[[nodiscard]] static int find_first_file(const struct filelist *files, struct gtid_set *backup,
                                         size_t *at, struct gtid_set **before, struct errmsg *em)
{
    struct filelist_file earlier;
    int rv = filelist_search(files, filelist_count(files), iterator_has_all_before, backup, at, em);
    rv = rv ? rv : filelist_before(files, *at, before, em);
    while (!rv && *at > 0 && *before && gtid_set_subset(backup, *before)) {
        filelist_get(files, *at - 1, &earlier);
        if (earlier.place == FILE_LOST) {
            break;
        }
        gtid_set_free(*before);
        *before = nullptr;
        rv = filelist_before(files, --*at, before, em);
    }
    return rv;
}

static void put_first_file(struct table *table, const struct filelist *files, size_t at,
                           struct gtid_set *before)
{
    LOCAL_BUF(text, ENTRY_MAX);
    struct filelist_file first;
    struct filelist_walk w;
    char gap[FILELIST_NAME_SIZE + 24] = "";
    filelist_get(files, at, &first);
    filelist_walk_begin(&w, files, at);
    while (!gap[0] && filelist_walk_next(&w) && w.file.place != FILE_LOCAL) {
        if (w.file.place == FILE_LOST) {
            snprintf(gap, sizeof gap, "%llu/%s", (unsigned long long)w.file.era, w.file.name);
        }
    }
    if (before) {
        gtid_set_free(gtid_unlogged_take(before));
        gtid_set_print(before, &text);
    }
    TABLE_ROW(table, first.era, first.name, buf_cstr(&text), gap);
}

void sql_show_restore(struct sql_call *call)
{
    struct store_sub *sub = call->session->files;
    struct search_place end;
    struct errmsg em = {""};
    const char *text = sql_take_string(call);
    if (!sql_expect_end(call) || (sub && !sql_ask(call, SQL_CURRENT))) {
        return;
    }
    LOCAL_GTIDS(backup) = gtid_set_new(sql_is_mariadb(call) ? FLAVOUR_MARIADB : FLAVOUR_MYSQL);
    LOCAL_GTIDS(before) = nullptr;
    size_t at = 0;
    int rv = gtid_set_parse(backup, text, strlen(text), &em);
    if (!rv) {
        rv = !sub || search_end(sub, &end, nullptr)
                 ? E_NOTFOUND
                 : find_first_file(sub->fileset->files, backup, &at, &before, &em);
    }
    if (rv && rv != E_NOTFOUND) {
        sql_fail(call, ERROR_binlog_unreadable, "%s", em.text);
        return;
    }
    struct table *table = table_for(ANSWER_RESTORE);
    if (!rv) {
        put_first_file(table, sub->fileset->files, at, before);
    }
    reply_rows(call->reply, table);
}
