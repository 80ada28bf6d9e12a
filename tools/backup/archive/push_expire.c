/* push_expire.c: deletes the files that are older than archive_expire.
 *
 * Happy path: the descriptions of the oldest files say how old they are. They are remembered, so
 * nothing is sent to the archive until a file is due. The leader then releases as many of the due
 * files as backups and replicas allow, and records their names. Only then are they deleted.
 *
 * Failure modes: the names stay in the record until they are deleted, so any member can finish the
 * work. A file without a time expires together with the next one that has a time. So does one whose
 * time a client has set to the future. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"

#include <stdio.h>
#include <stdlib.h>

constexpr int LOOK_S = 10;  /* seconds between two looks at the oldest files, at most */
constexpr int DELETE_S = 1; /* seconds after which no further file is deleted in this turn */
constexpr int PAUSED = 1;   /* in place of an error: the next turn goes on */

/* Takes "ERA/NAME/" from the start of the list. */
[[nodiscard]] static bool take_expired(const char **list, struct archive_name *name)
{
    char *end;
    name->era = strtoull(*list, &end, 10);
    size_t n = *end == '/' ? strcspn(end + 1, "/") : 0;
    if (!n || n >= sizeof name->file || end[1 + n] != '/') {
        return false;
    }
    snprintf(name->file, sizeof name->file, "%.*s", (int)n, end + 1);
    *list = end + n + 2;
    return true;
}

[[nodiscard]] static int delete_file(struct push *p, const struct archive_name *name)
{
    int rv = push_goes_on(p) ? 0 : err_set(&p->em, E_CANCELED, "canceled");
    rv = rv ? rv : pieces_delete_all(p, name);
    return rv ? rv : archive_delete_file(p->archive, name, &p->em);
}

/* The archive may have files that the cluster has forgotten, from before a `source reset` or an
 * `archive off`. They are older than `first`, which has expired, and no base backup needs them. */
[[nodiscard]] static int delete_forgotten(struct push *p, const struct archive_name *first,
                                          double until)
{
    struct archive_file file = {.size = 0};
    int rv = archive_get_closed(p->archive, first, &file, &p->em);
    struct archive_name previous = file.previous, *names = nullptr;
    size_t n = 0, end = 0;
    archive_file_free(&file);
    if (!rv && previous.era) { /* normally it has expired, and nothing has to be listed */
        rv = archive_get_closed(p->archive, &previous, &file, &p->em);
        archive_file_free(&file);
    }
    if (rv) {
        return rv == E_NOTFOUND || rv == E_CORRUPT ? 0 : rv;
    }
    rv = archive_list_names(p->archive, &names, &n, &p->em);
    while (end < n && !archive_same_name(&names[end], first)) {
        end++;
    }
    for (size_t i = 0; !rv && end < n && i < end; i++) {
        rv = i && clock_seconds() > until ? PAUSED : delete_file(p, &names[i]);
    }
    mem_free(names);
    return rv;
}

/* Deletes for a moment only, so that the newest transactions do not wait for a large expiry. */
[[nodiscard]] static int delete_expired(struct push *p)
{
    char names[sizeof p->orders.expired]; /* the orders change meanwhile */
    struct archive_name first, name;
    double until = clock_seconds() + DELETE_S;
    const char *list = memcpy(names, p->orders.expired, sizeof names);
    if (!take_expired(&list, &first)) {
        return err_set(&p->em, E_MALFORMED, "the node's list of expired files is invalid");
    }
    if (!archive_same_name(&first, &p->deleting)) {
        p->deleting = first;
        p->deleted = 0;
    }
    int rv = p->deleted ? 0 : delete_forgotten(p, &first, until);
    for (list = names + p->deleted; !rv && take_expired(&list, &name);) {
        rv = delete_file(p, &name);
        p->deleted = rv ? p->deleted : (size_t)(list - names);
        rv = !rv && list[0] && clock_seconds() > until ? PAUSED : rv;
    }
    return rv == PAUSED ? 0 : rv ? rv : push_record(p, "DELETED", &first, 0, 0);
}

/* `i` is the number of the file, counted from the oldest. *time: 0 if it has none. */
[[nodiscard]] static int find_age(struct push *p, size_t i, const struct archive_name *name,
                                  uint32_t *time)
{
    if (i >= p->n_ages || !archive_same_name(&p->ages[i].name, name)) {
        struct archive_file file = {.size = 0};
        int rv = archive_get_closed(p->archive, name, &file, &p->em);
        p->ages[i].name = *name;
        p->ages[i].last_time = rv ? 0 : file.last_time;
        archive_file_free(&file);
        if (rv && rv != E_NOTFOUND && rv != E_CORRUPT) {
            p->n_ages = i;
            return rv;
        }
        p->n_ages = i + 1;
    }
    *time = p->ages[i].last_time;
    return 0;
}

/* *stays: the file after the last one that is due; era 0: none is due. *newest: the latest time in
 * the files before it. */
[[nodiscard]] static int find_due(struct push *p, struct archive_name *stays, uint32_t *newest)
{
    LOCAL_RESULT(rows);
    uint64_t now = (uint64_t)time(nullptr);
    uint32_t last = 0;
    int rv = push_list_files(p, "OLDEST", nullptr, &rows);
    for (struct row_cursor in = {.rows = &rows}; !rv && in.row < rows.nrows; in.row++) {
        struct archive_name name = row_file(&in, ARCHIVE_FILE_Era, ARCHIVE_FILE_File);
        /* A file without a time normally waits for a later one that has a time. If none of AGES_MAX
         * files has one, they expire anyway. */
        *stays = last || (in.row + 1 == AGES_MAX && !stays->era) ? name : *stays;
        if (in.row + 1 == AGES_MAX || archive_same_name(&name, &p->orders.next) ||
            !row_is_yes(&in, ARCHIVE_FILE_Closed)) {
            break;
        }
        rv = find_age(p, in.row, &name, &last);
        last = last > now + ARCHIVE_FUTURE_S ? 0 : last;
        if (last && last + p->orders.expire >= now) {
            break;
        }
        *newest = last > *newest ? last : *newest;
    }
    return rv;
}

int expire_files(struct push *p, bool *more)
{
    struct archive_name stays = {.era = 0};
    uint64_t expire = p->orders.expire;
    double now = clock_seconds();
    if (p->orders.expired[0]) {
        *more = true;
        p->expire_at = 0;
        return delete_expired(p);
    }
    if (!expire || now < p->expire_at) {
        return 0;
    }
    p->expire_at = now + (double)(expire < LOOK_S ? expire : LOOK_S);
    uint32_t newest = 0;
    int rv = find_due(p, &stays, &newest);
    *more = *more || stays.era;
    return rv || !stays.era ? rv : push_record(p, "EXPIRE TO", &stays, 0, newest);
}
