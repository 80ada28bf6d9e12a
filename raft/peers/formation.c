/* formation.c: forms a new cluster from the empty nodes of initial_cluster.
 *
 * The file has: magic, version, phase, checksum of initial_cluster, the cluster's name, members,
 * the reason if the phase is REMOVED, CRC32C. It is always replaced as a whole.
 *
 * Failure: if the file cannot be written, the node exits. After a restart it would contradict what
 * it has told the others. */
#include "raft/peers/formation.h"

#include "protocol/base/mutation.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FORMATION_MAGIC 0x31534c434c444c48ull /* "HLDLCLS1" */

constexpr int FILE_MAX = 64 << 10;
constexpr int PATH_BYTES = 4096;

/* The version of the file depends on the phase. Phases that were added later have a higher version,
 * so that older programs refuse the file. */
enum { FORMATION_VERSION = 1, FORMATION_VERSION_ALONE, FORMATION_VERSION_REMOVED };

#define FILE_NAME "cluster"
#define BARRED_NAME "barred"

/* ---- bytes ---- */

#define F(type, name) FIELD(type, struct formation, name)
static const struct field state_fields[] = {F(u64, list), F(text, cluster), F(u16, n)};
#undef F

/* The fields that the file and the messages have in common: phase, checksum of initial_cluster, the
 * cluster's name, members. */
static void formation_put_state(struct buf *b, const struct formation *f,
                                enum formation_phase phase)
{
    buf_u8(b, phase);
    fields_put(b, f, FIELDS(state_fields));
    message_members_put(b, f->members, f->n);
}

[[nodiscard]] static int formation_get_state(struct cur *c, struct formation *f)
{
    uint8_t phase = cur_u8(c);
    fields_get(c, f, FIELDS(state_fields));
    bool known = (phase >= FORMATION_EMPTY && phase <= FORMATION_JOINED) ||
                 phase == FORMATION_ALONE || phase == FORMATION_REMOVED;
    if (!known || !f->n || f->n > FORMATION_MEMBERS_MAX) {
        return E_MALFORMED;
    }
    f->phase = (enum formation_phase)phase;
    message_members_get(c, f->members, f->n);
    for (size_t i = 1; i < f->n; i++) {
        if (f->members[i].id <= f->members[i - 1].id) {
            return E_MALFORMED;
        }
    }
    return cur_ok(c) ? 0 : E_MALFORMED;
}

/* ---- the file ---- */

static void formation_store(struct formation *f)
{
    enum formation_phase phase = f->removed[0] ? FORMATION_REMOVED : f->phase;
    struct errmsg em;
    LOCAL_BUF(b, FILE_MAX);
    buf_u64(&b, FORMATION_MAGIC);
    buf_u32(&b, phase == FORMATION_REMOVED ? FORMATION_VERSION_REMOVED
                : phase == FORMATION_ALONE ? FORMATION_VERSION_ALONE
                                           : FORMATION_VERSION);
    formation_put_state(&b, f, phase);
    if (phase == FORMATION_REMOVED) {
        buf_lenenc_str(&b, f->removed);
    }
    if (!b.err) {
        buf_u32(&b, crc32c_of(0, b.data, b.len));
    }
    int rv = b.err ? b.err : env_replace_file(f->loop, f->dir, FILE_NAME, b.data, b.len, &em);
    if (rv) {
        env_fatal(f->loop, "cannot store this node's list of members: %s; this node stops",
                  b.err ? err_text(b.err) : em.text);
    }
}

[[nodiscard]] static int formation_parse_file(const char *path, const struct buf *b,
                                              struct formation *f, struct errmsg *em)
{
    struct cur c = cur_of(b->data, b->len);
    uint64_t magic = cur_u64(&c);
    uint32_t version = cur_u32(&c);
    if (magic != FORMATION_MAGIC || b->len < 16 ||
        crc32c_of(0, b->data, b->len - 4) != le_u32(b->data + b->len - 4)) {
        return err_set(
            em, E_CORRUPT,
            "%s is damaged: this node no longer knows which cluster it belongs to; replace the member (holdfast member replace ID)",
            path);
    }
    if (version > FORMATION_VERSION_REMOVED) {
        return err_set(em, E_VERSION,
                       "%s was written by a newer version of holdfastd; install that one", path);
    }
    c.end -= 4;
    int rv = formation_get_state(&c, f);
    if (!rv && f->phase == FORMATION_REMOVED) {
        cur_text(&c, cur_lenenc(&c), f->removed, sizeof f->removed);
    }
    return rv || !cur_done(&c)
               ? err_set(em, E_CORRUPT,
                         "%s is damaged; replace the member (holdfast member replace ID)", path)
               : 0;
}

