/* apply.c: sends the reverse changes to the source, as row events in BINLOG statements.
 *
 * Row events fire no trigger, and keep every value exact. The changes are reversed one by one, the
 * newest first, so that a unique key never has a value twice: the undo of SET pos = pos + 1 works.
 * An update carries only the key and the columns to restore; the server keeps all others.
 *
 * The server compares no old values here. The rows are locked and compared before (judge.c). */
#include "tools/rows/undo/undo_impl.h"

#include <openssl/evp.h>

/* clang-format off */
#define MSG_NEEDS_FULL_IMAGE \
    "%s has generated columns, which need binlog_row_image=FULL while row events are applied, and the account may not set that for its session.\n" \
    "Set it globally for the duration of the undo, or use --sql"
/* clang-format on */

/* of the events of one statement, unless a row is larger */
constexpr int STATEMENT_BYTES = 512 << 10;
constexpr int TIME_BYTES = 8; /* most bytes of a DATETIME or TIMESTAMP in a row image */

/* The present time, by the source's clock and in its default time zone. */
struct now {
    unsigned year, month, day, hour, minute, second, micros;
    uint32_t unix_time;
};

/* One BINLOG statement. Its table maps come first, then its row events. */
struct statement {
    struct undo *u;
    struct now now;
    struct buf maps, events;
    bool *has_map;        /* for each table number */
    size_t last_event;    /* where it begins in `events` */
    struct buf last_head; /* its body up to the first row */
    uint8_t last_type;
    struct buf head;
};

/* ---- events ---- */

static size_t checksum_size(const struct undo *u)
{
    struct span event;
    return event_crc_size(log_decoder_format(u->decoder, &event), EVENT_TABLE_MAP);
}

/* The source logs the new transaction with the time in these headers. */
static void begin_event(const struct statement *s, struct buf *out, uint8_t type)
{
    buf_u32(out, s->now.unix_time);
    buf_u8(out, type);
    buf_u32(out, s->u->source.server_id);
    buf_zero(out, 4 + 4 + 2); /* size, position, flags */
}

static void end_event(const struct statement *s, struct buf *out, size_t begin)
{
    buf_zero(out, checksum_size(s->u));
    buf_put_u32(out, begin + 9, (uint32_t)(out->len - begin));
    if (!out->err && checksum_size(s->u)) {
        event_crc_set(out->data + begin, out->len - begin);
    }
}

static void put_table_map(struct statement *s, const struct table *t)
{
    constexpr int ID_BYTES = 6;
    size_t begin = s->maps.len;
    begin_event(s, &s->maps, EVENT_TABLE_MAP);
    buf_u48(&s->maps, t->number + 1u);
    buf_bytes(&s->maps, t->body.data + ID_BYTES, t->body.len - ID_BYTES);
    end_event(s, &s->maps, begin);
    s->has_map[t->number] = true;
}

/* Appends a row with the images in `before` and `after`; NULL: it has no such image. */
static void put_row(struct statement *s, const struct table *t, const struct cell *before,
                    const struct cell *after)
{
    static const uint8_t types[2][ROWS_KINDS] = {
        {EVENT_WRITE_ROWS, EVENT_UPDATE_ROWS, EVENT_DELETE_ROWS},
        {EVENT_WRITE_ROWS_V1, EVENT_UPDATE_ROWS_V1, EVENT_DELETE_ROWS_V1}};
    bool is_v1 = s->u->source.dialect.has_v1_row_events;
    uint8_t type = types[is_v1][!before ? ROWS_INSERT : after ? ROWS_UPDATE : ROWS_DELETE];
    const struct cell *images[] = {before, after};
    if (!s->has_map[t->number]) {
        put_table_map(s, t);
    }
    buf_reset(&s->head);
    buf_u48(&s->head, t->number + 1u);
    buf_u16(&s->head, ROWS_NO_FOREIGN_KEY_CHECKS); /* see constraints_check.c */
    if (!is_v1) {
        buf_u16(&s->head, 2); /* bytes of the extra data, with this length */
    }
    buf_lenenc(&s->head, t->map.n);
    for (size_t i = 0; i < 2; i++) {
        if (images[i]) {
            rows_put_columns(&s->head, images[i], t->map.n);
        }
    }
    if (!s->events.len || type != s->last_type || s->head.len != s->last_head.len ||
        memcmp(s->head.data, s->last_head.data, s->head.len) != 0) {
        if (s->events.len) {
            end_event(s, &s->events, s->last_event);
        }
        s->last_event = s->events.len;
        s->last_type = type;
        begin_event(s, &s->events, type);
        buf_bytes(&s->events, s->head.data, s->head.len);
        buf_move(&s->last_head, &s->head);
    }
    for (size_t i = 0; i < 2; i++) {
        if (images[i]) {
            rows_put_image(&s->events, images[i], t->map.n);
        }
    }
}

