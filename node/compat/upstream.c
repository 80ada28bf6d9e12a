/* upstream.c: chooses the next era to send to another cluster that follows this node.
 *
 * A cluster without files begins in the oldest era, unless its `start` (upstream.h) says otherwise.
 * A cluster that has a part of an era reads this era to its end, and then the next one that brought
 * new transactions. If two eras came from the same source, the one that contains the cluster's
 * newest file is chosen.
 *
 * If the cluster has sent nothing, or has files from an unknown source, it reads the newest era.
 * The follow rule of that cluster then decides whether this history fits its own. */
#include "node/compat/upstream.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Finds the first file of eras[i]. *at is its number in the list of files. False: the era has no
 * files. */
[[nodiscard]] static bool first_file_of_era(const struct state *state, size_t i, size_t *at)
{
    struct filelist_file file;
    uint64_t id = state->eras[i].id;
    if (!filelist_after_era(state->files, id - 1, at)) {
        return false;
    }
    filelist_get(state->files, *at, &file);
    return file.era == id;
}

/* Does the set `start` contain everything in `before`? For MySQL this is a comparison of sets. For
 * MariaDB `start` is a position, so the newest GTIDs of each domain are compared. */
static bool contains_all_before(const struct gtid_set *before, const struct gtid_set *start)
{
    struct gtid pair, newest;
    size_t at = 0;
    if (gtid_set_flavour(start) == FLAVOUR_MYSQL) {
        return gtid_set_subset(before, start);
    }
    while (gtid_set_next(before, &at, &pair, nullptr)) {
        if (!gtid_set_newest(start, pair.domain, &newest) || newest.gno < pair.gno) {
            return false;
        }
    }
    return true;
}

/* Returns the newest era such that the GTID set `start` contains all transactions before that era.
 * A cluster that begins there misses nothing. If no era is like that, returns the oldest one. */
static size_t era_for_gtids(const struct state *state, const struct gtid_set *start)
{
    for (size_t i = state->n_eras; i > 1; i--) {
        LOCAL_GTIDS(before) = nullptr;
        size_t at;
        bool it = first_file_of_era(state, i - 1, &at) &&
                  !filelist_before(state->files, at, &before, nullptr) && before &&
                  contains_all_before(before, start);
        if (it) {
            return i - 1;
        }
    }
    return 0;
}

/* Returns the first era for a cluster that has no files. */
static size_t first_era_for_start(const struct state *state, const char *start)
{
    size_t i = state->n_eras - 1; /* "now", or the name of a file in the newest era */
    if (!start || !start[0] || !strcmp(start, "oldest")) {
        return 0;
    }
    LOCAL_GTIDS(set) = gtid_set_new(state->executed ? gtid_set_flavour(state->executed)
                                                    : FLAVOUR_MYSQL);
    if (!gtid_set_parse(set, start, strlen(start), nullptr) && !gtid_set_is_empty(set)) {
        i = era_for_gtids(state, set);
    }
    return i;
}

[[nodiscard]] static bool split_position(const char *at, char *name, size_t size,
                                         uint64_t *position)
{
    const char *colon = strrchr(at, ':');
    if (!colon || (size_t)(colon - at) >= size) {
        return false;
    }
    memcpy(name, at, (size_t)(colon - at));
    name[colon - at] = 0;
    *position = strtoull(colon + 1, nullptr, 10);
    return true;
}

/* Did this era bring no new transaction? Then a cluster that follows this node would find no file
 * in it that has something it lacks. */
static bool is_era_without_transactions(const struct state *state, size_t i)
{
    LOCAL_GTIDS(before) = nullptr;
    LOCAL_GTIDS(after) = nullptr;
    size_t at, next;
    return first_file_of_era(state, i, &at) && first_file_of_era(state, i + 1, &next) &&
           !filelist_before(state->files, at, &before, nullptr) &&
           !filelist_before(state->files, next, &after, nullptr) && before && after &&
           gtid_set_equal(before, after);
}

/* Returns the next era after era i that brought new transactions, or the newest era. */
static size_t next_era(const struct state *state, size_t i)
{
    do {
        i++;
    } while (i + 1 < state->n_eras && is_era_without_transactions(state, i));
    return i;
}

/* Is this the end of the last file of the era? */
static bool is_end_of_era(const struct state *state, const struct state_era *era, const char *name,
                          uint64_t position)
{
    struct filelist_file last;
    size_t next;
    if (!filelist_after_era(state->files, era->id, &next) || !next) {
        return false;
    }
    filelist_get(state->files, next - 1, &last);
    return last.era == era->id && !strcmp(last.name, name) && last.size == position;
}

const struct state_era *upstream_era(const struct state *state, const struct upstream_asker *a)
{
    char name[FILELIST_NAME_SIZE] = "";
    uint64_t position = 0;
    /* Index of the newest era that came from the asker's source. If one of these eras has the
     * asker's newest file, the index of that era. n_eras: there is no such era. */
    size_t same = state->n_eras, at;
    if (!state->n_eras) {
        return nullptr;
    }
    if (!a->origin || !a->at || !split_position(a->at, name, sizeof name, &position)) {
        return &state->eras[state->n_eras - 1];
    }
    if (!name[0]) {
        return &state->eras[first_era_for_start(state, a->start)];
    }
    for (size_t i = state->n_eras; i > 0; i--) {
        const struct state_era *era = &state->eras[i - 1];
        char text[64];
        snprintf(text, sizeof text, "%lu %s", (unsigned long)era->origin.server_id,
                 era->origin.uuid);
        if (!strcmp(text, a->origin)) {
            bool has_it = filelist_find(state->files, era->id, name, &at);
            same = has_it || same == state->n_eras ? i - 1 : same;
            if (has_it) {
                break;
            }
        }
    }
    if (same == state->n_eras) {
        return &state->eras[state->n_eras - 1];
    }
    bool over = same + 1 < state->n_eras &&
                is_end_of_era(state, &state->eras[same], name, position);
    return &state->eras[over ? next_era(state, same) : same];
}
