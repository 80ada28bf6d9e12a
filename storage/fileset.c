/* fileset.c: the list of binlog files, and how it reaches the iterators' threads without a lock.
 *
 * Happy path: the storage thread makes a new file set. It puts a reference to it into the field
 * `mail` of each subscriber with an atomic exchange, and releases an older file set that the
 * subscriber has not taken yet. Then it moves the watermark and wakes the subscribers. The flag
 * `woken` is set while a wake-up is on its way, so that there is only one at a time. The subscriber
 * clears the flag before it checks for changes, so a later change sends another wake-up.
 *
 * To leave, a subscriber sends a message to the storage thread, which takes it off its list and
 * sends a message back. Messages between two threads keep their order. So a wake-up that is still
 * on its way arrives before that answer, sees `leaving` and does nothing. */
#include "storage/fileset.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/gtid.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"

/* ---- files and lists ---- */

struct fileset_file *fileset_file_new(const char *binlog_dir, uint64_t era, const char *name,
                                      const struct gtid_set *state_before)
{
    return MEM_NEW(struct fileset_file, .refs = 1, .era = era, .name = mem_str(name),
                   .path = dirs_file(binlog_dir, era, name),
                   .state_before = state_before ? gtid_set_copy(state_before) : nullptr);
}

void fileset_file_unref(struct fileset_file *file)
{
    if (file && atomic_fetch_sub(&file->refs, 1) == 1) {
        mem_free(file->name);
        mem_free(file->path);
        gtid_set_free(file->state_before);
        mem_free(file);
    }
}

struct fileset_file *fileset_file_ref(struct fileset_file *file)
{
    atomic_fetch_add(&file->refs, 1);
    return file;
}

/* Takes over the caller's reference to `files`. */
static struct fileset *fileset_new(const char *binlog_dir, struct filelist *files, uint64_t first,
                                   unsigned generation)
{
    return MEM_NEW(struct fileset, .refs = 1, .n = filelist_count(files), .first = first,
                   .generation = generation, .files = files, .binlog_dir = mem_str(binlog_dir));
}

struct fileset *fileset_ref(struct fileset *fileset)
{
    atomic_fetch_add(&fileset->refs, 1);
    return fileset;
}

void fileset_unref(struct fileset *fileset)
{
    if (fileset && atomic_fetch_sub(&fileset->refs, 1) == 1) {
        fileset_entry_drop(&fileset->newest[0]);
        fileset_entry_drop(&fileset->newest[1]);
        filelist_unref(fileset->files);
        mem_free(fileset->binlog_dir);
        mem_free(fileset);
    }
}

void fileset_entry_drop(struct fileset_entry *entry)
{
    fileset_file_unref(entry->file);
    *entry = (struct fileset_entry){.file = nullptr};
}

[[nodiscard]] static int fileset_unpack_entry(const struct fileset *fileset, size_t at,
                                              struct fileset_entry *entry, struct errmsg *em)
{
    struct filelist_file packed;
    struct gtid_set *before;
    *entry = (struct fileset_entry){.file = nullptr};
    int rv = filelist_before(fileset->files, at, &before, em);
    if (rv) {
        return err_wrap(em, rv, "%s", fileset->binlog_dir);
    }
    filelist_get(fileset->files, at, &packed);
    struct fileset_file *file = fileset_file_new(fileset->binlog_dir, packed.era, packed.name,
                                                 nullptr);
    file->state_before = before;
    file->ordinal = fileset->first + at;
    file->follows_era = packed.follows_era;
    bool sealed = at + 1 < fileset->n;
    *entry =
        (struct fileset_entry){.file = file, .size = sealed ? packed.size : 0, .sealed = sealed};
    return 0;
}

/* The newest file of `old` keeps its ordinal (the running number by which iterators know a file),
 * so that its iterators continue with the file after it. If the new list does not have that newest
 * file, the ordinals get a gap, so that its iterators find no file after it. */
int fileset_load(const char *binlog_dir, const struct fileset *old, const struct filelist *files,
                 struct fileset **out, struct errmsg *em)
{
    const struct fileset_entry *newest = old ? fileset_newest(old) : nullptr;
    uint64_t first = old ? old->first : 1;
    size_t at;
    if (newest && filelist_find(files, newest->file->era, newest->file->name, &at) &&
        at < newest->file->ordinal) {
        first = newest->file->ordinal - at;
    } else if (newest) {
        first = newest->file->ordinal + 2;
    }
    struct fileset *fileset = fileset_new(binlog_dir, filelist_ref(files), first,
                                          old ? old->generation + 1 : 0);
    int rv = 0;
    for (size_t i = 0; i < 2 && !rv; i++) {
        if (fileset->n + i >= 2) {
            rv = fileset_unpack_entry(fileset, fileset->n + i - 2, &fileset->newest[i], em);
        }
    }
    if (rv) {
        fileset_unref(fileset);
    }
    *out = rv ? nullptr : fileset;
    return rv;
}

