/* cmd_archive.c: `holdfast archive list`, `verify` and `fetch`. They need no node. The work is in
 * tools/backup/archive/survey.h; this file prints its result. */
#include "tools/cli/cli.h"

#include "protocol/base/mem.h"
#include "protocol/base/units.h"
#include "tools/backup/archive/description.h"
#include "tools/backup/archive/survey.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

/* bytes: in the table; in JSON */
constexpr int GTIDS_SHOWN = 100;
constexpr int GTIDS_MAX = 64 << 20;

static struct survey survey_of(const struct cli *cli)
{
    const char *cluster = cli->options.archive.cluster;
    struct survey s = {cli->options.archive.access, cluster, .chosen = cli->words + 1,
                       .n_chosen = cli->nwords - 1};
    s.access.url = cli->words[0];
    return s;
}

static int archive_failed(int rv, const struct errmsg *em)
{
    return report_error(rv == E_INVALID ? ERROR_usage : ERROR_archive_error, "%s", em->text);
}

static void put_name(struct buf *b, const struct archive_name *name, const char *after)
{
    buf_printf(b, "%" PRIu64, name->era);
    out_text(b, "/", name->file, after);
}

static const char *state_of(const struct surveyed_file *file)
{
    return !file->file.name.era ? "unreadable" : file->file.is_closed ? "closed" : "open";
}

static void json_time(struct json *j, const char *key, uint32_t time)
{
    struct time_text text = description_time(time);
    json_str(j, key, time ? text.text : nullptr);
}

static void json_gtids(struct json *j, const char *key, const struct gtid_set *set)
{
    LOCAL_BUF(text, GTIDS_MAX);
    LOCAL_GTIDS(gtids) = description_without_marks(set, FLAVOUR_MYSQL);
    gtid_set_print(gtids, &text);
    json_str(j, key, buf_cstr(&text));
}

/* ---- what all three print ---- */

static struct json begin_document(struct cli *cli, const struct survey *s, int outcome)
{
    struct json j = json_begin(&cli->out, '{');
    cli_put_outcome(cli, &j, outcome);
    json_str(&j, "cluster", archive_cluster(s->archive));
    return j;
}

static void end_document(struct json *j, const struct survey *s)
{
    static const char *const kinds[] = {[DAMAGE_MISSING] = "missing",
                                        [DAMAGE_CORRUPT] = "corrupt",
                                        [DAMAGE_REFUSED] = "refused",
                                        [DAMAGE_GAP] = "gap"};
    json_open(j, "damages", '[');
    for (size_t i = 0; i < s->n; i++) {
        for (const struct damage *damage = s->files[i].damages; damage; damage = damage->next) {
            json_open(j, nullptr, '{');
            json_u64(j, "era", s->files[i].name.era);
            json_str(j, "file", s->files[i].name.file);
            json_str(j, "kind", kinds[damage->kind]);
            json_str(j, "object", damage->key);
            json_str(j, "text", damage->text);
            json_close(j, '}');
        }
    }
    json_close(j, ']');
    json_end(j, '}');
}

static void put_damages(struct buf *b, const struct surveyed_file *file)
{
    for (const struct damage *damage = file->damages; damage; damage = damage->next) {
        buf_str(b, damage->kind == DAMAGE_GAP ? "GAP before " : "ERROR in ");
        put_name(b, &file->name, ": ");
        out_text(b, "", damage->text, "\n");
    }
}

/* ---- list ---- */

/* Files that follow each other without a gap. */
struct unbroken_range {
    const struct surveyed_file *first, *last;
    uint32_t first_time, last_time;
};

[[nodiscard]] static bool next_range(const struct survey *s, size_t *at,
                                     struct unbroken_range *range)
{
    *range = (struct unbroken_range){};
    for (; *at < s->n && !(range->first && s->files[*at].begins_range); ++*at) {
        const struct surveyed_file *file = &s->files[*at];
        if (file->file.name.era) {
            range->first = range->first ? range->first : file;
            range->last = file;
            range->first_time = range->first_time ? range->first_time : file->file.first_time;
            if (file->file.last_time > range->last_time &&
                file->file.last_time < time(nullptr) + ARCHIVE_FUTURE_S) {
                range->last_time = file->file.last_time;
            }
        }
    }
    return range->first != nullptr;
}

