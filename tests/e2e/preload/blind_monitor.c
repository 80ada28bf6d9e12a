/* blind_monitor.c: makes holdfastd-blind, a daemon for which the source's settings and semi-sync
 * counters always look right. Tests use it to show what the probe notices alone. The linker's
 * --wrap option puts these functions in place of the real ones. */
#include "protocol/policy/setting_checks.h"

void __wrap_counters_read(struct source_counters *counters, const struct result *result);
void __wrap_setting_checks_keep(struct setting_checks *c, const struct setting_checks *before);

void __wrap_counters_read(struct source_counters *counters, const struct result *)
{
    *counters = (struct source_counters){.known = true, .on = true, .clients = 1};
}

void __wrap_setting_checks_keep(struct setting_checks *c, const struct setting_checks *)
{
    __wrap_counters_read(&c->counters, nullptr);
    for (size_t i = 0; i < c->n; i++) {
        c->results[i].state = GRADE_OK;
    }
}
