/* fetch.c: fetches a follower's missing binlog files from the other members.
 *
 * Happy path: a leader offers a snapshot. The follower fetches the manifest, and then any listed
 * files that it is missing, oldest first. The files are requested in pieces from all members in
 * turn, with up to WINDOW requests outstanding. The pieces are written in order, and the files'
 * indexes are built as the pieces arrive. When the last file is complete, fetch/ is marked as
 * complete, and the owner hands the offer to libraft. Of this node's own newest file, only the
 * missing end is fetched. If the source has written more meanwhile than the leader keeps in its
 * log, another offer follows, and each round is shorter than the one before. A long fetch also
 * takes a newer offer between two files, so that it knows how much is left.
 *
 * Failure modes:
 * - A member that does not have a piece, or does not answer, is skipped for a while.
 * - A member has purged a file, or no member still has the version in the manifest, because the
 *   file was truncated: the fetch waits for a newer offer.
 * - A file fails its checksum: it is fetched again, entirely from one member. If it fails again,
 *   another member is tried.
 * - The disk is full: no more pieces are requested until space is available. Newer offers are still
 *   accepted, because a purge may leave less to fetch.
 * - This node's log has reached the snapshot without the fetch: the fetch is abandoned. If the log
 *   has advanced only part of the way, but has changed additional files, those are fetched too. */
#include "raft/fetch/fetch.h"

#include "protocol/base/mutation.h"
#include "raft/fetch/fetch_disk.h"
#include "raft/fetch/fetch_index.h"
#include "raft/fetch/fetch_trend.h"
#include "raft/state/settings.h"

#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "storage/filelist.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int WINDOW = 24; /* max pieces that are requested at a time */
constexpr struct duration TICK_TIME = MILLISECONDS(50);
/* after this long, a piece is requested again in any case */
constexpr struct duration TIMEOUT_TIME = SECONDS(20);
/* Files that an earlier fetch left are deleted this long after the start, if no fetch has begun
 * by then. */
constexpr struct duration LEFTOVER_TIME = SECONDS(300);
/* a member that failed to send a piece is not asked for this long */
constexpr struct duration AVOID_TIME = MILLISECONDS(500);
/* after this long without progress, pieces are requested again, or a newer offer is taken */
constexpr struct duration STALL_TIME = SECONDS(5);
/* a manifest of this age is replaced by a newer one when a file is complete */
constexpr struct duration RENEW_TIME = SECONDS(10);
/* If this node has less than this fraction of its newest file, it fetches the whole file. That
 * is less work than writing the rest a second time, when it is appended. */
constexpr int KEEP_DIVISOR = 8;
/* measure the rate over at least this time */
constexpr struct duration RATE_MEASURE_TIME = MILLISECONDS(300);
constexpr int RATE_MEASURE_BYTES = 8 << 20; /* measure the rate over at least this many bytes */
/* A longer gap between two pieces counts as this much: a member that does not answer says
 * nothing about the rate. */
constexpr struct duration RATE_GAP = MILLISECONDS(100);
/* a measured rate is valid for 10x the time it took to measure */
constexpr int RATE_VALID_FACTOR = 10;
/* a measured rate is never valid for longer than this */
constexpr struct duration RATE_VALID_MAX = SECONDS(10);
/* the most pieces that are read or sent for other members at a time; further requests are
 * ignored */
constexpr int ANSWERS_MAX = 64;
constexpr struct duration ANSWER_RETRY_TIME = MILLISECONDS(2);

enum phase {
    PHASE_IDLE,
    PHASE_MANIFEST, /* the manifest is being fetched */
    PHASE_PREPARE,  /* the disk opens the next file */
    PHASE_FILE,     /* the file's pieces are being fetched */
    PHASE_FINISH,   /* the disk compares the file's checksum and syncs the file */
    PHASE_INDEX,    /* the index of the newest file is being completed */
    PHASE_MARK,     /* fetch/ is being marked as complete */
    PHASE_WHOLE,    /* all files are here; waiting for the owner to call fetch_take */
    PHASE_TAKEN     /* storage is putting the files in place */
};

/* A leader's offer of a snapshot. */
struct offer {
    bool there;
    uint64_t leader;
    struct raft_message m; /* the configuration in it belongs to the offer */
    uint32_t sum;
};

/* A request for a piece of the manifest or of a file. */
struct piece_request {
    uint64_t ticket; /* 0: the request has to be sent, or sent again */
    uint64_t peer;
    struct instant until;
    uint64_t offset;
    uint32_t n;
    struct fetch_piece *piece; /* NULL: the piece has not come yet */
};

struct avoided_peer { /* a member that is not asked for a while */
    uint64_t id;
    struct instant until;
};

/* a piece that another member has requested; it waits until the connection has room for it */
struct queued_answer {
    struct queued_answer *next;
    uint64_t peer;
    struct buf frame;
};

