/* wal_open.h: opens a write-ahead log in one step, for tests. A damaged log is E_CORRUPT, and stays
 * unchanged. */
#ifndef HOLDFAST_TESTS_WAL_OPEN_H
#define HOLDFAST_TESTS_WAL_OPEN_H

#include "raft/wal/wal.h"

static inline int wal_open(struct env *on, const char *dir, struct wal **out,
                           struct wal_found *found, struct errmsg *em)
{
    struct wal_damage damage;
    struct wal *wal;
    *out = nullptr;
    int rv = wal_read(on, dir, (struct wal_mark){}, &wal, found, &damage, em);
    if (rv) {
        return rv;
    }
    wal_found_free(&damage.rest);
    rv = damage.why.text[0] ? err_set(em, E_CORRUPT, "%s", damage.why.text) : wal_resume(wal, em);
    if (rv) {
        wal_found_free(found);
        wal_close(wal);
        return rv;
    }
    *out = wal;
    return 0;
}

#endif
