/* mem.h: memory for our own small structs. These functions terminate the process when memory runs
 * out. The other nodes then carry on, which is safer than error paths that no test exercises. If
 * the network or a file decides the size, use struct buf, which has a maximum and an error. */
#ifndef HOLDFAST_MEM_H
#define HOLDFAST_MEM_H

#include <stddef.h>

void *mem_new(size_t n);                            /* zeroed */
void *mem_array(size_t count, size_t size);         /* zeroed */
void *mem_grow(void *p, size_t count, size_t size); /* as realloc; new memory is not zeroed */
void *mem_dup(const void *p, size_t n);
char *mem_str(const char *s); /* a copy; NULL for NULL */
void mem_free(void *p);
/* Declares a string that is freed at the end of its block. It must be initialized at once. */
#define LOCAL_STR(name) __attribute__((cleanup(mem_free_local))) char *name
static inline void mem_free_local(char **s)
{
    mem_free(*s);
}
/* Returns a new struct with the given members. The other members are zero. */
#define MEM_NEW(type, ...) ((type *)mem_dup(&(type){__VA_ARGS__}, sizeof(type)))
/* Removes an item from a list that is linked by `next`. Does nothing if it is not in the list. */
#define MEM_UNLINK(list, item) \
    do { \
        typeof(item) *at_ = &(list); \
        while (*at_ && *at_ != (item)) { \
            at_ = &(*at_)->next; \
        } \
        *at_ = *at_ ? (item)->next : nullptr; \
    } while (0)

/* Returns a new string, formatted as by printf. */
char *mem_printf(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

#endif
