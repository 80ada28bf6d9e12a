/* sql_source.c: CHANGE REPLICATION SOURCE, and START, STOP and RESET REPLICA: which source the
 * cluster follows.
 *
 * Each statement changes the replicated settings. The change is made from the settings that are
 * valid when its turn comes. The link to the source gets the new settings when the entry is
 * applied.
 *
 * RESET REPLICA KEEP OLD is for a source whose history will never match ours again. It moves all
 * binlog files aside, on every node.
 *
 * Failure modes: while a source is followed, only its login settings can be changed, after a trial
 * login with the new ones; everything else is refused. An unknown option is refused by name,
 * because ignoring it could do harm. */
#include "node/accounts/accounts.h"
#include "node/admin/audit_trail.h"
#include "node/admin/control.h"
#include "node/failover/handlers.h"
#include "node/retention/retention.h"
#include "node/monitor/monitor.h"
#include "node/source/source.h"

#include "protocol/base/fields.h"
#include "protocol/base/mem.h"
#include "protocol/wire/compress.h"
#include "protocol/wire/tls.h"
#include "storage/filelist.h"
#include "storage/store.h"
#include "raft/state/credentials.h"
#include "raft/state/mode.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* clang-format off */
#define MSG_COMMITS_NOW_WAIT \
    "semi-sync is on at %s:%u: each commit there now waits until the cluster follows it again, or until its semi-sync timeout. To disable semi-sync: holdfast source release"
/* clang-format on */

/* Bits for the options that the statement contains. */
constexpr int GIVEN_HOST = 1;
constexpr int GIVEN_PORT = 2;
constexpr int GIVEN_USER = 4;
constexpr int GIVEN_PASSWORD = 8;
constexpr int GIVEN_SSL_MODE = 16;
constexpr int GIVEN_START = 32;
constexpr int GIVEN_SSL_CA = 64;
constexpr int GIVEN_SSL_CERT = 128;
constexpr int GIVEN_SSL_KEY = 256;
constexpr int GIVEN_COMPRESSION = 512;
/* the TLS mode was given by its name, not only by SOURCE_SSL=1 */
constexpr int GIVEN_EXACT_MODE = 1024;
constexpr int GIVEN_PUBLIC_KEY = 2048;
constexpr int GIVEN_ACKNOWLEDGE = 4096;
/* These options must not change while the source is followed. All other options only concern
 * the login, and may change. */
constexpr int GIVEN_PLACE = GIVEN_HOST | GIVEN_PORT | GIVEN_START;

struct source_request {
    unsigned given;
    struct source_settings settings;
};

/* ---- reading CHANGE ... TO ---- */

static bool read_number_option(struct sql_call *call, const char *option, unsigned long max,
                               unsigned long *n)
{
    const struct sql_token *token = sql_peek(call);
    char *end = nullptr;
    if (token->kind != TOKEN_NUMBER && token->kind != TOKEN_STRING) {
        return sql_syntax(call);
    }
    sql_take(call);
    *n = strtoul(token->text, &end, 10);
    if (!token->text[0] || strspn(token->text, "0123456789") != strlen(token->text) ||
        strlen(token->text) > 9 || *n > max) {
        return sql_error(call, 1231, "42000", "the value of %s must be a number from 0 to %lu",
                         option, max);
    }
    return true;
}

static bool option_host(struct sql_call *call, const char *option, struct source_request *change)
{
    return sql_read_public(call, option, change->settings.host, sizeof change->settings.host) &&
           (change->settings.host[0] ||
            sql_error(call, 1231, "42000",
                      "%s must not be empty; to forget the source: RESET REPLICA ALL", option));
}

static bool option_port(struct sql_call *call, const char *option, struct source_request *change)
{
    unsigned long port = 0;
    bool read = read_number_option(call, option, UINT16_MAX, &port);
    change->settings.port = (uint16_t)port;
    return read && (port || sql_error(call, 1231, "42000", "%s must not be 0", option));
}

static void set_tls_mode(struct source_request *change, unsigned given, enum tls_mode mode)
{
    change->given |= given;
    snprintf(change->settings.ssl_mode, sizeof change->settings.ssl_mode, "%s",
             tls_mode_name(mode));
}