struct fetch {
    struct env *loop;
    const struct fetch_handler *handler;
    void *owner;
    struct fetch_disk *disk;
    struct fetch_index *index;
    struct env_timer tick;
    enum phase phase;
    struct offer offer;  /* the offer that is being fetched */
    struct offer newest; /* an offer that came later */
    struct buf manifest;
    struct state *target;
    struct install install;
    struct filelist_walk walk; /* over the files in the manifest; `walk.file` is being fetched */
    struct fetch_file file;
    /* The last file in the manifest that was fetched whole and will not grow. All files between
     * position `from` of the manifest and this file were fetched too. */
    struct {
        uint64_t era; /* 0: no file has been fetched whole yet */
        char name[FILELIST_NAME_SIZE];
    } whole_file;
    size_t from;
    uint64_t end;  /* size of the manifest or file that is being fetched */
    uint64_t next; /* offset of the next piece to request */
    struct piece_request requests[WINDOW];
    /* `requests` is a ring buffer: the index of its oldest request, and the number of requests */
    unsigned head, n_requests;
    struct fetch_piece *spare;
    unsigned pieces_in_use; /* number of pieces that are being written to disk or indexed */
    uint64_t ticket;
    unsigned next_peer;  /* position of the next member to ask, in the list of reachable ones */
    unsigned wrong_sums; /* how often the current file was fetched with a wrong checksum */
    struct avoided_peer avoided[FETCH_PEERS];
    /* The automatic speed limit. It is computed from `bytes` that came in `measured`, and is valid
     * until the time `until`. */
    struct {
        uint64_t rate; /* the limit in bytes per second; 0: the speed is being measured */
        struct instant measured_at;
        struct duration measured;
        uint64_t bytes;
        struct instant until;
    } pace;
    /* bytes that the rate allows to request now, and when that was computed */
    uint64_t allowance;
    struct instant allowed_at;
    /* when a piece last came, or when we last held back requests on purpose */
    struct instant progress_at;
    struct instant arrived_at; /* when a piece last came, or a file was begun */
    struct fetch_trend trend;
    bool is_indexed; /* the pieces that are being written also go to `index` */
    /* bytes fetched so far; bytes in total; bytes in the files before this one */
    uint64_t done, of, before;
    /* The installation appends this many fetched bytes to our own newest file, so the disk has them
     * twice for a moment. */
    uint64_t appended;
    bool waits_for_room;
    bool gone; /* a member has answered that it does not have a piece that we requested */
    /* disk tasks of a canceled fetch that have not finished; their results will be ignored */
    unsigned stale_answers;
    unsigned n_reading;
    /* `answers_tail` is valid only while `answers` is not NULL */
    struct queued_answer *answers, **answers_tail;
    unsigned n_answers;
    struct env_timer retry;
};

static void fetch_continue(struct fetch *f);

static void fetch_drop_files(struct fetch *f)
{
    fetch_disk_do(f->disk, &(struct fetch_task){.kind = FETCH_DROP});
}

static void fetch_prepare_file(struct fetch *f)
{
    f->phase = PHASE_PREPARE;
    fetch_disk_do(f->disk, &(struct fetch_task){.kind = FETCH_PREPARE, .file = f->file});
}

/* ---- offers ---- */

static void offer_free(struct offer *o)
{
    if (o->there) {
        raft_configuration_close(&o->m.install_snapshot.conf);
    }
    *o = (struct offer){.there = false};
}

static void offer_move(struct offer *to, struct offer *from)
{
    offer_free(to);
    *to = *from;
    *from = (struct offer){.there = false};
}

static uint64_t offer_index(const struct offer *o)
{
    return o->m.install_snapshot.last_index;
}

/* ---- the window ---- */

static struct piece_request *fetch_request_at(struct fetch *f, unsigned i)
{
    return &f->requests[(f->head + i) % WINDOW];
}

static struct fetch_piece *fetch_new_piece(struct fetch *f)
{
    struct fetch_piece *p = f->spare;
    if (!p) {
        return fetch_piece_new();
    }
    f->spare = p->next;
    return p;
}

static void fetch_recycle_piece(struct fetch *f, struct fetch_piece *p)
{
    if (p) {
        p->next = f->spare;
        f->spare = p;
    }
}

static void fetch_forget_requests(struct fetch *f)
{
    for (unsigned i = 0; i < WINDOW; i++) {
        fetch_recycle_piece(f, f->requests[i].piece);
        f->requests[i] = (struct piece_request){.ticket = 0};
    }
    f->head = f->n_requests = 0;
}

static void fetch_free_spares(struct fetch *f)
{
    while (f->spare) {
        fetch_piece_free(fetch_new_piece(f));
    }
}

static bool fetch_peer_is_up(struct fetch *f, uint64_t id)
{
    uint64_t ids[FETCH_PEERS];
    size_t n = f->handler->peers(f->owner, ids, FETCH_PEERS);
    bool up = false;
    for (size_t i = 0; i < n; i++) {
        up = up || ids[i] == id;
    }
    return up;
}

static void fetch_forgive_peers(struct fetch *f)
{
    memset(f->avoided, 0, sizeof f->avoided);
}

static bool fetch_is_avoided(const struct fetch *f, uint64_t id)
{
    for (size_t i = 0; i < FETCH_PEERS; i++) {
        if (f->avoided[i].id == id && time_lt(env_now(f->loop), f->avoided[i].until)) {
            return true;
        }
    }
    return false;
}

static void fetch_avoid_peer(struct fetch *f, uint64_t id)
{
    struct avoided_peer *place = &f->avoided[0];
    for (size_t i = 0; i < FETCH_PEERS; i++) {
        if (f->avoided[i].id == id) {
            place = &f->avoided[i];
            break;
        }
        place = time_lt(f->avoided[i].until, place->until) ? &f->avoided[i] : place;
    }
    *place = (struct avoided_peer){.id = id, .until = env_after(f->loop, AVOID_TIME)};
}

/* Chooses the member to ask next; 0: none now. A manifest comes from the leader that offered it.
 * Pieces of a file come from all members in turn. After a wrong checksum they come from one member
 * only, and from another one at the next attempt, because one member's copy may be damaged. */
