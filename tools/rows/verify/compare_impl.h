/* compare_impl.h: what the files of a comparison share.
 *
 *     pass.c, compare.c -+-> batch.c, definitions.c -------------+-> window.c -+-> pair.c -> scan.c
 *                        +-> ranges.c, keyless.c -> rows.c ------+
 *
 * Both servers keep changing, so unequal answers prove nothing at first. ranges.c and keyless.c
 * narrow them down to single rows, which are then in doubt. rows.c settles each doubt. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_COMPARE_IMPL_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_COMPARE_IMPL_H

#include "protocol/base/mem.h"
#include "tools/rows/log/decoder.h"
#include "tools/rows/log/schema.h"
#include "tools/rows/verify/lines.h"
#include "tools/rows/verify/lossless_read.h"
#include "tools/rows/verify/pass.h"

constexpr int COMPARE_SCAN_S = 86400;     /* timeout for reading a whole table */
constexpr int COMPARE_SQL_MAX = 16 << 20; /* bytes of a statement */
constexpr int FIRST_ROWS = 100;           /* that show a TRUNCATE, also after later inserts */
constexpr int SMALL_ROWS = 100000;        /* a table up to these sizes is read in about 100 ms */
constexpr int SMALL_BYTES = 16 << 20;
constexpr int KEY_PARTS_MAX = 32;
/* their columns fit into one answer, even if each table has a thousand */
constexpr int BATCH_TABLES = 250;

/* These engines keep no rows of their own, or lose them at each start. */
#define IS_COMPARED \
    "TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND IFNULL(ENGINE, '') NOT IN ('MEMORY', 'BLACKHOLE', 'FEDERATED', 'MRG_MyISAM', 'SPIDER', 'CONNECT', 'S3')"
#define USER_TABLES "FROM information_schema.TABLES WHERE " IS_USER_TABLE " AND " IS_COMPARED

#define PASS_TURN_IS_OVER "the turn is over"

enum side { SOURCE, REPLICA, SIDES };
constexpr int ON_SOURCE = 1 << SOURCE;
constexpr int ON_REPLICA = 1 << REPLICA;
constexpr int ON_BOTH = ON_SOURCE | ON_REPLICA;

struct table;

struct comparison {
    struct run *r;
    struct pass *pass;
    struct server *servers[SIDES];
    struct result answers[SIDES]; /* of pair_read */
    unsigned damaged_sides;       /* pair_read adds those on which the table is damaged */
    bool is_stopped;              /* the caller wants no more results */
    bool may_ask, needs_operator; /* for consent to a read that blocks writers */
    /* Called for each table in which nothing differs or is omitted; may be NULL. */
    void (*on_equal)(struct comparison *c, const struct table *t, const char *which_rows);

    /* pass.c */
    const struct lines *renamed; /* only these tables are compared; NULL: no such limit */

    /* pair.c */
    struct server source, locker, watchers[SIDES];
    unsigned long sessions[SIDES], locker_session;
    bool in_snapshot, is_locked;
    double worked_s; /* by the source for this comparison alone, since its last rest */
    double read_s;   /* by the source for the last answer */
    double lag_s;    /* the duration of the last pair_await */
    double checked_at, locked_at;

    /* definitions.c */
    bool has_compared_zones, has_one_zone;
};

/* ---- table.c ---- */

/* A key is a text: the exact forms (protocol/binlog/value.h) of its parts, in hexadecimal and with
 * commas between them. In a table without a usable index, the checksum of a row serves as its key.
 */
struct table {
    const char *database, *name;
    const char *partition; /* NULL: the whole table */
    char *quoted;          /* `database`.`name` */
    char *label;           /* the same, with the partition */
    unsigned n_mismatches;
    bool is_incomplete, may_block_writers;

    /* set by table_describe, as the source says */
    struct exact_table exact; /* without columns: the table does not exist */
    struct key_part {
        const struct exact_column *column;
        bool descends;
    } key[KEY_PARTS_MAX];
    size_t n_key;      /* 0: there is no usable index */
    uint32_t key_hash; /* changes with the definition of the key */
    bool is_innodb, is_small;
    uint64_t estimated_rows;
    struct buf from, row_sum, row_key, order; /* parts of statements */

    /* set by table_read_relations */
    struct table_schema schema;
    struct lines parents; /* tables from which a change may cascade to this one, quoted */
};

void table_init(struct table *t, const char *database, const char *name, const char *partition);
void table_release(struct table *t);
#define LOCAL_TABLE(name) __attribute__((cleanup(table_release))) struct table name = {.n_key = 0}
bool table_describe(struct comparison *c, struct table *t); /* false also if it does not exist */
bool table_read_relations(struct comparison *c, struct table *t);

/* Appends an expression whose bytes differ whenever the column's values do. */
void table_put_value(const struct comparison *c, const struct exact_column *column,
                     struct buf *sql);
