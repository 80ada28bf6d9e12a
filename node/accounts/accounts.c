/* accounts.c: makes the state that the files of this folder share. */
#include "node/accounts/accounts_impl.h"

#include "protocol/base/mem.h"

struct accounts *accounts_new(void)
{
    return mem_new(sizeof(struct accounts));
}
