/* feeds.h: a node's ends of the feeds (protocol/admin/feed.h). Each guard has one to every node, so
 * a new leader can release commits without waiting for a connection.
 *
 * A worker does the login, and then hands the connection to the loop. A position is thus sent by
 * the thread that sends the ACK, and never waits for a replica's dump.
 *
 * The link to the source owns the feeds; everything runs on its loop. */
#ifndef HOLDFAST_NODE_SOURCE_FEEDS_H
#define HOLDFAST_NODE_SOURCE_FEEDS_H

#include "protocol/admin/feed.h"
#include "raft/cluster.h"
#include "raft/state/state.h"

struct feeds;

/* A connection on which a guard has logged in and asked for the feed. */
struct feed_request {
    struct env_socket *socket;
    struct wire *wire;
    uint32_t server_id, password_stamp; /* see account_secret_stamp */
    char user[97], account_host[USER_HOST_SIZE];
};

struct feeds *feeds_new(struct env *loop, struct cluster *cluster);
void feeds_close(struct feeds *feeds); /* ends all connections; free it with mem_free */
/* changed(arg) is called when a guard reports something new, or another server is followed. */
void feeds_watch(struct feeds *feeds, void (*changed)(void *arg), void *arg);
void feeds_adopt(struct feeds *feeds, const struct feed_request *request);
/* Returns the server_id of a guard that has logged in with a password that is no longer valid, or
 * 0. */
uint32_t feeds_find_outdated(const struct feeds *feeds);

/* Call this whenever an ACK for the position would be right. The link must be reading the binlog of
 * that server, and have compared it with ours. */
void feeds_send_position(struct feeds *feeds, uint32_t server_id, const struct feed_position *at);
/* The link has ended, so the server may have another binlog by now. */
void feeds_forget_position(struct feeds *feeds);
uint32_t feeds_followed(const struct feeds *feeds); /* the server of that position; 0: none */

void feeds_record_changed(struct feeds *feeds); /* the guards get their new orders at once */
void feeds_lift(struct feeds *feeds, uint32_t server_id);
struct guard_report feeds_report(const struct feeds *feeds, uint32_t server_id);

#endif
