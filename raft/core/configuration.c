/* configuration.c: encodes and decodes libraft's list of members.
 *
 * The bytes: format (1), number of members (8), and for each member its id (8), address with a NUL,
 * role (1); then zeros up to a multiple of 8. libraft reads them without checking where they end,
 * so they are checked here first. */
#include "raft/core/configuration.h"

#include "protocol/base/check.h"
#include "protocol/base/err.h"

#include <limits.h>
#include <string.h>

constexpr int FORMAT = 1;

int configuration_add(struct raft_configuration *to, uint64_t id, const char *address, int role)
{
    size_t len = strlen(address);
    bool ok = to->n < CONFIGURATION_MAX && id && len && len < CONFIGURATION_ADDRESS &&
              (role == RAFT_VOTER || role == RAFT_STANDBY || role == RAFT_SPARE);
    /* fails if another member has the id or the address */
    return ok && raft_configuration_add(to, id, address, role) == 0 ? 0 : E_MALFORMED;
}

void configuration_copy(struct raft_configuration *to, const struct raft_configuration *from)
{
    raft_configuration_init(to);
    for (unsigned i = 0; i < from->n; i++) {
        const struct raft_server *s = &from->servers[i];
        CHECK(raft_configuration_add(to, s->id, s->address, s->role) == 0);
    }
}

void configuration_put(struct buf *b, const struct raft_configuration *from, size_t role_size)
{
    buf_u32(b, from->n);
    for (unsigned i = 0; i < from->n; i++) {
        buf_u64(b, from->servers[i].id);
        buf_u8(b, (uint8_t)from->servers[i].role);
        buf_zero(b, role_size - 1);
        buf_lenenc_str(b, from->servers[i].address);
    }
}

void configuration_get(struct cur *c, struct raft_configuration *to, size_t role_size)
{
    raft_configuration_init(to);
    for (uint32_t n = cur_u32(c); n && cur_ok(c); n--) {
        char address[CONFIGURATION_ADDRESS];
        uint64_t id = cur_u64(c), role = cur_le(c, role_size);
        cur_text(c, cur_lenenc(c), address, sizeof address);
        if (cur_ok(c) && (role > INT_MAX || configuration_add(to, id, address, (int)role))) {
            cur_fail(c);
        }
    }
}

int configuration_decode(const void *data, size_t n, struct raft_configuration *configuration)
{
    struct cur c = cur_of(data, n);
    uint8_t format = cur_u8(&c);
    uint64_t members = cur_u64(&c);
    int rv = format == FORMAT && members ? 0 : E_MALFORMED;
    raft_configuration_init(configuration);
    for (; members && !rv; members--) {
        size_t len;
        uint64_t id = cur_u64(&c);
        const char *address = cur_str_nul(&c, &len);
        uint8_t role = cur_u8(&c);
        rv = cur_ok(&c) ? configuration_add(configuration, id, address, role) : E_MALFORMED;
    }
    if (rv || cur_left(&c) >= 8) {
        raft_configuration_close(configuration);
        raft_configuration_init(configuration);
        return E_MALFORMED;
    }
    return 0;
}

bool configuration_valid(const void *data, size_t n)
{
    struct raft_configuration configuration;
    int rv = configuration_decode(data, n, &configuration);
    raft_configuration_close(&configuration);
    return !rv;
}

const struct raft_server *configuration_find(const struct raft_configuration *configuration,
                                             uint64_t id)
{
    for (unsigned i = 0; i < configuration->n; i++) {
        if (configuration->servers[i].id == id) {
            return &configuration->servers[i];
        }
    }
    return nullptr;
}

size_t configuration_voters(const struct raft_configuration *configuration)
{
    size_t n = 0;
    for (unsigned i = 0; i < configuration->n; i++) {
        n += configuration->servers[i].role == RAFT_VOTER;
    }
    return n;
}
