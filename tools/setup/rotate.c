/* rotate.c: `holdfast rotate secret` and `holdfast rotate certificates`.
 *
 * Happy path: every member gets the next value while it still uses the old one. Then all change
 * over. The old secret is dropped when no stored password needs it; the old certificates when the
 * gates and backup hosts know the new ones. node/accounts/sql_keys.c takes the steps.
 *
 * Failure modes: a step begins only when every member has finished the one before, so the members
 * can reach each other wherever this command stops. The next run reads from them where that was. */
#include "tools/setup/rotate.h"

#include "protocol/admin/backups.h"
#include "protocol/admin/token.h"
#include "protocol/base/mem.h"
#include "protocol/base/word_list.h"
#include "tools/common/procedure/consent.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* clang-format off */
#define MSG_EDIT_FILES \
    "If the nodes cannot write that file, as in Kubernetes, %s, and run this command again."
#define MSG_HOSTS_UNAWARE \
    "The nodes still use the old certificates. A gate fetches the new ones while its server runs; one that you have configured manually needs holdfast member certificates, with its own account.\n" \
    "If a host is gone, drop its account with holdfast user drop. Then run this command again."
#define MSG_BACKUP_HOSTS_FETCH \
    "A backup host fetches them within five minutes. A spare one has no timer, so run holdfast backup list there."
#define MSG_CLIENTS_NEED_FILE \
    "HAProxy and other clients that verify the nodes need the new certificates now, or they will miss the next failover: holdfast member certificates prints the old and the new ones, and holdfast generate puts them into its files. Gates and backup hosts have fetched them"
#define MSG_HOSTS_KEEP_PASSWORDS \
    "A gate does that while its server runs, and a backup host at any command, such as holdfast backup list. If a host is gone, drop its account with holdfast user drop. Then run this command again."
#define MSG_ONLY_THE_OPERATOR \
    "Holdfast cannot replace these passwords, so status lists them until you have: %s.\n" \
    "Drop replica_N if its server is gone. Change a reader's password on the source, in the reader and with holdfast user passwd. For a gate that was configured manually, use holdfast user passwd, edit its option file, and restart its guard at once."
/* clang-format on */

constexpr int MEMBERS_S = 60; /* for a member to take a step, or to come back after a restart */
/* for the members to store the passwords that were encrypted anew */
constexpr int SNAPSHOT_MS = 2000;
constexpr int READERS_S = 360; /* a backup host asks for the certificates every five minutes */

/* What the members have in common. */
struct member_keys {
    size_t n, with_next, with_previous, with_configured_certificate;
    uint64_t secret, next; /* 0: they differ */
    uint64_t newest;       /* the secret of a member that has changed over */
    uint64_t old_passwords;
    char trouble[700]; /* a member that is busy or silent; "": none is */
    char error[700];   /* why a member's last step has failed; "": none has */
};

static uint64_t key_number(const struct result *rows, size_t row, enum answer_column column)
{
    return strtoull(rows_text(rows, row, column), nullptr, 10);
}

static struct member_keys keys_of_rows(const struct result *rows)
{
    struct member_keys k = {.n = rows->nrows,
                            .secret = key_number(rows, 0, KEY_Secret),
                            .next = key_number(rows, 0, KEY_Next_secret)};
    for (size_t i = 0; i < k.n; i++) {
        const char *node = rows_text(rows, i, KEY_Node), *state = rows_text(rows, i, KEY_State),
                   *error = rows_text(rows, i, KEY_Error),
                   *certificate = rows_text(rows, i, KEY_Certificate);
        if (!strcmp(state, "silent")) {
            snprintf(k.trouble, sizeof k.trouble, "node %s does not answer: %.600s", node, error);
        } else if (!strcmp(state, "busy")) {
            snprintf(k.trouble, sizeof k.trouble, "node %s is changing its files", node);
        } else if (error[0]) {
            snprintf(k.error, sizeof k.error, "node %s: %.600s", node, error);
        }
        k.secret = key_number(rows, i, KEY_Secret) == k.secret ? k.secret : 0;
        k.next = key_number(rows, i, KEY_Next_secret) == k.next ? k.next : 0;
        k.with_next += key_number(rows, i, KEY_Next_secret) != 0;
        if (key_number(rows, i, KEY_Previous_secret)) {
            k.with_previous++;
            k.newest = key_number(rows, i, KEY_Secret);
        }
        k.old_passwords += key_number(rows, i, KEY_Old_passwords);
        k.with_configured_certificate += !strcmp(certificate, "configured");
    }
    return k;
}