enum key_test { KEY_IS, KEY_AFTER, KEY_UP_TO };
/* Appends a condition. An invalid key sets sql->err. */
void table_put_key_test(const struct table *t, enum key_test test, const char *key,
                        struct buf *sql);
/* Replaces `key` with that of a logged row. Cells that `image` lacks come from `before`. False: the
 * event does not tell. */
[[nodiscard]] bool table_logged_key(const struct table *t, const struct table_map *map,
                                    const struct cell *image, const struct cell *before,
                                    struct buf *key);

/* ---- pair.c ---- */

bool pair_open(struct comparison *c, struct run *r, struct server *replica, struct pass *pass);
void pair_close(struct comparison *c); /* also after a failed pair_open */
static inline bool pair_continues(const struct comparison *c)
{
    return run_ok(c->r) && !c->is_stopped;
}
bool pair_check_source(struct comparison *c); /* fails if the source is being replaced */

/* Runs a SELECT on one server, or on both at once, for c->answers. Cancels it if other users of the
 * table have to wait for it. `t` may be NULL. */
bool pair_read(struct comparison *c, const struct table *t, unsigned sides, const char *fmt, ...)
    PRINTF_LIKE(4);
/* The same, but the source's answer may be the one that another replica's pass has got (scan.h), at
 * any time since this pass began. So equal answers prove equality, and unequal ones nothing. `key`
 * identifies the answer; NULL: the statement does. Call it without a lock or a snapshot, because
 * it may rest first. */
bool pair_share(struct comparison *c, const struct table *t, unsigned sides, const char *key,
                const char *fmt, ...) PRINTF_LIKE(5);
const char *pair_value(const struct comparison *c, enum side side, size_t row, size_t column);
bool pair_sums_agree(const struct comparison *c); /* the first two values of both answers */
/* The transactions that a read on the source may have seen so far. The caller frees them. */
struct gtid_set *pair_source_gtids(struct comparison *c);
/* Waits until the replica has applied them. */
bool pair_await(struct comparison *c);
bool pair_sleep_until(struct comparison *c, double until); /* a time of clock_seconds */
void pair_rest(struct comparison *c); /* after pair_read: sleeps for as long as the rate requires */

void pair_begin_snapshot(struct comparison *c, enum side side);
/* Until pair_release, pair_read sees the row with this key on both servers after the same
 * transactions. `key` NULL: the whole table. False: that would make the source's clients wait for
 * too long. */
bool pair_align(struct comparison *c, struct table *t, const char *key);
void pair_release(struct comparison *c); /* ends snapshots and locks, also after a failure */

void pair_omit(struct comparison *c, const char *what, const char *why, bool is_gap);
void pair_omit_rows(struct comparison *c, struct table *t, const char *why); /* a gap */

/* ---- window.c ---- */

/* The end of the source's binlog. The places of this file have no era. */
struct log_place window_end(struct comparison *c);
/* A place before which every transaction is visible on the source. */
struct log_place window_begin(struct comparison *c);
/* Waits briefly until the node has the log up to this place, and gives the place its era. */
bool window_await_log(struct run *r, struct log_place *end);
/* Calls `visit` for each item from `begin` to the present end of the source's binlog. False, with
 * the run still intact: the cluster's log cannot supply them. */
typedef void window_visit(void *arg, struct log_item *item);
bool window_read(struct comparison *c, const struct log_place *begin, window_visit *visit,
                 void *arg);

/* Calls `visit` for each key that a log item has written or removed. Returns false if the item may
 * have changed other rows of the table. */
typedef void window_visit_row(void *arg, const char *key);
bool window_each_row(struct table *t, struct log_item *item, window_visit_row *visit, void *arg);
bool window_is_of_table(const struct table *t, const struct log_item *item);

/* ---- renames.c ---- */

#define RENAMED_TABLES "the tables that were renamed during the pass"

/* Opens the log at this time, in seconds since 1970. Returns NULL if the run has failed. */
struct log_decoder *renames_open(struct comparison *c, uint64_t since);
/* Reads to the end of the log, and replaces `renamed` with the names in the statements that have
 * moved rows to another table. Returns false if there are none. */
bool renames_read(struct comparison *c, struct log_decoder *decoder, struct lines *renamed);
/* If `table` is NULL, any table of the schema counts. */
bool renames_have(const struct lines *renamed, const char *schema, const char *table);

/* ---- rows.c ---- */

constexpr int ROWS_BATCH = 200;
constexpr int VERSION_SIZE = 24;

enum doubt_state {
    DOUBT_OPEN,
    DOUBT_EQUAL,
    DOUBT_CERTAIN, /* the row differs, but its values have not been read yet */
    DOUBT_DIFFERS
};

