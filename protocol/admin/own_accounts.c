/* own_accounts.c: recognises the names of Holdfast's accounts; see own_accounts.h. */
#include "protocol/admin/own_accounts.h"

#include <string.h>

/* Returns the part of a name after the prefix and the cluster's digits, or NULL. */
static const char *name_after_cluster(const char *user, const char *prefix)
{
    size_t n = strlen(prefix);
    return !strncmp(user, prefix, n) && strspn(user + n, "0123456789abcdef") == OWN_CLUSTER_DIGITS
               ? user + n + OWN_CLUSTER_DIGITS
               : nullptr;
}

enum own_account own_account_meant_by(const char *user)
{
    const char *rest = name_after_cluster(user, OWN_FAILOVER_PREFIX);
    /* A cluster that began with version 0.3 keeps a name that may end with a number. */
    if (rest && (!rest[0] || (rest[0] == '_' && !rest[1 + strspn(rest + 1, "0123456789")]))) {
        return OWN_FAILOVER;
    }
    return strcmp(user, OWN_REPLICATION_USER) ? OWN_ACCOUNTS : OWN_REPLICATION;
}

bool own_account_has_tag(const char *user)
{
    const char *rest = name_after_cluster(user, OWN_FAILOVER_PREFIX);
    rest = rest ? rest : name_after_cluster(user, OWN_REPLICATION_PREFIX);
    return rest && rest[0] == '_' && strlen(rest + 1) == OWN_TAG_LENGTH && rest[1] >= 'a' &&
           strspn(rest + 1, "abcdefghijklmnopqrstuvwxyz0123456789") == OWN_TAG_LENGTH;
}
