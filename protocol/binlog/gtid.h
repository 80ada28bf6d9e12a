/* gtid.h: single GTIDs, and sets of them, for MySQL and MariaDB.
 *
 * A MySQL set has sorted intervals of transaction numbers for each (uuid, tag).
 *
 * A MariaDB "set" is a *state*, like gtid_binlog_state. It has the last sequence number of each
 * (domain, server) pair. For each domain it also knows which server wrote last: that pair is the
 * domain's newest. A position (gtid_slave_pos, @slave_connect_state) is a state with one pair in
 * each domain. MariaDB may skip numbers and does not say which ones. So a pair with number N stands
 * for all numbers of that pair up to N. Where that matters, the functions below say what they do
 * with states.
 *
 * The caller owns a set, uses it on one thread at a time, and frees it with gtid_set_free. If there
 * is no memory, the process exits (mem.h). A peer cannot cause that with a short message: the
 * memory for a set grows with the bytes that were read, and a set has at most GTID_SET_MAX
 * intervals. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_GTID_H
#define HOLDFAST_PROTOCOL_BINLOG_GTID_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/err.h"

#include <stddef.h>
#include <stdint.h>

enum flavour : uint8_t { FLAVOUR_NONE, FLAVOUR_MYSQL, FLAVOUR_MARIADB };

const char *flavour_name(enum flavour flavour); /* "none", "MySQL", "MariaDB" */

/* ---- one GTID ---- */

constexpr int GTID_TAG_MAX = 32;
constexpr int GTID_TEXT_SIZE = 96; /* bytes; enough for any GTID with its NUL */
constexpr int UUID_TEXT_SIZE = 37; /* bytes, with the NUL */

/* The largest transaction number of MySQL. MariaDB may use all 64 bits. */
#define GTID_GNO_MAX ((uint64_t)INT64_MAX - 1)

/* FLAVOUR_NONE is an anonymous transaction. The fields of the other flavour are 0, and so are the
 * unused bytes of the tag. */
struct gtid {
    enum flavour flavour;
    uint8_t uuid[16];
    char tag[GTID_TAG_MAX + 1]; /* lower case; "" if there is none */
    uint64_t gno;               /* transaction number; MariaDB: sequence number */
    uint32_t domain;
    uint32_t server;
};

bool gtid_equal(const struct gtid *a, const struct gtid *b);

/* Are the number and the tag valid, so that a set of this flavour can have the GTID? */
bool gtid_is_valid(const struct gtid *gtid);

/* Writes "uuid:5", "uuid:tag:5", "0-1-5" or "ANONYMOUS". Cuts the text if `size` is too small. */
void gtid_text(const struct gtid *gtid, char *text, size_t size);

/* Reads exactly one GTID of that flavour. E_INVALID with a message if the text is anything else. */
[[nodiscard]] int gtid_parse(struct gtid *gtid, enum flavour flavour, const char *text,
                             struct errmsg *em);

void uuid_text(const uint8_t uuid[16], char text[UUID_TEXT_SIZE]);
/* Makes a UUID (version 4) of random bytes, and writes it as text. */
void uuid_make(uint8_t random[16], char text[UUID_TEXT_SIZE]);
/* Reads a UUID with or without dashes. E_INVALID if the text is anything else. */
[[nodiscard]] int uuid_parse(uint8_t uuid[16], const char *text);

/* ---- sets ---- */

/* A set has at most this many intervals; for MariaDB, this many (domain, server) pairs. */
constexpr int GTID_SET_MAX = 4 * 1024 * 1024;

struct gtid_set;

struct gtid_set *gtid_set_new(enum flavour flavour); /* FLAVOUR_MYSQL or FLAVOUR_MARIADB */
void gtid_set_free(struct gtid_set *set);            /* NULL is allowed */
/* Declares a pointer to a set. The set is freed at the end of the block. */
#define LOCAL_GTIDS(name) __attribute__((cleanup(gtid_set_drop))) struct gtid_set *name
static inline void gtid_set_drop(struct gtid_set **set)
{
    gtid_set_free(*set);
}
struct gtid_set *gtid_set_copy(const struct gtid_set *set);
void gtid_set_clear(struct gtid_set *set);
enum flavour gtid_set_flavour(const struct gtid_set *set);
bool gtid_set_is_empty(const struct gtid_set *set);

