/* env_uv_connect.c: connects a stream to an address.
 *
 * Happy path: a path or a numeric address is used immediately. A name is resolved by libuv's
 * threads. Then its addresses are tried one after the other, each for CONNECT_TIME, until one
 * answers.
 *
 * If a name stops resolving, or takes longer than PATIENCE, the address that last answered under
 * it is tried. A resolver may be down, and container platforms drop the name of a dead server,
 * which would hide its death. A late answer is kept for the next connection.
 *
 * Failure modes: closed() gets the error of the last address that was tried. If the stream is
 * closed while its name is being resolved, the resolution frees itself when it ends. */
#include "node/uv/env_uv_impl.h"
#include "protocol/base/mem.h"

#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/un.h>

/* CONNECT_TIME: time limit for each address */
constexpr struct duration CONNECT_TIME = MILLISECONDS(10000);
constexpr struct duration PATIENCE = MILLISECONDS(100);
constexpr int ADDR_TEXT_BYTES = 300;
constexpr int KNOWN_HOSTS_MAX = 1024; /* more than all members and database servers */

struct known_host {
    struct env_addr name;
    char ip[INET6_ADDRSTRLEN + IF_NAMESIZE];
};

struct lookup {
    uv_getaddrinfo_t req;
    struct loop *loop;
    struct env_addr name;
    struct env_timer patience;
    struct connecting *waiting; /* NULL: nobody waits for the answer any more */
};

struct connecting {
    struct env_stream *stream;
    struct lookup *lookup; /* NULL: the name is not being resolved */
    bool is_resolved;      /* `list` is the answer of a lookup */
    struct env_addr addr;
    struct addrinfo *list;
    struct addrinfo *tried, *next;
    int error; /* libuv's error code for the last address */
};

static void lookup_abandon(struct lookup *lookup)
{
    env_timer_close(&lookup->patience);
    lookup->waiting->lookup = nullptr;
    lookup->waiting = nullptr;
    uv_cancel((uv_req_t *)&lookup->req); /* name_resolved is called in any case, and frees it */
}

void connect_end(struct env_stream *stream)
{
    struct connecting *c = stream->connecting;
    if (!c) {
        return;
    }
    stream->connecting = nullptr;
    if (c->lookup) {
        lookup_abandon(c->lookup);
    }
    if (c->list) {
        freeaddrinfo(c->list);
    }
    mem_free(c);
}

/* ---- names that have worked ---- */

static struct known_host *known_host_find(const struct loop *l, const struct env_addr *name)
{
    for (size_t i = 0; i < l->n_hosts; i++) {
        if (!strcmp(l->hosts[i].name.host, name->host)) {
            return &l->hosts[i];
        }
    }
    return nullptr;
}

const char *known_host_get(struct env *env, const struct env_addr *name)
{
    const struct known_host *known = known_host_find(CONTAINER_OF(env, struct loop, env), name);
    return known ? known->ip : nullptr;
}

void known_host_set(struct env *env, const struct env_addr *name, const char *ip)
{
    struct loop *l = CONTAINER_OF(env, struct loop, env);
    struct known_host *known = known_host_find(l, name);
    if (!known && l->n_hosts < KNOWN_HOSTS_MAX) {
        l->hosts = mem_grow(l->hosts, ++l->n_hosts, sizeof *l->hosts);
        known = &l->hosts[l->n_hosts - 1];
        *known = (struct known_host){.name = *name};
    }
    if (known) {
        snprintf(known->ip, sizeof known->ip, "%s", ip);
    }
}

static void known_host_note(struct loop *l, const struct env_addr *name, const struct addrinfo *at)
{
    char ip[sizeof l->hosts->ip];
    if (!getnameinfo(at->ai_addr, at->ai_addrlen, ip, sizeof ip, nullptr, 0, NI_NUMERICHOST)) {
        known_host_set(&l->env, name, ip);
    }
}

/* Takes an answer that came too late for its connection, in case the name has moved. */
static void known_host_renew(struct loop *l, const struct env_addr *name,
                             const struct addrinfo *list)
{
    const struct known_host *known = known_host_find(l, name);
    for (const struct addrinfo *at = list; known && at; at = at->ai_next) {
        char ip[sizeof known->ip];
        if (!getnameinfo(at->ai_addr, at->ai_addrlen, ip, sizeof ip, nullptr, 0, NI_NUMERICHOST) &&
            !strcmp(ip, known->ip)) {
            return;
        }
    }
    known_host_note(l, name, list);
}

/* ---- trying ---- */

static void try_next_address(struct env_stream *stream);

static void connect_answered(uv_connect_t *req, int status)
{
    struct link *link = CONTAINER_OF(req, struct link, connect);
    if (link->stream) {
        connect_done(link, status);
    }
}

static void connect_timed_out(uv_timer_t *timer)
{
    connect_done(timer->data, UV_ETIMEDOUT);
}