/* Waits until every member answers and is idle. The node of this command may be restarting, too. */
static struct member_keys keys_await(struct run *r)
{
    struct waiting w = run_begin_wait(r, MEMBERS_S);
    struct member_keys k = {.n = 0};
    while (run_ok(r)) {
        struct attempt attempt = run_attempt(r);
        if (run_sql(r, "SHOW CLUSTER KEYS")) {
            k = keys_of_rows(&r->rows);
        } else if (!r->failure.number && r->failure.name != ERROR_interrupted) {
            snprintf(k.trouble, sizeof k.trouble, "%.600s", r->failure.text);
            run_recover(r, attempt, nullptr);
        }
        if (!k.trouble[0]) {
            break;
        }
        if (!run_wait(r, &w, "%s", k.trouble)) {
            run_explain(
                r,
                "The cluster works as before. Run this command again when all members are up; remove a lost one with holdfast member remove.");
        }
    }
    return k;
}

/* Sends a step until every member has begun it, and waits for its end. */
static struct member_keys keys_take_step(struct run *r, const char *statement)
{
    struct waiting w = run_begin_wait(r, MEMBERS_S);
    struct member_keys k = {.n = 0};
    for (bool has_begun = false; !has_begun && run_ok(r);) {
        has_begun = run_try(r, statement);
        LOCAL_STR(why) = mem_str(has_begun ? "a member has missed the step" : r->node->error);
        if (!has_begun && r->node->error_number == ERROR_not_supported) {
            run_fail(r, ERROR_not_supported, "%s", why);
        }
        for (size_t i = 0; has_begun && i < r->rows.nrows; i++) {
            has_begun = strcmp(rows_text(&r->rows, i, KEY_State), "silent") != 0;
        }
        k = keys_await(r);
        if (!has_begun) {
            run_wait(r, &w, "%s", why);
        }
    }
    if (k.error[0]) {
        run_fail(r, ERROR_file_error, "%s", k.error);
    }
    return k;
}

/* ---- the secret ---- */

/* A token gives its holder the secret, and its key is in the files of every node. */
static void secret_revoke_tokens(struct run *r)
{
    LOCAL_RESULT(tokens);
    if (run_ok(r) && node_try(r->node, "SHOW TOKENS", &tokens)) {
        run_fail_node(r, OUTCOME_FAILED);
    }
    for (size_t i = 0; i < tokens.nrows; i++) {
        LOCAL_BUF(id, RUN_TEXT_MAX);
        sql_literal(&id, "", run_cell_in(r, &tokens, i, "Id"));
        run_change(r, "DROP TOKEN %s", buf_cstr(&id));
    }
}

/* `edit` says how an operator takes the step manually. */
static void secret_step(struct run *r, struct member_keys *k, const char *step, uint64_t id,
                        const char *edit)
{
    LOCAL_STR(sql) = id ? mem_printf("ALTER CLUSTER SECRET %s %" PRIu64, step, id)
                        : mem_printf("ALTER CLUSTER SECRET %s", step);
    run_show(r, nullptr, "%s", sql);
    if (run_ok(r) && !r->options.dry_run) {
        *k = keys_take_step(r, sql);
        if (k->error[0]) {
            run_explain(r, MSG_EDIT_FILES, edit);
        }
    }
}

