/* service.h: starts and stops the programs of this machine: the node of a cluster, and the
 * holdfast-watch that serves all clusters.
 *
 * systemd runs them, unless the user has named a directory (--dir or $HOLDFAST_DIR). Then each is a
 * detached process, whose files `pid` and `log` are in DIR/NAME.
 *
 * The functions that return an int return an enum outcome, and have reported a failure. */
#ifndef HOLDFAST_TOOLS_SETUP_SERVICE_H
#define HOLDFAST_TOOLS_SETUP_SERVICE_H

#include "tools/common/client/local_clusters.h"
#include "tools/common/client/report.h"

/* The name of holdfast-watch as a service. No cluster that init or join makes has this name. */
#define SERVICE_WATCH "watch"
#define SERVICE_WATCH_FILE "watch.ini" /* its optional settings, beside the nodes' files */
/* The cluster whose unit is holdfast.service. */
#define SERVICE_PLAIN "holdfast"

struct service {
    char dir[LOCAL_PATH_SIZE]; /* absolute; "": systemd runs the service */
    char name[LOCAL_NAME_SIZE];
    char unit[LOCAL_NAME_SIZE + 32]; /* such as holdfast@shop.service */
    struct env_addr listens;         /* the program accepts connections here once it has started */
};

/* `dir_option` is the value of --dir, or NULL. */
struct service service_of_node(const char *dir_option, const struct local_cluster *cluster);
struct service service_of_watch(const char *dir_option);

bool service_runs(const struct service *s);
/* True if the service runs, and its program file has certainly not been replaced since its start.
 */
bool service_is_current(const struct service *s);
/* Lets systemd start the service at boot. Does nothing for a detached process. */
[[nodiscard]] int service_enable(const struct service *s);
/* Returns when the program accepts connections. A service that runs already is left alone. */
[[nodiscard]] int service_start(const struct service *s);
[[nodiscard]] int service_restart(const struct service *s);

/* The path of DIR/NAME/file for a detached process, as a new string. */
char *service_path(const struct service *s, const char *file);
/* The command that shows the service's log, as a new string. */
char *service_log_command(const struct service *s);

#endif
