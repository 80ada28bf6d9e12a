/* status_source.c: the part of the status that describes the source, as text and as JSON. `holdfast
 * source show` prints it too. docs/json.md documents the keys. */
#include "tools/common/client/status.h"

#include "protocol/policy/durability.h"

#include <stdio.h>
#include <string.h>

const char *status_shown(const struct result *status, enum status_variable variable)
{
    const char *value = status_value(status, variable);
    return value ? value : "";
}

void status_json_str(struct json *j, const char *key, const struct result *status,
                     enum status_variable variable)
{
    const char *value = status_shown(status, variable);
    json_str(j, key, value[0] ? value : nullptr);
}

/* The columns of SHOW REPLICA STATUS that are shown, with their names on newer and older
 * servers. */
static const struct {
    const char *newer, *older, *title, *key;
    bool is_number;
} COLUMNS[] = {
    {"Source_User", "Master_User", "user", "user", false},
    {"Replica_IO_State", "Slave_IO_State", "state", "state", false},
    {"Replica_IO_Running", "Slave_IO_Running", "connected", "connected", false},
    {"Source_UUID", "Master_UUID", "UUID", "uuid", false},
    {"Source_Server_Id", "Master_Server_Id", "server id", "server_id", true},
    {"Source_SSL_Allowed", "Master_SSL_Allowed", "TLS", "tls", false},
    {"Last_IO_Errno", "Last_IO_Errno", "error number", "error_number", true},
    {"Executed_Gtid_Set", "Gtid_IO_Pos", "GTIDs", "gtid_executed", false},
};
constexpr int N_COLUMNS = sizeof COLUMNS / sizeof *COLUMNS;

/* NULL: the server has no such column. */
static const char *source_column(const struct result *replica, size_t i)
{
    const char *value = result_get(replica, 0, COLUMNS[i].newer);
    return value ? value : result_get(replica, 0, COLUMNS[i].older);
}

/* ---- text ---- */

struct lines {
    struct buf *b;
    unsigned indent;
    const struct result *status;
};

#define VALUE(name) status_shown(l->status, STATUS_##name)

static void source_line(const struct lines *l, const char *title, const char *value)
{
    out_pair(l->b, l->indent, STATUS_TITLE_WIDTH, title, value);
}

static void source_line_with_reason(const struct lines *l, const char *title, const char *value,
                                    const char *reason)
{
    char text[1024];
    snprintf(text, sizeof text, "%s%s%s", value, reason[0] ? ": " : "", reason);
    source_line(l, title, text);
}

static void source_put_settings(const struct lines *l)
{
    char text[256];
    const char *timeout = VALUE(source_timeout);
    if (!strcmp(timeout, STATUS_TIMEOUT_NEVER)) {
        source_line(l, "timeout", "none: commits wait for an ACK");
    } else {
        snprintf(text, sizeof text, "%s s; then commits return without an ACK", timeout);
        source_line(l, "timeout", timeout[0] ? text : nullptr);
    }
    source_line(l, "without ACK", VALUE(source_no_tx));
    snprintf(text, sizeof text, "%s critical, %s warn, %s unknown, %s ok",
             VALUE(source_checks_critical), VALUE(source_checks_warn), VALUE(source_checks_unknown),
             VALUE(source_checks_ok));
    source_line(l, "settings", VALUE(source_checks_ok)[0] ? text : nullptr);
    source_line(l, "copy",
                value_is_yes(VALUE(source_encrypted))
                    ? "event for event (the source's files are encrypted, and arrive decrypted)"
                    : "byte for byte");
}

static void source_put_changes(const struct lines *l)
{
    char text[1024];
    source_line_with_reason(l, "rewindable", VALUE(source_rewindable),
                            VALUE(source_rewindable_reason));
    source_line_with_reason(l, "failover", VALUE(failover), VALUE(failover_reason));
    source_line_with_reason(l, "durability", sync_state_shown(VALUE(source_durability)),
                            VALUE(durability_reason));
    source_line(l, "gate", VALUE(gate));
    snprintf(text, sizeof text, "%s, %s from %s to %s at %s: %s", VALUE(change_number),
             VALUE(change_kind), VALUE(change_from), VALUE(change_to), VALUE(change_since),
             VALUE(change_step));
    source_line(l, "last change", VALUE(change_number)[0] ? text : nullptr);
}

