/* address.c: what happens when a member is started at another address.
 *
 * The configuration of the cluster has the address at which a member joined. The member may move
 * later. For example, a first node ran alone on 127.0.0.1, and now others join it.
 *
 * Happy path: in its reports, each member tells the others where it can be reached. If that is a
 * new address, the leader proposes a record with it. When the record is applied, all nodes call
 * the member there, and tell the new address to nodes that join.
 *
 * A node that starts calls the others before it knows which entries of its log are committed. So it
 * uses the addresses in its log, committed or not. A wrong one does no harm, since members
 * authenticate themselves. A node that joins gets the old configuration first, and the record with
 * the new address much later. Until then it uses the addresses that it was told when it was
 * admitted.
 *
 * Failure: while no leader hears the member, the cluster keeps the old address. The member can
 * still call the others, but only at addresses that it knows. So nodes have to move one at a
 * time. */
#include "raft/cluster_impl.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct addresses {
    struct env_addr listen;
    char advertise[FORMATION_ADDRESS];
    bool proposed; /* a member's new address is proposed, and not applied yet */
    /* Records with members' addresses that were in the log at the start. They are used until this
     * node has applied that log. */
    struct records loaded;
    uint64_t until; /* index of the last entry that was in the log at the start */
};

void cluster_address_open(struct cluster *c, const struct env_addr *listen, const char *advertise)
{
    c->addresses = MEM_NEW(struct addresses, .listen = *listen);
    snprintf(c->addresses->advertise, sizeof c->addresses->advertise, "%s",
             advertise ? advertise : "");
}

void cluster_address_free(struct cluster *c)
{
    if (c->addresses) {
        records_free(&c->addresses->loaded);
        mem_free(c->addresses);
    }
}

void cluster_address_all_loaded(struct cluster *c)
{
    c->addresses->until = rio_last_index(c->rio);
}

/* A record that has only its key. */
static struct record address_record_of(const struct formation_member *m)
{
    return (struct record){.kind = RECORD_ADDRESS,
                           .address = {.id = m->id, .incarnation = m->incarnation}};
}

void cluster_address_loaded(void *owner, const void *entry, size_t n)
{
    struct cluster *c = owner;
    struct entry_head head;
    struct record record;
    struct cur body;
    if (!entry_read(entry, n, &head, &body) && head.kind == ENTRY_RECORD &&
        !entry_read_record(&body, &record) && record.kind == RECORD_ADDRESS) {
        records_set(&c->addresses->loaded, &record);
    }
}

static const char *address_told_at_joining(const struct cluster *c,
                                           const struct formation_member *m)
{
    const struct formation *f = &c->formation;
    const struct formation_member *told = formation_find(f->members, f->n, m->id);
    return f->phase == FORMATION_JOINED && told && told->incarnation == m->incarnation &&
                   told->address[0]
               ? told->address
               : nullptr;
}

void cluster_address_update(const struct cluster *c, struct formation_member *m)
{
    struct record key = address_record_of(m);
    const struct record *stored = records_find(&c->state->records, &key);
    if (!stored && core_applied(c->core) < c->addresses->until) {
        stored = records_find(&c->addresses->loaded, &key);
    }
    const char *moved = stored ? stored->address.address : address_told_at_joining(c, m);
    if (moved) {
        snprintf(m->address, sizeof m->address, "%s", moved);
    }
}

static bool address_is_same(const char *a, const char *b)
{
    struct env_addr x, y;
    return !strcmp(a, b) ||
           (!env_addr_parse(a, 0, &x, nullptr) && !env_addr_parse(b, 0, &y, nullptr) &&
            !strcmp(x.host, y.host) && x.port == y.port);
}

static void address_on_proposed(void *arg, int status)
{
    struct cluster *c = arg;
    (void)status; /* if the proposal failed, the member's next report brings the address again */
    c->addresses->proposed = false;
}

void cluster_address_heard(struct cluster *c, const struct formation_member *known,
                           const char *address)
{
    struct env_addr parsed;
    bool valid = !env_addr_parse(address, 0, &parsed, nullptr) && parsed.port;
    if (!c->leading || c->addresses->proposed || !valid ||
        address_is_same(known->address, address)) {
        return;
    }
    env_log(c->loop, ENV_INFO, "raft: node %" PRIu64 " has moved from %s to %s", known->id,
            known->address, address);
    struct record moved = address_record_of(known);
    snprintf(moved.address.address, sizeof moved.address.address, "%s", address);
    c->addresses->proposed = true;
    cluster_propose_record(c, &moved, address_on_proposed, c);
}

static bool address_is_numeric(const char *host)
{
    return strchr(host, ':') || strspn(host, "0123456789.") == strlen(host);
}

/* The address at which the others reach this node is the configured one, else the one on which it
 * listens. A node that listens on all addresses cannot tell which one that is. If the others
 * already know a host name of this node, that is better than a numeric address and stays. */
void cluster_address_own(const struct cluster *c, const struct formation_member *known, char *text,
                         size_t size)
{
    struct env_addr now;
    const struct env_addr *listen = &c->addresses->listen;
    bool all = !listen->port || !strcmp(listen->host, "0.0.0.0") || !strcmp(listen->host, "::") ||
               !listen->host[0];
    snprintf(text, size, "%s", c->addresses->advertise);
    if (!text[0] && !all &&
        (!known ||
         (!env_addr_parse(known->address, 0, &now, nullptr) && address_is_numeric(now.host)))) {
        env_addr_format(listen, text, size);
    }
}
