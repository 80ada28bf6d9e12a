/* budget.c: memory and connections of clients, by account; see budget.h. If two threads ask at the
 * same moment, both may be refused although there was room for one. */
#include "node/serve/budget.h"

#include "protocol/base/mutation.h"

#include <stdint.h>

static void budget_add(struct budget *b, const struct budget_part *part, size_t more)
{
    atomic_fetch_add(&b->all, more);
    atomic_fetch_add(&b->of_account[part->account], more);
}

bool budget_take(struct budget *b, struct budget_part *part, size_t bytes)
{
    /* If the session shrinks, `more` wraps around. Adding it to the unsigned sums then
     * subtracts. */
    size_t more = bytes - part->bytes;
    budget_add(b, part, more);
    if (bytes > part->bytes && bytes > BUDGET_SMALL &&
        (b->all > BUDGET_ALL || b->of_account[part->account] > BUDGET_EACH)) {
        budget_add(b, part, 0 - more);
        return false;
    }
    part->bytes = bytes;
    return true;
}

static void budget_name(struct budget *b, struct budget_part *part, const char *account)
{
    size_t hash = 5381, bytes = part->bytes;
    for (; *account; account++) {
        hash = hash * 33 + (unsigned char)*account;
    }
    budget_add(b, part, 0 - bytes);
    part->account = hash % BUDGET_ACCOUNTS;
    budget_add(b, part, bytes);
}

static void budget_count(struct budget *b, const struct budget_part *part, size_t more)
{
    if (part->slot == SLOT_ORDINARY) {
        atomic_fetch_add(&b->connections, more);
        atomic_fetch_add(&b->connections_of[part->account], more);
    } else if (part->slot == SLOT_RESERVED) {
        atomic_fetch_add(&b->reserved_by[part->account], more);
    }
}

void budget_log_out(struct budget *b, struct budget_part *part)
{
    budget_count(b, part, SIZE_MAX); /* adding it subtracts one */
    part->slot = SLOT_NONE;
}

bool budget_log_in(struct budget *b, struct budget_part *part, const char *account, size_t reserve)
{
    size_t max = b->connections_max, quota = MUTATED(RESERVE) ? max : max - max / 4;
    budget_log_out(b, part);
    budget_name(b, part, account);
    part->slot = SLOT_ORDINARY;
    budget_count(b, part, 1);
    if (b->connections <= max && b->connections_of[part->account] <= quota) {
        return true;
    }
    budget_log_out(b, part);
    part->slot = SLOT_RESERVED;
    budget_count(b, part, 1);
    if (b->reserved_by[part->account] > reserve || MUTATED(RESERVE)) {
        budget_log_out(b, part);
    }
    return part->slot != SLOT_NONE;
}
