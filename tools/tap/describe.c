/* describe.c: follows the dialogue of a client and a server, and says what each packet means.
 *
 * Happy path: the server greets, and the client logs in. Then the client sends commands, maybe
 * several before the first answer. d->expects says which packet of an answer comes next.
 *
 * Passwords are kept out by these rules:
 * - Until a login has ended, nothing that the client sends is shown, apart from the user's name. So
 *   the rule holds for every plugin. The server's challenges are not shown either.
 * - A statement, a row or an event is shown up to the first word that may announce a password. It
 * is not parsed, so no quote, comment or character set can mislead the rule.
 * - The answer to such a statement may repeat it. Its columns and rows are not shown, and its error
 *   only up to the first quote.
 *
 * Failure modes: after a packet that does not fit into the dialogue, nothing more is shown. */
#include "tools/tap/decode_impl.h"

#include "protocol/wire/command.h"
#include "protocol/wire/result.h"
#include "tools/common/client/out.h"

#include <string.h>
#include <strings.h>

/* the first byte of a packet of the server */
constexpr int KIND_OK = 0x00;
constexpr int KIND_MORE_DATA = 0x01;
constexpr int KIND_FILE = 0xfb;
constexpr int KIND_END = 0xfe;
constexpr int KIND_ERROR = 0xff;

/* ---- texts that may have passwords ---- */

/* Returns how many bytes may be shown, or SIZE_MAX if there is no sign of a password. */
static size_t find_secret(const struct tap_decoder *d, const void *text, size_t n)
{
    /* The last one is for SHOW WARNINGS after a syntax error. */
    static const char *const words[] = {"identified", "password", "passwd",
                                        "pwd",        "secret",   "authentication_string",
                                        "crypt(",     "://",      "near '"};
    size_t n_words = sizeof words / sizeof *words - !d->had_secret;
    for (size_t at = 0; at < n; at++) {
        const char *here = (const char *)text + at;
        for (size_t i = 0; i < n_words; i++) {
            if ((*here | 0x20) == words[i][0] && strlen(words[i]) <= n - at &&
                strncasecmp(here, words[i], strlen(words[i])) == 0) {
                return at + strlen(words[i]);
            }
        }
    }
    return SIZE_MAX;
}

static void blank_from(struct tap_line *line, size_t at)
{
    line->public = at < line->public ? at : line->public;
}

/* Adds a text of a peer to the line, of which the first `public` bytes may be shown. */
static void put_public(struct tap_line *line, const void *text, size_t n, size_t public)
{
    size_t room = line->text.len < TAP_SHOWN_MAX ? TAP_SHOWN_MAX - line->text.len : 0;
    size_t shown = n < public ? n : public;
    out_plain(&line->text, text, shown < room ? shown : room);
    buf_str(&line->text, public != SIZE_MAX ? " <blanked>" : shown > room ? "..." : "");
}

static void put_name(struct tap_line *line, const char *before, const void *name, size_t n)
{
    buf_str(&line->text, before);
    put_public(line, name, n, SIZE_MAX);
}

/* Adds a text of the packet up to the first sign of a password. False: there is such a sign. */
static bool put_text(const struct tap_decoder *d, struct tap_line *line, const void *text, size_t n)
{
    size_t public = find_secret(d, text, n);
    put_public(line, text, n, public);
    if (public != SIZE_MAX) {
        blank_from(line, (size_t)((const uint8_t *)text - line->packet.data) + public);
    }
    return public == SIZE_MAX;
}

/* For the bytes that the line does not describe, but --hex prints. */
static void blank_secrets(const struct tap_decoder *d, struct tap_line *line)
{
    size_t n = line->packet.len < TAP_SHOWN_MAX ? line->packet.len : TAP_SHOWN_MAX;
    blank_from(line, find_secret(d, line->packet.data, n));
}

static size_t offset_of(const struct tap_line *line, const struct cur *c)
{
    return cur_ok(c) ? (size_t)(c->p - line->packet.data) : 0;
}

