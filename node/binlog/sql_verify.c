/* sql_verify.c: CHECK REPLICATION SOURCE, RELEASE REPLICATION SOURCE and CHECK BINARY LOGS. The
 * first two send statements to the source, and reply to the client when the source has
 * answered. */
#include "node/binlog/handlers.h"
#include "node/binlog/log_checks.h"
#include "node/monitor/monitor.h"
#include "storage/filelist.h"
#include "storage/verify.h"

#include "protocol/base/mem.h"

#include <stdio.h>
#include <string.h>

static struct table *checks_table(const struct setting_checks *checks)
{
    struct table *table = table_for(ANSWER_SOURCE_CHECK);
    for (size_t i = 0; i < checks->n; i++) {
        const struct check_result *c = &checks->results[i];
        TABLE_ROW(table, c->name, check_grade_text(c->state), c->value, c->wanted, c->statement,
                  c->where, CHECK_ROWS[c->id].why);
    }
    return table;
}

static void source_answered(void *arg, const struct monitor_answer *answer)
{
    struct sql_request *request = arg;
    bool checks = request->statement->row->run == sql_check_source;
    if (answer->error) {
        reply_fail(&request->reply, ERROR_server_error,
                   checks ? "cannot check the source: %s"
                          : "cannot disable semi-sync on the source: %s",
                   answer->error);
    } else if (checks) {
        reply_rows(&request->reply, checks_table(answer->checks));
    } else {
        reply_ok(&request->reply);
    }
    control_reply(request);
}

/* Only the leader is connected to the source. */
static void ask_source(struct sql_call *call, enum monitor_question question)
{
    const struct control *control = call->control;
    const struct state *state = cluster_state(control->cluster);
    if (!cluster_leading(control->cluster)) {
        sql_fail(call, ERROR_no_leader, "node %llu is not the leader; node %llu is",
                 (unsigned long long)cluster_id(control->cluster),
                 (unsigned long long)cluster_leader(control->cluster));
    } else if (!state->has_source || !state->source.host[0]) {
        sql_error(call, 1200, "HY000",
                  "no source is set. To protect one: holdfast source protect HOST --db-user USER");
    } else {
        call->later = true;
        monitor_ask(control->monitor, question, source_answered, call->request);
    }
}

void sql_check_source(struct sql_call *call)
{
    ask_source(call, MONITOR_CHECK);
}

void sql_release_source(struct sql_call *call)
{
    ask_source(call, MONITOR_SEMI_SYNC_OFF);
}

/* ---- the binlog files ---- */

/* CHECK BINARY LOGS reads the binlog files of this node and reports whether they are intact.
 *
 * Happy path: storage first writes everything that raft has applied (store_drain). Then a separate
 * thread reads the files, at a limited rate that leaves the disk to others. The reply comes when
 * all files are read. A file is "sound", "damaged", "index damaged" (the index is rebuilt when a
 * replica needs it), "index rebuilt" (with REBUILD) or "unreadable".
 *
 * Failure modes: there is only one run at a time; a second one is refused. When the node ends, the
 * run is stopped. */

/* MiB per second: the default, and the maximum */
constexpr int VERIFY_RATE = 256;
constexpr int VERIFY_RATE_MAX = 1 << 20;

struct log_checks {
    struct verify_run *running; /* there is at most one at a time */
};

struct log_checks *log_checks_new(void)
{
    return mem_new(sizeof(struct log_checks));
}

struct verify_run {
    struct control *control;
    struct sql_request *request; /* NULL: stopped while storage was still writing */
    struct verify *verify;       /* NULL while storage is still writing */
    struct table *table;
    struct verify_file *files;
    size_t n;
    uint64_t rate; /* MiB per second; 0: no limit */
    bool rebuild;  /* damaged indexes are rebuilt */
};

static void free_verify_run(struct verify_run *run)
{
    for (size_t i = 0; i < run->n; i++) {
        mem_free((char *)run->files[i].name);
    }
    mem_free(run->files);
    table_free(run->table);
    mem_free(run);
}

static void file_verified(void *owner, const struct verify_result *result)
{
    static const enum file_status statuses[] = {[VERIFY_SOUND] = FILE_IS_SOUND,
                                                [VERIFY_DAMAGED] = FILE_IS_DAMAGED,
                                                [VERIFY_INDEX_DAMAGED] = FILE_INDEX_IS_DAMAGED,
                                                [VERIFY_INDEX_MADE] = FILE_INDEX_IS_REBUILT,
                                                [VERIFY_UNREADABLE] = FILE_IS_UNREADABLE};
    struct verify_run *run = owner;
    const struct filelist *files = cluster_state(run->control->cluster)->files;
    size_t at;
    struct store *store = cluster_store(run->control->cluster);
    /* If the file was purged while it was being read, an error means nothing. */
    bool purged = !filelist_find_local(files, result->file->era, result->file->name, &at);
    if (result->verdict == VERIFY_DAMAGED && !purged) {
        store_note_damage(store, result->file->era, result->file->name, result->text);
    } else if (result->verdict != VERIFY_UNREADABLE) {
        store_drop_damage(store, result->file->era, result->file->name);
    }
    TABLE_ROW(run->table, result->file->name, result->file->era, result->file->size, result->events,
              FILE_STATUS_NAMES[purged ? FILE_IS_SOUND : statuses[result->verdict]],
              purged ? "the file was purged meanwhile" : result->text);
}

