/* fuzz_iterator: iterators of the store, over files with any content.
 *
 * Input: flags, a place to begin (a position or a GTID set), then one or two files. A checkpoint is
 * made that fits them. If the flags say so, the checksums are corrected.
 *
 * Properties: an iterator returns whole events in their order, inside of the file, and none of them
 * twice. An iterator by position returns all of them. An error has a message.
 *
 * The same is done once more with an iterator that returns large events in pieces. Together, the
 * pieces must be a valid event, unless its checksum is wrong. Then the iterator must report an
 * error before the last piece. */
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/event.h"
#include "storage/checkpoint.h"
#include "storage/filelist.h"
#include "storage/iterator.h"
#include "storage/store.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/memory_env.h"

constexpr int BY_GTID = 1;
constexpr int MARIADB = 2;
constexpr int FIX_CRC = 4;
constexpr int TWO_FILES = 8;
constexpr int NEW_ERA = 16;
constexpr int INSIDE = 32;
constexpr int FIRST = 64;
constexpr int SECOND = 128;

constexpr int FILES_MAX = 2;
constexpr int STEPS_MAX = 1 << 16;

struct given {
    unsigned flags;
    uint64_t position;
    struct gtid_set *have;
    struct gtid_set *before;
    size_t n_files, sizes[FILES_MAX];
};

static void fix_checksums(uint8_t *file, size_t n)
{
    struct event_format f;
    size_t at = EVENT_MAGIC_SIZE;
    struct event_header h;
    event_format_init(&f, FLAVOUR_MYSQL, CHECKSUM_CRC32);
    while (at < n && event_peek(file + at, n - at, &h, nullptr) == 0 && h.size <= n - at) {
        if (h.size >= EVENT_HEADER_SIZE + EVENT_CRC_SIZE && event_crc_size(&f, h.type)) {
            event_crc_set(file + at, h.size);
        }
        (void)event_format_read(file + at, h.size, &f, nullptr);
        at += h.size;
    }
}

static void put_file(struct env *env, struct given *g, const uint8_t *p, size_t n)
{
    static const char *const names[] = {"/d/binlog/1/b.000001", "/d/binlog/1/b.000002",
                                        "/d/binlog/2/b.000002"};
    size_t at = g->n_files && g->flags & NEW_ERA ? 2 : g->n_files;
    uint8_t *file = fuzz_exact(p, n);
    if (g->flags & FIX_CRC) {
        fix_checksums(file, n);
    }
    if (n >= EVENT_MAGIC_SIZE) {
        memory_env_put(env, names[at], file, n, n);
        g->sizes[g->n_files++] = n;
    }
    free(file);
}

static struct gtid_set *read_gtid_set(struct cur *in, enum flavour flavour)
{
    struct gtid_set *set = gtid_set_new(flavour);
    size_t n;
    const uint8_t *p = fuzz_piece(in, &n);
    (void)gtid_set_parse(set, (const char *)p, n, nullptr);
    return set;
}

/* Writes the files and the checkpoint. False: there is nothing to open. */
static bool prepare_files(struct env *env, struct cur *in, struct given *g)
{
    struct errmsg em = {.text = ""};
    size_t n;
    g->flags = cur_u8(in);
    enum flavour flavour = g->flags & MARIADB ? FLAVOUR_MARIADB : FLAVOUR_MYSQL;
    g->position = cur_u16(in);
    g->have = read_gtid_set(in, flavour);
    g->before = read_gtid_set(in, flavour);
    if (g->flags & TWO_FILES) {
        const uint8_t *p = fuzz_piece(in, &n);
        put_file(env, g, p, n);
    }
    const uint8_t *rest = cur_rest(in, &n);
    put_file(env, g, rest, cur_ok(in) ? n : 0);
    if (!g->n_files) {
        return false;
    }
    uint64_t boundary = g->flags & INSIDE ? g->position : UINT64_MAX,
             size = g->sizes[g->n_files - 1];
    boundary = boundary < EVENT_MAGIC_SIZE ? EVENT_MAGIC_SIZE : boundary;
    struct checkpoint cp = {
        .index = 5, .boundary = boundary < size ? boundary : size, .size = size};
    struct filelist *files = filelist_new();
    for (size_t i = 0; i < g->n_files; i++) {
        bool era2 = i && g->flags & NEW_ERA;
        struct filelist *more = filelist_add(files, i ? g->sizes[i - 1] : 0, 0, era2 ? 2 : 1,
                                             i ? "b.000002" : "b.000001", i ? g->before : nullptr);
        filelist_unref(files);
        files = more;
    }
    checkpoint_name_files(&cp, CHECKPOINT_FIRST_LIST, files);
    (void)env_make_dir(env, "/", "d", nullptr);
    (void)env_make_dir(env, "/d", "binlog", nullptr);
    MUST(checkpoint_extend_list(env, "/d/binlog", cp.list, 0, files, &em) == 0);
    MUST(checkpoint_save(env, "/d/binlog", &cp, &em) == 0);
    filelist_unref(files);
    return true;
}

