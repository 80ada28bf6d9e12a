/* test_admin: the manual pages list the status variables and the metrics as
 * status_variables.h does. If a list differs, the test prints what the page should have. */
#include "protocol/admin/status_variables.h"
#include "protocol/base/buf.h"
#include "protocol/base/mem.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct entry {
    const char *name, *meaning;
};

/* Entries without a meaning share that of the one before them. */
static void check_page(const char *file, const struct entry *entries, size_t n)
{
    LOCAL_BUF(list, 1 << 20);
    LOCAL_BUF(page, 1 << 20);
    LOCAL_STR(path) = mem_printf("%s/docs/man/%s", getenv("HOLDFAST_SRCDIR"), file);
    buf_str(&list, ".Bl -tag -width Ds\n");
    for (size_t i = 0; i < n; i++) {
        const char *meaning = entries[i].meaning;
        buf_printf(&list, ".It Cm %s", entries[i].name);
        for (; i + 1 < n && !entries[i + 1].meaning[0]; i++) {
            buf_printf(&list, " , Cm %s", entries[i + 1].name);
        }
        buf_printf(&list, "\n%s\n", meaning);
    }
    buf_str(&list, ".El\n");
    FILE *f = fopen(path, "r");
    UNIT_TRUE(f != NULL);
    for (int c; f && (c = getc(f)) != EOF;) {
        buf_u8(&page, (uint8_t)c);
    }
    fclose(f);
    bool same = strstr(buf_cstr(&page), buf_cstr(&list)) != NULL;
    if (!same) {
        printf("%s should have this list:\n%s", path, buf_cstr(&list));
    }
    UNIT_TRUE(same);
}

static void the_manual_has_the_variables(void)
{
#define VARIABLE(name, metric, leader, meaning) {"Holdfast_" #name, meaning},
    static const struct entry entries[] = {STATUS_VARIABLES(VARIABLE)};
#undef VARIABLE
    check_page("holdfastd.8", entries, sizeof entries / sizeof *entries);
}

static void the_manual_has_the_metrics(void)
{
#define VARIABLE(name, metric, leader, meaning) {metric, meaning},
#define METRIC(name, meaning) {"holdfast_" #name, meaning},
    static const struct entry all[] = {STATUS_VARIABLES(VARIABLE) STATUS_METRICS(METRIC)};
#undef METRIC
#undef VARIABLE
    struct entry entries[sizeof all / sizeof *all];
    size_t n = 0;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (all[i].name[0] &&
            all[i].meaning[0]) { /* the others have the same name, with another label */
            entries[n] = all[i];
            entries[n].name = mem_printf("%.*s", (int)strcspn(all[i].name, "{"), all[i].name);
            n++;
        }
    }
    check_page("holdfast-watch.8", entries, n);
    while (n) {
        mem_free((char *)entries[--n].name);
    }
}

UNIT_MAIN("admin", UNIT_TEST(the_manual_has_the_variables),
          UNIT_TEST(the_manual_has_the_metrics))
