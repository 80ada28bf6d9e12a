/* quote.c: puts texts and names into SQL statements. */
#include "tools/common/client/quote.h"

#include "protocol/wire/statement.h"

void sql_literal(struct buf *b, const char *before, const char *text)
{
    buf_str(b, before);
    statement_quote(b, text);
}

void sql_name(struct buf *b, const char *before, const char *name)
{
    buf_printf(b, "%s`", before);
    for (; *name; name++) {
        buf_printf(b, "%s%c", *name == '`' ? "`" : "", *name);
    }
    buf_str(b, "`");
}