static uint64_t fetch_choose_peer(struct fetch *f)
{
    uint64_t ids[FETCH_PEERS];
    size_t n = f->handler->peers(f->owner, ids, FETCH_PEERS),
           first = f->wrong_sums ? f->wrong_sums : f->next_peer;
    for (size_t i = 0; i < n; i++) {
        uint64_t id = ids[(first + i) % n];
        if (!fetch_is_avoided(f, id) && (f->phase == PHASE_FILE || id == f->offer.leader)) {
            f->next_peer = (unsigned)((f->next_peer + i + 1) % n);
            return id;
        }
    }
    return 0;
}

/* If the operator has set no rate, files are fetched at four fifths of the possible rate. That rate
 * is measured again and again, by the bytes that are written to disk. At the full rate disks and
 * processors are never idle, and commits wait many times longer. But a node that hardly gains on
 * the source takes all that it can get. */
static void fetch_measure_rate(struct fetch *f, size_t n)
{
    struct instant now = env_now(f->loop);
    struct duration gap = time_diff(now, f->pace.measured_at);
    f->pace.measured_at = now;
    if (f->pace.rate || n < MESSAGE_PIECE_MAX) {
        /* Do not measure while a rate is valid. Do not count short pieces (small files, ends of
         * files) either: they come slowly, but cost little. */
        return;
    }
    if (f->pace.bytes) { /* the wait for the first piece says nothing about the rate */
        f->pace.measured = time_add(f->pace.measured, time_min(gap, RATE_GAP));
    }
    f->pace.bytes += n;
    if (time_ge(f->pace.measured, RATE_MEASURE_TIME) && f->pace.bytes >= RATE_MEASURE_BYTES) {
        f->pace.rate = duration_ratio(SECONDS(f->pace.bytes), f->pace.measured) / 5 * 4;
        f->pace.until =
            time_add(now, time_lt(f->pace.measured, duration_div(RATE_VALID_MAX, RATE_VALID_FACTOR))
                              ? duration_mul(f->pace.measured, RATE_VALID_FACTOR)
                              : RATE_VALID_MAX);
        f->allowance = 0;
        f->allowed_at = now;
    }
}

/* Bytes per second: what the operator has set, or the measured rate; 0: no limit. */
static uint64_t fetch_rate_limit(struct fetch *f, struct instant now)
{
    uint64_t rate = setting_number(f->target ? f->target : f->handler->state(f->owner),
                                   SETTING_ID_fetch_rate);
    if (f->pace.rate && time_ge(now, f->pace.until)) {
        f->pace.rate = f->pace.bytes = 0;
        f->pace.measured = DURATION_ZERO;
    }
    return rate ? rate : fetch_trend_gains_little(&f->trend, now) ? 0 : f->pace.rate;
}

static bool fetch_rate_allows(struct fetch *f, uint32_t n)
{
    struct instant now = env_now(f->loop);
    uint64_t rate = fetch_rate_limit(f, now);
    if (!rate) {
        return true;
    }
    struct duration passed = time_min(time_diff(now, f->allowed_at), SECONDS(1));
    f->allowance += duration_s(duration_mul(passed, rate));
    f->allowance = f->allowance < rate + MESSAGE_PIECE_MAX ? f->allowance
                                                           : rate + MESSAGE_PIECE_MAX;
    f->allowed_at = now;
    if (f->allowance < n) {
        /* We wait because of our own rate limit. That counts as progress, as long as the requested
         * pieces come in the time that they need at this rate. */
        bool comes =
            time_lt(time_diff(now, f->arrived_at),
                    time_add(STALL_TIME,
                             duration_div(SECONDS(WINDOW * (uint64_t)MESSAGE_PIECE_MAX), rate)));
        f->progress_at = comes ? now : f->progress_at;
        return false;
    }
    f->allowance -= n;
    return true;
}

[[nodiscard]] static bool fetch_send_request(struct fetch *f, struct piece_request *s)
{
    struct message_fetch q = {.ticket = ++f->ticket, .offset = s->offset, .n = s->n};
    LOCAL_BUF(b, MESSAGE_HEAD + 1024);
    uint64_t peer = fetch_choose_peer(f);
    if (!peer || !fetch_rate_allows(f, s->n)) {
        return false;
    }
    if (f->phase == PHASE_MANIFEST) {
        q.manifest = offer_index(&f->offer);
    } else {
        q.era = f->file.era;
        snprintf(q.name, sizeof q.name, "%s", f->file.name);
    }
    message_fetch_put(&b, &q);
    if (!f->handler->send(f->owner, peer, &b)) {
        fetch_avoid_peer(f, peer);
        return false;
    }
    s->ticket = q.ticket;
    s->peer = peer;
    s->until = env_after(f->loop, TIMEOUT_TIME);
    return true;
}

/* Has a request to be sent again? Yes, if neither its piece nor any other has come for STALL_TIME.
 * On a slow connection other pieces still come, so the request has time until TIMEOUT_TIME have
 * passed. */
static bool fetch_is_overdue(const struct fetch *f, const struct piece_request *s)
{
    struct instant now = env_now(f->loop), asked = time_sub(s->until, TIMEOUT_TIME);
    return time_ge(now, s->until) ||
           time_gt(time_diff(now, time_max(asked, f->progress_at)), STALL_TIME);
}

static uint64_t fetch_missing(const struct fetch *f)
{
    return f->of > f->done ? f->of - f->done : 0;
}

static bool fetch_has_room(const struct fetch *f, uint64_t next)
{
    uint64_t missing = fetch_missing(f);
    next = next < missing ? next : missing;
    return !f->handler->has_room ||
           f->handler->has_room(f->owner, f->done, missing + f->appended, next + f->appended);
}

