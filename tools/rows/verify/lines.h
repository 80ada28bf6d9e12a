/* lines.h: a list of texts that can be sorted and searched. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_LINES_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_LINES_H

#include <stddef.h>

struct lines {
    size_t n, capacity;
    char **all __attribute__((counted_by(capacity)));
};

#define LOCAL_LINES(name) __attribute__((cleanup(lines_free))) struct lines name = {.n = 0}

void lines_free(struct lines *l); /* leaves an empty list */
void lines_add(struct lines *l, const char *line);
void lines_sort(struct lines *l); /* also removes duplicates */

/* These search sorted lists. */
bool lines_have(const struct lines *l, const char *line);
/* Keeps the lines that `with` has and `without` lacks. */
void lines_keep(struct lines *l, const struct lines *with, const struct lines *without);
void lines_add_only_in(struct lines *l, const struct lines *with, const struct lines *without);

#endif
