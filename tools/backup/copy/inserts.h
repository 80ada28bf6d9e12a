/* inserts.h: turns the rows of a table into INSERT statements that reproduce their values exactly.
 */
#ifndef HOLDFAST_TOOLS_BACKUP_COPY_INSERTS_H
#define HOLDFAST_TOOLS_BACKUP_COPY_INSERTS_H

#include "tools/rows/verify/lossless_read.h"

/* A condition for information_schema.TABLES. The engines that are left out keep their rows in other
 * tables, or on other servers. */
#define HAS_OWN_ROWS \
    "TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND IFNULL(ENGINE, '') NOT IN ('FEDERATED', 'MRG_MyISAM', 'SPIDER', 'CONNECT', 'OQGRAPH', 'S3')"

/* A callback ends the reading by failing the run. */
struct inserts_sink {
    void *arg;
    bool (*watch)(void *arg); /* before each row, and regularly while a row is awaited */
    /* One statement of about 512 KiB, without a NUL or a line break in its values. It needs a
     * session with DUMP_SETTINGS. */
    void (*take)(void *arg, struct buf *sql);
    /* A JSON document has a value that its text does not preserve. True: use the text anyway. */
    bool (*accept_inexact)(void *arg);
};

/* `from` and `into` are quoted names. The connection needs character_set_results = binary, and is
 * unusable after a failure. Returns the number of rows. */
uint64_t inserts_read(struct run *r, struct server *reader, const struct exact_table *table,
                      const char *from, const char *into, const struct inserts_sink *sink);
/* Appends an expression that selects the column without loss. */
void inserts_put_selected(const struct exact_column *column, struct buf *sql);

#endif
