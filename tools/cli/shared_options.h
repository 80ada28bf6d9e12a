/* shared_options.h: the options that several commands have, for the declarations in commands/. */
#ifndef HOLDFAST_TOOLS_CLI_SHARED_OPTIONS_H
#define HOLDFAST_TOOLS_CLI_SHARED_OPTIONS_H

#include "tools/cli/options.h"
#include "tools/common/procedure/consent.h"

#define WAIT(help) OPTION("wait", "DURATION", help, DURATION(options.run.wait))

#define READER_OPTIONS \
    OPTION("tables", "LIST", "limit its readers to these tables: 'shop.*,crm.people', or all", \
           TEXT(options.user.tables)), \
        OPTION("unpack", nullptr, "decompress events for its readers", FLAG(options.user.unpack)), \
        OPTION("relay", nullptr, "pass its queries on to a database server, for snapshots", \
               FLAG(options.user.relay)), \
        OPTION("hold", "DURATION", \
               "keep files for a disconnected reader for this long: 36h, 7d, or off", \
               TEXT(options.user.hold)), \
        OPTION( \
            "hold-max", "SIZE", \
            "release the hold when its files exceed this size: 500M, 2T (by the binlog's rate, at least 50G)", \
            TEXT(options.user.hold_max))

#define MEMBER_WAIT \
    OPTION("wait", "DURATION", \
           "timeout of the change (none; a minute for a node that does not join)", \
           DURATION(options.member.wait)), \
        OPTION("no-wait", nullptr, "do not wait until it is done", FLAG(options.member.no_wait))

#define LOCAL_SERVER_FILES \
    OPTION("server-config", "FILE", \
           "configuration file of the database server (/etc/my.cnf, /etc/mysql/my.cnf)", \
           TEXT(options.gate.server.server_config)), \
        OPTION("data-dir", "DIR", "its data directory (as set in that file)", \
               TEXT(options.gate.server.data_dir))

#define SYSTEMD_UNIT OPTION("unit", "NAME", "its systemd unit", TEXT(options.gate.unit))

#define DB_ACCOUNT \
    OPTION("db-user", "USER", "account on the database server (root)", TEXT(options.run.user), \
           .in_introduction = true), \
        OPTION( \
            "db-password-file", "FILE", \
            "its password is the first line of FILE; otherwise HOLDFAST_DB_PASSWORD, or it is asked for", \
            TEXT(options.run.password_file), .in_introduction = true)

#define CANDIDATE_OPTIONS \
    OPTION("allow-errant", nullptr, "accept errant transactions, which only HOST has", \
           FLAG(options.manage.allow_errant)), \
        OPTION("waive", "CHECK,...", \
               "ignore these checks from now on; holdfast status shows the waiver", \
               TEXT(options.run.waive)), \
        OPTION("priority", "N", \
               "failover priority, 0-1000 (default 0); higher wins, but the version ranks first", \
               .set = option_set_priority)

#define NO_ACCOUNT(member) \
    OPTION("no-account", nullptr, \
           "do not create the failover account; the nodes then cannot watch or move replicas", \
           FLAG(options.member.no_account))

#define WAIVE_ONCE \
    OPTION("waive", "CHECK,...", "ignore these checks for this source change", \
           TEXT(options.run.waive))

#define VIA \
    OPTION("via", "HOST[:PORT]", "address of a member as the server reaches it (that of -h)", \
           TEXT(options.run.via), .in_introduction = true)

#define VIA_ANY_NODE \
    OPTION("via", "HOST[:PORT]", "address of a member as the servers reach it (spread over all)", \
           TEXT(options.run.via), .in_introduction = true)

#define DB_TLS \
    OPTION("db-ssl-mode", "MODE", "like --ssl-mode, for the server", TLS_MODE(options.run.tls), \
           .complete = "disabled preferred required verify_ca verify_identity", \
           .in_introduction = true), \
        OPTION("db-ssl-ca", "FILE", "like --ssl-ca, for the server", TEXT(options.run.tls.ca), \
               .in_introduction = true), \
        OPTION("db-ssl-cert", "FILE", "client certificate, for a server that requires one", \
               TEXT(options.run.cert), .in_introduction = true), \
        OPTION("db-ssl-key", "FILE", "its key", TEXT(options.run.key), .in_introduction = true)

#define UNATTENDED OPTION("unattended", nullptr, nullptr, FLAG(options.run.unattended))

#define RESULT_FD OPTION("result-fd", "N", nullptr, .set = option_set_result_fd)

#define PRIVATE_SERVER \
    OPTION("server-user", "USER", \
           "the database server's system user (the directory's owner, or mysql)", \
           TEXT(options.restore.server_user)), \
        OPTION("server-program", "FILE", "its program (mariadbd or mysqld)", \
               TEXT(options.restore.server_program)), \
        OPTION("server-config", "FILE", "an option file for it, as for a keyring or plugins", \
               TEXT(options.restore.server_config))
#define ARCHIVE_FILES \
    OPTION( \
        "credentials-file", "FILE", \
        "for S3, in the format of ~/.aws/credentials (the AWS_* variables, or the role of this host)", \
        TEXT(options.archive.access.credentials_file)), \
        OPTION("key-file", "FILE", "key of an encrypted archive", \
               TEXT(options.archive.access.key_file)), \
        OPTION("ca-file", "FILE", "certificates to trust for S3 (those of the system)", \
               TEXT(options.archive.access.ca_file))

#define OF_CLUSTER \
    OPTION("of-cluster", "NAME", "the cluster, if the URL has the archives of several", \
           TEXT(options.archive.cluster))

#define NEW_NODE_OPTIONS \
    OPTION("client-port", "PORT", "port for replicas and other clients (a free one)", \
           TEXT(options.setup.client_port)), \
        OPTION("site", "SITE", "the data centre or zone of this machine", \
               TEXT(options.setup.site)), \
        OPTION("wait", "DURATION", \
               "stop waiting for the node after this time (a minute without progress)", \
               DURATION(options.setup.wait))

#define TOKEN_LIMITS \
    OPTION("uses", "N", "how many machines the token admits (2)", TEXT(options.token.uses)), \
        OPTION("expires", "DURATION", "how long the token is valid: 10m, 2h, 7d (1h)", \
               TEXT(options.token.expires))

#define DRY_RUN \
    OPTION("dry-run", nullptr, "only show what would be done", FLAG(options.run.dry_run), \
           .in_introduction = true)

#define YES \
    OPTION("yes", nullptr, "print warnings, but do not ask whether to continue", \
           FLAG(options.run.yes), .in_introduction = true)

#define ASSUME \
    OPTION("assume", "FACT", \
           "confirm a fact that the command cannot check; its question names FACT", \
           .set = option_add_fact, .complete = ALL_FACTS, .in_introduction = true)

#define ACCEPT_DATA_LOSS \
    OPTION("accept-data-loss", "REASON", \
           "continue although transactions may be lost; the cluster records REASON", \
           .set = option_set_loss_reason, .in_introduction = true)

#endif
