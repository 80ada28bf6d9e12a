/* dialect.h: the differences between the flavours and versions of database servers.
 *
 * A struct dialect has one field for each row of the tables in this folder (properties.def lists
 * them). Other code reads these fields instead of comparing versions or flavours, which
 * tools/dev/dialect-check enforces. Only the code for the two formats of binlogs and GTIDs, and for
 * the two replication protocols, tests an enum flavour.
 *
 * A dialect is a plain value, and its strings are constants. */
#ifndef HOLDFAST_PROTOCOL_DIALECT_DIALECT_H
#define HOLDFAST_PROTOCOL_DIALECT_DIALECT_H

#include "protocol/binlog/gtid.h"

struct dialect {
    enum flavour flavour; /* the format of the server's GTIDs and binlog */
    unsigned version;     /* 80023 is 8.0.23; 0 if unknown */
#define FLAG(name, value) bool name;
#define TEXT(name, value) const char *name;
#define NUMBER(name, value) uint64_t name;
#include "protocol/dialect/properties.def"
};

struct dialect dialect_of(enum flavour flavour, unsigned version);
/* `version` is a text such as "8.0.23-log" or "5.5.5-10.11.6-MariaDB". */
struct dialect dialect_parse(enum flavour flavour, const char *version);
/* Also takes the flavour from that text. */
struct dialect dialect_of_greeting(const char *version);
/* For a server that may not be running. Its files identify only MariaDB, MySQL 5.7, or MySQL 8.0
 * and later, so the result is the dialect of the oldest version in that group. */
struct dialect dialect_of_data_directory(bool has_mysql_ibd, bool has_aria_log_control);

/* Does this value of @@read_only stop ordinary accounts? False for NULL and "". */
bool dialect_is_read_only(const char *value);
/* Does this value of the server variable thread_handling mean that it uses a thread pool? */
bool dialect_is_thread_pool(const char *value);

/* Can this server program use the data directory of that server, without a major upgrade? */
bool dialect_can_open_data(const struct dialect *program, const struct dialect *data);

/* ---- two servers of the same flavour ---- */

/* A release series is, for example, 8.4 or 10.11. */
bool dialect_is_same_series(const struct dialect *a, const struct dialect *b);
bool dialect_is_older_series(const struct dialect *a, const struct dialect *b);
bool dialect_is_same_version(const struct dialect *a, const struct dialect *b);
bool dialect_is_older(const struct dialect *a, const struct dialect *b);

#endif
