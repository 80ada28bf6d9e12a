/* cluster_ledger.c: records when each log entry became durable on each node. */
#include "tests/sim/cluster_ledger.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "raft/state/entry.h"
#include "raft/wal/wal_format.h"
#include "tests/sim/disk.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int NODES_MAX = 8;
constexpr int RAFT_COMMAND_TYPE = 1;

#define LOG_DIR "/data/raft"

struct ledger_entry { /* an entry in the log of one node */
    uint64_t term;
    /* durable: since when the entry has been safe; UINT64_MAX: it is not */
    struct duration durable;
    bool bytes;  /* it has the bytes [begin, end) of a binlog file */
    size_t file; /* index in the source's history */
    uint64_t begin, end;
};

struct node_log {
    struct sim_host *host;
    struct ledger_entry *entries; /* the first one has index 1 */
    size_t n, room;
    /* The log of a disk that was given up. A leader may know about these entries, and count
     * them. */
    struct ledger_entry *lost;
    size_t n_lost;
};

struct ledger {
    struct sim *sim;
    const struct history *truth;
    struct node_log logs[NODES_MAX];
    size_t n;
    bool votes[2][NODES_MAX]; /* the voters now, and those before them */
    /* Entries that a majority had when a disk was given up, and since when. The first one has index
     * 1. */
    struct ledger_entry *kept;
    size_t n_kept, room_kept;
    size_t transactions;
};

/* ---- records ---- */

static size_t ledger_find_file(const struct ledger *l, const char *name)
{
    for (size_t i = l->truth->n_files; i > 0; i--) {
        if (!strcmp(l->truth->files[i - 1]->name, name)) {
            return i - 1;
        }
    }
    return SIZE_MAX;
}

static void ledger_read_entry(const struct ledger *l, const uint8_t *data, size_t n,
                              struct ledger_entry *held)
{
    struct entry_head head;
    struct entry_events events;
    struct entry_file file;
    struct cur body;
    if (entry_read(data, n, &head, &body)) {
        return;
    }
    if (head.kind == ENTRY_EVENTS && !entry_read_events(&body, &events)) {
        held->bytes = true;
        held->file = ledger_find_file(l, events.name);
        held->begin = events.offset;
        held->end = events.offset + events.n;
        entry_events_free(&events);
    } else if (head.kind == ENTRY_FILE && !entry_read_file(&body, &file)) {
        held->bytes = true;
        held->file = ledger_find_file(l, file.name);
        held->begin = 0;
        held->end = EVENT_MAGIC_SIZE;
        gtid_set_free(file.before);
    }
}

static void ledger_take_record(const struct ledger *l, struct node_log *log,
                               const struct wal_head *head, const uint8_t *data,
                               struct duration durable)
{
    if (head->index <= log->n) { /* the new record replaces or truncates the end of the log */
        log->n = head->index ? (size_t)head->index - 1 : 0;
    }
    if (head->type >= WAL_TYPE_TRUNCATE || head->index != log->n + 1) {
        return;
    }
    if (log->n == log->room) {
        log->room = log->room ? log->room * 2 : 64;
        log->entries = mem_grow(log->entries, log->room, sizeof *log->entries);
    }
    struct ledger_entry held = {.term = head->term, .durable = durable};
    if (head->type == RAFT_COMMAND_TYPE) {
        ledger_read_entry(l, data, head->len, &held);
    }
    log->entries[log->n++] = held;
}

/* Takes the records of one write. */
static void ledger_take_write(const struct ledger *l, struct node_log *log, const uint8_t *bytes,
                              size_t n, struct duration durable)
{
    struct cur c = cur_of(bytes, n);
    struct wal_head head;
    const uint8_t *data;
    uint32_t magic = cur_u32(&c);
    cur_skip(&c, 8);
    uint64_t epoch = cur_u64(&c);
    if (!cur_ok(&c) || magic != WAL_RECORD_MAGIC) {
        return;
    }
    LOCAL_BUF(copy, WAL_SEGMENT);
    if (n >= WAL_SECTOR && wal_stamp_get(bytes).kind == WAL_SECTOR_WRITTEN &&
        wal_stamp_get(bytes).write_no == cur_u32(&c)) {
        buf_bytes(&copy, bytes, n);
        n = wal_unstamp(copy.data, n);
        bytes = copy.data;
    }
    for (size_t at = 0; at < n && wal_record_get(bytes + at, n - at, epoch, &head, &data);
         at += WAL_RECORD_HEAD + head.len) {
        ledger_take_record(l, log, &head, data, durable);
        if (head.flags & WAL_LAST_OF_WRITE) {
            break;
        }
    }
}

