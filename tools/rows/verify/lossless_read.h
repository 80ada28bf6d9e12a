/* lossless_read.h: how to read a table exactly: each value without loss, with its history, at a
 * moment whose GTIDs are known. The copy (copy_rows.c) and the comparison (table.c) use it.
 */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_LOSSLESS_READ_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_LOSSLESS_READ_H

#include "tools/common/procedure/server.h"

enum exact_kind {
    EXACT_TEXT,   /* its text says everything: integers, DECIMAL, times, addresses */
    EXACT_BYTES,  /* strings in any character set, geometry, vectors */
    EXACT_NUMBER, /* ENUM, SET and BIT. Two values of an ENUM may have the same text */
    EXACT_REAL,   /* FLOAT and DOUBLE. The text of a FLOAT has only 6 digits */
    EXACT_JSON,   /* MySQL's type. Its text does not tell a date from a string */
    EXACT_ROW_END /* the time until which a row of a system-versioned table was valid */
};

struct exact_column {
    char *name;                                    /* quoted */
    char *plain_name, *type, *charset, *collation; /* as in information_schema.COLUMNS */
    enum exact_kind kind;
    bool is_computed; /* a stored generated column */
};

/* The columns that hold data. Left out: virtual columns, and the transaction ids of a table that
 * is versioned by them, because each server has its own. */
struct exact_table {
    struct exact_column *columns;
    size_t n;
    bool has_history; /* it is system-versioned by time: read it FOR SYSTEM_TIME ALL */
};

#define LOCAL_EXACT_TABLE(name) \
    __attribute__((cleanup(lossless_table_free))) struct exact_table name = {.n = 0}

/* A table that does not exist has no columns. */
bool lossless_describe(struct run *r, struct server *s, const char *database, const char *table,
                       struct exact_table *t);
/* The same in two steps, for a caller that runs the statement itself, and then frees it. */
char *lossless_select_columns(const char *database, const char *table);
void lossless_take_columns(struct run *r, const struct result *columns, bool is_versioned,
                           struct exact_table *t);
void lossless_table_free(struct exact_table *t);
/* Appends an expression that is 0 if the text of this JSON column, read again, is another document.
 * For NULL it is 1. */
void lossless_put_json_test(const struct exact_column *column, struct buf *sql);

/* Begins a snapshot on the source without any lock, and returns its GTIDs, which the caller frees.
 * MariaDB tells them. On MySQL they are known only if no commit was under way meanwhile. */
struct gtid_set *lossless_begin_unlocked_snapshot(struct run *r, struct server *source);

#endif
