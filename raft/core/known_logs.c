/* known_logs.c: records in raft/peers how far the other members' logs are known to reach.
 *
 * The file has two blocks, called slots. Each has a whole copy of the data: magic, version,
 * sequence number of the write, a row for each member, CRC32C. Writes go to the slots in turn, so
 * that after a torn write the other slot is still valid. */
#include "raft/core/known_logs.h"

#include "protocol/base/buf.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/cursor.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int KNOWN_LOGS_VERSION = 1;
constexpr int SLOTS = 2;
constexpr int PATH_BYTES = 4096;

#define FILE_NAME "peers"
#define KNOWN_LOGS_MAGIC 0x314d454d4c444448ull /* "HDDLMEM1" */

struct known_logs {
    struct env *loop, *writer;
    struct env_file *file; /* once known_logs_open is done, only the writer env uses it */
    uint64_t number;       /* sequence number of the last write to the file */
    struct known_log rows[KNOWN_LOGS_MAX];
    size_t n;
    bool changed;
};

struct known_logs_write { /* one write of the file, posted to the thread that does it */
    struct env_msg msg;
    struct known_logs *known;
    uint64_t number;
    uint8_t *block;
};

/* ---- bytes ---- */

#define F(type, name) FIELD(type, struct known_log, name)
static const struct field row_fields[] = {F(u64, id), F(u64, incarnation), F(u64, held),
                                          F(u64, term)};
#undef F

static uint8_t *known_logs_encode(const struct known_logs *m)
{
    uint8_t *block = aligned_alloc(ENV_BLOCK, ENV_BLOCK);
    CHECK(block);
    LOCAL_BUF(b, ENV_BLOCK);
    buf_u64(&b, KNOWN_LOGS_MAGIC);
    buf_u32(&b, KNOWN_LOGS_VERSION);
    buf_u64(&b, m->number);
    buf_u32(&b, (uint32_t)m->n);
    for (size_t i = 0; i < m->n; i++) {
        fields_put(&b, &m->rows[i], FIELDS(row_fields));
    }
    buf_u32(&b, crc32c_of(0, b.data, b.len));
    CHECK(!b.err);
    memset(block, 0, ENV_BLOCK);
    memcpy(block, b.data, b.len);
    return block;
}

/* Decodes one of the two copies of the data in the file. True: the copy is valid. Its rows are
 * taken unless a newer copy was read before. */
[[nodiscard]] static bool known_logs_decode(struct known_logs *m, const uint8_t *block, size_t size)
{
    struct known_log rows[KNOWN_LOGS_MAX];
    struct cur c = cur_of(block, size);
    uint64_t magic = cur_u64(&c);
    uint32_t version = cur_u32(&c);
    uint64_t number = cur_u64(&c);
    uint32_t n = cur_u32(&c);
    if (!cur_ok(&c) || magic != KNOWN_LOGS_MAGIC || version != KNOWN_LOGS_VERSION ||
        n > KNOWN_LOGS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < n; i++) {
        fields_get(&c, &rows[i], FIELDS(row_fields));
    }
    size_t summed = size - cur_left(&c);
    uint32_t crc = cur_u32(&c);
    if (!cur_ok(&c) || crc != crc32c_of(0, block, summed)) {
        return false;
    }
    if (number > m->number) {
        m->number = number;
        m->n = n;
        memcpy(m->rows, rows, n * sizeof *rows);
    }
    return true;
}

/* ---- open and close ---- */

[[nodiscard]] static int known_logs_read_slots(struct known_logs *m, const char *path,
                                               struct errmsg *em)
{
    uint8_t *block = aligned_alloc(ENV_BLOCK, ENV_BLOCK);
    unsigned good = 0;
    int rv = 0;
    CHECK(block);
    for (uint64_t slot = 0; slot < SLOTS && !rv; slot++) {
        size_t got = 0;
        rv = env_pread(m->file, block, ENV_BLOCK, slot * ENV_BLOCK, &got, em);
        good += !rv && known_logs_decode(m, block, got);
    }
    free(block);
    if (!rv && !good) {
        env_log(
            m->loop, ENV_WARN,
            "raft: %s is damaged or was written by a newer version: until it is filled again, this node may not notice a member with an old disk image",
            path);
    }
    return rv;
}

