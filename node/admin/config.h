/* config.h: reads the configuration file of holdfastd (see docs/man/holdfast.conf.5). The caller
 * owns struct config, which must outlive the daemon. */
#ifndef HOLDFAST_NODE_ADMIN_CONFIG_H
#define HOLDFAST_NODE_ADMIN_CONFIG_H

#include "protocol/base/env.h"
#include "raft/cluster.h"

struct config {
    char name[64]; /* of the cluster on this machine: the file is NAME.conf */
    uint64_t id;
    char path[1024]; /* of the configuration file itself; "": there is none */
    char data_dir[1024];
    char site[CLUSTER_SITE_SIZE];
    struct env_addr mysql_listen;
    bool has_mysql_listen;
    struct env_addr mysql_advertise; /* address that replicas are told; port 0: not configured */
    char socket[108];
    char mysql_ssl_ca[1024], mysql_ssl_cert[1024], mysql_ssl_key[1024];
    struct env_addr raft_listen;
    char raft_advertise[300];
    /* name in the certificates of all members, and in no other certificate */
    char raft_ssl_name[256];
    char raft_ssl_ca[1024], raft_ssl_cert[1024], raft_ssl_key[1024];
    char raft_secret_file[1024];
    struct formation_member initial[CLUSTER_MEMBERS_MAX];
    size_t n_initial;
    /* host:port of members to ask for admission; given instead of initial_cluster */
    char join[CLUSTER_MEMBERS_MAX][300];
    size_t n_join;
    char join_token_id[64]; /* only `holdfast join` uses it */
    struct env_addr http_listen;
    bool has_http_listen;
    char alarm_command[1024];      /* path of the program that is run for each alarm; "": none */
    char failover_command[1024];   /* path of the program that announces a new source; "": none */
    char switchover_command[1024]; /* path of the program that holds clients meanwhile; "": none */
    enum env_level level;
    unsigned workers; /* threads that serve clients */
    bool has_workers; /* the file sets them; otherwise holdfastd uses config_default_workers */
    /* Log bytes between two snapshots, and log bytes that are kept for a slow member. 0: the
     * default. Only tests set them. */
    uint64_t snapshot_bytes, keep_bytes;
    bool forgets; /* only for tests: see raft/cluster.h */
    /* Not in the file. The simulator sets it, because OpenSSL's random numbers cannot be
     * repeated. */
    bool tls_off;
    uint32_t watch_uid;        /* not in the file: that of WATCH_USER; 0: there is no such user */
    struct state *first_state; /* not in the file: see seed_data_dir */
};

void config_defaults(struct config *config);
/* Returns E_INVALID for unknown sections and keys, invalid values and missing settings. The error
 * names the file and the key, and says what is valid. */
[[nodiscard]] int config_read(const char *path, struct config *config, struct errmsg *em);
/* Like config_read, but parses a text; used by tests and the simulator. `name` is the file name for
 * errors. */
[[nodiscard]] int config_parse(const char *name, const char *text, struct config *config,
                               struct errmsg *em);

/* The nodes of a machine share half of its cores among their workers. */
unsigned config_default_workers(unsigned cores, unsigned nodes);

#endif
