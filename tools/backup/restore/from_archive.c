/* from_archive.c: `holdfast restore --from URL`: finds the files of the archive that the backup
 * needs, and lets a temporary node serve them. From there on the restore is the ordinary one.
 *
 * Happy path: the descriptions are read from the newest file back to the one in which the backup
 * ends. They become the node's list of files. Only the newest is downloaded here, because a node
 * has its newest file on disk. The node reads the others through its cache.
 *
 * Failure mode: a file is missing. A restore cannot cross a gap, so the files after it are
 * forgotten, and the search continues before it. Nothing is ever written to the archive. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/base/mem.h"
#include "storage/dirs.h"
#include "storage/iterator.h"
#include "storage/seed.h"
#include "storage/store.h"
#include "tools/backup/archive/archive.h"
#include "tools/backup/archive/downloader.h"
#include "tools/common/client/progress.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* clang-format off */
#define MSG_WHICH_ERA \
    "use --era N to specify which history the backup belongs to. The archive has one for each source reset: eras %s.\n" \
    "holdfast archive list shows their times"
/* clang-format on */

struct from_archive {
    struct archive *archive;
    struct archive_name *names; /* those that were not described yet, in the order of the log */
    size_t n_names;
    struct archive_file *files; /* without a gap between them, the newest first */
    size_t n;
    uint64_t first_era, last_era; /* all that can belong to the chosen history */
    struct temporary_node node;
};

static void forget_files(struct from_archive *f)
{
    while (f->n) {
        archive_file_free(&f->files[--f->n]);
    }
}

static void note_gap(struct restore *x, const char *how, const struct archive_name *name)
{
    snprintf(x->gap, sizeof x->gap, "%s%" PRIu64 "/%s", how, name->era, name->file);
    forget_files(x->from);
}

/* The first file after `archive off` and `archive set` names no file before it. Then the GTIDs show
 * that nothing is missing between the two. */
static bool continues_by_gtids(const struct archive_file *older, const struct archive_file *file)
{
    return !file->previous.era && file->name.era == older->name.era && older->after &&
           file->before && !gtid_set_is_empty(file->before) &&
           gtid_set_equal(older->after, file->before);
}

/* Describes the next older file. */
static void take_older_file(struct restore *x)
{
    struct from_archive *f = x->from;
    const struct archive_name *name = &f->names[--f->n_names];
    struct archive_file file = {.before = nullptr};
    struct errmsg em;
    int rv = archive_describe(f->archive, name, &file, &em);
    if (rv == E_NOTFOUND || rv == E_CORRUPT) {
        report_warn("%s", em.text);
        note_gap(x, "", name);
        return;
    }
    if (rv) {
        run_fail(x->r, ERROR_archive_error, "%s", em.text);
        return;
    }
    const struct archive_name *previous = f->n ? &f->files[f->n - 1].previous : nullptr;
    if (previous && !archive_same_name(previous, name) &&
        !continues_by_gtids(&file, &f->files[f->n - 1])) {
        note_gap(x, previous->era ? "" : "the binlog after ", previous->era ? previous : name);
    } else if (previous && !file.is_closed) {
        note_gap(x, "the end of ", name);
    }
    f->files = mem_grow(f->files, f->n + 1, sizeof *f->files);
    f->files[f->n++] = file;
}

/* Did the GTIDs begin anew with file number `at`? A file that is skipped here is reported later. */
static bool follows_reset(struct restore *x, size_t at)
{
    struct from_archive *f = x->from;
    struct archive_file file = {.size = 0}, older = {.size = 0};
    struct errmsg em;
    if (f->names[at].era == f->names[at - 1].era) {
        return false;
    }
    int rv = archive_describe(f->archive, &f->names[at], &file, &em);
    if (!rv && !file.previous.era) {
        rv = archive_describe(f->archive, &f->names[at - 1], &older, &em);
    }
    if (rv && !archive_may_skip(f->archive, rv)) {
        run_fail(x->r, ERROR_archive_error, "%s", em.text);
    }
    bool is_reset = older.after && (!file.before || !gtid_set_subset(older.after, file.before));
    archive_file_free(&file);
    archive_file_free(&older);
    return is_reset;
}

/* After a source reset the same GTID may name two transactions. So the GTIDs of a backup do not
 * tell of which history it is, and a person has to. Keeps the names of that history. */