void ledger_write(struct ledger *l, struct sim_host *host, const char *path, const void *data,
                  size_t n, uint64_t at, struct duration durable)
{
    if (strncmp(path, LOG_DIR "/", sizeof LOG_DIR) != 0 || at < ENV_BLOCK) {
        return;
    }
    for (size_t i = 0; i < l->n; i++) {
        if (l->logs[i].host == host) {
            ledger_take_write(l, &l->logs[i], data, n, durable);
        }
    }
}

/* ---- reading the log of a node that has started ---- */

struct reading {
    struct ledger *ledger;
    struct node_log *log;
    const struct ledger_entry *before; /* the entries that were known before the start */
    size_t n_before;
    uint32_t chain;
};

/* The log was replaced by a snapshot. The entries before `index` are in the snapshot. */
static void ledger_take_reset(struct reading *r, uint64_t index)
{
    struct node_log *log = r->log;
    size_t n = index ? (size_t)index - 1 : 0, known = n < r->n_before ? n : r->n_before;
    if (n > log->room) {
        log->room = n;
        log->entries = mem_grow(log->entries, log->room, sizeof *log->entries);
    }
    if (known) {
        memcpy(log->entries, r->before, known * sizeof *r->before);
    }
    /* their terms are unknown until ledger_installed is called */
    for (log->n = known; log->n < n; log->n++) {
        log->entries[log->n] = (struct ledger_entry){.durable = DURATION_MAX};
    }
}

static void ledger_read_segment(void *arg, const char *name)
{
    struct reading *r = arg;
    char path[128];
    struct buf b;
    struct wal_header header;
    struct wal_head head;
    const uint8_t *data;
    if (strncmp(name, "wal-", 4) != 0) {
        return;
    }
    snprintf(path, sizeof path, LOG_DIR "/%s", name);
    buf_init(&b, WAL_SEGMENT);
    uint64_t size;
    int rv = sim_host_read_part(r->log->host, path, 0, true, &b, &size);
    /* Most of a segment is usually the filler, and need not be copied. */
    if (!rv && (b.len < ENV_BLOCK ||
                wal_stamp_get(b.data + b.len - WAL_SECTOR).kind != WAL_SECTOR_FILLER)) {
        rv = sim_host_read_part(r->log->host, path, b.len, false, &b, &size);
    }
    CHECK(rv == 0);
    if (!wal_header_get(b.data, b.len, &header)) {
        sim_fail(r->ledger->sim, "%s: %s has no header", sim_host_name(r->log->host), path);
    }
    r->chain = header.crc;
    bool is_stamped = header.version != WAL_VERSION_UNSTAMPED;
    size_t block = wal_block_data(is_stamped);
    b.len = is_stamped ? wal_unstamp(b.data, b.len) : b.len;
    for (size_t at = block; at < b.len;) {
        bool good = wal_record_get(b.data + at, b.len - at, header.epoch, &head, &data) &&
                    head.prev == r->chain;
        if (good) {
            ledger_take_record(r->ledger, r->log, &head, data, sim_now(r->ledger->sim));
            if (head.type == WAL_TYPE_RESET) {
                ledger_take_reset(r, head.index);
            }
            r->chain = head.crc;
            at += WAL_RECORD_HEAD + head.len;
            at = head.flags & WAL_LAST_OF_WRITE ? wal_blocks_for(at, is_stamped) * block : at;
        } else if (at % block) {
            /* a torn write was cut here, and the log continues at the next block */
            at = wal_blocks_for(at, is_stamped) * block;
        } else {
            break;
        }
    }
    buf_free(&b);
}

/* Reads the log from the disk. Entries before the first one on the disk are in a snapshot; what was
 * known of them is kept. */
