/* catalog.c: the queries for CHECK constraints, roles and account locks, each with the first
 * version that supports it. */
#include "protocol/dialect/catalog.h"

static const struct {
    unsigned since;
    struct catalog_list list;
} OF_FLAVOUR[][5] = {
    [FLAVOUR_MYSQL] =
        {
            {80016,
             {"a CHECK of", "TABLE_SCHEMA, TABLE_NAME", "ENFORCED", "CHECK_CLAUSE",
              "information_schema.CHECK_CONSTRAINTS JOIN information_schema.TABLE_CONSTRAINTS USING (CONSTRAINT_SCHEMA, CONSTRAINT_NAME) WHERE CONSTRAINT_TYPE = 'CHECK' AND TABLE_SCHEMA" IS_USER_SCHEMA}},
            {80000,
             {"the role", "FROM_USER, FROM_HOST, TO_USER, TO_HOST", "WITH_ADMIN_OPTION", "''",
              "mysql.role_edges WHERE " IS_REMOTE_ACCOUNT("TO_USER", "TO_HOST")}},
            {80000,
             {"the default role of", "USER, HOST", "DEFAULT_ROLE_USER, DEFAULT_ROLE_HOST", "''",
              "mysql.default_roles WHERE " IS_REMOTE_ACCOUNT("USER", "HOST")}},
            {0,
             {"the lock or expiry of the account", "User, Host", "account_locked",
              "password_lifetime", "mysql.user WHERE " IS_REMOTE_ACCOUNT("User", "Host")}},
            {80016,
             {"a partial revoke of", "User, Host", "db, privilege", "''",
              "mysql.user, JSON_TABLE(User_attributes, '$.Restrictions[*]' COLUMNS (db VARCHAR(64) CHARSET utf8mb4 PATH '$.Database', "
              "NESTED PATH '$.Privileges[*]' COLUMNS (privilege VARCHAR(64) PATH '$'))) revokes WHERE " IS_REMOTE_ACCOUNT(
                  "User", "Host")}},
        },
    [FLAVOUR_MARIADB] =
        {
            {100310,
             {"a CHECK of", "CONSTRAINT_SCHEMA, TABLE_NAME", "''", "CHECK_CLAUSE",
              "information_schema.CHECK_CONSTRAINTS WHERE CONSTRAINT_SCHEMA" IS_USER_SCHEMA}},
            {0,
             {"the role", "Role, User, Host", "Admin_option", "''",
              "mysql.roles_mapping WHERE " IS_REMOTE_ACCOUNT("User", "Host")}},
            {0,
             {"the default role of", "User, Host", "default_role", "''",
              "mysql.user WHERE default_role <> '' AND " IS_REMOTE_ACCOUNT("User", "Host")}},
            {100400,
             {"the lock or expiry of the account", "User, Host",
              "IFNULL(JSON_VALUE(Priv, '$.account_locked'), '') IN ('1', 'true')",
              "IFNULL(JSON_VALUE(Priv, '$.password_lifetime'), -1)",
              "mysql.global_priv WHERE " IS_REMOTE_ACCOUNT("User", "Host")}},
        },
};

const struct catalog_list *dialect_catalog_list(const struct dialect *d, size_t n)
{
    for (size_t i = 0; i < sizeof *OF_FLAVOUR / sizeof **OF_FLAVOUR; i++) {
        const struct catalog_list *list = &OF_FLAVOUR[d->flavour][i].list;
        if (list->what && d->version >= OF_FLAVOUR[d->flavour][i].since && n-- == 0) {
            return list;
        }
    }
    return nullptr;
}
