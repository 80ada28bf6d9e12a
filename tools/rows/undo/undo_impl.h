/* undo_impl.h: what the files of tools/rows/undo share.
 *
 * The *mistake* is all transactions that are to be undone. A *change* is one row in one of their
 * row events. A *row* is a row of a table, with all its changes, whatever its key was at each time.
 * The *effect* is the net result of these changes: the row's old values, and its new ones. */
#ifndef HOLDFAST_TOOLS_ROWS_UNDO_UNDO_IMPL_H
#define HOLDFAST_TOOLS_ROWS_UNDO_UNDO_IMPL_H

#include "protocol/base/mem.h"
#include "protocol/binlog/value.h"
#include "protocol/wire/packet.h"
#include "tools/common/client/progress.h"
#include "tools/rows/log/decoder.h"
#include "tools/rows/log/schema.h"
#include "tools/rows/undo/undo.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NONE UINT32_MAX /* instead of the number of a change or a row */

/* the settings with which a SELECT gives values in their exact form, and takes literals */
#define SESSION_TO_COMPARE "time_zone = '+00:00', sql_mode = 'ALLOW_INVALID_DATES'"

/* bytes of a value or a row: max_allowed_packet is less */
constexpr int VALUE_MAX = (1 << 30) + (1 << 20);
constexpr int CHUNK_ROWS = 1000;    /* rows that one statement asks for */
constexpr int KEY_COLUMNS_MAX = 32; /* columns of an index */

/* ---- tables (table.c) ---- */

struct column_list {
    size_t n;
    size_t at[KEY_COLUMNS_MAX]; /* the numbers of the columns */
};

enum column_role {
    ROLE_PLAIN,
    ROLE_AUTO_TIME, /* ON UPDATE CURRENT_TIMESTAMP */
    ROLE_IGNORED,   /* --ignore-column */
    ROLE_DERIVED    /* generated or hidden: the server computes it */
};

/* A value in its exact form (value_exact). */
struct value {
    struct buf text;
    bool is_null;
};

struct column_facts {
    enum column_role role;
    bool is_updated; /* an UPDATE of the mistake has changed it in some row */
    /* the same, in an event for which cascades have run without being logged */
    bool is_updated_unlogged;
    bool is_fetched; /* chunk_fetch reads it */
    /* generated.c */
    bool *inputs;     /* of a generated column: is it computed from each other column? */
    bool is_sent;     /* a generated column whose old value the undo sends */
    bool is_verified; /* it is sent and stored, so it can be read back */
    bool is_involved; /* the UPDATE that was marked last needs it, as such a column or its input */
    /* the effect that was loaded last; see effect_load */
    bool is_changed;
    struct value old, new;
    uint32_t set_by, old_by; /* the changes that `new` and `old` come from */
};

enum verdict { VERDICT_RESTORE, VERDICT_DONE, VERDICT_CONFLICT };

/* Numbers of rows. restored: by the kind of statement that the undo needs for the row. */
struct row_counts {
    uint64_t restored[ROWS_KINDS], done, conflicts;
    uint64_t changed_later; /* restored rows that were changed again after the mistake */
};

struct table {
    struct table *next;
    uint16_t number;
    char *db, *name;
    char *label, *quoted; /* db.table, and `db`.`table` */
    struct table_schema schema;
    /* For each column: a table whose primary key follows it by a cascade. NULL: there is none. */
    const struct table **moves;

    /* The rest is only set for a table that the mistake has changed. */
    bool is_undone;
    struct buf body;      /* of its first TABLE_MAP event */
    struct table_map map; /* of that event, completed by the schema */
    struct column_facts *columns;
    struct cell *before, *after; /* the change that was read last */
    struct column_list key;
    bool has_primary_index; /* otherwise a unique key serves as the primary key */
    bool has[ROWS_KINDS];   /* the kinds of changes that the mistake has made */
    bool has_unlogged_deletes;
    bool has_triggers;
    bool key_follows_parent; /* by ON UPDATE CASCADE */
    char *fits;              /* generated.c: a condition that no value was cut; NULL: none */
    bool sends_generated;    /* see generated.c */
    struct constraint *constraints;
    char *checks; /* MariaDB: its CHECK constraints as one condition; NULL: none */
    struct row_counts counts;
    /* Why it cannot be undone. Told only if no later DDL explains it better. */
    const char *refusal;
    char *refusal_text;
};

/* A rule that restored rows have to keep. The values of `own` are looked for in the columns
 * `others` of the table `other`. */
enum constraint_kind { CONSTRAINT_UNIQUE, CONSTRAINT_PARENT, CONSTRAINT_CHILDREN };