void ledger_started(struct ledger *l, size_t node)
{
    struct node_log *log = &l->logs[node];
    struct ledger_entry *before = log->entries;
    size_t n = log->n;
    struct reading r = {.ledger = l, .log = log, .before = before, .n_before = n};
    log->entries = before && n ? mem_dup(before, n * sizeof *before) : nullptr;
    log->room = n;
    disk_list(sim_host_disk(log->host), LOG_DIR, ledger_read_segment, &r);
    for (size_t i = 0; i < log->n && i < n; i++) {
        /* the entry was durable before the start, so the earlier time remains */
        if (before[i].term == log->entries[i].term &&
            time_lt(before[i].durable, log->entries[i].durable)) {
            log->entries[i].durable = before[i].durable;
        }
    }
    mem_free(before);
}

void ledger_crashed(struct ledger *l, size_t node)
{
    struct node_log *log = &l->logs[node];
    for (size_t i = 0; i < log->n; i++) {
        if (time_gt(log->entries[i].durable, sim_now(l->sim))) {
            log->entries[i].durable = DURATION_MAX;
        }
    }
}

void ledger_installed(struct ledger *l, size_t node, uint64_t index, uint64_t term)
{
    struct node_log *log = &l->logs[node];
    const struct node_log *from = nullptr;
    if (ledger_term(l, node, index) == term) {
        return;
    }
    for (size_t i = 0; i < l->n; i++) {
        from = i != node && ledger_term(l, i, index) == term ? &l->logs[i] : from;
    }
    if (!from) {
        sim_fail(l->sim,
                 "%s installs a snapshot of entry %" PRIu64 " of term %" PRIu64
                 ", which nobody has",
                 sim_host_name(log->host), index, term);
        return;
    }
    if (index > log->room) {
        log->room = (size_t)index;
        log->entries = mem_grow(log->entries, log->room, sizeof *log->entries);
    }
    log->n = log->n > index ? log->n : (size_t)index;
    for (size_t i = 0; i < index; i++) {
        log->entries[i] = from->entries[i];
        log->entries[i].durable = sim_now(l->sim);
    }
}

void ledger_voters(struct ledger *l, const bool *votes)
{
    if (memcmp(votes, l->votes[0], l->n * sizeof *votes) != 0) {
        memcpy(l->votes[1], l->votes[0], sizeof l->votes[1]);
        memcpy(l->votes[0], votes, l->n * sizeof *votes);
    }
}

/* ---- questions ---- */

/* Returns the index of the newest entry that contains the last byte before this position; 0: there
 * is none. */
static size_t ledger_find_entry(const struct node_log *log, size_t file, uint64_t pos)
{
    for (size_t i = log->n; i > 0; i--) {
        const struct ledger_entry *e = &log->entries[i - 1];
        if (!e->bytes) {
            continue;
        }
        if (e->file < file || (e->file == file && e->end < pos)) {
            return 0;
        }
        if (e->file == file && e->begin < pos) {
            return i;
        }
    }
    return 0;
}

static struct duration ledger_durable_since(const struct ledger_entry *entries, size_t n,
                                            size_t index, uint64_t term)
{
    return index <= n && entries[index - 1].term == term ? entries[index - 1].durable
                                                         : DURATION_MAX;
}

static struct duration ledger_node_since(const struct node_log *log, size_t index, uint64_t term)
{
    struct duration now = ledger_durable_since(log->entries, log->n, index, term),
                    then = ledger_durable_since(log->lost, log->n_lost, index, term);
    return time_min(now, then);
}

/* Returns since when a majority has had the entry. UINT64_MAX: no majority has it. */
static struct duration ledger_majority_since(const struct ledger *l, size_t index, uint64_t term)
{
    struct duration best = DURATION_MAX;
    for (size_t k = 0; k < 2; k++) {
        /* did this disk complete a majority when it got the entry? */
        for (size_t i = 0; i < l->n; i++) {
            struct duration when = l->votes[k][i] ? ledger_node_since(&l->logs[i], index, term)
                                                  : DURATION_MAX;
            size_t n = 0, voters = 0;
            for (size_t j = 0; j < l->n && time_lt(when, best); j++) {
                voters += l->votes[k][j];
                n += l->votes[k][j] && time_le(ledger_node_since(&l->logs[j], index, term), when);
            }
            best = n > voters / 2 ? when : best;
        }
    }
    return best;
}

static bool ledger_majority_has(const struct ledger *l, size_t index, uint64_t term,
                                struct duration when)
{
    const struct ledger_entry *kept = index <= l->n_kept ? &l->kept[index - 1] : nullptr;
    return time_le(ledger_majority_since(l, index, term), when) ||
           (kept && kept->term == term && time_le(kept->durable, when));
}

