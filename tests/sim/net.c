/* net.c: how simulated connections begin: names, listeners, accepted sockets. Also what the death
 * of a process does to its connections.
 *
 * Happy path: a moment after connect, the listener of the target has a new socket (accepted). One
 * latency later, connected() is called. The socket may be attached on any env of its process. Data
 * that the peer sends before that waits.
 *
 * Failure modes: an unknown name (E_NOTFOUND), nobody listens (E_REFUSED), or the machine is off or
 * cut off (E_TIMEOUT after a minute of attempts). closed() reports them. */
#include "tests/sim/sim_impl.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define IP_PREFIX "10.99.0."
#define IP_NETWORK (10u << 24 | 99u << 16)

constexpr int TRIES = 6; /* new attempts to connect: after 1, 3, 7, 15, 31 and 63 seconds */

/* ---- names ---- */

static bool net_is_local_name(const char *name)
{
    return strcmp(name, "localhost") == 0 || strcmp(name, "127.0.0.1") == 0 ||
           strcmp(name, "::1") == 0;
}

static bool net_is_ip(const char *name)
{
    return strncmp(name, IP_PREFIX, strlen(IP_PREFIX)) == 0;
}

static struct sim_host *net_host_named(struct sim *sim, const char *name)
{
    for (size_t i = 0; i < sim->n_hosts; i++) {
        if (net_is_ip(name)
                ? strtoul(name + strlen(IP_PREFIX), nullptr, 10) == sim->hosts[i]->id + 1
                : strcmp(sim->hosts[i]->name, name) == 0) {
            return sim->hosts[i];
        }
    }
    return nullptr;
}

struct sim_host *net_find_host(struct sim_host *from, const struct env_addr *addr)
{
    return addr->is_path || net_is_local_name(addr->host) ? from->machine
                                                          : net_host_named(from->sim, addr->host);
}

uint32_t sim_find_ip(struct sim *sim, const char *name)
{
    const struct sim_host *host = net_host_named(sim, name);
    return host ? IP_NETWORK + host->id + 1 : 0;
}

static struct env_listener *net_find_listener(struct sim_process *process,
                                              const struct env_addr *addr, bool near)
{
    for (struct env_listener *l = process ? process->listeners : nullptr; l; l = l->next) {
        if (l->addr.is_path != addr->is_path) {
            continue;
        }
        if (addr->is_path
                ? strcmp(l->addr.host, addr->host) == 0
                : l->addr.port == addr->port && (near || !net_is_local_name(l->addr.host))) {
            return l;
        }
    }
    return nullptr;
}

/* ---- listeners ---- */

int sim_listen(struct env *env, const struct env_addr *addr,
               void (*accepted)(void *owner, struct env_socket *socket), void *owner,
               struct env_listener **out, struct errmsg *em)
{
    struct sim_process *p = ((struct sim_env *)env)->process;
    struct env_listener *l = mem_new(sizeof *l);
    char text[300];
    l->head.env = env;
    l->process = p;
    l->addr = *addr;
    l->accepted = accepted;
    l->owner = owner;
    if (!addr->is_path && addr->port == 0) {
        l->addr.port = ++p->host->next_port;
    }
    if (net_find_listener(p, &l->addr, true)) {
        env_addr_format(addr, text, sizeof text);
        mem_free(l);
        return err_set(em, E_IO, "cannot listen on %s: address already in use", text);
    }
    l->next = p->listeners;
    p->listeners = l;
    *out = l;
    return 0;
}

void sim_listener_addr(struct env_listener *listener, struct env_addr *addr)
{
    *addr = listener->addr;
}

void sim_listener_close(struct env_listener *listener)
{
    struct sim_process *p = listener->process;
    struct env_listener **at = &p->listeners;
    for (struct env_stream *s = p->streams; s; s = s->next) {
        if (s->listener == listener && !s->dead) {
            s->listener = nullptr;
            net_stream_reset(s, E_RESET, "connection reset by peer");
            net_stream_bury(s);
        }
    }
    while (*at != listener) {
        at = &(*at)->next;
    }
    *at = listener->next;
    mem_free(listener);
}

