/* tables_impl.h: what the files of `holdfast restore --table` share. tables.c has the overview. */
#ifndef HOLDFAST_TOOLS_BACKUP_RESTORE_TABLES_IMPL_H
#define HOLDFAST_TOOLS_BACKUP_RESTORE_TABLES_IMPL_H

#include "protocol/base/mem.h"
#include "tools/backup/archive/new_file.h"
#include "tools/backup/copy/copy.h"
#include "tools/backup/copy/inserts.h"
#include "tools/backup/restore/restore.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Otherwise a TIMESTAMP column without a default could gain one. The comments select the servers
 * that allow this for a session: MariaDB ignores the first, and MySQL the second. */
#define EXPLICIT_TIMESTAMPS \
    "SET autocommit = ON /*!50700 , explicit_defaults_for_timestamp = ON */ /*M!101001 , explicit_defaults_for_timestamp = ON */"

struct recovered_table {
    char *db, *name;
    char *label, *quoted; /* db.name, and `db`.`name` */
    char *new_name;       /* without its database */
    char *destination;    /* quoted: the table that the statements fill */
    struct buf create;
    struct buf omitted; /* statements that would create what was left out, each with a NUL */
    uint64_t rows;
    bool is_versioned;    /* WITH SYSTEM VERSIONING */
    bool has_odd_trigger; /* a command-line client could misread one of its triggers */
    bool is_inexact;      /* the operator has accepted that */
};

struct table_restore {
    struct run *r;
    const struct restore_options *options;
    struct server *restored;
    struct recovered_table *tables, *current;
    size_t n;
    uint64_t bytes; /* of the statements so far */

    struct new_file file; /* --output */

    /* --as */
    char *db, *quoted_db;
    const char *table; /* NULL: --as names a database */
    char staging[32];  /* the prefix of the names that tables have while they are loaded */
    struct server source;
};

/* ---- table_definition.c ---- */

/* Sets t->create and t->omitted. */
bool table_definition_read(struct table_restore *x, struct recovered_table *t);

/* ---- table_load.c ---- */

/* Parses --as, and checks the name and the privileges. Changes nothing. */
bool table_load_check(struct table_restore *x);
/* Connects to the current source, repeats the checks, and removes the remains of an earlier load.
 */
bool table_load_begin(struct table_restore *x);
bool table_load_create(struct table_restore *x, struct recovered_table *t);
bool table_load_insert(struct table_restore *x, struct buf *sql);
/* Compares checksums of the two tables. A different number of rows fails the run. */
bool table_load_is_equal(struct table_restore *x, const struct recovered_table *t,
                         const struct exact_table *columns);
/* Gives all tables their final names. After a failure, drops them instead. */
bool table_load_end(struct table_restore *x);

#endif