/* ---- commands and their answers ---- */

static void expect_next_answer(struct tap_decoder *d)
{
    switch (d->n_commands ? d->commands[0].kind : COM_QUIT) {
    case COM_QUIT: d->expects = EXPECTS_NOTHING; break;
    case COM_CHANGE_USER: d->expects = EXPECTS_LOGIN; break;
    case COM_FIELD_LIST:
    case COM_STMT_FETCH: d->expects = EXPECTS_ROWS; break;
    case COM_BINLOG_DUMP:
    case COM_BINLOG_DUMP_GTID: d->expects = EXPECTS_EVENTS; break;
    default: d->expects = EXPECTS_ANSWER; break;
    }
}

static void add_command(struct tap_decoder *d, uint8_t kind, bool is_secret)
{
    if (kind == COM_QUIT || kind == COM_STMT_CLOSE || kind == COM_STMT_SEND_LONG_DATA) {
        return; /* they have no answer */
    }
    if (d->n_commands == TAP_COMMANDS_MAX) {
        tap_lose_track(d);
        return;
    }
    d->had_secret |= is_secret && kind != COM_CHANGE_USER;
    d->prepared_secret |= is_secret && kind == COM_STMT_PREPARE;
    d->commands[d->n_commands++] = (struct tap_command){kind, is_secret};
    if (d->n_commands == 1) {
        expect_next_answer(d);
    }
}

static void finish_command(struct tap_decoder *d)
{
    if (d->n_commands) {
        memmove(d->commands, d->commands + 1, --d->n_commands * sizeof *d->commands);
    }
    expect_next_answer(d);
}

/* Returns NULL for an unknown command. */
static const char *command_name(uint8_t kind)
{
    switch (kind) {
    case COM_QUIT: return "quit";
    case COM_INIT_DB: return "use";
    case COM_QUERY: return "query";
    case COM_FIELD_LIST: return "list columns";
    case COM_STATISTICS: return "statistics";
    case COM_PROCESS_KILL: return "kill";
    case COM_DEBUG: return "debug";
    case COM_PING: return "ping";
    case COM_CHANGE_USER: return "change user";
    case COM_BINLOG_DUMP:
    case COM_BINLOG_DUMP_GTID: return "dump";
    case COM_REGISTER_SLAVE: return "register replica";
    case COM_STMT_PREPARE: return "prepare";
    case COM_STMT_EXECUTE: return "execute";
    case COM_STMT_SEND_LONG_DATA: return "long data";
    case COM_STMT_CLOSE: return "close statement";
    case COM_STMT_RESET: return "reset statement";
    case COM_SET_OPTION: return "set option";
    case COM_STMT_FETCH: return "fetch";
    case COM_RESET_CONNECTION: return "reset connection";
    default: return nullptr;
    }
}

/* ---- the dump ---- */

static void describe_dump_request(struct tap_line *line)
{
    struct binlog_dump dump;
    if (command_binlog_dump(&line->packet, &dump, nullptr)) {
        buf_str(&line->text, " (malformed)");
        return;
    }
    buf_printf(&line->text, " server_id=%lu flags=0x%x", (unsigned long)dump.server_id, dump.flags);
    put_name(line, " file=", dump.file, strlen(dump.file));
    buf_printf(&line->text, " position=%llu", (unsigned long long)dump.pos);
    if (dump.by_gtid) {
        LOCAL_GTIDS(set) = gtid_set_new(FLAVOUR_MYSQL);
        LOCAL_BUF(text, 16 * TAP_KEPT_MAX);
        struct cur c = cur_of(dump.gtids, dump.ngtids);
        if (dump.ngtids && gtid_set_decode(set, &c, nullptr)) {
            buf_str(&text, "(malformed)");
        }
        gtid_set_print(set, &text);
        put_name(line, " gtids=", text.data, text.len);
    }
}