static void finish_verify(struct verify_run *run)
{
    struct sql_request *request = run->request;
    run->control->log_checks->running = nullptr;
    free_verify_run(run);
    control_reply(request);
}

static void all_verified(void *owner)
{
    struct verify_run *run = owner;
    reply_rows(&run->request->reply, run->table);
    run->table = nullptr;
    finish_verify(run);
}

static const struct verify_handler handler = {.result = file_verified, .done = all_verified};

static void storage_drained(void *arg)
{
    struct verify_run *run = arg;
    struct errmsg em = {""};
    if (!run->request) {
        free_verify_run(run);
        return;
    }
    struct store *store = cluster_store(run->control->cluster);
    if (verify_begin(run->control->loop, store, run->files, run->n, run->rate << 20, run->rebuild,
                     &handler, run, &run->verify, &em)) {
        reply_fail(&run->request->reply, ERROR_binlog_unreadable, "%s", em.text);
        finish_verify(run);
    }
}

void sql_verify_stop(struct control *control)
{
    struct verify_run *run = control->log_checks->running;
    if (!run) {
        return;
    }
    struct sql_request *request = run->request;
    control->log_checks->running = nullptr;
    run->request = nullptr;
    if (run->verify) {
        verify_stop(run->verify);
        free_verify_run(run);
    } /* otherwise storage_drained() will still be called, and will free the run */
    control_reply_closing(request, false);
}

/* Collects the files from `from` to `to` (NULL: no limit) of the era `id` (0: the newest). If none
 * of the three is given, collects all files of all eras. False: there is no such file. */
static bool choose_files(struct verify_run *run, const struct state *state, uint64_t id,
                         const char *from, const char *to)
{
    bool all = !id && !from && !to;
    uint64_t era = id ? id : state_era(state) ? state_era(state)->id : 0;
    bool begun = !from, ended = false, found = !to;
    struct filelist_walk w;
    filelist_walk_begin(&w, state->files, filelist_first_local(state->files));
    while (!ended && filelist_walk_next(&w)) {
        const struct filelist_file *f = &w.file;
        bool last = f->at + 1 == filelist_count(state->files), in_era = all || f->era == era;
        begun = begun || (in_era && strcmp(f->name, from) == 0);
        ended = to && in_era && strcmp(f->name, to) == 0;
        found = found || ended;
        if (begun && in_era) {
            run->files = mem_grow(run->files, run->n + 1, sizeof *run->files);
            run->files[run->n++] = (struct verify_file){.era = f->era,
                                                        .name = mem_str(f->name),
                                                        .size = last ? state->boundary : f->size,
                                                        .sealed = !last,
                                                        .sum = last ? 0 : f->sum};
        }
    }
    return begun && found;
}

void sql_check_logs(struct sql_call *call)
{
    struct control *control = call->control;
    uint64_t era = 0, rate = VERIFY_RATE;
    if (sql_take_word(call, "ERA")) {
        sql_read_number(call, &era);
    }
    const char *from = sql_take_word(call, "FROM") ? sql_take_string(call) : nullptr;
    const char *to = sql_take_word(call, "TO") ? sql_take_string(call) : nullptr;
    if (sql_take_word(call, "RATE")) {
        sql_read_number(call, &rate);
    }
    bool rebuild = sql_take_word(call, "REBUILD");
    if (!sql_expect_end(call)) {
        return;
    }
    if (control->log_checks->running) {
        sql_fail(call, ERROR_already_running, "the binary logs are already being checked");
        return;
    }
    struct verify_run *run =
        MEM_NEW(struct verify_run, .control = control, .request = call->request,
                .rate = rate < VERIFY_RATE_MAX ? rate : VERIFY_RATE_MAX, .rebuild = rebuild);
    if (!choose_files(run, cluster_state(control->cluster), era, from, to)) {
        free_verify_run(run);
        sql_error(call, 1220, "HY000", "there is no binary log '%.255s' to check", to ? to : from);
        return;
    }
    run->table = table_for(ANSWER_FILE_CHECK);
    control->log_checks->running = run;
    call->later = true;
    store_drain(cluster_store(control->cluster), storage_drained, run);
}