static bool fetch_must_wait_for_room(struct fetch *f)
{
    if (f->phase != PHASE_FILE || f->next >= f->end) {
        return false;
    }
    bool waits = !fetch_has_room(f, (uint64_t)2 * WINDOW * MESSAGE_PIECE_MAX);
    if (waits && !f->waits_for_room) {
        env_log(f->loop, ENV_WARN,
                "raft: waiting for disk space before fetching more files; see holdfast status");
    }
    f->waits_for_room = waits;
    return waits;
}

/* Sends overdue requests again, then new ones until WINDOW requests are open. */
static void fetch_request_more(struct fetch *f)
{
    if (f->pieces_in_use >= WINDOW) { /* we wait for our own disk, not for the members */
        f->progress_at = f->arrived_at = env_now(f->loop);
    }
    for (unsigned i = 0; i < f->n_requests; i++) {
        struct piece_request *s = fetch_request_at(f, i);
        if (!s->piece && s->ticket && (fetch_is_overdue(f, s) || !fetch_peer_is_up(f, s->peer))) {
            fetch_avoid_peer(f, s->peer);
            s->ticket = 0;
        }
        if (!s->piece && !s->ticket && !fetch_send_request(f, s)) {
            return;
        }
    }
    if (fetch_must_wait_for_room(f)) {
        return;
    }
    while (f->n_requests < WINDOW && f->next < f->end && f->pieces_in_use < WINDOW) {
        /* pieces end at multiples of their size, so that disk writes are aligned */
        uint64_t left = f->end - f->next, n = MESSAGE_PIECE_MAX - f->next % MESSAGE_PIECE_MAX;
        struct piece_request *s = fetch_request_at(f, f->n_requests);
        *s = (struct piece_request){.offset = f->next, .n = (uint32_t)(left < n ? left : n)};
        f->next += s->n;
        f->n_requests++;
        if (!fetch_send_request(f, s)) {
            return;
        }
    }
}

/* ---- phases ---- */

static void fetch_drop_target(struct fetch *f)
{
    fetch_forget_requests(f);
    fetch_free_spares(f);
    state_free(f->target);
    f->target = nullptr;
    buf_free(&f->manifest);
}

static void fetch_end(struct fetch *f)
{
    f->stale_answers += f->phase == PHASE_PREPARE || f->phase == PHASE_FINISH ||
                        f->phase == PHASE_MARK;
    fetch_drop_target(f);
    offer_free(&f->offer);
    offer_free(&f->newest);
    f->phase = PHASE_IDLE;
    f->waits_for_room = false;
    f->whole_file.era = 0;
    f->done = f->of = f->appended = 0;
    f->handler->fetching(f->owner, 0, 0);
    fetch_index_drop(f->index);
    fetch_drop_files(f);
}

static void fetch_begin_manifest(struct fetch *f)
{
    fetch_forget_requests(f);
    offer_move(&f->offer, &f->newest);
    buf_free(&f->manifest);
    f->phase = PHASE_MANIFEST;
    f->gone = false;
    fetch_forgive_peers(f); /* what they lacked may have belonged to the previous offer only */
    f->progress_at = f->arrived_at = env_now(f->loop);
    f->next = 0;
    f->end = f->offer.m.install_snapshot.data.len;
    fetch_request_more(f);
}

static bool fetch_is_newest(const struct fetch *f, const struct filelist_file *file)
{
    return file->at + 1 == filelist_count(f->target->files);
}

static uint64_t fetch_file_size(const struct fetch *f, const struct filelist_file *file)
{
    return fetch_is_newest(f, file) ? f->target->file.size : file->size;
}

static uint32_t fetch_file_sum(const struct fetch *f, const struct filelist_file *file)
{
    return fetch_is_newest(f, file) ? f->target->proof.all_crc : file->sum;
}

/* The position in the manifest of the first file that is missing or incomplete here. */
static size_t fetch_first_lacking(const struct fetch *f)
{
    const struct state *here = f->handler->state(f->owner);
    struct filelist_file file;
    size_t at = 0;
    if (!state_file(here) ||
        !filelist_find_local(f->target->files, here->file.era, here->file.name, &at)) {
        /* nothing is here, or the cluster has purged all that this node has */
        return filelist_first_local(f->target->files);
    }
    filelist_get(f->target->files, at, &file);
    bool whole = here->file.size == fetch_file_size(f, &file) &&
                 here->proof.all_crc == fetch_file_sum(f, &file);
    return at + whole;
}

static void fetch_count_bytes(struct fetch *f, size_t from)
{
    struct filelist_walk w;
    f->of = f->before = f->done = 0;
    filelist_walk_begin(&w, f->target->files, from);
    while (filelist_walk_next(&w)) {
        f->of += fetch_file_size(f, &w.file);
    }
}

static void fetch_note_whole_file(struct fetch *f, uint64_t era, const char *name)
{
    f->whole_file.era = era;
    snprintf(f->whole_file.name, sizeof f->whole_file.name, "%s", name);
}

/* Skips the files that were fetched whole for the previous manifest and are the same in this one:
 * they need not even be read again. False: no file is left. */