static bool option_ssl(struct sql_call *call, const char *option, struct source_request *change)
{
    unsigned long on = 0;
    bool read = read_number_option(call, option, 1, &on);
    change->given |= on ? 0 : GIVEN_EXACT_MODE;
    /* SOURCE_SSL_MODE is more exact, so SOURCE_SSL=1 must not overwrite it */
    if (!(change->given & GIVEN_SSL_MODE)) {
        set_tls_mode(change, GIVEN_SSL_MODE, on ? TLS_REQUIRED : TLS_DISABLED);
    }
    return read;
}

static bool option_ssl_mode(struct sql_call *call, const char *option,
                            struct source_request *change)
{
    char text[64];
    enum tls_mode mode;
    if (!sql_read_public(call, option, text, sizeof text)) {
        return false;
    }
    if (tls_mode_parse(text, &mode)) {
        return sql_error(
            call, 1231, "42000",
            "invalid %s; valid values: disabled, preferred, required, verify_ca, verify_identity",
            option);
    }
    set_tls_mode(change, GIVEN_SSL_MODE | GIVEN_EXACT_MODE, mode);
    return true;
}

static bool option_ssl_verify(struct sql_call *call, const char *option,
                              struct source_request *change)
{
    unsigned long on = 0;
    bool read = read_number_option(call, option, 1, &on);
    if (on) {
        set_tls_mode(change, GIVEN_SSL_MODE | GIVEN_EXACT_MODE, TLS_VERIFY_IDENTITY);
    }
    return read;
}

static bool option_public_key(struct sql_call *call, const char *option,
                              struct source_request *change)
{
    unsigned long on = 0;
    bool read = read_number_option(call, option, 1, &on);
    change->settings.public_key = on != 0;
    return read;
}

static bool option_acknowledge(struct sql_call *call, const char *option,
                               struct source_request *change)
{
    char text[64];
    if (!sql_read_public(call, option, text, sizeof text)) {
        return false;
    }
    int found = state_name_find(ACKNOWLEDGING_NAMES, ACKNOWLEDGINGS, text);
    if (found < 0) {
        return sql_error(call, 1231, "42000", "%s must be 'on' or 'off'", option);
    }
    change->settings.acknowledge = (enum acknowledging)found;
    return true;
}

/* Also accepts MySQL's list of algorithms. Only the first one is used. If the source does not offer
 * it, the connection is not compressed. */
static bool option_compression(struct sql_call *call, const char *option,
                               struct source_request *change)
{
    char text[64];
    struct compress_choice choice;
    if (!sql_read_text(call, option, text, sizeof text)) {
        return false;
    }
    text[strcspn(text, ",")] = 0;
    if (strcasecmp(text, "uncompressed") == 0) {
        snprintf(text, sizeof text, "none");
    }
    if (compress_parse(text, &choice)) {
        return sql_error(call, 1231, "42000",
                         "invalid %s; valid values: none, zlib, zstd, zstd:LEVEL (1-%d)", option,
                         COMPRESS_ZSTD_LEVEL_MAX);
    }
    char *to = change->settings.compression;
    size_t size = sizeof change->settings.compression;
    if (choice.kind == COMPRESS_ZSTD) {
        snprintf(to, size, "zstd:%d", choice.level);
    } else {
        snprintf(to, size, "%s", compress_name(choice.kind));
    }
    return true;
}

static bool option_start(struct sql_call *call, const char *option, struct source_request *change)
{
    char *start = change->settings.start;
    if (!sql_read_text(call, option, start, sizeof change->settings.start)) {
        return false;
    }
    if (strcasecmp(start, "oldest") == 0 || strcasecmp(start, "now") == 0) {
        for (; *start; start++) {
            *start = (char)(*start | 0x20);
        }
        return true;
    }
    return *start ||
           sql_error(call, 1231, "42000",
                     "%s must be oldest, now, the name of a binlog file, or a GTID set", option);
}

/* Accepts MASTER_AUTO_POSITION and the like without effect: the link always continues where our
 * files end. */
static bool option_ignored(struct sql_call *call, const char *, struct source_request *)
{
    enum sql_token_kind kind = sql_peek(call)->kind;
    if (kind != TOKEN_NUMBER && kind != TOKEN_STRING && kind != TOKEN_WORD) {
        return sql_syntax(call);
    }
    sql_take(call);
    return true;
}

