/* maintenance.c: what the commands of maintenance.h share: a lock, and their output. */
#include "tools/setup/maintenance.h"

#include "tools/common/client/progress.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

constexpr int LINE_MAX_BYTES = 64 << 10;

int maintenance_lock(const struct maintenance *m)
{
    const char *path = local_clusters_dir(m->dir);
    if (!m->dry_run && local_clusters_lock(path, false) < 0) {
        return report_error(
            errno == EWOULDBLOCK ? ERROR_already_running : ERROR_file_error, "cannot lock %s: %s",
            path,
            errno == EWOULDBLOCK
                ? "another holdfast command is changing this machine; wait for it to finish"
                : strerror(errno));
    }
    return OUTCOME_OK;
}

void maintenance_say(const struct maintenance *m, const char *fmt, ...)
{
    LOCAL_BUF(text, LINE_MAX_BYTES);
    LOCAL_BUF(line, 4 * LINE_MAX_BYTES);
    BUF_FORMAT(&text, fmt);
    out_text(&line, "", buf_cstr(&text), "\n");
    progress_clear();
    if (!m->json) {
        (void)out_print(STDOUT_FILENO, &line, nullptr); /* a closed pipe must not stop the work */
    }
}

void maintenance_tell(const struct maintenance *m, const char *name, const char *state,
                      const char *fmt, ...)
{
    LOCAL_BUF(text, LINE_MAX_BYTES);
    BUF_FORMAT(&text, fmt);
    maintenance_say(m, "%s: %s", name, buf_cstr(&text));
    if (m->json) {
        json_open(m->json, nullptr, '{');
        json_str(m->json, "name", name);
        json_str(m->json, "state", state);
        json_str(m->json, "text", buf_cstr(&text));
        json_close(m->json, '}');
    }
}