/* Writes the file under another name first, so that a file with the final name always has a valid
 * copy of the data. */
[[nodiscard]] static int known_logs_create(struct known_logs *m, const char *dir, const char *path,
                                           struct errmsg *em)
{
    char tmp[PATH_BYTES];
    uint8_t *block = nullptr;
    snprintf(tmp, sizeof tmp, "%s/" FILE_NAME ".tmp", dir);
    int rv = env_open(m->loop, tmp, ENV_READ | ENV_WRITE | ENV_CREATE | ENV_TRUNC | ENV_DURABLE,
                      &m->file, em);
    for (uint64_t slot = 0; slot < SLOTS && !rv; slot++) {
        m->number++;
        block = known_logs_encode(m);
        rv = env_pwrite(m->file, block, ENV_BLOCK, m->number % SLOTS * ENV_BLOCK, em);
        free(block);
    }
    rv = rv ? rv : env_rename(m->loop, tmp, path, em);
    return rv ? rv : env_sync_dir(m->loop, dir, em);
}

int known_logs_open(struct env *loop, const char *dir, struct env *writer, struct known_logs **out,
                    struct errmsg *em)
{
    char path[PATH_BYTES];
    struct known_logs *m = MEM_NEW(struct known_logs, .loop = loop, .writer = writer);
    snprintf(path, sizeof path, "%s/" FILE_NAME, dir);
    int rv = env_open(loop, path, ENV_READ | ENV_WRITE | ENV_DURABLE, &m->file, em);
    if (rv == E_NOTFOUND) {
        rv = known_logs_create(m, dir, path, em);
    } else if (!rv) {
        rv = known_logs_read_slots(m, path, em);
    }
    if (rv) {
        known_logs_close(m);
        return err_wrap(em, rv, "cannot read how much of the log the other members have");
    }
    *out = m;
    return 0;
}

void known_logs_close(struct known_logs *m)
{
    if (m) {
        env_close(m->file);
    }
    mem_free(m);
}

/* ---- what is remembered ---- */

const struct known_log *known_logs_of(const struct known_logs *m, uint64_t id, uint64_t incarnation)
{
    for (size_t i = 0; i < m->n; i++) {
        if (m->rows[i].id == id && m->rows[i].incarnation == incarnation) {
            return &m->rows[i];
        }
    }
    return nullptr;
}

void known_logs_take(struct known_logs *m, const struct known_log *rows, size_t n)
{
    struct known_log next[KNOWN_LOGS_MAX];
    CHECK(n <= KNOWN_LOGS_MAX);
    m->changed = m->changed || n != m->n;
    for (size_t i = 0; i < n; i++) {
        const struct known_log *was = known_logs_of(m, rows[i].id, rows[i].incarnation);
        next[i] = rows[i];
        next[i].held = was && was->held > next[i].held ? was->held : next[i].held;
        next[i].term = was && was->term > next[i].term ? was->term : next[i].term;
        m->changed = m->changed || !was || was->held != next[i].held || was->term != next[i].term;
    }
    memcpy(m->rows, next, n * sizeof *next);
    m->n = n;
}

void known_logs_limit(struct known_logs *m, uint64_t index)
{
    for (size_t i = 0; i < m->n; i++) {
        if (m->rows[i].held > index) {
            m->rows[i].held = index;
            m->changed = true;
        }
    }
}

/* Runs on the writer env. */
static void known_logs_write_slot(struct env_msg *msg)
{
    struct known_logs_write *s = CONTAINER_OF(msg, struct known_logs_write, msg);
    struct errmsg em;
    if (env_pwrite(s->known->file, s->block, ENV_BLOCK, s->number % SLOTS * ENV_BLOCK, &em)) {
        env_fatal(s->known->writer,
                  "cannot store how much of the log the other members have: %s; this node stops",
                  em.text);
    }
    free(s->block);
    mem_free(s);
}

void known_logs_store(struct known_logs *m)
{
    if (!m->changed) {
        return;
    }
    m->changed = false;
    m->number++;
    struct known_logs_write *s = MEM_NEW(struct known_logs_write, .known = m, .number = m->number,
                                         .block = known_logs_encode(m));
    env_post_run(m->writer, &s->msg, known_logs_write_slot);
}
