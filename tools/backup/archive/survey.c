/* survey.c: lists the files of an archive, has each of them examined, and checks that each
 * continues the one before it. See survey.h. */
#include "tools/backup/archive/survey_impl.h"

#include "protocol/base/mem.h"
#include "tools/backup/archive/description.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int ROUNDS_MAX = 5;
constexpr int LIST_THREADS = 16; /* a description is small, so the round trips take the time */
constexpr int GTIDS_SHOWN = 300; /* bytes in a message */

/* ---- damage ---- */

void survey_add_damage(struct surveyed_file *file, enum damage_kind kind, char *key,
                       const char *fmt, ...)
{
    LOCAL_BUF(text, 4 * ERRMSG_MAX);
    BUF_FORMAT(&text, fmt);
    struct damage **end = &file->damages;
    while (*end) {
        end = &(*end)->next;
    }
    *end = MEM_NEW(struct damage, .kind = kind, .key = key, .text = mem_str(buf_cstr(&text)));
}

int survey_note_result(struct archive *a, struct surveyed_file *file,
                       const struct layout_object *object, int rv, const struct errmsg *em)
{
    if (!archive_is_bad_object(rv)) {
        return rv;
    }
    enum damage_kind kind = rv == E_NOTFOUND  ? DAMAGE_MISSING
                            : rv == E_CORRUPT ? DAMAGE_CORRUPT
                                              : DAMAGE_REFUSED;
    char *key = object ? layout_key(a->cluster, object) : nullptr;
    /* The last piece is read twice: for the description, and then among all pieces. */
    struct damage *first = file->damages;
    if (first && !first->key && strcmp(first->text, em->text) == 0) {
        first->key = key;
    } else {
        survey_add_damage(file, kind, key, "%s", em->text);
    }
    return 0;
}

size_t survey_count_damages(const struct survey *s)
{
    size_t n = 0;
    for (size_t i = 0; i < s->n; i++) {
        for (const struct damage *damage = s->files[i].damages; damage; damage = damage->next) {
            n++;
        }
    }
    return n;
}

static void survey_forget_file(struct surveyed_file *file)
{
    for (struct damage *damage; (damage = file->damages);) {
        file->damages = damage->next;
        mem_free(damage->key);
        mem_free(damage->text);
        mem_free(damage);
    }
    archive_file_free(&file->file);
    *file = (struct surveyed_file){.name = file->name};
}

void survey_free(struct survey *s)
{
    for (size_t i = 0; i < s->n; i++) {
        survey_forget_file(&s->files[i]);
    }
    mem_free(s->files);
    archive_close(s->archive);
    *s = (struct survey){};
}

/* ---- one file ---- */

int survey_describe(const void *, struct archive *a, struct surveyed_file *file, struct errmsg *em)
{
    struct layout_object description = {.kind = LAYOUT_DESCRIPTION, .name = file->name};
    int rv = archive_get_closed(a, &file->name, &file->file, em);
    if (rv != E_NOTFOUND) {
        return survey_note_result(a, file, &description, rv, em);
    }
    rv = archive_describe(a, &file->name, &file->file, em);
    if (rv != E_NOTFOUND) {
        return survey_note_result(a, file, nullptr, rv, em);
    }
    LOCAL_OBJECTS(pieces);
    rv = archive_list_objects(a, LAYOUT_PIECE, &file->name, &pieces, em);
    file->is_gone = !pieces.n;
    if (pieces.n) {
        survey_add_damage(file, DAMAGE_MISSING, nullptr,
                          "bytes before its first piece are missing");
    }
    return rv;
}

/* ---- the chain ---- */