/* Remembers what later events and ACKs need, and appends what the event says. */
static void read_event(struct tap_decoder *d, const struct stream_packet *s, uint8_t type,
                       struct buf *info)
{
    struct event_gtid gtid;
    if (type == EVENT_FORMAT_DESCRIPTION) {
        (void)event_format_read(s->event, s->n, &d->format, nullptr);
    } else if (!d->format.version[0]) { /* so far only the event itself tells of its checksum */
        d->format.checksum = CHECKSUM_CRC32;
        d->format.checksum = event_crc_check(&d->format, s->event, s->n, nullptr) ? CHECKSUM_NONE
                                                                                  : CHECKSUM_CRC32;
    }
    if (event_is_gtid(type)) {
        bool is_read = !event_gtid_read(&d->format, s->event, s->n, &gtid, nullptr);
        d->gtid = is_read ? gtid.gtid : (struct gtid){};
    }
    event_info(&d->format, s->event, s->n, info);
}

static void describe_event(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int SEMISYNC_HEAD = 3; /* bytes before the event */
    const struct packet *p = &line->packet;
    struct stream_packet s;
    struct event_header h;
    /* An event's time may begin with the magic byte too, so its size has to decide. */
    bool semisync = p->len >= SEMISYNC_HEAD + EVENT_HEADER_SIZE && p->data[1] == SEMISYNC_MAGIC &&
                    event_size(p->data + SEMISYNC_HEAD) == line->size - SEMISYNC_HEAD;
    if (stream_parse(p, semisync, &s, nullptr) || s.kind != STREAM_EVENT ||
        event_peek(s.event, s.n, &h, nullptr)) {
        tap_lose_track(d);
        return;
    }
    LOCAL_BUF(info, 16 * TAP_KEPT_MAX);
    if (p->len == line->size) {
        read_event(d, &s, h.type, &info);
    }
    buf_printf(&line->text, "event %s end=%lu%s%s", event_type_name(h.type),
               (unsigned long)h.log_pos,
               s.wants_ack ? " [semi-sync: ACK wanted]"
               : semisync  ? " [semi-sync]"
                           : "",
               info.len ? " " : "");
    size_t public = find_secret(d, info.data, info.len);
    put_public(line, info.data, info.len, public);
    blank_secrets(d, line);
    if ((public != SIZE_MAX && line->public == SIZE_MAX) || h.type == EVENT_QUERY_COMPRESSED) {
        blank_from(line, (size_t)(s.event - p->data) + EVENT_HEADER_SIZE);
    }
    if (s.wants_ack) {
        d->acked += d->asked - d->acked == TAP_ASKS_MAX;
        d->asks[d->asked++ % TAP_ASKS_MAX] = (struct tap_ask){h.log_pos, line->now, d->gtid};
    }
}

static void describe_ack(struct tap_decoder *d, struct tap_line *line)
{
    struct cur c = packet_body(&line->packet);
    uint64_t position = cur_u64(&c);
    size_t n;
    const uint8_t *file = cur_rest(&c, &n);
    put_name(line, "ACK ", file, n);
    buf_printf(&line->text, ":%llu", (unsigned long long)position);
    for (size_t i = d->acked; i < d->asked; i++) {
        const struct tap_ask *ask = &d->asks[i % TAP_ASKS_MAX];
        char gtid[GTID_TEXT_SIZE];
        if (ask->position != (uint32_t)position) {
            continue;
        }
        if (ask->gtid.flavour) {
            gtid_text(&ask->gtid, gtid, sizeof gtid);
            put_name(line, " for ", gtid, strlen(gtid));
        }
        buf_printf(&line->text, " after %.3f ms",
                   line->now > ask->at ? (double)(line->now - ask->at) / 1000 : 0);
        d->acked = i + 1; /* an ACK covers all events before it */
        break;
    }
}

/* ---- the client ---- */