struct source_option {
    const char *name; /* MASTER_ is accepted in place of SOURCE_ */
    /* NULL: the value is a text that is stored as it is */
    bool (*read)(struct sql_call *call, const char *option, struct source_request *change);
    unsigned bit;    /* GIVEN_...; 0: the option has no field of its own */
    size_t at, size; /* the field in struct source_settings */
    /* The text is the path of a file on the nodes. Every node needs this file, because every node
     * may lead. It is read at each connect. */
    bool is_path;
};

#define MEMBER(name) \
    offsetof(struct source_settings, name), sizeof((struct source_settings *)0)->name

static const struct source_option options[] = {
    {"SOURCE_HOST", option_host, GIVEN_HOST, MEMBER(host), false},
    {"SOURCE_PORT", option_port, GIVEN_PORT, MEMBER(port), false},
    {"SOURCE_USER", nullptr, GIVEN_USER, MEMBER(user), false},
    {"SOURCE_PASSWORD", nullptr, GIVEN_PASSWORD, MEMBER(password), false},
    {"SOURCE_SSL_CA", nullptr, GIVEN_SSL_CA, MEMBER(ssl_ca), true},
    {"SOURCE_SSL_CERT", nullptr, GIVEN_SSL_CERT, MEMBER(ssl_cert), true},
    {"SOURCE_SSL_KEY", nullptr, GIVEN_SSL_KEY, MEMBER(ssl_key), true},
    {"SOURCE_SSL_VERIFY_SERVER_CERT", option_ssl_verify, 0, 0, 0, false},
    {"SOURCE_COMPRESSION", option_compression, GIVEN_COMPRESSION, MEMBER(compression), false},
    {"SOURCE_COMPRESSION_ALGORITHMS", option_compression, GIVEN_COMPRESSION, MEMBER(compression),
     false},
    {"SOURCE_SSL", option_ssl, 0, 0, 0, false},
    {"SOURCE_SSL_MODE", option_ssl_mode, GIVEN_SSL_MODE, MEMBER(ssl_mode), false},
    {"GET_SOURCE_PUBLIC_KEY", option_public_key, GIVEN_PUBLIC_KEY, MEMBER(public_key), false},
    {"SOURCE_START", option_start, GIVEN_START, MEMBER(start), false},
    {"SOURCE_ACKNOWLEDGE", option_acknowledge, GIVEN_ACKNOWLEDGE, MEMBER(acknowledge), false},
    {"SOURCE_AUTO_POSITION", option_ignored, 0, 0, 0, false},
    {"SOURCE_USE_GTID", option_ignored, 0, 0, 0, false},
};

static bool read_option_value(struct sql_call *call, const char *name,
                              const struct source_option *option, struct source_request *change)
{
    char *to = (char *)&change->settings + option->at;
    change->given |= option->bit;
    if (option->read) {
        return option->read(call, name, change);
    }
    bool is_public = option->is_path || option->bit == GIVEN_USER;
    return (is_public ? sql_read_public : sql_read_text)(call, name, to, option->size) &&
           (!option->is_path || !to[0] || to[0] == '/' ||
            sql_error(call, 1231, "42000",
                      "%s must be the absolute path of a PEM file on each node, or '' for none",
                      name));
}

static bool read_source_option(struct sql_call *call, struct source_request *change)
{
    const struct sql_token *token = sql_peek(call);
    if (token->kind != TOKEN_WORD) {
        return sql_syntax(call);
    }
    sql_take(call);
    char option[64], name[64]; /* errors quote the option, cut to this size */
    snprintf(option, sizeof option, "%s", token->text);
    snprintf(name, sizeof name, "%s", token->text);
    char *old = strcasestr(name, "MASTER_");
    if (old) {
        memcpy(old, "SOURCE_", strlen("SOURCE_"));
    }
    if (!sql_need_mark(call, "=")) {
        return false;
    }
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        if (strcasecmp(name, options[i].name) == 0) {
            return read_option_value(call, option, &options[i], change);
        }
    }
    return sql_error(call, 1235, "42000",
                     "option %s is not supported; HELP CHANGE lists the supported ones", option);
}