struct fileset *fileset_extend(const struct fileset *old, uint64_t size, uint32_t sum,
                               struct fileset_file *file)
{
    const struct fileset_entry *before = fileset_newest(old);
    struct fileset *fileset =
        fileset_new(old->binlog_dir,
                    filelist_add(old->files, size, sum, file->era, file->name, file->state_before),
                    old->first, old->generation);
    file->ordinal = old->first + old->n;
    file->follows_era = before && before->file->era != file->era;
    if (before) {
        fileset->newest[0] = (struct fileset_entry){
            .file = fileset_file_ref(before->file), .size = size, .sealed = true};
    }
    fileset->newest[1] = (struct fileset_entry){.file = file};
    return fileset;
}

int fileset_purge(const struct fileset *old, size_t at, struct filelist_kept kept,
                  struct fileset **out, struct errmsg *em)
{
    struct filelist *files;
    *out = nullptr;
    int rv = filelist_purge(old->files, at, kept, &files, em);
    if (rv) {
        return rv;
    }
    struct fileset *fileset = fileset_new(old->binlog_dir, files, old->first + at - kept.n,
                                          old->generation);
    for (size_t i = 0; i < 2; i++) {
        if (old->newest[i].file && old->newest[i].file->ordinal >= fileset->first) {
            fileset->newest[i] = old->newest[i];
            fileset_file_ref(fileset->newest[i].file);
        }
    }
    *out = fileset;
    return 0;
}

struct fileset *fileset_after_reset(const struct fileset *old)
{
    return fileset_new(old->binlog_dir, filelist_new(), old->first + old->n + 1, old->generation);
}

const struct fileset_entry *fileset_newest(const struct fileset *fileset)
{
    return fileset->n > 0 ? &fileset->newest[1] : nullptr;
}

int fileset_at(const struct fileset *fileset, size_t at, struct fileset_entry *entry,
               struct errmsg *em)
{
    *entry = (struct fileset_entry){.file = nullptr};
    if (at >= fileset->n) {
        return err_set(em, E_NOTFOUND, "there are only %zu binlog files", fileset->n);
    }
    if (at + 2 >= fileset->n) {
        *entry = fileset->newest[at + 2 - fileset->n];
        fileset_file_ref(entry->file);
        return 0;
    }
    return fileset_unpack_entry(fileset, at, entry, em);
}

int fileset_by_ordinal(const struct fileset *fileset, uint64_t ordinal, struct fileset_entry *entry,
                       struct errmsg *em)
{
    return fileset_at(fileset,
                      ordinal >= fileset->first ? (size_t)(ordinal - fileset->first) : SIZE_MAX,
                      entry, em);
}

bool fileset_sealed_size(const struct fileset *fileset, uint64_t ordinal, uint64_t *size)
{
    struct filelist_file file;
    if (ordinal < fileset->first || ordinal - fileset->first + 1 >= fileset->n) {
        return false;
    }
    filelist_get(fileset->files, (size_t)(ordinal - fileset->first), &file);
    *size = file.size;
    return true;
}

enum file_place fileset_place(const struct fileset *fileset, uint64_t ordinal)
{
    struct filelist_file file;
    if (ordinal < fileset->first) {
        return FILE_LOST;
    }
    if (ordinal - fileset->first >= filelist_first_local(fileset->files)) {
        return FILE_LOCAL;
    }
    filelist_get(fileset->files, (size_t)(ordinal - fileset->first), &file);
    return file.place;
}

int fileset_find(const struct fileset *fileset, uint64_t era, const char *name,
                 struct fileset_entry *entry, struct errmsg *em)
{
    size_t at;
    *entry = (struct fileset_entry){.file = nullptr};
    if (!filelist_find(fileset->files, era, name, &at)) {
        return err_set(em, E_NOTFOUND, "unknown binlog file '%s'", name);
    }
    return fileset_at(fileset, at, entry, em);
}

int fileset_first_of_era(const struct fileset *fileset, uint64_t era, struct fileset_entry *entry,
                         struct errmsg *em)
{
    size_t at = era || !fileset->n ? 0 : filelist_newest_era(fileset->files);
    if (era && !filelist_find_era(fileset->files, era, &at)) {
        *entry = (struct fileset_entry){.file = nullptr};
        return err_set(em, E_NOTFOUND, "unknown era %llu", (unsigned long long)era);
    }
    /* a gap is like a purge: the era is left from there on */
    size_t after_gap = filelist_after_gap(fileset->files), after_era = fileset->n;
    (void)(era && filelist_after_era(fileset->files, era, &after_era));
    return fileset_at(fileset, at < after_gap && after_gap < after_era ? after_gap : at, entry, em);
}

/* ---- subscription, storage thread ---- */

static void fileset_mail_to(struct store_sub *sub, struct fileset *fileset)
{
    fileset_unref(atomic_exchange(&sub->mail, fileset_ref(fileset)));
}

static void fileset_wake_one(struct store_sub *sub)
{
    if (!atomic_exchange(&sub->woken, true)) {
        env_post(sub->env, &sub->wake_msg);
    }
}

