/* summary.h: what one transaction has changed, and the line that `holdfast log find` prints for it.
 * The caller owns the struct, and uses it for one transaction after the other. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_SUMMARY_H
#define HOLDFAST_TOOLS_ROWS_LOG_SUMMARY_H

#include "tools/rows/log/decoder.h"

constexpr int SUMMARY_STATEMENT_MAX = 16 << 10; /* bytes of a statement that are kept */

/* The first three are those of enum rows_kind. */
enum change_kind { CHANGE_INSERT, CHANGE_UPDATE, CHANGE_DELETE, CHANGE_DDL, CHANGE_KINDS };
extern const char *const CHANGE_KIND_NAMES[CHANGE_KINDS];

struct summary_table {
    char db[TABLE_MAP_NAME_SIZE], name[TABLE_MAP_NAME_SIZE]; /* name "": the whole database */
    uint64_t rows[ROWS_KINDS];
    unsigned uncounted; /* a bit for each enum rows_kind: it has more rows, of unknown number */
    bool is_wanted;     /* it is listed first */
};

enum summary_xa { XA_NONE, XA_PREPARES, XA_COMMITS, XA_ROLLS_BACK };

struct summary {
    size_t n_tables, room;
    struct summary_table *tables __attribute__((counted_by(room)));
    unsigned kinds;     /* a bit for each enum change_kind */
    unsigned uncounted; /* as in summary_table, also for unknown tables */
    struct buf statement;
    bool is_statement_cut;
    enum summary_xa xa;
    bool has_rollback, is_incident;
};

void summary_begin(struct summary *s); /* forgets the last transaction; at first `s` is zeroed */
void summary_free(struct summary *s);

/* Finds or adds a table. Valid until the next call. */
struct summary_table *summary_table(struct summary *s, const char *db, const char *name);
void summary_set_statement(struct summary *s, const void *text, size_t n);

/* The lines are as wide as their first one needs. */
struct summary_widths {
    size_t name, tables; /* characters; 0: no line was made yet, so the titles come first */
};
void summary_put_line(struct buf *out, const struct summary *s, const struct log_txn *txn,
                      struct summary_widths *widths);
void summary_put_json(struct buf *out, const struct summary *s, const struct log_txn *txn);

#endif