static void choose_history(struct restore *x)
{
    struct from_archive *f = x->from;
    uint64_t wanted = x->options->era;
    size_t begin = 0, histories = 0, chosen = 0, n = 0;
    LOCAL_BUF(eras, RUN_TEXT_MAX);
    for (size_t end = 1; end <= f->n_names && run_check_interrupt(x->r); end++) {
        if (end == f->n_names || follows_reset(x, end)) {
            uint64_t first = f->names[begin].era, last = f->names[end - 1].era;
            buf_printf(&eras, "%s%" PRIu64 " to %" PRIu64, histories++ ? ", " : "", first, last);
            uint64_t from = begin ? first : 0,
                     to = end < f->n_names ? f->names[end].era - 1 : UINT64_MAX;
            if (wanted ? first <= wanted && wanted <= last : from <= x->usual_era) {
                f->first_era = from;
                f->last_era = to;
                chosen = begin;
                n = end - begin;
            }
            begin = end;
        }
    }
    if (wanted ? !n : histories > 1 && !x->usual_era) {
        run_fail_usage(x->r, MSG_WHICH_ERA, buf_cstr(&eras));
    } else if (n) {
        memmove(f->names, f->names + chosen, n * sizeof *f->names);
        f->n_names = n;
    }
}

static bool goes_on(void *r)
{
    return run_check_interrupt(r);
}

bool from_archive_open(struct restore *x)
{
    struct run *r = x->r;
    struct from_archive *f = x->from = mem_new(sizeof *f);
    struct archive_piece *pieces = nullptr;
    size_t n_pieces = 0;
    struct errmsg em;
    program_warn_if_unconfined();
    if (downloader_open(&x->options->from, x->options->cluster, &f->archive, &em) ||
        archive_list_pieces(f->archive, &pieces, &n_pieces, &em) ||
        archive_list_names(f->archive, &f->names, &f->n_names, &em)) {
        run_fail(r, ERROR_archive_error, "%s", em.text);
    }
    choose_history(x);
    while (run_ok(r) && !f->n && f->n_names) {
        take_older_file(x);
    }
    const struct archive_file *newest = f->n ? f->files : nullptr;
    for (size_t i = 0; newest && i < n_pieces; i++) { /* a piece after a missing one */
        if (archive_same_name(&pieces[i].name, &newest->name) && pieces[i].to > newest->size) {
            snprintf(x->gap, sizeof x->gap, "a part of %" PRIu64 "/%s", newest->name.era,
                     newest->name.file);
        }
    }
    mem_free(pieces);
    if (!newest || !newest->after) {
        return run_fail(r, ERROR_no_gtids, "the archive has no transaction with a GTID");
    }
    remote_on_tick(archive_remote(f->archive), goes_on, r);
    gtid_set_free(r->held);
    r->held = gtid_set_copy(newest->after);
    gtid_set_free(gtid_unlogged_take(r->held));
    return run_ok(r);
}

bool from_archive_has_era(const struct restore *x, uint64_t era)
{
    return x->from->first_era <= era && era <= x->from->last_era;
}

const char *from_archive_version_at_point(const struct restore *x)
{
    const struct log_place *place = &x->point.last.place;
    for (const struct archive_file *f = x->from->files; f < x->from->files + x->from->n; f++) {
        if (f->name.era == place->era && !strcmp(f->name.file, place->file)) {
            return f->server_version;
        }
    }
    return "";
}

bool from_archive_check_server(struct restore *x)
{
    return x->server->server_id != x->from->files->server_id ||
           run_fail(
               x->r, ERROR_is_source,
               "%s is the last source of that archive, or has its server_id. A restore needs a spare server.\n" IF_A_COPY,
               x->server->name);
}

/* Reads on until the oldest file has the last transaction of the backup, or follows it directly
 * with nothing readable before. */
static bool find_needed_files(struct restore *x)
{
    struct from_archive *f = x->from;
    LOCAL_GTIDS(backup) = gtid_set_copy(x->backup);
    (void)gtid_set_keep_related(backup, x->r->held);
    while (run_check_interrupt(x->r) && f->n_names) {
        const struct archive_file *oldest = f->n ? &f->files[f->n - 1] : nullptr;
        if (oldest && iterator_has_all_before(backup, oldest->before) &&
            (!oldest->before || !gtid_set_subset(backup, oldest->before) ||
             !archive_same_name(&oldest->previous, &f->names[f->n_names - 1]))) {
            break;
        }
        take_older_file(x);
        progress_show(f->n, f->n + f->n_names, "%zu files of the archive are needed", f->n);
    }
    progress_clear();
    return (f->n && f->files->after) ||
           run_fail(x->r, ERROR_binlog_gap,
                    "the archive has a gap after the backup: %s is lost. Load a newer backup",
                    x->gap);
}

/* ---- the node's data directory ---- */

