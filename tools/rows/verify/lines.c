/* lines.c: a list of texts that can be sorted and searched. */
#include "tools/rows/verify/lines.h"

#include "protocol/base/mem.h"

#include <stdlib.h>
#include <string.h>

void lines_free(struct lines *l)
{
    for (size_t i = 0; i < l->n; i++) {
        mem_free(l->all[i]);
    }
    mem_free(l->all);
    *l = (struct lines){.n = 0};
}

void lines_add(struct lines *l, const char *line)
{
    if (l->n == l->capacity) {
        l->capacity = 2 * l->capacity + 16;
        l->all = mem_grow(l->all, l->capacity, sizeof *l->all);
    }
    l->all[l->n++] = mem_str(line);
}

static int lines_order(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void lines_sort(struct lines *l)
{
    size_t kept = 0;
    if (l->n) {
        qsort(l->all, l->n, sizeof *l->all, lines_order);
    }
    for (size_t i = 0; i < l->n; i++) {
        if (kept && !strcmp(l->all[kept - 1], l->all[i])) {
            mem_free(l->all[i]);
        } else {
            l->all[kept++] = l->all[i];
        }
    }
    l->n = kept;
}

bool lines_have(const struct lines *l, const char *line)
{
    return l->n && bsearch(&line, l->all, l->n, sizeof *l->all, lines_order);
}

void lines_keep(struct lines *l, const struct lines *with, const struct lines *without)
{
    size_t kept = 0;
    for (size_t i = 0; i < l->n; i++) {
        if (lines_have(with, l->all[i]) && !lines_have(without, l->all[i])) {
            l->all[kept++] = l->all[i];
        } else {
            mem_free(l->all[i]);
        }
    }
    l->n = kept;
}

void lines_add_only_in(struct lines *l, const struct lines *with, const struct lines *without)
{
    for (size_t i = 0; i < with->n; i++) {
        if (!lines_have(without, with->all[i])) {
            lines_add(l, with->all[i]);
        }
    }
}
