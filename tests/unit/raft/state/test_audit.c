/* test_audit.c: the audit trail in the replicated state. */
#include "protocol/base/err.h"
#include "raft/core/message.h"
#include "raft/state/state.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

static struct audit_note note_by(enum audit_origin origin, const char *account, unsigned number)
{
    struct audit_note note = {.first = wall_time_from_us(1),
                              .last = wall_time_from_us(1),
                              .times = 1,
                              .author.origin = origin};
    snprintf(note.author.account, sizeof note.author.account, "%s", account);
    snprintf(note.text, sizeof note.text, "KILL %u", number);
    return note;
}

static void add_notes(struct audit *audit, enum audit_kind kind, enum audit_origin origin,
                      const char *account, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct audit_note note = note_by(origin, account, i);
        note.kind = kind;
        audit_add(audit, &note);
    }
}

static size_t notes_of(const struct audit *audit, const char *account)
{
    size_t n = 0;
    for (size_t i = 0; i < audit->n; i++) {
        n += !strcmp(audit_at(audit, i)->author.account, account);
    }
    return n;
}

static int apply_with_note(struct state *s, struct buf *entry)
{
    struct state_effect effect;
    struct audit_note note = note_by(AUDIT_BY_ADMIN, "ops@%", 1);
    size_t from = entry->len;
    audit_note_put(entry, &note);
    entry_end_attachment(entry, from);
    int rv = state_apply(s, s->index + 1, entry->data, entry->len, &effect);
    buf_reset(entry);
    return rv ? rv : effect.status;
}

static void a_note_takes_effect_with_its_entry(void)
{
    struct state *s = state_new(), *back = nullptr;
    LOCAL_BUF(b, ENTRY_MAX);
    for (size_t length = 0; length < 8; length++) { /* each amount of padding */
        entry_put_setting(&b, "waive", &"xxxxxxxx"[length]);
        UNIT_INT(apply_with_note(s, &b), 0);
        UNIT_STR(state_setting(s, "waive"), &"xxxxxxxx"[length]);
    }
    entry_put_purge(&b, &(struct entry_purge){.era = 9, .name = "unknown"});
    UNIT_INT(apply_with_note(s, &b), E_CONTRADICTION);
    UNIT_UINT(s->audit.n, 8);

    state_encode(s, &b);
    struct cur c = cur_of(b.data, b.len);
    UNIT_REQUIRE(state_decode(&c, &back) == 0);
    UNIT_UINT(notes_of(&back->audit, "ops@%"), 8);
    UNIT_UINT(back->audit.last_number, 8);
    UNIT_STR(audit_at(&back->audit, 7)->text, "KILL 1");
    state_free(back);
    state_free(s);
}

static void a_flood_displaces_only_itself(void)
{
    struct audit audit = {};
    add_notes(&audit, AUDIT_CHANGE, AUDIT_BY_ADMIN, "ops@%", AUDIT_ADMINS_MAX);
    add_notes(&audit, AUDIT_CHANGE, AUDIT_BY_ACCOUNT, "gate_1@%", 20);
    add_notes(&audit, AUDIT_READ, AUDIT_BY_ADMIN, "dba@%", 20);
    add_notes(&audit, AUDIT_CHANGE, AUDIT_BY_ACCOUNT, "nobody@%", 3000);
    add_notes(&audit, AUDIT_READ, AUDIT_BY_ACCOUNT, "repl@%", 3000);
    add_notes(&audit, AUDIT_CHANGE, AUDIT_BY_JOB, "root@localhost", 3000);
    UNIT_UINT(notes_of(&audit, "ops@%"), AUDIT_ADMINS_MAX);
    UNIT_UINT(notes_of(&audit, "gate_1@%"), 20);
    UNIT_UINT(notes_of(&audit, "dba@%"), 20);
    UNIT_UINT(audit.n, AUDIT_ADMINS_MAX + 3 * AUDIT_OTHERS_MAX);
    add_notes(&audit, AUDIT_CHANGE, AUDIT_BY_ADMIN, "other@%", 1);
    UNIT_STR(audit_at(&audit, 0)->text, "KILL 1");
    audit_free(&audit);
}

static void repetitions_are_counted_for_a_while(void)
{
    struct audit audit = {};
    struct audit_note note = note_by(AUDIT_BY_JOB, "root@localhost", 7);
    note.repeats_s = 60;
    for (uint64_t second = 0; second < 90; second++) {
        note.first = note.last = wall_time_from_s(second);
        audit_add(&audit, &note);
    }
    note.author.uid = 5;
    audit_add(&audit, &note);
    UNIT_REQUIRE(audit.n == 3);
    UNIT_UINT(audit_at(&audit, 0)->times, 60);
    UNIT_UINT(wall_time_us(audit_at(&audit, 0)->last), 59000000);
    UNIT_UINT(audit_at(&audit, 1)->times, 30);
    audit_free(&audit);
}

UNIT_MAIN("audit", UNIT_TEST(a_note_takes_effect_with_its_entry),
          UNIT_TEST(a_flood_displaces_only_itself), UNIT_TEST(repetitions_are_counted_for_a_while))
