/* problems.h: the single list of everything that an operator should know about or act on.
 *
 * The list is not stored. It is computed from the node's state on each request, so a problem
 * ends automatically when its cause is gone. Each node finds its own part, and SHOW PROBLEMS puts
 * the parts together (sql_problems.c):
 *
 *     node/monitor/verdict.c   why commits are not protected      } on the leader; on every node
 *     problems_cluster.c       members, failover, stored alarms   } while there is no leader
 *     problems_writes.c        writes that are down or slow         on the leader
 *     problems_replicas.c      stopped and stranded replicas        on the leader
 *     problems_archive.c       an archive that falls behind         on the leader
 *     problems_backups.c       overdue, failed and damaged backups  on the leader
 *     problems_volumes.c       volumes of database servers          on the leader
 *     proxies.c                proxies with an outdated file        on the leader
 *     problems_node.c          this node's disk, files, logins      on every node
 *
 * protocol/admin/problem_kinds.h has the kinds. node/services.c owns struct problems, which
 * remembers when each problem began. Everything runs on the loop. */
#ifndef HOLDFAST_NODE_STATUS_PROBLEMS_H
#define HOLDFAST_NODE_STATUS_PROBLEMS_H

#include "node/admin/control.h"
#include "node/monitor/problem_list.h"
#include "node/monitor/writes.h"

struct problems *problems_new(struct control *control);
void problems_free(struct problems *problems);

/* Adds the problems that this node is responsible for (enum problem_scope). Each has its `since`.
 * A problem with a `cause` is not shown to the operator, but keeps its metric. */
void problems_find(struct control *control, struct problem_list *list);

/* Can clients write? Only the leader knows more than whether there is a leader. */
struct writes_verdict problems_judge_writes(const struct control *control);

/* A proxy whose configuration is incomplete: see proxies.c. */
constexpr int OUTDATED_PROXIES_MAX = 32;
struct outdated_proxy {
    char address[64], missing[MEMBER_ADDRESS_SIZE + 40];
    struct instant seen_at; /* 0: the slot is free */
    bool misses_source;
};
struct outdated_proxy *problems_proxies(struct problems *problems); /* returns all the slots */
void problems_find_of_proxies(const struct control *control, struct problem_list *list);

/* problems_cluster.c: adds the problems with SCOPE_CLUSTER, as far as this node knows them. */
void problems_find_of_cluster(const struct control *control, struct problem_list *list);
/* `replica rejoin` compares a server with the source, so nobody is told to run it without one. */
bool problems_rejoin_must_wait(const struct control *control);
#define PROBLEMS_AWAIT_SOURCE "It can rejoin only when the cluster has a source again"
/* problems_writes.c */
struct writes_facts problems_get_writes_facts(const struct control *control);
void problems_find_of_writes(const struct control *control, const char *address,
                             struct problem_list *list);
/* problems_replicas.c: the part of those that is about replicas. Only for the leader. */
void problems_find_of_replicas(const struct control *control, struct problem_list *list);
/* problems_archive.c: the part that is about the archive. Only for the leader. */
void problems_find_of_archive(const struct control *control, struct problem_list *list);
/* problems_backups.c: the same for base backups. */
void problems_find_of_backups(const struct control *control, struct problem_list *list);
void problems_find_of_durability(const struct control *control, struct problem_list *list);
void problems_find_of_volumes(const struct control *control, struct problem_list *list);
/* problems_node.c: adds the problems with SCOPE_NODE. */
void problems_find_of_node(const struct control *control, struct problem_list *list);

#endif
