/* session_statements.c: runs the statements of a client, as text or prepared, and answers them.
 *
 * Happy path: the statement runs on this worker (node/admin/sql.h), or it is sent to the loop, and
 * the session waits for the answer. If a command has several statements, they run one after the
 * other, as fast as the client reads the answers.
 *
 * A prepared statement is stored as its text, with the positions of its question marks. To execute
 * it, the values are written into the text, which then runs like any other statement: on this
 * worker, on the loop, or on the leader. Only its rows are sent in binary form. So every statement
 * that works as text can also be prepared.
 *
 * When a statement is prepared, the columns of its result are not known yet. Clients take them from
 * the result of each execution, as they do for SHOW statements of a server. A client that asks for
 * a cursor gets all rows together; servers do that, too.
 *
 * Failure modes: too many prepared statements or too much text: error 1461. An unknown prepared
 * statement: error 1243. Rows that need too much memory: error 1041. */
#include "node/serve/session.h"

#include "protocol/base/mem.h"
#include "protocol/wire/result.h"
#include "protocol/wire/statement.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void put_reply_or_submit(struct session *s, enum sql_outcome outcome, struct reply *reply,
                                struct sql_statement *statement)
{
    if (outcome == SQL_DONE) {
        session_put_reply(s, reply);
    } else {
        session_enter(s, SESSION_WAITING);
        worker_submit(s, statement);
    }
}

static void run_statement(struct session *s, const char *text, size_t n)
{
    struct reply reply = {.kind = REPLY_OK};
    struct sql_statement *statement = nullptr;
    /* the current view; a newer one may have arrived since the last statement */
    s->sql.view = s->worker->view;
    atomic_fetch_add_explicit(&s->worker->host->counters->questions, 1, memory_order_relaxed);
    enum sql_outcome outcome = s->worker->host->execute(&s->sql, text, n, &reply, &statement);
    put_reply_or_submit(s, outcome, &reply, statement);
}

void session_run_again(struct session *s, struct reply *told)
{
    struct reply reply = {.kind = REPLY_OK};
    struct sql_statement *statement = nullptr;
    s->sql.view = s->worker->view;
    enum sql_outcome outcome = s->worker->host->answer(&s->sql, told, &reply, &statement);
    put_reply_or_submit(s, outcome, &reply, statement);
}

void session_drop_rest(struct session *s)
{
    mem_free(s->batch.text);
    mem_free(s->batch.ends);
    s->batch = (struct session_batch){};
}

void session_run_rest(struct session *s)
{
    struct session_batch *b = &s->batch;
    while (s->state == SESSION_READY && b->at < b->n) {
        size_t from = b->at ? b->ends[b->at - 1] : 0, to = b->ends[b->at];
        b->at++;
        run_statement(s, b->text + from, to - from);
        if (s->state == SESSION_READY && b->at < b->n) {
            session_flush(s);
        }
        if (s->state == SESSION_READY && b->at < b->n &&
            env_stream_pending(s->stream) > SESSION_ANSWERS_MAX) {
            session_enter(s, SESSION_RESTING);
        }
    }
}

void session_run(struct session *s, const char *text, size_t n, bool binary)
{
    size_t *ends = nullptr;
    size_t count = s->many && !binary ? sql_split(text, n, &ends) : 1;
    session_drop_rest(s);
    s->batch.binary = binary;
    if (count == 1) {
        run_statement(s, text, n);
        return;
    }
    s->batch = (struct session_batch){.text = mem_dup(text, n), .ends = ends, .n = count};
    session_run_rest(s);
}

/* ---- answers to statements ---- */

/* An answer is OK, an error, or rows. Rows are sent as text, or in binary form for a prepared
 * statement. */

/* the width that clients are told for a text column, in characters */
constexpr int TEXT_CHARS = 1024;