/* Adds the user's name, and blanks all that follows it. */
static void put_user(struct tap_line *line, struct cur *c)
{
    size_t n;
    const char *user = cur_str_nul(c, &n);
    put_name(line, " user=", user, cur_ok(c) ? n : 0);
    buf_str(&line->text, " proof=<blanked>");
    blank_from(line, offset_of(line, c));
}

static void describe_response(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int RESPONSE_HEAD = 32; /* bytes before the user's name */
    struct cur c = cur_of(line->packet.data, line->packet.len);
    uint32_t caps = cur_u32(&c);
    cur_skip(&c, RESPONSE_HEAD - 4);
    if (!cur_ok(&c) || !(caps & CAP_PROTOCOL_41) || line->packet.seq != 1) {
        tap_lose_track(d);
        return;
    }
    d->caps &= caps;
    d->has_response = true;
    if (caps & CAP_SSL && cur_done(&c)) {
        buf_str(&line->text, "request for TLS");
        d->is_blind = true;
        d->why_blind =
            "TLS hides the rest. To see it, disable TLS in this client: --ssl-mode=DISABLED (mysql), --skip-ssl (mariadb), "
            "SOURCE_SSL=0, GET_SOURCE_PUBLIC_KEY=1 (MySQL replica), MASTER_SSL=0 (MariaDB replica), sslMode=DISABLED (JDBC), "
            "database.ssl.mode=disabled (Debezium), ssl_mode=disabled (holdfast source set)";
        return;
    }
    buf_printf(&line->text, "login capabilities=0x%08lx", (unsigned long)caps);
    put_user(line, &c);
}

static void describe_command(struct tap_decoder *d, struct tap_line *line)
{
    const struct packet *p = &line->packet;
    struct cur c = packet_body(p);
    struct register_slave replica;
    uint8_t kind = packet_kind(p);
    const char *text = (const char *)p->data + 1;
    size_t n = p->len - 1;
    if (!command_name(kind)) {
        buf_printf(&line->text, "unknown command 0x%02x", kind);
        blank_from(line, 1);
        return;
    }
    buf_str(&line->text, command_name(kind));
    switch (kind) {
    case COM_QUERY:
    case COM_INIT_DB:
    case COM_STMT_PREPARE:
        if (kind == COM_QUERY && command_query(p, d->caps, &text, &n, nullptr)) {
            buf_str(&line->text, " (malformed)");
            blank_from(line, 1);
        } else {
            buf_u8(&line->text, ' ');
            put_text(d, line, text, n);
        }
        break;
    case COM_CHANGE_USER: put_user(line, &c); return;
    case COM_REGISTER_SLAVE:
        blank_from(line, 5); /* report_password follows */
        if (!command_register_slave(p, &replica, nullptr)) {
            buf_printf(&line->text, " server_id=%lu port=%u", (unsigned long)replica.server_id,
                       replica.port);
            put_name(line, " host=", replica.host, strlen(replica.host));
        }
        explicit_bzero(&replica, sizeof replica);
        break;
    case COM_BINLOG_DUMP:
    case COM_BINLOG_DUMP_GTID: describe_dump_request(line); break;
    case COM_STMT_EXECUTE:
    case COM_STMT_SEND_LONG_DATA:
    case COM_STMT_FETCH:
        buf_printf(&line->text, " statement=%lu", (unsigned long)cur_u32(&c));
        blank_from(line, d->prepared_secret ? 5 : SIZE_MAX);
        break;
    default: break;
    }
    blank_secrets(d, line);
}

static bool is_logging_in(const struct tap_decoder *d)
{
    size_t i = 0;
    while (i < d->n_commands && d->commands[i].kind != COM_CHANGE_USER) {
        i++;
    }
    return i < d->n_commands;
}

