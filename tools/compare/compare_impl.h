/* compare_impl.h: what compare.c, compare_lists.c and compare_rows.c share. */
#ifndef HOLDFAST_TOOLS_COMPARE_COMPARE_IMPL_H
#define HOLDFAST_TOOLS_COMPARE_COMPARE_IMPL_H

#include "tools/compare/compare.h"

enum { COMPARE_SCAN_S = 86400 }; /* timeout for reading a whole table, or the catalog */

/* A table, or one partition of it. */
struct table_part {
    char *database, *table;
    char *quoted;  /* `database`.`table` */
    char *from;    /* the same, perhaps with PARTITION (`name`) */
    bool all_rows; /* false: the first rows are enough */
    /* as the source says */
    bool has_snapshots; /* it is InnoDB, so a reader does not hold up writers */
    bool is_small;      /* reading all of it takes only a moment */
    char *source_sum;   /* of the read without locks; NULL: there was none */
};

struct comparison {
    struct run *r;
    struct server *replica, source;
    struct table_part *parts;
    size_t n_parts;
    struct buf left_out;  /* texts of compare_say_left_out, each with a NUL */
    char source_time[24]; /* YYYYMMDDhhmmss in UTC, when the source's events were last read */
    bool differs, needs_person;
    bool stopped; /* the comparison has stopped the replication, or has given it an end */
};

/* ---- compare.c ---- */

/* Fails the run, with the verdict that the replica needs a rebuild. */
void compare_fail_different(struct comparison *c, const char *fmt, ...) PRINTF_LIKE(2);
/* Tells the operator of something that is not compared. */
void compare_say_left_out(struct comparison *c, const char *what, const char *why);
/* Waits until the replica has applied these GTIDs. */
bool compare_await(struct comparison *c, const struct gtid_set *gtids);
/* Waits until the replica has applied all that the source has now. */
bool compare_await_source(struct comparison *c);

/* ---- compare_lists.c ---- */

void compare_prepared_xa(struct comparison *c);
/* `thoroughly`: also what the catalog does not show (column_definitions.h). That needs temporary
 * tables, which the failover account may not make. */
void compare_catalog(struct comparison *c, bool thoroughly);

/* ---- compare_rows.c ---- */

/* Finds out what reading c->parts costs the source. Asks a person if writers would wait long. */
void compare_ask_sizes(struct comparison *c);
void compare_rows(struct comparison *c); /* of c->parts; needs compare_ask_sizes */

#endif