/* A row that may differ. */
struct doubt {
    const char *key;
    enum doubt_state state;
    /* As last read: the row's checksum, or without an index its number of copies. "": no such row.
     */
    char versions[SIDES][VERSION_SIZE];
    bool is_steady; /* the last two reads agree, and the log has no write to the row */

    /* for DOUBT_DIFFERS */
    char *shown_key, *shown[SIDES];
};

struct doubts {
    struct table *table;
    struct doubt all[ROWS_BATCH]; /* sorted by key */
    size_t n;
};

/* Appends a statement that returns the key, the version and `more` columns of each row that meets a
 * condition, or of the doubts in a state. */
void rows_put_select(struct table *t, const char *more, const char *condition, struct buf *sql);
void rows_put_select_doubts(struct table *t, const char *more, const struct doubt *doubts, size_t n,
                            enum doubt_state state, struct buf *sql);
/* Adds the keys for which c->answers to such a statement disagree. */
void rows_add_doubts(struct comparison *c, struct lines *keys);
/* Reports those of the rows that really differ, and empties the list. */
void rows_settle(struct comparison *c, struct table *t, struct lines *keys);
bool rows_are_wanted(const struct comparison *c, const struct table *t); /* below max_rows */

/* ---- mismatch.c ---- */

/* Reads the values of the rows with DOUBT_CERTAIN. A row that has changed meanwhile is open again.
 */
void mismatch_describe(struct comparison *c, struct table *t, struct doubt *doubts, size_t n);

/* ---- ranges.c, keyless.c ---- */

void ranges_compare_next(struct comparison *c, struct table *t, struct walk *walk);
void ranges_compare_first_rows(struct comparison *c, struct table *t);
uint64_t keyless_compare(struct comparison *c, struct table *t); /* returns the number of rows */
bool keyless_first_rows_agree(struct comparison *c, struct table *t);

/* ---- batch.c, sizes.c ---- */

enum batch_kind {
    BATCH_IGNORED = 1, /* it belongs to the server, or to a session */
    BATCH_VIEW = 2,
    BATCH_WITHOUT_ROWS = 4, /* see IS_COMPARED */
    BATCH_INNODB = 8,
    BATCH_OTHER_ENGINE = 16,
    BATCH_WITH_ROWS = BATCH_INNODB | BATCH_OTHER_ENGINE,
    BATCH_ANY_TABLE = BATCH_WITH_ROWS | BATCH_WITHOUT_ROWS
};

/* Some tables and views of a schema, in the order of their names. The batches of a schema cover all
 * possible names, including those that only the replica has. */
struct batch {
    const char *schema;
    const char *after, *up_to; /* names; NULL: no limit */
    struct batch_table {
        const char *name;
        enum batch_kind kind;
        bool is_plain; /* it is known to have no history, which a simple SELECT would not see */
        char why[40];  /* for BATCH_WITHOUT_ROWS */
    } tables[BATCH_TABLES];
    size_t n;
};

/* These fill a sorted list, and open no table. */
bool batch_list_schemas(struct comparison *c, struct lines *schemas);
bool batch_list_names(struct comparison *c, const char *schema, struct lines *names);
/* Reads the batch that begins with names->all[first]. It is empty if `first` is names->n. */
bool batch_read(struct comparison *c, const char *schema, const struct lines *names, size_t first,
                struct batch *b);
/* Appends a condition for the tables of these kinds. False: the batch has none. */
bool batch_put_condition(const struct batch *b, unsigned kinds, const char *schema_column,
                         const char *table_column, struct buf *sql);
/* Returns the estimated bytes before each of these tables of a schema, and then their sum. `schema`
 * NULL: the names are those of schemas. The caller frees the array. */
uint64_t *sizes_before_each(struct comparison *c, const char *schema, const struct lines *names);

/* ---- definitions.c ---- */

void definitions_compare_prepared_xa(struct comparison *c);
void definitions_compare_server(struct comparison *c); /* schemas, accounts and events */
/* The last batch of a schema includes its routines. `thoroughly`: also what the catalog
 * does not show (column_definitions.h). That needs temporary tables, which the failover account may
 * not make. */
void definitions_compare_batch(struct comparison *c, const struct batch *b, bool thoroughly);

/* ---- cut.c ---- */

/* Compares the rows that were cut after this source change. Returns why it has left some of them
 * out, or NULL. */
const char *cut_compare(struct comparison *c, uint64_t change);

/* ---- pass.c ---- */

/* Does a short part of the work on a described table. Returns true after the last part. */
typedef bool table_step(struct comparison *c, struct table *t, void *arg);
/* Runs the steps. Describes the table again after DDL, and omits it if statements keep failing. */
void pass_run_steps(struct comparison *c, struct table *t, table_step *step, void *arg);
void pass_compare_table(struct comparison *c, struct table *t); /* all rows */
void pass_compare_all(struct comparison *c);

#endif
