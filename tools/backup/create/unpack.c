/* unpack.c: chooses a backup, starts a private server on it, and sets its GTID position.
 *
 * Failure modes: a damaged backup is reported to the cluster, and the next one is tried. Any other
 * failure, such as a full disk or an unreachable storage, ends the search. */
#include "tools/backup/create/unpack_impl.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/backup/archive/downloader.h"
#include "tools/backup/create/backup_records.h"
#include "tools/common/client/progress.h"
#include "tools/server/host/schema_directories.h"

#include <stdio.h>
#include <sys/statvfs.h>

/* clang-format off */
#define MSG_NONE_RECORDED \
    "the cluster has recorded none of the backups in the archive. holdfast backup list --from URL shows them; if you trust one, name its id"
/* clang-format on */

constexpr int SERVER_SPACE = 200 << 20; /* bytes for the redo log and temporary files */
constexpr int SPACE_MIN = 8 << 20;      /* bytes; with less, the disk counts as full */
constexpr int REASONS_SHOWN = 4;

/* The lease has a run of its own, because a restore points r->node at a temporary node. */
struct unpack_lease {
    struct run *user, cluster;
    char id[BACKUP_ID_SIZE]; /* "": none is held */
    double next_tick;
};

/* ---- the lease ---- */

/* A lost lease is not a failure: the backup may stay, and missing objects are noticed. A server
 * with a full disk would wait forever. */
static void unpack_tick(struct run *r, void *arg)
{
    struct unpacked *u = arg;
    struct unpack_lease *l = u->lease;
    struct statvfs fs;
    if (clock_seconds() < l->next_tick) {
        return;
    }
    struct attempt attempt = run_attempt(&l->cluster);
    if (l->id[0] && !backup_records_renew(&l->cluster, l->id)) {
        run_recover(&l->cluster, attempt, nullptr);
    }
    if (u->private.process && !statvfs(u->private.dir, &fs) &&
        (uint64_t)fs.f_bavail * fs.f_frsize < SPACE_MIN) {
        run_fail(r, ERROR_no_space, "no space is left in %s", u->sandbox.data->path);
    }
    l->next_tick = clock_seconds() + 1;
}

static bool unpack_take_lease(struct run *r, struct unpack_lease *l, const char *id)
{
    struct attempt attempt = run_attempt(&l->cluster);
    if (backup_records_use(&l->cluster, id)) {
        snprintf(l->id, sizeof l->id, "%s", id);
    } else {
        r->failure = l->cluster.failure;
        run_recover(&l->cluster, attempt, nullptr);
    }
    return run_ok(r);
}

static bool unpack_check_manifest(struct run *r, struct unpacked *u, bool is_named)
{
    struct run *cluster = &u->lease->cluster;
    struct attempt attempt = run_attempt(cluster);
    if (!backup_records_check_manifest(cluster, &u->manifest, is_named)) {
        r->failure = cluster->failure;
        u->is_damaged = u->has_bad_object = r->failure.name == ERROR_backup_damaged;
        run_recover(cluster, attempt, nullptr);
    }
    return run_ok(r);
}

/* Some damage shows only in a rehearsal or a comparison, so the restore itself would succeed. */
static bool unpack_check_record(struct run *r, struct unpack_lease *l, const char *id,
                                bool is_named)
{
    struct attempt attempt = run_attempt(&l->cluster);
    if (!backup_records_check_undamaged(&l->cluster, id) && !is_named) {
        r->failure = l->cluster.failure;
        run_explain(r, "To use it anyway: holdfast restore --backup %s", id);
    }
    run_recover(&l->cluster, attempt,
                is_named ? "as requested, this backup is used" : "skipping a backup");
    return run_ok(r);
}

static void unpack_discard(struct unpacked *u)
{
    private_server_free(&u->private);
    (void)sandbox_close(&u->sandbox);
    backup_manifest_free(&u->manifest);
    if (u->lease && u->lease->id[0]) {
        backup_records_release(&u->lease->cluster, u->lease->id);
        u->lease->id[0] = 0;
    }
}

