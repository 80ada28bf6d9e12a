/* sql_purge.c: PURGE BINARY LOGS: removes the oldest binlog files of all nodes.
 *
 * Happy path: TO names the oldest file that stays. If several eras have a file of this name, the
 * newest one is meant, unless ERA says otherwise. For BEFORE, the storage thread searches for the
 * oldest file that stays, by the times in the files. Then the other members are asked what their
 * replicas need. The purge is a change of the replicated state, so every node does it.
 *
 * Files that replicas still need stay, with a warning, as in MySQL. With FORCE the members are not
 * asked, and such files are removed, too. DRY RUN only lists what would happen.
 *
 * Failure modes: an unknown file is error 1373, an invalid time is error 1292. A member that cannot
 * be asked causes a warning (node/retention/retention.c). When the node closes, running
 * statements get a reply. */
#include "node/retention/handlers.h"
#include "node/retention/retention.h"
#include "node/retention/retention_impl.h"

#include "protocol/base/mem.h"
#include "storage/filelist.h"

#include <string.h>

/* error numbers of MySQL */
constexpr int WARN_PURGE_LOG_IN_USE = 1867;
constexpr int UNKNOWN_TARGET_BINLOG = 1373;

struct purge_asked {
    bool force, dry_run;
    uint64_t era; /* era and name of the oldest file that stays; name "": there are no files */
    char name[FILE_NAME_SIZE];
};

/* A PURGE statement that waits for the search in the files, or for the reports of the members. */
struct purge_find {
    struct purge_find *next; /* list in struct control */
    struct control *control;
    struct sql_request *request; /* NULL: the node is closing and has replied */
    struct store_age_search older;
    struct purge_asked asked;
};

/* Always returns false. */
static bool reply_unknown_file(struct reply *reply, const char *name)
{
    return reply_error(reply, UNKNOWN_TARGET_BINLOG, "HY000",
                       "Target log '%.200s' not found in binlog index", name);
}

static void warn_kept_files(struct reply *reply, const struct purge_plan *plan)
{
    if (plan->n < plan->wanted) {
        reply_note(
            reply, "Warning", plan->n > plan->first ? WARN_PURGE_LOG_IN_USE : ERROR_nothing_purged,
            "file %s was not purged because %s; purged %zu of %zu files%s", plan->file, plan->why,
            plan->n - plan->first, plan->wanted - plan->first,
            plan->ends_soon ? ""
            : plan->is_unarchived
                ? ". PURGE ... FORCE (holdfast log purge --force) leaves a gap in the archive"
                : ". PURGE ... FORCE (holdfast log purge --force) purges all of them");
    }
}

/* ---- the purge ---- */

static bool build_purge(struct control *control, const void *what, struct reply *reply,
                        struct buf *entry)
{
    const struct purge_asked *asked = what;
    const struct state *state = cluster_state(control->cluster);
    struct purge_plan plan;
    size_t at;
    if (!filelist_find(state->files, asked->era, asked->name, &at)) {
        return reply_unknown_file(reply, asked->name);
    }
    purge_plan(control, at, asked->force ? PURGE_FORCED : PURGE_USUAL, &plan);
    reply_ok(reply);
    warn_kept_files(reply, &plan);
    if (plan.n == plan.first) {
        return false;
    }
    purge_entry(state, plan.n, entry);
    return true;
}

static void reply_plan(const struct control *control, const struct purge_asked *asked,
                       struct reply *reply)
{
    const struct state *state = cluster_state(control->cluster);
    struct filelist_walk w;
    struct purge_plan plan;
    size_t at = 0;
    if (asked->name[0] && !filelist_find(state->files, asked->era, asked->name, &at)) {
        reply_unknown_file(reply, asked->name);
        return;
    }
    purge_plan(control, at, asked->force ? PURGE_FORCED : PURGE_USUAL, &plan);
    struct table *table = table_of("#Era Log_name #File_size Fate");
    filelist_walk_begin(&w, state->files, plan.first);
    for (size_t i = plan.first; i < at && filelist_walk_next(&w); i++) {
        TABLE_ROW(table, w.file.era, w.file.name, w.file.size,
                  w.file.at < plan.n    ? "purged"
                  : w.file.at == plan.n ? plan.why
                                        : "stays, because an older file stays");
    }
    reply_rows(reply, table);
    warn_kept_files(reply, &plan);
}

