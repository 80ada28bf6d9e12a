/* headline.h: the two verdicts of `holdfast status`, as one short sentence each. No I/O. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_HEADLINE_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_HEADLINE_H

#include "protocol/admin/states.h"
#include "protocol/base/buf.h"
#include "protocol/wire/result.h"

/* Appends the line "protected: ...". `status` is the leader's answer to SHOW STATUS, and `problems`
 * the answer to SHOW PROBLEMS; NULL: there was none. */
void headline_put(struct buf *b, const struct result *status, const struct result *problems);

/* Appends "writes: ...", without a newline. */
void headline_put_writes(struct buf *b, const struct result *status);
/* Its parts. The text is "" where it does not apply. */
enum writes_state headline_writes_state(const struct result *status);
const char *headline_writes_seconds(const struct result *status);

#endif
