/* create_watch.c: supervises a running backup.
 *
 * The backup tool holds its locks for as long as its output is not read. So the rate limit is
 * lifted while another session waits for such a lock, and the tool is killed if the wait
 * persists. */
#include "tools/backup/create/create_impl.h"

#include "protocol/base/units.h"
#include "tools/common/client/progress.h"

#include <errno.h>
#include <fcntl.h>

constexpr int SOURCE_LOCK_S = 3;
constexpr int REPLICA_LOCK_S = 10;

bool create_watch(struct creation *c)
{
    struct run *r = c->r;
    double limit =
        run_begin_wait(r, c->manifest.is_of_source ? SOURCE_LOCK_S : REPLICA_LOCK_S).timeout;
    if (!run_check_interrupt(r) || !backup_records_renew(r, c->manifest.id)) {
        return false;
    }
    bool is_locked = server_value(
        r, &c->server,
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE IN ('Waiting for backup lock', 'Waiting for global read lock', 'Waiting for commit lock') "
        "OR STATE LIKE 'Waiting for table%%' AND (INFO LIKE 'BACKUP %%' OR INFO LIKE 'FLUSH %%') LIMIT 1")
        [0];
    if (!c->server.conn) {
        run_explain(r, "The server has stopped, or a source change has cancelled the backup.");
    }
    c->locked_since = !is_locked ? 0 : c->locked_since > 0 ? c->locked_since : clock_seconds();
    if (is_locked && clock_seconds() - c->locked_since > limit) {
        run_fail(
            r, ERROR_blocks_clients,
            "the backup was cancelled, because sessions have waited for the backup lock for %.0f s. "
            "The usual causes are long DDL, large tables that are not InnoDB, and a slow archive; --wait DURATION allows more time",
            limit);
    }
    return run_ok(r);
}

/* A MySQL GTID set continues on the next line after each comma. */
static void create_collect_positions(struct program *program, struct buf *positions)
{
    for (const char *line; (line = program_read_line(program));) {
        bool continues = positions->len && positions->data[positions->len - 1] == ',';
        if (continues || strstr(line, " binlog position: ")) {
            buf_printf(positions, "%s%s", continues ? "" : "\n", line);
        }
    }
}

bool create_upload(struct creation *c, struct program_options options, struct buf *positions)
{
    struct run *r = c->r;
    int ends[2];
    if (!run_ok(r) || pipe2(ends, O_CLOEXEC)) {
        return run_fail(r, ERROR_system_error, "cannot create a pipe: %s", strerror(errno));
    }
    options.out = ends[1];
    LOCAL_TRANSFER(upload) = transfer_upload(r, &c->place.access, c->place.cluster, c->manifest.id,
                                             ends[0]);
    if (upload) {
        transfer_limit(upload, c->rate);
    }
    LOCAL_PROGRAM(program) = program_start(r, &options);
    /* The upload is awaited first, because its failure also makes the program fail. */
    while (run_ok(r) && !transfer_poll(r, upload, CREATE_POLL_MS) && create_watch(c)) {
        uint64_t bytes = transfer_bytes(upload), total = bytes > c->size ? bytes : c->size;
        transfer_limit(upload, c->locked_since > 0 ? 0 : c->rate);
        progress_show(bytes, total, "%s of about %s uploaded", units_size_text(bytes).text,
                      units_size_text(total).text);
    }
    while (create_watch(c) && !program_poll(r, program, CREATE_POLL_MS)) {
    }
    if (!run_ok(r)) {
        return false;
    }
    if (positions) {
        create_collect_positions(program, positions);
    }
    c->manifest.stream = transfer_result(upload);
    return c->manifest.stream.size ||
           run_fail(r, ERROR_program_failed, "the backup tool has written nothing");
}
