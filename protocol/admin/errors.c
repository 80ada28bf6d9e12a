/* errors.c: converts between the names and the numbers in the tables of errors.h. */
#include "protocol/admin/errors.h"

#include "protocol/base/check.h"
#include "protocol/wire/packet.h"

#include <stddef.h>

#define ERROR_CASE(name, ...) case ERROR_##name:

const char *error_name_text(enum error_name name)
{
    CHECK(name != ERROR_NONE);
    switch (name) {
#define ERROR_TEXT(name, ...) ERROR_CASE(name, ) return #name;
        COMMAND_ERRORS(ERROR_TEXT)
        NODE_ERRORS(ERROR_TEXT)
    default: return "";
    }
}

unsigned short error_number(enum error_name name)
{
    CHECK(name >= ERROR_no_leader);
    return (unsigned short)name;
}

enum error_name error_name_of(unsigned number)
{
    switch (number) {
        NODE_ERRORS(ERROR_CASE)
        return (enum error_name)number;
    case ER_DBACCESS_DENIED:
    case ER_SPECIFIC_ACCESS_DENIED: return ERROR_access_denied;
    case ER_PARSE: return ERROR_syntax_error;
    case ER_SERVER_SHUTDOWN: return ERROR_shutting_down;
    case ER_WRONG_VALUE_FOR_VAR: return ERROR_invalid_argument;
    case ER_NOT_SUPPORTED_YET: return ERROR_not_supported;
    case ER_REPLICA_RUNS_MARIADB:
    case ER_REPLICA_RUNS_MYSQL: return ERROR_source_is_followed;
    default: return ERROR_statement_refused;
    }
}

bool error_passes(unsigned number)
{
#define PASSES(name, value, passes, meaning) || (number == (value) && (passes))
    return number == ER_SERVER_SHUTDOWN NODE_ERRORS(PASSES);
}