/* Do the sets have the same flavour and the same members? MariaDB: the same (domain, server) pairs
 * with the same numbers, and the same server that wrote last in each domain. */
bool gtid_set_equal(const struct gtid_set *a, const struct gtid_set *b);

/* Number of transactions, at most UINT64_MAX. MariaDB: number of (domain, server) pairs. */
uint64_t gtid_set_count(const struct gtid_set *set);
/* Bytes of memory that the set uses. */
size_t gtid_set_memory(const struct gtid_set *set);
/* Number of intervals (MariaDB: pairs). */
size_t gtid_set_intervals(const struct gtid_set *set);

/* Adds a GTID; it may be in the set already. MariaDB: the (domain, server) pair gets this number,
 * even if it is lower than before, and becomes the newest of its domain. A server's binlog state
 * changes in the same way. E_INVALID: other flavour, anonymous, or invalid number. E_TOOBIG: the
 * set already has GTID_SET_MAX intervals. */
[[nodiscard]] int gtid_set_add(struct gtid_set *set, const struct gtid *gtid);

/* Adds n consecutive GTIDs, beginning with this one. For MariaDB, n must be 1. */
[[nodiscard]] int gtid_set_add_range(struct gtid_set *set, const struct gtid *gtid, uint64_t n);
/* MySQL only: the number of consecutive GTIDs, beginning with this one, that are not in the set. 0:
 * this one is in the set. UINT64_MAX: neither this one nor any later one is. */
uint64_t gtid_set_gap(const struct gtid_set *set, const struct gtid *gtid);

/* MySQL: is the GTID in the set? MariaDB: does the pair (domain, server) have this number or a
 * higher one? A MariaDB source asks this about its binlog state when a replica names a GTID, and
 * answers "not in the master's binlog" if not. A position has only one server of each domain, so
 * use gtid_set_within_position to ask whether a replica has everything. */
bool gtid_set_contains(const struct gtid_set *set, const struct gtid *gtid);

/* Operations on two sets of the same flavour (otherwise E_INVALID or false). Both may be the same
 * set. E_TOOBIG: together they have more than GTID_SET_MAX intervals.
 *
 * For MariaDB, whose sets have one number for each (domain, server) pair:
 * - union: each pair gets the higher number. The newest pair of a domain is that of `other`, unless
 *   `to` contained that GTID before.
 * - subtract: keeps the pairs of `to` that `other` lacks or has with a lower number. Their numbers
 *   stay the same.
 * - intersect: keeps the pairs that are in both, with the lower number.
 * - subset: each pair of `a` must be in `b` with the same number or a higher one.
 *
 * If subtract or intersect removes the newest pair of a domain, the pair with the highest number
 * becomes the newest. */
[[nodiscard]] int gtid_set_union(struct gtid_set *to, const struct gtid_set *other);
[[nodiscard]] int gtid_set_subtract(struct gtid_set *to, const struct gtid_set *other);
[[nodiscard]] int gtid_set_intersect(struct gtid_set *to, const struct gtid_set *other);
bool gtid_set_subset(const struct gtid_set *a, const struct gtid_set *b);

/* Keeps only the GTIDs of `set` whose uuid (MariaDB: domain) occurs in `other` too. Tags are
 * ignored. E_INVALID: the flavours differ. */
[[nodiscard]] int gtid_set_keep_related(struct gtid_set *set, const struct gtid_set *other);

/* Returns the transactions of a MySQL set that have this server_uuid, which the caller frees. The
 * result is empty for another flavour, and if `uuid` is invalid. */
struct gtid_set *gtid_set_of_uuid(const struct gtid_set *set, const char *uuid);

/* MariaDB only. May a replica start at a place in a binlog without missing anything? `state` is the
 * state of the binlog at that place (a file's GTID_LIST), and `position` is the replica's position.
 * True if `position` has each domain of `state`, and its GTID there is either the domain's newest
 * in `state` or not contained in `state`. */
bool gtid_set_within_position(const struct gtid_set *state, const struct gtid_set *position);

/* MariaDB only: the newest GTID of a domain, and the last one of a (domain, server) pair. False if
 * there is none. */