struct constraint {
    struct constraint *next;
    enum constraint_kind kind;
    char *name;
    struct column_list own, others;
    struct table *other;
    bool cascades_delete, cascades_update; /* the rule is not RESTRICT or NO ACTION */
};

/* ---- the mistake (mistake.c) ---- */

struct row_change {
    uint64_t offset : 63;    /* of its images in the temporary file */
    uint64_t is_cascade : 1; /* it was made by a cascade of a later change in its statement */
    uint32_t previous;       /* the change before it of the same row */
    uint32_t row;
};

struct row {
    uint64_t key;  /* hash of the key that it has at the end of the binlog, or had last */
    uint32_t last; /* its last change */
    uint16_t table;
    unsigned verdict : 2;     /* enum verdict */
    unsigned undone_by : 2;   /* VERDICT_RESTORE: enum rows_kind */
    unsigned is_replaced : 1; /* it was deleted, and another row has moved to its key */
    unsigned is_changed_later : 1;
    unsigned is_reused : 1;         /* it was deleted, and another row was inserted at its key */
    unsigned was_deleted_later : 1; /* also if a row with its key was inserted again */
    unsigned is_only_time : 1;      /* the mistake has changed nothing but ROLE_AUTO_TIME columns */
};

/* the changes from `begin` up to, but without, `end`; no row has changes inside and outside */
struct range {
    uint32_t begin, end;
};

/* The values are in table->columns. */
struct effect {
    bool existed, exists; /* before and after the mistake */
    bool is_broken;       /* another transaction has changed the row between two of its changes */
    size_t broken_column;
    uint32_t broken_after, broken_before; /* the two changes */
    enum rows_kind first_kind;
    bool is_only_time;
    bool has_hidden_change; /* a JSON value has changed in a way that its text does not show */
};

/* ---- conflicts (conflicts.c) ---- */

enum conflict_reason {
    CONFLICT_CHANGED,
    CONFLICT_DELETED,
    CONFLICT_MOVED,
    CONFLICT_DUPLICATE,
    CONFLICT_NO_PARENT,
    CONFLICT_HAS_CHILDREN
};

/* The rows whose changes in the binlog have caused a conflict: those of `table` with these values
 * in `columns`. */
struct suspect {
    struct table *table;
    struct column_list columns;
    uint64_t hash, earlier_hash; /* the second: the row's key before the mistake changed it */
    size_t column;               /* an update of this column counts too; SIZE_MAX: none */
    bool is_first;               /* the first such change is the cause, not the last */
};

struct conflict;

/* ---- the whole ---- */

struct undo {
    struct run *r;
    const struct undo_options *options;
    struct server source;
    bool skips_errors;      /* slave_skip_errors also applies to BINLOG statements */
    bool folds_names;       /* lower_case_table_names is not 0 */
    size_t packet_max;      /* the source's max_allowed_packet */
    const char *refusal;    /* the reason of the refusal, for programs; NULL: none */
    struct buf committed;   /* the names of our transactions, each with a NUL */
    uint64_t n_restored;    /* rows in them */
    bool is_commit_unknown; /* a COMMIT got no answer */

    /* collect.c */
    struct txn_names *names;
    struct log_decoder *decoder;
    struct log_txn first; /* of the mistake */
    uint64_t n_transactions;
    char *statement;                /* the first statement of the mistake; NULL: not logged */
    char dropped_by[LOG_NAME_SIZE]; /* later DDL that may have dropped a foreign key; "": none */
    unsigned later_effects;         /* of later DDL; see query_effects */
    bool in_mistake;                /* the decoder is in a transaction of the mistake */
    uint32_t cascades_from;         /* the changes from here on may belong to a cascade */
    bool has_new_ddl;               /* since the constraints were read */
    struct range watched;
    bool has_moved;          /* a row of `watched` has changed its key since it was compared */
    uint32_t own_thread;     /* our connection on the source */
    char own[LOG_NAME_SIZE]; /* MySQL: the last transaction of that connection */

    struct table *tables;
    uint8_t *freed;          /* key_cascades.c */
    bool parent_key_changed; /* key_cascades.c: since the mistake, with cascades that are not logged
                              */

    /* mistake.c */
    int file; /* the images of all changes */
    struct buf unwritten, images;
    uint64_t file_size;
    struct row_change *changes;
    struct row *rows;
    uint32_t n_changes, n_rows;
    uint64_t *deleted_as; /* for each row: hash of the values with which it was deleted later */
    size_t n_deleted_as;
    size_t n_slots, used_slots;
    uint32_t *slots __attribute__((counted_by(n_slots))); /* a hash table of rows, by their keys */
    struct value scratch;

