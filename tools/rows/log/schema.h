/* schema.h: the columns of a table as the source has them now, and whether they match a TABLE_MAP
 * event. Whether DDL came between the two is for the caller to determine. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_SCHEMA_H
#define HOLDFAST_TOOLS_ROWS_LOG_SCHEMA_H

#include "protocol/binlog/table_map.h"
#include "tools/common/procedure/server.h"

/* The strings are those of information_schema.COLUMNS, and belong to the schema. */
struct schema_column {
    const char *name;
    const char *data_type, *column_type; /* "int", and "int(10) unsigned" */
    const char *charset, *collation;     /* "": it has none */
    bool is_key;       /* part of the primary key, or of the key that serves as one */
    bool is_generated; /* virtual or stored */
    bool is_auto_time; /* ON UPDATE CURRENT_TIMESTAMP */
    bool is_nullable;
    uint64_t octets;    /* max bytes of a text */
    struct buf choices; /* the values of an ENUM or SET, as length-encoded strings */
    size_t n_choices;
};

struct table_schema {
    size_t n; /* 0: there is no such table, or the account cannot see it */
    /* in their order, with the invisible ones */
    struct schema_column *columns __attribute__((counted_by(n)));
    struct result rows;
    bool has_old_json_text; /* a server was asked, and is MySQL 5.7; for the columns of a map */
    /* why a row may have columns that information_schema does not list */
    size_t hash_keys;   /* MariaDB: each long unique key has a column for its hash */
    size_t expressions; /* MySQL: each expression in an index has one */
    bool is_versioned;  /* MariaDB: row_start and row_end */
};

/* Asks the server `s`. The caller frees the schema, also after a failure. */
bool schema_read(struct run *r, struct server *s, const char *db, const char *table,
                 struct table_schema *schema);
void schema_free(struct table_schema *schema); /* a zeroed struct is allowed */

/* Completes the map with what its event did not have: names, signs, collations, the key, and the
 * values of ENUM and SET. The map may then point into the schema. The map may have more columns:
 * those that a server hides at the end of a table, for indexes and system versioning. They get no
 * name. A map may be described again. After a failure it is unchanged.
 *
 * E_CONTRADICTION: the columns differ in number, type, size, or anything else that the event has.
 * The message names the first difference. */
[[nodiscard]] int schema_describe(const struct table_schema *schema, struct table_map *map,
                                  struct errmsg *em);

#endif