[[nodiscard]] bool gtid_set_newest(const struct gtid_set *set, uint32_t domain, struct gtid *gtid);
[[nodiscard]] bool gtid_set_last(const struct gtid_set *set, uint32_t domain, uint32_t server,
                                 struct gtid *gtid);

/* Gives some member of the set; for MySQL, one at the end of an interval. False if the set is
 * empty. */
[[nodiscard]] bool gtid_set_pick(const struct gtid_set *set, struct gtid *gtid);

/* Keeps only the first `max` intervals (MariaDB: pairs). */
void gtid_set_cut(struct gtid_set *set, size_t max);

/* MariaDB only: gives one GTID for each (domain, server) of the set, in the order of
 * gtid_set_print. Start with *at = 0. *newest: it is the newest one of its domain; `newest` may be
 * NULL. Returns false at the end. */
[[nodiscard]] bool gtid_set_next(const struct gtid_set *set, size_t *at, struct gtid *gtid,
                                 bool *newest);

/* ---- text ---- */

/* Reads a text into `set`, which has its flavour already, and replaces the content. After an error
 * the set is empty. Blanks and line ends are allowed around every part (MariaDB: every GTID); "" is
 * the empty set. MySQL: `uuid:1-3:5:tag:1,uuid...` in any order; overlapping intervals are joined.
 * MariaDB: `0-1-5,0-2-7,...`; the last pair of a domain is its newest. E_INVALID, E_TOOBIG. */
[[nodiscard]] int gtid_set_parse(struct gtid_set *set, const char *text, size_t n,
                                 struct errmsg *em);

/* Reads MySQL's gtid_owned, such as "uuid:7#11:8#12", without the threads that own the GTIDs. The
 * caller frees the set. NULL: the text is invalid. */
[[nodiscard]] struct gtid_set *gtid_set_of_owned(const char *text);

/* Appends the standard text. MySQL: sorted by uuid, then by tag, without blanks. MariaDB: as in
 * gtid_binlog_state, sorted by domain, then by server, but with the newest pair of a domain
 * last. */
void gtid_set_print(const struct gtid_set *set, struct buf *out);
/* MariaDB: appends only the newest GTID of each domain, as in gtid_slave_pos. MySQL: same as
 * gtid_set_print. */
void gtid_set_print_position(const struct gtid_set *set, struct buf *out);
/* MySQL: appends the text with a line break after each comma, as the server returns it. MariaDB:
 * same as gtid_set_print. */
void gtid_set_print_lines(const struct gtid_set *set, struct buf *out);

/* ---- bytes ---- */

/* MySQL: appends the set as PREVIOUS_GTIDS and COM_BINLOG_DUMP_GTID contain it, in the tagged
 * format if any member has a tag. MariaDB: appends the body of GTID_LIST, with its four flag bits
 * 0, and with two bytes of padding if the state is empty. */
void gtid_set_encode(const struct gtid_set *set, struct buf *out);

/* Reads what gtid_set_encode writes, and replaces the content. After an error the set is empty. It
 * rejects what MySQL rejects: unsorted, overlapping or empty intervals, and a count that does not
 * fit the bytes. Bytes after the set are left in the cursor; the caller checks with cur_done.
 * E_MALFORMED, E_TOOBIG. */
[[nodiscard]] int gtid_set_decode(struct gtid_set *set, struct cur *c, struct errmsg *em);

/* ---- transactions that a MariaDB server never logged ---- */

/* A replica with log_slave_updates=0 does not log what it replicates. When it is promoted, its
 * binlog does not have the GTID at which the other replicas are. Only the sequence number shows
 * what is new, because the server continues to count from there.
 *
 * Example: db2 applied everything up to 0-1-40 and logged none of it. As the new source it logs
 * 0-2-41, 0-2-42 and so on. A replica at 0-1-40 must get these, although 0-1-40 never comes in
 * db2's binlog.
 *
 * A *mark* is the GTID (domain, server 0, number). It says that the new source has applied the
 * domain up to this number, although its binlog does not show it. No real server has the id 0. The
 * leader asks the new source for its state and makes the marks. As long as they count, they are
 * stored in the GTID state before each file of the new era (raft/state/state.c), where the
 * iterators find them. A domain that the source deletes from its binlog state gets a mark too. */

/* Adds a mark to *marks, which is created if it is NULL. */
void gtid_unlogged_mark(struct gtid_set **marks, uint32_t domain, uint64_t number);

