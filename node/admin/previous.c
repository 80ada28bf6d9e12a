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
