/* dialect.c: evaluates the tables of properties for one server, and compares versions. */
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

#define MYSQL (flavour == FLAVOUR_MYSQL)
#define MARIADB (flavour == FLAVOUR_MARIADB)
#define MYSQL_SINCE(first) (MYSQL && version >= (first))
#define MYSQL_BEFORE(first) (MYSQL && version < (first))
#define SERIES(number) (version / 100 == (number))
#define MARIADB_SINCE(first) (MARIADB && version >= (first))

struct dialect dialect_of(enum flavour flavour, unsigned version)
{
    struct dialect d = {.flavour = flavour, .version = version};
#define FLAG(name, value) d.name = (value);
#define TEXT FLAG
#define NUMBER FLAG
#include "protocol/dialect/properties.def"
    return d;
}

struct dialect dialect_parse(enum flavour flavour, const char *version)
{
    unsigned major = 0, minor = 0, patch = 0;
    version += MARIADB && strncmp(version, "5.5.5-", 6) == 0 ? 6 : 0; /* see greeting_prefix */
    (void)sscanf(version, "%4u.%4u.%4u", &major, &minor, &patch);
    return dialect_of(flavour, major * 10000 + minor * 100 + patch);
}

struct dialect dialect_of_greeting(const char *version)
{
    return dialect_parse(strcasestr(version, "mariadb") ? FLAVOUR_MARIADB : FLAVOUR_MYSQL, version);
}

struct dialect dialect_of_data_directory(bool has_mysql_ibd, bool has_aria_log_control)
{
    /* mysql.ibd takes precedence, because Aria's file may be left over from a migration. */
    return has_mysql_ibd          ? dialect_of(FLAVOUR_MYSQL, 80000)
           : has_aria_log_control ? dialect_of(FLAVOUR_MARIADB, 100300)
                                  : dialect_of(FLAVOUR_MYSQL, 50700);
}

bool dialect_is_read_only(const char *value)
{
    return value && value[0] && strcmp(value, "0") != 0 && strcasecmp(value, "OFF") != 0;
}

bool dialect_is_same_series(const struct dialect *a, const struct dialect *b)
{
    return a->version / 100 == b->version / 100;
}

bool dialect_is_older_series(const struct dialect *a, const struct dialect *b)
{
    return a->version / 100 < b->version / 100;
}

bool dialect_is_same_version(const struct dialect *a, const struct dialect *b)
{
    return a->version == b->version;
}

bool dialect_is_older(const struct dialect *a, const struct dialect *b)
{
    return a->version < b->version;
}

bool dialect_can_open_data(const struct dialect *program, const struct dialect *data)
{
    return program->flavour == data->flavour && dialect_is_same_series(program, data) &&
           (program->opens_newer_data || !dialect_is_older(program, data));
}

/* Oracle's pool is a plugin, and has the second name. */
bool dialect_is_thread_pool(const char *value)
{
    return !strcmp(value, "pool-of-threads") || !strcmp(value, "loaded-dynamically");
}
