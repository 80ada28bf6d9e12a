/* server_config.h: reads the configuration files of a database server on this machine, as the
 * server would. Only the options that Holdfast needs are kept. */
#ifndef HOLDFAST_TOOLS_COMMON_MYSQLD_SERVER_CONFIG_H
#define HOLDFAST_TOOLS_COMMON_MYSQLD_SERVER_CONFIG_H

#include "node/os/owner.h"
#include "tools/common/procedure/run.h"

#include <limits.h>

/* The name of each file that belongs to the gate (tools/ha/gate) contains this. */
#define GATE_NAME "holdfast-gate"

constexpr int SERVER_VALUE_SIZE = 24; /* bytes of a number or a switch, with its NUL */

/* In all members, "" means: not set. */
struct server_config {
    char datadir[PATH_MAX], log_bin[PATH_MAX], log_bin_index[PATH_MAX], innodb_home[PATH_MAX];
    char redo_dir[PATH_MAX], undo_dir[PATH_MAX], aria_dir[PATH_MAX], tmpdir[PATH_MAX];
    char relay_log[PATH_MAX], relay_log_index[PATH_MAX];
    char init_file[PATH_MAX], socket[PATH_MAX], plugin_dir[PATH_MAX];
    char keyring_file[PATH_MAX];
    char key_plugin[200]; /* the value of the option that loads MariaDB's plugin for keys */
    bool has_keys;        /* some option concerns the keys of encrypted tables */
    char server_id[SERVER_VALUE_SIZE], max_user_connections[SERVER_VALUE_SIZE];
    /* switches; see server_config_is_on */
    char read_only[SERVER_VALUE_SIZE], super_read_only[SERVER_VALUE_SIZE];
    char offline_mode[SERVER_VALUE_SIZE], event_scheduler[SERVER_VALUE_SIZE];
    char semi_sync_source[SERVER_VALUE_SIZE], semi_sync_master[SERVER_VALUE_SIZE];
    char semi_sync_slave[SERVER_VALUE_SIZE], persisted_globals_load[SERVER_VALUE_SIZE];
    char init_rpl_role[SERVER_VALUE_SIZE];
    char user[SERVER_VALUE_SIZE]; /* the first value counts, as in the server */
    /* name of an option that would prevent the rollback after a crash */
    char prevents_rollback[100];

    char last_file[PATH_MAX];        /* the last file that was read, without the included ones */
    char last_include_dir[PATH_MAX]; /* the directory of the last !includedir */
    unsigned files_read;
    char instance_group[64]; /* a section for one of several servers, such as [mysqld@shop] */
    /* If root has read the files: the other user who controls any of them. 0: none. -1: several. */
    uid_t author;

    /* set by the caller */
    bool with_gate;        /* also read the gate's option file */
    bool skips_unreadable; /* ignore an included file that cannot be read, as the server does */
};

/* Each of these four adds to `config`, which must be zeroed at first. Later values win. */

/* `path` NULL: /etc/my.cnf and /etc/mysql/my.cnf, if they exist. */
bool server_config_read(struct run *r, const char *path, struct server_config *config);
/* Takes one line of an option file, such as "read_only = ON". Changes `line`. */
void server_config_take_line(struct server_config *config, char *line);
/* Takes the options of a server's command line. `words` ends with NULL. */
void server_config_take_words(struct server_config *config, char *const *words);
/* Takes what SET PERSIST has stored. `json` is the content of mysqld-auto.cnf. */
void server_config_take_persisted(struct server_config *config, const char *json);

/* Returns the data directory of a server whose configuration names none. */
const char *server_config_default_datadir(void);

/* Finds the user as whom root works on the server's files: the owner of its data directory `dir`.
 * The option `user` wins if it names root, or if that owner is root or in doubt, provided that only
 * root can change the option. */
bool server_config_find_user(struct run *r, const struct server_config *config, const char *dir,
                             struct owner *user);
/* owner_become as a step of a run. */
bool server_config_become(struct run *r, struct owner user);

/* `unset`: the server's default. */
bool server_config_is_on(const char *value, bool unset);
/* Returns a new string: `name` and `ending`, in `dir` unless `name` is an absolute path. */
char *server_config_path(const char *dir, const char *name, const char *ending);
/* Returns the path of the binlog's index as a new string. NULL: the configuration gives no name, so
 * the server has chosen one. */
char *server_config_binlog_index(const struct server_config *config, const char *dir);

#endif
