/* undo.h: `holdfast undo`: reverts committed transactions on the source. docs/recovery.md says what
 * users may expect; undo.c tells how it is done. */
#ifndef HOLDFAST_TOOLS_ROWS_UNDO_UNDO_H
#define HOLDFAST_TOOLS_ROWS_UNDO_UNDO_H

#include "tools/common/procedure/run.h"

struct undo_options {
    char *const *names; /* of the transactions; see tools/rows/log/names.h */
    size_t n_names;
    const char *tables;         /* see protocol/binlog/pattern.h; NULL: all */
    const char *ignore_columns; /* a list with commas of COLUMN or TABLE.COLUMN; NULL: none */
    bool apply, sql, skip_conflicts;
    bool without_cascades; /* restore the logged rows although a cascade may have changed others */
    unsigned long batch;   /* commit after about this many rows; 0: one transaction */
};

/* Adds its fields to the open object `j`, also if it fails. */
void undo_transactions(struct run *r, const struct undo_options *options, struct json *j);

#endif