bool ledger_has(const struct ledger *l, size_t file, uint64_t pos, struct duration when)
{
    for (size_t i = 0; i < l->n; i++) {
        size_t index = ledger_find_entry(&l->logs[i], file, pos);
        if (index && ledger_majority_has(l, index, l->logs[i].entries[index - 1].term, when)) {
            return true;
        }
    }
    return false;
}

/* A disk is being given up. Keeps a record of the entries in its log that a majority has.
 *
 * These entries may be committed. Nodes may hear of that later, from a member that has them or from
 * a leader that counted this disk. (If something acknowledged is lost with the disk, this is
 * noticed when a node becomes leader without it.) */
static void ledger_keep_committed(struct ledger *l, const struct node_log *log)
{
    if (log->n > l->room_kept) {
        l->kept = mem_grow(l->kept, log->n, sizeof *l->kept);
        l->room_kept = log->n;
    }
    for (size_t i = 0; i < log->n; i++) {
        struct duration when = ledger_majority_since(l, i + 1, log->entries[i].term);
        if (time_le(when, sim_now(l->sim))) {
            l->kept[i] = log->entries[i];
            l->kept[i].durable = when;
            l->n_kept = l->n_kept > i ? l->n_kept : i + 1;
        } else if (i >= l->n_kept) {
            break;
        }
    }
}

void ledger_damaged(struct ledger *l, size_t node)
{
    ledger_set_back(l, node, UINT64_MAX);
}

void ledger_wiped(struct ledger *l, size_t node)
{
    ledger_set_back(l, node, 0);
}

void ledger_set_back(struct ledger *l, size_t node, uint64_t snapshot)
{
    struct node_log *log = &l->logs[node];
    ledger_keep_committed(l, log);
    mem_free(log->lost);
    log->lost = log->n ? mem_dup(log->entries, log->n * sizeof *log->entries) : nullptr;
    log->n_lost = log->n;
    log->n = log->n < snapshot ? log->n : (size_t)snapshot;
}

uint64_t ledger_term(const struct ledger *l, size_t node, uint64_t index)
{
    const struct node_log *log = &l->logs[node];
    return index && index <= log->n ? log->entries[index - 1].term : 0;
}

bool ledger_has_entry(const struct ledger *l, uint64_t index, uint64_t term)
{
    return ledger_majority_has(l, index, term, sim_now(l->sim));
}

size_t ledger_transactions(struct ledger *l)
{
    const struct history *h = l->truth;
    while (l->transactions < h->n_txns &&
           ledger_has(l, h->txns[l->transactions].file, h->txns[l->transactions].end,
                      sim_now(l->sim))) {
        l->transactions++;
    }
    return l->transactions;
}

void ledger_print(const struct ledger *l, size_t file, uint64_t pos, char *text, size_t size)
{
    size_t at = 0;
    text[0] = 0;
    for (size_t i = 0; i < l->n; i++) {
        const struct node_log *log = &l->logs[i];
        size_t index = ledger_find_entry(log, file, pos);
        const struct ledger_entry *e = index ? &log->entries[index - 1] : nullptr;
        int n = snprintf(
            text + at, size - at,
            "%s%s: last entry %zu, this one %zu of term %" PRIu64 " durable since %" PRId64 " us",
            i ? "; " : "", sim_host_name(log->host), log->n, index, e ? e->term : 0,
            e && !time_eq(e->durable, DURATION_MAX) ? (int64_t)(duration_us(e->durable)) : -1);
        at += n < 0 || (size_t)n >= size - at ? size - at - 1 : (size_t)n;
    }
}

/* ---- creation and end ---- */

struct ledger *ledger_new(struct sim *sim, struct sim_host *const *nodes, size_t n,
                          const struct history *truth)
{
    struct ledger *l = mem_new(sizeof *l);
    CHECK(n <= NODES_MAX);
    l->sim = sim;
    l->truth = truth;
    l->n = n;
    for (size_t i = 0; i < n; i++) {
        l->logs[i].host = nodes[i];
        l->votes[0][i] = l->votes[1][i] = true;
    }
    return l;
}

void ledger_free(struct ledger *l)
{
    for (size_t i = 0; i < l->n; i++) {
        mem_free(l->logs[i].entries);
        mem_free(l->logs[i].lost);
    }
    mem_free(l->kept);
    mem_free(l);
}