static bool send_events(struct undo *u, const struct buf *events)
{
    constexpr int ER_DUPLICATE = 1062;
    constexpr int ER_CHECK = 3819;
    constexpr int ER_CACHE_FULL = 1197;
    struct run *r = u->r;
    LOCAL_BUF(sql, 2 * (size_t)VALUE_MAX);
    size_t n = (events->len + 2) / 3 * 4;
    buf_str(&sql, "BINLOG '");
    uint8_t *to = events->err || n + 16 > u->packet_max ? nullptr : buf_reserve(&sql, n + 1);
    if (!to) {
        return undo_refuse(
            u, "setting",
            "a row needs a statement of %zu bytes, but max_allowed_packet of %s is %zu. Raise it",
            n + 16, u->source.name, u->packet_max);
    }
    sql.len += (size_t)EVP_EncodeBlock(to, events->data, (int)events->len);
    buf_str(&sql, "'");
    if (!run_ok(r) || server_query(r, &u->source, buf_cstr(&sql), &r->rows)) {
        return run_ok(r);
    }
    switch (r->failure.number) {
    case ER_DUPLICATE:
    case ER_CHECK:
        u->refusal = "constraint";
        run_explain(
            r,
            "The old values of a row conflict with later changes. Correct the row that the server names, and run the command again");
        break;
    case ER_CACHE_FULL: run_explain(r, "Use --batch"); break;
    case ER_UNKNOWN:
    case ER_SPECIFIC_ACCESS_DENIED:
        run_explain(r,
                    "The account needs %s, and INSERT, UPDATE and DELETE on the tables. "
                    "--sql prints statements that need less",
                    u->source.dialect.binlog_privilege);
        break;
    default: break;
    }
    return false;
}

static void statement_send(struct statement *s, size_t n_tables)
{
    constexpr int FLAGS_AT = EVENT_HEADER_SIZE + 6;
    if (!s->events.len && !s->events.err) {
        return;
    }
    buf_put_u8(&s->events, s->last_event + FLAGS_AT,
               ROWS_NO_FOREIGN_KEY_CHECKS | ROWS_STATEMENT_END);
    end_event(s, &s->events, s->last_event);
    buf_bytes(&s->maps, s->events.data, s->events.len);
    s->maps.err = s->maps.err ? s->maps.err : s->events.err;
    send_events(s->u, &s->maps);
    buf_reset(&s->maps);
    buf_reset(&s->events);
    memset(s->has_map, 0, n_tables);
}

/* ---- changes ---- */

static uint8_t *put_big_endian(uint8_t *to, uint64_t value, size_t width)
{
    while (width--) {
        *to++ = (uint8_t)(value >> 8 * width);
    }
    return to;
}

/* The present time as a value of the column. It points into `bytes`. */
static struct cell now_cell(const struct now *now, const struct table_map_column *column,
                            uint8_t bytes[TIME_BYTES])
{
    static const unsigned tens[] = {1000000, 100000, 10000, 1000, 100, 10, 1};
    uint8_t *end = bytes;
    uint64_t date = (now->year * 100ull + now->month) * 100 + now->day,
             days = (now->year * 13ull + now->month) << 5 | now->day;
    unsigned digits = column->size < 6 ? column->size : 6, width = (digits + 1) / 2;
    switch (column->type) {
    case TYPE_TIMESTAMP: end = le_put(end, now->unix_time, 4); break;
    case TYPE_TIMESTAMP2: end = put_big_endian(end, now->unix_time, 4); break;
    case TYPE_DATETIME:
        end = le_put(end, ((date * 100 + now->hour) * 100 + now->minute) * 100 + now->second, 8);
        break;
    default:
        end = put_big_endian(
            end, 1ull << 39 | days << 17 | now->hour << 12 | now->minute << 6 | now->second, 5);
    }
    /* Each byte of the fraction has two digits. */
    end = put_big_endian(end, now->micros / tens[digits] * tens[digits] / tens[2 * width], width);
    struct span span = {bytes, (size_t)(end - bytes)};
    return (struct cell){.state = CELL_VALUE, .packed = span, .value = span};
}

