/* problem_kinds.h: every kind of problem that a node can report. SHOW PROBLEMS lists the problems
 * that exist now (node/status/problems.h). Status, JSON, the page, the alarm hook and the
 * metrics only show that list, so a new kind needs no code in any of them.
 *
 * docs/internals/recipes.md says how to add a kind. */
#ifndef HOLDFAST_PROTOCOL_ADMIN_PROBLEM_KINDS_H
#define HOLDFAST_PROTOCOL_ADMIN_PROBLEM_KINDS_H

/* The effect of a problem on commits. Its severity follows from that. */
enum problem_effect {
    /* critical: the verdict is "protected: no", and the problem's text is among the reasons. Only
       node/monitor/verdict.c may find such a problem. */
    EFFECT_UNPROTECTED,
    /* critical, although commits are protected; a problem of the cluster gives the verdict a "but"
     */
    EFFECT_URGENT,
    /* warning: the verdict is "protected: yes, but" and the problem's text; not for SCOPE_NODE */
    EFFECT_WEAKENED,
    EFFECT_OTHER /* warning */
};

/* Which node finds a problem. That node has it in its metrics, and runs the alarm hook for it. */
enum problem_scope {
    SCOPE_CLUSTER, /* the leader; while there is none, every node */
    SCOPE_LINK,    /* the leader; while such a problem lasts, it cannot observe the source */
    /* the leader, but only while it observes the source. Otherwise it is unknown whether such a
     * problem still exists. */
    SCOPE_SOURCE,
    SCOPE_NODE /* the node that has the problem */
};

/* clang-format off */

/* K(name, effect, scope, delay, meaning). delay: seconds that the problem must last before the
 * alarm hook runs. It is not 0 for problems that an election, a restart or a switchover causes for
 * a moment, and is 90 for those that the reboot of a replica causes. Problems are listed in this
 * order, the critical ones first. */
