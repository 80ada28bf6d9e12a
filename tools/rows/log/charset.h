/* charset.h: converts texts from the character set of a column to UTF-8. One thread. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_CHARSET_H
#define HOLDFAST_TOOLS_ROWS_LOG_CHARSET_H

#include "protocol/base/buf.h"

/* Appends the text in UTF-8. False, and nothing is appended: the character set of this collation is
 * unknown here, the bytes are not valid in it, or the result would not convert back to them. */
[[nodiscard]] bool charset_to_utf8(const char *collation, struct span text, struct buf *out);

#endif