    /* affected.c */
    struct affected *affected;
    bool has_statements;   /* a part of the mistake is logged in statement format */
    bool omits_cascades;   /* --without-cascades has overridden a refusal */
    char *restore_command; /* NULL: none is advised */

    /* conflicts.c */
    struct conflict *conflicts;
    size_t n_listed;
    uint64_t n_conflicts;
};

/* ---- undo.c ---- */

/* Fails the run: the undo could be wrong. `reason` is listed in docs/undo-reference.md. */
bool undo_refuse(struct undo *u, const char *reason, const char *fmt, ...) PRINTF_LIKE(3);

/* ---- table.c ---- */

struct table *table_find(const struct undo *u, const char *db, const char *name);
bool table_has_name(const struct undo *u, const struct table *t, const char *db, const char *name);
struct table *table_by_number(const struct undo *u, unsigned number);
/* Finds the table, or adds it with its schema. */
struct table *table_get(struct undo *u, const char *db, const char *name);
/* Lets the decoder leave out the rows of all tables that table_find does not find now. */
void tables_tell_decoder(const struct undo *u, struct log_decoder *decoder);
/* Makes it one of the tables to undo. If that is impossible, sets t->refusal. */
void table_begin(struct undo *u, struct table *t, const struct log_item *first);
void table_note_refusal(struct table *t, const char *reason, const char *fmt, ...) PRINTF_LIKE(3);
bool table_check_ignored_columns(struct undo *u);
/* Returns how undo treats a column by default. generated.c may override this for the base columns
 * of a generated column. */
enum column_role table_column_role(const struct undo *u, const struct table *t, size_t column);
/* Keeps DDL away until the end of the transaction, and fails if the columns have changed. */
bool table_lock_definition(struct undo *u, const struct table *t);
void tables_free(struct undo *u);

/* ---- key_cascades.c ---- */

void key_cascades_watch(struct undo *u, struct table *t);
void key_cascades_follow(struct undo *u, const struct log_item *item); /* later LOG_ROWS */

/* ---- generated.c ---- */

void generated_read(struct undo *u, struct table *t, const struct rows_event *first);
/* Call this with the table's first UPDATE or DELETE event. It runs generated_read again if needed,
 * because MariaDB's INSERT events do not show whether the server recomputes generated columns. */
void generated_reconsider(struct undo *u, struct table *t, const struct rows_event *rows);
/* Sets is_involved of all columns, for the UPDATE in t->before and t->after. */
void generated_mark(struct undo *u, struct table *t);

/* ---- mistake.c ---- */

bool mistake_open(struct undo *u);
void mistake_close(struct undo *u);
/* Both take the change in t->before and t->after: one of the mistake, and a later one. */
bool mistake_add_change(struct undo *u, struct table *t, enum rows_kind kind);
void mistake_follow_change(struct undo *u, struct table *t, enum rows_kind kind);
/* The row that has this key at the end of the binlog, or had it last. NULL: none. */
struct row *mistake_find_key(const struct undo *u, uint64_t key);
/* Reads a change into t->before and t->after. Returns its kind. */
enum rows_kind change_load(struct undo *u, struct table *t, uint32_t change);
size_t change_size(const struct undo *u, uint32_t change); /* bytes of its images */
/* Has the UPDATE in t->before and t->after changed the value of this column? */
bool change_alters(struct undo *u, const struct table *t, size_t column);
/* Both leave the earliest of the changes in t->before and t->after. effect_load_since leaves out
 * the changes before `first`. */
struct effect effect_load(struct undo *u, struct table *t, const struct row *row);
struct effect effect_load_since(struct undo *u, struct table *t, const struct row *row,
                                uint32_t first);

/* ---- values.c ---- */

void value_set(struct undo *u, const struct table_map_column *column, const struct cell *cell,
               struct value *to);
/* Takes a value that sql_put_exact has selected. */
void value_set_selected(const struct table_map_column *column, const struct result *rows,
                        size_t row, size_t at, struct value *to);
bool value_equal(const struct value *a, const struct value *b);
/* The hash of a list of values: begin with the number of their table, then add each. */
uint64_t value_hash(uint64_t hash, const struct value *value);
uint64_t value_hash_cells(struct undo *u, const struct table *t, const struct table_map *map,
                          const struct column_list *columns, const struct cell *cells);

/* An expression that gives the exact form of the column `name`. Of a BLOB, TEXT or JSON value it
 * gives at most `limit` characters; 0: all. */
void sql_put_exact(struct buf *sql, const struct table *t, size_t column, const char *name,
                   size_t limit);
void sql_put_literal(struct buf *sql, const struct table *t, size_t column,
                     const struct value *value);
/* Appends one more list of values to a condition that holds for each of them. `names` are the
 * columns to compare, of the table `other`; the values belong to the columns `own` of `t`. */
