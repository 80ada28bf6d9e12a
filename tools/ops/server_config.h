/* server_config.h: reads the configuration files of a database server on this machine, as the
 * server would. Only the options that Holdfast needs are kept. */
#ifndef HOLDFAST_TOOLS_OPS_SERVER_CONFIG_H
#define HOLDFAST_TOOLS_OPS_SERVER_CONFIG_H

#include "tools/ops/run.h"

#include <limits.h>

struct server_config {
    /* "": not set */
    char datadir[PATH_MAX], log_bin[PATH_MAX], log_bin_index[PATH_MAX], innodb_home[PATH_MAX];
    /* name of an option that would prevent the rollback after a crash; "": none */
    char prevents_rollback[100];
};

/* `path` NULL: /etc/my.cnf and /etc/mysql/my.cnf, if they exist. `config` must be zeroed. */
bool server_config_read(struct run *r, const char *path, struct server_config *config);

#endif
