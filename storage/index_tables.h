/* index_tables.h: the tables whose rows were changed in a stretch of a binlog file. Each entry of
 * an index has them, so that a search for a few tables need not read the stretches of the others.
 *
 * A table is stored as a key of 32 bits: a hash of its database in the upper half, and one of its
 * name in the lower half. So "shop.*" and "*.orders" can be looked up too. The hashes ignore the
 * case of A to Z. Different tables may have the same key; a search then reads more than it needs.
 *
 * A stretch may concern any table if it has anything but row events and the events that frame
 * them: DDL, another statement, a compressed transaction, an incident or an unknown event. */
#ifndef HOLDFAST_STORAGE_INDEX_TABLES_H
#define HOLDFAST_STORAGE_INDEX_TABLES_H

#include "protocol/admin/limits.h"
#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"

/* in place of the number of tables; also if there are that many */
constexpr int STRETCH_ALL_TABLES = STRETCH_TABLES_MAX + 1;
constexpr int STRETCH_HEAD = 1024; /* bytes at the beginning of an event that are looked at */

/* ---- collecting ---- */

struct stretch {
    uint64_t at;        /* offset in the file of the next byte to read */
    uint64_t event_end; /* of the event that was looked at last */
    /* the beginning of the next event, if that has come in pieces */
    uint8_t head[STRETCH_HEAD];
    size_t head_n;
    size_t n; /* STRETCH_ALL_TABLES: nothing more is read */
    uint32_t keys[STRETCH_ALL_TABLES];
};

void stretch_begin(struct stretch *s, uint64_t offset); /* an event begins there */
/* Takes bytes of the file, in pieces of any size. Those that it has got before are ignored. If some
 * are missing, the stretch may concern any table. */
void stretch_read(struct stretch *s, uint64_t offset, struct span bytes);
/* Appends the `tables` of an index entry (storage/index.h). */
void stretch_put(const struct stretch *s, bool concerns_all, struct buf *out);

/* ---- looking up ---- */

/* Appends to `wanted` what stretch_has_any needs for a list of protocol/binlog/pattern.h. */
void stretch_want(const char *patterns, struct buf *wanted);
/* May one of these keys belong to a wanted table? */
bool stretch_has_any(struct cur keys, const struct buf *wanted);

#endif
