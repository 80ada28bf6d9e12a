/* quote.h: puts texts and names into SQL statements. Both functions first append `before`, which is
 * a part of the statement. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_QUOTE_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_QUOTE_H

#include "protocol/base/buf.h"

void sql_literal(struct buf *b, const char *before, const char *text); /* 'text' */
void sql_name(struct buf *b, const char *before, const char *name);    /* `name` */

#endif