#define PROBLEM_KINDS(K) \
    K(not_a_member, UNPROTECTED, NODE, 15, "this node is empty, and is waiting for member add or member replace") \
    K(single_voter, UNPROTECTED, CLUSTER, 15, "the cluster has one voter, so each commit is on one node's disk only") \
    K(no_leader, UNPROTECTED, CLUSTER, 10, "this node cannot reach a leader; without a leader no ACKs are sent, and commits wait") \
    K(no_source, UNPROTECTED, CLUSTER, 15, "no source is set") \
    K(source_changing, UNPROTECTED, LINK, 15, "a switchover or a failover is in progress") \
    K(source_stopped, UNPROTECTED, LINK, 15, "an operator has told the cluster to stop following the source") \
    K(source_unreachable, UNPROTECTED, LINK, 10, "the leader cannot connect to the source") \
    K(source_login_refused, UNPROTECTED, LINK, 10, "the source refuses the cluster's account") \
    K(source_rejected, UNPROTECTED, LINK, 0, "the cluster refuses to follow the source, for example because it is missing transactions") \
    K(source_disconnected, UNPROTECTED, LINK, 15, "the leader is connecting to the source, or its connection has failed for another reason") \
    K(catching_up, UNPROTECTED, SOURCE, 15, "the cluster is copying old binlog files; commits do not wait for it until it has caught up") \
    K(semi_sync_off, UNPROTECTED, SOURCE, 10, "the source commits without waiting for the cluster's ACK") \
    K(settings_unchecked, UNPROTECTED, LINK, 15, "a source setting that protects commits is unknown") \
    K(unsafe_setting, UNPROTECTED, SOURCE, 10, "a source setting lets a commit return before the cluster has it") \
    K(commits_return_early, UNPROTECTED, SOURCE, 0, "commits do not wait for the cluster, whatever the settings say: a probe returned before its ACK, or the source has turned its binlog off") \
    K(commits_waiting, UNPROTECTED, SOURCE, 0, "commits are waiting for an ACK, and no semi-sync replica sends one") \
    K(majority_cannot_write, URGENT, CLUSTER, 0, "so many voters are down or have a hung disk that no commit can be acknowledged") \
    K(commits_stalled, URGENT, CLUSTER, 0, "no commit has been acknowledged for three seconds or more, although one is due") \
    K(source_disk_hangs, URGENT, CLUSTER, 0, "the source answers, but has been unable to write its redo log or binlog for several seconds; its commits wait") \
    K(out_of_room, URGENT, CLUSTER, 0, "the cluster exceeds its disk_budget on nearly full disks and cannot purge enough; its commits wait, so that other clusters can continue") \
    K(writes_down, URGENT, CLUSTER, 0, "clients cannot write: the source has a global lock, has reached max_connections, or takes six seconds or more for a commit") \
    K(source_read_only, URGENT, SOURCE, 10, "the source is read-only, and that check is not waived") \
    K(source_lost_writes, URGENT, CLUSTER, 10, "the host of a relaxed source crashed, and no other server has taken over yet") \
    K(second_source, URGENT, CLUSTER, 0, "a source that was replaced is writable and does not wait for ACKs, so clients can commit on two servers (split brain)") \
    K(local_write, URGENT, CLUSTER, 0, "a client has changed data on a server that is not the source, so its gate takes it offline; remains until acknowledged") \
    K(privileged_account, URGENT, CLUSTER, 0, "an unlisted remote account bypasses both read_only and offline mode, so it can write on any server; failover stays on") \
    K(host_blocked, URGENT, CLUSTER, 0, "the source refuses all connections from a host, such as a proxy, because of max_connect_errors; only detected with performance_schema") \
    K(failover_ended, URGENT, CLUSTER, 0, "the cluster has fallen back from managed to protected mode, or is in protected mode although failover=auto is set") \
    K(change_unfinished, URGENT, CLUSTER, 0, "the program that ran a switchover or a failover has died; clients may be unable to write") \
    K(failover_hook_failed, URGENT, CLUSTER, 0, "the failover hook has not succeeded a minute after a source change; clients may still use the old source") \
    K(election_blocked, URGENT, CLUSTER, 10, "a voter's Raft log has lost entries, and no leader is elected until a node that may have them returns") \
    K(commits_lost, URGENT, CLUSTER, 0, "the cluster is missing, or may be missing, commits that it had acknowledged, because Raft logs were damaged; remains until acknowledged") \
    K(key_changed, URGENT, CLUSTER, 0, "a database server has presented a key other than the pinned one, so it may be an impostor; remains until a key is trusted or the alarm is acknowledged") \
    K(damaged_file, URGENT, NODE, 60, "a node's disk returned wrong data for a binlog file; replicas get none of that data until the node has repaired the file") \
    K(archive_gap, URGENT, CLUSTER, 0, "binlog files were purged before they were archived, so older backups cannot be restored beyond them; remains until acknowledged") \
    K(archive_differs, URGENT, CLUSTER, 0, "the archive differs from the cluster in the same binlog file, so nothing more is archived") \
    K(archive_paused, URGENT, CLUSTER, 0, "the cluster was recovered from one node, and only reads its archive until the archive is set again") \
    K(archive_stalled, URGENT, CLUSTER, 0, "the archive is missing transactions, and has received nothing for ten minutes, or for 60 times archive_interval if that is shorter") \
    K(member_unreachable, WEAKENED, CLUSTER, 5, "a member does not answer") \
    K(no_barrier, WEAKENED, SOURCE, 0, "in managed mode, the source has no proven barrier, so only semi-sync makes its commits wait") \
    K(no_proof, WEAKENED, SOURCE, 0, "no probe has succeeded for 30 seconds, so only the source's settings and counters show that commits wait") \
    K(disk_hangs, WEAKENED, CLUSTER, 0, "a write to a member's disk has not returned for two seconds or more; the member stores no commits") \
    K(disk_slow, WEAKENED, CLUSTER, 15, "small writes to a member's disk usually take 50 ms or more; so does each commit that needs this member") \
    K(member_behind, WEAKENED, CLUSTER, 15, "a voter has not kept up with the binlog for five seconds or more; a commit that needs it has to wait") \
    K(member_repairing, WEAKENED, CLUSTER, 60, "a member's Raft log is damaged, and the member is repairing it") \
    K(two_voters, WEAKENED, CLUSTER, 15, "the cluster has two voters, so the failure of either one stops commits") \
    K(voters_cut_off, WEAKENED, CLUSTER, 5, "the other voters can reach the leader but not each other, so commits stop if the leader fails") \
    K(member_cannot_reach_source, WEAKENED, CLUSTER, 10, "a voter cannot log in to the source, so commits stop if it becomes leader") \
    K(short_timeout, WEAKENED, SOURCE, 15, "the source's semi-sync timeout is below 10 seconds; an election can take longer") \
    K(writes_slow, OTHER, CLUSTER, 15, "commits on the source take two seconds or more, or writes keep waiting for a lock on a table") \
    K(failover_not_possible, OTHER, CLUSTER, 90, "automatic failover is on, but the cluster could not promote a replica now") \
    K(member_cannot_reach_candidate, OTHER, CLUSTER, 5, "a voter cannot log in to a candidate that other voters reach, so it could not promote that server") \
    K(proxy_outdated, OTHER, CLUSTER, 60, "an HAProxy has a configuration that is missing a database server, its new IP address, a node, or the nodes' certificates; it could not follow a source change to that server") \
    K(source_stays_relaxed, OTHER, SOURCE, 0, "the source has been required to sync its commits for ten seconds, but its guard has not confirmed that it does") \
    K(server_lost_writes, OTHER, CLUSTER, 60, "a former source has lost unsynced writes, and has not been recovered or rebuilt yet") \
    K(server_detached, OTHER, CLUSTER, 0, "a source change has left a server behind, and an operator has to make it a replica") \
    K(server_refused, OTHER, CLUSTER, 0, "a server was not started or has not rejoined: its rewind was refused, it differs from the source, or it is being rebuilt") \
    K(job_fails, OTHER, NODE, 15, "a background job of a node keeps failing or makes no progress: for example a check, a rejoin, a verification, a hook, or the upload to the archive") \
    K(server_condition, OTHER, CLUSTER, 90, "a database server fails a check for a safe failover") \
    K(server_volume, OTHER, CLUSTER, 15, "a volume of a database server will be full within hours, or a volume of a candidate is full, failing, hung or slow") \
    K(replica_differs, OTHER, CLUSTER, 0, "a replica's data differs from the source's, so it is not promoted automatically") \
    K(verification_stalled, OTHER, CLUSTER, 15, "the background verification of a running replica hardly advances, or has to omit a table") \
    K(replica_stopped, OTHER, CLUSTER, 90, "a known replica is unreachable, has a stopped applier or receiver, or cannot connect") \
    K(replica_stranded, OTHER, CLUSTER, 10, "a node is gone, and its replicas have not moved to another one") \
    K(risky_setting, OTHER, SOURCE, 15, "a source setting is risky, although commits are protected") \
    K(failover, OTHER, CLUSTER, 0, "the cluster has replaced the source automatically; remains until acknowledged") \
    K(loss_window, OTHER, CLUSTER, 0, "commits returned before the cluster had them; remains until acknowledged") \
    K(loss_accepted, OTHER, CLUSTER, 0, "an operator has overridden a refusal with --accept-data-loss; remains until acknowledged") \
    K(other_client, OTHER, CLUSTER, 0, "another semi-sync replica could send ACKs in place of the cluster; remains until acknowledged") \
    K(errant_replica, OTHER, CLUSTER, 0, "a replica has errant transactions; remains until acknowledged") \
    K(files_held, OTHER, CLUSTER, 0, "a lagging replica keeps more than replica_holds_most of binlog files beyond their retention; remains until acknowledged") \
    K(server_account, OTHER, CLUSTER, 90, "a database server has no accounts for the nodes, or still has shared or replaced ones") \
    K(hold_at_risk, OTHER, CLUSTER, 0, "the files that an account holds for a reader will soon be released: half of the time has elapsed, three quarters of the size are used, or a disk is almost full") \
    K(hold_given_up, OTHER, CLUSTER, 0, "an account no longer holds files for one of its readers; remains until acknowledged") \
    K(archive_behind, OTHER, CLUSTER, 15, "the archive is missing transactions that are older than twice archive_interval and ten seconds") \
    K(replica_waits_for_archive, OTHER, NODE, 0, "a replica has been waiting for ten seconds for a binlog file that only the archive has; its own status shows no error") \
    K(archive_unreachable, OTHER, CLUSTER, 15, "a member cannot read the archive, so it can neither upload nor serve files that are only there") \
    K(backup_overdue, OTHER, CLUSTER, 15, "the cluster uses base backups, but has no usable one from the last 1.5 times backup_interval") \
    K(backup_failed, OTHER, CLUSTER, 0, "a base backup has failed, and none has succeeded since") \
    K(backup_damaged, OTHER, CLUSTER, 0, "a base backup is missing from the archive, or has failed a verification or a rehearsal; if only the host of another server says so, restores still use it") \
    K(member_fetching, OTHER, CLUSTER, 15, "a member was down for a long time, and is copying binlog files from the others") \
    K(member_awaited, OTHER, CLUSTER, 60, "a member was added or is being replaced, and its node has not joined") \
    K(member_drained, OTHER, CLUSTER, 15, "a member's machine is drained for maintenance, so no other machine may go down") \
    K(disk_almost_full, OTHER, NODE, 0, "a node's disk has room for less than two hours of binlog, or less than a tenth of it and less than 20 GB are free") \
    K(certificate_expiring, OTHER, NODE, 0, "a node's certificate expires within two weeks") \
    K(old_secrets, OTHER, NODE, 90, "a removed or replaced member knew secrets that have not been replaced, or a rotation is half done") \
    K(password_unreadable, OTHER, NODE, 0, "a stored password was encrypted with a secret that differs from this node's") \
    K(replica_not_served, OTHER, NODE, 0, "for ten seconds, a replica has not got what it asks a node for; its own status shows no error") \
    K(replica_refused, OTHER, NODE, 0, "a node refuses the login of a replica's account")

/* clang-format on */

enum problem_kind {
#define PROBLEM_ENUM(name, ...) PROBLEM_##name,
    PROBLEM_KINDS(PROBLEM_ENUM)
#undef PROBLEM_ENUM
};

struct problem_kind_row {
    const char *name;
    enum problem_effect effect;
    enum problem_scope scope;
    unsigned delay_s;
};

#define PROBLEM_ONE(...) +1
constexpr int PROBLEM_KINDS_COUNT = 0 PROBLEM_KINDS(PROBLEM_ONE);
#undef PROBLEM_ONE

extern const struct problem_kind_row PROBLEM_KIND_ROWS[PROBLEM_KINDS_COUNT];

/* NULL: the name is unknown. A member with a newer version may report such a problem. Show it all
 * the same: its row has all that a person needs. */
const struct problem_kind_row *problem_kind_find(const char *name);

/* The values of the column Severity. */
#define SEVERITY_CRITICAL "critical"
#define SEVERITY_WARNING "warning"

const char *problem_severity(enum problem_kind kind);

#endif
