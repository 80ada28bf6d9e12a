/* sql_credentials.c: stores and shows the accounts that each database server has for the nodes
 * (raft/state/credentials.h). tools/common/mysqld/server_accounts.c creates them, and sends these
 * statements.
 *
 * A password is shown only to an administrator on the local socket, which is how the node's own
 * jobs get it. A database host gets the hashes for its own server, to put them into restored data.
 * Reading needs no majority, because some commands exist for a cluster that has none. */
#include "node/accounts/accounts.h"
#include "node/accounts/handlers.h"
#include "node/admin/gather.h"
#include "node/source/login_policy.h"
#include "node/source/source.h"
#include "protocol/admin/backups.h"
#include "protocol/base/mem.h"
#include "raft/state/credentials.h"
#include "raft/state/servers.h"
#include "protocol/base/check.h"
#include "node/admin/audit_trail.h"

#include <inttypes.h>
#include <stdio.h>

static const char *const LOGIN_WORDS[OWN_ACCOUNTS] = {[OWN_REPLICATION] = "REPLICATION",
                                                      [OWN_FAILOVER] = "FAILOVER"};

static const char *yes_or_no(bool value)
{
    return value ? "yes" : "no";
}

static bool read_credential_address(struct sql_call *call, char address[MEMBER_ADDRESS_SIZE])
{
    struct env_addr addr;
    if (sql_read_server_address(call, &addr)) {
        env_addr_format(&addr, address, MEMBER_ADDRESS_SIZE);
    }
    return !call->failed;
}

/* False: the password was encrypted with another secret. */
[[nodiscard]] static bool open_login(const struct control *control,
                                     const struct stored_login *stored,
                                     char password[SOURCE_PASSWORD_SIZE])
{
    struct seal seal = stored->seal;
    memcpy(password, stored->password, SOURCE_PASSWORD_SIZE);
    bool is_open = seal_open(&seal, cluster_seal_key(control->cluster), password,
                             SOURCE_PASSWORD_SIZE);
    password[is_open ? SOURCE_PASSWORD_SIZE - 1 : 0] = 0;
    return is_open;
}

/* ---- SHOW CREDENTIALS ---- */

static bool address_may_be_source(const struct state *state, const char *address)
{
    const struct record_server *s;
    for (size_t at = 0; (s = servers_next(state, &at));) {
        if (!strcmp(s->address, address) &&
            (s->candidate || s->server_id == servers_source_id(state))) {
            return true;
        }
    }
    return login_policy_is_source(state, address);
}

static void put_credential_row(struct sql_call *call, struct table *table, const char *address,
                               bool with_passwords)
{
    static const struct record_credential none;
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_credential *c = credentials_find(state, address);
    char passwords[OWN_ACCOUNTS][SOURCE_PASSWORD_SIZE] = {""};
    c = c ? c : &none;
    for (size_t i = 0; with_passwords && i < OWN_ACCOUNTS; i++) {
        (void)open_login(call->control, &c->logins[i], passwords[i]);
    }
    TABLE_ROW(table, address, yes_or_no(address_may_be_source(state, address)),
              yes_or_no(c != &none), c->server_id, c->logins[OWN_REPLICATION].user,
              c->logins[OWN_FAILOVER].user, yes_or_no(c->is_limited),
              yes_or_no(c->has_old_accounts), c->hosts, passwords[OWN_REPLICATION],
              passwords[OWN_FAILOVER], yes_or_no(login_policy_has_shared_password(state)));
    explicit_bzero(passwords, sizeof passwords);
}