/* ---- open ---- */

static uint64_t formation_list_sum(const struct formation *f)
{
    uint32_t a = 0, b = 0x5bd1e995;
    for (size_t i = 0; i < f->n; i++) {
        char text[FORMATION_ADDRESS + 32];
        int n = snprintf(text, sizeof text, "%" PRIu64 "@%s,", f->members[i].id,
                         f->members[i].address);
        a = crc32c_of(a, text, (size_t)n);
        b = crc32_of(b, text, (size_t)n);
    }
    return (uint64_t)a << 32 | b;
}

static int formation_compare_ids(const void *a, const void *b)
{
    const struct formation_member *x = a, *y = b;
    return x->id < y->id ? -1 : x->id > y->id;
}

void formation_sort(struct formation_member *members, size_t n)
{
    qsort(members, n, sizeof *members, formation_compare_ids);
}

struct formation_member *formation_find(const struct formation_member *members, size_t n,
                                        uint64_t id)
{
    for (size_t i = 0; i < n; i++) {
        if (members[i].id == id) {
            return (struct formation_member *)(uintptr_t)&members[i];
        }
    }
    return nullptr;
}

void formation_join(struct formation *f, uint64_t incarnation)
{
    f->phase = FORMATION_JOINING;
    f->n = 1;
    f->list = 0;
    f->cluster[0] = 0;
    f->members[0] = (struct formation_member){.id = f->self, .incarnation = incarnation};
}

static void formation_begin_empty(struct formation *f, uint64_t incarnation,
                                  const struct formation_member *initial, size_t n)
{
    CHECK(n <= FORMATION_MEMBERS_MAX);
    f->phase = FORMATION_EMPTY;
    f->n = n;
    f->cluster[0] = 0;
    memcpy(f->members, initial, n * sizeof *initial);
    formation_sort(f->members, n);
    for (size_t i = 0; i < n; i++) {
        f->members[i].incarnation = f->members[i].id == f->self ? incarnation : 0;
    }
    f->list = formation_list_sum(f);
}

int formation_open(struct env *loop, const char *dir, uint64_t self, uint64_t incarnation,
                   const struct formation_member *initial, size_t n, struct formation *f,
                   struct errmsg *em)
{
    char path[PATH_BYTES];
    LOCAL_BUF(b, FILE_MAX);
    *f = (struct formation){.loop = loop, .dir = mem_str(dir), .self = self};
    snprintf(path, sizeof path, "%s/" FILE_NAME, dir);
    int rv = env_read_file(loop, path, &b, em);
    if (!rv) {
        rv = formation_parse_file(path, &b, f, em);
    } else if (rv == E_NOTFOUND) {
        rv = 0;
        f->phase = FORMATION_EMPTY;
    }
    if (!rv && f->phase == FORMATION_EMPTY && !n) {
        formation_join(f, incarnation);
    } else if (!rv && f->phase == FORMATION_EMPTY) {
        /* the operator may have corrected initial_cluster meanwhile */
        uint64_t before = f->list;
        formation_begin_empty(f, incarnation, initial, n);
        if (before != f->list) {
            formation_store(f);
        }
    }
    struct formation_member *me = rv ? nullptr : formation_find(f->members, f->n, self);
    if (!rv && (!me || INCARNATION_RANDOM(me->incarnation) != incarnation)) {
        rv = err_set(
            em, E_INVALID,
            "%s does not belong to this data directory (node %" PRIu64
            "): was it copied from another one? Replace the member (holdfast member replace ID)",
            path, self);
    }
    if (rv) {
        formation_close(f);
    }
    return rv;
}

void formation_close(struct formation *f)
{
    mem_free(f->dir);
    f->dir = nullptr;
}

/* ---- messages ---- */

