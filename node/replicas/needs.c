/* needs.c: finds the binlog file from which a replica would continue. */
#include "node/replicas/needs.h"

#include "raft/state/settings.h"

/* the time in which a dump counts as being where it began */
constexpr struct duration NEW_DUMP_TIME = SECONDS(10);

size_t replica_go_back(const struct filelist *files, size_t at, uint64_t position, uint64_t margin)
{
    uint64_t after = filelist_bytes_from(files, at);
    size_t low = 0;
    while (low < at) { /* the result is between `low` and `at` */
        size_t middle = at - (at - low) / 2;
        if (filelist_bytes_from(files, middle) - after + position >= margin) {
            low = middle;
        } else {
            at = middle - 1;
        }
    }
    return at;
}

bool replica_needs(const struct control *control, const struct serve_replica *r,
                   struct wall_time wall, struct filelist_file *file)
{
    const struct state *state = cluster_state(control->cluster);
    const struct user_account *account = state_user(state, r->user, r->account_host);
    size_t at, first, oldest = filelist_after_gap(state->files);
    if (!account || !account->hold.id || r->waits || !r->era ||
        !filelist_find(state->files, r->era, r->file, &at)) {
        return false;
    }
    at = replica_go_back(state->files, at, r->position,
                         setting_number(state, SETTING_ID_replica_margin));
    if (time_lt(wall, time_add(r->since_wall, NEW_DUMP_TIME)) && r->first_era &&
        filelist_find(state->files, r->first_era, r->first_file, &first) && first < at) {
        at = first;
    }
    filelist_get(state->files, at > oldest ? at : oldest, file);
    return true;
}
