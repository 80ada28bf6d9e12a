/* collation.h: the collations and character sets of MySQL and MariaDB. Pure functions. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_COLLATION_H
#define HOLDFAST_PROTOCOL_BINLOG_COLLATION_H

#include "protocol/binlog/gtid.h"

constexpr int COLLATION_NAME_SIZE = 64; /* bytes, with the NUL */

/* Finds the name of a collation of MySQL or MariaDB by its number, which is what events contain.
 * Returns false if the number is unknown. */
[[nodiscard]] bool collation_name(enum flavour flavour, uint64_t id,
                                  char name[COLLATION_NAME_SIZE]);

/* The length of the character set's name, with which the name of the collation begins. */
size_t collation_charset_length(const char *name);

#endif
