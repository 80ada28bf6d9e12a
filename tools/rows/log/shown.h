/* shown.h: a value of a row in the form in which people see it, and type it: a text in UTF-8, an
 * ENUM by its name. Metadata that the TABLE_MAP event is missing is not guessed. */
#ifndef HOLDFAST_TOOLS_ROWS_LOG_SHOWN_H
#define HOLDFAST_TOOLS_ROWS_LOG_SHOWN_H

#include "protocol/binlog/value.h"
#include "tools/common/procedure/run.h"

#define SHOWN_MAX (SIZE_MAX / 2) /* bytes; the size of an event bounds each value */

enum shown_kind {
    SHOWN_NUMBER,
    SHOWN_EITHER, /* an integer: `text` if its column is signed, and `if_unsigned` if not */
    SHOWN_DECIMAL,
    SHOWN_TIME, /* also a date */
    SHOWN_TEXT,
    SHOWN_JSON,
    SHOWN_BYTES /* binary, or a text that cannot be converted */
};

/* Begins zeroed, and can be used again and again. */
struct shown {
    enum shown_kind kind;
    struct buf text;
    struct buf exact; /* as in value.h; the bytes of SHOWN_BYTES */
    char if_unsigned[24];
};

/* Reads a CELL_VALUE. False: it is invalid, and the run has failed. */
bool shown_read(struct run *r, const struct table_map *map, size_t column, const struct cell *cell,
                struct shown *value);
void shown_free(struct shown *value);

/* as an SQL literal, safe for a terminal */
void shown_put_text(struct buf *out, const struct shown *value);
void shown_put_json(struct json *j, const char *key, const struct shown *value);

#endif