static struct column describe_column(const struct table *t, size_t i)
{
    struct column c = COLUMN_TEXT(table_name(t, i), TEXT_CHARS),
                  number = COLUMN_U64(table_name(t, i));
    enum table_type type = table_type(t, i);
    if (type == TABLE_TEXT || type == TABLE_BLOB) {
        c.type = type == TABLE_BLOB ? TYPE_LONG_BLOB : c.type;
        return c;
    }
    static const struct {
        uint8_t type, length, decimals;
    } numbers[] = {[TABLE_LONG] = {TYPE_LONG, 11, 0},    [TABLE_SHORT] = {TYPE_SHORT, 6, 0},
                   [TABLE_DOUBLE] = {TYPE_DOUBLE, 0, 3}, [TABLE_FLOAT] = {TYPE_FLOAT, 0, 3},
                   [TABLE_NULL] = {TYPE_NULL, 0, 0},     [TABLE_DATETIME] = {TYPE_DATETIME, 19, 0}};
    if (type != TABLE_NUMBER) {
        number.type = numbers[type].type;
        number.length = numbers[type].length ? numbers[type].length : number.length;
        number.decimals = numbers[type].decimals;
    }
    if (table_has_null(t, i)) {
        number.flags &= (uint16_t)~COLUMN_NOT_NULL;
    }
    return number;
}

/* Puts "2026-12-18 10:00:00" in binary form: length, year (2 bytes), month, day, hour, minute,
 * second. */
static void put_binary_datetime(struct rowset *rs, const char *text)
{
    unsigned year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0;
    sscanf(text, "%4u-%2u-%2u %2u:%2u:%2u", &year, &month, &day, &hour, &minute, &second);
    rowset_fixed(rs,
                 7 | (uint64_t)year << 8 | (uint64_t)month << 24 | (uint64_t)day << 32 |
                     (uint64_t)hour << 40 | (uint64_t)minute << 48 | (uint64_t)second << 56,
                 8);
}

static void put_binary_cell(struct rowset *rs, uint8_t type, const char *cell, size_t len)
{
    double value;
    float single;
    uint64_t bits;
    uint32_t half;
    switch (type) {
    case TYPE_SHORT: rowset_fixed(rs, strtoull(cell, nullptr, 10), 2); break;
    case TYPE_LONG: rowset_fixed(rs, strtoull(cell, nullptr, 10), 4); break;
    case TYPE_LONGLONG: rowset_fixed(rs, strtoull(cell, nullptr, 10), 8); break;
    case TYPE_DOUBLE:
        value = strtod(cell, nullptr);
        memcpy(&bits, &value, sizeof value);
        rowset_fixed(rs, bits, sizeof value);
        break;
    case TYPE_FLOAT:
        single = strtof(cell, nullptr);
        memcpy(&half, &single, sizeof single);
        rowset_fixed(rs, half, sizeof single);
        break;
    case TYPE_DATETIME: put_binary_datetime(rs, cell); break;
    default: rowset_bytes(rs, cell, len); break;
    }
}

static void put_result_rows(struct session *s, const struct table *t, uint16_t status,
                            uint16_t warnings)
{
    size_t n = table_columns(t);
    struct column *columns = mem_array(n, sizeof *columns);
    for (size_t i = 0; i < n; i++) {
        columns[i] = describe_column(t, i);
    }
    struct rowset rs;
    rowset_begin(&rs, s->wire, s->caps, columns, n);
    rs.binary = s->batch.binary;
    for (size_t row = 0; row < table_rows(t); row++) {
        rowset_row(&rs);
        for (size_t i = 0; i < n; i++) {
            size_t len = 0;
            const char *cell = table_cell(t, row, i, &len);
            if (cell && rs.binary) {
                put_binary_cell(&rs, columns[i].type, cell, len);
            } else if (cell) {
                rowset_bytes(&rs, cell, len);
            } else {
                rowset_null(&rs);
            }
        }
    }
    rowset_end_with(&rs, status, warnings);
    mem_free(columns);
}

