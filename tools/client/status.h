/* status.h: the state of a cluster, as `holdfast status` and holdfast-watch show it. */
#ifndef HOLDFAST_TOOLS_CLIENT_STATUS_H
#define HOLDFAST_TOOLS_CLIENT_STATUS_H

#include "tools/client/node.h"
#include "tools/client/out.h"

enum status_form { STATUS_AS_TEXT, STATUS_AS_JSON, STATUS_AS_CHECK };

/* Asks the node, and appends the status to `out`. Returns an enum outcome; for STATUS_AS_CHECK, an
 * exit status like that of Nagios plugins. */
int status_show(struct node *node, enum status_form form, struct buf *out);

/* Finds a value in the rows of SHOW STATUS LIKE 'Holdfast_%'. `name` is without the prefix
 * Holdfast_. NULL: there is no such row. */
const char *status_get(const struct result *status, const char *name);
/* Like status_get, but returns "" instead of NULL. */
const char *status_get_text(const struct result *status, const char *name);
void status_verdict(struct buf *b, const struct result *status); /* the line "protected: ..." */
/* Print what is known about the source. `replica` is the answer to SHOW REPLICA STATUS, whose
 * columns are printed too. NULL: only the status variables are printed. status_source_json adds
 * members to an open object. */
void status_source_text(struct buf *b, unsigned indent, const struct result *status,
                        const struct result *replica);
void status_source_json(struct json *j, const struct result *status, const struct result *replica);

#endif
