/* local_clusters.h: the clusters that have a node on this machine.
 *
 * A machine has one directory of configuration files. Each NAME.conf in it that sets a node id
 * describes the node of the cluster NAME, whether `holdfast init`, an operator or Ansible wrote it.
 * There is no other list. Only holdfastd validates such a file; a few of its keys are read here. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_LOCAL_CLUSTERS_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_LOCAL_CLUSTERS_H

#include "protocol/admin/token.h"
#include "protocol/base/env.h"

constexpr int LOCAL_NAME_SIZE = 64;
constexpr int LOCAL_PATH_SIZE = 1024;

struct local_cluster {
    char name[LOCAL_NAME_SIZE];
    char config[LOCAL_PATH_SIZE + 256]; /* path of the configuration file */
    int error;   /* errno if it cannot be read; EINVAL: its name is invalid */
    uint64_t id; /* of the node */
    char data_dir[LOCAL_PATH_SIZE];
    struct env_addr socket;
    struct env_addr mysql, raft, http; /* where the node listens; port 0: not configured */
    struct env_addr join; /* the member that an empty node asks; port 0: none, or several */
    char join_token_id[TOKEN_ID_SIZE]; /* "": `holdfast join` has not written the file */
};

struct local_clusters {
    struct local_cluster *all; /* sorted by name */
    size_t n;
    bool is_drained; /* the machine is: see protocol/admin/drain.h */
};

#define LOCAL_CLUSTERS(name) \
    __attribute__((cleanup(local_clusters_free))) struct local_clusters name = {}

/* The directory that --dir or else $HOLDFAST_DIR names. NULL: neither does. */
const char *local_clusters_own_dir(const char *option);
/* The same, or the directory of the installation, such as /etc/holdfast. */
const char *local_clusters_dir(const char *option);

/* If there is an own directory, root becomes its owner, whose files say what is run there. */
[[nodiscard]] int local_clusters_become_owner(const char *option, struct errmsg *em);
/* Locks `dir` against other commands that change the machine. Returns a descriptor, or -1 with
 * errno. */
[[nodiscard]] int local_clusters_lock(const char *dir, bool wait);

/* Replaces the list. A directory that does not exist has no clusters. */
[[nodiscard]] int local_clusters_read(struct local_clusters *list, const char *dir,
                                      struct errmsg *em);
const struct local_cluster *local_clusters_find(const struct local_clusters *list,
                                                const char *name); /* NULL: unknown */
/* The cluster `name`, or with NULL the only one. On failure returns NULL, and `em` says which
 * clusters there are in `dir`. */
[[nodiscard]] const struct local_cluster *local_clusters_pick(const struct local_clusters *list,
                                                              const char *dir, const char *name,
                                                              struct errmsg *em);
void local_clusters_free(struct local_clusters *list);
/* explains c->error */
[[nodiscard]] int local_cluster_check(const struct local_cluster *c, struct errmsg *em);

/* Letters, digits, - and _, beginning with a letter or a digit. Such a name needs no quoting in a
 * path, a URL, a unit's name or a label. */
bool local_cluster_name_is_valid(const char *name);

#endif
