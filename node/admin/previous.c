/* previous.c: answers the commands and gates of version 0.3; see previous.h. */
#include "node/admin/previous.h"

#include "protocol/admin/previous.h"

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
