/* headline.h: the verdict of `holdfast status`, as one short sentence. No I/O. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_HEADLINE_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_HEADLINE_H

#include "protocol/base/buf.h"
#include "protocol/wire/result.h"

/* Appends the line "protected: ...". `status` is the leader's answer to SHOW STATUS, and `problems`
 * the answer to SHOW PROBLEMS; NULL: there was none. */
void headline_put(struct buf *b, const struct result *status, const struct result *problems);

#endif