struct sql_any {
    const struct table *t, *other;
    const struct column_list *own, *names;
    size_t n;
};
void sql_any_add(struct buf *sql, struct sql_any *any, const struct value *const *values);
void sql_any_end(struct buf *sql, const struct sql_any *any);

/* ---- collect.c ---- */

/* Reads the mistake, and the binlog after it. */
bool collect_mistake(struct undo *u);
/* Reads on, until it has seen everything that the source has committed by now. */
bool collect_catch_up(struct undo *u);

/* After a refusal: passes the unread part of the mistake to affected_note. */
bool collect_rest_of_mistake(struct undo *u);

/* ---- affected.c ---- */

void affected_note(struct undo *u, const struct log_item *item); /* each item of the mistake */
/* Adds the restore command to a refusal, or to a warning about omitted cascades. */
void affected_advise(struct undo *u);
void affected_free(struct undo *u);

/* ---- chunk.c ---- */

/* Some rows of one table that are looked up together. */
struct chunk {
    struct table *t;
    struct range range;
    uint32_t next;     /* the changes from here on have been visited */
    bool by_change;    /* visit a row for each of its changes, not only once */
    bool is_composite; /* the rows are looked up by a key of several columns */
    size_t n;
    size_t longest; /* bytes of the longest value in their effects */
    struct chunk_row {
        struct row *row;
        uint32_t change;
        uint64_t key;    /* hash of the key at which it is looked up */
        size_t selected; /* its place in `found`; SIZE_MAX: no row has that key */
    } rows[CHUNK_ROWS];
    struct sql_any any;
    struct buf keys; /* the condition */
    struct result found;
};

struct chunk *chunk_new(struct table *t, struct range range);
void chunk_free(struct chunk *chunk);
/* Returns the next row of the table in the range, the newest first. NULL: the chunk is full, or
 * there is no more. */
struct row *chunk_next_row(struct undo *u, struct chunk *chunk);
/* Adds the row whose effect is loaded, to be looked up by its old or its new key. */
void chunk_add(struct chunk *chunk, struct row *row, bool by_old_key);
/* Reads the rows from the source. `lock`: the end of the SELECT. */
bool chunk_fetch(struct undo *u, struct chunk *chunk, const char *lock);
/* the present value of a column with is_fetched, in a row that was found */
void chunk_value(const struct chunk *chunk, size_t i, size_t column, struct value *to);
/* Empties the chunk. False: no rows are left, or the run has failed. */
bool chunk_continue(struct undo *u, struct chunk *chunk);

/* ---- judge.c ---- */

uint64_t effect_key(const struct table *t, bool old);
/* Gives each row of the range its verdict. */
bool judge_rows(struct undo *u, struct range range, bool lock);
/* After the changes were sent: checks that the server has really made them. */
bool judge_restored(struct undo *u, struct range range);

/* ---- constraints_read.c, constraints_check.c ---- */

/* Reads the constraints that matter to the mistake, and refuses cascades that were not logged. */
bool constraints_read(struct undo *u);
void constraints_free(struct table *t);
bool constraint_rule_cascades(const char *rule); /* CASCADE, SET NULL or SET DEFAULT */
/* Does the account have one of these privileges, separated by commas? db NULL: on all databases. */
bool account_has(struct undo *u, const char *privileges, const char *db);
/* Makes a conflict of each row of the range whose old values would break a constraint. */
bool constraints_check(struct undo *u, struct range range, bool lock);

/* ---- triggers.c ---- */

/* Sets t->has_triggers, and refuses a table that an online schema change is copying. */
void triggers_check(struct undo *u, struct table *t);

/* ---- conflicts.c ---- */

/* The effect of the row must be loaded. `detail`: the name of a column or a constraint. */
void conflict_add(struct undo *u, const struct table *t, struct row *row,
                  enum conflict_reason reason, const char *detail, struct suspect suspect);
/* Forgets all but the first n conflicts. */
void conflicts_keep(struct undo *u, uint64_t n);
/* Searches the binlog for their causes, and prints them. */
void conflicts_report(struct undo *u);
void conflicts_put_json(const struct undo *u, struct json *j);

/* ---- apply.c, script.c ---- */

/* Does the undo of the UPDATE in t->before and t->after set this column back? */
bool change_restores(struct undo *u, const struct table *t, const struct row *row, size_t column);
bool apply_check_settings(struct undo *u);
bool apply_prepare(struct undo *u);
/* Sends the reverse changes of the rows with VERDICT_RESTORE. */
bool apply_range(struct undo *u, struct range range);
bool script_check(struct undo *u);
void script_print(struct undo *u);

#endif