/* ---- before the purge ---- */

/* Frees `find`. If the reply was not left to another function, sends it first. */
static void end_find(struct purge_find *find)
{
    MEM_UNLINK(find->control->retention->purges, find);
    if (find->request) {
        control_reply(find->request);
    }
    mem_free(find);
}

/* The oldest file that stays is known, and the members have reported if they were asked. Lists the
 * files and replies, or begins the purge, which replies later. */
static void purge_members_reported(void *arg)
{
    struct purge_find *find = arg;
    struct sql_request *request = find->request;
    if (request && find->asked.dry_run) {
        reply_plan(find->control, &find->asked, &request->reply);
    } else if (request && !find->asked.name[0]) { /* there are no files */
        reply_ok(&request->reply);
    } else if (request) {
        find->request = nullptr;
        control_change(find->control, request, build_purge, &find->asked, sizeof find->asked);
    }
    end_find(find);
}

static void ask_members(struct purge_find *find)
{
    if (find->asked.force || !find->asked.name[0]) {
        purge_members_reported(find);
    } else {
        cluster_poll(find->control->cluster, purge_members_reported, find);
    }
}

static void purge_search_done(void *arg)
{
    struct purge_find *find = arg;
    if (!find->request) {
        end_find(find);
        return;
    }
    if (find->older.more) {
        store_find_older(cluster_store(find->control->cluster), &find->older, purge_search_done,
                         find);
        return;
    }
    if (find->older.em.text[0]) {
        reply_fail(&find->request->reply, ERROR_binlog_unreadable,
                   "cannot determine which files are older: %s", find->older.em.text);
        end_find(find);
        return;
    }
    find->asked.era = find->older.era;
    memcpy(find->asked.name, find->older.name, sizeof find->asked.name);
    ask_members(find);
}

static struct purge_find *begin_purge(struct sql_call *call, const struct purge_asked *asked)
{
    struct purge_find *find = MEM_NEW(struct purge_find, .next = call->control->retention->purges,
                                      .control = call->control, .request = call->request,
                                      .asked = *asked);
    call->control->retention->purges = find;
    call->later = true;
    return find;
}

void sql_purge_stop(struct control *control)
{
    /* purge_search_done() or purge_members_reported() will still be called, and will free `find` */
    while (control->retention->purges) {
        struct purge_find *find = control->retention->purges;
        struct sql_request *request = find->request;
        control->retention->purges = find->next;
        find->request = nullptr;
        control_reply_closing(request, false);
    }
}

static void read_purge_time(struct sql_call *call, uint32_t *time)
{
    struct sql_value value;
    if (sql_expr(call, &value) && !(value.text && sql_read_time(value.text, time))) {
        sql_error(call, 1292, "22007", "Incorrect datetime value: '%.64s'",
                  value.text ? value.text : "NULL");
    }
    sql_value_free(&value);
}

/* ---- the statement ---- */

void sql_purge_logs(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct purge_asked asked = {.force = false};
    uint32_t time = 0;
    size_t at;
    uint64_t era = 0;
    const char *to = nullptr;
    if (sql_take_word(call, "ERA")) {
        sql_read_number(call, &era);
    }
    if (era ? sql_need_word(call, "TO") : sql_take_word(call, "TO")) {
        to = sql_take_public(call);
    } else if (sql_need_word(call, "BEFORE")) {
        read_purge_time(call, &time);
    }
    asked.force = !call->failed && sql_take_word(call, "FORCE");
    asked.dry_run = !call->failed && sql_take_word(call, "DRY") && sql_need_word(call, "RUN");
    if (!sql_expect_end(call)) {
        return;
    }
    if (!to) {
        struct purge_find *find = begin_purge(call, &asked);
        find->older.time = time;
        store_find_older(cluster_store(call->control->cluster), &find->older, purge_search_done,
                         find);
        return;
    }
    if (strlen(to) >= sizeof asked.name || !filelist_find(state->files, era, to, &at)) {
        reply_unknown_file(call->reply, to);
        return;
    }
    struct filelist_file file;
    filelist_get(state->files, at, &file);
    asked.era = file.era;
    memcpy(asked.name, file.name, sizeof asked.name);
    ask_members(begin_purge(call, &asked));
}
