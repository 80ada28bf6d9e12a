/* records.c: encodes, stores and finds records; see records.h. A record is written as its kind and
 * then its fields. */
#include "raft/state/records.h"

#include "protocol/base/check.h"
#include "protocol/base/err.h"
#include "protocol/base/fields.h"
#include "protocol/base/mem.h"

/* clang-format off */
#define F(type, name) FIELD(type, struct record_identity, name)
static const struct field record_identity_fields[] = {F(text, uuid)};
#undef F
#define F(type, name) FIELD(type, struct record_address, name)
static const struct field record_address_fields[] = {F(u64, id), F(u64, incarnation), F(text, address)};
#undef F
#define F(type, name) FIELD(type, struct record_fence, name)
static const struct field record_fence_fields[] = {
    F(u64, era), F(text, cluster), F(u64, seen), F(u64, timeout), F(text, no_failover), F(text, no_rewind),
    F(text, rewind_risk)};
#undef F
#define F(type, name) FIELD(type, struct record_durability, name)
static const struct field record_durability_fields[] = {F(u32, server_id), F(u8, state), F(text, note)};
#undef F
#define F(type, name) FIELD(type, struct record_barrier, name)
static const struct field record_barrier_fields[] = {F(u32, server_id), F(u8, is.state), F(u32, is.order), F(u64, is.process)};
#undef F
#define F(type, name) FIELD(type, struct record_proof, name)
static const struct field record_proof_fields[] = {F(u32, early_server_id)};
#undef F
#define F(type, name) FIELD(type, struct record_counters, name)
static const struct field record_counters_fields[] = {F(text, source), F(u64, yes_tx), F(u64, no_tx)};
#undef F
#define F(type, name) FIELD(type, struct record_server, name)
static const struct field record_server_fields[] = {
    F(u32, server_id), F(text, address), F(text, uuid), F(flag, candidate), F(u32, priority), F(u32, version),
    F(u8, status.state), F(u8, status.data), F(u8, status.startup), F(u64, status.replaced_by), F(text, accepted),
    F(text, compared), F(u64, checked_start), F(flag, relaxed), F(u64, starts), F(u32, max_user_connections),
    F(u64, recovery_until), F(text, refusal), F(u32, unfinished), F(flag, channel.is_standard),
    F(flag, channel.is_stopped), F(u32, channel.delay), F(flag, demotion_pending)};
#undef F
#define F(type, name) FIELD(type, struct record_check, name)
#define FINDING(i) F(text, found.all[i].code), F(text, found.all[i].values[0]), F(text, found.all[i].values[1])
static const struct field record_check_fields[] = {
    F(u32, server_id), F(text, name), F(u8, found.n),
    FINDING(0), FINDING(1), FINDING(2), FINDING(3), FINDING(4), FINDING(5), FINDING(6)};
static_assert(CHECK_FINDINGS_MAX == 7, "each finding is listed");
#undef FINDING
#undef F
#define F(type, name) FIELD(type, struct record_cut_rows, name)
static const struct field record_cut_rows_fields[] = {F(u32, server_id), F(u32, part), F(u32, length), F(bytes, bytes)};
#undef F
#define F(type, name) FIELD(type, struct record_events, name)
static const struct field record_events_fields[] = {F(flag, scheduler), F(text, list)};
#undef F
#define F(type, name) FIELD(type, struct record_events_part, name)
static const struct field record_events_part_fields[] = {F(u32, offset), F(text, list)};
#undef F
#define F(type, name) FIELD(type, struct binlog_history, name)
#define HOURS(i) F(u64, bytes[i]), F(u64, bytes[i + 1]), F(u64, bytes[i + 2]), F(u64, bytes[i + 3])
static const struct field binlog_history_fields[] = {
    F(u64, hour), HOURS(0), HOURS(4), HOURS(8), HOURS(12), HOURS(16), HOURS(20), F(u64, peak.hour), F(u64, peak.day)};
static_assert(RATE_HOURS == 24, "each hour is listed");
#undef HOURS
#undef F
#define F(type, name) FIELD(type, struct record_variable, name)
static const struct field record_variable_fields[] = {F(text, name), F(flag, exists), F(text, value)};
#undef F
#define F(type, name) FIELD(type, struct record_node, name)
static const struct field record_node_fields[] = {F(u64, id), F(text, address), F(text, former)};
#undef F
#define F(type, name) FIELD(type, struct record_archive, name)
static const struct field record_archive_fields[] = {
    F(text, url), F(text, cluster), F(text, credentials_file), F(text, ca_file), F(text, key_file), F(flag, running),
    F(u64, first_era), F(text, first_file), F(u64, next_era), F(text, next_file), F(u64, next_offset),
    F(u64, epoch), F(text, key_id), F(u64, unbroken_era), F(text, unbroken_file), F(u32, first_time),
    F(u32, last_time), F(text, expired), F(text, key_links), F(text, linked_key_id)};