void connect_done(struct link *link, int status)
{
    struct env_stream *stream = link->stream;
    uv_timer_stop(&link->timer);
    if (stream->state != STREAM_CONNECTING) { /* the stream has failed already */
        return;
    }
    if (status < 0) {
        stream->connecting->error = status;
        link_close(link);
        stream->link = nullptr;
        try_next_address(stream);
        return;
    }
    if (!stream->connecting->addr.is_path) {
        socket_tune(link_fd(link));
    }
    if (stream->connecting->is_resolved) {
        known_host_note(stream->loop, &stream->connecting->addr, stream->connecting->tried);
    }
    connect_end(stream);
    stream_connected(stream);
}

static void start_connect_limit(struct link *link)
{
    uv_update_time(&link->loop->uv);
    uv_timer_start(&link->timer, connect_timed_out, duration_ms(CONNECT_TIME), 0);
}

static void try_next_address(struct env_stream *stream)
{
    struct connecting *c = stream->connecting;
    while (c->next) {
        struct link *link = link_new(stream, false);
        int rv = uv_tcp_connect(&link->connect, &link->h.tcp, c->next->ai_addr, connect_answered);
        c->tried = c->next;
        c->next = c->next->ai_next;
        if (rv == 0) {
            stream->link = link;
            start_connect_limit(link);
            return;
        }
        c->error = rv;
        link_close(link);
    }
    char text[ADDR_TEXT_BYTES];
    env_addr_format(&c->addr, text, sizeof text);
    stream_fail_later(stream, err_errno(&stream->why, -c->error, "cannot connect to %s", text));
}

/* ---- resolving ---- */

/* Begins to connect if `host` is an IP address, for which getaddrinfo does not block. Returns false
 * if it is a name. */
[[nodiscard]] static bool try_numeric_host(struct connecting *c, const char *host)
{
    char port[8];
    snprintf(port, sizeof port, "%u", (unsigned)c->addr.port);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_NUMERICSERV | AI_NUMERICHOST};
    if (getaddrinfo(host, port, &hints, &c->list)) {
        c->list = nullptr;
        return false;
    }
    c->next = c->list;
    try_next_address(c->stream);
    return true;
}

static void name_resolved(uv_getaddrinfo_t *req, int status, struct addrinfo *list)
{
    struct lookup *lookup = CONTAINER_OF(req, struct lookup, req);
    struct connecting *c = lookup->waiting;
    if (c) {
        env_timer_close(&lookup->patience);
        c->lookup = nullptr;
    } else if (list) {
        known_host_renew(lookup->loop, &lookup->name, list);
        freeaddrinfo(list);
    }
    mem_free(lookup);
    if (!c) {
        return;
    }
    const struct known_host *known = known_host_find(c->stream->loop, &c->addr);
    if (status >= 0) {
        c->list = c->next = list;
        c->is_resolved = true;
        try_next_address(c->stream);
    } else if (!known || !try_numeric_host(c, known->ip)) {
        struct errmsg em;
        (void)err_set(&em, E_NOTFOUND, "cannot resolve host '%s': %s", c->addr.host,
                      uv_strerror(status));
        stream_failed(c->stream, E_NOTFOUND, em.text);
    }
}

static void lookup_is_slow(struct env_timer *timer)
{
    struct lookup *lookup = CONTAINER_OF(timer, struct lookup, patience);
    const struct known_host *known = known_host_find(lookup->loop, &lookup->name);
    if (known && try_numeric_host(lookup->waiting, known->ip)) {
        lookup_abandon(lookup);
    }
}

int connect_start(struct env_stream *stream, const struct env_addr *addr)
{
    struct sockaddr_un un;
    if (addr->host[0] == 0 || (addr->is_path && strlen(addr->host) >= sizeof un.sun_path)) {
        return E_INVALID;
    }
    struct connecting *c = MEM_NEW(struct connecting, .stream = stream, .addr = *addr,
                                   .error = UV_EADDRNOTAVAIL);
    stream->connecting = c;
    if (addr->is_path) {
        stream->link = link_new(stream, true);
        start_connect_limit(stream->link);
        uv_pipe_connect(&stream->link->connect, &stream->link->h.pipe, c->addr.host,
                        connect_answered);
        return 0;
    }
    if (try_numeric_host(c, addr->host)) {
        return 0;
    }
    char port[8];
    snprintf(port, sizeof port, "%u", (unsigned)addr->port);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct lookup *lookup = MEM_NEW(struct lookup, .loop = stream->loop, .name = *addr,
                                    .waiting = c);
    int rv = uv_getaddrinfo(&stream->loop->uv, &lookup->req, name_resolved, addr->host, port,
                            &hints);
    if (rv < 0) { /* no memory, or an invalid name */
        mem_free(lookup);
        (void)err_set(&stream->why, E_NOTFOUND, "cannot resolve host '%s': %s", addr->host,
                      uv_strerror(rv));
        stream_fail_later(stream, E_NOTFOUND);
        return 0;
    }
    c->lookup = lookup;
    env_timer_open(&stream->loop->env, &lookup->patience, lookup_is_slow);
    env_timer_start(&lookup->patience, PATIENCE);
    return 0;
}
