/* find.h: `holdfast log find`: prints one line for each transaction that matches. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_FIND_H
#define HOLDFAST_TOOLS_ROWS_LOG_FIND_H

#include "tools/common/procedure/run.h"

/* NULL and 0: not given. */
struct find_options {
    uint32_t since, until; /* seconds since 1970; both count as inside */
    const char *tables;    /* see pattern.h */
    const char *kinds;     /* a list with commas */
    const char *text;
    const char *key; /* see key.h */
    unsigned long min_rows;
};

/* Writes to standard output itself, while it searches. With r->options.json, a line is an object.
 */
void find_transactions(struct run *r, const struct find_options *options);

/* Appends a line of titles, and the lines of at most n transactions from a place on. */
struct log_place;
void find_put_lines(struct run *r, const struct log_place *from, size_t n, struct buf *out);

#endif
