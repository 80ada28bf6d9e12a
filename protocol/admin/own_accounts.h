/* own_accounts.h: the names of the accounts that Holdfast creates on database servers.
 *
 * Each server has accounts of its own, such as holdfast_failover_1f0c9a2e_k3x9p. The digits are
 * from the cluster's id, and the tag at the end is new with each password. The cluster's settings
 * have a name without a tag, which stands for the account of whichever server is meant. That name
 * can also be a real account, which all servers share until they get their own. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_OWN_ACCOUNTS_H
#define HOLDFAST_PROTOCOL_ADMIN_OWN_ACCOUNTS_H

#define OWN_REPLICATION_USER "holdfast"
#define OWN_REPLICATION_PREFIX "holdfast_repl_"
#define OWN_FAILOVER_PREFIX "holdfast_failover_"

/* Never advise a GRANT for such an account: it would stop the replicas, which do not have it. */
#define REPAIR_COMMAND "holdfast source repair --db-user USER"
#define OWN_ACCOUNT_REMEDY "holdfast rotate accounts --db-user USER"

constexpr int OWN_CLUSTER_DIGITS = 8;
constexpr int OWN_TAG_LENGTH = 5;
constexpr int OWN_USER_SIZE = 33;

enum own_account { OWN_REPLICATION, OWN_FAILOVER, OWN_ACCOUNTS };

/* Returns the account that a name without a tag stands for. OWN_ACCOUNTS: it is no such name. */
enum own_account own_account_meant_by(const char *user);
/* Is this the name of an account that Holdfast has made for one server, in any cluster? */
bool own_account_has_tag(const char *user);

#endif
