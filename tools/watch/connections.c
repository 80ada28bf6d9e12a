/* connections.c: keeps room for new HTTP connections, so that silent clients cannot starve the
 * health checks.
 *
 * Beyond the limit, each new connection closes another one: of the address that has the most, the
 * one whose last request is the oldest. So a flood only pushes out itself. A connection whose
 * request is being worked on goes last among those of its address.
 *
 * libmicrohttpd closes a socket only after it has reported the end of its connection. So each
 * descriptor in the list is valid. */
#include "tools/watch/connections.h"

#include "protocol/base/crc.h"
#include "protocol/base/mem.h"

#include <netinet/in.h>
#include <pthread.h>
#include <sys/queue.h>
#include <sys/socket.h>

constexpr int GROUPS = 4096; /* addresses are counted by their hash */

struct connection {
    TAILQ_ENTRY(connection) link;
    int fd;
    unsigned group;
    bool is_busy;
    bool is_listed; /* false: it has been shut down, and its thread is about to end */
};

static struct {
    pthread_mutex_t lock;
    TAILQ_HEAD(, connection) list; /* the one that has been silent the longest is first */
    unsigned n, of_group[GROUPS];
} all = {.lock = PTHREAD_MUTEX_INITIALIZER, .list = TAILQ_HEAD_INITIALIZER(all.list)};

static unsigned group_of(const struct sockaddr *from)
{
    const struct sockaddr_in *v4 = (const void *)from;
    const struct sockaddr_in6 *v6 = (const void *)from;
    return (from->sa_family == AF_INET ? crc32c_of(0, &v4->sin_addr, sizeof v4->sin_addr)
                                       : crc32c_of(0, &v6->sin6_addr, sizeof v6->sin6_addr)) %
           GROUPS;
}

static void unlist_connection(struct connection *c)
{
    if (c->is_listed) {
        c->is_listed = false;
        TAILQ_REMOVE(&all.list, c, link);
        all.n--;
        all.of_group[c->group]--;
    }
}

static void drop_a_connection(void)
{
    struct connection *chosen = nullptr;
    for (struct connection *c = TAILQ_FIRST(&all.list); c; c = TAILQ_NEXT(c, link)) {
        unsigned size = all.of_group[c->group], most = chosen ? all.of_group[chosen->group] : 0;
        if (!chosen || size > most || (size == most && chosen->is_busy && !c->is_busy)) {
            chosen = c;
        }
    }
    if (chosen) {
        (void)shutdown(chosen->fd, SHUT_RDWR);
        unlist_connection(chosen);
    }
}

struct connection *connection_begins(int fd, const struct sockaddr *from, unsigned limit)
{
    struct connection *c = MEM_NEW(struct connection, .fd = fd, .group = group_of(from),
                                   .is_listed = true);
    pthread_mutex_lock(&all.lock);
    TAILQ_INSERT_TAIL(&all.list, c, link);
    all.of_group[c->group]++;
    if (++all.n > limit) {
        drop_a_connection();
    }
    pthread_mutex_unlock(&all.lock);
    return c;
}

void connection_set_busy(struct connection *c, bool is_busy)
{
    pthread_mutex_lock(&all.lock);
    c->is_busy = is_busy;
    if (c->is_listed) {
        TAILQ_REMOVE(&all.list, c, link);
        TAILQ_INSERT_TAIL(&all.list, c, link);
    }
    pthread_mutex_unlock(&all.lock);
}

void connection_ends(struct connection *c)
{
    pthread_mutex_lock(&all.lock);
    unlist_connection(c);
    pthread_mutex_unlock(&all.lock);
    mem_free(c);
}