/* ---- connect ---- */

static void run_accept(void *arg)
{
    struct env_stream *s = arg;
    struct env_listener *l = s->listener;
    s->setup = nullptr;
    s->listener = nullptr;
    l->accepted(l->owner, (struct env_socket *)s);
}

static void run_connected(void *arg)
{
    struct env_stream *s = arg;
    s->setup = nullptr;
    if (s->ended) {
        net_stream_kick_read(s);
        return;
    }
    s->connected = true;
    net_stream_kick_move(s);
    net_stream_kick_read(s);
    s->handler->connected(s->owner);
}

static void net_join_ends(struct env_stream *s, struct env_listener *listener)
{
    struct sim *sim = s->process->sim;
    struct sim_host *from = s->process->host;
    struct env_stream *b = net_stream_new(listener->process);
    b->head.env = listener->head.env;
    b->listener = listener;
    b->connected = true;
    b->peer = s;
    s->peer = b;
    if (s->to.is_path) {
        b->who = (struct env_peer){.is_local = true, .uid = from->uid};
        snprintf(b->who.text, sizeof b->who.text, "unix:uid=%u", (unsigned)from->uid);
        snprintf(b->who.host, sizeof b->who.host, "localhost");
    } else {
        snprintf(b->who.host, sizeof b->who.host, "%s",
                 net_is_local_name(s->to.host) ? "127.0.0.1" : from->name);
        snprintf(b->who.text, sizeof b->who.text, "%s:%u", b->who.host,
                 (unsigned)++from->next_port);
    }
    b->setup = events_add(&sim->events, time_add(sim_time(sim), MICROSECONDS(2)), EV_ACCEPT,
                          (struct sim_env *)listener->head.env, run_accept, b);
    s->setup = events_add(&sim->events, time_add(sim_time(sim), net_stream_latency(s)), EV_CONNECT,
                          s->env, run_connected, s);
}

static void net_try_connect(void *arg)
{
    struct env_stream *s = arg;
    struct sim *sim = s->process->sim;
    struct sim_host *from = s->process->host, *to = net_find_host(from, &s->to);
    struct duration now = sim_time(sim);
    s->setup = nullptr;
    if (s->process->ghost) {
        net_stream_end(s, E_RESET, "connection reset by peer", true, now);
        return;
    }
    if (!to || to->name_hidden) {
        net_stream_end(s, E_NOTFOUND, "host name not known", true, now);
        return;
    }
    if (to->machine != from->machine &&
        (to->off || (from->cut_to >> to->id & 1) || (to->cut_to >> from->id & 1))) {
        if (++s->tries > TRIES) {
            net_stream_end(s, E_TIMEOUT, "connect timed out", true, now);
            return;
        }
        s->setup = events_add(&sim->events,
                              time_add(now, duration_mul(SECONDS(1), 1ull << (s->tries - 1))),
                              EV_CONNECT, nullptr, net_try_connect, s);
        return;
    }
    struct env_listener *listener = net_find_listener(to->process, &s->to,
                                                      to->machine == from->machine);
    if (!listener || to->process->exited) {
        net_stream_end(s, E_REFUSED, "connection refused", true,
                       time_add(now, net_stream_latency(s)));
        return;
    }
    net_join_ends(s, listener);
}

static void net_attach(struct env_stream *s, struct env *env,
                       const struct env_stream_handler *handler, void *owner)
{
    s->env = (struct sim_env *)env;
    CHECK(!s->env->joined && s->env->process == s->process && s->process->sim->current == s->env);
    s->env->streams++;
    s->head.env = env;
    s->handler = handler;
    s->owner = owner;
}