void formation_put(const struct formation *f, struct buf *b)
{
    size_t begin = b->len;
    message_begin(b, MESSAGE_FORM);
    formation_put_state(b, f, f->phase);
    message_end(b, begin);
}

/* Have all other nodes answered, and is none of them part of a formed cluster? */
static bool formation_all_free(const struct formation *f)
{
    for (size_t i = 0; i < f->n; i++) {
        if (f->members[i].id != f->self &&
            (!f->heard[i].phase || f->heard[i].phase == FORMATION_FORMED)) {
            return false;
        }
    }
    return true;
}

static void formation_new_name(struct formation *f)
{
    uint8_t random[16];
    env_random(f->loop, random, sizeof random);
    uuid_make(random, f->cluster);
}

static void formation_prepare(struct formation *f)
{
    formation_new_name(f);
    for (size_t i = 0; i < f->n; i++) {
        if (f->members[i].id != f->self) {
            f->members[i].incarnation = f->heard[i].incarnation;
        }
    }
    f->phase = FORMATION_PREPARED;
    formation_store(f);
    env_log(f->loop, ENV_INFO, "raft: all %zu members are connected; forming cluster %s", f->n,
            f->cluster);
}

/* Takes over the cluster's name and members from the node with the lowest id. */
static void formation_prepare_as_told(struct formation *f, const struct formation *told)
{
    for (size_t i = 0; i < f->n; i++) {
        if (f->members[i].id == f->self &&
            told->members[i].incarnation != f->members[i].incarnation) {
            /* the sender knows an older data directory of this node, and will hear of the new
             * one */
            return;
        }
    }
    memcpy(f->members, told->members, sizeof f->members);
    snprintf(f->cluster, sizeof f->cluster, "%s", told->cluster);
    f->phase = FORMATION_PREPARED;
    formation_store(f);
    env_log(f->loop, ENV_INFO, "raft: ready to form cluster %s", f->cluster);
}

int formation_heard(struct formation *f, uint64_t from, struct cur *body, struct errmsg *em)
{
    struct formation told = {};
    if (formation_get_state(body, &told) || !cur_done(body) || told.phase >= FORMATION_ALONE) {
        /* the message is malformed, or has a phase (ALONE or later) that is never sent */
        return E_MALFORMED;
    }
    if (f->phase > FORMATION_PREPARED) {
        return 0;
    }
    bool same_cluster = f->phase == FORMATION_PREPARED && !strcmp(told.cluster, f->cluster);
    if (told.phase == FORMATION_FORMED && !same_cluster && !MUTATED(INCARNATION)) {
        return err_set(
            em, E_EXISTS,
            "node %" PRIu64
            " is empty but cluster %s exists; on any member run: holdfast member replace %" PRIu64,
            f->self, told.cluster, f->self);
    }
    if (told.list != f->list || told.n != f->n) {
        /* When this member connected, its list of nodes (initial_cluster) was the same as ours:
         * raft/net.c refuses a node with another list, and tells its operator. So the list was
         * changed since. */
        return err_set(em, E_INVALID, "node %" PRIu64 " has changed its initial_cluster", from);
    }
    for (size_t i = 0; i < f->n; i++) {
        if (told.members[i].id != f->members[i].id) {
            return E_MALFORMED;
        }
        if (f->members[i].id != from) {
            continue;
        }
        if (f->phase == FORMATION_PREPARED && told.phase == FORMATION_EMPTY &&
            told.members[i].incarnation != f->members[i].incarnation) {
            return err_set(
                em, E_INVALID,
                "node %" PRIu64
                " lost its data directory while the cluster was formed; nothing is stored yet: empty the data "
                "directories of all nodes of initial_cluster and start them again",
                from);
        }
        f->heard[i].phase = told.phase;
        f->heard[i].incarnation = told.members[i].incarnation;
        snprintf(f->heard[i].cluster, sizeof f->heard[i].cluster, "%s", told.cluster);
    }
    bool told_by_first = from == f->members[0].id && from != f->self;
    if (told_by_first && told.phase == FORMATION_PREPARED && !same_cluster) {
        formation_prepare_as_told(f, &told);
    }
    return 0;
}

bool formation_says_formed(struct cur body)
{
    struct formation told = {};
    return formation_get_state(&body, &told) == 0 && formation_is_member(&told);
}