void fileset_send(struct writer *writer)
{
    for (struct store_sub *sub = writer->subs; sub; sub = sub->next) {
        fileset_mail_to(sub, writer->fileset);
    }
}

void fileset_wake(struct writer *writer)
{
    for (struct store_sub *sub = writer->subs; sub; sub = sub->next) {
        if (!atomic_load(&sub->resting)) {
            /* `resting` (the subscriber wants no wake-ups) is read after the watermark was set. The
             * subscriber does it the other way round: it clears `resting`, then reads the
             * watermark. So no change is missed. */
            fileset_wake_one(sub);
        }
    }
}

static void fileset_add_sub(struct env_msg *msg)
{
    struct store_sub *sub = CONTAINER_OF(msg, struct store_sub, join_msg);
    struct writer *writer = &sub->store->writer;
    sub->next = writer->subs;
    writer->subs = sub;
    fileset_mail_to(sub, writer->fileset);
    fileset_wake_one(sub);
}

static void fileset_remove_sub(struct env_msg *msg)
{
    struct store_sub *sub = CONTAINER_OF(msg, struct store_sub, leave_msg);
    struct store_sub **at = &sub->store->writer.subs;
    while (*at != sub) {
        CHECK(*at);
        at = &(*at)->next;
    }
    *at = sub->next;
    env_post(sub->env, &sub->left_msg);
}

/* ---- subscription, the subscriber's env ---- */

static void sub_take_mail(struct store_sub *sub)
{
    struct fileset *fileset = atomic_exchange(&sub->mail, nullptr);
    if (fileset) {
        fileset_unref(sub->fileset);
        sub->fileset = fileset;
    }
}

static void sub_woken(struct env_msg *msg)
{
    struct store_sub *sub = CONTAINER_OF(msg, struct store_sub, wake_msg);
    /* Clear the flag before looking for news. Then any later change sends another wake-up. */
    atomic_store(&sub->woken, false);
    if (!sub->leaving) {
        sub_take_mail(sub);
        sub->changed(sub);
    }
}

static void sub_left(struct env_msg *msg)
{
    struct store_sub *sub = CONTAINER_OF(msg, struct store_sub, left_msg);
    fileset_unref(atomic_exchange(&sub->mail, nullptr));
    fileset_unref(sub->fileset);
    sub->fileset = nullptr;
    sub->store = nullptr;
    sub->left(sub);
}

void store_subscribe(struct store *store, struct store_sub *sub, struct env *env,
                     void (*changed)(struct store_sub *sub))
{
    *sub = (struct store_sub){.env = env,
                              .owner = sub->owner,
                              .store = store,
                              .changed = changed,
                              .join_msg.run = fileset_add_sub,
                              .wake_msg.run = sub_woken,
                              .leave_msg.run = fileset_remove_sub,
                              .left_msg.run = sub_left};
    env_post(store->env, &sub->join_msg);
}

void store_sub_pause(struct store_sub *sub, bool rest)
{
    atomic_store(&sub->resting, rest);
}

void part_free(struct part *part)
{
    if (part) {
        buf_free(&part->bytes);
        mem_free(part);
    }
}

void store_sub_forget_parts(struct store_sub *sub)
{
    for (size_t i = 0; i < SUB_PARTS; i++) {
        part_free(sub->parts[i]);
        sub->parts[i] = nullptr;
    }
}

void store_unsubscribe(struct store_sub *sub, void (*left_cb)(struct store_sub *sub))
{
    CHECK(!sub->leaving && sub->store);
    sub->leaving = true;
    env_timer_close(&sub->poll);
    store_sub_forget_parts(sub);
    sub->left = left_cb;
    env_post(sub->store->env, &sub->leave_msg);
}

/* Returns the file with this running number (ordinal) if it is one of the two newest; otherwise
 * NULL. */
static const struct fileset_entry *fileset_newest_by_ordinal(const struct fileset *fileset,
                                                             uint64_t ordinal)
{
    for (size_t i = 0; fileset && i < 2; i++) {
        const struct fileset_entry *entry = &fileset->newest[i];
        if (entry->file && entry->file->ordinal == ordinal) {
            return entry;
        }
    }
    return nullptr;
}

bool store_sub_visible_end(struct store_sub *sub, const struct fileset_entry **entry,
                           uint64_t *offset)
{
    CHECK(sub->store);
    for (;;) {
        /* Read the watermark first. The file that it names is then in our file set, or in the newer
         * one that waits in sub->mail. That file is one of the two newest, unless several files
         * were created between the two steps. In that case try again. */
        uint64_t watermark = atomic_load(&sub->store->watermark);
        sub_take_mail(sub);
        *entry = fileset_newest_by_ordinal(sub->fileset, watermark_ordinal(watermark));
        *offset = watermark_offset(watermark);
        if (*entry || !sub->fileset || watermark == 0) {
            return *entry != nullptr;
        }
        /* The watermark's file is in the file set, or was purged in between. */
        CHECK(watermark_ordinal(watermark) < sub->fileset->first + sub->fileset->n);
    }
}