/* Always returns false. */
static bool refuse_while_running(const struct control *control, struct reply *reply)
{
    const struct state_era *era = state_era(cluster_state(control->cluster));
    if (era && era->origin.flavour == FLAVOUR_MARIADB) {
        return reply_error(
            reply, ER_REPLICA_RUNS_MARIADB, "HY000",
            "This operation cannot be performed as you have a running replica; run STOP SLAVE first");
    }
    return reply_error(
        reply, ER_REPLICA_RUNS_MYSQL, "HY000",
        "This operation cannot be performed with a running replica io thread; run STOP REPLICA first.");
}

/* The choice of acknowledging outlasts RESET REPLICA ALL. */
static struct source_settings default_settings(const struct control *control)
{
    return (struct source_settings){
        .port = 3306,
        .ssl_mode = "preferred",
        .start = "oldest",
        .acknowledge = state_acknowledging(cluster_state(control->cluster))};
}

static const struct source_settings *current_settings(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    return state->has_source && state->source.host[0] ? &state->source : nullptr;
}

/* If a CA is given without a TLS mode, the source's certificate must be signed by this CA. MySQL
 * does the same. */
static void verify_by_ca(const struct source_request *change, struct source_settings *s)
{
    enum tls_mode mode;
    if (change->given & GIVEN_SSL_CA && !(change->given & GIVEN_EXACT_MODE) && s->ssl_ca[0] &&
        !tls_mode_parse(s->ssl_mode, &mode) && mode < TLS_VERIFY_CA) {
        snprintf(s->ssl_mode, sizeof s->ssl_mode, "%s", tls_mode_name(TLS_VERIFY_CA));
    }
}

/* Holdfast's own account has a password for each address, which goes to no other address. */
static bool check_own_account(const struct state *state, const struct source_request *change,
                              const struct source_settings *s, struct reply *reply)
{
    struct env_addr addr;
    char address[MEMBER_ADDRESS_SIZE];
    bool has_credential = false;
    for (size_t i = 0; source_candidate(s, i, &addr); i++) {
        env_addr_format(&addr, address, sizeof address);
        const struct record_credential *c = credentials_find(state, address);
        has_credential |= c && c->logins[OWN_REPLICATION].user[0];
    }
    if (own_account_meant_by(s->user) != OWN_REPLICATION) {
        return true;
    }
    if (has_credential && change->settings.password[0]) {
        return reply_fail(
            reply, ERROR_invalid_argument,
            "the cluster generates the password of this account; run holdfast rotate accounts, or name another user");
    }
    return has_credential || s->seal.key || s->password[0] || change->given & GIVEN_USER ||
           !(change->given & (GIVEN_HOST | GIVEN_PORT)) ||
           reply_fail(
               reply, ERROR_unknown_server,
               "the cluster has no account at that address. To create one and follow that server: holdfast source protect HOST --db-user USER");
}

/* Fills in the new settings. False: the change is refused, and the reply says why. */
static bool apply_source_change(struct control *control, const struct source_request *change,
                                struct reply *reply, struct source_settings *s)
{
    const struct source_settings *old = current_settings(control);
    *s = old ? *old : default_settings(control);
    if (s->running && change->given & GIVEN_PLACE) {
        return refuse_while_running(control, reply);
    }
    if (!old && !(change->given & GIVEN_HOST)) {
        return reply_error(
            reply, 1210, "HY000",
            "no source is set yet, and SOURCE_HOST is missing (holdfast source set host=...)");
    }
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        if (change->given & options[i].bit) {
            memcpy((char *)s + options[i].at, (const char *)&change->settings + options[i].at,
                   options[i].size);
        }
    }
    if (change->given & GIVEN_PASSWORD) {
        s->seal = change->settings.seal;
    }
    if (!check_own_account(cluster_state(control->cluster), change, s, reply)) {
        return false;
    }
    if (!s->ssl_cert[0] != !s->ssl_key[0]) {
        return reply_error(reply, 1210, "HY000",
                           "set both SOURCE_SSL_CERT and SOURCE_SSL_KEY, or neither");
    }
    verify_by_ca(change, s);
    return true;
}

