/* push_files.c: uploads the binlog files, and records the progress in the order of the log.
 *
 * Happy path: the node describes the next files. Each is scanned, and its new segments are queued
 * (push_queue.c), followed by the index if the file is closed. The results are taken in that order,
 * so the progress never passes a missing object. After its index, a file gets its description and
 * loses its pieces. The newest file gets a piece if one is due. The progress is recorded about once
 * a second, so small files do not wait for the cluster.
 *
 * Failure modes: a damaged local file is an error like any other, so another member uploads it.
 * After `holdfast recover` the archive may have more than the cluster. Then the cluster either gets
 * the same bytes from the source again, or this ends with E_CONTRADICTION. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/quote.h"

#include <inttypes.h>
#include <stdio.h>

/* clang-format off */
#define MSG_NO_PROGRESS \
    "the upload makes no progress: the node asks for %" PRIu64 "/%s again, although the archive has it"
/* clang-format on */

#define LOCAL_DESCRIPTION(name) \
    __attribute__((cleanup(archive_file_free))) struct archive_file name = {.size = 0}

/* How far the archive has come since that was last recorded. */
struct progress {
    struct archive_name name; /* era 0: no further */
    uint64_t offset;
    uint32_t time;
    double recorded_at;
};

[[nodiscard]] static int record_progress(struct push *p, struct progress *g)
{
    /* Progress lets the nodes purge files. So look first whether the place still has its oldest
     * object: somebody may have emptied it, or a lifecycle rule may be at work. */
    bool has_closed = g->name.era && !archive_same_name(&g->name, &p->orders.next);
    int rv = has_closed ? place_check(p) : 0;
    if (!rv && g->name.era) {
        rv = push_record(p, "STORED", &g->name, g->offset, g->time);
    }
    if (g->name.era && !rv) {
        p->failures = 0;
        p->searched.era = 0;
    }
    g->name.era = 0;
    g->recorded_at = clock_seconds();
    return rv;
}

[[nodiscard]] static int advance(struct push *p, struct progress *g,
                                 const struct archive_name *name, uint64_t offset)
{
    g->name = *name;
    g->offset = offset;
    int rv = clock_seconds() - g->recorded_at >= 1 ? record_progress(p, g) : 0;
    return rv || push_goes_on(p) ? rv : err_set(&p->em, E_CANCELED, "canceled");
}

static void read_gtids(struct row_cursor *in, enum answer_column column, struct gtid_set **set)
{
    size_t n = 0;
    const char *bytes = result_value(in->rows, in->row,
                                     (size_t)result_column(in->rows, column_name(column)), &n);
    if (!bytes) {
        return;
    }
    struct cur c = cur_of(bytes, n);
    enum flavour flavour = cur_u8(&c) == FLAVOUR_MYSQL ? FLAVOUR_MYSQL : FLAVOUR_MARIADB;
    *set = gtid_set_new(flavour);
    if (gtid_set_decode(*set, &c, nullptr) || !cur_done(&c)) {
        in->bad = column_name(column);
    }
}

static void read_description(struct row_cursor *in, struct archive_file *file)
{
    file->name = row_file(in, ARCHIVE_FILE_Era, ARCHIVE_FILE_File);
    file->previous = row_file(in, ARCHIVE_FILE_Previous_era, ARCHIVE_FILE_Previous_file);
    file->is_closed = row_is_yes(in, ARCHIVE_FILE_Closed);
    file->size = row_number(in, ARCHIVE_FILE_Size);
    file->sum = file->is_closed ? (uint32_t)row_number(in, ARCHIVE_FILE_Sum) : 0;
    file->flavour = row_byte(in, ARCHIVE_FILE_Flavour);
    file->server_id = (uint32_t)row_number(in, ARCHIVE_FILE_Server_id);
    snprintf(file->server_uuid, sizeof file->server_uuid, "%s",
             row_text(in, ARCHIVE_FILE_Server_uuid));
    read_gtids(in, ARCHIVE_FILE_Before, &file->before);
    read_gtids(in, ARCHIVE_FILE_After, &file->after);
}

void files_forget(struct push *p)
{
    local_file_close(p->file);
    p->file = nullptr;
    p->name.era = 0;
}

/* E_NOTFOUND: the archive has no closed file of that name. 0: it has the same file. */
[[nodiscard]] static int compare_with_closed(struct push *p, const struct archive_file *file)
{
    LOCAL_DESCRIPTION(there);
    int rv = archive_get_closed(p->archive, &file->name, &there, &p->em);
    if (rv || (file->is_closed && file->size == there.size && file->sum == there.sum)) {
        return rv;
    }
    bool may_become_equal = !file->is_closed && file->size <= there.size;
    return err_set(&p->em, may_become_equal ? E_BUSY : E_CONTRADICTION,
                   "the archive has %s file %" PRIu64 "/%s: %" PRIu64 " bytes there, %" PRIu64
                   " bytes here",
                   may_become_equal ? "more of the" : "another", file->name.era, file->name.file,
                   there.size, file->size);
}

