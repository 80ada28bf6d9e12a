/* catalog.c: the list of binlog files, and how it reaches the readers' threads without a lock.
 *
 * Happy path: the storage thread makes a new catalog. It puts a reference to it into the field
 * `mail` of each subscriber with an atomic exchange, and releases an older catalog that the
 * subscriber has not taken yet. Then it moves the watermark and wakes the subscribers. The flag
 * `woken` is set while a wake-up is on its way, so that there is only one at a time. The subscriber
 * clears the flag before it checks for changes, so a later change sends another wake-up.
 *
 * To leave, a subscriber sends a message to the storage thread, which takes it off its list and
 * sends a message back. Messages between two threads keep their order. So a wake-up that is still
 * on its way arrives before that answer, sees `leaving` and does nothing. */
#include "storage/catalog.h"

#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/gtid.h"
#include "storage/dirs.h"
#include "storage/filelist.h"
#include "storage/impl.h"

/* ---- files and lists ---- */

struct catalog_file *catalog_file_new(const char *binlog_dir, uint64_t era, const char *name,
                                      const struct gtid_set *state_before)
{
    return MEM_NEW(struct catalog_file, .refs = 1, .era = era, .name = mem_str(name),
                   .path = dirs_file(binlog_dir, era, name),
                   .state_before = state_before ? gtid_set_copy(state_before) : NULL);
}

void catalog_file_unref(struct catalog_file *file)
{
    if (file && atomic_fetch_sub(&file->refs, 1) == 1) {
        mem_free(file->name);
        mem_free(file->path);
        gtid_set_free(file->state_before);
        mem_free(file);
    }
}

struct catalog_file *catalog_file_ref(struct catalog_file *file)
{
    atomic_fetch_add(&file->refs, 1);
    return file;
}

/* Takes over the caller's reference to `files`. */
static struct catalog *catalog_new(const char *binlog_dir, struct filelist *files, uint64_t first,
                                   unsigned generation)
{
    return MEM_NEW(struct catalog, .refs = 1, .n = filelist_count(files), .first = first,
                   .generation = generation, .files = files, .binlog_dir = mem_str(binlog_dir));
}

struct catalog *catalog_ref(struct catalog *catalog)
{
    atomic_fetch_add(&catalog->refs, 1);
    return catalog;
}

void catalog_unref(struct catalog *catalog)
{
    if (catalog && atomic_fetch_sub(&catalog->refs, 1) == 1) {
        catalog_entry_drop(&catalog->newest[0]);
        catalog_entry_drop(&catalog->newest[1]);
        filelist_unref(catalog->files);
        mem_free(catalog->binlog_dir);
        mem_free(catalog);
    }
}

void catalog_entry_drop(struct catalog_entry *entry)
{
    catalog_file_unref(entry->file);
    *entry = (struct catalog_entry){.file = NULL};
}

static int catalog_unpack_entry(const struct catalog *catalog, size_t at,
                                struct catalog_entry *entry, struct errmsg *em)
{
    struct filelist_file packed;
    struct gtid_set *before;
    *entry = (struct catalog_entry){.file = NULL};
    int rv = filelist_before(catalog->files, at, &before, em);
    if (rv) {
        return err_wrap(em, rv, "%s", catalog->binlog_dir);
    }
    filelist_get(catalog->files, at, &packed);
    struct catalog_file *file = catalog_file_new(catalog->binlog_dir, packed.era, packed.name,
                                                 NULL);
    file->state_before = before;
    file->ordinal = catalog->first + at;
    file->follows_era = packed.follows_era;
    bool sealed = at + 1 < catalog->n;
    *entry =
        (struct catalog_entry){.file = file, .size = sealed ? packed.size : 0, .sealed = sealed};
    return 0;
}

/* The newest file of `old` keeps its ordinal (the running number by which readers know a file), so
 * that its readers go on with the file after it. If the new list does not have that newest file,
 * the ordinals get a gap, so that its readers find no file after it. */
