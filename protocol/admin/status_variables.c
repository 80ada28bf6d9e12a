/* status_variables.c: the names of the variables in status_variables.h. */
#include "protocol/admin/status_variables.h"

#define VARIABLE(name, ...) "Holdfast_" #name,
const char *const STATUS_NAMES[STATUS_COUNT] = {STATUS_VARIABLES(VARIABLE)};
#undef VARIABLE
