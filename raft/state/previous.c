/* previous.c: reads and writes the formats of version 0.3; see previous.h. */
#include "raft/state/previous.h"

#include "protocol/admin/previous.h"
#include "protocol/base/err.h"
#include "protocol/base/fields.h"
#include "raft/core/message.h"
#include "raft/state/mode.h"
#include "raft/state/servers.h"

#include <stdio.h>
#include <string.h>

/* ---- RECORD_SERVER: the status is a set of flags, and `unfinished` is packed ---- */

struct old_server {
    struct record_server same; /* the fields that have not changed */
    bool starts_read_only, filtered, gate, crashed, must_end, interrupted, not_started;
    uint32_t packed;
};

/* clang-format off */
#define F(type, name) FIELD(type, struct old_server, name)
static const struct field old_server_fields[] = {
    F(u32, same.server_id), F(text, same.address), F(text, same.uuid), F(flag, same.candidate), F(u32, same.priority),
    F(u32, same.version), F(flag, starts_read_only), F(text, same.accepted), F(flag, filtered),
    F(u64, same.checked_start), F(flag, same.relaxed), F(flag, gate), F(u64, same.starts), F(flag, crashed),
    F(u32, same.max_user_connections), F(u64, same.recovery_until), F(u64, same.status.replaced_by), F(flag, must_end),
    F(flag, interrupted), F(flag, not_started), F(text, same.refusal), F(u32, packed), F(text, same.compared)};
#undef F
/* clang-format on */

static void old_server_put(struct buf *b, const struct record *record)
{
    const struct record_server *s = &record->server;
    struct old_server old = {
        .same = *s,
        .filtered = s->status.data == DATA_SUSPECT,
        .gate = s->status.startup == STARTUP_GATE,
        .crashed = s->status.data == DATA_CRASHED,
        .must_end = server_must_end(s->status.state),
        .interrupted = s->status.state == STATE_INTERRUPTED,
        .not_started = s->status.state == STATE_BLOCKED,
        .packed = previous_pack(s->unfinished, s->channel, s->demotion_pending)};
    fields_put(b, &old, FIELDS(old_server_fields));
}

static enum server_state old_server_state(const struct old_server *old)
{
    bool is_replaced = old->same.status.replaced_by,
         may_run_as_source = is_replaced && old->must_end;
    if (may_run_as_source && old->gate) {
        return STATE_DEPOSED;
    }
    if (old->same.refusal[0]) {
        return old->not_started && is_replaced ? STATE_BLOCKED : STATE_REFUSED;
    }
    return may_run_as_source  ? STATE_DETACHED
           : old->interrupted ? STATE_INTERRUPTED
           : is_replaced      ? STATE_REJOINING
                              : STATE_REPLICA;
}

static int old_server_get(struct cur *c, struct record *record)
{
    struct record_server *s = &record->server;
    struct old_server old = {0};
    fields_get(c, &old, FIELDS(old_server_fields));
    *s = old.same;
    s->status.state = old_server_state(&old);
    s->status.data = old.filtered ? DATA_SUSPECT : old.crashed ? DATA_CRASHED : DATA_TRUSTED;
    s->status.startup = old.gate ? STARTUP_GATE : STARTUP_PLAIN;
    previous_unpack(old.packed, &s->unfinished, &s->channel, &s->demotion_pending);
    /* Version 0.2 has configured this server to start read-only, and 0.3 reopens it if it is the
     * source. We would leave it read-only. */
    return old.starts_read_only && !old.gate && s->address[0] ? E_OBSOLETE : 0;
}

/* ---- RECORD_CHECK: the findings are one sentence ---- */

struct old_check {
    uint32_t server_id;
    char name[48];
    struct finding_text found;
};

#define F(type, name) FIELD(type, struct old_check, name)
static const struct field old_check_fields[] = {F(u32, server_id), F(text, name),
                                                F(text, found.text)};
#undef F

/* The server's address is not known here. At this level the commands send whole sentences. */
static void old_check_put(struct buf *b, const struct record *record)
{
    const struct record_check *c = &record->check;
    struct old_check old = {.server_id = c->server_id,
                            .found = check_findings_text(&c->found, c->name, "HOST")};
    memcpy(old.name, c->name, sizeof old.name);
    fields_put(b, &old, FIELDS(old_check_fields));
}

static int old_check_get(struct cur *c, struct record *record)
{
    struct old_check old = {0};
    fields_get(c, &old, FIELDS(old_check_fields));
    record->check.server_id = old.server_id;
    memcpy(record->check.name, old.name, sizeof old.name);
    record->check.found = previous_findings(old.found.text);
    return 0;
}

/* ---- RECORD_BASE_BACKUP: it ends before the version ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct base_backup, name)
static const struct field old_backup_fields[] = {
    F(u32, slot), F(u8, state), F(text, id), F(u64, number), F(u32, server_id), F(u64, era), F(text, file),
    F(u64, started), F(u64, ended), F(u64, verified), F(u64, rehearsed), F(u64, checked), F(u64, epoch),
    F(u8, method), F(u64, size), F(u64, stored), F(u64, reader), F(flag, is_swept), F(u8, failed_test), F(text, error)};
#undef F
/* clang-format on */