/* Appends the GTIDs that only one of the two states has, if there are any. */
static void survey_print_difference(const struct gtid_set *end, const struct gtid_set *start,
                                    struct buf *out)
{
    if (!end && !start) {
        return;
    }
    LOCAL_GTIDS(before) = description_without_marks(end, gtid_set_flavour(end ? end : start));
    LOCAL_GTIDS(after) = description_without_marks(start, gtid_set_flavour(before));
    if (gtid_set_flavour(before) != gtid_set_flavour(after)) {
        buf_str(out, "they are of another flavour");
        return;
    }
    bool lacks = !gtid_set_subset(after, before);
    if (lacks || !gtid_set_subset(before, after)) {
        LOCAL_GTIDS(only) = gtid_lacking(lacks ? after : before, lacks ? before : after, nullptr);
        buf_str(out, lacks ? "the archive is missing " : "this file begins without ");
        gtid_lacking_print(only, lacks ? before : after, GTIDS_SHOWN, out);
    }
}

/* The index is written just before the description, and expires before it. So an index alone, with
 * a later file after it, means that the description was lost. */
[[nodiscard]] static int survey_find_lost_description(struct survey *s, struct surveyed_file *file,
                                                      struct errmsg *em)
{
    struct layout_object object = {.kind = LAYOUT_DESCRIPTION, .name = file->file.previous};
    int rv = archive_get_object(s->archive, &object, nullptr, nullptr, em);
    if (rv != E_NOTFOUND) {
        return rv == E_CORRUPT ? 0 : rv;
    }
    LOCAL_OBJECTS(parts);
    rv = archive_list_objects(s->archive, LAYOUT_SEGMENT, &object.name, &parts, em);
    if (parts.n && parts.items[0].kind == LAYOUT_INDEX) {
        survey_add_damage(file, DAMAGE_MISSING, layout_key(s->archive->cluster, &object),
                          "the description of the file before it, %" PRIu64 "/%s, is missing",
                          object.name.era, object.name.file);
    }
    return rv;
}

/* `before` is the file before it in the archive, or NULL. */
[[nodiscard]] static int survey_check_link(struct survey *s, const struct surveyed_file *before,
                                           struct surveyed_file *file, struct errmsg *em)
{
    const struct archive_name *previous = &file->file.previous;
    bool is_next = before && layout_compare_names(previous, &before->name) == 0;
    file->begins_range = true;
    if (!previous->era || (is_next && !before->file.name.era)) {
        return 0; /* a new history begins, or the damage is known already */
    }
    LOCAL_BUF(gtids, 2 * GTIDS_SHOWN);
    if (before && before->file.name.era) {
        survey_print_difference(before->file.after, file->file.before, &gtids);
    }
    if (is_next && before->file.is_closed) {
        file->begins_range = gtids.len > 0;
        if (gtids.len) {
            survey_add_damage(file, DAMAGE_GAP, nullptr,
                              "its GTIDs do not continue those of the file before it: %s",
                              buf_cstr(&gtids));
        }
        return 0;
    }
    if (before) {
        survey_add_damage(file, DAMAGE_GAP, nullptr,
                          "the file before it, %" PRIu64 "/%s, is %s%s%s", previous->era,
                          previous->file, is_next ? "incomplete" : "missing", gtids.len ? "; " : "",
                          buf_cstr(&gtids));
    }
    return survey_find_lost_description(s, file, em);
}

/* ---- the rounds ---- */

static bool survey_is_named(const char *word, const struct archive_name *name)
{
    LOCAL_STR(full) = mem_printf("%" PRIu64 "/%s", name->era, name->file);
    return strcmp(word, name->file) == 0 || strcmp(word, full) == 0;
}

/* Keeps the chosen names. */
[[nodiscard]] static int survey_choose(const struct survey *s, struct archive_name *names,
                                       size_t *n, struct errmsg *em)
{
    bool *is_chosen = mem_array(*n + 1, sizeof *is_chosen);
    int rv = 0;
    for (size_t k = 0; !rv && k < s->n_chosen; k++) {
        size_t found = 0;
        for (size_t i = 0; i < *n; i++) {
            if (survey_is_named(s->chosen[k], &names[i])) {
                is_chosen[i] = true;
                found++;
            }
        }
        if (found != 1) {
            rv = err_set(em, E_NOTFOUND,
                         found ? "several eras have a file %s; name it as ERA/FILE"
                               : "the archive has no file %s; see holdfast archive list",
                         s->chosen[k]);
        }
    }
    size_t kept = 0;
    for (size_t i = 0; i < *n; i++) {
        names[kept] = names[i];
        kept += is_chosen[i];
    }
    *n = kept;
    mem_free(is_chosen);
    return rv;
}

