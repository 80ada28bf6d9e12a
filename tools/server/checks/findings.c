/* findings.c: turns findings into sentences, and stores those in the cluster. */
#include "tools/server/checks/findings.h"

#include "protocol/admin/errors.h"
#include "protocol/base/check.h"
#include "protocol/base/mem.h"
#include "tools/common/mysqld/missing_rows.h"
#include "tools/common/mysqld/own_server_id.h"
#include "tools/common/procedure/known_servers.h"

#include <stdio.h>
#include <string.h>

#define FINDING_SENTENCE(code, sentence) [FOUND_##code] = sentence,
static const char *const SENTENCES[] = {FINDINGS(FINDING_SENTENCE)};

void findings_add(struct findings *f, enum check_id check, enum finding_code code,
                  const char *first, const char *second)
{
    CHECK(check < CHECK_COUNT && f->n < FINDINGS_MAX);
    struct finding *added = &f->all[f->n++];
    *added = (struct finding){.check = check, .code = code};
    snprintf(added->values[0], sizeof added->values[0], "%.299s", first);
    snprintf(added->values[1], sizeof added->values[1], "%.299s", second);
    f->failed.has[check] = true;
}

static void finding_put(const struct finding *f, const char *server, struct buf *text)
{
    for (const char *at = SENTENCES[f->code]; *at; at++) {
        if (*at != '$') {
            buf_u8(text, (uint8_t)*at);
        } else {
            at++;
            buf_str(text, *at == 'H'   ? server
                          : *at == 'C' ? CHECK_ROWS[f->check].name
                                       : f->values[*at == '2']);
        }
    }
}

void findings_describe(const struct findings *f, const char *server, struct check_report *report)
{
    memset(report, 0, sizeof *report);
    for (const struct finding *one = f->all; one < f->all + f->n; one++) {
        LOCAL_BUF(text, RUN_TEXT_MAX);
        char *all = report->text[one->check];
        buf_printf(&text, "%s%s", all, all[0] ? "; " : "");
        finding_put(one, server, &text);
        snprintf(all, FINDING_SIZE, "%s", buf_cstr(&text));
    }
}

void findings_put_remedy(enum check_id check, const char *server, struct buf *text)
{
    const char *rest = CHECK_ROWS[check].remedy;
    rest = rest[0] ? rest : "Correct that setting there and in its configuration";
    for (const char *host; (host = strstr(rest, "HOST")); rest = host + strlen("HOST")) {
        buf_printf(text, "%.*s%s", (int)(host - rest), rest, server);
    }
    buf_str(text, rest);
}

bool check_report_load(struct run *r, uint32_t server_id, struct check_report *report)
{
    memset(report->text, 0, sizeof report->text);
    run_sql(r, "SHOW SERVER CONDITIONS");
    for (struct row_reader row = {.rows = &r->rows}; run_ok(r) && row.row < r->rows.nrows;
         row.row++) {
        const struct check_row *check = check_find(row_text(&row, CONDITION_Name));
        if (row_number(&row, CONDITION_Server_id) == server_id && check) {
            snprintf(report->text[check->id], FINDING_SIZE, "%s", row_text(&row, CONDITION_Text));
        }
    }
    return run_ok(r);
}

bool check_report_store(struct run *r, uint32_t server_id, const struct check_report *report)
{
    struct check_report stored;
    check_report_load(r, server_id, &stored);
    for (enum check_id id = 0; id < CHECK_COUNT && run_ok(r); id++) {
        /* An unreachable server cannot show whether it was released, and the leader may have stored
         * that meanwhile. */
        bool is_unknown = id == CHECK_released && report->text[CHECK_reachable][0];
        if (is_unknown || !strcmp(report->text[id], stored.text[id])) {
            continue;
        }
        LOCAL_STR(words) = mem_printf("CONDITION '%s'", CHECK_ROWS[id].name);
        known_server_alter_text(r, server_id, words, report->text[id]);
    }
    return run_ok(r);
}