static bool fetch_skip_whole_files(struct fetch *f, const struct state *before)
{
    struct filelist_walk had;
    struct filelist_file *file = &f->walk.file;
    size_t at = 0, last = 0;
    bool any = filelist_walk_next(&f->walk), same = any && f->whole_file.era;
    same = same && filelist_find(before->files, f->whole_file.era, f->whole_file.name, &last) &&
           filelist_find(before->files, file->era, file->name, &at);
    f->whole_file.era = 0;
    same = same && at >= f->from;
    if (same) {
        filelist_walk_begin(&had, before->files, at);
    }
    while (same && any && filelist_walk_next(&had)) {
        same = had.file.at <= last && had.file.era == file->era &&
               !strcmp(had.file.name, file->name) && had.file.size == file->size &&
               had.file.sum == file->sum && !fetch_is_newest(f, file);
        if (same) {
            f->done = f->before += file->size;
            fetch_note_whole_file(f, file->era, file->name);
            any = filelist_walk_next(&f->walk);
        }
    }
    return any;
}

/* Begins the next file; after the last one, marks fetch/ as complete. `before` is the previous
 * manifest if a new one begins here, else NULL. */
static void fetch_next_file(struct fetch *f, const struct state *before)
{
    const struct state *here = f->handler->state(f->owner);
    if (!(before ? fetch_skip_whole_files(f, before) : filelist_walk_next(&f->walk))) {
        f->phase = PHASE_MARK;
        fetch_disk_do(f->disk,
                      &(struct fetch_task){.kind = FETCH_MARK, .index = offer_index(&f->offer)});
        return;
    }
    const struct filelist_file *file = &f->walk.file;
    f->file = (struct fetch_file){.era = file->era,
                                  .size = fetch_file_size(f, file),
                                  .sum = fetch_file_sum(f, file),
                                  .newest = fetch_is_newest(f, file)};
    memcpy(f->file.name, file->name, sizeof f->file.name);
    f->wrong_sums = 0;
    if (state_file(here) && here->file.era == f->file.era &&
        !strcmp(here->file.name, f->file.name) && f->file.sum && here->boundary <= f->file.size &&
        here->boundary > f->file.size / KEEP_DIVISOR) {
        f->file.keep = here->boundary;
        f->file.keep_sum = here->proof.boundary_crc;
        f->appended = f->file.size - f->file.keep;
    }
    if (before && state_file(before) && before->file.era == f->file.era &&
        !strcmp(before->file.name, f->file.name) && before->boundary < before->file.size) {
        /* The newest file of the previous manifest ended inside a transaction that may have been
         * cut since. Its bytes are safe only up to the end of the last transaction. */
        f->file.safe = before->boundary;
        f->file.safe_sum = before->proof.boundary_crc;
    }
    fetch_prepare_file(f);
}

static void fetch_on_manifest(struct fetch *f)
{
    struct state *target, *before = f->target;
    struct cur c = cur_of(f->manifest.data, f->manifest.len);
    bool is_intact = !f->manifest.err &&
                     crc32c_of(0, f->manifest.data, f->manifest.len) == f->offer.sum;
    int rv = is_intact ? state_decode(&c, &target) : E_CORRUPT;
    if (rv) {
        env_log(f->loop, ENV_ERROR,
                "raft: node %" PRIu64
                " sent an invalid manifest; waiting for another one why=\"%s\"",
                f->offer.leader, err_text(rv));
        fetch_end(f);
        return;
    }
    const struct state *here = f->handler->state(f->owner);
    struct binlog_end own = state_end(here);
    if (f->handler->diverged && target->index > here->index &&
        state_holds(target, &own) == HOLDS_NO && !MUTATED(DIVERGED)) {
        state_free(target);
        fetch_end(f);
        f->handler->diverged(f->owner);
        return;
    }
    f->target = target;
    fetch_trend_add_manifest(&f->trend, env_now(f->loop), target);
    f->install = (struct install){.index = offer_index(&f->offer),
                                  .boundary = target->boundary,
                                  .size = target->file.size,
                                  .files = target->files};
    size_t from = fetch_first_lacking(f);
    fetch_count_bytes(f, from);
    env_log(f->loop, ENV_INFO,
            "raft: fetching binlog files that this node lacks index=%" PRIu64
            " files=%zu bytes=%" PRIu64,
            f->install.index, filelist_count(target->files) - from, f->of);
    fetch_disk_do(f->disk, &(struct fetch_task){.kind = FETCH_KEEP,
                                                .files = filelist_ref(target->files),
                                                .from = from});
    filelist_walk_begin(&f->walk, target->files, from);
    fetch_next_file(f, before);
    f->from = from;
    state_free(before);
}

/* Passes on the pieces that have come, in order: to the manifest or to the disk. */
static void fetch_pass_on_pieces(struct fetch *f)
{
    while (f->n_requests && fetch_request_at(f, 0)->piece) {
        struct piece_request *s = fetch_request_at(f, 0);
        if (f->phase == PHASE_MANIFEST) {
            buf_bytes(&f->manifest, s->piece->bytes, s->piece->n);
            fetch_recycle_piece(f, s->piece);
        } else {
            f->pieces_in_use++;
            fetch_disk_do(f->disk, &(struct fetch_task){.kind = FETCH_WRITE, .piece = s->piece});
        }
        *s = (struct piece_request){.ticket = 0};
        f->head = (f->head + 1) % WINDOW;
        f->n_requests--;
    }
    if (f->n_requests || f->next < f->end) {
        return;
    }
    if (f->phase == PHASE_MANIFEST) {
        fetch_on_manifest(f);
    } else if (f->phase == PHASE_FILE) {
        f->phase = PHASE_FINISH;
        fetch_disk_do(f->disk, &(struct fetch_task){.kind = FETCH_FINISH});
    }
}