void unpack_free(struct unpacked *u)
{
    unpack_discard(u);
    if (u->lease) {
        u->lease->user->tick = nullptr;
        (void)run_end(&u->lease->cluster, nullptr);
        mem_free(u->lease);
        u->lease = nullptr;
    }
}

/* ---- the position ---- */

/* MySQL: a manifest omits errant transactions. The cluster does not hold those, unless
 * `replica fill` has since logged them as empty ones. */
static struct gtid_set *unpack_find_ahead(const struct run *r, const struct unpack_options *o,
                                          const struct gtid_set *data,
                                          const struct gtid_set *stated,
                                          const struct dialect *dialect)
{
    struct gtid_set *ahead = gtid_set_new(dialect->flavour);
    struct gtid gtid, newest;
    if (dialect->has_gtid_domains) {
        for (size_t at = 0; gtid_set_next(data, &at, &gtid, nullptr);) {
            if (!gtid_set_newest(stated, gtid.domain, &newest) || newest.gno < gtid.gno) {
                (void)gtid_set_add(ahead, &gtid);
            }
        }
        return ahead;
    }
    (void)gtid_set_union(ahead, data);
    (void)gtid_set_subtract(ahead, stated);
    if (r->held) {
        (void)gtid_set_intersect(ahead, r->held);
    }
    if (!o->are_empty) {
        (void)gtid_set_keep_related(ahead, stated);
    }
    return ahead;
}

/* Fails if the data has transactions that would then be applied twice, or lacks some. */
static bool unpack_check_position(struct run *r, const struct unpack_options *o, struct unpacked *u,
                                  const struct gtid_set *noted)
{
    const struct backup_manifest *m = &u->manifest;
    const struct server *s = &u->private.server;
    /* A MariaDB source keeps the gtid_slave_pos of its time as a replica. */
    const struct gtid_set *data = !s->applied ? s->has : m->is_of_source ? noted : s->applied;
    LOCAL_GTIDS(ahead) = unpack_find_ahead(r, o, data, m->gtids, &s->dialect);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    LOCAL_BUF(stated, RUN_TEXT_MAX);
    gtid_set_print(ahead, &text);
    gtid_set_print(m->gtids, &stated);

    if (!gtid_set_is_empty(ahead) &&
        (s->applied || !o->are_empty || !o->are_empty(r, buf_cstr(&text)))) {
        u->is_damaged = run_check_interrupt(r) && (s->applied || o->are_empty);
        run_fail(r, ERROR_backup_damaged,
                 "the data is ahead of the manifest: it has %.500s, but the manifest says %.500s",
                 buf_cstr(&text), buf_cstr(&stated));
    } else if (m->method == BACKUP_CLONE && !gtid_set_subset(m->gtids, data)) {
        u->is_damaged = true;
        run_fail(r, ERROR_backup_damaged,
                 "the data is missing transactions listed in the manifest, which says %.500s",
                 buf_cstr(&stated));
    }
    return run_ok(r);
}

static bool unpack_set_position(struct run *r, struct server *s, const struct gtid_set *gtids)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    gtid_set_print_position(gtids, &text);
    if (s->dialect.has_gtid_sets) { /* MySQL stores its channels in tables */
        server_ask(r, s, "RESET %s ALL", s->dialect.replica);
    }
    if (!gtid_set_equal(s->applied ? s->applied : s->has, gtids)) {
        if (s->dialect.has_gtid_sets) {
            server_ask(r, s, "%s", s->dialect.reset_binlog);
        }
        server_ask(r, s, "SET GLOBAL %s = '%s'", s->dialect.initial_gtids_variable,
                   buf_cstr(&text));
    }
    return server_look(r, s);
}

/* ---- one backup ---- */

