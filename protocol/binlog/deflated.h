/* deflated.h: unpacks what MariaDB has compressed with zlib: the rows or the statement of an event
 * (log_bin_compress), and the values of COMPRESSED columns. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_DEFLATED_H
#define HOLDFAST_PROTOCOL_BINLOG_DEFLATED_H

#include "protocol/base/buf.h"
#include "protocol/base/cursor.h"
#include "protocol/base/err.h"

/* Appends the unpacked bytes. E_TOOBIG: they do not fit in `out`. Otherwise E_MALFORMED. */
[[nodiscard]] int deflated_unpack(struct cur packed, struct buf *out, struct errmsg *em);

#endif
