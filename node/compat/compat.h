/* compat.h: what the files of node/compat give each other, and what node/statements.c passes to the
 * dispatcher. */
#ifndef HOLDFAST_NODE_COMPAT_COMPAT_H
#define HOLDFAST_NODE_COMPAT_COMPAT_H

#include "node/admin/handler.h"

/* ---- variables.c: system variables ---- */

struct sql_variable;

const struct sql_variable *sql_variable_find(const struct sql_call *call, const char *name);
extern const struct sql_names SQL_NAMES; /* gives expressions all variables and functions */
bool sql_function(struct sql_call *call, const char *name, struct sql_value *args, size_t n,
                  struct sql_value *value);
/* Called on the loop: returns the value that a statement on a worker has asked for (sql_ask). The
 * caller frees the result. NULL: the variable is unknown. */
char *sql_variable_tell(struct sql_call *call, const char *name);
/* Does a variable with this name exist that is not a cluster setting? */
[[nodiscard]] bool sql_variable_find_fixed(const char *name);
bool sql_variable_settable(const struct sql_variable *variable);

/* ---- tool_refusals.c ---- */

/* True: the statement would mislead a tool, and has got an error. */
bool sql_refuse_tool_select(struct sql_call *call);
bool sql_refuse_tool_set(struct sql_call *call, const char *name); /* `name`: a session variable */

#endif