void tap_describe_client(struct tap_decoder *d, struct tap_line *line)
{
    const struct packet *p = &line->packet;
    bool is_command = p->len && p->seq == 0;
    if (!d->has_response) {
        describe_response(d, line);
    } else if (is_logging_in(d)) {
        buf_str(&line->text, is_command ? "command before the end of the login <blanked>"
                                        : "login continues <blanked>");
        blank_from(line, 0);
        if (is_command) {
            add_command(d, packet_kind(p), true);
        }
    } else if (d->expects == EXPECTS_FILE_END) {
        buf_str(&line->text, p->len ? "part of the file" : "end of the file");
        blank_from(line, d->commands[0].is_secret ? 0 : SIZE_MAX);
        blank_secrets(d, line);
        d->expects = p->len ? EXPECTS_FILE_END : EXPECTS_ANSWER;
    } else if (d->expects == EXPECTS_EVENTS && packet_kind(p) == SEMISYNC_MAGIC) {
        describe_ack(d, line);
    } else if (is_command) {
        describe_command(d, line);
        /* the part of a long statement that was not kept may have a password */
        add_command(d, packet_kind(p),
                    (line->public != SIZE_MAX && packet_kind(p) != COM_REGISTER_SLAVE) ||
                        p->len < line->size);
    } else {
        tap_lose_track(d);
    }
}

/* ---- the server ---- */

static void describe_greeting(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int PROTOCOL = 10;
    constexpr int SALT_HEAD = 9;
    constexpr int SALT_TAIL = 13;
    struct cur c = packet_body(&line->packet);
    size_t n;
    const char *version = cur_str_nul(&c, &n);
    uint32_t id = cur_u32(&c);
    blank_from(line, offset_of(line, &c));
    cur_skip(&c, SALT_HEAD);
    d->caps = cur_u16(&c);
    cur_skip(&c, 3); /* character set, status */
    d->caps |= (uint32_t)cur_u16(&c) << 16;
    if (!cur_ok(&c) || packet_kind(&line->packet) != PROTOCOL) {
        tap_lose_track(d);
        return;
    }
    put_name(line, "greeting version=", version, n);
    buf_printf(&line->text, " connection=%lu capabilities=0x%08lx", (unsigned long)id,
               (unsigned long)d->caps);
    cur_skip(&c, 11 + SALT_TAIL);
    const char *plugin = cur_str_nul(&c, &n);
    put_name(line, " plugin=", plugin, cur_ok(&c) ? n : 0);
    add_command(d, COM_CHANGE_USER, true); /* the first login goes on like a later one */
}

static void describe_error(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int PROGRESS = 0xffff; /* MariaDB's report that a statement is still running */
    char state[6], message[ERR_TEXT_MAX + 1];
    unsigned code;
    if (err_packet_parse(&line->packet, &code, state, message, sizeof message)) {
        tap_lose_track(d);
        return;
    }
    if (code == PROGRESS) {
        buf_str(&line->text, "progress");
        return;
    }
    size_t quote = strcspn(message, "'\"`");
    bool repeats = d->n_commands && d->commands[0].is_secret && d->expects != EXPECTS_LOGIN &&
                   message[quote];
    buf_printf(&line->text, "error %u ", code);
    put_public(line, message, strlen(message), repeats ? quote : SIZE_MAX);
    blank_from(line, repeats ? 3 : SIZE_MAX);
    finish_command(d);
    d->is_blind = !d->is_logged_in; /* the server closes the connection; the client may still send
                                       its proof */
}

static void describe_login(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int SHA2_FAST = 3;
    constexpr int SHA2_FULL = 4;
    const struct packet *p = &line->packet;
    struct cur c = packet_body(p);
    size_t n;
    if (p->len && packet_kind(p) == KIND_OK && d->has_response) {
        buf_str(&line->text, "OK, logged in");
        finish_command(d);
        d->is_logged_in = true;
        if (d->caps & (CAP_COMPRESS | CAP_ZSTD)) {
            d->is_blind = true;
            d->why_blind =
                "compression hides the rest. To see it, disable compression in this client: no --compress (mysql, mariadb), "
                "SOURCE_COMPRESSION_ALGORITHMS='uncompressed' and slave_compressed_protocol=OFF (replica), useCompression=false (JDBC)";
        }
    } else if (packet_kind(p) == KIND_END) {
        const char *plugin = cur_str_nul(&c, &n);
        put_name(line, "switch to plugin=", plugin, cur_ok(&c) ? n : 0);
        blank_from(line, offset_of(line, &c));
    } else if (p->len == 2 && packet_kind(p) == KIND_MORE_DATA &&
               (p->data[1] == SHA2_FAST || p->data[1] == SHA2_FULL)) {
        buf_str(&line->text,
                p->data[1] == SHA2_FAST ? "the proof is right" : "full authentication is needed");
    } else {
        buf_str(&line->text, "login continues <blanked>");
        blank_from(line, 0);
    }
}

