/* site.h: the name of a data centre or zone. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_SITE_H
#define HOLDFAST_PROTOCOL_ADMIN_SITE_H

#include "protocol/base/err.h"

#include <string.h>

constexpr int SITE_SIZE = 64;

/* Only lower case: "East" and "east" would count as two sites, and one fire would take both. */
[[nodiscard]] static inline int site_check(const char *site, struct errmsg *em)
{
    if (site[strspn(site, "abcdefghijklmnopqrstuvwxyz0123456789.-_")] ||
        strlen(site) >= SITE_SIZE) {
        return err_set(em, E_INVALID,
                       "invalid site '%s'; use up to %d lower-case letters, digits and . - _", site,
                       SITE_SIZE - 1);
    }
    return 0;
}

#endif