static bool unpack_check_space(struct run *r, const struct backup_manifest *m, const char *dir)
{
    uint64_t available = scratch_free_space(dir);
    return (available > SERVER_SPACE && available - SERVER_SPACE >= m->restored_size) ||
           run_fail(r, ERROR_no_space,
                    "not enough space in %s: backup %s needs at least %s, and %s is free", dir,
                    m->id, units_size_text(m->restored_size + SERVER_SPACE).text,
                    units_size_text(available).text);
}

static bool unpack_one(struct run *r, const struct unpack_options *o, struct unpacked *u)
{
    const struct backup_manifest *m = &u->manifest;
    struct unpack_programs programs;
    LOCAL_GTIDS(noted) = gtid_set_new(gtid_set_flavour(m->gtids));
    if (!unpack_check_space(r, m, o->data->path) || !private_server_check(r, &o->server, m) ||
        !private_server_find_program(r, &o->server, m, programs.server) ||
        !unpack_check_tools(r, m, o->server.owner, &programs)) {
        return false;
    }
    if (m->is_encrypted && !o->server.config) {
        return run_fail(
            r, ERROR_needs_keyring,
            "backup %s has encrypted tables. Give the options of the server's keyring with --server-config FILE",
            m->id);
    }
    run_say(r, "Use backup %s (%s, version %s).", m->id, units_size_text(m->restored_size).text,
            m->server_version);
    if (r->options.dry_run || !sandbox_open(r, &u->sandbox, o->data, &o->server, &programs) ||
        !unpack_files(r, o, u, noted)) {
        return run_ok(r);
    }
    struct private_server_options in_sandbox = o->server;
    in_sandbox.owner = u->sandbox.user;
    if (!private_server_start(r, &u->private, &in_sandbox, m, u->sandbox.dir)) {
        unpack_judge_failure(r, u, u->private.process);
        return false;
    }
    if (u->private.server.dialect.has_atomic_ddl) {
        AS_OWNER(u->sandbox.user);
        struct attempt attempt = run_attempt(r);
        schema_directories_repair(r, u->sandbox.dir, &u->private.server, nullptr);
        run_recover(r, attempt, "cannot check the schema directories");
    }
    return run_ok(r) && unpack_check_position(r, o, u, noted) &&
           unpack_set_position(r, &u->private.server, m->gtids);
}

/* Returns whether another backup may succeed where this one has failed. */
static bool unpack_try(struct run *r, const struct unpack_options *o, struct archive *archive,
                       const char *id, struct unpacked *u)
{
    struct backup_manifest *m = &u->manifest;
    struct errmsg em;
    int rv = backup_get_manifest(archive, id, m, &em);
    if (!rv && gtid_set_flavour(m->gtids) != dialect_of_greeting(m->server_version).flavour) {
        rv = err_set(&em, E_CORRUPT, "the manifest has the GTIDs of another flavour");
    }
    u->is_damaged = u->has_bad_object = rv == E_CORRUPT;
    if (rv) {
        run_fail(r, ERROR_archive_error, "%s", em.text);
        return u->is_damaged || rv == E_NOTFOUND || rv == E_VERSION;
    }
    if ((o->has_cluster && !unpack_check_manifest(r, u, o->id)) ||
        (o->has_cluster && !unpack_check_record(r, u->lease, id, o->id)) ||
        (o->has_cluster && !r->options.dry_run && !unpack_take_lease(r, u->lease, id)) ||
        (o->accept && !o->accept(r, m, o->arg))) {
        return outcome_of(r->failure.name) == OUTCOME_FAILED;
    }
    return !unpack_one(r, o, u) && u->is_damaged;
}

/* ---- the choice ---- */

