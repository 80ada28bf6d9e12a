/* audit.c: stores, limits and encodes the notes of the audit trail; see audit.h. */
#include "raft/state/audit.h"

#include "protocol/base/crc.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

#include <string.h>

const char *const AUDIT_KIND_NAMES[AUDIT_KINDS] = {"change", "read"};
const char *const AUDIT_ORIGIN_NAMES[AUDIT_ORIGINS] = {"account", "admin", "job", "token"};

enum audit_part { PART_ADMINS, PART_ACCOUNTS, PART_JOBS, PART_READS };

/* Accounts are counted in this many groups. Those of one group share their part of the trail. */
constexpr int GROUPS = 1024;

/* The loop applies each note, so a search must not have to read the notes themselves. */
struct audit_item {
    struct audit_note *note;
    uint32_t text_sum;
    uint16_t group;
    uint8_t part;
};

/* clang-format off */
#define F(type, name) FIELD(type, struct audit_author, name)
static const struct field author_fields[] = {
    F(u8, origin), F(text, account), F(text, address), F(u64, node), F(flag, has_uid), F(u32, uid), F(text, system_user)};
#undef F
#define F(type, name) FIELD(type, struct audit_note, name)
static const struct field note_fields[] = {
    F(u64, number), F(u64, first), F(u64, last), F(u64, times), F(u32, repeats_s), F(u8, kind), F(text, text)};
#undef F
/* clang-format on */

void audit_author_put(struct buf *b, const struct audit_author *author)
{
    fields_put(b, author, FIELDS(author_fields));
}

void audit_author_get(struct cur *c, struct audit_author *author)
{
    fields_get(c, author, FIELDS(author_fields));
    if (author->origin >= AUDIT_ORIGINS) {
        cur_fail(c);
    }
}

void audit_note_put(struct buf *b, const struct audit_note *note)
{
    audit_author_put(b, &note->author);
    fields_put(b, note, FIELDS(note_fields));
}

void audit_note_get(struct cur *c, struct audit_note *note)
{
    *note = (struct audit_note){};
    audit_author_get(c, &note->author);
    fields_get(c, note, FIELDS(note_fields));
    if (note->kind >= AUDIT_KINDS) {
        cur_fail(c);
    }
}

static struct audit_item audit_item_of(const struct audit_note *note)
{
    const struct audit_author *by = &note->author;
    return (struct audit_item){
        .text_sum = crc32c_of(0, note->text, strlen(note->text)),
        .group = (uint16_t)(crc32c_of(0, by->account, strlen(by->account)) % GROUPS),
        .part = by->origin == AUDIT_BY_JOB     ? PART_JOBS
                : note->kind == AUDIT_READ     ? PART_READS
                : by->origin == AUDIT_BY_ADMIN ? PART_ADMINS
                                               : PART_ACCOUNTS};
}

const struct audit_note *audit_at(const struct audit *audit, size_t i)
{
    return audit->items[i].note;
}

static struct audit_note *audit_find(const struct audit *audit, const struct audit_note *note)
{
    struct audit_item wanted = audit_item_of(note);
    for (size_t i = audit->n; i--;) {
        const struct audit_item *item = &audit->items[i];
        struct audit_note *old = item->note;
        if (item->text_sum == wanted.text_sum && item->group == wanted.group &&
            old->kind == note->kind && !strcmp(old->text, note->text) &&
            fields_equal(&old->author, &note->author, FIELDS(author_fields))) {
            bool is_recent = time_ge(note->first, old->first) &&
                             time_lt(time_diff(note->first, old->first), SECONDS(note->repeats_s));
            return is_recent ? old : nullptr;
        }
    }
    return nullptr;
}

const struct audit_note *audit_find_repeated(const struct audit *audit,
                                             const struct audit_note *note)
{
    return audit_find(audit, note);
}

static void audit_make_room(struct audit *audit, enum audit_part part)
{
    uint16_t of_group[GROUPS] = {}, most = 0;
    size_t n = 0, at = 0;
    for (size_t i = 0; i < audit->n; i++) {
        const struct audit_item *item = &audit->items[i];
        if (item->part == part) {
            n++;
            most = ++of_group[item->group] > most ? of_group[item->group] : most;
        }
    }
    if (n < (part == PART_ADMINS ? AUDIT_ADMINS_MAX : AUDIT_OTHERS_MAX)) {
        return;
    }
    while (audit->items[at].part != part || of_group[audit->items[at].group] != most) {
        at++;
    }
    mem_free(audit->items[at].note);
    memmove(&audit->items[at], &audit->items[at + 1], (--audit->n - at) * sizeof *audit->items);
}

static struct audit_note *audit_append(struct audit *audit, const struct audit_note *note)
{
    struct audit_item item = audit_item_of(note);
    item.note = mem_dup(note, sizeof *note);
    audit->items = mem_grow(audit->items, audit->n + 1, sizeof *audit->items);
    audit->items[audit->n++] = item;
    return item.note;
}

void audit_add(struct audit *audit, const struct audit_note *note)
{
    struct audit_note *repeated = audit_find(audit, note);
    if (repeated) {
        repeated->times += note->times;
        repeated->last = time_max(note->last, repeated->last);
    } else {
        audit_make_room(audit, audit_item_of(note).part);
        audit_append(audit, note)->number = ++audit->last_number;
    }
}

void audit_free(struct audit *audit)
{
    for (size_t i = 0; i < audit->n; i++) {
        mem_free(audit->items[i].note);
    }
    mem_free(audit->items);
    *audit = (struct audit){};
}

bool audit_notes_are_valid(struct cur notes)
{
    while (cur_ok(&notes) && cur_left(&notes)) {
        struct audit_note note;
        audit_note_get(&notes, &note);
    }
    return cur_ok(&notes);
}

void audit_add_all(struct audit *audit, struct cur notes)
{
    while (cur_left(&notes)) {
        struct audit_note note;
        audit_note_get(&notes, &note);
        audit_add(audit, &note);
    }
}

void audit_encode(const struct audit *audit, struct buf *b)
{
    buf_u64(b, audit->last_number);
    buf_lenenc(b, audit->n);
    for (size_t i = 0; i < audit->n; i++) {
        audit_note_put(b, audit->items[i].note);
    }
}

void audit_decode(struct cur *c, struct audit *audit)
{
    audit->last_number = cur_u64(c);
    uint64_t n = cur_lenenc(c);
    if (n > AUDIT_ADMINS_MAX + 3 * AUDIT_OTHERS_MAX) {
        cur_fail(c);
    }
    for (; n && cur_ok(c); n--) {
        struct audit_note note;
        audit_note_get(c, &note);
        audit_append(audit, &note);
    }
}