static void ignore_change(struct store_sub *)
{
}

static void note_unsubscribed(struct store_sub *sub)
{
    *(bool *)sub->owner = true;
}

static void note_closed(void *arg)
{
    *(bool *)arg = true;
}

constexpr int CUT_FROM = 25;

/* Joins the pieces of an event. NULL: the event is corrupt. */
static uint8_t *join_pieces(struct iterator *iterator, const struct iterator_event *ev)
{
    size_t at = 0, n;
    const uint8_t *piece;
    struct errmsg em = {.text = ""};
    uint8_t *all = fuzz_exact(nullptr, 0);
    MUST(ev->n > CUT_FROM);
    all = mem_grow(all, ev->n, 1);
    while (at < ev->n) {
        if (iterator_next_piece(iterator, 7, &piece, &n, &em)) {
            MUST(em.text[0]);
            free(all);
            return nullptr;
        }
        MUST(n > 0 && n <= 7 && n <= ev->n - at);
        memcpy(all + at, piece, n);
        at += n;
    }
    return all;
}

static void check_event(const struct given *g, const struct iterator_event *ev, uint64_t *last,
                        bool by_gtid)
{
    struct event_header h;
    MUST(event_header_read(ev->bytes, ev->n, &h, nullptr) == 0 && ev->type == h.type);
    MUST(ev->start >= EVENT_MAGIC_SIZE && ev->end == ev->start + ev->n);
    MUST(ev->end <= g->sizes[0] || (g->n_files > 1 && ev->end <= g->sizes[1]));
    if (!ev->new_file) {
        MUST(by_gtid ? ev->start >= *last : ev->start == *last);
    }
    *last = ev->end;
    uint8_t *exact = fuzz_exact(ev->bytes, ev->n); /* all of it must be readable */
    free(exact);
}

static void read_all_events(struct store_sub *sub, const struct given *g, bool cut)
{
    struct iterator *iterator = nullptr;
    struct iterator_event ev;
    struct errmsg em = {.text = ""};
    bool by_gtid = g->flags & BY_GTID;
    const char *named = g->flags & FIRST ? "b.000001" : g->flags & SECOND ? "b.000002" : nullptr;
    uint64_t last = 0, era, offset;
    const char *file;
    const uint8_t *fde;
    size_t n;
    int rc = by_gtid ? iterator_open_gtid(sub, g->have, &iterator, &em)
                     : iterator_open_position(sub, 0, named, g->position, &iterator, &em);
    if (rc) {
        MUST(em.text[0] && !iterator);
        return;
    }
    if (cut) {
        iterator_cut_large(iterator, CUT_FROM);
    }
    for (int i = 0; i < STEPS_MAX; i++) {
        uint8_t *together = nullptr;
        rc = iterator_next(iterator, &ev, &em);
        if (rc != 1) {
            break;
        }
        if (ev.in_pieces) {
            together = join_pieces(iterator, &ev);
            if (!together) {
                iterator_close(iterator);
                return;
            }
            ev.bytes = together;
        }
        check_event(g, &ev, &last, by_gtid);
        free(together);
    }
    MUST(rc != 1 && (rc == 0 || em.text[0]));
    iterator_where(iterator, &era, &file, &offset);
    MUST(era >= 1 && file);
    (void)iterator_format(iterator, &fde, &n);
    (void)iterator_take_skipped(iterator, &file, &offset);
    iterator_close(iterator);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cur in = cur_of(data, size);
    struct env *env = memory_env_new();
    struct given g = {};
    struct store *store = nullptr;
    struct errmsg em = {.text = ""};
    bool left = false, done = false;
    if (prepare_files(env, &in, &g)) {
        MUST(store_open(env, "/d", nullptr, &store, &em) == 0);
        struct store_sub sub = {.owner = &left};
        store_subscribe(store, &sub, env, ignore_change);
        memory_env_run(env);
        read_all_events(&sub, &g, false);
        read_all_events(&sub, &g, true);
        store_unsubscribe(&sub, note_unsubscribed);
        memory_env_run(env);
        MUST(left);
        store_close(store, note_closed, &done);
        memory_env_run(env);
        MUST(done);
    }
    gtid_set_free(g.have);
    gtid_set_free(g.before);
    memory_env_free(env);
    return 0;
}