size_t unpack_list(struct run *r, struct archive *archive, const char *id, bool has_cluster,
                   struct backup_id **ids)
{
    struct errmsg em;
    size_t n = 0;
    if (backup_list(archive, ids, &n, &em)) {
        run_fail(r, ERROR_archive_error, "%s", em.text);
        return 0;
    }
    for (size_t i = 0; id && i < n; i++) {
        if (!strcmp((*ids)[i].text, id)) {
            memmove(*ids, *ids + i, sizeof **ids);
            return 1;
        }
    }
    if (id) {
        run_fail(r, ERROR_unknown_backup, "the archive has no backup %s; see holdfast backup list",
                 id);
    } else if (!n) {
        run_fail(r, ERROR_no_backup, "the archive has no backup; holdfast backup create makes one");
    } else if (has_cluster && !(n = backup_records_keep_recorded(r, *ids, n))) {
        run_fail(r, ERROR_no_backup, MSG_NONE_RECORDED);
    }
    return id ? 0 : n;
}

/* An id begins with its time. */
static size_t unpack_count_until(const struct backup_id *ids, size_t n, uint64_t time)
{
    char text[BACKUP_ID_SIZE] = "";
    struct tm tm;
    if (time && gmtime_r(&(time_t){(time_t)time}, &tm)) {
        strftime(text, sizeof text, "%Y%m%dT%H%M%S", &tm);
    }
    while (n && strncmp(ids[n - 1].text, text, strlen(text)) > 0) {
        n--;
    }
    return n;
}

/* Sorts the backups into the order in which they are tried. */
static void unpack_sort(struct run *r, const struct unpack_options *o, struct backup_id *ids,
                        size_t n)
{
    for (size_t i = 0, end = unpack_count_until(ids, n, o->before); i + 1 < end; i++) {
        struct backup_id older = ids[i];
        ids[i] = ids[--end];
        ids[end] = older;
    }
    if (o->has_cluster) {
        backup_records_put_doubtful_last(r, ids, n);
    }
}

bool unpack_backup(struct run *r, const struct unpack_options *o, struct unpacked *u)
{
    struct archive *archive = nullptr;
    struct backup_id *ids = nullptr;
    struct errmsg em;
    LOCAL_BUF(reasons, RUN_TEXT_MAX);
    if (!run_ok(r)) {
        return false;
    }
    if (downloader_open(o->access, o->cluster, &archive, &em)) {
        return run_fail(r, ERROR_archive_error, "%s", em.text);
    }
    u->lease = mem_new(sizeof *u->lease);
    u->lease->user = r;
    run_begin(&u->lease->cluster, r->node, &(struct run_options){.json = false});
    r->tick = unpack_tick;
    r->tick_arg = u;
    size_t n = unpack_list(r, archive, o->id, o->has_cluster, &ids);
    struct causes causes = {.n = 0};
    unpack_sort(r, o, ids, n);
    for (size_t i = 0; i < n && run_check_interrupt(r); i++) {
        const char *id = ids[i].text;
        struct attempt attempt = run_attempt(r);
        bool try_next = unpack_try(r, o, archive, id, u);
        progress_clear();
        if (u->is_damaged) {
            report_warn("backup %s is damaged: %s", id, r->failure.text);
        }
        if (u->is_damaged && o->has_cluster && !r->options.dry_run) {
            backup_records_verified(&u->lease->cluster, id, !u->has_bad_object, r->failure.text);
        }
        if (!try_next || n == 1) {
            break;
        }
        if (i < REASONS_SHOWN) {
            buf_printf(&reasons, "\n  %s: %.1500s", id, r->failure.text);
        }
        failure_add_causes(&r->failure, &causes);
        run_recover(r, attempt, nullptr);
        unpack_discard(u);
        if (!r->options.dry_run) {
            scratch_empty_directory(o->data->path, o->server.owner);
        }
        if (i + 1 == n) {
            run_fail_because(r, ERROR_no_usable_backup, causes,
                             "none of the %zu backups can be used:%s", n, buf_cstr(&reasons));
        }
    }
    mem_free(ids);
    archive_close(archive);
    return run_ok(r);
}