void session_put_reply(struct session *s, struct reply *reply)
{
    if (reply->kind == REPLY_ERROR) { /* the statements after an error do not run */
        s->batch.at = s->batch.n;
    }
    if (reply->denied) {
        session_note_access(s, reply->denied, true);
    }
    bool more = s->batch.at < s->batch.n;
    uint16_t status = session_status(s) | (more ? STATUS_MORE_RESULTS : 0);
    switch (reply->kind) {
    case REPLY_OK: {
        struct ok_info info = {.affected = reply->affected,
                               .status = status,
                               .warnings = reply->warnings,
                               .info = reply->message[0] ? reply->message : nullptr};
        put_ok_info(s->wire, s->caps, &info);
        break;
    }
    case REPLY_ERROR:
        put_err_text(s->wire, reply->code, reply->state[0] ? reply->state : nullptr,
                     reply->message);
        break;
    case REPLY_ROWS:
        if (session_count_memory(s, table_bytes_held(reply->table))) {
            put_result_rows(s, reply->table, status, reply->warnings);
        } else {
            put_err(
                s->wire, 1041, "HY000",
                "Out of memory: the clients of this node request too much at a time; LIMIT may help");
        }
        break;
    }
    sql_session_noted(&s->sql, reply);
    reply_free(reply);
    if (!more) {
        wire_seq_reset(s->wire);
    }
}

/* ---- prepared statements ---- */

constexpr int PREPARED_MAX = 1024; /* statements of one session */
/* bytes of all statements of one session: texts, parameters and long data */
constexpr int PREPARED_BYTES_MAX = 8 << 20;

struct prepared {
    struct prepared *next;
    uint32_t id;
    char *text;
    size_t n;
    /* positions of the question marks in the text; n_values of them */
    size_t *marks;
    struct statement_value *values; /* types are kept from one execution to the next */
    struct buf *given;              /* long data for each question mark; NULL: none was sent */
    size_t n_values;
    size_t bytes; /* its share of session.prepared_bytes */
    /* Too much long data was sent. The error is reported at the next execution, because
     * COM_STMT_SEND_LONG_DATA has no answer. */
    bool too_large;
};

static struct prepared **find_statement(struct session *s, uint32_t id)
{
    struct prepared **at = &s->prepared;
    id = id == STATEMENT_LAST ? s->last_prepared : id;
    while (*at && (*at)->id != id) {
        at = &(*at)->next;
    }
    return at;
}

static void put_unknown_statement(struct session *s, uint32_t id, const char *where)
{
    put_err(s->wire, 1243, "HY000", "Unknown prepared statement handler (%lu) given to %s",
            (unsigned long)id, where);
}

static void drop_long_data(struct session *s, struct prepared *p)
{
    for (size_t i = 0; p->given && i < p->n_values; i++) {
        s->prepared_bytes -= p->given[i].len;
        p->bytes -= p->given[i].len;
        p->values[i].is_given = false;
        buf_free(&p->given[i]);
    }
    mem_free(p->given);
    p->given = nullptr;
    p->too_large = false;
}

static void free_statement(struct session *s, struct prepared **at)
{
    struct prepared *p = *at;
    *at = p->next;
    drop_long_data(s, p);
    s->n_prepared--;
    s->prepared_bytes -= p->bytes;
    explicit_bzero(p->text, p->n); /* the text may contain a password */
    mem_free(p->text);
    mem_free(p->marks);
    mem_free(p->values);
    mem_free(p);
}

void session_close_statements(struct session *s)
{
    while (s->prepared) {
        free_statement(s, &s->prepared);
    }
    s->last_prepared = 0;
}

void session_prepare(struct session *s, const struct packet *packet)
{
    const char *text = (const char *)packet->data + 1;
    size_t n = packet->len - 1, *marks, n_values;
    struct reply reply = {.kind = REPLY_OK};
    s->last_prepared = 0;
    s->sql.view = s->worker->view;
    if (n > SQL_TEXT_MAX) {
        reply_error(&reply, ER_NET_PACKET_TOO_LARGE, "08S01",
                    "Got a packet bigger than 'max_allowed_packet' bytes");
    } else if (s->worker->host->prepare(&s->sql, text, n, &reply, &marks, &n_values)) {
        size_t bytes = n + n_values * (sizeof *marks + sizeof(struct statement_value));
        if (s->n_prepared == PREPARED_MAX || n_values > UINT16_MAX ||
            bytes > PREPARED_BYTES_MAX - s->prepared_bytes) {
            mem_free(marks);
            reply_error(
                &reply, 1461, "42000",
                "Can't create more than max_prepared_stmt_count statements (current value: %d)",
                PREPARED_MAX);
        } else {
            uint32_t id = ++s->prepared_id;
            struct prepared *p = mem_new(sizeof *p);
            *p = (struct prepared){.next = s->prepared,
                                   .id = id,
                                   .text = mem_dup(text, n),
                                   .n = n,
                                   .marks = marks,
                                   .values = mem_array(n_values, sizeof *p->values),
                                   .n_values = n_values,
                                   .bytes = bytes};
            s->prepared = p;
            s->n_prepared++;
            s->prepared_bytes += bytes;
            s->last_prepared = id;
            put_prepared(s->wire, s->caps, id, n_values);
            return;
        }
    }
    session_put_reply(s, &reply);
}