int catalog_load(const char *binlog_dir, const struct catalog *old, const struct filelist *files,
                 struct catalog **out, struct errmsg *em)
{
    const struct catalog_entry *newest = old ? catalog_newest(old) : NULL;
    uint64_t first = old ? old->first : 1;
    size_t at;
    if (newest && filelist_find(files, newest->file->era, newest->file->name, &at) &&
        at < newest->file->ordinal) {
        first = newest->file->ordinal - at;
    } else if (newest) {
        first = newest->file->ordinal + 2;
    }
    struct catalog *catalog = catalog_new(binlog_dir, filelist_ref(files), first,
                                          old ? old->generation + 1 : 0);
    int rv = 0;
    for (size_t i = 0; i < 2 && !rv; i++) {
        if (catalog->n + i >= 2) {
            rv = catalog_unpack_entry(catalog, catalog->n + i - 2, &catalog->newest[i], em);
        }
    }
    if (rv) {
        catalog_unref(catalog);
    }
    *out = rv ? NULL : catalog;
    return rv;
}

struct catalog *catalog_extend(const struct catalog *old, uint64_t size, uint32_t sum,
                               struct catalog_file *file)
{
    const struct catalog_entry *before = catalog_newest(old);
    struct catalog *catalog =
        catalog_new(old->binlog_dir,
                    filelist_add(old->files, size, sum, file->era, file->name, file->state_before),
                    old->first, old->generation);
    file->ordinal = old->first + old->n;
    file->follows_era = before && before->file->era != file->era;
    if (before) {
        catalog->newest[0] = (struct catalog_entry){
            .file = catalog_file_ref(before->file), .size = size, .sealed = true};
    }
    catalog->newest[1] = (struct catalog_entry){.file = file};
    return catalog;
}

int catalog_purge(const struct catalog *old, size_t at, struct filelist_kept kept,
                  struct catalog **out, struct errmsg *em)
{
    struct filelist *files;
    *out = NULL;
    int rv = filelist_purge(old->files, at, kept, &files, em);
    if (rv) {
        return rv;
    }
    struct catalog *catalog = catalog_new(old->binlog_dir, files, old->first + at - kept.n,
                                          old->generation);
    for (size_t i = 0; i < 2; i++) {
        if (old->newest[i].file && old->newest[i].file->ordinal >= catalog->first) {
            catalog->newest[i] = old->newest[i];
            catalog_file_ref(catalog->newest[i].file);
        }
    }
    *out = catalog;
    return 0;
}

struct catalog *catalog_after_reset(const struct catalog *old)
{
    return catalog_new(old->binlog_dir, filelist_new(), old->first + old->n + 1, old->generation);
}

const struct catalog_entry *catalog_newest(const struct catalog *catalog)
{
    return catalog->n > 0 ? &catalog->newest[1] : NULL;
}

int catalog_at(const struct catalog *catalog, size_t at, struct catalog_entry *entry,
               struct errmsg *em)
{
    *entry = (struct catalog_entry){.file = NULL};
    if (at >= catalog->n) {
        return err_set(em, E_NOTFOUND, "there are only %zu binlog files", catalog->n);
    }
    if (at + 2 >= catalog->n) {
        *entry = catalog->newest[at + 2 - catalog->n];
        catalog_file_ref(entry->file);
        return 0;
    }
    return catalog_unpack_entry(catalog, at, entry, em);
}

int catalog_by_ordinal(const struct catalog *catalog, uint64_t ordinal, struct catalog_entry *entry,
                       struct errmsg *em)
{
    return catalog_at(catalog,
                      ordinal >= catalog->first ? (size_t)(ordinal - catalog->first) : SIZE_MAX,
                      entry, em);
}

bool catalog_sealed_size(const struct catalog *catalog, uint64_t ordinal, uint64_t *size)
{
    struct filelist_file file;
    if (ordinal < catalog->first || ordinal - catalog->first + 1 >= catalog->n) {
        return false;
    }
    filelist_get(catalog->files, (size_t)(ordinal - catalog->first), &file);
    *size = file.size;
    return true;
}

enum file_place catalog_place(const struct catalog *catalog, uint64_t ordinal)
{
    struct filelist_file file;
    if (ordinal < catalog->first) {
        return FILE_LOST;
    }
    if (ordinal - catalog->first >= filelist_first_local(catalog->files)) {
        return FILE_LOCAL;
    }
    filelist_get(catalog->files, (size_t)(ordinal - catalog->first), &file);
    return file.place;
}

int catalog_find(const struct catalog *catalog, uint64_t era, const char *name,
                 struct catalog_entry *entry, struct errmsg *em)
{
    size_t at;
    *entry = (struct catalog_entry){.file = NULL};
    if (!filelist_find(catalog->files, era, name, &at)) {
        return err_set(em, E_NOTFOUND, "unknown binlog file '%s'", name);
    }
    return catalog_at(catalog, at, entry, em);
}

