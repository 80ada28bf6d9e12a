/* gtid_set.h: private to gtid*.c: the structs of a GTID set. event_gtid.c uses the functions for
 * varints and tags, which tagged GTIDs need.
 *
 * gtid.c has the functions for single GTIDs. It passes most operations on sets to gtid_mysql.c or
 * gtid_mariadb.c. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_GTID_SET_H
#define HOLDFAST_PROTOCOL_BINLOG_GTID_SET_H

#include "protocol/binlog/gtid.h"

struct gtid_interval {
    uint64_t start;
    uint64_t end; /* the first number after the interval */
};

/* A sid is one (uuid, tag) with its intervals. There is at least one interval. They are sorted, and
 * neither overlap nor touch. */
struct gtid_sid {
    uint8_t uuid[16];
    char tag[GTID_TAG_MAX + 1];
    struct gtid_interval *at;
    size_t count, cap;
};

struct gtid_pair {
    uint32_t domain, server;
    uint64_t seq;
};

struct gtid_domain {
    uint32_t domain;
    /* id of the server that wrote last in this domain; the set has a pair for it */
    uint32_t newest;
};

struct gtid_set {
    enum flavour flavour;
    size_t total;          /* number of intervals of all sids (MariaDB: of pairs) */
    struct gtid_sid *sids; /* MySQL: sorted by uuid, tag */
    size_t sid_count, sid_cap;
    struct gtid_pair *pairs; /* MariaDB: sorted by domain, then by server */
    size_t pair_cap;
    struct gtid_domain *domains; /* MariaDB: sorted by domain */
    size_t domain_count, domain_cap;
};

/* The part of a set that gtid_set_subtract, gtid_set_intersect and gtid_set_keep_related keep. */
enum gtid_keep { GTID_KEEP_LACKING, GTID_KEEP_COMMON, GTID_KEEP_RELATED };

/* The texts of gtid_set_print, gtid_set_print_position and gtid_set_print_lines. */
enum gtid_text_form { GTID_TEXT_STANDARD, GTID_TEXT_POSITION, GTID_TEXT_LINES };

/* The operations that gtid_mysql.c and gtid_mariadb.c implement. The flavours have been checked. */
struct gtid_set_ops {
    void (*clear)(struct gtid_set *set);
    void (*copy)(struct gtid_set *to, const struct gtid_set *from); /* `to` is empty */
    bool (*equal)(const struct gtid_set *a, const struct gtid_set *b);
    int (*add)(struct gtid_set *set, const struct gtid *gtid);
    bool (*contains)(const struct gtid_set *set, const struct gtid *gtid);
    int (*unite)(struct gtid_set *to, const struct gtid_set *other);
    void (*keep)(struct gtid_set *to, const struct gtid_set *other, enum gtid_keep what);
    bool (*subset)(const struct gtid_set *a, const struct gtid_set *b);
    int (*parse)(struct gtid_set *set, struct cur *c, struct errmsg *em);
    void (*print)(const struct gtid_set *set, enum gtid_text_form form, struct buf *out);
    void (*encode)(const struct gtid_set *set, struct buf *out);
    int (*decode)(struct gtid_set *set, struct cur *c, struct errmsg *em);
};

extern const struct gtid_set_ops gtid_mysql_ops;
extern const struct gtid_set_ops gtid_mariadb_ops;

/* Makes sure that *array, whose elements have `size` bytes, has room for one element more than
 * `count`. */
void gtid_grow(void *array, size_t count, size_t *cap, size_t size);

/* Index of the first element that is not before `key`. The `count` elements are sorted. */
size_t gtid_place(const void *array, size_t count, size_t size, const void *key,
                  int (*compare)(const void *element, const void *key));

/* ---- reading text ---- */

void gtid_skip_blanks(struct cur *c);
/* Reads a decimal number of at most `max`. If there is none, returns false and sets c->bad. */
bool gtid_read_number(struct cur *c, uint64_t max, uint64_t *v);
/* Reads 32 hexadecimal digits, either with all four dashes or without any. */
bool gtid_read_uuid(struct cur *c, uint8_t uuid[16]);
/* Reads a tag and converts it to lower case. */
bool gtid_read_tag(struct cur *c, char tag[GTID_TAG_MAX + 1]);
bool gtid_tag_ok(const char *tag); /* Is the tag valid, and in lower case? */
/* Reads a MariaDB GTID: "domain-server-sequence". */
bool gtid_read_mariadb(struct cur *c, struct gtid_pair *pair);

/* ---- the varint of MySQL's serialization ---- */

/* The number of trailing 1 bits in the first byte says how many bytes follow. The value is in the
 * bits above them. */
uint64_t gtid_read_varint(struct cur *c);
void gtid_write_varint(struct buf *out, uint64_t v);

#endif
