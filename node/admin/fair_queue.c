/* fair_queue.c: round robin between accounts; see fair_queue.h. */
#include "node/admin/fair_queue.h"

#include "protocol/base/mem.h"

#include <string.h>

struct fair_entry {
    struct fair_entry *next;
    void *item;
};

struct fair_line {
    struct fair_line *next;
    char *account;
    struct fair_entry *first, **last;
};

/* Returns the place of the account's line, or else the end of the list. */
static struct fair_line **find_line(struct fair_queue *q, const char *account)
{
    struct fair_line **at = &q->lines;
    while (*at && strcmp((*at)->account, account) != 0) {
        at = &(*at)->next;
    }
    return at;
}

void fair_queue_push(struct fair_queue *q, const char *account, void *item)
{
    struct fair_line **at = find_line(q, account);
    if (!*at) {
        *at = MEM_NEW(struct fair_line, .account = mem_str(account));
        (*at)->last = &(*at)->first;
    }
    struct fair_entry *entry = MEM_NEW(struct fair_entry, .item = item);
    *(*at)->last = entry;
    (*at)->last = &entry->next;
}

void *fair_queue_pop(struct fair_queue *q)
{
    struct fair_line *line = q->lines;
    if (!line) {
        return nullptr;
    }
    struct fair_entry entry = *line->first;
    mem_free(line->first);
    line->first = entry.next;
    q->lines = line->next;
    line->next = nullptr;
    if (line->first) {
        *find_line(q, line->account) = line;
    } else {
        mem_free(line->account);
        mem_free(line);
    }
    return entry.item;
}