/* Switches to the snapshot that a leader has offered last. If that is the one being fetched, the
 * fetch continues. Another snapshot is taken only if `now` is set; then the fetch begins again with
 * its manifest, and the result is true. */
static bool fetch_switch_offer(struct fetch *f, bool now)
{
    if (!f->newest.there) {
        return false;
    }
    if (f->offer.there && offer_index(&f->offer) == offer_index(&f->newest) &&
        f->offer.sum == f->newest.sum) { /* the same snapshot, perhaps offered by a new leader */
        offer_move(&f->offer, &f->newest);
        return false;
    }
    if (now) {
        fetch_begin_manifest(f);
    }
    return now;
}

static void fetch_continue(struct fetch *f)
{
    if (f->phase == PHASE_MANIFEST || f->phase == PHASE_FILE) {
        bool deaf = f->phase == PHASE_MANIFEST && f->newest.leader != f->offer.leader;
        bool stalls = time_gt(env_since(f->loop, f->progress_at), STALL_TIME);
        if (!fetch_switch_offer(f, f->gone || deaf || stalls)) {
            fetch_request_more(f);
            fetch_pass_on_pieces(f);
        }
    }
}

/* A complete fetch is installed even if a newer offer has come, because under load there always is
 * one. But libraft takes only an offer of the present term. */
static bool fetch_switch_from_whole(struct fetch *f)
{
    return fetch_switch_offer(f, f->newest.m.install_snapshot.term !=
                                         f->offer.m.install_snapshot.term ||
                                     time_gt(env_since(f->loop, f->progress_at), STALL_TIME));
}

static void fetch_report_whole(struct fetch *f)
{
    if (fetch_switch_from_whole(f)) {
        return;
    }
    if (fetch_first_lacking(f) < f->from) {
        /* A file that was complete here when the manifest came may have grown since, by an
         * unfinished transaction that the cluster cut before it took the snapshot. Then the file
         * has to be fetched as well. */
        if (!f->newest.there) {
            offer_move(&f->newest, &f->offer);
        }
        fetch_begin_manifest(f);
        return;
    }
    f->handler->whole(f->owner);
}

static void fetch_on_tick(struct env_timer *timer)
{
    struct fetch *f = CONTAINER_OF(timer, struct fetch, tick);
    if (f->phase == PHASE_IDLE) {
        fetch_drop_files(f); /* no fetch has needed the files in fetch/ for LEFTOVER_TIME */
        return;
    }
    env_timer_start(timer, TICK_TIME);
    if (f->phase == PHASE_TAKEN) { /* storage is putting the files in place */
        return;
    }
    /* This also ends a complete fetch. If its leader was replaced, it can never be installed, and
     * the new leader may have sent its log instead of another offer. */
    if (f->handler->state(f->owner)->index >= offer_index(&f->offer) &&
        (!f->newest.there || f->handler->state(f->owner)->index >= offer_index(&f->newest))) {
        env_log(f->loop, ENV_INFO,
                "raft: the log has caught up; no files need to be fetched any more");
        fetch_end(f);
        return;
    }
    if (f->phase == PHASE_WHOLE) {
        fetch_report_whole(f);
        return;
    }
    fetch_continue(f);
}

/* ---- answers of the disk ---- */

static void fetch_on_prepared(struct fetch *f, uint64_t at)
{
    f->phase = PHASE_FILE;
    f->progress_at = f->arrived_at = env_now(f->loop);
    f->next = at;
    f->end = f->file.size;
    f->done = f->before + at;
    f->is_indexed = !f->file.keep; /* storage continues the index of our own file */
    if (f->is_indexed) {
        fetch_index_begin(f->index, &f->file, at);
    }
    fetch_continue(f);
}

static void fetch_on_finished(struct fetch *f, bool right)
{
    if (!right) {
        if (fetch_switch_offer(f, true)) {
            return;
        }
        f->wrong_sums++;
        /* If every member's copy of the file has had a wrong checksum, pause before each further
         * attempt. */
        uint64_t ids[FETCH_PEERS];
        size_t n = f->handler->peers(f->owner, ids, FETCH_PEERS);
        for (size_t i = 0; i < n && f->wrong_sums > n; i++) {
            fetch_avoid_peer(f, ids[i]);
        }
        f->appended = f->file.keep ? 0 : f->appended;
        f->file.keep = f->file.safe = 0;
        fetch_prepare_file(f);
        return;
    }
    f->before += f->file.size;
    f->done = f->before;
    if (!f->file.newest) {
        fetch_note_whole_file(f, f->file.era, f->file.name);
    }
    if (f->is_indexed) {
        fetch_index_end(f->index, f->file.newest ? f->target->boundary : f->file.size);
    }
    bool is_old = time_gt(env_since(f->loop, f->trend.manifest_at), RENEW_TIME);
    if (f->file.newest && f->is_indexed) {
        f->phase = PHASE_INDEX;
    } else if (!fetch_switch_offer(f, is_old && !f->file.newest)) {
        fetch_next_file(f, nullptr);
    }
}

/* ---- answers of the index ---- */

static void fetch_on_index_made(void *owner, const struct fetch_file *file, struct buf *index)
{
    struct fetch *f = owner;
    struct fetch_task t = {.kind = FETCH_INDEX, .file = *file};
    buf_move(&t.data, index);
    fetch_disk_do(f->disk, &t);
    if (f->phase == PHASE_INDEX && file->newest) {
        fetch_next_file(f, nullptr);
    }
}