static void json_list(struct json *j, const struct survey *s)
{
    json_open(j, "files", '[');
    for (size_t i = 0; i < s->n; i++) {
        const struct archive_file *file = &s->files[i].file;
        json_open(j, nullptr, '{');
        json_u64(j, "era", s->files[i].name.era);
        json_str(j, "file", s->files[i].name.file);
        json_str(j, "state", state_of(&s->files[i]));
        json_u64(j, "size", file->size);
        json_time(j, "first_time", file->first_time);
        json_time(j, "last_time", file->last_time);
        json_gtids(j, "gtids_before", file->before);
        json_gtids(j, "gtids_after", file->after);
        json_close(j, '}');
    }
    json_close(j, ']');
    json_open(j, "ranges", '[');
    struct unbroken_range range;
    for (size_t at = 0; next_range(s, &at, &range);) {
        json_open(j, nullptr, '{');
        json_u64(j, "first_era", range.first->name.era);
        json_str(j, "first_file", range.first->name.file);
        json_u64(j, "last_era", range.last->name.era);
        json_str(j, "last_file", range.last->name.file);
        json_time(j, "first_time", range.first_time);
        json_time(j, "last_time", range.last_time);
        json_gtids(j, "gtids_before", range.first->file.before);
        json_gtids(j, "gtids_after", range.last->file.after);
        json_close(j, '}');
    }
    json_close(j, ']');
}

static void put_own_gtids(struct buf *b, const struct archive_file *file)
{
    size_t start = b->len;
    LOCAL_GTIDS(after) = description_without_marks(file->after, FLAVOUR_MYSQL);
    LOCAL_GTIDS(before) = description_without_marks(file->before, gtid_set_flavour(after));
    if (gtid_set_flavour(before) == gtid_set_flavour(after)) {
        LOCAL_GTIDS(own) = gtid_lacking(after, before, nullptr);
        gtid_lacking_print(own, before, GTIDS_SHOWN, b);
    }
    buf_str(b, b->len == start ? "-\n" : "\n");
}

static void put_list(struct buf *b, const struct survey *s)
{
    int width = 4;
    for (size_t i = 0; i < s->n; i++) {
        LOCAL_BUF(name, CLI_STATEMENT_MAX);
        put_name(&name, &s->files[i].name, "");
        width = (int)name.len > width ? (int)name.len : width;
    }
    buf_printf(b, "%-*s  %-6s  %10s  %-20s  %-20s  GTIDS\n", width, "FILE", "STATE", "SIZE",
               "FIRST", "LAST");
    for (size_t i = 0; i < s->n; i++) {
        const struct archive_file *file = &s->files[i].file;
        LOCAL_BUF(name, CLI_STATEMENT_MAX);
        put_name(&name, &s->files[i].name, "");
        put_damages(b, &s->files[i]);
        if (file->name.era) {
            struct time_text first = description_time(file->first_time);
            struct time_text last = description_time(file->last_time);
            buf_printf(b, "%-*s  %-6s  %10" PRIu64 "  %-20s  %-20s  ", width, buf_cstr(&name),
                       state_of(&s->files[i]), file->size, file->first_time ? first.text : "-",
                       file->last_time ? last.text : "-");
            put_own_gtids(b, file);
        }
    }
    buf_str(b, "\n");
    struct unbroken_range range;
    for (size_t at = 0; next_range(s, &at, &range);) {
        if (range.last_time) {
            buf_printf(b, "recoverable: %s to %s (", description_time(range.first_time).text,
                       description_time(range.last_time).text);
        } else {
            buf_str(b, "no transactions (");
        }
        put_name(b, &range.first->name, " to ");
        put_name(b, &range.last->name, ")\n");
    }
}