#undef F
#define F(type, name) FIELD(type, struct record_failover_account, name)
static const struct field record_failover_account_fields[] = {
    F(text, user), F(bytes, password), F(u32, seal.key), F(bytes, seal.nonce), F(bytes, seal.tag),
    F(text, ssl_mode), F(text, ssl_ca)};
#undef F
#define F(type, name) FIELD(type, struct record_credential, name)
#define LOGIN(i) F(text, logins[i].user), F(bytes, logins[i].password), F(u32, logins[i].seal.key), \
    F(bytes, logins[i].seal.nonce), F(bytes, logins[i].seal.tag)
static const struct field record_credential_fields[] = {
    F(text, address), F(u32, server_id), LOGIN(OWN_REPLICATION), LOGIN(OWN_FAILOVER), F(flag, is_limited),
    F(flag, has_old_accounts), F(text, hosts), F(text, tls_option)};
#undef LOGIN
#undef F
#define F(type, name) FIELD(type, struct record_lock_key, name)
static const struct field record_lock_key_fields[] = {F(bytes, key), F(u32, seal.key), F(bytes, seal.nonce), F(bytes, seal.tag)};
#undef F
#define F(type, name) FIELD(type, struct record_old_secrets, name)
static const struct field record_old_secrets_fields[] = {
    F(u64, removals), F(u64, counter), F(u64, member), F(flag, is_rotating), F(flag, has_more), F(u32, n), F(bytes, marks),
    F(u32, seal.key), F(bytes, seal.nonce), F(bytes, seal.tag)};
#undef F
#define F(type, name) FIELD(type, struct record_trial, name)
static const struct field record_trial_fields[] = {
    F(u64, id), F(u8, step), F(text, url), F(text, cluster), F(text, credentials_file), F(text, ca_file),
    F(text, key_file)};
#undef F
#define F(type, name) FIELD(type, struct record_backup, name)
static const struct field record_backup_fields[] = {
    F(u32, slot), F(text, name), F(u64, since), F(text, gtids), F(u64, era), F(text, file)};
#undef F
#define F(type, name) FIELD(type, struct record_place, name)
static const struct field record_place_fields[] = {
    F(u32, slot), F(u64, hold), F(u8, state), F(flag, has_reader), F(u32, server_id), F(u64, era), F(text, file),
    F(u64, next_era), F(text, next_file), F(u64, next_at), F(u64, seen_at)};
#undef F
#define F(type, name) FIELD(type, struct record_token, name)
static const struct field record_token_fields[] = {
    F(u32, slot), F(text, id), F(u8, kind), F(u64, expires), F(bytes, key), F(u32, seal.key), F(bytes, seal.nonce),
    F(bytes, seal.tag), F(u32, uses), F(u32, used), F(bytes, used_by), F(u64, finished)};
#undef F
#define F(type, name) FIELD(type, struct record_pin, name)
static const struct field record_pin_fields[] = {F(text, address), F(text, key.tls), F(text, key.rsa), F(flag, by_operator)};
#undef F
#define F(type, name) FIELD(type, struct base_backup, name)
static const struct field base_backup_fields[] = {
    F(u32, slot), F(u8, state), F(text, id), F(u64, number), F(u32, server_id), F(u64, era), F(text, file),
    F(u64, started), F(u64, ended), F(u64, verified), F(u64, rehearsed), F(u64, checked), F(u64, epoch),
    F(u8, method), F(u64, size), F(u64, stored), F(u64, reader), F(flag, is_swept), F(u8, failed_test), F(text, error),
    F(u32, version), F(text, hash), F(text, warned_by), F(u8, warned_test), F(text, warning), F(flag, has_extra_accounts)};
#undef F
/* clang-format on */

static const struct record_format {
    const char *name;
    const struct field *fields;
    size_t n, keys;
} formats[RECORD_KIND_COUNT] = {
#define RECORD_FORMAT(kind, member, type, keys) {#member, FIELDS(type##_fields), keys},
    RECORD_KINDS(RECORD_FORMAT)
#undef RECORD_FORMAT
};

/* All members of the union begin at the same address. */
#define RECORD_BODY(record) (&(record)->identity)

static size_t records_at(const struct records *records, const struct record *key)
{
    const struct record_format *format = &formats[key->kind];
    for (size_t i = 0; i < records->n; i++) {
        const struct record *r = &records->all[i];
        if (r->kind == key->kind &&
            fields_equal(RECORD_BODY(r), RECORD_BODY(key), format->fields, format->keys)) {
            return i;
        }
    }
    return records->n;
}

const struct record *records_find(const struct records *records, const struct record *key)
{
    size_t at = records_at(records, key);
    return at < records->n ? &records->all[at] : nullptr;
}

const struct record *records_get(const struct records *records, enum record_kind kind)
{
    static const struct record zeros;
    CHECK(formats[kind].keys == 0);
    const struct record *found = records_find(records, &(struct record){.kind = kind});
    return found ? found : &zeros;
}