bool formation_step(struct formation *f)
{
    if (f->phase == FORMATION_EMPTY && f->members[0].id == f->self && formation_all_free(f)) {
        formation_prepare(f);
    }
    if (f->phase != FORMATION_PREPARED) {
        return false;
    }
    size_t agreed = 0;
    for (size_t i = 0; i < f->n; i++) {
        bool same = f->heard[i].phase >= FORMATION_PREPARED &&
                    !strcmp(f->heard[i].cluster, f->cluster);
        if (same && f->heard[i].phase == FORMATION_FORMED) {
            return true;
        }
        agreed += same || f->members[i].id == f->self;
    }
    return agreed == f->n;
}

void formation_formed(struct formation *f)
{
    f->phase = FORMATION_FORMED;
    formation_store(f);
    env_log(f->loop, ENV_INFO, "raft: cluster %s is formed members=%zu", f->cluster, f->n);
}

/* ---- joining ---- */

uint64_t formation_incarnation(const struct formation *f)
{
    const struct formation_member *me = formation_find(f->members, f->n, f->self);
    return me ? me->incarnation : 0;
}

void formation_joined(struct formation *f, const char *cluster,
                      const struct formation_member *members, size_t n)
{
    bool news = f->phase != FORMATION_JOINED;
    CHECK(n && n <= FORMATION_MEMBERS_MAX);
    memcpy(f->members, members, n * sizeof *members);
    f->n = n;
    formation_sort(f->members, n);
    snprintf(f->cluster, sizeof f->cluster, "%s", cluster);
    f->phase = FORMATION_JOINED;
    formation_store(f);
    if (news) {
        env_log(f->loop, ENV_INFO, "raft: joined cluster %s members=%zu", f->cluster, n);
    }
}

/* ---- barred ---- */

void formation_bar(const struct formation *f, const char *why)
{
    struct errmsg em;
    if (env_replace_file(f->loop, f->dir, BARRED_NAME, why, strlen(why), &em)) {
        env_log(f->loop, ENV_ERROR,
                "raft: %s; do not start this node again with this data directory", em.text);
    }
}

int formation_check_bar(const struct formation *f, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/" BARRED_NAME, f->dir);
    LOCAL_BUF(why, FILE_MAX);
    int rv = env_read_file(f->loop, path, &why, em);
    return rv == E_NOTFOUND ? 0 : rv ? rv : err_set(em, E_INVALID, "%s", buf_cstr(&why));
}

int formation_lift_bar(const struct formation *f, struct errmsg *em)
{
    LOCAL_STR(path) = mem_printf("%s/" BARRED_NAME, f->dir);
    int rv = env_unlink(f->loop, path, em);
    return rv == E_NOTFOUND ? 0 : rv ? rv : env_sync_dir(f->loop, f->dir, em);
}

/* ---- alone ---- */

void formation_alone(struct formation *f, const char *address, uint64_t counter)
{
    struct formation_member me = {.id = f->self,
                                  .incarnation = counter << INCARNATION_RANDOM_BITS |
                                                 INCARNATION_RANDOM(formation_incarnation(f))};
    snprintf(me.address, sizeof me.address, "%s", address);
    formation_new_name(f);
    f->members[0] = me;
    f->n = 1;
    f->list = formation_list_sum(f);
    f->phase = FORMATION_ALONE;
    formation_store(f);
}

/* ---- removed ---- */

void formation_removed(struct formation *f, const char *why)
{
    if (!f->removed[0] && !MUTATED(REMOVED)) {
        snprintf(f->removed, sizeof f->removed, "%s",
                 why[0] ? why : "this node is no longer a member of its cluster");
        formation_store(f);
    }
}

/* ---- addresses ---- */

void formation_address(const struct formation_member *m, char *text, size_t size)
{
    snprintf(text, size, "%s/%016" PRIx64, m->address, m->incarnation);
}

int formation_address_parse(const char *text, struct formation_member *m)
{
    const char *slash = strrchr(text, '/');
    char *end;
    if (!slash || (size_t)(slash - text) >= sizeof m->address) {
        return E_INVALID;
    }
    snprintf(m->address, sizeof m->address, "%.*s", (int)(slash - text), text);
    m->incarnation = strtoull(slash + 1, &end, 16);
    return *end || !m->incarnation ? E_INVALID : 0;
}