/* For a MariaDB server that has applied all of `held`, but whose binlog state is only `has`: makes
 * a mark for each domain whose newest GTID the server did not log. A mark is a GTID with server id
 * 0 and the number of that newest GTID. The caller frees the result; NULL: no marks are needed. */
struct gtid_set *gtid_unlogged_marks(const struct gtid_set *held, const struct gtid_set *has);

/* Adds `marks` (GTIDs with server id 0, see gtid_unlogged_marks) to `set`. A mark becomes the
 * newest GTID of its domain only if `set` has no other GTID in that domain. `marks` may be NULL. */
void gtid_unlogged_add(struct gtid_set *set, const struct gtid_set *marks);
/* Removes the GTIDs with server id 0 from `set`. They stand for transactions that a source applied
 * but never logged (see gtid_unlogged_marks). Returns them as a new set that the caller frees.
 * NULL: there were none. */
struct gtid_set *gtid_unlogged_take(struct gtid_set *set);

/* `held` is the GTID state before a file. Does it say that the source never logged the newest GTID
 * of this domain (see gtid_unlogged_marks)? If so, that GTID does not come in the file or after
 * it. */
bool gtid_unlogged_in(const struct gtid_set *held, uint32_t domain);

/* ---- which of the transactions that we hold are missing on a server ---- */

/* This is used for the follow rule (the cluster only follows a source that has everything that the
 * cluster holds), and by the commands that bring the missing transactions to a server.
 *
 * MySQL: the difference of the sets `held` and `has`. MariaDB: `has` is the binlog state of the
 * server, and `applied` is its position as a replica (gtid_slave_pos), which counts because a
 * server may not log what it replicates. If `has` or `applied` has the newest GTID of `held` in a
 * domain, the server lacks nothing in that domain. If `applied` is NULL, each (domain, server) pair
 * is compared by itself. That finds errant transactions, which only one server has.
 *
 * The caller frees the sets that these functions return. */

/* The part of `held` that the server lacks; never NULL. MariaDB: the missing pairs, with the
 * numbers that we hold. */
struct gtid_set *gtid_lacking(const struct gtid_set *held, const struct gtid_set *has,
                              const struct gtid_set *applied);
/* MariaDB: lowers the position `applied` to the end of `held`. While the source commits, a replica
 * passes any sample of `held`, and that is no sign of another history. NULL if `applied` is. */
struct gtid_set *gtid_position_within(const struct gtid_set *applied, const struct gtid_set *held);

/* Would a replica that has all of `held` get anything from this server that is not in `held`?
 * MariaDB: only what the server logged after the newest GTID of `held` in each domain counts. A
 * replica never gets what the server logged before that (storage/iterator_position.c). */
bool gtid_brings_more(const struct gtid_set *held, const struct gtid_set *has);

/* MySQL: does the server have a later transaction than one that it lacks? False for MariaDB. */
bool gtid_lacking_is_gap(const struct gtid_set *lacking, const struct gtid_set *has);

/* The number of missing transactions. MariaDB may skip numbers, so there it is an upper limit. */
uint64_t gtid_lacking_count(const struct gtid_set *lacking, const struct gtid_set *has);

/* Can the number of missing transactions be known? False for MariaDB if `has` has no pair of one of
 * the servers, because then its first missing number is unknown. */
bool gtid_lacking_is_known(const struct gtid_set *lacking, const struct gtid_set *has);

/* Prints the missing transactions, such as "uuid:101-117" or "0-1-91 to 0-1-100". After `max` bytes
 * the text is cut and ends with "...". */
void gtid_lacking_print(const struct gtid_set *lacking, const struct gtid_set *has, size_t max,
                        struct buf *out);

/* Finds the GTIDs of `has` that a rewind has cut from an old source. NULL: there are none. `cuts`
 * may be NULL. For MySQL it is a set as text. For MariaDB it is a list of ranges, such as
 * "0-1-91..94,0-2-7..7". */
struct gtid_set *gtid_find_cut(const char *cuts, const struct gtid_set *has);
/* Reads the next MariaDB range, such as "0-1-91..94", and moves *text past it. False at the end. */
[[nodiscard]] bool gtid_next_cut(const char **text, struct gtid *first, uint64_t *last);

#endif
