/* maintenance.c: the output that the commands of maintenance.h share. */
#include "tools/machine/maintenance.h"

#include "tools/client/progress.h"

#include <unistd.h>

enum { LINE_MAX_BYTES = 64 << 10 };

void maintenance_say(const struct maintenance *m, const char *fmt, ...)
{
    LOCAL_BUF(text, LINE_MAX_BYTES);
    LOCAL_BUF(line, 4 * LINE_MAX_BYTES);
    BUF_FORMAT(&text, fmt);
    out_text(&line, "", buf_cstr(&text), "\n");
    progress_clear();
    if (!m->json) {
        (void)out_write(STDOUT_FILENO, &line, NULL); /* the work goes on without a reader */
    }
}

void maintenance_tell(const struct maintenance *m, const char *name, const char *state,
                      const char *fmt, ...)
{
    LOCAL_BUF(text, LINE_MAX_BYTES);
    BUF_FORMAT(&text, fmt);
    maintenance_say(m, "%s: %s", name, buf_cstr(&text));
    if (m->json) {
        json_open(m->json, NULL, '{');
        json_str(m->json, "name", name);
        json_str(m->json, "state", state);
        json_str(m->json, "text", buf_cstr(&text));
        json_close(m->json, '}');
    }
}
