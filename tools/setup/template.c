/* template.c: replaces the placeholders in a template, and makes the templates a part of the
 * program. */
#include "tools/setup/template.h"

#include "protocol/base/mem.h"

#include <string.h>

constexpr int VALUE_MAX = 1 << 20; /* bytes */

const char HAPROXY_TEMPLATE[] = {
#embed "haproxy.cfg.in" suffix(, 0)
};
const char PROMETHEUS_TEMPLATE[] = {
#embed "prometheus.yml.in" suffix(, 0)
};
const char PROMETHEUS_RULES[] = {
#embed "../../packaging/monitoring/holdfast.rules.yml" suffix(, 0)
};

void template_add(struct template_values *values, const char *name, const char *fmt, ...)
{
    LOCAL_BUF(text, VALUE_MAX);
    BUF_FORMAT(&text, fmt);
    values->all = mem_grow(values->all, values->n + 1, sizeof *values->all);
    values->all[values->n++] = (struct template_value){name, mem_str(buf_cstr(&text))};
}

void template_free(struct template_values *values)
{
    for (size_t i = 0; i < values->n; i++) {
        mem_free(values->all[i].text);
    }
    mem_free(values->all);
}

/* Returns the value number `turn` of the placeholder that begins at `at`, or NULL. Sets *has_more
 * if that placeholder has a later value. */
static const struct template_value *template_find(const struct template_values *values,
                                                  const char *at, size_t turn, bool *has_more)
{
    const struct template_value *found = nullptr;
    size_t seen = 0;
    for (const struct template_value *v = values->all; *at == '@' && v < values->all + values->n;
         v++) {
        if (!strncmp(at, v->name, strlen(v->name)) && seen++ <= turn) {
            found = v;
        }
    }
    *has_more = *has_more || seen > turn + 1;
    return found;
}

void template_fill(const struct template_values *values, const char *template, struct buf *out)
{
    for (const char *line = template, *end; (end = strchr(line, '\n')); line = end + 1) {
        bool has_more = true;
        for (size_t turn = 0; has_more; turn++) {
            has_more = false;
            for (const char *at = line; at <= end;) {
                const struct template_value *v = template_find(values, at, turn, &has_more);
                buf_bytes(out, v ? v->text : at, v ? strlen(v->text) : 1);
                at += v ? strlen(v->name) : 1;
            }
        }
    }
}
