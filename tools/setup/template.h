/* template.h: fills in the configuration files that `holdfast generate` prints. */
#ifndef HOLDFAST_TOOLS_SETUP_TEMPLATE_H
#define HOLDFAST_TOOLS_SETUP_TEMPLATE_H

#include "protocol/base/buf.h"

/* The values of the placeholders, such as @port@. A name may have several values. */
struct template_values {
    struct template_value {
        const char *name; /* a constant, with its two @ signs */
        char *text;
    } *all;
    size_t n;
};

void template_free(struct template_values *values);
#define LOCAL_TEMPLATE_VALUES(name) \
    __attribute__((cleanup(template_free))) struct template_values name = {.n = 0}

void template_add(struct template_values *values, const char *name, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* Appends the template with its placeholders replaced. A line is repeated for each value of its
 * placeholders, so all those in one line must have the same number of values. */
void template_fill(const struct template_values *values, const char *template, struct buf *out);

extern const char HAPROXY_TEMPLATE[], PROMETHEUS_TEMPLATE[], PROMETHEUS_RULES[];

#endif