/* Describes an OK or EOF packet, and returns its status. */
static uint16_t describe_ok(const struct tap_decoder *d, struct tap_line *line)
{
    struct cur c = packet_body(&line->packet);
    bool is_end = packet_kind(&line->packet) == KIND_END;
    uint16_t status, warnings;
    buf_str(&line->text, is_end ? "end" : "OK");
    if (is_end && (!(d->caps & CAP_DEPRECATE_EOF) || line->size == 5)) {
        warnings = cur_u16(&c);
        status = cur_u16(&c);
    } else {
        uint64_t affected = cur_lenenc(&c);
        (void)cur_lenenc(&c);
        status = cur_u16(&c);
        warnings = cur_u16(&c);
        if (affected) {
            buf_printf(&line->text, " affected=%llu", (unsigned long long)affected);
        }
    }
    if (warnings) {
        buf_printf(&line->text, " warnings=%u", warnings);
    }
    return status;
}

static void describe_last_packet(struct tap_decoder *d, struct tap_line *line)
{
    if (describe_ok(d, line) & STATUS_MORE_RESULTS) {
        d->expects = EXPECTS_ANSWER;
    } else {
        finish_command(d);
    }
}

static void expect_columns(struct tap_decoder *d, uint64_t count)
{
    d->left = count;
    d->expects = count                         ? EXPECTS_COLUMNS
                 : d->caps & CAP_DEPRECATE_EOF ? EXPECTS_ROWS
                                               : EXPECTS_COLUMNS_END;
}

static void describe_prepared(struct tap_decoder *d, struct tap_line *line)
{
    struct cur c = packet_body(&line->packet);
    uint32_t id = cur_u32(&c);
    unsigned columns = cur_u16(&c), parameters = cur_u16(&c);
    buf_printf(&line->text, "OK statement=%lu parameters=%u columns=%u", (unsigned long)id,
               parameters, columns);
    d->left = columns + parameters +
              (d->caps & CAP_DEPRECATE_EOF ? 0u : (unsigned)(!!columns + !!parameters));
    d->expects = EXPECTS_DEFINITIONS;
    if (!d->left) {
        finish_command(d);
    }
}

static void describe_answer(struct tap_decoder *d, struct tap_line *line)
{
    const struct packet *p = &line->packet;
    struct cur c = cur_of(p->data, p->len);
    uint8_t command = d->commands[0].kind;
    if (command == COM_STATISTICS) {
        put_name(line, "statistics ", p->data, p->len);
        finish_command(d);
    } else if (packet_kind(p) == KIND_OK && command == COM_STMT_PREPARE) {
        describe_prepared(d, line);
    } else if (packet_kind(p) == KIND_OK || packet_kind(p) == KIND_END) {
        describe_last_packet(d, line);
    } else if (packet_kind(p) == KIND_FILE) {
        buf_str(&line->text, "request for the file ");
        put_text(d, line, p->data + 1, p->len - 1);
        d->expects = EXPECTS_FILE_END;
    } else {
        uint64_t count = cur_lenenc(&c);
        bool skips_columns = cur_left(&c) && cur_u8(&c) == 0; /* the client knows them already */
        if (!cur_done(&c) || (command != COM_QUERY && command != COM_STMT_EXECUTE)) {
            tap_lose_track(d);
            return;
        }
        buf_printf(&line->text, "result columns=%llu", (unsigned long long)count);
        expect_columns(d, skips_columns ? 0 : count);
    }
}