static void fetch_on_piece_indexed(void *owner, struct fetch_piece *piece)
{
    struct fetch *f = owner;
    f->pieces_in_use--;
    fetch_recycle_piece(f, piece);
    if (f->phase == PHASE_IDLE) {
        fetch_free_spares(f);
    }
    fetch_continue(f);
}

/* ---- serving other members ---- */

/* Sends the queued pieces of files, to each member as many as its connection has room for. A member
 * that reads slowly does not delay the others. The answers for a member that cannot be reached are
 * dropped: it asks again. */
static void fetch_send_answers(struct env_timer *retry)
{
    struct fetch *f = CONTAINER_OF(retry, struct fetch, retry);
    struct queued_answer **at = &f->answers;
    while (*at) {
        struct queued_answer *a = *at;
        if (fetch_peer_is_up(f, a->peer) && !f->handler->send(f->owner, a->peer, &a->frame)) {
            at = &a->next;
            continue;
        }
        *at = a->next;
        f->n_answers--;
        buf_free(&a->frame);
        mem_free(a);
    }
    f->answers_tail = at;
    if (f->answers) {
        env_timer_start(retry, ANSWER_RETRY_TIME);
    }
}

static void fetch_queue_answer(struct fetch *f, uint64_t peer, struct buf *frame)
{
    struct queued_answer *a = MEM_NEW(struct queued_answer, .peer = peer);
    buf_move(&a->frame, frame);
    *(f->answers ? f->answers_tail : &f->answers) = a;
    f->answers_tail = &a->next;
    f->n_answers++;
    fetch_send_answers(&f->retry);
}

static void fetch_answer_piece(struct fetch *f, uint64_t peer, const struct message_piece *p)
{
    LOCAL_BUF(frame, MESSAGE_HEAD + MESSAGE_PIECE_MAX + 64);
    message_piece_put(&frame, p);
    fetch_queue_answer(f, peer, &frame);
}

static void fetch_on_read(struct fetch *f, struct fetch_task *t)
{
    f->n_reading--;
    if (t->data.len) {
        fetch_queue_answer(f, t->peer, &t->data);
    } else {
        struct message_piece p = {.ticket = t->wanted.ticket,
                                  .status = t->status == E_NOTFOUND ? PIECE_GONE : PIECE_LATER};
        fetch_answer_piece(f, t->peer, &p);
    }
}

static void fetch_answer_manifest(struct fetch *f, uint64_t peer, const struct message_fetch *q)
{
    const struct buf *manifest = f->handler->manifest(f->owner, q->manifest);
    struct message_piece p = {.ticket = q->ticket, .status = PIECE_GONE};
    if (manifest && q->offset <= manifest->len && q->n <= manifest->len - q->offset) {
        p = (struct message_piece){.ticket = q->ticket,
                                   .status = PIECE_HERE,
                                   .data = manifest->data + q->offset,
                                   .n = q->n};
    }
    fetch_answer_piece(f, peer, &p);
}

/* Do we have these committed bytes? LATER: no, but the file can still grow, or its era has not
 * begun here. GONE: no: the file was purged, is unknown here, or has ended before them. */
static enum piece fetch_look_up_file(struct fetch *f, const struct message_fetch *q)
{
    const struct state *s = f->handler->state(f->owner);
    struct filelist_file file;
    size_t at;
    if (!q->era || !filelist_find_local(s->files, q->era, q->name, &at)) {
        return state_file(s) && q->era <= s->file.era ? PIECE_GONE : PIECE_LATER;
    }
    filelist_get(s->files, at, &file);
    bool grows = at + 1 == filelist_count(s->files);
    return q->offset + q->n <= (grows ? s->file.size : file.size) ? PIECE_HERE
           : grows                                                ? PIECE_LATER
                                                                  : PIECE_GONE;
}

void fetch_on_request(struct fetch *f, uint64_t peer, const struct message_fetch *q)
{
    struct message_piece p = {.ticket = q->ticket, .status = PIECE_LATER};
    if (f->n_answers + f->n_reading >= ANSWERS_MAX) {
        return; /* too many answers are pending; the member will ask again */
    }
    if (q->manifest) {
        fetch_answer_manifest(f, peer, q);
        return;
    }
    p.status = fetch_look_up_file(f, q);
    if (p.status == PIECE_HERE) {
        f->n_reading++;
        fetch_disk_do(f->disk,
                      &(struct fetch_task){.kind = FETCH_READ, .peer = peer, .wanted = *q});
    } else {
        fetch_answer_piece(f, peer, &p);
    }
}

/* ---- what the owner calls ---- */

void fetch_offered(struct fetch *f, uint64_t leader, struct raft_message *m, uint32_t sum)
{
    struct offer o = {.there = true, .leader = leader, .m = *m, .sum = sum};
    if (!m->install_snapshot.data.len || m->install_snapshot.data.len > SNAPSHOT_DATA_MAX) {
        env_log(f->loop, ENV_ERROR,
                "raft: node %" PRIu64 " offers a manifest of %zu bytes, more than the allowed %u",
                leader, m->install_snapshot.data.len, (unsigned)SNAPSHOT_DATA_MAX);
        offer_free(&o);
        return;
    }
    f->handler->fetching(f->owner, leader, m->install_snapshot.term);
    offer_move(&f->newest, &o);
    if (f->phase == PHASE_IDLE) {
        f->allowed_at = env_now(f->loop);
        fetch_begin_manifest(f);
        env_timer_start(&f->tick, TICK_TIME);
    } else if (f->phase == PHASE_WHOLE) {
        (void)fetch_switch_from_whole(f);
    } else {
        fetch_continue(f);
    }
}