/* A node that starts without a majority has only the passwords of its snapshot. */
static void secret_await_passwords(struct run *r, struct member_keys *k)
{
    struct waiting w = run_begin_wait(r, MEMBERS_S);
    while (!r->options.dry_run && (*k = keys_await(r)).old_passwords &&
           run_wait(r, &w, "%" PRIu64 " stored passwords still have the previous secret",
                    k->old_passwords / k->n)) {
    }
    if (run_ok(r) && !r->options.dry_run) {
        clock_sleep(SNAPSHOT_MS);
    }
}

/* Returns true if it has completed a rotation that an earlier run had begun, and could write the
 * files for that. */
static bool secret_rotate_once(struct run *r, size_t *n_members)
{
    struct member_keys k = keys_await(r);
    bool was_finishing = k.with_previous && !k.with_next;
    if (run_ok(r) && !r->options.dry_run) { /* an operator may have edited the files */
        k = keys_take_step(r, "ALTER CLUSTER SECRET RELOAD");
    }
    bool resumes = k.with_next || k.with_previous;
    if (!k.with_previous && !was_finishing) {
        run_step(r, "Give every member a new secret");
        secret_revoke_tokens(r);
        if (run_ok(r) && !k.secret) {
            run_fail(r, ERROR_password_unreadable, "the members have different secrets");
        }
        if (!k.next) {
            secret_step(
                r, &k, "PREPARE", 0,
                "add the line \"next = NEW\" to it on every node, with the same output of openssl rand -hex 32");
        }
        if (run_ok(r) && !k.next && !r->options.dry_run) {
            run_fail(r, ERROR_busy, "a member has not got the new secret; run this command again");
        }
        k.newest = k.next;
    }
    uint64_t id = k.newest;
    if (k.with_next || (r->options.dry_run && !k.with_previous)) {
        run_step(r, "Use it, and encrypt the stored passwords with it");
        secret_step(r, &k, "SWITCH", id,
                    "make NEW its first line and \"previous = OLD\" its second on every node");
    }
    if (k.with_previous || r->options.dry_run) {
        secret_await_passwords(r, &k);
        if (run_ok(r) && k.with_next && !r->options.dry_run) {
            run_fail(r, ERROR_busy, "a member has not changed over; run this command again");
        }
        run_step(r, "Refuse the previous secret");
        secret_step(r, &k, "FINISH", id, "delete its line \"previous = OLD\" on every node");
    }
    if (run_ok(r) && !r->options.dry_run && (!k.secret || k.with_previous || k.with_next)) {
        run_fail(r, ERROR_busy, "a member has not finished; run this command again");
    }
    *n_members = k.n;
    return resumes && run_ok(r) && !r->options.dry_run;
}

void rotate_secret(struct run *r)
{
    size_t n = 0;
    run_connect(r);
    if (secret_rotate_once(r, &n)) {
        run_say(r,
                "That secret is from an earlier run, so a node that has left since may have it.");
        (void)secret_rotate_once(r, &n);
    }
    if (!r->options.dry_run) {
        run_done(
            r,
            "All %zu members have a new secret. Update your copies of its file. If the old one has leaked, also run holdfast rotate accounts.",
            n);
    }
}

/* ---- the certificates ---- */

/* Appends the gates and backup hosts that no member has given the next certificates. */
static void certificates_put_unaware(struct run *r, struct buf *names)
{
    LOCAL_BUF(readers, RUN_TEXT_MAX);
    keys_await(r);
    for (size_t i = 0; i < r->rows.nrows && run_ok(r); i++) {
        buf_str(&readers, rows_text(&r->rows, i, KEY_Certificate_readers));
    }
    run_sql(r, "SHOW USERS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        const char *user = rows_text(&r->rows, i, USER_User);
        if (token_is_host_account(user) && !list_has_word(buf_cstr(&readers), user)) {
            buf_printf(names, "%s%s", names->len ? ", " : "", user);
        }
    }
}