bool change_restores(struct undo *u, const struct table *t, const struct row *row, size_t column)
{
    return t->columns[column].role == (row->is_only_time ? ROLE_AUTO_TIME : ROLE_PLAIN) &&
           change_alters(u, t, column);
}

/* Makes t->after the key by which the server finds the row, and t->before what it sets there. */
static void put_reverse_update(struct statement *s, struct table *t, const struct row *row,
                               uint8_t (*times)[TIME_BYTES])
{
    bool restores_any = false;
    generated_mark(s->u, t);
    for (size_t i = 0; i < t->map.n; i++) {
        const struct column_facts *c = &t->columns[i];
        bool restores = change_restores(s->u, t, row, i) || (c->is_sent && c->is_involved);
        if (i >= t->schema.n || !t->schema.columns[i].is_key) {
            t->after[i].state = CELL_ABSENT;
        }
        if (!restores && c->role == ROLE_AUTO_TIME && !row->is_only_time) {
            t->before[i] = now_cell(&s->now, &t->map.columns[i], times[i]);
        } else if (!restores) {
            t->before[i].state = CELL_ABSENT;
        }
        restores_any = restores_any || restores;
    }
    if (restores_any) {
        put_row(s, t, t->after, t->before);
    }
}

static void put_reverse_change(struct statement *s, uint32_t change, uint8_t (*times)[TIME_BYTES])
{
    const struct row *row = &s->u->rows[s->u->changes[change].row];
    struct table *t = table_by_number(s->u, row->table);
    if (row->verdict != VERDICT_RESTORE) {
        return;
    }
    enum rows_kind kind = change_load(s->u, t, change);
    if (kind == ROWS_UPDATE) {
        put_reverse_update(s, t, row, times);
    } else if (kind == ROWS_DELETE) {
        put_row(s, t, nullptr, t->before);
    } else {
        for (size_t i = 0; i < t->map.n; i++) {
            if (i >= t->schema.n || !t->schema.columns[i].is_key) {
                t->after[i].state = CELL_ABSENT;
            }
        }
        put_row(s, t, t->after, nullptr);
    }
}

/* Not every account may set these. */
static void try_setting(struct undo *u, const char *name, const char *value)
{
    struct attempt attempt = run_attempt(u->r);
    if (run_ok(u->r) && !server_ask(u->r, &u->source, "SET SESSION %s = %s", name, value) &&
        u->source.conn && u->r->failure.number) {
        run_recover(u->r, attempt, nullptr);
    }
}

static bool read_now(struct undo *u, struct now *now)
{
    unsigned long unix_time = 0;
    const char *text = server_value(u->r, &u->source,
                                    "SELECT CONCAT(NOW(6), ' ', UNIX_TIMESTAMP())");
    if (sscanf(text, "%u-%u-%u %u:%u:%u.%u %lu", &now->year, &now->month, &now->day, &now->hour,
               &now->minute, &now->second, &now->micros, &unix_time) != 8) {
        run_fail(u->r, ERROR_server_error, "%s: cannot read its time: '%s'", u->source.name, text);
    }
    now->unix_time = (uint32_t)unix_time;
    return run_ok(u->r);
}

