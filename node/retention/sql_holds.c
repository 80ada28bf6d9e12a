/* sql_holds.c: SHOW HOLDS and RELEASE HOLD: the places of the accounts that hold files (holds.h).
 */
#include "node/retention/handlers.h"
#include "node/retention/holds.h"

#include <inttypes.h>
#include <stdio.h>

static void put_place(const struct control *control, const struct user_account *a,
                      const struct record_place *p, struct table *table)
{
    bool is_held = p->state == PLACE_HELD, is_connected = holds_is_connected(control, a, p);
    char file[FILE_NAME_SIZE + 24], until[SQL_TIME_SIZE];
    snprintf(file, sizeof file, "%" PRIu64 "/%s", p->era, p->file);
    sql_time_text(time_add(p->seen_at, SECONDS(a->hold.seconds)), until);
    TABLE_ROW(table, a->name, a->host);
    table_number_if(table, p->has_reader, p->server_id);
    table_text(table, !is_held        ? "given up"
                      : is_connected  ? "connected"
                      : p->has_reader ? "away"
                                      : "no reader yet");
    table_text(table, file);
    table_number_if(table, is_held, holds_bytes(cluster_state(control->cluster), p));
    table_text(table, is_held && !is_connected ? until : nullptr);
}

void sql_show_holds(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct table *table = table_of("User Host #Server_id State File #Bytes Until");
    for (size_t i = 0; i < state->n_users; i++) {
        const struct record_place *p;
        for (size_t at = 0; (p = holds_next_place(state, &state->users[i], &at));) {
            if (p->state != PLACE_RELEASED) {
                put_place(call->control, &state->users[i], p, table);
            }
        }
    }
    reply_rows(call->reply, table);
}

struct release_asked {
    struct sql_account_name who;
    uint64_t server_id;
};

static bool build_release(struct control *control, const void *what, struct reply *reply,
                          struct buf *entry)
{
    const struct release_asked *asked = what;
    const struct state *state = cluster_state(control->cluster);
    const struct user_account *a = state_user(state, asked->who.name, asked->who.host);
    const struct record_place *p;
    for (size_t at = 0; a && (p = holds_next_place(state, a, &at));) {
        if (!p->has_reader || p->server_id != asked->server_id) {
            continue;
        }
        if (holds_is_connected(control, a, p)) {
            return reply_fail(
                reply, ERROR_reader_connected,
                "this reader is connected, and would get a new hold immediately; stop it first");
        }
        struct record record = {.kind = RECORD_PLACE, .place = *p};
        record.place.state = PLACE_RELEASED;
        record.place.seen_at = env_wall(control->loop);
        entry_put_record(entry, &record);
        return true;
    }
    return reply_fail(reply, ERROR_unknown_hold,
                      "'%s'@'%s' holds nothing for server_id %" PRIu64 "; see holdfast user holds",
                      asked->who.name, asked->who.host, asked->server_id);
}

void sql_release_hold(struct sql_call *call)
{
    struct release_asked asked = {.server_id = 0};
    if (sql_account(call, &asked.who) && sql_need_word(call, "READER") &&
        sql_read_number(call, &asked.server_id) && sql_expect_end(call)) {
        sql_propose(call, build_release, &asked, sizeof asked);
    }
}