/* A host keeps its address, so the last one is also the present one. */
const char *sim_find_host(struct env *env, const struct env_addr *name)
{
    static char ip[32];
    const struct sim_host *host = net_host_named(((struct sim_env *)env)->process->sim, name->host);
    snprintf(ip, sizeof ip, IP_PREFIX "%u", host ? host->id + 1 : 0);
    return host ? ip : nullptr;
}

int sim_connect(struct env *env, const struct env_addr *addr,
                const struct env_stream_handler *handler, void *owner, struct env_stream **stream)
{
    struct sim_process *p = ((struct sim_env *)env)->process;
    struct env_stream *s = net_stream_new(p);
    net_attach(s, env, handler, owner);
    s->to = *addr;
    env_addr_format(addr, s->who.text, sizeof s->who.text);
    struct duration lookup = addr->is_path || net_is_ip(addr->host) ? DURATION_ZERO
                                                                    : p->sim->lookup_delay;
    s->setup = events_add(&p->sim->events,
                          time_add(time_add(sim_time(p->sim), lookup), net_stream_latency(s)),
                          EV_CONNECT, nullptr, net_try_connect, s);
    *stream = s;
    return 0;
}

int sim_attach(struct env *env, struct env_socket *socket, const struct env_stream_handler *handler,
               void *owner, struct env_stream **stream)
{
    struct env_stream *s = (struct env_stream *)socket;
    CHECK(!s->env && !s->listener);
    net_attach(s, env, handler, owner);
    net_stream_kick_read(s);
    *stream = s;
    return 0;
}

void sim_socket_close(struct env_socket *socket)
{
    struct env_stream *s = (struct env_stream *)socket;
    CHECK(!s->env && !s->released);
    s->released = true;
    if (s->peer) {
        net_stream_end(s->peer, E_CLOSED, "closed by peer", false,
                       time_add(sim_time(s->process->sim), net_stream_latency(s)));
    }
    net_stream_bury(s);
}

const struct env_peer *sim_socket_peer(struct env_socket *socket)
{
    return &((struct env_stream *)socket)->who;
}

/* ---- death of a process ---- */

static void run_probe(void *arg)
{
    struct env_stream *s = arg;
    s->linger = nullptr;
    net_stream_end(s, E_RESET, "connection reset by peer", true, sim_time(s->process->sim));
}

/* The machine of `s` has lost its power, and its peer gets no message about that. The peer notices
 * it later, when its system probes the connection. */
static void net_fall_silent(struct env_stream *s)
{
    struct sim *sim = s->process->sim;
    struct env_stream *peer = s->peer;
    s->peer = nullptr;
    peer->peer = nullptr;
    if (peer->released || peer->linger) {
        net_stream_bury(peer);
        return;
    }
    peer->linger = events_add(
        &sim->events,
        time_add(sim_time(sim), rng_duration(&sim->net_rng, MILLISECONDS(200), SECONDS(15))),
        EV_PROBE, nullptr, run_probe, peer);
}

static void net_cut_stream(struct env_stream *s, enum sim_crash kind)
{
    struct rng *rng = &s->process->sim->net_rng;
    if (!s->peer || s->dead) {
        net_stream_end(s, E_RESET, "connection reset by peer", true, sim_time(s->process->sim));
        return;
    }
    if (kind == SIM_POWER && s->peer->process->host != s->process->host && rng_chance(rng, 50)) {
        net_fall_silent(s);
        net_stream_end(s, E_RESET, "connection reset by peer", true, sim_time(s->process->sim));
    } else if (rng_chance(rng, 40)) {
        net_stream_end(s->peer, E_CLOSED, "closed by peer", false,
                       time_add(sim_time(s->process->sim), net_stream_latency(s)));
        net_stream_end(s, E_RESET, "connection reset by peer", true, sim_time(s->process->sim));
    } else {
        net_stream_reset(s, E_RESET, "connection reset by peer");
    }
}