int session_execute(struct session *s, const struct packet *packet, struct errmsg *em)
{
    uint32_t id;
    int rv = statement_id(packet, &id, em);
    struct prepared *p = rv ? nullptr : *find_statement(s, id);
    if (!rv && !p) {
        put_unknown_statement(s, id, "mysqld_stmt_execute");
        return 0;
    }
    for (size_t i = 0; p && p->given && i < p->n_values; i++) {
        p->values[i].data = p->values[i].is_given ? p->given[i].data : nullptr;
        p->values[i].n = p->given[i].len;
    }
    rv = rv ? rv : statement_values(packet, s->caps, p->values, p->n_values, em);
    if (rv) {
        return rv;
    }
    LOCAL_SECRET(text, SQL_TEXT_MAX);
    size_t from = 0;
    for (size_t i = 0; i < p->n_values; i++) { /* the values replace the question marks */
        buf_bytes(&text, p->text + from, p->marks[i] - from);
        statement_value_put(&text, &p->values[i]);
        from = p->marks[i] + 1;
    }
    buf_bytes(&text, p->text + from, p->n - from);
    if (text.err || p->too_large) {
        put_err(s->wire, ER_NET_PACKET_TOO_LARGE, nullptr,
                "Got a packet bigger than 'max_allowed_packet' bytes");
    } else {
        session_run(s, (const char *)text.data, text.len, true);
    }
    drop_long_data(s, p);
    return 0;
}

/* This command has no answer, not even an error. */
void session_take_long_data(struct session *s, const struct packet *packet)
{
    uint32_t id;
    uint16_t at;
    const uint8_t *data;
    size_t n;
    if (statement_id(packet, &id, nullptr) ||
        statement_long_data(packet, &at, &data, &n, nullptr)) {
        return;
    }
    struct prepared *p = *find_statement(s, id);
    if (!p || at >= p->n_values) {
        return;
    }
    if (n > PREPARED_BYTES_MAX - s->prepared_bytes) {
        p->too_large = true;
        return;
    }
    if (!p->given) {
        p->given = mem_array(p->n_values, sizeof *p->given);
        for (size_t i = 0; i < p->n_values; i++) {
            buf_init(&p->given[i], PREPARED_BYTES_MAX);
        }
    }
    buf_bytes(&p->given[at], data, n);
    p->values[at].is_given = true;
    p->bytes += n;
    s->prepared_bytes += n;
}

int session_fetch(struct session *s, const struct packet *packet, struct errmsg *em)
{
    uint32_t id;
    int rv = statement_id(packet, &id, em);
    if (!rv) {
        put_err(s->wire, 1421, "HY000", "The statement (%lu) has no open cursor.",
                (unsigned long)id);
    }
    return rv;
}

int session_reset_statement(struct session *s, const struct packet *packet, struct errmsg *em)
{
    uint32_t id;
    int rv = statement_id(packet, &id, em);
    struct prepared *p = rv ? nullptr : *find_statement(s, id);
    if (p) {
        drop_long_data(s, p);
        put_ok(s->wire, s->caps);
    } else if (!rv) {
        put_unknown_statement(s, id, "mysqld_stmt_reset");
    }
    return rv;
}

/* This command has no answer. */
void session_close_statement(struct session *s, const struct packet *packet)
{
    uint32_t id;
    struct prepared **at = statement_id(packet, &id, nullptr) ? nullptr : find_statement(s, id);
    if (at && *at) {
        free_statement(s, at);
    }
}
