/* systemd.h: the files outside of the data directory with which systemd runs the gate. For
 * mariadb.service on Debian:
 *
 *     /etc/systemd/system/mariadb.service.d/holdfast-gate.conf   the drop-in: gate and leave
 *     /etc/systemd/system/holdfast-guard-mariadb.service         the guard
 *     /etc/systemd/system/holdfast-rebuild-mariadb.path          and .service: see rebuild.h
 *     /etc/mysql/mariadb.conf.d/zz-holdfast-gate.cnf             the server's options (start.h)
 *     /etc/holdfast/gate-mariadb.cnf                             the gate's account on the nodes
 *     /var/lib/holdfast_gate-mariadb/nodes.pem                   the nodes (node_list.h)
 *     /run/holdfast-gate-mariadb.env                             LD_PRELOAD, for the barrier
 *
 * The drop-in names the others, so that they can be removed whatever has become of the server. The
 * functions print what they change; with --dry-run they do nothing else. */
#ifndef HOLDFAST_TOOLS_HA_GATE_SYSTEMD_H
#define HOLDFAST_TOOLS_HA_GATE_SYSTEMD_H

#include "tools/server/host/local_server.h"

#include <glob.h>

#define SYSTEMD_DIR "/etc/systemd/system"
#define SYSTEMD_DROP_IN GATE_NAME ".conf"

constexpr int UNIT_NAME_SIZE = 256;

/* All paths are absolute. */
struct installation {
    char unit[UNIT_NAME_SIZE]; /* the server's, with ".service" */
    char server_id[SERVER_VALUE_SIZE];
    char server_config[PATH_MAX]; /* "": the usual files */
    char data_dir[PATH_MAX], credentials[PATH_MAX], option_file[PATH_MAX];
    char included_from[PATH_MAX]; /* the file with an !include line for option_file; "": none */
};

/* Returns the unit's name as a new string, with ".service" if `name` lacks that. */
char *systemd_unit_name(const char *name);
/* Returns the service whose main process this is, as a new string; NULL: there is none. */
char *systemd_service_of(struct run *r, pid_t pid);
/* Fills in all but the option file. `unit` NULL: the unit in which process `pid` runs. */
bool systemd_plan(struct run *r, const struct local_server *s, pid_t pid, const char *unit,
                  struct installation *in);
void systemd_find_drop_ins(glob_t *found); /* of all gates on this machine */
bool systemd_read_drop_in(struct run *r, const char *path, struct installation *in);
/* The same for the drop-in of a unit, whose name ends with ".service". */
bool systemd_read_unit(struct run *r, const char *unit, struct installation *in);

struct local_options systemd_local_options(const struct installation *in); /* they point into it */
/* Returns the directory in which the guard may write; the caller frees the name. */
char *systemd_state_directory(const struct installation *in);
char *systemd_preload_path(const struct installation *in); /* a new string */
void systemd_make_directory_of(const char *path);          /* if it is missing */
bool systemd_remove(struct run *r, const char *path);      /* a missing file is not an error */

void systemd_put_options(const struct local_server *s, struct buf *text); /* the option file */
/* Writes the option file at a place where it wins over the user's files. */
bool systemd_add_options(struct run *r, const struct local_server *s, struct installation *in);
bool systemd_remove_options(struct run *r, const struct installation *in);
/* Writes the drop-in and the guard's unit, and starts the guard. */
bool systemd_add_units(struct run *r, const struct local_server *s, const struct installation *in);
bool systemd_remove_units(struct run *r, const struct installation *in);

#endif
