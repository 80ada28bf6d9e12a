/* start.c: opens the log and the store, in an order that loses no evidence and no data.
 *
 * 1. The log is read, but not changed.
 * 2. The transactions that the binlog files have beyond the snapshot are saved (storage/salvage.h).
 * 3. Nothing reaches those files before it is in the log. So if they are ahead of it, the log has
 *    lost entries, however intact it looks.
 * 4. A loss is recorded, and the log is made writable (rio_resume).
 * 5. Only then does the store truncate the binlog files. */
#include "raft/cluster_impl.h"

#include "protocol/base/mutation.h"
#include "raft/level.h"

#include "protocol/base/mem.h"
#include "storage/checkpoint.h"

#include <inttypes.h>

[[nodiscard]] static int start_read_state(const struct cluster *c, struct state **state,
                                          struct errmsg *em)
{
    const struct snapshot *s = rio_snapshot(c->rio);
    if (!s) {
        *state = state_new();
        return 0;
    }
    struct cur cur = cur_of(s->data.data, s->data.len);
    int rv = state_decode(&cur, state);
    return rv ? err_set(
                    em, rv,
                    "cannot read the manifest in the snapshot: %s; replace the member (holdfast member replace ID)",
                    err_text(rv))
              : 0;
}

/* Applies the entries after the snapshot, committed or not, and notes who has proposed them. False:
 * an entry is malformed, which is reported when libraft applies it. */
[[nodiscard]] static bool start_replay(struct cluster *c, struct state *state)
{
    const struct wal_found *found = rio_found(c->rio);
    for (size_t i = 0; i < found->n; i++) {
        const struct wal_record *r = &found->records[i];
        struct state_effect effect;
        struct cur body;
        if (r->type != RAFT_COMMAND) {
            continue;
        }
        if (!entry_read(r->data, r->len, &effect.head, &body)) {
            rio_knew_leader(c->rio, effect.head.term, effect.head.node);
        }
        if (r->index > rio_snapshot_index(c->rio)) {
            if (state_apply(state, r->index, r->data, r->len, &effect)) {
                return false;
            }
            entry_events_free(&effect.events);
        }
    }
    return true;
}

[[nodiscard]] static int start_compare_checkpoint(struct cluster *c, const char *data_dir,
                                                  struct errmsg *em)
{
    struct checkpoint cp;
    struct errmsg why;
    LOCAL_STR(path) = mem_printf("%s/binlog/checkpoint", data_dir);
    LOCAL_BUF(bytes, CHECKPOINT_SIZE);
    int rv = env_read_file(c->loop, path, &bytes, &why);
    if (rv && rv != E_NOTFOUND) {
        env_log(c->loop, ENV_WARN, "storage: %s", why.text);
    }
    if (rv || checkpoint_decode(&cp, bytes.data, bytes.len, nullptr) ||
        cp.index <= rio_last_index(c->rio)) {
        return 0;
    }
    rio_note_loss(c->rio, "the checkpoint of the binlog files is ahead of the log");
    /* Without a snapshot, the store would have to give up all of its files. */
    return rio_snapshot(c->rio)
               ? 0
               : err_set(
                     em, E_CORRUPT,
                     "%s: the log and the snapshot that belong to the binlog files are missing; replace the member (holdfast member replace ID)",
                     data_dir);
}

/* `state` is that of the snapshot, and is used up. */
[[nodiscard]] static int start_compare_binlog(struct cluster *c, const char *data_dir,
                                              struct state *state, struct errmsg *em)
{
    struct binlog_end from = state_end(state), end;
    int rv = salvage_save(c->loop, data_dir, &from, &end, em);
    if (start_replay(c, state) && state_holds(state, &end) == HOLDS_NO &&
        !MUTATED(BINLOG_EVIDENCE)) {
        LOCAL_STR(evidence) = mem_printf("the binlog files end at %" PRIu64 "/%s:%" PRIu64
                                         ", which is ahead of the log",
                                         end.era, end.name, end.offset);
        rio_note_loss(c->rio, evidence);
    }
    gtid_set_free(end.gtids);
    if (rv == E_NOSPACE && !rio_damage(c->rio)) {
        /* The log has these transactions too, and only a running node can purge files. */
        env_log(c->loop, ENV_WARN, "storage: %s", em->text);
        return 0;
    }
    return rv;
}

[[nodiscard]] static int start_with_snapshot(struct cluster *c, const char *data_dir,
                                             struct state *state, struct errmsg *em)
{
    struct install files = {.index = rio_snapshot_index(c->rio),
                            .boundary = state->boundary,
                            .size = state->file.size,
                            .files = filelist_ref(state->files)};
    struct store_options options = {.snapshot = &files, .log_end = rio_last_index(c->rio)};
    uint64_t marked;
    /* The process may have ended before all files of a leader's snapshot were in place. */
    int rv = install_marked(c->loop, data_dir, &marked, em);
    if (!rv && marked && marked == files.index) {
        rv = install_resume(c->loop, data_dir, &files, em);
    }
    rv = rv ? rv : start_compare_checkpoint(c, data_dir, em);
    rv = rv ? rv : start_compare_binlog(c, data_dir, state, em);
    rv = rv ? rv : rio_resume(c->rio, em);
    rv = rv ? rv : store_open(c->loop, data_dir, &options, &c->store, em);
    filelist_unref(files.files);
    return rv;
}

int cluster_start_storage(struct cluster *c, const struct cluster_options *o, struct errmsg *em)
{
    struct state *state = nullptr;
    int rv = level_check(c->rio, o->data_dir, c->level, em);
    if (o->first_state) { /* the files of a seeded node do not come from its log */
        rv = rv ? rv : rio_resume(c->rio, em);
        return rv ? rv : store_open(c->loop, o->data_dir, nullptr, &c->store, em);
    }
    rv = rv ? rv : start_read_state(c, &state, em);
    rv = rv ? rv : start_with_snapshot(c, o->data_dir, state, em);
    state_free(state);
    return rv;
}