void records_set(struct records *records, const struct record *record)
{
    size_t at = records_at(records, record);
    if (at == records->n) {
        records->all = mem_grow(records->all, ++records->n, sizeof *records->all);
    }
    records->all[at] = *record;
}

void records_remove(struct records *records,
                    bool (*is_obsolete)(const struct record *record, const void *arg),
                    const void *arg)
{
    size_t kept = 0;
    for (size_t i = 0; i < records->n; i++) {
        if (!is_obsolete(&records->all[i], arg) && kept++ != i) {
            records->all[kept - 1] = records->all[i];
        }
    }
    records->n = kept;
}

size_t records_count(const struct records *records, enum record_kind kind)
{
    size_t n = 0;
    for (size_t i = 0; i < records->n; i++) {
        n += records->all[i].kind == kind;
    }
    return n;
}

struct records records_copy(const struct records *records)
{
    return (struct records){.all = mem_dup(records->all, records->n * sizeof *records->all),
                            .n = records->n};
}

void records_free(struct records *records)
{
    mem_free(records->all);
    *records = (struct records){};
}

static void record_put(struct buf *b, const struct record *record)
{
    buf_u8(b, record->kind);
    fields_put(b, RECORD_BODY(record), formats[record->kind].fields, formats[record->kind].n);
}

/* E_VERSION: this program does not know the kind. Malformed fields make the cursor bad. */
[[nodiscard]] static int record_get_fields(struct cur *c, uint8_t kind, struct record *record)
{
    if (kind >= RECORD_KIND_COUNT) {
        return E_VERSION;
    }
    *record = (struct record){.kind = (enum record_kind)kind};
    fields_get(c, RECORD_BODY(record), formats[kind].fields, formats[kind].n);
    const struct stored_status *status = &record->server.status;
    if (kind == RECORD_SERVER &&
        (status->state >= SERVER_STATES || status->data >= SERVER_DATA_STATES ||
         status->startup > STARTUP_GATE)) {
        cur_fail(c);
    }
    const struct base_backup *b = &record->base_backup;
    if (kind == RECORD_BASE_BACKUP &&
        (b->slot >= BASE_BACKUPS_MAX || b->state >= BACKUP_STATES || b->method >= BACKUP_METHODS)) {
        cur_fail(c);
    }
    if (kind == RECORD_CHECK && record->check.found.n > CHECK_FINDINGS_MAX) {
        cur_fail(c);
    }
    if (kind == RECORD_DURABILITY && record->durability.state >= SYNC_STATES) {
        cur_fail(c);
    }
    if (kind == RECORD_BARRIER && record->barrier.is.state >= BARRIER_STATES) {
        cur_fail(c);
    }
    if (kind == RECORD_OLD_SECRETS && record->old_secrets.n > OLD_SECRETS_MAX) {
        cur_fail(c);
    }
    if (kind == RECORD_VERIFICATION && record->verification.objects.n > VERIFY_OBJECTS_MAX) {
        cur_fail(c);
    }
    return 0;
}

void entry_put_record(struct buf *b, const struct record *record)
{
    entry_begin(b, ENTRY_RECORD);
    record_put(b, record);
    entry_end(b);
}

int entry_read_record(struct cur *body, struct record *record)
{
    int rv = record_get_fields(body, cur_u8(body), record);
    return rv ? rv : cur_done(body) ? 0 : E_MALFORMED;
}

void entry_put_server(struct buf *b, const struct entry_server *e)
{
    entry_begin(b, ENTRY_SERVER);
    buf_u32(b, e->events);
    fields_put(b, &e->server, FIELDS(record_server_fields));
    entry_end(b);
}

int entry_read_server(struct cur *body, struct entry_server *e)
{
    struct record record;
    e->events = cur_u32(body);
    (void)record_get_fields(body, RECORD_SERVER, &record);
    e->server = record.server;
    return !cur_done(body) ? E_MALFORMED : e->events >> ON_CHOSEN ? E_VERSION : 0;
}

void records_encode(const struct records *records, struct buf *b)
{
    buf_lenenc(b, records->n);
    for (size_t i = 0; i < records->n; i++) {
        record_put(b, &records->all[i]);
    }
}

int records_decode(struct cur *c, struct records *records)
{
    for (uint64_t n = cur_lenenc(c); n && cur_ok(c); n--) {
        struct record record;
        int rv = record_get_fields(c, cur_u8(c), &record);
        if (rv || !cur_ok(c)) {
            return E_MALFORMED;
        }
        records_set(records, &record);
    }
    return 0;
}

void record_print(const struct record *record, struct buf *out)
{
    const struct record_format *format = &formats[record->kind];
    buf_printf(out, "record=%s", format->name);
    fields_print(out, RECORD_BODY(record), format->fields, format->n);
}