/* A gate that knows no valid certificate cannot ask whether its server may start. */
static void certificates_await_readers(struct run *r)
{
    struct waiting w = run_begin_wait(r, READERS_S);
    LOCAL_BUF(names, RUN_TEXT_MAX);
    do {
        buf_reset(&names);
        certificates_put_unaware(r, &names);
        clock_sleep(names.len ? 250 : 0);
    } while (names.len && run_wait(r, &w, "these hosts do not have the new certificates yet: %s",
                                   buf_cstr(&names)));
    if (names.len) {
        run_explain(r, MSG_HOSTS_UNAWARE);
    }
}

void rotate_certificates(struct run *r)
{
    run_connect(r);
    struct member_keys k = keys_await(r);
    bool has_own = k.with_configured_certificate < k.n;
    if (has_own) {
        run_step(r, "Generate a new certificate on each node");
        run_show(r, nullptr, "ALTER CLUSTER CERTIFICATES PREPARE");
    }
    if (has_own && run_ok(r) && !r->options.dry_run) {
        keys_take_step(r, "ALTER CLUSTER CERTIFICATES PREPARE");
        /* Now all have theirs, and the members count anew who has fetched them. */
        keys_take_step(r, "ALTER CLUSTER CERTIFICATES PREPARE");
        run_say(r, MSG_BACKUP_HOSTS_FETCH);
        certificates_await_readers(r);
        if (run_ok(r)) {
            consent_continue(r, MSG_CLIENTS_NEED_FILE);
        }
    }
    run_step(r, "Use the new certificates");
    run_show(r, nullptr, "ALTER CLUSTER CERTIFICATES SWITCH");
    if (run_ok(r) && !r->options.dry_run) {
        k = keys_take_step(r, "ALTER CLUSTER CERTIFICATES SWITCH");
        run_done(r,
                 has_own
                     ? "All %zu nodes have new certificates."
                     : "All %zu nodes have read the certificates that their configuration names.",
                 k.n);
    }
}

/* ---- the start and the end of holdfast rotate all ---- */

bool rotate_announce_all(struct run *r)
{
    struct member_keys k = keys_await(r);
    if (run_change(r, "ALTER OLD SECRETS ROTATE ALL") && !r->options.dry_run &&
        k.with_configured_certificate < k.n) {
        keys_take_step(r, "ALTER CLUSTER CERTIFICATES PREPARE");
    }
    return run_ok(r);
}

/* Lists the old secrets in `names`: with `renews_itself` those that their hosts replace without an
 * operator, and otherwise all the others. */
static void old_secrets_put(struct run *r, bool renews_itself, struct buf *names)
{
    buf_reset(names);
    run_sql(r, "SHOW OLD SECRETS");
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        const char *name = rows_text(&r->rows, i, OLD_SECRET_Name);
        if (value_is_yes(rows_text(&r->rows, i, OLD_SECRET_Renews_itself)) == renews_itself) {
            buf_printf(names, "%s%s", names->len ? ", " : "",
                       name[0] ? name : rows_text(&r->rows, i, OLD_SECRET_Kind));
        }
    }
}

void rotate_await_hosts(struct run *r)
{
    struct waiting w = run_begin_wait(r, READERS_S);
    LOCAL_BUF(names, RUN_TEXT_MAX);
    do {
        old_secrets_put(r, true, &names);
        clock_sleep(names.len ? 250 : 0);
    } while (names.len && run_wait(r, &w, "these hosts have not replaced their passwords yet: %s",
                                   buf_cstr(&names)));
    if (names.len) {
        run_explain(r, MSG_HOSTS_KEEP_PASSWORDS);
    }
}

void rotate_name_the_rest(struct run *r)
{
    LOCAL_BUF(names, RUN_TEXT_MAX);
    old_secrets_put(r, false, &names);
    if (names.len) {
        report_warn(MSG_ONLY_THE_OPERATOR, buf_cstr(&names));
    }
}
