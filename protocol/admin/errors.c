/* errors.c: looks up error numbers in the table of errors.h. */
#include "protocol/admin/errors.h"

#include "protocol/wire/packet.h"

#include <stddef.h>

const char *admin_error_name(unsigned number)
{
#define NAME_OF(NAME, value, name, ...) \
    if (number == (value)) { \
        return name; \
    }
    ADMIN_ERRORS(NAME_OF)
#undef NAME_OF
    return NULL;
}

bool admin_error_passes(unsigned number)
{
#define PASSES(NAME, value, name, passes, meaning) || (number == (value) && (passes))
    return number == ER_SERVER_SHUTDOWN ADMIN_ERRORS(PASSES);
#undef PASSES
}