/* Writes the audit note for a change of the source's settings. It lists each value that changes,
 * even if the statement only implied it. */
static void describe_change(struct control *control, const struct source_request *change,
                            const struct source_settings *s)
{
#define F(type, name) FIELD(type, struct source_settings, name)
    static const struct field shown[] = {
        F(text, host),        F(u16, port),      F(text, user),     F(text, ssl_mode),
        F(text, ssl_ca),      F(text, ssl_cert), F(text, ssl_key),  F(flag, public_key),
        F(text, compression), F(text, start),    F(u8, acknowledge)};
#undef F
    const struct source_settings *old = current_settings(control);
    struct source_settings before = old ? *old : default_settings(control);
    LOCAL_BUF(values, ENTRY_MAX);
    for (const struct field *f = shown; f < shown + sizeof shown / sizeof *shown; f++) {
        fields_print(&values, s, f, !fields_equal(&before, s, f, 1));
    }
    audit_trail_describe(control, "CHANGE REPLICATION SOURCE TO%s%s", buf_cstr(&values),
                         change->given & GIVEN_PASSWORD ? " password=?" : "");
    explicit_bzero(&before, sizeof before);
}

static bool build_change(struct control *control, const void *what, struct reply *reply,
                         struct buf *entry)
{
    struct source_settings s;
    bool applied = apply_source_change(control, what, reply, &s);
    if (applied) {
        describe_change(control, what, &s);
        passwords_put_source(control, &s, entry);
    }
    explicit_bzero(&s, sizeof s);
    return applied;
}

/* Reads the end of a statement that changes the source. False: the statement has failed. */
static bool may_change_source(struct sql_call *call)
{
    return sql_expect_end(call) &&
           (!source_change_owns_source(cluster_state(call->control->cluster)) ||
            sql_fail(
                call, ERROR_source_changing,
                "the source is being changed. If the command for that has died, run: holdfast source repair"));
}

static void read_channel(struct sql_call *call)
{
    if (sql_match(call, "FOR CHANNEL")) {
        const char *name = sql_take_string(call);
        if (name && *name) {
            sql_error(call, 3074, "HY000", "Replica channel '%.64s' does not exist.", name);
        }
    }
}

void sql_change_source(struct sql_call *call)
{
    struct source_request change = {};
    while (read_source_option(call, &change) && sql_take_mark(call, ",")) {
    }
    read_channel(call);
    if (!may_change_source(call)) {
        explicit_bzero(&change, sizeof change);
        return;
    }
    const struct source_settings *old = current_settings(call->control);
    struct source_settings next;
    /* A trial login can hang while commits wait for the ACKs that this statement asks for. */
    if (!old || !old->running || !cluster_leading(call->control->cluster) ||
        change.given == GIVEN_ACKNOWLEDGE) {
        sql_propose(call, build_change, &change, sizeof change);
    } else if (apply_source_change(call->control, &change, call->reply, &next)) {
        sql_try_login(call, &next, nullptr, build_change, &change, sizeof change);
    }
    explicit_bzero(&next, sizeof next);
    explicit_bzero(&change, sizeof change);
}

/* ---- START, STOP, RESET ---- */

static void warn_commits_will_wait(struct control *control, const struct source_settings *source,
                                   struct reply *reply)
{
    struct monitor_report report;
    monitor_get_report(control->monitor, &report);
    if (report.counters.on && state_acknowledges(cluster_state(control->cluster))) {
        reply_ok(reply);
        reply_note(reply, "Warning", 1105, MSG_COMMITS_NOW_WAIT, source->host,
                   (unsigned)source->port);
    }
}

static bool build_running(struct control *control, const void *what, struct reply *reply,
                          struct buf *entry)
{
    bool run = *(const bool *)what;
    const struct source_settings *old = current_settings(control);
    if (!old) {
        return reply_error(
            reply, 1200, "HY000",
            "The server is not configured as replica: no source is set. To protect one: holdfast source protect HOST --db-user USER");
    }
    struct source_status link;
    source_get_status(control->source, &link);
    /* The entry makes a link that has refused its source try again. */
    if (old->running == run && link.phase != SOURCE_REFUSED) {
        reply_ok(reply);
        reply_note(reply, "Note", run ? 3083 : 3084,
                   "Replication thread(s) for channel '' are already %s.",
                   run ? "running" : "stopped");
        return false;
    }
    if (!run) {
        warn_commits_will_wait(control, old, reply);
    }
    struct source_settings s = *old;
    s.running = run;
    passwords_put_source(control, &s, entry);
    explicit_bzero(&s, sizeof s);
    return true;
}

