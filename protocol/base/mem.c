/* mem.c: allocation that cannot fail; see mem.h. */
#include "protocol/base/mem.h"

#include "protocol/base/check.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

[[noreturn]] static void out_of_memory(size_t n)
{
    fprintf(stderr, "holdfast: out of memory (%zu bytes wanted)\n", n);
    fflush(stderr);
    abort();
}

void *mem_array(size_t count, size_t size)
{
    void *p = calloc(count ? count : 1, size ? size : 1);
    if (!p) {
        out_of_memory(count * size);
    }
    return p;
}

void *mem_new(size_t n)
{
    return mem_array(1, n);
}

void *mem_grow(void *p, size_t count, size_t size)
{
    size_t n;
    CHECK(size > 0 && !ckd_mul(&n, count, size));
    void *q = realloc(p, n ? n : 1);
    if (!q) {
        out_of_memory(n);
    }
    return q;
}

void *mem_dup(const void *p, size_t n)
{
    void *q = mem_new(n);
    if (n) {
        memcpy(q, p, n);
    }
    return q;
}

char *mem_str(const char *s)
{
    return s ? mem_dup(s, strlen(s) + 1) : nullptr;
}

void mem_free(void *p)
{
    free(p);
}

char *mem_printf(const char *fmt, ...)
{
    char *s;
    va_list ap;
    va_start(ap, fmt);
    CHECK(vasprintf(&s, fmt, ap) >= 0);
    va_end(ap);
    return s;
}
