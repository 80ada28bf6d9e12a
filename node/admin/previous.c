/* previous.c: answers the commands and gates of version 0.3; see previous.h. */
#include "node/admin/previous.h"

#include "protocol/admin/previous.h"

#include <inttypes.h>

void previous_put_server_cells(struct table *table, const struct record_server *s)
{
    TABLE_3(table, s->status.state == STATE_INTERRUPTED ? "yes" : "no", "no",
            previous_pack(s->unfinished, s->channel, s->demotion_pending));
}

void previous_set_marks(struct record_server *s, uint32_t value)
{
    previous_unpack(value, &s->unfinished, &s->channel, &s->demotion_pending);
}

void previous_read_sentence(struct sql_call *call, struct check_findings *found)
{
    struct finding_text sentence;
    if (sql_read_text(call, "CONDITION", sentence.text, sizeof sentence.text)) {
        *found = previous_findings(sentence.text);
    }
}

struct table *previous_problems(struct table *problems)
{
    struct table *old = table_of("Kind Severity Subject Since Text Action Command #Node #Alarm");
    for (size_t row = 0; row < table_rows(problems); row++) {
        table_copy_row(old, problems, row);
    }
    table_free(problems);
    return old;
}

void previous_show_archive_backups(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct table *t = table_for(ANSWER_EXTERNAL);
    for (size_t i = 0; i < state->records.n; i++) {
        const struct record *r = &state->records.all[i];
        if (r->kind == RECORD_BACKUP && r->backup.name[0]) {
            char since[SQL_TIME_SIZE];
            sql_time_text(r->backup.since, since);
            TABLE_ROW(t, r->backup.name, since);
            table_printf(t, "%" PRIu64 "/%s", r->backup.era, r->backup.file);
            table_text(t, r->backup.gtids);
        }
    }
    reply_rows(call->reply, t);
}