static void describe_column(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int NAME_FIELD = 4; /* after catalog, database, table and original table */
    struct cur c = cur_of(line->packet.data, line->packet.len);
    const uint8_t *name = nullptr;
    size_t n = 0;
    for (int field = 0; field <= NAME_FIELD; field++) {
        name = cur_lenenc_bytes(&c, &n);
    }
    if (d->commands[0].is_secret) { /* a column is named after its expression */
        buf_str(&line->text, "column <blanked>");
        blank_from(line, 0);
        return;
    }
    buf_str(&line->text, "column ");
    put_text(d, line, name, cur_ok(&c) ? n : 0);
    /* The values in a column such as `password` are secret, also if it has an alias. */
    if (find_secret(d, line->packet.data, line->packet.len) != SIZE_MAX) {
        d->commands[0].is_secret = true;
        d->prepared_secret |= d->commands[0].kind != COM_QUERY;
    }
}

static void describe_row(struct tap_decoder *d, struct tap_line *line)
{
    constexpr int NULL_VALUE = 0xfb;
    struct cur c = cur_of(line->packet.data, line->packet.len);
    if (d->commands[0].kind != COM_QUERY || d->commands[0].is_secret) {
        buf_str(&line->text, d->commands[0].is_secret ? "row <blanked>" : "row in binary form");
        blank_from(line, d->commands[0].is_secret ? 0 : SIZE_MAX);
        return;
    }
    buf_str(&line->text, "row");
    for (const char *before = " "; cur_left(&c); before = " | ") {
        size_t n;
        buf_str(&line->text, before);
        if (line->text.len > TAP_SHOWN_MAX) {
            buf_str(&line->text, "...");
            return;
        }
        if (cur_peek_u8(&c) == NULL_VALUE) {
            buf_str(&line->text, "NULL");
            cur_skip(&c, 1);
            continue;
        }
        uint64_t size = cur_lenenc(&c);
        n = size < cur_left(&c) ? (size_t)size : cur_left(&c); /* a long value was not kept whole */
        if (!put_text(d, line, cur_bytes(&c, n), n)) {
            return;
        }
    }
}

void tap_describe_server(struct tap_decoder *d, struct tap_line *line)
{
    const struct packet *p = &line->packet;
    bool is_end = packet_kind(p) == KIND_END && line->size < PACKET_FRAGMENT;
    if (packet_kind(p) == KIND_ERROR) {
        describe_error(d, line);
        return;
    }
    if (!p->len && d->expects != EXPECTS_LOGIN) {
        tap_lose_track(d);
        return;
    }
    switch (d->expects) {
    case EXPECTS_GREETING: describe_greeting(d, line); return;
    case EXPECTS_LOGIN: describe_login(d, line); return;
    case EXPECTS_NOTHING:
    case EXPECTS_FILE_END: tap_lose_track(d); return;
    case EXPECTS_ANSWER: describe_answer(d, line); break;
    case EXPECTS_COLUMNS:
        describe_column(d, line);
        expect_columns(d, d->left - 1);
        break;
    case EXPECTS_COLUMNS_END:
        d->expects = EXPECTS_ROWS;
        if (!is_end) {
            tap_lose_track(d);
        } else if (describe_ok(d, line) & STATUS_CURSOR_EXISTS) {
            finish_command(d); /* the client fetches the rows later */
        }
        break;
    case EXPECTS_DEFINITIONS:
        if (is_end) {
            (void)describe_ok(d, line);
        } else {
            describe_column(d, line);
        }
        if (!--d->left) {
            finish_command(d);
        }
        break;
    case EXPECTS_ROWS: (is_end ? describe_last_packet : describe_row)(d, line); break;
    case EXPECTS_EVENTS: (is_end ? describe_last_packet : describe_event)(d, line); break;
    }
    blank_secrets(d, line);
}