void status_source_text(struct buf *b, unsigned indent, const struct result *status,
                        const struct result *replica)
{
    const struct lines *l = &(struct lines){b, indent, status};
    source_line(l, "address", VALUE(source));
    source_line(l, "phase", VALUE(source_phase));
    source_line(l, "last error", VALUE(source_error));
    source_line(l, "semi-sync", VALUE(source_semi_sync));
    const char *waits = VALUE(source_status);
    source_line(l, "waits for ACK", !waits[0] ? nullptr : value_is_yes(waits) ? "yes" : "no");
    source_put_settings(l);
    source_put_changes(l);
    source_line(l, "received", VALUE(received_position));
    source_line(l, "committed", VALUE(committed_position));
    source_line(l, "acknowledged", VALUE(ack_position));
    source_line(l, "ACKs sent", VALUE(acks));
    source_line(l, "transactions", VALUE(transactions));
    for (size_t i = 0; replica && i < N_COLUMNS; i++) {
        const char *value = source_column(replica, i);
        if (value && !(COLUMNS[i].is_number && !strcmp(value, "0"))) {
            source_line(l, COLUMNS[i].title, value);
        }
    }
}

#undef VALUE

/* ---- JSON ---- */

#define STRING(key, name) status_json_str(j, key, status, STATUS_##name)
#define NUMBER(key, name) json_number(j, key, status_value(status, STATUS_##name))
#define BOOLEAN(key, name) status_json_bool(j, key, status, STATUS_##name)

/* null: unknown */
static void source_json_bool(struct json *j, const char *key, const char *value)
{
    if (value[0]) {
        json_bool(j, key, value_is_yes(value));
    } else {
        json_str(j, key, nullptr);
    }
}

void status_json_bool(struct json *j, const char *key, const struct result *status,
                      enum status_variable variable)
{
    source_json_bool(j, key, status_shown(status, variable));
}

static void source_json_settings(struct json *j, const struct result *status)
{
    const char *timeout = status_shown(status, STATUS_source_timeout);
    bool never = !strcmp(timeout, STATUS_TIMEOUT_NEVER);
    source_json_bool(j, "times_out", !timeout[0] ? "" : never ? "no" : "yes");
    json_number(j, "timeout_seconds", never ? nullptr : timeout);
    if (!status_shown(status, STATUS_source_checks_ok)[0]) {
        json_str(j, "checks", nullptr);
        return;
    }
    json_open(j, "checks", '{');
    NUMBER("critical", source_checks_critical);
    NUMBER("warn", source_checks_warn);
    NUMBER("unknown", source_checks_unknown);
    NUMBER("ok", source_checks_ok);
    json_close(j, '}');
}

static void source_json_changes(struct json *j, const struct result *status)
{
    BOOLEAN("rewindable", source_rewindable);
    STRING("rewindable_reason", source_rewindable_reason);
    STRING("failover", failover);
    STRING("failover_reason", failover_reason);
    NUMBER("writes_down_seconds", writes_down_seconds);
    STRING("writes_down_reason", writes_down_reason);
    STRING("next_action", next_action);
    NUMBER("next_action_seconds", next_action_seconds);
    const char *durability = status_shown(status, STATUS_source_durability);
    json_str(j, "durability", durability[0] ? sync_state_shown(durability) : nullptr);
    STRING("durability_reason", durability_reason);
    STRING("way_back", durability_way_back);
    if (!status_shown(status, STATUS_change_number)[0]) {
        json_str(j, "change", nullptr);
        return;
    }
    json_open(j, "change", '{');
    NUMBER("number", change_number);
    STRING("kind", change_kind);
    STRING("step", change_step);
    STRING("old", change_from);
    STRING("new", change_to);
    STRING("since", change_since);
    json_close(j, '}');
}

void status_source_json(struct json *j, const struct result *status, const struct result *replica)
{
    STRING("address", source);
    STRING("phase", source_phase);
    STRING("error", source_error);
    BOOLEAN("semi_sync", source_semi_sync);
    BOOLEAN("waits_for_ack", source_status);
    NUMBER("commits_without_ack", source_no_tx);
    BOOLEAN("encrypted", source_encrypted);
    source_json_settings(j, status);
    source_json_changes(j, status);
    STRING("received", received_position);
    STRING("committed", committed_position);
    STRING("acknowledged", ack_position);
    NUMBER("acks", acks);
    NUMBER("transactions", transactions);
    for (size_t i = 0; replica && i < N_COLUMNS; i++) {
        const char *value = source_column(replica, i);
        if (COLUMNS[i].is_number) {
            json_number(j, COLUMNS[i].key, value);
        } else {
            json_str(j, COLUMNS[i].key, value && value[0] ? value : nullptr);
        }
    }
}