/* A recovered cluster may begin an era where the archive goes on with another file. */
[[nodiscard]] static int check_era_begins(struct push *p, const struct archive_file *file)
{
    struct archive_name *names = nullptr;
    size_t n = 0;
    if (!file->previous.era || file->previous.era == file->name.era) {
        return 0;
    }
    int rv = archive_list_names(p->archive, &names, &n, &p->em);
    for (size_t i = 1; !rv && i < n; i++) {
        if (archive_same_name(&names[i - 1], &file->previous) &&
            !archive_same_name(&names[i], &file->name)) {
            rv = err_set(&p->em, E_CONTRADICTION,
                         "the archive continues with %" PRIu64 "/%s, but the cluster with %" PRIu64
                         "/%s",
                         names[i].era, names[i].file, file->name.era, file->name.file);
        }
    }
    mem_free(names);
    return rv;
}

/* Lets the node look at the file itself, so that it has the problem damaged_file. */
static void tell_of_damage(struct push *p)
{
    LOCAL_RESULT(rows);
    LOCAL_BUF(sql, 2048);
    buf_printf(&sql, "CHECK BINARY LOGS ERA %" PRIu64, p->name.era);
    sql_literal(&sql, " FROM ", p->name.file);
    sql_literal(&sql, " TO ", p->name.file);
    (void)node_try(p->node, buf_cstr(&sql), &rows);
}

[[nodiscard]] static int scan_file(struct push *p, struct archive_file *file, uint32_t sum,
                                   uint64_t stored)
{
    bool is_new = !archive_same_name(&p->name, &file->name);
    int rv = 0;
    if (is_new) {
        files_forget(p);
        p->name = file->name;
        p->segments_end = segment_before(stored);
        rv = local_file_open(p->data_dir, &file->name, &p->file, &p->em);
    }
    rv = rv ? rv : local_file_scan(p->file, file, sum, push_goes_on, p, &p->em);
    if (rv == E_CORRUPT) {
        tell_of_damage(p);
    }
    if (!rv && is_new && p->may_be_ahead) {
        rv = compare_with_closed(p, file);
        p->may_be_ahead = rv != E_NOTFOUND;
        rv = rv == E_NOTFOUND ? check_era_begins(p, file) : rv;
    }
    p->first_time = file->first_time;
    return rv || !is_new ? rv : pieces_adopt(p, file);
}

static void note_time(struct progress *g, const struct archive_file *file)
{
    if (file->last_time > g->time && file->last_time < time(nullptr) + ARCHIVE_FUTURE_S) {
        g->time = file->last_time;
    }
}

/* `rv` is the result of writing the file's index. */
[[nodiscard]] static int put_description(struct push *p, const struct archive_file *file, int rv)
{
    rv = rv ? rv : archive_put_closed(p->archive, file, &p->em);
    if (rv == E_CONTRADICTION) {
        /* The same file may be described with another predecessor: that one has expired since. */
        struct errmsg why = p->em;
        rv = compare_with_closed(p, file);
        rv = rv == E_NOTFOUND ? err_set(&p->em, E_CONTRADICTION, "%s", why.text) : rv;
    }
    return rv ? rv : pieces_delete_all(p, &file->name);
}

/* After an error the queue is empty, so that no later object can count as progress. */
[[nodiscard]] static int finish_oldest(struct push *p, struct progress *g)
{
    struct upload u;
    int rv = queue_take(p, &u);
    if (u.closed.name.era) {
        rv = put_description(p, &u.closed, rv);
    }
    if (!rv && u.reached.era) {
        note_time(g, &u.closed);
        rv = advance(p, g, &u.reached, u.reached_offset);
    }
    archive_file_free(&u.closed);
    if (rv) {
        queue_cancel(p);
    }
    return rv;
}

[[nodiscard]] static int finish_all(struct push *p, struct progress *g)
{
    int rv = 0;
    while (p->queue.n) {
        rv = finish_oldest(p, g);
    }
    return rv;
}

[[nodiscard]] static int make_room(struct push *p, struct progress *g)
{
    int rv = 0;
    while (queue_is_full(p)) {
        rv = finish_oldest(p, g);
    }
    return rv;
}

[[nodiscard]] static int queue_segments(struct push *p, uint64_t end, struct progress *g)
{
    int rv = 0;
    while (!rv && p->segments_end < end) {
        struct upload u = {.name = p->name, .from = p->segments_end};
        struct span bytes = {nullptr, 0};
        rv = make_room(p, g);
        rv = rv ? rv : local_file_segment(p->file, u.from, &bytes, &p->em);
        p->segments_end += bytes.len;
        if (p->segments_end < end) {
            u.reached = p->name;
            u.reached_offset = p->segments_end;
        }
        rv = rv ? rv : queue_add(p, &u, bytes);
    }
    return rv;
}

