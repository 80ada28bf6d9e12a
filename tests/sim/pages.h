/* pages.h: the content of a simulated file. It is made of pages, which copies share until one of
 * them writes. A page of zeros takes no memory, nor does one that repeats the page before it. So
 * preallocated logs are cheap, and so is the copy of a whole disk. */
#ifndef HOLDFAST_SIM_PAGES_H
#define HOLDFAST_SIM_PAGES_H

#include <stddef.h>
#include <stdint.h>

struct page;

struct pages {
    struct page **v; /* a page that is NULL has only zeros */
    size_t count;
    uint64_t size; /* of the content, in bytes */
};

void pages_copy(struct pages *to, const struct pages *from); /* `to` must be empty */
void pages_free(struct pages *p);
/* data NULL: writes zeros. The file grows if necessary. */
void pages_write(struct pages *p, const void *data, size_t n, uint64_t at);
/* returns less than `n` only at the end of the file */
size_t pages_read(const struct pages *p, void *data, size_t n, uint64_t at);
uint64_t pages_extent(const struct pages *p); /* only zeros or repetitions follow it */
void pages_truncate(struct pages *p, uint64_t size);

#endif
