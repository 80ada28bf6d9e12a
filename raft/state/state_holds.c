/* state_holds.c: does the replicated state include the transactions up to a binlog position? See
 * state.h. */
#include "raft/state/state.h"

#include <string.h>

struct binlog_end state_end(const struct state *s)
{
    struct binlog_end end = {.era = 0};
    if (state_file(s)) {
        end = (struct binlog_end){.era = s->file.era, .offset = s->boundary, .gtids = s->executed};
        memcpy(end.name, s->file.name, sizeof end.name);
    }
    return end;
}

enum state_holds state_holds(const struct state *s, const struct binlog_end *end)
{
    struct filelist_file file;
    size_t at;
    if (end->era <= s->era_floor) {
        return end->era ? HOLDS_UNKNOWN : HOLDS_YES;
    }
    if (!state_file(s)) {
        return HOLDS_NO;
    }
    bool has_gtids = end->gtids && s->executed && !gtid_set_is_empty(end->gtids) &&
                     gtid_set_flavour(end->gtids) == gtid_set_flavour(s->executed);
    if (filelist_find(s->files, end->era, end->name, &at)) {
        filelist_get(s->files, at, &file);
        if (end->offset <= (at + 1 == filelist_count(s->files) ? s->boundary : file.size)) {
            return HOLDS_YES;
        }
    }
    /* The transactions may have come again from another source, in a later era. */
    if (has_gtids && s->file.era > end->era && gtid_set_subset(end->gtids, s->executed)) {
        return HOLDS_YES;
    }
    filelist_get(s->files, 0, &file);
    if (store_compare_names(end->era, end->name, file.era, file.name) >= 0) {
        return HOLDS_NO;
    }
    /* The file was purged. It was complete if its era went on. */
    return file.era == end->era ? HOLDS_YES : has_gtids ? HOLDS_NO : HOLDS_UNKNOWN;
}