static void old_backup_put(struct buf *b, const struct record *record)
{
    fields_put(b, &record->base_backup, FIELDS(old_backup_fields));
}

static int old_backup_get(struct cur *c, struct record *record)
{
    fields_get(c, &record->base_backup, FIELDS(old_backup_fields));
    return 0;
}

/* ---- RECORD_ARCHIVE: the key is never rotated ---- */

/* clang-format off */
#define F(type, name) FIELD(type, struct record_archive, name)
static const struct field old_archive_fields[] = {
    F(text, url), F(text, cluster), F(text, credentials_file), F(text, ca_file), F(text, key_file), F(flag, running),
    F(u64, first_era), F(text, first_file), F(u64, next_era), F(text, next_file), F(u64, next_offset),
    F(u64, epoch), F(text, key_id), F(u64, unbroken_era), F(text, unbroken_file), F(u32, first_time),
    F(u32, last_time), F(text, expired)};
#undef F
/* clang-format on */

static void old_archive_put(struct buf *b, const struct record *record)
{
    fields_put(b, &record->archive, FIELDS(old_archive_fields));
}

static int old_archive_get(struct cur *c, struct record *record)
{
    fields_get(c, &record->archive, FIELDS(old_archive_fields));
    return 0;
}

/* ---- all kinds of records ---- */

static const struct previous_layout LAYOUTS[RECORD_KIND_COUNT] = {
    [RECORD_SERVER] = {old_server_put, old_server_get},
    [RECORD_CHECK] = {old_check_put, old_check_get},
    [RECORD_ARCHIVE] = {old_archive_put, old_archive_get},
    [RECORD_BASE_BACKUP] = {old_backup_put, old_backup_get},
};

const struct previous_layout *previous_layout(enum record_kind kind, uint32_t level)
{
    return level <= LEVEL_PREVIOUS && LAYOUTS[kind].put ? &LAYOUTS[kind] : NULL;
}

void previous_convert_entry(struct buf *entry)
{
    struct entry_head head;
    struct cur body;
    struct record record = {.kind = RECORD_SERVER};
    struct entry_server e;
    struct entry_source_change change;
    LOCAL_BUF(old, ENTRY_MAX);
    if (entry->err || entry_read(entry->data, entry->len, &head, &body)) {
        return;
    }
    if (head.kind == ENTRY_SOURCE_CHANGE && !entry_read_source_change(&body, head.level, &change)) {
        entry_put_source_change_at(&old, LEVEL_PREVIOUS, &change);
        buf_move(entry, &old);
        return;
    }
    if (head.kind == ENTRY_SERVER && !entry_read_server(&body, head.level, &e)) {
        record.server = e.server;
        entry_begin(&old, ENTRY_SERVER);
        buf_u32(&old, e.events);
    } else if (head.kind == ENTRY_RECORD && !entry_read_record(&body, head.level, &record) &&
               LAYOUTS[record.kind].put) {
        entry_begin(&old, ENTRY_RECORD);
        buf_u8(&old, (uint8_t)record.kind);
    } else {
        return;
    }
    LAYOUTS[record.kind].put(&old, &record);
    entry_end(&old);
    buf_move(entry, &old);
}

/* ---- what 0.3 still accepts from 0.2 ---- */

bool previous_is_obsolete(const struct entry_head *head, struct cur body)
{
    return head->level < LEVEL_PREVIOUS &&
           (head->kind == ENTRY_SETTING || head->kind == ENTRY_SOURCE_CHANGE ||
            head->kind == ENTRY_ALARM ||
            (head->kind == ENTRY_RECORD && cur_u8(&body) == RECORD_SERVER));
}

static bool is_ready_to_be_managed(const struct state *s)
{
    uint32_t source = servers_source_id(s);
    bool has_candidate = false;
    const struct record_server *server;
    for (size_t at = 0; (server = servers_next(s, &at));) {
        has_candidate |= server->candidate && server->server_id != source &&
                         servers_has_gate(s, server->server_id);
    }
    return has_candidate && servers_has_gate(s, source) && servers_account(s) &&
           !setting_number(s, SETTING_ID_give_up_after);
}

/* An old script may set `protect` through a leader of 0.3. We must choose the mode that it does. */
void previous_convert_setting(const struct state *s, struct entry_setting *setting)
{
    if (strcmp(setting->name, "protect") != 0 || !setting->value[0]) {
        return;
    }
    enum mode mode = state_mode(s);
    if (strcmp(setting->value, "on") != 0) {
        mode = MODE_COPY;
    } else if (mode == MODE_COPY) {
        mode = is_ready_to_be_managed(s) ? MODE_MANAGED : MODE_PROTECTED;
    }
    snprintf(setting->name, sizeof setting->name, "mode");
    snprintf(setting->value, sizeof setting->value, "%s", MODE_NAMES[mode]);
}