void net_process_died(struct sim_process *process, enum sim_crash kind)
{
    for (struct env_stream *s = process->streams; s; s = s->next) {
        net_cut_stream(s, kind);
    }
}

unsigned net_process_open(const struct sim_process *process)
{
    unsigned n = 0;
    for (const struct env_stream *s = process->streams; s; s = s->next) {
        n += !s->released && !s->dead;
    }
    for (const struct env_listener *l = process->listeners; l; l = l->next) {
        n++;
    }
    return n;
}

void net_process_free(struct sim_process *process)
{
    while (process->streams) {
        struct env_stream *s = process->streams;
        /* the peer still reads what was sent; if something was not, it gets an error */
        if (s->peer) {
            net_stream_end(s->peer, s->out.len ? E_RESET : E_CLOSED,
                           s->out.len ? "connection reset by peer" : "closed by peer",
                           s->out.len > 0, time_add(sim_time(process->sim), net_stream_latency(s)));
        }
        net_stream_free(s);
    }
    while (process->listeners) {
        struct env_listener *l = process->listeners;
        process->listeners = l->next;
        mem_free(l);
    }
}

struct duration sim_told_last(struct sim *sim, const struct sim_host *host)
{
    struct duration last = {};
    for (struct sim_process *p = sim->processes; p; p = p->next) {
        for (struct env_stream *s = p->host == host ? p->streams : nullptr; s; s = s->next) {
            last = s->ended && !s->told && time_gt(s->in_ready, last) ? s->in_ready : last;
        }
    }
    return last;
}

/* ---- faults ---- */

void sim_cut(struct sim *sim, struct sim_host *a, struct sim_host *b)
{
    sim_note(sim, "cut %s -> %s", a->name, b->name);
    a->cut_to |= 1ull << b->id;
}

void sim_narrow(struct sim *sim, struct sim_host *a, struct sim_host *b)
{
    sim_note(sim, "large packets are lost %s -> %s", a->name, b->name);
    a->narrow_to |= 1ull << b->id;
}

void sim_heal(struct sim *sim, struct sim_host *a, struct sim_host *b)
{
    sim_note(sim, "heal %s -> %s", a->name, b->name);
    a->cut_to &= ~(1ull << b->id);
    a->narrow_to &= ~(1ull << b->id);
    for (struct sim_process *p = sim->processes; p; p = p->next) {
        for (struct env_stream *s = p->streams; s; s = s->next) {
            net_stream_kick_move(s);
        }
    }
}

void sim_heal_all(struct sim *sim)
{
    for (size_t i = 0; i < sim->n_hosts; i++) {
        for (size_t j = 0; j < sim->n_hosts; j++) {
            if ((sim->hosts[i]->cut_to | sim->hosts[i]->narrow_to) >> j & 1) {
                sim_heal(sim, sim->hosts[i], sim->hosts[j]);
            }
        }
    }
}

void sim_reset(struct sim *sim, struct sim_host *a, struct sim_host *b)
{
    sim_note(sim, "reset %s <-> %s", a->name, b->name);
    for (struct env_stream *s = a->process ? a->process->streams : nullptr; s; s = s->next) {
        if (s->peer && s->peer->process->host == b) {
            net_stream_reset(s, E_RESET, "connection reset by peer");
        }
    }
}

void sim_latency(struct sim *sim, struct duration least, struct duration most)
{
    sim->latency_least = least;
    sim->latency_most = most;
}

void sim_host_distance(struct sim_host *host, struct duration duration)
{
    host->distance = duration;
}

void sim_imitate_tcp(struct sim *sim)
{
    sim->imitates_tcp = true;
}

void sim_throttle(struct sim_host *host, size_t bytes_per_s)
{
    host->bytes_per_s = bytes_per_s;
}

void sim_delay_lookups(struct sim *sim, struct duration duration)
{
    sim->lookup_delay = duration;
}

void sim_hide_name(struct sim_host *host, bool hidden)
{
    host->name_hidden = hidden;
}