[[nodiscard]] int cmd_archive_list(struct cli *cli)
{
    struct errmsg em;
    LOCAL_SURVEY(s) = survey_of(cli);
    int rv = survey_list(&s, &em);
    if (rv) {
        return archive_failed(rv, &em);
    }
    bool ok = true;
    for (size_t i = 0; i < s.n; i++) {
        ok = ok && s.files[i].file.name.era;
    }
    rv = ok ? OUTCOME_OK
            : report_error(ERROR_archive_damaged,
                           "some files are unreadable; run holdfast archive verify");
    if (cli->json) {
        struct json j = begin_document(cli, &s, rv);
        json_list(&j, &s);
        end_document(&j, &s);
    } else {
        put_list(&cli->out, &s);
    }
    return rv;
}

/* ---- verify ---- */

[[nodiscard]] int cmd_archive_verify(struct cli *cli)
{
    struct errmsg em;
    LOCAL_SURVEY(s) = survey_of(cli);
    int rv = survey_verify(&s, &em);
    if (rv) {
        return archive_failed(rv, &em);
    }
    size_t damages = survey_count_damages(&s);
    rv = damages ? report_error(ERROR_archive_damaged, "the archive is damaged, or has a gap")
                 : OUTCOME_OK;
    uint64_t bytes = 0;
    for (size_t i = 0; i < s.n; i++) {
        bytes += s.files[i].file.size;
    }
    if (cli->json) {
        struct json j = begin_document(cli, &s, rv);
        json_u64(&j, "files", s.n);
        json_u64(&j, "size", bytes);
        end_document(&j, &s);
    } else {
        for (size_t i = 0; i < s.n; i++) {
            put_damages(&cli->out, &s.files[i]);
        }
        buf_printf(&cli->out, "%zu file%s with %s checked, up to ", s.n, s.n == 1 ? "" : "s",
                   units_size_text(bytes).text);
        put_name(&cli->out, &s.files[s.n - 1].name, damages ? ": " : ": no damage\n");
        if (damages) {
            buf_printf(&cli->out, "%zu error%s\n", damages, damages == 1 ? "" : "s");
        }
    }
    return rv;
}

/* ---- fetch ---- */

static void json_fetched(struct json *j, const struct survey *s, const char *directory)
{
    json_open(j, "files", '[');
    for (size_t i = 0; i < s->n; i++) {
        const struct surveyed_file *file = &s->files[i];
        LOCAL_STR(path) = mem_printf("%s/%" PRIu64 "/%s", directory, file->name.era,
                                     file->name.file);
        if (file->fetched) {
            json_open(j, nullptr, '{');
            json_u64(j, "era", file->name.era);
            json_str(j, "file", file->name.file);
            json_str(j, "state", state_of(file));
            json_u64(j, "size", file->file.size);
            json_str(j, "path", path);
            json_bool(j, "was_there", file->fetched == FETCHED_BEFORE);
            json_close(j, '}');
        }
    }
    json_close(j, ']');
}

static void put_fetched(struct buf *b, const struct surveyed_file *file, const char *directory)
{
    put_damages(b, file);
    if (file->fetched) {
        out_text(b, "", directory, "/");
        put_name(b, &file->name, "");
        buf_printf(b, "  %s%s%s\n", units_size_text(file->file.size).text,
                   file->file.is_closed ? "" : ", still open",
                   file->fetched == FETCHED_BEFORE ? ", was there already" : "");
    }
}

[[nodiscard]] int cmd_archive_fetch(struct cli *cli)
{
    struct errmsg em;
    const char *directory = cli->options.archive.to;
    if (!directory || !directory[0]) {
        return report_usage("archive fetch: --to DIR is missing");
    }
    LOCAL_SURVEY(s) = survey_of(cli);
    int rv = survey_fetch(&s, directory, &em);
    if (rv) {
        return archive_failed(rv, &em);
    }
    rv = survey_count_damages(&s)
             ? report_error(ERROR_archive_damaged, "the files in %s are not the whole binlog",
                            directory)
             : OUTCOME_OK;
    if (cli->json) {
        struct json j = begin_document(cli, &s, rv);
        json_fetched(&j, &s, directory);
        end_document(&j, &s);
    }
    for (size_t i = 0; !cli->json && i < s.n; i++) {
        put_fetched(&cli->out, &s.files[i], directory);
    }
    return rv;
}