static int survey_compare_files(const void *a, const void *b)
{
    return layout_compare_names(&((const struct surveyed_file *)a)->name,
                                &((const struct surveyed_file *)b)->name);
}

/* Replaces the files by those of a new listing. The results for sound files stay. */
[[nodiscard]] static int survey_list_again(struct survey *s, struct errmsg *em)
{
    struct archive_name *names;
    size_t n;
    int rv = archive_list_names(s->archive, &names, &n, em);
    if (!rv && s->n_chosen) {
        rv = survey_choose(s, names, &n, em);
    }
    struct survey old = {.files = s->files, .n = s->n};
    if (old.n) {
        qsort(old.files, old.n, sizeof *old.files, survey_compare_files);
    }
    s->files = mem_array(n + 1, sizeof *s->files);
    s->n = 0;
    for (size_t i = 0; i < n; i++) {
        struct surveyed_file *file = &s->files[s->n++];
        file->name = names[i];
        struct surveyed_file *known =
            old.n ? bsearch(file, old.files, old.n, sizeof *file, survey_compare_files) : nullptr;
        if (known && !known->damages && known->file.is_closed) {
            *file = *known;
            known->file = (struct archive_file){};
        }
    }
    survey_free(&old);
    mem_free(names);
    return rv;
}

/* Drops the files that have expired since the listing, and pieces that an expired file has left. */
static void survey_drop_leftovers(struct survey *s)
{
    size_t kept = 0;
    for (size_t i = 0; i < s->n; i++) {
        struct surveyed_file *file = &s->files[i];
        bool is_leftover = !kept && i + 1 < s->n && !file->file.name.era && file->damages &&
                           file->damages->kind == DAMAGE_MISSING;
        if (file->is_gone || is_leftover) {
            survey_forget_file(file);
        } else {
            s->files[kept++] = *file;
        }
    }
    s->n = kept;
}

/* If every file is refused, then the key is wrong, and not the archive. */
[[nodiscard]] static int survey_check_access(const struct survey *s, struct errmsg *em)
{
    const struct damage *refusal = nullptr;
    for (size_t i = 0; i < s->n; i++) {
        const struct surveyed_file *file = &s->files[i];
        if (file->file.name.era) {
            return 0;
        }
        refusal = !refusal && file->damages->kind == DAMAGE_REFUSED ? file->damages : refusal;
    }
    return refusal ? err_set(em, E_DENIED, "%s", refusal->text) : 0;
}

[[nodiscard]] static int survey_round(struct survey *s, const struct survey_work *examine,
                                      struct errmsg *em)
{
    int rv = survey_list_again(s, em);
    rv = rv ? rv : survey_for_each(s, examine, em);
    if (rv) {
        return rv;
    }
    survey_drop_leftovers(s);
    rv = survey_check_access(s, em);
    for (size_t i = 0; !rv && !s->n_chosen && i < s->n; i++) {
        rv = survey_check_link(s, i ? &s->files[i - 1] : nullptr, &s->files[i], em);
    }
    return rv;
}

int survey_run(struct survey *s, const struct survey_work *examine, struct errmsg *em)
{
    int rv = archive_open(&s->access, s->cluster, &s->archive, em);
    size_t before = SIZE_MAX;
    for (int round = 0; !rv && round < ROUNDS_MAX; round++) {
        rv = survey_round(s, examine, em);
        size_t found = survey_count_damages(s);
        if (!found || found == before) {
            break;
        }
        before = found;
    }
    if (!rv && !s->n) {
        return err_set(em, E_NOTFOUND, "%s/%s has no binlog files", remote_url(s->archive->remote),
                       s->archive->cluster);
    }
    return rv;
}

int survey_list(struct survey *s, struct errmsg *em)
{
    return survey_run(s, &(struct survey_work){"listed", LIST_THREADS, survey_describe, nullptr},
                      em);
}