/* START REPLICA and STOP REPLICA */
void sql_run_replica(struct sql_call *call)
{
    bool run = sql_row_has(call, "START");
    read_channel(call);
    if (may_change_source(call)) {
        sql_propose(call, build_running, &run, sizeof run);
    }
}

static bool build_reset(struct control *control, const void *what, struct reply *reply,
                        struct buf *entry)
{
    bool all = *(const bool *)what;
    const struct source_settings *old = current_settings(control);
    if (old && old->running) {
        return refuse_while_running(control, reply);
    }
    /* On a database server, RESET REPLICA without ALL resets the replication position. Here it does
     * nothing: our position is always the end of our binlog files, and they stay. */
    if (!old || !all) {
        reply_ok(reply);
        if (old) {
            reply_note(
                reply, "Note", 1105,
                "nothing was reset: the position is always the end of the files held here; to forget the source: RESET REPLICA ALL");
        }
        return false;
    }
    struct source_settings none = default_settings(control);
    entry_put_source(entry, &none);
    return true;
}

struct history_reset {
    struct entry_reset reset;
    bool force;
};

/* Does a replica still need a file of this history, other than the newest one, or is this unknown?
 * After the reset the replica could not get the file any more. */
static bool is_history_needed(struct control *control, struct reply *reply)
{
    size_t n = filelist_count(cluster_state(control->cluster)->files);
    struct purge_plan plan = {.n = 0};
    if (n > 1) {
        purge_plan(control, n - 1, PURGE_DESPITE_ARCHIVE, &plan);
    }
    if (n > 1 && plan.n == plan.wanted) {
        purge_plan(control, n - 1, PURGE_USUAL, &plan);
    }
    if (plan.n < plan.wanted) {
        reply_fail(
            reply, ERROR_file_needed,
            "file %s is still needed: %s. FORCE (--force) moves it away anyway; such a replica must then be set up again",
            plan.file, plan.why);
    }
    return plan.n < plan.wanted;
}

static bool build_history_reset(struct control *control, const void *what, struct reply *reply,
                                struct buf *entry)
{
    const struct history_reset *asked = what;
    const struct state *state = cluster_state(control->cluster);
    if (state->source.running) {
        return refuse_while_running(control, reply);
    }
    if (!state_file(state)) {
        reply_ok(reply);
        reply_note(reply, "Note", 1105, "there are no binlog files to move");
        return false;
    }
    if (!asked->force && is_history_needed(control, reply)) {
        return false;
    }
    entry_put_reset(entry, &asked->reset);
    reply_ok(reply);
    reply_note(
        reply, "Note", 1105,
        "the old files are now in binlog/old/%s in each node's data directory. Replicas have GTIDs of the old history: set them up again",
        asked->reset.keep);
    return true;
}

static void reset_history(struct sql_call *call)
{
    struct history_reset asked = {.force = false};
    const char *name = sql_take_string(call);
    bool ok = name && store_keep_ok(name);
    asked.force = !call->failed && sql_take_word(call, "FORCE");
    if (!may_change_source(call)) {
        return;
    }
    if (!ok) {
        sql_error(
            call, 1210, "HY000",
            "invalid directory name '%.64s': use letters, digits and, after the first character, - _ . (at most %d characters)",
            name ? name : "", STORE_KEEP_SIZE - 1);
        return;
    }
    memcpy(asked.reset.keep, name, strlen(name) + 1);
    sql_propose(call, build_history_reset, &asked, sizeof asked);
}

void sql_reset_replica(struct sql_call *call)
{
    if (sql_match(call, "KEEP OLD")) {
        reset_history(call);
        return;
    }
    bool all = sql_take_word(call, "ALL");
    read_channel(call);
    if (may_change_source(call)) {
        sql_propose(call, build_reset, &all, sizeof all);
    }
}