int catalog_first_of_era(const struct catalog *catalog, uint64_t era, struct catalog_entry *entry,
                         struct errmsg *em)
{
    size_t at = era || !catalog->n ? 0 : filelist_newest_era(catalog->files);
    if (era && !filelist_find_era(catalog->files, era, &at)) {
        *entry = (struct catalog_entry){.file = NULL};
        return err_set(em, E_NOTFOUND, "unknown era %llu", (unsigned long long)era);
    }
    /* a gap is like a purge: the era is left from there on */
    size_t after_gap = filelist_after_gap(catalog->files), after_era = catalog->n;
    (void)(era && filelist_after_era(catalog->files, era, &after_era));
    return catalog_at(catalog, at < after_gap && after_gap < after_era ? after_gap : at, entry, em);
}

/* ---- subscription, storage thread ---- */

static void catalog_mail_to(struct store_sub *sub, struct catalog *catalog)
{
    catalog_unref(atomic_exchange(&sub->mail, catalog_ref(catalog)));
}

static void catalog_wake_one(struct store_sub *sub)
{
    if (!atomic_exchange(&sub->woken, true)) {
        env_post(sub->env, &sub->wake_msg);
    }
}

void catalog_send(struct writer *writer)
{
    for (struct store_sub *sub = writer->subs; sub; sub = sub->next) {
        catalog_mail_to(sub, writer->catalog);
    }
}

void catalog_wake(struct writer *writer)
{
    for (struct store_sub *sub = writer->subs; sub; sub = sub->next) {
        if (!atomic_load(&sub->resting)) {
            /* `resting` (the subscriber wants no wake-ups) is read after the watermark was set. The
             * subscriber does it the other way round: it clears `resting`, then reads the
             * watermark. So no change is missed. */
            catalog_wake_one(sub);
        }
    }
}

static void catalog_add_sub(struct env_msg *msg)
{
    struct store_sub *sub = CONTAINER_OF(msg, struct store_sub, join_msg);
    struct writer *writer = &sub->store->writer;
    sub->next = writer->subs;
    writer->subs = sub;
    catalog_mail_to(sub, writer->catalog);
    catalog_wake_one(sub);
}

static void catalog_remove_sub(struct env_msg *msg)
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
    struct catalog *catalog = atomic_exchange(&sub->mail, NULL);
    if (catalog) {
        catalog_unref(sub->catalog);
        sub->catalog = catalog;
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
    catalog_unref(atomic_exchange(&sub->mail, NULL));
    catalog_unref(sub->catalog);
    sub->catalog = NULL;
    sub->store = NULL;
    sub->left(sub);
}

void store_subscribe(struct store *store, struct store_sub *sub, struct env *env,
                     void (*changed)(struct store_sub *sub))
{
    *sub = (struct store_sub){.env = env,
                              .owner = sub->owner,
                              .store = store,
                              .changed = changed,
                              .join_msg.run = catalog_add_sub,
                              .wake_msg.run = sub_woken,
                              .leave_msg.run = catalog_remove_sub,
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
        sub->parts[i] = NULL;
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
static const struct catalog_entry *catalog_newest_by_ordinal(const struct catalog *catalog,
                                                             uint64_t ordinal)
{
    for (size_t i = 0; catalog && i < 2; i++) {
        const struct catalog_entry *entry = &catalog->newest[i];
        if (entry->file && entry->file->ordinal == ordinal) {
            return entry;
        }
    }
    return NULL;
}

bool store_sub_visible_end(struct store_sub *sub, const struct catalog_entry **entry,
                           uint64_t *offset)
{
    CHECK(sub->store);
    for (;;) {
        /* Read the watermark first. The file that it names is then in our catalog, or in the newer
         * one that waits in sub->mail. That file is one of the two newest, unless several files
         * were created between the two steps. In that case try again. */
        uint64_t watermark = atomic_load(&sub->store->watermark);
        sub_take_mail(sub);
        *entry = catalog_newest_by_ordinal(sub->catalog, watermark_ordinal(watermark));
        *offset = watermark_offset(watermark);
        if (*entry || !sub->catalog || watermark == 0) {
            return *entry != NULL;
        }
        /* The watermark's file is in the catalog, or was purged in between. */
        CHECK(watermark_ordinal(watermark) < sub->catalog->first + sub->catalog->n);
    }
}
