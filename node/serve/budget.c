/* budget.c: memory of clients, by account; see budget.h. If two threads ask at the same moment,
 * both may be refused although there was room for one. */
#include "node/serve/budget.h"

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

void budget_name(struct budget *b, struct budget_part *part, const char *account)
{
    size_t hash = 5381, bytes = part->bytes;
    for (; *account; account++) {
        hash = hash * 33 + (unsigned char)*account;
    }
    budget_add(b, part, 0 - bytes);
    part->account = hash % BUDGET_ACCOUNTS;
    budget_add(b, part, bytes);
}