void sql_show_credentials(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    char address[MEMBER_ADDRESS_SIZE];
    bool is_one = sql_take_word(call, "FOR");
    if (is_one && !read_credential_address(call, address)) {
        return;
    }
    bool with_passwords = is_one && sql_match(call, "WITH PASSWORDS") && call->session->by_socket;
    if (!sql_expect_end(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_CREDENTIAL);
    struct audit_author author = sql_session_author(call->session);
    if (with_passwords && author.origin != AUDIT_BY_JOB) { /* a job reads them for each login */
        LOCAL_STR(text) = mem_printf("SHOW CREDENTIALS FOR '%s' WITH PASSWORDS", address);
        audit_trail_access(call->control, &author, text, false);
    }
    if (is_one) {
        put_credential_row(call, table, address, with_passwords);
    }
    for (struct login_cursor at = {}; !is_one && login_policy_next_address(state, &at, address);) {
        put_credential_row(call, table, address, false);
    }
    reply_rows(call->reply, table);
}

void sql_show_unused_credentials(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct record_credential *c;
    struct table *table = table_for(ANSWER_CREDENTIAL);
    for (size_t at = 0; (c = credentials_next(state, &at));) {
        if (!login_policy_knows(state, c->address)) {
            put_credential_row(call, table, c->address, false);
        }
    }
    reply_rows(call->reply, table);
}

/* ---- SHOW CREDENTIAL HASHES ---- */

struct hashing {
    struct reply_work work;
    struct record_credential credential; /* with readable passwords */
    uint8_t salt[SHA2_STORED_SALT];
};

static void hashing_finish(struct reply_work *work, struct reply *reply)
{
    struct hashing *h = CONTAINER_OF(work, struct hashing, work);
    const struct record_credential *c = &h->credential;
    struct table *table = table_for(ANSWER_HASH);
    for (const struct stored_login *l = c->logins; l < c->logins + OWN_ACCOUNTS; l++) {
        struct account_secret secret;
        LOCAL_BUF(native, LOOP_TEXT_MAX);
        LOCAL_BUF(sha2, LOOP_TEXT_MAX);
        if (l->user[0]) {
            account_secret_set(&secret, l->password, strlen(l->password));
            sha2_stored_set(&secret.stored, l->password, strlen(l->password), h->salt);
            users_put_password_hash(&native, &secret, AUTH_NATIVE, false);
            users_put_password_hash(&sha2, &secret, AUTH_SHA2, false);
            TABLE_ROW(table, l->user, buf_cstr(&native), buf_cstr(&sha2), yes_or_no(c->is_limited),
                      c->hosts, c->tls_option);
        }
    }
    reply_rows(reply, table);
}

static void hashing_free(struct reply_work *work)
{
    struct hashing *h = CONTAINER_OF(work, struct hashing, work);
    explicit_bzero(h, sizeof *h);
    mem_free(h);
}

void sql_show_credential_hashes(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    uint64_t id = 0;
    if (!sql_read_number(call, &id) || !sql_expect_end(call)) {
        return;
    }
    LOCAL_STR(host_account) = mem_printf(BACKUP_USER_PREFIX "%" PRIu64, id);
    if (strcmp(call->session->user, host_account) != 0 && !sql_require_role(call, SQL_ADMIN)) {
        return;
    }
    struct record_server server = servers_get(state, id <= UINT32_MAX ? (uint32_t)id : 0);
    const struct record_credential *c = credentials_find(state, server.address);
    struct hashing *h = MEM_NEW(struct hashing, .work = {hashing_finish, hashing_free});
    env_random(call->control->loop, h->salt, sizeof h->salt);
    auth_salt_fit(h->salt);
    if (c) {
        h->credential = *c;
    }
    for (size_t i = 0; c && i < OWN_ACCOUNTS; i++) {
        if (!open_login(call->control, &c->logins[i], h->credential.logins[i].password)) {
            h->credential.logins[i].user[0] = 0;
        }
    }
    call->reply->work = &h->work;
}

/* ---- ALTER CREDENTIAL ---- */

struct credential_change {
    struct record record;
    bool finishes; /* the old accounts are gone from the server */
};

static bool build_credential(struct control *control, const void *what, struct reply *reply,
                             struct buf *entry)
{
    const struct credential_change *change = what;
    struct record record = change->record;
    const struct record_credential *stored = credentials_find(cluster_state(control->cluster),
                                                              record.credential.address);
    if (change->finishes && !stored) {
        return reply_fail(reply, ERROR_unknown_server, "the cluster has no credential for %s",
                          record.credential.address);
    }
    if (change->finishes) {
        record.credential = *stored;
    }
    if (!record.credential.server_id &&
        login_policy_knows(cluster_state(control->cluster), record.credential.address)) {
        return reply_fail(reply, ERROR_invalid_argument, "the nodes still log in to %s",
                          record.credential.address);
    }
    record.credential.has_old_accounts = !change->finishes;
    passwords_put_record(control, &record, entry);
    explicit_bzero(&record, sizeof record);
    return true;
}

static void read_credential(struct sql_call *call, struct record_credential *c)
{
    (void)(sql_need_word(call, "SERVER") && sql_read_u32(call, &c->server_id) &&
           sql_need_word(call, "HOSTS") &&
           sql_read_public(call, "HOSTS", c->hosts, sizeof c->hosts));
    c->is_limited = sql_take_word(call, "LIMITED");
    snprintf(c->tls_option, sizeof c->tls_option, "%s",
             sql_match(call, "REQUIRE SSL")    ? "SSL"
             : sql_match(call, "REQUIRE X509") ? "X509"
                                               : "");
    for (size_t i = 0; i < OWN_ACCOUNTS && !call->failed; i++) {
        struct stored_login *l = &c->logins[i];
        if (sql_take_word(call, LOGIN_WORDS[i]) &&
            sql_read_public(call, LOGIN_WORDS[i], l->user, sizeof l->user) &&
            sql_need_word(call, "IDENTIFIED") && sql_need_word(call, "BY") &&
            sql_read_text(call, "IDENTIFIED BY", l->password, sizeof l->password) &&
            !own_account_has_tag(l->user)) {
            sql_fail(call, ERROR_invalid_argument, "invalid name for an account of one server");
        }
    }
}

void sql_alter_credential(struct sql_call *call)
{
    struct credential_change change = {.record.kind = RECORD_CREDENTIAL};
    read_credential_address(call, change.record.credential.address);
    change.finishes = sql_take_word(call, "FINISH");
    if (!call->failed && !change.finishes && !sql_take_word(call, "DROP")) {
        read_credential(call, &change.record.credential);
    }
    if (!call->failed && sql_expect_end(call)) {
        sql_propose(call, build_credential, &change, sizeof change);
    }
    explicit_bzero(&change, sizeof change);
}

/* ---- CHECK CREDENTIAL ---- */

static void logins_gathered(void *arg, const struct gathered *all)
{
    struct sql_request *request = arg;
    struct table *table = table_for(ANSWER_TRIED);
    for (size_t row = 0; row < table_rows(all->rows); row++) {
        table_copy_row(table, all->rows, row);
    }
    for (size_t i = 0; i < all->n_silent; i++) {
        TABLE_ROW(table, all->silent[i].id, "no", 0u, all->silent[i].why);
    }
    reply_rows(&request->reply, table);
    control_reply(request);
}

static void own_login_ended(struct sql_request *request, const void *what, uint16_t code,
                            const char *why)
{
    struct control *control = request->control;
    const char *question = what;
    struct table *own = table_for(ANSWER_TRIED);
    TABLE_ROW(own, cluster_id(control->cluster), yes_or_no(!why), (unsigned)code, why ? why : "");
    if (question[0]) {
        gather_rows(control, &request->statement->session, question, own, logins_gathered, request);
    } else {
        reply_rows(&request->reply, own);
        control_reply(request);
    }
}

/* Without a password, each member uses the one that it has stored. So a success also proves that
 * the member has the newest credential. */
void sql_check_credential(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    struct stored_login given = {.user = ""};
    struct env_addr addr;
    char address[MEMBER_ADDRESS_SIZE];
    if (!sql_read_server_address(call, &addr) || !sql_need_word(call, "USER") ||
        !sql_read_text(call, "USER", given.user, sizeof given.user)) {
        return;
    }
    env_addr_format(&addr, address, sizeof address);
    bool has_password = sql_match(call, "IDENTIFIED BY") &&
                        sql_read_text(call, "IDENTIFIED BY", given.password, sizeof given.password);
    const struct record_credential *c = credentials_find(state, address);
    const struct stored_login *stored = has_password ? &given : nullptr;
    for (size_t i = 0; !has_password && c && i < OWN_ACCOUNTS; i++) {
        stored = strcmp(c->logins[i].user, given.user) ? stored : &c->logins[i];
    }
    LOCAL_SECRET(question, LOOP_TEXT_MAX);
    if (!sql_take_word(call, "LOCAL")) {
        buf_printf(&question, "%.*s LOCAL", (int)call->request->statement->n,
                   call->request->statement->text);
    }
    if (!call->failed && sql_expect_end(call) && (!stored || !own_account_has_tag(given.user))) {
        sql_fail(call, ERROR_unknown_server, "this node does not have that credential");
    }
    if (!call->failed) {
        struct source_settings login = login_policy_with(state, stored);
        const char *text = buf_cstr(&question);
        sql_report_login_at(call, &login, &addr, own_login_ended, text, strlen(text) + 1);
        explicit_bzero(&login, sizeof login);
    }
    explicit_bzero(&given, sizeof given);
}
