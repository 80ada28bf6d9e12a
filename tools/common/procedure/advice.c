/* advice.c: shows statements that the operator has to run. */
#include "tools/common/procedure/advice.h"

#include <string.h>

void advice_say(const struct run *r, struct buf *sql)
{
    for (const char *at = buf_cstr(sql); *at; at += strcspn(at, "\n") + 1) {
        run_say(r, "  %.*s;", (int)strcspn(at, "\n"), at);
    }
}
