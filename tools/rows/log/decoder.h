/* decoder.h: reads the cluster's binlog from a node, as transactions with statements and rows.
 *
 * The decoder crosses all eras, and returns each transaction once. It unpacks compressed events and
 * transactions, with bounded memory. It has a dedicated connection, so r->node stays usable. If
 * that connection is lost, it continues at the same place, through any node. On a terminal it shows
 * its progress. Errors are recorded in the run (run.h): the decoder never ends early without one.
 *
 * The caller owns the decoder and uses it on one thread. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_DECODER_H
#define HOLDFAST_TOOLS_ROWS_LOG_DECODER_H

#include "protocol/binlog/query.h"
#include "protocol/binlog/rows.h"
#include "tools/rows/log/names.h"

/* bytes, with the NUL */
constexpr int LOG_FILE_SIZE = 256;
constexpr int LOG_NAME_SIZE = 320;
constexpr int LOG_TIME_SIZE = 20;

struct log_place {
    uint64_t era;
    char file[LOG_FILE_SIZE];
    uint64_t offset;
};

struct log_txn {
    struct gtid gtid;       /* FLAVOUR_NONE: it has none */
    struct log_place place; /* where it begins */
    uint32_t server_id;     /* of the server that committed it first */
    uint32_t time;          /* when it was committed, in seconds since 1970 */
    /* It is the first part of an XA transaction in two phases; another one commits it or rolls it
     * back. Known at LOG_END. */
    bool is_xa_prepare;
    bool has_probe_row; /* the decoder omits that row (protocol/binlog/probe.h); known at LOG_END */
};

/* Negative, 0 or positive: is `a` before, at or after `b` in the log? */
[[nodiscard]] int log_place_compare(const struct log_place *a, const struct log_place *b);

/* the name under which users know it; see names.h */
void log_txn_name(const struct log_txn *txn, char name[LOG_NAME_SIZE]);
void log_time_text(uint32_t time, char text[LOG_TIME_SIZE]);     /* "2026-11-21 14:03:11", UTC */
void log_time_json(uint32_t time, char text[LOG_TIME_SIZE + 1]); /* "2026-11-21T14:03:11Z" */

/* A table as one TABLE_MAP event describes it. Equal events give the same struct, as long as the
 * decoder keeps it: at least until the end of the statement. */
struct log_table {
    struct table_map map;
    /* Why the columns could not be read, such as an unknown type; NULL: they were. Otherwise `map`
     * has only the names of database and table, and rows_next fails. */
    char *unreadable;
    struct span body; /* of the event: without header and checksum */
    void *known;      /* for the caller, who may note here what it has found out; NULL at first */
};

enum log_item_kind {
    LOG_BEGIN,     /* a transaction begins */
    LOG_STATEMENT, /* query.text is the statement that made the following rows */
    LOG_QUERY,     /* `query` is a statement that was logged as such; also BEGIN and COMMIT */
    LOG_ROWS,      /* `rows` has changed rows of `table` */
    LOG_INCIDENT,  /* the source says that changes are missing in its binlog here */
    LOG_END        /* the transaction ends */
};

/* One piece of a transaction, as log_decoder_next returns it. Its pointers are valid until that
 * function is called again. */
struct log_item {
    enum log_item_kind kind;
    const struct log_txn *txn;
    struct event_query query;
    struct log_table *table;
    struct rows_event rows;
};

struct log_decoder;

/* The first of these that is given says where to begin. Without any: at the oldest transaction. */
struct log_start {
    const struct log_place *place;
    const struct txn_names *names; /* at the first of them, or somewhat before it */
    uint32_t since; /* at the first transaction of that time, or somewhat before it */
    bool at_end;
};

/* NULL: the run has failed. follow: the decoder has no end, but waits for new commits. */
struct log_decoder *log_decoder_open(struct run *r, const struct log_start *start, bool follow);
void log_decoder_close(struct log_decoder *decoder); /* NULL is allowed */

/* Returns false at the end of what is committed, or if the run has failed. A call after the end
 * goes on with what was committed since. */
bool log_decoder_next(struct log_decoder *decoder, struct log_item *item);

/* From now on the decoder may leave out transactions that only change rows of other tables than
 * these (protocol/binlog/pattern.h; NULL: it leaves out none). It returns all others completely,
 * and never leaves out DDL, other statements or incidents. */
void log_decoder_want_tables(struct log_decoder *decoder, const char *patterns);
bool log_decoder_has_skipped(const struct log_decoder *decoder); /* has it left out any? */

/* Did the decoder begin with the oldest transaction that the cluster has? */
bool log_decoder_began_at_oldest(const struct log_decoder *decoder);

/* The format description event of the file that was read last: its bytes, and as the result its
 * content. NULL: none was read yet. */
const struct event_format *log_decoder_format(const struct log_decoder *decoder,
                                              struct span *event);

#endif