void fetch_on_piece(struct fetch *f, uint64_t peer, const struct message_piece *p)
{
    struct piece_request *s = nullptr;
    for (unsigned i = 0; i < f->n_requests; i++) {
        struct piece_request *at = fetch_request_at(f, i);
        s = at->ticket == p->ticket && at->peer == peer ? at : s;
    }
    if (!s || s->piece || !p->ticket) {
        return;
    }
    if (p->status == PIECE_HERE && p->n == s->n) {
        s->piece = fetch_new_piece(f);
        s->piece->n = p->n;
        s->piece->end = s->offset + p->n;
        memcpy(s->piece->bytes, p->data, p->n);
        f->progress_at = f->arrived_at = env_now(f->loop);
    } else {
        f->gone = f->gone || p->status == PIECE_GONE;
        fetch_avoid_peer(f, peer);
        s->ticket = 0;
    }
    fetch_pass_on_pieces(f);
    fetch_continue(f);
}

bool fetch_take(struct fetch *f, uint64_t term, struct raft_message *m,
                const struct install **install)
{
    if (f->phase != PHASE_WHOLE || f->offer.m.install_snapshot.term != term ||
        fetch_first_lacking(f) < f->from) {
        return false;
    }
    *m = f->offer.m;
    m->server_id = f->offer.leader;
    struct raft_install_snapshot *s = &m->install_snapshot;
    s->data.base = raft_malloc(f->manifest.len ? f->manifest.len : 1);
    CHECK(s->data.base);
    memcpy(s->data.base, f->manifest.data, f->manifest.len);
    s->data.len = f->manifest.len;
    f->phase = PHASE_TAKEN;
    f->offer.there = false; /* the offer's list of members belongs to the caller's message now */
    f->offer.m.install_snapshot.conf = (struct raft_configuration){.n = 0};
    *install = &f->install;
    return true;
}

void fetch_installed(struct fetch *f)
{
    if (f->phase != PHASE_IDLE) {
        fetch_end(f);
    }
}

struct fetch_progress fetch_progress(const struct fetch *f)
{
    return (struct fetch_progress){
        .active = f->phase != PHASE_IDLE,
        .index = offer_index(&f->offer),
        .done = f->done,
        .of = f->of,
        .waits_for_room = f->waits_for_room,
        .seconds_left = fetch_trend_seconds_left(&f->trend, env_now(f->loop), fetch_missing(f))};
}

static void fetch_on_disk_answer(void *owner, struct fetch_task *t)
{
    struct fetch *f = owner;
    struct fetch_piece *piece = t->piece;
    bool of_fetch = t->kind == FETCH_PREPARE || t->kind == FETCH_FINISH || t->kind == FETCH_MARK;
    if (of_fetch && f->stale_answers) {
        f->stale_answers--;
        return;
    }
    switch (t->kind) {
    case FETCH_PREPARE: fetch_on_prepared(f, t->at); break;
    case FETCH_WRITE:
        /* the task must not free the piece: fetch_index_there takes it and returns it later */
        t->piece = nullptr;
        f->done += piece->n;
        fetch_measure_rate(f, piece->n);
        fetch_trend_add_piece(&f->trend, env_now(f->loop), piece->n);
        if (f->is_indexed) {
            fetch_index_there(f->index, piece);
            fetch_continue(f);
        } else {
            fetch_on_piece_indexed(f, piece);
        }
        break;
    case FETCH_FINISH: fetch_on_finished(f, !t->status); break;
    case FETCH_MARK:
        f->phase = PHASE_WHOLE;
        f->progress_at = env_now(f->loop);
        env_log(f->loop, ENV_INFO, "raft: all missing files have been fetched index=%" PRIu64,
                f->install.index);
        fetch_report_whole(f);
        break;
    case FETCH_READ: fetch_on_read(f, t); break;
    default: break;
    }
}

static const struct fetch_index_handler index_handler = {.made = fetch_on_index_made,
                                                         .passed = fetch_on_piece_indexed};

static void ignore_name(void *, const char *)
{
}

struct fetch *fetch_open(struct env *loop, const char *data_dir,
                         const struct fetch_handler *handler, void *owner)
{
    struct fetch *f = MEM_NEW(struct fetch, .loop = loop, .handler = handler, .owner = owner,
                              .manifest.max = SNAPSHOT_DATA_MAX);
    LOCAL_STR(leftovers) = mem_printf("%s/fetch", data_dir);
    f->disk = fetch_disk_new(loop, data_dir, fetch_on_disk_answer, f);
    f->index = fetch_index_new(loop, data_dir, &index_handler, f);
    env_timer_open(loop, &f->tick, fetch_on_tick);
    env_timer_open(loop, &f->retry, fetch_send_answers);
    struct errmsg em;
    int rv = env_list_dir(loop, leftovers, ignore_name, nullptr, &em);
    if (rv && rv != E_NOTFOUND) {
        env_log(loop, ENV_WARN, "raft: %s", em.text);
    }
    if (rv != E_NOTFOUND) {
        env_timer_start(&f->tick, LEFTOVER_TIME);
    }
    return f;
}

void fetch_close(struct fetch *f)
{
    env_timer_close(&f->tick);
    env_timer_close(&f->retry);
    fetch_index_close(f->index);
    fetch_disk_close(f->disk);
    fetch_drop_target(f);
    offer_free(&f->offer);
    offer_free(&f->newest);
    while (f->answers) {
        struct queued_answer *a = f->answers;
        f->answers = a->next;
        buf_free(&a->frame);
        mem_free(a);
    }
    mem_free(f);
}
