/* status.h: the state of a cluster, as `holdfast status` and holdfast-watch show it. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_STATUS_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_STATUS_H

#include "protocol/admin/status_variables.h"
#include "tools/common/client/node.h"
#include "tools/common/client/out.h"

enum status_form { STATUS_AS_TEXT, STATUS_AS_VERBOSE_TEXT, STATUS_AS_JSON, STATUS_AS_CHECK };

/* The exit status of STATUS_AS_CHECK, as monitoring systems expect it of their plugins. */
enum status_check { CHECK_IS_OK, CHECK_IS_WARNING, CHECK_IS_CRITICAL, CHECK_IS_UNKNOWN };

/* Asks the node, and appends the status to `out`. Returns an enum outcome; for STATUS_AS_CHECK, an
 * enum status_check. *is_protected gets the verdict; the pointer may be NULL. */
[[nodiscard]] int status_show_verdict(struct node *node, enum status_form form, struct buf *out,
                                      bool *is_protected);
#define status_show(node, form, out) status_show_verdict(node, form, out, nullptr)

/* Judges the leader's status and the answer to SHOW PROBLEMS (NULL: there was none). */
enum status_check status_judge(const struct result *status, const struct result *problems);
void status_begin_check(struct buf *out, enum status_check state); /* "HOLDFAST OK - " */

/* Finds a variable in the rows of SHOW STATUS. NULL: the node has not sent it, for example because
 * it runs another version. A caller that decides something must treat that as an error. */
const char *status_value(const struct result *status, enum status_variable variable);

/* The answer to SHOW CLUSTER MEMBERS, as a table. */
void status_put_members(struct buf *b, const struct result *members, size_t indent);

/* ---- status_source.c ---- */

/* Print what is known about the source. `replica` is the answer to SHOW REPLICA STATUS, whose
 * columns are printed too. NULL: only the status variables are printed. status_source_json adds
 * members to an open object. */
void status_source_text(struct buf *b, unsigned indent, const struct result *status,
                        const struct result *replica);
void status_source_json(struct json *j, const struct result *status, const struct result *replica);

constexpr int STATUS_TITLE_WIDTH = 15; /* characters before the value in a line "title: value" */

void status_json_writes(struct json *j, const struct result *status); /* the object "writes" */

/* Like status_value, for display only: "" if the variable is missing. */
const char *status_shown(const struct result *status, enum status_variable variable);
/* Writes a variable as a string; null if it is empty or missing. */
void status_json_str(struct json *j, const char *key, const struct result *status,
                     enum status_variable variable);
/* The same for a variable that is yes or no. */
void status_json_bool(struct json *j, const char *key, const struct result *status,
                      enum status_variable variable);

#endif
