/* commands.c: the table of commands, and how a name is looked up in it. */
#include "tools/cli/commands.h"

#include "raft/state/settings.h"
#include "tools/log/when.h"

#include <string.h>

#define OFFER_SETTING(name, ...) #name "= "

/* clang-format off */
const struct command COMMANDS_TABLE[] = {
    {"status", TASK_WATCH, "are commits protected? problems, members, lag", "[--all] [--check]",
     "show whether commits are protected, and the state of the cluster",
     "The first line is the verdict: \"protected: yes\", or \"protected: no\" with the reason. \"protected: yes, but ...\" names a risk. "
     "Each problem says what to do.\n"
     "\n"
     "--all prints a line for each cluster of this machine, the worst first. LAG is that of the replica that lags most. "
     "A cluster that does not answer within a second, or within --timeout, is unknown.\n"
     "\n"
     "--check is for monitoring systems: it prints the verdict and the problems. "
     "Exit status: 0 no problem, 1 a warning, 2 a critical problem (such as commits that are not protected), 3 unknown.\n",
     "holdfast status\nholdfast status --all\nholdfast -h node1,node2 -u monitor -p --format json status\nholdfast -h node1,node2 -u monitor status --check\n",
     "--all --check", 0, 0, cmd_status, 0},
    {"topology", TASK_WATCH, "the tree of source, nodes and replicas", "[--dsn-table DB.TABLE | --replica-hosts]",
     "draw the source, the nodes and the replicas as a tree",
     "The lag is that of what a replica has applied. It is known for the servers in holdfast server list, if the cluster has a failover account.\n"
     "--dsn-table and --replica-hosts are for tools that wait for replicas. They list only those servers, and none that is delayed on purpose.\n",
     "holdfast topology\nholdfast topology --dsn-table percona.dsns | mysql -h db1\nholdfast -h node1 -u monitor -p --format json topology\n", "", 0, 0,
     cmd_topology, 0},
    {"check", TASK_WATCH, "check the source and the other servers", "[HOST[:PORT] | --source | --servers | --gtids SET] [--db-user USER]",
     "check the settings of the source and all known database servers",
     "Lists the failed checks, each with its fix. With --db-user the command logs in to the servers; otherwise it shows the results that the cluster has stored. "
     "The exit status is 1 if a setting of the source is critical, or if a failed check blocks a failover.\n"
     "\n"
     "With HOST, such as an old source, it shows the transactions that HOST lacks, its errant transactions, and whether holdfast replica rejoin can make it a replica.\n"
     "\n"
     "--gtids shows the differences without a login. SET is @@gtid_executed (MySQL) or @@gtid_binlog_state (MariaDB).\n",
     "holdfast check\nholdfast check --db-user ops\nholdfast check db1 --db-user ops\nholdfast check --gtids 0-1-4711\n",
     "", 0, 1, cmd_check, 0},
    {"source show", TASK_WATCH, "show the source", "",
     "show the source, and how far the cluster has followed it", "", "holdfast source show\n", "",
     0, 0, cmd_source_show, 0},
    {"source protect", TASK_PROTECT, "switch the protection on or off",
     "HOST[:PORT] [--semi-sync-timeout DURATION] [--db-user USER] [--dry-run] [--yes]",
     "protect a source that is in use, without stopping it",
     "Creates an account for the cluster on the source, follows the source, and waits until the cluster has caught up. "
     "Then it switches semi-sync on with a timeout of one second, and checks that commits are acknowledged. "
     "Only then it raises the timeout to the maximum and makes the settings permanent. "
     "From then on no commit returns before a majority of the nodes has it on disk.\n"
     "\n"
     "Works with MySQL 5.7 and later and with MariaDB, while clients are writing. "
     "Each statement is printed. After a failure or Ctrl-C the changes are undone.\n"
     "\n"
     "The account of --db-user must be allowed to create users and to set global variables; on MySQL also to install a plugin.\n"
     "\n"
     "HOST is the source as the nodes reach it. "
     "The cluster's account can be used from the networks of the nodes, or from the host given with --via.\n",
     "holdfast source protect db1 --db-user root\n"
     "holdfast source protect db1:3306 --db-user root --dry-run\n"
     "holdfast source protect db1 --db-user root --semi-sync-timeout 60s\n",
     "", 1, 1, cmd_source_protect, 0},
    {"source release", TASK_PROTECT, NULL, "[HOST[:PORT]] [--db-user USER]",
     "end the protection: commits no longer wait, and the cluster stops following",
     "Switches semi-sync off on the source, and then stops following it.\n"
     "\n"
     "Without HOST and --db-user, the cluster's own account switches semi-sync off. "
     "On MariaDB it has the privilege; on MySQL only if you granted it SYSTEM_VARIABLES_ADMIN. "
     "With HOST or --db-user, this command logs in to the source itself, with the account of --db-user. "
     "HOST is the source as this machine reaches it; the default is the address that the cluster uses.\n",
     "holdfast source release\nholdfast source release --db-user root\nholdfast source release db1 --db-user root\n",
     "", 0, 1, cmd_source_release, 0},
    {"source set", TASK_PROTECT, "copy its binlog without protecting it", "KEY=VALUE...",
     "set which source to follow, and how",
     "Keys:\n"
     "  host=HOST        name or address of the source. Several are possible:\n"
     "                   HOST[:PORT],... The next one is tried when one is\n"
     "                   unreachable, or is not the server that is followed\n"
     "  port=PORT        its port (3306)\n"
     "  user=USER        account on the source, with REPLICATION SLAVE\n"
     "  password=-       its password: asked for, or read from standard input\n"
     "  password=TEXT    the password itself; the shell remembers it\n"
     "  ssl_mode=MODE    disabled, preferred, required, verify_ca, verify_identity\n"
     "  ssl_ca=FILE      CA that must have signed the source's certificate; without\n"
     "                   ssl_mode= implies verify_ca\n"
     "  ssl_cert=FILE    client certificate, for a source that requires one\n"
     "  ssl_key=FILE     its key. All three are paths of PEM files on each node, read\n"
     "                   at each connect; empty: none\n"
     "  compression=HOW  none, zlib, zstd or zstd:LEVEL, if the source offers it\n"
     "  get_public_key=yes  without TLS: send the password encrypted with a key that\n"
     "                   the source itself sends\n"
     "  start=WHERE      where a new cluster starts: oldest (default), now, the name\n"
     "                   of a binlog file, or a GTID set\n"
     "\n"
     "Keys that are left out keep their values. user, password, ssl_..., get_public_key and compression may change while the source is followed: the new login is tested first, and used from the next connection on. "
     "To change host, port or start, stop following first: holdfast source release lets commits go on unprotected; after holdfast source stop they wait. "
     "To start following: holdfast source start. "
     "The setting follow decides whether another one of several addresses may become the source.\n",
     "holdfast source set host=db1 port=3306 user=holdfast password=- start=oldest\n"
     "holdfast source set password=- < /root/new-password\n",
     "host= port= user= password=- ssl_mode= ssl_ca= ssl_cert= ssl_key= compression= get_public_key=yes start=oldest start=now",
     1, 16, cmd_source_set, 0},
    {"source start", TASK_PROTECT, NULL, "", "start following the source", "",
     "holdfast source start\n", "", 0, 0, cmd_source_start, 0},
    {"source stop", TASK_PROTECT, NULL, "[--yes]",
     "stop following the source; commits there may wait",
     "If semi-sync is on there, commits wait until the source is followed again, or until the semi-sync timeout. "
     "So the command asks first. To stop without making commits wait: holdfast source release.\n",
     "holdfast source stop\n", "", 0, 0, cmd_source_stop, 0},
    {"source reset", TASK_PROTECT, NULL, "--keep-old DIR [--force] [--yes]",
     "forget the history of the source, and move the binlog files away",
     "For a source whose history differs for good from the one held here: it was reset, or it lost transactions. "
     "Each node moves all its binlog files to binlog/old/DIR in its data directory, and the cluster forgets their GTIDs. "
     "The source stays set. "
     "The next holdfast source start copies its files like those of a new source.\n"
     "\n"
     "Stop following first (holdfast source stop). "
     "Replicas of the old history must be set up again. "
     "While a replica still needs a file, the command is refused; --force overrides that. On a terminal the command asks first.\n",
     "holdfast source stop\nholdfast source reset --keep-old 2026-11-before-reset\nholdfast source start\n",
     "", 0, 0, cmd_source_reset, 0},
    {"switchover", TASK_CHANGE, "switchover: a replica and the source swap",
     "[HOST[:PORT]...] [--db-user USER] [--dry-run]",
     "switchover: make a replica the source, and the source a replica",
     "For a planned change. The command first checks both servers, and changes nothing if something is in the way. "
     "Then it makes the source read-only, waits until HOST has everything, protects HOST and makes it writable. "
     "Clients cannot write for a fraction of a second. Replicas below the nodes go on by themselves.\n"
     "\n"
     "Until HOST is about to take writes, a failure or Ctrl-C undoes the change.\n",
     "holdfast switchover db2 --db-user ops --dry-run\nholdfast switchover db2 --db-user ops\n",
     "", 0, 16, cmd_switchover, 0},
    {"failover", TASK_CHANGE, "failover: a replica replaces a lost source",
     "[HOST[:PORT]...] [--db-user USER] [--dry-run]",
     "failover: make a replica the source, after the source was lost",
     "HOST first gets what it lacks from a node. Then a majority of the nodes agrees where the old source's binlog ends. From then on no node acknowledges it. "
     "HOST is protected, and becomes writable.\n"
     "\n"
     "--best compares the servers that are named, or else those of holdfast source prepare. If one fails, the next is taken.\n"
     "\n"
     "Unless the old source has the gate, do not start it before holdfast gate rewind.\n",
     "holdfast failover db2 --db-user ops\nholdfast failover db2 db3 --db-user ops\n",
     "", 0, 16, cmd_failover, 0},
    {"source manage", TASK_PROTECT, "enter or leave managed mode, with automatic failover",
     "[HOST[:PORT]...] [--manual] [--waive CHECK,...] [--db-user USER] [--dry-run]",
     "enter managed mode: switchover, automatic failover, rewind and rejoin",
     "Name the source and the replicas that may replace it. The source may be omitted if the cluster already follows it. "
     "The command first lists everything that is in the way, with the fix, and changes nothing until that list is empty.\n"
     "\n"
     "It then protects the source, moves the replicas to the nodes, makes them candidates, and creates the failover account. "
     "Finally it prints the command that installs the gate on each database host. No server is restarted, and the command can be repeated.\n",
     "holdfast source manage db1 db2 --db-user ops --dry-run\nholdfast source manage db1 db2 --db-user ops\n",
     "", 0, 15, cmd_source_manage, 0},
    {"source unmanage", TASK_PROTECT, NULL, "[--dry-run]", "return from managed mode to protected mode",
     "Commits stay protected. Automatic failover ends, and the server profile no longer applies. No database server is changed.\n",
     "holdfast source unmanage\n", "", 0, 0, cmd_source_unmanage, 0},
    {"replica set", TASK_PROTECT, "choose the candidates; forget a replica",
     "HOST[:PORT]... [--candidate | --no-candidate] [--priority N] [--db-user USER] [--dry-run]",
     "allow or forbid the promotion of replicas, or set their priority",
     "A switchover or failover without a host chooses among the candidates. Of equally fit candidates, it takes the one with the highest priority, and then the one with the least lag.\n"
     "\n"
     "--candidate checks the replica first, installs its semi-sync plugin, and creates the failover account if there is none. In managed mode the replica must meet the server profile.\n",
     "holdfast replica set db3 --candidate --db-user ops\nholdfast replica set db2 --priority 10\n",
     "", 1, 15, cmd_replica_set, 0},
    {"replica remove", TASK_PROTECT, NULL, "HOST[:PORT]... [--dry-run]", "make the cluster forget replicas",
     "The replica itself is not changed, and does not have to be running.\n",
     "holdfast replica remove db3\n", "", 1, 15, cmd_replica_remove, 0},
    {"source account", TASK_CHANGE, NULL, "[--renew | --existing | --remove] [--db-user USER] [--dry-run]",
     "create or replace the account with which the nodes change the servers",
     "holdfast source prepare does this too. The account is created on the source, with a random password, and replicated from there. "
     "The cluster stores the password encrypted, and no node has to be restarted.\n"
     "\n"
     "A working account is kept. One that lacks a privilege, or the network of a new node, is replaced by one with another name. "
     "--renew does that to change the password. The old account works until every candidate has the new one.\n",
     "holdfast source account --renew --db-user ops\nholdfast source account --existing --db-user failover\n",
     "", 0, 0, cmd_source_account, 0},
    {"history", TASK_CHANGE, "list source changes; finish an interrupted one", "",
     "list the switchovers and failovers",
     "For each change: how far it came, where the old source's binlog ends, and which transactions a rewind has cut.\n",
     "holdfast history\n", "", 0, 0, cmd_history, 0},
    {"source resume", TASK_CHANGE, NULL, "[--db-user USER]",
     "finish or undo a source change whose command has died",
     "A switchover is undone if the new source cannot have taken writes yet. Every other change is finished. "
     "With a failover account, the leader does this by itself after five seconds.\n",
     "holdfast source resume --db-user ops\n", "", 0, 0, cmd_source_resume, 0},
    {"source reopen", TASK_CHANGE, NULL, "[--db-user USER]",
     "protect a restarted source again, and let clients write there",
     "For a source that has started read-only, or without semi-sync. The command acts once for each start of the server, and only if a majority says that it is still the source. "
     "With a failover account, the leader does this by itself.\n",
     "holdfast source reopen --db-user ops\n", "", 0, 0, cmd_source_reopen, 0},
    {"gate rewind", TASK_BRING_BACK, "cut a crashed source's unacknowledged tail",
     "--data-dir DIR [--server-config FILE] [--dry-run]",
     "cut what was never acknowledged from the binlog of a crashed source",
     "Run it on the machine of the old source, as root or as the server's user, after holdfast failover and before the server is started again. "
     "At its next start the server rolls the cut transactions back, so it does not have to be rebuilt. "
     "They are listed, and saved beside the binlog.\n"
     "\n"
     "The command refuses if one of them may have been committed, or would not be rolled back.\n",
     "holdfast -h node1,node2 -u admin -p gate rewind --data-dir /var/lib/mysql\n", "", 0, 0,
     cmd_gate_rewind, 0},
    {"replica rejoin", TASK_BRING_BACK, "bring an old source back; end errant GTIDs",
     "HOST[:PORT] [REPLICA[:PORT]...] [--db-user USER] [--dry-run]",
     "make an old source, or one of its replicas, a replica of a node",
     "HOST is refused if it has transactions that the cluster lacks and that change data. Otherwise it becomes read-only, gets an account on the nodes, and catches up.\n"
     "\n"
     "Its tables that are not InnoDB are checked, and compared with the source's. "
     "After a failover, so are the tables that the cut transactions touched, and the prepared XA transactions; on MariaDB and MySQL 5.7 also all definitions and accounts, and the first rows of each table. "
     "Then HOST is opened to clients.\n"
     "\n"
     "Each REPLICA was connected to HOST directly; the default is the servers of holdfast source prepare. "
     "If one of them has read a transaction that was cut, its replication is stopped.\n",
     "holdfast replica rejoin db1 --db-user ops\n", "", 1, 16, cmd_replica_rejoin, 0},
    {"replica fill", TASK_BRING_BACK, NULL,
     "HOST[:PORT]... [--db-user USER] [--dry-run]", "commit empty transactions on the source for a replica's harmless errant GTIDs",
     "Reads the transactions that each HOST has and the source lacks. "
     "If all are FLUSH, ANALYZE TABLE or empty, it commits an empty transaction with each of their GTIDs on the source. "
     "If one changes data, or its binlog is purged, nothing is changed.\n"
     "\n"
     "Only MySQL needs this.\n",
     "holdfast replica fill db2 db3 --db-user ops\n", "", 1, 16, cmd_replica_fill, 0},
    {"server list", TASK_CHANGE, "the known database servers", "",
     "list the database servers that the cluster knows",
     "A server is known by its server_id, since it was protected or prepared, or since its gate has asked.\n",
     "holdfast server list\n", "", 0, 0, cmd_server_list, 0},
    {"server trust", TASK_CHANGE, NULL, "HOST[:PORT] [FINGERPRINT]",
     "accept the new key of a database server",
     "The cluster pins the key of a MySQL server at the first login, and sends no password to any other key. "
     "This command replaces the pin, and acknowledges the alarm key_changed. "
     "Without FINGERPRINT, the next login pins whichever key it finds.\n"
     "\n"
     "To compute a fingerprint, run this in the server's data directory:\n"
     "tls: openssl pkey -in server-key.pem -pubout -outform der | sha256sum\n"
     "rsa: sha256sum public_key.pem\n",
     "holdfast server trust db2\n", "", 1, 2, cmd_server_trust, 0},
    {"server clear", TASK_CHANGE, NULL, "SERVER_ID [--dry-run] [--accept-data-loss REASON]",
     "remove the marks that the cluster has stored for a server",
     "Marks keep a server from being promoted: it was filtered, refused or has crashed, it failed a check, or a rewind has cut its transactions. "
     "Use this command only if a mark is wrong. holdfast replica rejoin is the safe way, because it compares the data first.\n",
     "holdfast server clear 7 --dry-run\n", "", 1, 1, cmd_server_clear, 0},
    {"gate install", TASK_BRING_BACK, "the gate: rewind and rejoin without a person",
     "[TOKEN] [--server-config FILE] [--unit NAME | --dir DIR] [--dry-run]",
     "put the gate into the systemd unit of the database server on this machine",
     "From then on the server asks the cluster before each start, and tells it before each stop. "
     "It always starts read-only, and the cluster opens it in its role. "
     "A source that was replaced is rewound and becomes a replica, without a person.\n"
     "\n"
     "Run it as root while the server runs; the server is not restarted. "
     "TOKEN comes from holdfast source prepare, or from holdfast token create --for gate; without it, the command reads one from standard input. "
     "Running it again costs no further use of the token.\n"
     "\n"
     "Without systemd, --dir DIR only writes the files for holdfast gate run below DIR.\n",
     "holdfast gate install TOKEN --dry-run\nholdfast gate install TOKEN\n",
     "", 0, 1, cmd_gate_install, COMMAND_NO_NODE},
    {"gate uninstall", TASK_BRING_BACK, NULL, "[--server-config FILE] [--unit NAME] [--dry-run]",
     "remove the gate from a systemd unit",
     "Without options it removes every gate of this machine. No node has to answer. "
     "A running server stays as it is.\n",
     "holdfast gate uninstall\n", "", 0, 0, cmd_gate_uninstall, COMMAND_NODE_OPTIONAL},
    {"gate override", TASK_BRING_BACK, NULL, "[--server-config FILE] [--writable --accept-data-loss REASON]",
     "open the database server on this machine without any node",
     "For the case that no majority of the nodes answers. "
     "A running server is opened for reading. A waiting gate starts the server, and so do later ones, until a majority answers again.\n"
     "\n"
     "--writable also switches semi-sync and read_only off. "
     "Use it on one server only. It is refused if a majority says that this server is not the source.\n"
     "\n"
     "After a refused rewind, the command lets the server start once without a rewind, closed to ordinary accounts.\n",
     "holdfast gate override\nholdfast gate override --writable --accept-data-loss 'all nodes are lost'\n", "", 0, 0, cmd_gate_override, COMMAND_NODE_OPTIONAL},
    {"gate run", TASK_BRING_BACK, "run a server behind the gate, without systemd",
     "[--server-config FILE] [-- COMMAND...]",
     "ask the cluster how the database server on this machine may start",
     "Rewinds the server if it was replaced as the source, and writes its init file. "
     "If the rewind is refused, the exit status is 1, and the server must not start.\n"
     "\n"
     "Without a majority, only a crashed server whose binlog ends with its own transactions waits. Any other starts read-only after 3 seconds, or after 20 if its binlog ends with its own transactions.\n"
     "\n"
     "With COMMAND, the gate also runs the server and the guard, does holdfast gate leave at SIGTERM, and ends as the server ends. "
     "That is for containers; under systemd use holdfast gate install. "
     "The account on the nodes is gate_N with the role gate, where N is the server_id.\n",
     "holdfast --defaults-file /etc/holdfast/gate.cnf gate run -- mysqld --user=mysql\n", "", 0,
     0, cmd_gate_run, COMMAND_NODE_OPTIONAL},
    {"compensate", TASK_BRING_BACK, "only let a replica catch up from a node",
     "HOST[:PORT]... [--db-user USER] [--dry-run] [--wait DURATION] [--yes]",
     "bring a server the transactions that it lacks and the cluster has",
     "Shows which transactions the server lacks, and which ones the cluster does not hold. "
     "Then the server replicates from a member of the cluster, with the replication account that it already uses: host and port change, and it replicates by GTID from then on. "
     "When the server lacks nothing, its replication is stopped, and both sides are compared again. "
     "The server does not become the source; the commands for that are printed. holdfast failover does all of this in one step.\n"
     "\n"
     "If the server has transactions of its own, every replica runs them once it is the source. "
     "The command warns of them, and asks before it continues.\n"
     "\n"
     "With several servers, the command only ranks them by what they lack, those with transactions of their own last. "
     "Nothing is changed.\n"
     "\n"
     "The account of --db-user needs SUPER; or REPLICATION_SLAVE_ADMIN and REPLICATION CLIENT (MySQL), REPLICATION SLAVE ADMIN and REPLICA MONITOR (MariaDB).\n"
     "\n"
     "The server reaches the member at the address given with --via, or else with -h. "
     "Exit status 0: the server lacks nothing (with --dry-run: the statements are printed).\n",
     "holdfast -h node1 -u admin -p compensate db2 db3 --db-user ops\n"
     "holdfast -h node1 -u admin -p compensate db2 --db-user ops --dry-run\n"
     "holdfast compensate db2:3306 --via node1:3307 --db-user ops --db-password-file /root/ops-password\n",
     "", 1, 16, cmd_compensate, 0},
    {"init", TASK_MACHINE, "make a new cluster, with a first node here", "--name NAME --address HOST[:PORT] [--site SITE] [--dry-run]",
     "make a new cluster, with its first node on this machine",
     "Chooses free ports, makes the members' secret, writes NAME.conf, and enables and starts the node and the status page. "
     "Binlog files are kept for 30 days. "
     "Then it prints the holdfast join to run on the other machines.\n"
     "\n"
     "The command can be repeated: it finishes what is missing, and prints a new token. "
     "Without systemd give --dir DIR; all files are then below DIR, and the node is a detached process.\n",
     "holdfast init --name shop --address 10.0.0.1\nholdfast init --name shop --address 127.0.0.1 --dir ~/machine1\n", "", 0, 0, cmd_init, 0},
    {"join", TASK_MACHINE, "add a node here to a cluster", "HOST[:PORT] [TOKEN] [--address HOST[:PORT]] [--site SITE] [--dry-run]",
     "add a node on this machine to a cluster",
     "HOST:PORT is the members' port of any member. holdfast init and holdfast token create print it, with the token. "
     "Without TOKEN, or with -, the token is read from standard input.\n"
     "\n"
     "Gets the cluster's name, an id and the secret, chooses free ports, writes NAME.conf, enables and starts the node and the status page, and waits until the node is a voter. "
     "The command may be interrupted and repeated; that costs no further use of the token. "
     "Without systemd give --dir DIR.\n",
     "holdfast join 10.0.0.1:4307 8c0f5d1e6b7a49c2a3e4f60718293a4b\nholdfast join 10.0.0.1:4307 --site fra-2 <token.txt\n", "", 1, 2, cmd_join, 0},
    {"drain", TASK_MACHINE, "maintain this machine; restart its nodes", "[--wait DURATION] [--dry-run]",
     "move all leaders away from this machine, and tell whether it may go down",
     "Exit status 0 means that each cluster can do without this machine: a majority of its other voters is up, has caught up and is not drained, "
     "one of them leads, and no source change is running. Otherwise the status is 1, and the clusters that need the machine are named.\n"
     "\n"
     "In both cases the machine stays drained until holdfast undrain, also after a reboot. Its nodes still store and serve the binlog. "
     "They lead only if no other voter can.\n",
     "holdfast drain && reboot\nholdfast drain --dry-run\n", "", 0, 0, cmd_drain, 0},
    {"undrain", TASK_MACHINE, NULL, "[--dry-run]", "let the nodes of this machine lead again",
     "Other machines can be drained again afterwards.\n", "holdfast undrain\n", "", 0, 0, cmd_undrain, 0},
    {"restart", TASK_MACHINE, NULL, "[--all | --force] [--wait DURATION] [--dry-run]",
     "restart a node, or all of this machine, without stopping commits",
     "For an upgrade, or a changed configuration. First the installed holdfastd checks the configuration. "
     "A node is restarted when it has handed the lead on and its cluster can do without it. The command waits until it has caught up again.\n"
     "\n"
     "--all restarts one node after the other, and then holdfast-watch. It stops at the first failure, and does not start a node that is stopped. "
     "It may run on all machines at once. A cluster with fewer than three voters is skipped, and needs --force.\n",
     "holdfast restart --all\nholdfast -C shop restart\n", "--all", 0, 0, cmd_restart, 0},
    {"token create", TASK_MACHINE, "tokens that let nodes and gates in", "[--for node|gate] [--uses N] [--expires DURATION]",
     "make a token, with which a new node or a gate gets into the cluster",
     "Prints the command to run on the other machine. The token is shown only now; the cluster does not have it. "
     "Treat it like a password until it is used up or has expired.\n",
     "holdfast token create\nholdfast token create --uses 1 --expires 10m\n", "", 0, 0, cmd_token_create, 0},
    {"token list", TASK_MACHINE, NULL, "", "list the tokens, with their ids and the uses that are left", "",
     "holdfast token list\n", "", 0, 0, cmd_token_list, 0},
    {"token revoke", TASK_MACHINE, NULL, "ID", "make a token invalid",
     "ID is from holdfast token list; the token itself will do, too. Nodes and gates that used it are not affected.\n",
     "holdfast token revoke 5c1e07a2b9d4\n", "", 1, 1, cmd_token_revoke, 0},
    {"member list", TASK_MEMBERS, "list and change the members", "",
     "list the members of the cluster",
     "Nodes that were added and have not joined yet are listed, too. "
     "GOAL is the role that a member will get. "
     "NOTE says what is wrong, or what the member waits for.\n",
     "holdfast member list\n", "", 0, 0, cmd_member_list, 0},
    {"member add", TASK_MEMBERS, NULL,
     "ID ADDRESS [--standby] [--wait DURATION | --no-wait] [--dry-run]", "add a member to the cluster",
     "This is for a node whose configuration you write yourself; otherwise use holdfast join. "
     "ID is a number that no member has or had. "
     "ADDRESS is the address at which the other members reach the node ([raft] listen there). "
     "Start holdfastd on the new node, before or after this command, with an empty data directory and join = (addresses of some members) in its configuration. "
     "The node fetches the cluster's data and becomes a voter by itself. "
     "This command shows the progress, and may be interrupted.\n"
     "\n"
     "To give up a node that never joined: holdfast member remove ID.\n",
     "holdfast member add 4 10.0.0.4:4307\nholdfast member add 5 10.0.0.5:4307 --standby --no-wait\n",
     "", 2, 2, cmd_member_add, 0},
    {"member replace", TASK_MEMBERS, NULL, "ID [ADDRESS] [--wait DURATION | --no-wait] [--dry-run]",
     "replace the data directory of a member, or its machine",
     "For a member whose data directory is lost or an old image; a node repairs damaged files automatically. "
     "The cluster refuses the old data directory from then on; a node that still runs with it stops. "
     "Then run holdfast join there, or start holdfastd with an empty one as for member add. The ID stays the same. "
     "ADDRESS is needed only if the address changes.\n",
     "holdfast member replace 2 10.0.0.2:4307\nholdfast member replace 2 --dry-run\n", "", 1, 2,
     cmd_member_replace, 0},
    {"member remove", TASK_MEMBERS, NULL, "ID [--wait DURATION | --no-wait] [--dry-run]",
     "remove a member for good",
     "The node stops, and logs the reason. Its ID can never be used again. "
     "The command deletes nothing, and says what is left on the node's machine. "
     "If it leads, another voter takes over first. "
     "The last voter cannot be removed, nor a voter without which no majority is reachable.\n",
     "holdfast member remove 5\n", "", 1, 1, cmd_member_remove, 0},
    {"member set", TASK_MEMBERS, "change which nodes vote, and which one leads",
     "ID --role voter|standby [--wait DURATION | --no-wait] [--dry-run]", "make a member a voter or a standby",
     "A standby has all data and serves replicas, but does not count for the majority. It can become a voter as soon as it has caught up. "
     "Before the leader becomes a standby, another voter takes over.\n",
     "holdfast member set 4 --role voter\n", "", 1, 1, cmd_member_set, 0},
    {"member lead", TASK_MEMBERS, NULL, "[ID]",
     "make another node the leader; the source stays the same",
     "Transfers the leadership of the cluster to the given voter, or to the best one, and waits until it leads. "
     "Commits on the source wait for that moment.\n",
     "holdfast member lead\nholdfast member lead 2\n", "", 0, 1, cmd_member_lead, 0},
    {"member certificates", TASK_MEMBERS, "the file with which clients verify the nodes", "",
     "print the file with which clients verify the nodes",
     "The file has the certificates that the members have made for themselves, in PEM format. "
     "Give it to HAProxy, Prometheus, replicas and --ssl-ca. "
     "Make it again after a member was added, replaced or removed.\n"
     "\n"
     "Run the command on a node. From another machine it needs --ssl-ca, for example with the previous file. "
     "It ends with status 1 if the file does not verify every member: one is down, or has a certificate from a CA.\n",
     "holdfast member certificates >holdfast-ca.pem\n", "", 0, 0, cmd_member_certificates, 0},
    {"member accept-loss", TASK_MEMBERS, "elect a leader despite a damaged log", "[--dry-run] [--yes]",
     "let a node with a damaged log vote, although commits may be lost",
     "A node whose Raft log has lost entries does not help to elect a leader that may lack them. "
     "If the node that has them is down, the cluster waits, and holdfast status shows election_blocked. "
     "Only if that node is lost for good, run this command on the damaged node.\n"
     "\n"
     "A source that is still alive sends the lost commits again; otherwise a failover continues without them. "
     "The cluster raises the alarm commits_lost.\n",
     "holdfast member accept-loss --dry-run\n", "", 0, 0, cmd_member_accept_loss, 0},
    {"recover", TASK_MEMBERS, "start anew from one node, without a majority",
     "--data-dir DIR --force-new-cluster [--yes]",
     "make one node a new cluster, after a majority was lost for good",
     "Only for the case that a majority of the voters will never come back: acknowledged transactions may be lost. "
     "Run it on the machine of a remaining node, as root or as the user of holdfastd, while holdfastd is stopped. "
     "It shows what the node holds and what may be lost, and asks for confirmation; without a terminal it needs --yes.\n"
     "\n"
     "Afterwards the node is the only voter of a new cluster, with all that it holds. "
     "Start holdfastd on it, and add empty nodes with holdfast token create and holdfast join. "
     "Old members are refused if they come back. "
     "If several nodes remain, choose the one whose log ends last.\n",
     "holdfast recover --data-dir /var/lib/holdfast --force-new-cluster\n", "", 0, 0, cmd_recover, COMMAND_NO_NODE},
    {"replica list", TASK_WATCH, "the replicas of all nodes, and their lag", "",
     "list the replicas of all nodes, and their lag",
     "Replicas that disconnected within the last hour are listed as gone, unless they read from another node now. "
     "Those of a dead node are listed as stranded. UNSENT is what the node has not sent yet. LAG SECONDS is the lag of what the replica has applied; see holdfast topology.\n",
     "holdfast replica list\nholdfast -h node1 -u monitor -p replica list --format json\n", "", 0,
     0, cmd_replica_list, 0},
    {"replica move", TASK_PROTECT, "put replicas below the nodes; build one",
     "HOST[:PORT]... [--to-source] [--db-user USER] [--dry-run]", "put existing replicas below the nodes, or back below the source",
     "Each HOST gets a node, and an account of its own on the nodes. Its side of semi-sync is switched off, and it reads by GTID from then on. "
     "Its delay, its filters and the settings of its applier stay; so does an applier that is stopped. The command waits until HOST replicates.\n"
     "\n"
     "HOST is refused if the nodes cannot give it every transaction that it needs. If it cannot reach its node, it goes back to where it was. "
     "An interrupted command can be repeated.\n",
     "holdfast replica move db2 db3 db4 --db-user ops\nholdfast replica move db2 --to-source --db-user ops\n",
     "", 1, 16, cmd_replica_move, 0},
    {"replica add", TASK_PROTECT, NULL, "HOST[:PORT] [--from DONOR[:PORT]] [--replace] [--db-user USER] [--dry-run]",
     "make an empty server a replica, or rebuild one that has diverged",
     "Copies DONOR to HOST, puts HOST below a node, and compares all its tables with the source's. "
     "MySQL 8.0.17 and later use CLONE, which restarts HOST. Other servers are copied as SQL statements, through this machine.\n"
     "\n"
     "The account of --db-user must exist on HOST too, with the same password and all privileges. HOST gets the accounts of DONOR in place of its own.\n"
     "\n"
     "--replace names the data on HOST, and asks before it is destroyed. The source is never replaced. An interrupted command can be repeated.\n",
     "holdfast replica add db5 --db-user ops\nholdfast replica add db1 --replace --from db3 --db-user ops\n",
     "", 1, 1, cmd_replica_add, 0},
    {"log find", TASK_BINLOG, "find transactions, and print their rows",
     "[--since TIME] [--until TIME] [--table TABLES] [--kind KINDS] [--min-rows N] [--text TEXT] [--key COLUMN=VALUE]",
     "find transactions by time, table, kind, size or statement",
     "Prints one line for each transaction that has a change which passes all filters, oldest first, across all changes of the source. "
     "The line counts all rows of the transaction. ? stands for a number that the binlog does not tell, as in statement format; such changes pass --min-rows.\n"
     "\n"
     "TIME is " WHEN_FORMS ".\n"
     "\n"
     "A name without a database matches that table in every database. * matches any text, and ? one character.  "
     "The account needs the role replica or admin.\n",
     "holdfast log find --table shop.orders --since 2h --min-rows 1000\nholdfast log find --table shop.invoices --kind ddl\nholdfast log find --since 14:00+02:00 --until 14:10+02:00 --text 'delete from'\n",
     "", 0, 0, cmd_log_find, 0},
    {"log show", TASK_BINLOG, NULL,
     "[GTIDS... | --since TIME] [--table TABLES] [--key COLUMN=VALUE] [--changed] [--follow]",
     "print the rows of transactions, before and after",
     "Prints each row with the names of its columns; * marks the changed values. "
     "GTIDS are GTIDs, a MySQL set (uuid:5-9), a MariaDB range (0-1-5..9), or - for the output of holdfast log find. "
     "--key alone searches the whole binlog. "
     "--follow goes on as commits come: from now, from TIME, or from the first of GTIDS.\n"
     "\n"
     "Unless the source has binlog_row_metadata=FULL, it is asked for the names: through the node, or with --db-user directly. "
     "If DDL has changed the table since, the columns are numbered instead: @1, @2. "
     "The account on the node needs the role replica or admin.\n",
     "holdfast log show 0-1-9041\nholdfast log show --table shop.orders --key id=42 --since 7d\nholdfast log show --table 'shop.*' --follow --format json\n",
     "", 0, CLI_WORDS_MAX, cmd_log_show, COMMAND_READS_GTIDS},
    {"log list", TASK_BINLOG, "list, read, purge and verify binlog files", "",
     "list the binlog files of all eras",
     "The oldest file comes first. "
     "For each file: its era (a number that grows with each source that was followed), its size, whether it is still being written, the source it came from, and the GTIDs in it.\n",
     "holdfast log list\n", "", 0, 0, cmd_log_list, 0},
    {"log events", TASK_BINLOG, NULL, "[[ERA/]FILE] [--from POS] [--since TIME] [--limit N]",
     "list the events of a binlog file",
     "FILE is the newest file of that name, or the one of ERA (see holdfast log list). "
     "Without FILE it is the oldest file of the newest era; with --since, the file that was written at that time, followed by the later ones, also those of later eras.\n"
     "\n"
     "For each event: its position, time (UTC), type, the server that wrote it, the position of its end, and its content. "
     "At most 1000 events are listed unless --limit says more; a message says how to continue.\n"
     "\n"
     "TIME is " WHEN_FORMS ".\n",
     "holdfast log events mysql-bin.000042\nholdfast log events mysql-bin.000042 --from 4711 --limit 20\nholdfast log events 1/mysql-bin.000007\nholdfast log events --since 2026-11-21T14:03\n",
     "", 0, 1, cmd_log_events, 0},
    {"log purge", TASK_BINLOG, NULL, "--to [ERA/]FILE | --before TIME [--force] [--dry-run] [--yes]",
     "remove the oldest binlog files, on all nodes",
     "Removes the files before FILE (the newest of that name, or the one of ERA), or those whose last event is older than TIME: " WHEN_FORMS
     ". "
     "The newest file always stays.\n"
     "\n"
     "Files that a replica of any node needs stay, and so do all files after them. "
     "This includes replicas that disconnected less than replica_grace ago (a setting, one hour by default). "
     "Files also stay while the archive lacks them, and while an account holds them. "
     "While a node cannot be asked what its replicas need, nothing is purged, until the node has been silent for replica_grace. "
     "A warning names the file and the reason. "
     "--force purges anyway, on a terminal after a question: a replica that needs such a file must be set up again.\n"
     "\n"
     "For automatic retention, set binlog_expire_logs_seconds or max_binlog_total_size (holdfast setting list).\n",
     "holdfast log purge --before 7d --dry-run\nholdfast log purge --to mysql-bin.000042\nholdfast log purge --to 2/mysql-bin.000007\n",
     "", 0, 0, cmd_log_purge, 0},
    {"log verify", TASK_BINLOG, NULL, "[--rate MIB] [--rebuild]",
     "check the binlog files of this node for damage",
     "Checks the files of all eras: the checksum of each event, the hashes that were stored when the file was written, and its index. "
     "The command allows a slow disk enough time for each file; --timeout adds to that.\n"
     "\n"
     "A damaged index loses no data: it is rebuilt when a replica needs it, or now with --rebuild. "
     "A damaged file is served only up to the damage, until the node has repaired it from another member.\n",
     "holdfast log verify\nholdfast --timeout 600 log verify --rate 50 --rebuild\n", "", 0, 0,
     cmd_log_verify, 0},
    {"undo", TASK_BINLOG, "take a wrong transaction back",
     "GTIDS... [--table TABLES] [--skip-conflicts] [--apply | --sql] [--db-user USER]",
     "take committed transactions back on the source",
     "Says which rows it would restore, and what stands in the way. "
     "With --apply it asks, locks the rows on the source, compares them again, and restores them in one transaction, which can be undone too.\n"
     "\n"
     "Only the columns that the mistake changed are restored. "
     "Triggers do not fire, and no cascade runs. "
     "A row whose changed columns have other values by now is a conflict; then nothing is done, unless --skip-conflicts is given. "
     "If the binlog does not tell enough, or the table was altered since, the undo is refused.\n"
     "\n"
     "GTIDS are GTIDs, a MySQL set (uuid:5-9), a MariaDB range (0-1-5..9), or - for the output of holdfast log find. "
     "The command can be repeated: rows that have their old values are done.\n",
     "holdfast undo 0-1-9041 --db-user ops\nholdfast undo 0-1-9041 --db-user ops --apply\nholdfast undo 0-1-9041 --table shop.orders --sql >undo.sql\n",
     "", 1, CLI_WORDS_MAX, cmd_undo, COMMAND_READS_GTIDS},
    {"restore", TASK_BINLOG, "bring a backup forward to any second",
     "HOST[:PORT] --until TIME | --until-gtid GTID | --before-gtid GTID [--from URL] [--db-user USER] [--dry-run]",
     "bring a spare server from a backup to a point in time",
     "HOST is a spare server with a base backup of any kind. "
     "The command reads the binlog from that backup up to the point, and shows the transactions around it. "
     "Then HOST replicates from a node, with relaxed syncing. The node ends the stream at the point, so HOST cannot pass it, even after a restart. "
     "At the end the GTIDs of HOST are compared with those of the point, its settings are as before, and its channel is gone.\n"
     "\n"
     "It refuses the source, the servers that the cluster knows, a backup that is newer than the point, and a binlog with a gap. "
     "Ctrl-C cleans up. After any interruption the same command continues.\n"
     "\n"
     "With --from no node is needed: the binlog comes from that archive, through a temporary holdfastd on this machine. "
     "Without a point, all that the archive has is restored.\n"
     "\n"
     "The account of --db-user must be allowed to control replication, to set global variables, and to flush logs (RELOAD).\n",
     "holdfast restore db4 --until 14:03:10 --db-user ops --dry-run\n"
     "holdfast restore db4 --before-gtid 0-1-9041 --db-user ops\n"
     "holdfast restore db4 --from s3://backups/shop --db-user ops\n",
     "", 1, 1, cmd_restore, 0},
    {"gtid show", TASK_BINLOG, "the GTIDs that the cluster holds", "",
     "show the GTIDs that the cluster holds", "", "holdfast gtid show\n", "", 0, 0, cmd_gtid_show, 0},
    {"gtid wait", TASK_BINLOG, NULL, "SET [--timeout DURATION]",
     "wait until the cluster holds a GTID set",
     "Exit status: 0 if it does, 1 if the time is over (--timeout, 10 seconds by default).\n",
     "holdfast gtid wait 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-120 --timeout 60\n", "", 1, 1,
     cmd_gtid_wait, 0},
    {"archive set", TASK_BINLOG, "keep the binlog in S3 or a directory",
     "URL [--credentials-file FILE] [--key-file FILE] [--dry-run]",
     "begin to archive the binlog, or move the archive",
     "URL is s3://BUCKET/PREFIX or file:///DIRECTORY. For a service other than AWS, add "
     "?endpoint=https://HOST. The files are read by each node, on its own machine.\n"
     "\n"
     "All members first prove that they can write to URL and read from it, with the same key. Then the archive "
     "begins with the oldest local file. If there is an archive already, it goes on with the "
     "oldest file that the new place lacks.\n",
     "holdfast archive set s3://backups/binlog --credentials-file /etc/holdfast/s3\n"
     "holdfast archive set file:///mnt/backup --key-file /etc/holdfast/archive.key\n",
     "", 1, 1, cmd_archive_set, 0},
    {"archive show", TASK_BINLOG, NULL, "",
     "show how far the archive reaches, who uploads, and the base backups", "",
     "holdfast archive show\n", "", 0, 0, cmd_archive_show, 0},
    {"archive off", TASK_BINLOG, NULL, "[--yes]", "stop archiving",
     "The objects stay, and holdfast restore --from can read them. "
     "The nodes no longer serve files that only the archive has.\n",
     "holdfast archive off\n", "", 0, 0, cmd_archive_off, 0},
    {"archive keep", TASK_BINLOG, NULL, "NAME GTIDS",
     "record a base backup, so that the binlog after it does not expire",
     "GTIDS are those that the backup has: gtid_executed (MySQL) or gtid_binlog_pos (MariaDB).\n",
     "holdfast archive keep sunday 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-120\n", "", 2, 2,
     cmd_archive_keep, 0},
    {"archive forget", TASK_BINLOG, NULL, "NAME [--yes]", "forget a base backup", "The binlog that only this backup needs may then expire. On a terminal the command asks first.\n",
     "holdfast archive forget sunday\n", "", 1, 1, cmd_archive_forget, 0},
    {"archive list", TASK_BINLOG, NULL, "URL",
     "list the files in an archive, and the times that it can restore",
     "Needs no node. Shows each file with its size, times and GTIDs, each gap, and the first and last recoverable second of each range without a gap. "
     "It reads only the descriptions of the files; holdfast archive verify reads everything.\n"
     "\n"
     "URL is s3://BUCKET/PREFIX, with ?endpoint=https://HOST:PORT for a service other than AWS, or file:///DIRECTORY.\n",
     "holdfast archive list s3://backups/binlog --credentials-file ~/.aws/credentials\n"
     "holdfast --format json archive list file:///backup\n",
     "", 1, 1, cmd_archive_list, COMMAND_NO_NODE},
    {"archive verify", TASK_BINLOG, NULL, "URL", "read a whole archive, and check it for damage",
     "Needs no node. Checks the hashes of each object, the checksum and the index of each file, and that each file continues the one before it. "
     "It names each damage and each gap, and then ends with exit status 1. "
     "The cluster may upload and expire files meanwhile.\n",
     "holdfast archive verify s3://backups/binlog --key-file /etc/holdfast/archive.key\n", "", 1, 1,
     cmd_archive_verify, COMMAND_NO_NODE},
    {"archive fetch", TASK_BINLOG, NULL, "URL [[ERA/]FILE...] --to DIR",
     "download binlog files from an archive",
     "Needs no node. Writes the files that are named, or else all, to DIR/ERA/FILE. The newest file ends with its last archived transaction. "
     "A file gets its name only when it is complete and verified. "
     "Nothing is overwritten, and the command can be repeated after an interruption.\n",
     "holdfast archive fetch s3://backups/binlog --to /srv/binlog\n"
     "holdfast archive fetch file:///backup 2/mysql-bin.000017 --to .\n",
     "", 1, CLI_WORDS_MAX - 2, cmd_archive_fetch, COMMAND_NO_NODE},
    {"setting list", TASK_OTHER, "settings of the cluster", "",
     "list the settings of the cluster, with their valid values and meaning", "",
     "holdfast setting list\n", "", 0, 0, cmd_setting_list, 0},
    {"setting set", TASK_OTHER, NULL, "NAME=VALUE", "change a setting of the cluster",
     "The change takes effect on all nodes at once, and survives restarts. "
     "DEFAULT restores the default value. Sizes may end in K, M, G or T, and times in s, m, h or d.\n",
     "holdfast setting set max_connections=500\nholdfast setting set max_binlog_total_size=2T\nholdfast setting set binlog_expire_logs_seconds=30d\n"
     "holdfast setting set max_connections=DEFAULT\n",
     SETTINGS(OFFER_SETTING), 1, 1, cmd_setting_set, 0},
    {"alarm list", TASK_WATCH, "list and acknowledge alarms", "", "list alarms",
     "For example loss windows: commits on the source returned without the cluster's ACK. "
     "Shows when each alarm began and ended, and its server and transactions. "
     "The cluster keeps the newest 64.\n",
     "holdfast alarm list\n", "", 0, 0, cmd_alarm_list, 0},
    {"alarm ack", TASK_WATCH, NULL, "ID", "acknowledge an alarm (hides it from status)",
     "An alarm that has not ended is shown until it ends, and must then be acknowledged again.\n",
     "holdfast alarm ack 3\n", "", 1, 1, cmd_alarm_ack, 0},
    {"user list", TASK_OTHER, "accounts on the nodes", "", "list the accounts and their roles", "",
     "holdfast user list\n", "", 0, 0, cmd_user_list, 0},
    {"user add", TASK_OTHER, NULL, "NAME[@HOST] [--role ROLE,...] [--tables LIST] [OPTION]...",
     "create an account",
     "The password is asked for twice on a terminal; otherwise it is read from standard input.\n"
     "\n"
     "HOST is where the clients connect from: an address, a pattern like 10.1.%, a network like 10.1.0.0/16, or localhost. "
     "Without HOST they may connect from everywhere. Host names are not resolved.\n"
     "\n"
     "By default a client may use either password plugin, unless the setting default_auth says otherwise. "
     "--auth allows only one.\n"
     "\n"
     "Roles:\n"
     "  replica   may replicate from the cluster (REPLICATION SLAVE); the default\n"
     "  monitor   may see the cluster's state (REPLICATION CLIENT)\n"
     "  admin     may see and change everything (CLUSTER_ADMIN)\n"
     "  gate      is for the gate of a database server (SERVER_GATE)\n"
     "\n"
     "With --tables, the readers of the account get every GTID, but only the rows and the DDL of these tables, and no statement texts. "
     "Write each as DATABASE.TABLE; * matches any text. "
     "A server that reads through such an account never becomes the source.\n",
     "holdfast user add repl\nholdfast user add ops@localhost --role admin\nholdfast user add repl@10.1.% --auth mysql_native_password\n"
     "holdfast user add probe --role monitor < /root/probe-password\n"
     "holdfast user add cdc --role replica,monitor --tables 'shop.*,crm.people' --unpack\n",
     "", 1, 1, cmd_user_add, 0},
    {"user set", TASK_OTHER, NULL, "NAME[@HOST] OPTION...", "change what the readers of an account get",
     "Connected readers are disconnected if that changes their events. They connect again, and go on where they were. "
     "They do not get the older rows of a table that is added.\n",
     "holdfast user set cdc --tables 'shop.*'\nholdfast user set cdc --tables all --no-unpack\nholdfast user set cdc --hold 7d --hold-max 200G\n", "", 1, 1, cmd_user_set, 0},
    {"user holds", TASK_OTHER, NULL, "", "list the files that accounts hold for their readers",
     "An account with --hold has a line for each reader: the oldest file that stays, the size of the closed files from there on, and when the hold ends if the reader stays away.\n",
     "holdfast user holds\n", "", 0, 0, cmd_user_holds, 0},
    {"user release", TASK_OTHER, NULL, "NAME[@HOST] SERVER_ID", "stop holding files for one reader",
     "This is for a reader that will not come back. It raises no alarm. holdfast user set NAME --hold off ends the hold for all readers.\n",
     "holdfast user release cdc 5401\n", "", 2, 2, cmd_user_release, 0},
    {"user passwd", TASK_OTHER, NULL, "NAME[@HOST]", "change the password of an account",
     "The password is asked for twice on a terminal; otherwise it is read from standard input.\n",
     "holdfast user passwd repl\n", "", 1, 1, cmd_user_passwd, 0},
    {"user drop", TASK_OTHER, NULL, "NAME[@HOST]", "remove an account",
     "Its connections are closed.\n", "holdfast user drop repl\nholdfast user drop ops@localhost\n",
     "", 1, 1, cmd_user_drop, 0},
    {"sql", TASK_OTHER, "run an SQL statement on a node", "STATEMENT|-", "run an SQL statement",
     "Several words are joined by blanks. '-' reads the statement from standard input. "
     "A statement that ends with \\G prints each column on a line of its own. holdfast sql HELP lists the statements.\n",
     "holdfast sql 'SHOW REPLICA STATUS\\G'\nholdfast --format json sql 'SHOW BINARY LOGS'\n"
     "holdfast sql - < statement.sql\n",
     "", 1, CLI_WORDS_MAX, cmd_sql, 0},
    {"help", TASK_OTHER, "help for a command, or for \"options\"", "[COMMAND|options]", "show help for all commands, for one, or for the options of all",
     "", "holdfast help source set\nholdfast help options\n", "options", 0, 2, cmd_help, COMMAND_NO_NODE},
    {"completion", TASK_OTHER, "print a script for bash or zsh", "bash|zsh",
     "print a script with which the shell completes commands",
     "make install puts both scripts where the shells look for them.\n",
     "source <(holdfast completion bash)\nholdfast completion zsh > ~/.zfunc/_holdfast\n",
     "bash zsh", 1, 1, cmd_completion, COMMAND_NO_NODE},

    /* ---- internal commands ---- */
    {"gate guard", TASK_OTHER, NULL, "[--server-config FILE]",
     "kill the database server on this machine if it was replaced as the source",
     "Asks the cluster twice a second, until it is stopped. "
     "A source that was replaced while it was cut off gets SIGKILL, so that the gate can rewind it.\n",
     "holdfast --defaults-file /etc/holdfast/gate.cnf gate guard\n", "", 0, 0, cmd_gate_guard, COMMAND_NODE_OPTIONAL | COMMAND_INTERNAL},
    {"gate leave", TASK_OTHER, NULL, "[--server-config FILE]",
     "prepare an orderly stop of the database server on this machine",
     "If the server is the source and failover is auto, the cluster makes a switchover first. "
     "A server that stays the source is made read-only. "
     "If that fails, it gets SIGKILL, because SIGTERM would answer its waiting commits with OK. "
     "The command takes at most about twelve seconds.\n",
     "holdfast --defaults-file /etc/holdfast/gate.cnf gate leave\n", "", 0, 0, cmd_gate_leave, COMMAND_NODE_OPTIONAL | COMMAND_INTERNAL},
    {"replica watch", TASK_OTHER, NULL, "",
     "measure the lag of the known replicas, and move those of a dead node",
     "With a failover account, every node runs this command by itself. It tells its node every second what each replica has applied. "
     "On the leader it also moves replicas whose node is gone, repairs replication after a power cut, and keeps MySQL's list of the nodes current. It runs until it gets a signal.\n",
     "holdfast replica watch --db-user ops\n", "", 0, 0, cmd_replica_watch, COMMAND_INTERNAL},
    {"archive push", TASK_OTHER, NULL, "--data-dir DIR",
     "upload for one member; each node runs this by itself", "",
     "holdfast archive push --data-dir /var/lib/holdfast\n", "", 0, 0, cmd_archive_push, COMMAND_INTERNAL},
    {"archive pull", TASK_OTHER, NULL, "URL --data-dir DIR --cache-size SIZE",
     "download what the readers of a node need of the archive",
     "Every node runs this command by itself while a binlog file is only in the archive. It runs until it gets a signal.\n",
     "holdfast archive pull s3://backups/binlog --data-dir /var/lib/holdfast --cache-size 256M\n", "", 1, 1, cmd_archive_pull, COMMAND_INTERNAL},
    {"balance", TASK_OTHER, NULL, "[--dry-run]", "spread the leaders evenly over the machines",
     "holdfast-watch does this by itself. A lead moves only to a voter that is as fast as any other, and only if all voters have been up and caught up for ten seconds. "
     "It stays after holdfast member lead, and with the setting fastest_leader=off.\n",
     "holdfast balance --dry-run\n", "", 0, 0, cmd_balance, COMMAND_INTERNAL},
    {"debug", TASK_OTHER, NULL, "FILE",
     "print a file of a data directory as text",
     "FILE is a segment of the log (raft/wal-...), the replicated state (raft/snapshot), the checkpoint or the list of binlog files "
     "(binlog/checkpoint, binlog/files.N), or an index (index/ERA/NAME.idx). "
     "The file is only read, so the node may run. Passwords are not printed.\n"
     "\n"
     "Binlog files are read with mysqlbinlog or mariadb-binlog.\n",
     "holdfast debug /var/lib/holdfast/raft/snapshot\n", "", 1, 1, cmd_debug, COMMAND_NO_NODE | COMMAND_INTERNAL},
    {"tap", TASK_OTHER, NULL, "LISTEN TARGET",
     "show what clients and a server say to each other",
     "The tap is a proxy. Point a client or a replica at LISTEN, which is a port on 127.0.0.1 or HOST:PORT. TARGET is HOST:PORT of a database server or a node. "
     "The bytes are passed on unchanged. Each packet gets a line: time (UTC), connection, direction, sequence number, bytes, and what it says. "
     "A semi-sync ACK is shown with its transaction and its delay.\n"
     "\n"
     "What a login exchanges to prove a password is always blanked. A statement is blanked after a word such as IDENTIFIED or PASSWORD. "
     "Other statements and rows are shown as they are, so read a record before you pass it on.\n"
     "\n"
     "TLS and compression hide the rest of a connection; the tap then says how to switch them off. "
     "Ctrl-C ends the tap and all its connections.\n",
     "holdfast tap 3310 node1:3307\nholdfast tap 3310 db1:3306 --hex --write record.txt\n", "", 2, 2, cmd_tap, COMMAND_NO_NODE | COMMAND_INTERNAL},
};
/* clang-format on */
const size_t COMMANDS_COUNT = sizeof COMMANDS_TABLE / sizeof COMMANDS_TABLE[0];