struct download {
    FILE *to;
    uint64_t done, size;
};

[[nodiscard]] static int write_bytes(void *arg, struct span bytes, struct errmsg *em)
{
    struct download *d = arg;
    d->done += bytes.len;
    progress_show(d->done, d->size, "downloading the newest file");
    return fwrite(bytes.data, 1, bytes.len, d->to) == bytes.len
               ? 0
               : err_errno(em, errno, "cannot write the newest file (TMPDIR sets the location)");
}

static FILE *create_binlog_file(const struct scratch *dir, const struct archive_name *name)
{
    LOCAL_STR(binlog_dir) = scratch_inner_path(dir, "binlog");
    LOCAL_STR(era_dir) = dirs_era(binlog_dir, name->era);
    LOCAL_STR(path) = dirs_file(binlog_dir, name->era, name->file);
    AS_OWNER(dir->owner);
    return mkdir(binlog_dir, 0700) || mkdir(era_dir, 0700) ? nullptr : fopen(path, "wxe");
}

[[nodiscard]] static int download_newest(struct from_archive *f, struct errmsg *em)
{
    const struct archive_file *newest = f->files;
    struct download d = {.size = newest->size};
    if (!store_name_ok(newest->name.file)) {
        return err_set(em, E_CORRUPT, "the archive has an invalid file name");
    }
    if (!(d.to = create_binlog_file(&f->node.dir, &newest->name))) {
        return err_errno(em, errno, "cannot create a file in %s", f->node.dir.path);
    }
    int rv = archive_read(f->archive, newest, write_bytes, &d, em);
    progress_clear();
    return fclose(d.to) && !rv ? err_errno(em, errno, "cannot write in %s", f->node.dir.path) : rv;
}

[[nodiscard]] static int list_files(const struct from_archive *f, struct filelist **out,
                                    struct errmsg *em)
{
    struct filelist *list = filelist_new();
    for (size_t i = f->n; i-- > 0;) {
        const struct archive_file *file = &f->files[i], *older = i + 1 < f->n ? file + 1 : nullptr;
        struct filelist *longer = filelist_add(list, older ? older->size : 0,
                                               older ? older->sum : 0, file->name.era,
                                               file->name.file, file->before);
        filelist_unref(list);
        list = longer;
    }
    int rv = filelist_purge(list, f->n - 1, (struct filelist_kept){.n = f->n - 1}, out, em);
    filelist_unref(list);
    return rv;
}

[[nodiscard]] static int write_seed(const struct restore *x, struct errmsg *em)
{
    const struct from_archive *f = x->from;
    const struct archive_access *access = &x->options->from;
    const struct archive_file *newest = f->files;
    LOCAL_BUF(bytes, SEED_MAX);
    __attribute__((cleanup(seed_free))) struct seed seed = {.size = newest->size,
                                                            .after = gtid_set_copy(newest->after),
                                                            .server_id = newest->server_id};
    gtid_set_free(gtid_unlogged_take(seed.after));
    snprintf(seed.server_uuid, sizeof seed.server_uuid, "%s", newest->server_uuid);
    snprintf(seed.server_version, sizeof seed.server_version, "%s", newest->server_version);
    snprintf(seed.url, sizeof seed.url, "%s", access->url);
    snprintf(seed.cluster, sizeof seed.cluster, "%s", archive_cluster(f->archive));
    int rv = list_files(f, &seed.files, em);
    if (!rv) {
        seed_encode(&seed, &bytes);
        scratch_write(x->r, &f->node.dir, "seed", &bytes);
    }
    return rv;
}

bool from_archive_serve(struct restore *x)
{
    struct from_archive *f = x->from;
    struct errmsg em;
    f->node.dir.is_entered_by_root = true;
    if (find_needed_files(x) && scratch_make(x->r, &f->node.dir, nullptr, owner_of_downloaders()) &&
        (download_newest(f, &em) || write_seed(x, &em))) {
        run_fail(x->r, ERROR_archive_error, "%s", em.text);
    }
    return run_ok(x->r) && temporary_node_start(x->r, &f->node, x->server) &&
           (f->n == 1 || temporary_node_fill_cache(x->r, &f->node, &x->options->from,
                                                   archive_cluster(f->archive))) &&
           run_read_status(x->r);
}

void from_archive_close(struct restore *x)
{
    struct from_archive *f = x->from;
    if (f) {
        temporary_node_end(x->r, &f->node);
        forget_files(f);
        mem_free(f->files);
        mem_free(f->names);
        archive_close(f->archive);
        mem_free(f);
        x->from = nullptr;
    }
}