/* Takes over the description. */
[[nodiscard]] static int queue_index(struct push *p, struct archive_file *file,
                                     struct archive_name next, struct progress *g)
{
    struct span index;
    int rv = make_room(p, g);
    rv = rv ? rv : local_file_index(p->file, &index, &p->em);
    if (!rv) {
        rv = queue_add(p, &(struct upload){.name = file->name, .closed = *file, .reached = next},
                       index);
        file->before = file->after = nullptr;
    }
    files_forget(p);
    return rv;
}

[[nodiscard]] static int upload_file(struct push *p, struct row_cursor *in, struct progress *g)
{
    LOCAL_DESCRIPTION(file);
    uint32_t sum = (uint32_t)row_number(in, ARCHIVE_FILE_Sum);
    uint64_t stored = row_number(in, ARCHIVE_FILE_Stored);
    read_description(in, &file);
    if (in->bad) {
        return err_set(&p->em, E_MALFORMED, "the node reported an invalid %s", in->bad);
    }
    /* The turns are a second apart, so a piece that is almost due does not wait for the next. */
    double now = clock_seconds();
    bool is_due = !p->piece_at || now - p->piece_at > (double)p->orders.interval - 0.5;
    uint64_t end = file.is_closed ? file.size : segment_before(file.size);
    bool is_open_here = archive_same_name(&p->name, &file.name);
    if (!file.is_closed && (file.size <= stored || file.size <= 4 ||
                            (!is_due && end <= (is_open_here ? p->segments_end : 0)))) {
        return 0;
    }
    int rv = scan_file(p, &file, sum, stored);
    rv = rv ? rv : queue_segments(p, end, g);
    if (rv || (!file.is_closed && !is_due)) {
        return rv;
    }
    if (file.is_closed) {
        struct row_cursor after = {.rows = in->rows, .row = in->row + 1};
        return queue_index(p, &file, row_file(&after, ARCHIVE_FILE_Era, ARCHIVE_FILE_File), g);
    }
    rv = finish_all(p, g);
    rv = rv ? rv : pieces_extend(p, &file);
    if (rv) {
        return rv;
    }
    note_time(g, &file);
    p->piece_at = now;
    return advance(p, g, &file.name, file.size);
}

int files_upload(struct push *p, bool *more)
{
    LOCAL_RESULT(rows);
    struct progress g = {.recorded_at = clock_seconds()};
    int rv = push_list_files(p, "", nullptr, &rows);
    struct archive_name first = row_file(&(struct row_cursor){.rows = &rows}, ARCHIVE_FILE_Era,
                                         ARCHIVE_FILE_File);
    if (first.era && archive_same_name(&first, &p->repeated)) {
        rv = err_set(&p->em, E_PEER, MSG_NO_PROGRESS, first.era, first.file);
    }
    for (struct row_cursor in = {.rows = &rows}; !rv && in.row < rows.nrows; in.row++) {
        /* The progress names the next file, so a closed file in the last row has to wait. */
        *more = in.row + 1 == rows.nrows && row_is_yes(&in, ARCHIVE_FILE_Closed);
        rv = *more ? 0 : upload_file(p, &in, &g);
    }
    /* If a file cannot be read, those before it are still completed. */
    struct errmsg why = p->em;
    int finished = finish_all(p, &g);
    if (finished) {
        rv = finished;
        why = p->em;
    }
    int recorded = record_progress(p, &g);
    p->repeated = !rv && !recorded && *more ? first : (struct archive_name){.era = 0};
    return rv ? err_set(&p->em, rv, "%s", why.text) : recorded;
}

/* Skips files without a transaction. The newest file has no description, so it is scanned. */
int files_find_beginning(struct push *p)
{
    const struct archive_name untimed = p->orders.untimed;
    struct archive_name name = untimed;
    uint32_t time = 0;
    int rv = 0;
    for (bool goes_on = true; !rv && goes_on;) {
        LOCAL_RESULT(rows);
        rv = push_list_files(p, "", &name, &rows);
        goes_on = rows.nrows > 0;
        for (struct row_cursor in = {.rows = &rows}; !rv && goes_on && in.row < rows.nrows;
             in.row++) {
            LOCAL_DESCRIPTION(file);
            name = row_file(&in, ARCHIVE_FILE_Era, ARCHIVE_FILE_File);
            goes_on = !archive_same_name(&name, &p->orders.next) &&
                      row_is_yes(&in, ARCHIVE_FILE_Closed);
            if (goes_on) {
                rv = archive_get_closed(p->archive, &name, &file, &p->em);
                rv = rv == E_NOTFOUND || rv == E_CORRUPT ? 0 : rv;
            } else if (!archive_same_name(&name, &p->name) &&
                       row_number(&in, ARCHIVE_FILE_Stored) > 0) {
                read_description(&in, &file);
                rv = scan_file(p, &file, (uint32_t)row_number(&in, ARCHIVE_FILE_Sum),
                               row_number(&in, ARCHIVE_FILE_Stored));
            }
            time = archive_same_name(&name, &p->name) ? p->first_time : file.first_time;
            goes_on = goes_on && !time;
        }
    }
    if (!rv && !time) {
        p->searched = untimed;
    }
    return rv || !time ? rv : push_record(p, "BEGINS", &untimed, 0, time);
}