size_t commands_count_listed(void)
{
    size_t n = 0;
    while (n < COMMANDS_COUNT && !(COMMANDS_TABLE[n].flags & COMMAND_INTERNAL)) {
        n++;
    }
    return n;
}

const struct command *command_find(char *const *words, size_t nwords, size_t *used)
{
    for (size_t i = 0; i < COMMANDS_COUNT && nwords; i++) {
        const char *name = COMMANDS_TABLE[i].name, *blank = strchr(name, ' ');
        size_t first = blank ? (size_t)(blank - name) : strlen(name);
        if (strlen(words[0]) != first || strncmp(words[0], name, first) != 0) {
            continue;
        }
        if (!blank || (nwords > 1 && strcmp(words[1], blank + 1) == 0)) {
            *used = blank ? 2 : 1;
            return &COMMANDS_TABLE[i];
        }
    }
    return NULL;
}

bool command_is_group(const char *word)
{
    size_t n = strlen(word);
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        const char *name = COMMANDS_TABLE[i].name;
        if (strncmp(name, word, n) == 0 && name[n] == ' ') {
            return true;
        }
    }
    return false;
}

/* Returns how many characters must be inserted, removed or replaced to turn `a` into `b`
 * (Levenshtein distance). SIZE_MAX: one of them is too long. */
static size_t command_edit_distance(const char *a, const char *b)
{
    enum { LONGEST = 31 };
    size_t row[LONGEST + 1], na = strlen(a), nb = strlen(b);
    if (na > LONGEST || nb > LONGEST) {
        return SIZE_MAX;
    }
    for (size_t j = 0; j <= nb; j++) {
        row[j] = j;
    }
    for (size_t i = 1; i <= na; i++) {
        size_t corner = row[0];
        row[0] = i;
        for (size_t j = 1; j <= nb; j++) {
            size_t replaced = corner + (a[i - 1] != b[j - 1]);
            corner = row[j];
            size_t least = row[j] < row[j - 1] ? row[j] + 1 : row[j - 1] + 1;
            row[j] = replaced < least ? replaced : least;
        }
    }
    return row[nb];
}

const char *command_guess(const char *typed)
{
    const char *best = NULL;
    size_t least = 3; /* smallest edit distance so far; 3 allows up to two typing errors */
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        const char *name = COMMANDS_TABLE[i].name;
        size_t d = command_edit_distance(typed, name);
        if (d < least && d < strlen(name) / 2) {
            least = d;
            best = name;
        }
    }
    return best;
}