bool apply_range(struct undo *u, struct range range)
{
    size_t n_tables = 0, columns = 1;
    for (const struct table *t = u->tables; t; t = t->next, n_tables++) {
        columns = t->map.n > columns ? t->map.n : columns;
    }
    size_t bytes = u->packet_max / 4 < STATEMENT_BYTES ? u->packet_max / 4 : STATEMENT_BYTES;
    uint8_t (*times)[TIME_BYTES] = mem_array(columns, sizeof *times);
    struct statement s = {.u = u,
                          .maps.max = VALUE_MAX,
                          .events.max = VALUE_MAX,
                          .head.max = RUN_TEXT_MAX,
                          .has_map = mem_array(n_tables, sizeof(bool))};
    /* Generated columns and the present time are computed as for any other client. */
    server_ask(u->r, &u->source, "SET time_zone = DEFAULT, sql_mode = DEFAULT");
    try_setting(u, "timestamp", "DEFAULT"); /* earlier events have stopped the session's clock */
    read_now(u, &s.now);
    for (uint32_t at = range.end; at > range.begin && run_ok(u->r);) {
        put_reverse_change(&s, --at, times);
        if (at == range.begin || s.events.len + change_size(u, at - 1) > bytes) {
            progress_show(u->n_changes - at, u->n_changes, "restoring rows");
            statement_send(&s, n_tables);
        }
    }
    server_ask(u->r, &u->source, "SET " SESSION_TO_COMPARE);
    buf_free(&s.maps);
    buf_free(&s.events);
    buf_free(&s.head);
    buf_free(&s.last_head);
    mem_free(s.has_map);
    mem_free(times);
    return run_ok(u->r);
}

/* ---- before the first transaction ---- */

bool apply_check_settings(struct undo *u)
{
    static const struct {
        const char *name, *wanted, *why;
    } settings[] = {
        {"slave_exec_mode", "STRICT", "it would overwrite conflicting rows"},
        {"replica_exec_mode", "STRICT", "it would overwrite conflicting rows"},
        {"slave_run_triggers_for_rbr", "NO", "triggers would fire a second time"},
        {"sql_log_bin", "ON", "replicas would not get the undo"},
    };
    LOCAL_BUF(names, RUN_TEXT_MAX);
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        sql_literal(&names, i ? ", " : "", settings[i].name);
    }
    server_ask(
        u->r, &u->source,
        "SHOW VARIABLES WHERE Variable_name IN (%s, 'slave_skip_errors', 'replica_skip_errors')",
        buf_cstr(&names));
    const char *skipped = rows_find(&u->r->rows, "", "replica_skip_errors");
    skipped = skipped ? skipped : rows_find(&u->r->rows, "", "slave_skip_errors");
    u->skips_errors = !skipped || strcmp(skipped, "OFF") != 0;
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        const char *value = rows_find(&u->r->rows, "", settings[i].name);
        if (value && strcmp(value, settings[i].wanted) != 0) {
            undo_refuse(u, "setting", "%s has %s=%s, so %s. It must be %s", u->source.name,
                        settings[i].name, value, settings[i].why, settings[i].wanted);
        }
    }
    return run_ok(u->r);
}

/* With another row image, MariaDB does not read the columns that it needs to keep the index of a
 * virtual column right. */
static void check_row_image(struct undo *u)
{
    bool is_full = !strcmp(server_value(u->r, &u->source, "SELECT @@SESSION.binlog_row_image"),
                           "FULL");
    for (const struct table *t = u->tables; t && !is_full; t = t->next) {
        for (size_t i = 0; i < t->map.n; i++) {
            if (t->columns[i].role == ROLE_DERIVED) {
                undo_refuse(u, "setting", MSG_NEEDS_FULL_IMAGE, t->label);
            }
        }
    }
}

bool apply_prepare(struct undo *u)
{
    LOCAL_BUF(format, RUN_TEXT_MAX);
    struct span event;
    struct errmsg em;
    try_setting(u, "binlog_format", "ROW");
    try_setting(u, "binlog_row_image", "FULL"); /* so that the undo can be undone */
    /* otherwise the text of the BINLOG statements is logged too */
    try_setting(u, u->source.dialect.log_statement_text, "OFF");
    check_row_image(u);
    if (u->source.dialect.replay_needs_row_format &&
        !strcmp(server_value(u->r, &u->source, "SELECT @@SESSION.binlog_format"), "STATEMENT")) {
        undo_refuse(
            u, "setting",
            "%s has binlog_format=STATEMENT, with which it refuses row events. Set it to ROW, or use --sql",
            u->source.name);
    }
    log_decoder_format(u->decoder, &event);
    if (event_build_format(&format, event.data, event.len, EVENT_FDE_CREATED_0, &em)) {
        return run_fail(u->r, ERROR_binlog_unreadable, "%s", em.text);
    }
    if (send_events(u, &format) && u->source.dialect.has_gtid_sets) {
        server_ask(u->r, &u->source, "SET gtid_next = AUTOMATIC"); /* that event has unset it */
    }
    return run_ok(u->r);
}
