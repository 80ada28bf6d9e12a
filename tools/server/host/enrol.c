/* enrol.c: gets the account of a gate or a backup host on the nodes, with a token.
 *
 * Happy path: the token authenticates both sides to each other, so the member's answer can be
 * trusted: its address for clients, and its certificate. Generate a password, store it, and send it
 * with the token. Log in with it over verified TLS, and get the other nodes (node_list.h).
 *
 * Failure modes: the files of a working gate are replaced only after that login. Until then the
 * password is in a file beside them. So an interrupted command sends the same password again, which
 * costs no second use. A token never changes an existing account. */
#include "tools/server/host/enrol.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/common/client/file.h"
#include "tools/common/client/host_password.h"
#include "tools/common/client/input.h"
#include "tools/common/client/redeem.h"
#include "tools/server/host/node_list.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

/* clang-format off */
#define MSG_SERVER_NOT_IDENTIFIED \
    "The server on this machine could not be identified as a server of the cluster %s. Is the token from the right cluster? A delayed replica may not have the failover account yet."
/* clang-format on */

#define UNFINISHED ".new" /* ends the name of a file that the gate does not use yet */

constexpr int LOGIN_S = 2; /* a new account may take this long to reach the node's workers */

static bool enrol_send(struct run *r, struct enrolment *e, const struct token_request *request)
{
    struct errmsg em;
    int rv = run_ok(r) ? token_try_redeem(&e->member, &e->token, request, r->node->timeout,
                                          &e->cluster, nullptr, &em)
                       : OUTCOME_OK;
    return rv ? run_fail(r, token_error_name(rv), "%s", em.text) : run_ok(r);
}

/* Finds this gate's password in an option file that enrol_write_credentials has made. */
[[nodiscard]] static bool enrol_read_password(const struct enrolment *e, const char *ending,
                                              uint8_t password[TOKEN_CLAIM_BYTES])
{
    LOCAL_STR(path) = mem_printf("%s%s", e->credentials, ending);
    LOCAL_STR(before) = mem_printf("\nuser = %s\npassword = ", e->user);
    LOCAL_SECRET(text, RUN_TEXT_MAX);
    AS_OWNER(e->owner);
    char *at = input_read_path(path, &text) ? nullptr : strstr(buf_cstr(&text), before);
    if (at) {
        at += strlen(before);
        at[strcspn(at, "\n")] = 0;
    }
    return at && hex_read(at, password, TOKEN_CLAIM_BYTES);
}

bool enrol_ask(struct run *r, struct enrolment *e)
{
    uint8_t password[TOKEN_CLAIM_BYTES];
    const char *kind = TOKEN_KIND_NAMES[e->holder.kind];
    snprintf(e->user, sizeof e->user, "%s", token_request_user(&e->holder).name);
    if (env_addr_parse(e->token.member, PORT_MEMBERS, &e->member, nullptr) || e->member.is_path) {
        return run_fail_usage(
            r,
            "this token is not for a %s: it is missing @HOST:PORT. On a node run: holdfast token create --for %s",
            kind, kind);
    }
    if (!enrol_send(r, e, &e->holder)) {
        return false;
    }
    bool is_unfinished = enrol_read_password(e, UNFINISHED, password),
         is_installed = e->cluster.has_gate_account && enrol_read_password(e, "", password);
    explicit_bzero(password, sizeof password);
    if (is_unfinished || is_installed) {
        return true;
    }
    if (e->cluster.has_gate_account) {
        run_fail(r, ERROR_account_exists, GATE_ACCOUNT_EXISTS, e->user, e->user);
    } else if (e->cluster.is_used_up) {
        run_fail(r, ERROR_token_used_up,
                 "the token is used up; on a node run: holdfast token create --for %s", kind);
    }
    return run_ok(r);
}

bool enrol_prove(struct run *r, struct server *session, struct enrolment *e)
{
    struct token_request request = e->holder;
    LOCAL_STR(name) = mem_str(e->cluster.name);
    if (local_server_take_lock(r, session, request.lock) && !enrol_send(r, e, &request)) {
        run_explain(r, MSG_SERVER_NOT_IDENTIFIED, name);
    }
    return run_ok(r);
}

static bool enrol_write_credentials(struct run *r, const struct enrolment *e, const char *ending)
{
    LOCAL_STR(path) = mem_printf("%s%s", e->credentials, ending);
    LOCAL_SECRET(text, RUN_TEXT_MAX);
    buf_printf(&text,
               "# Written by holdfast %s install. The nodes' current addresses are taken "
               "from the file of ssl-ca.\n[client]\nhost = %s\nuser = %s\npassword = %s\n"
               "ssl-mode = verify_ca\nssl-ca = %s\n",
               TOKEN_KIND_NAMES[e->holder.kind], e->cluster.client_address, e->user,
               r->node->password, e->list);
    return local_file_write(r, path, &text, e->owner.uid, e->owner.gid, 0400);
}

/* The login has worked if the account may list the nodes. */
static bool enrol_try_login(struct run *r, const struct enrolment *e,
                            const uint8_t password[TOKEN_CLAIM_BYTES], struct buf *first,
                            struct buf *all)
{
    AS_OWNER(e->owner); /* the connection reads the list of nodes */
    node_close(r->node);
    hex_write(r->node->password, password, TOKEN_CLAIM_BYTES);
    return run_ok(r) && node_list_fetch(r->node, buf_cstr(first), all);
}

static bool enrol_try_stored(struct run *r, const struct enrolment *e, const char *ending,
                             struct buf *first, struct buf *all)
{
    uint8_t password[TOKEN_CLAIM_BYTES];
    bool works = e->cluster.has_gate_account && enrol_read_password(e, ending, password) &&
                 enrol_try_login(r, e, password, first, all);
    explicit_bzero(password, sizeof password);
    return works;
}

/* The password of a finished install is never sent again: the operator has dropped that account,
 * perhaps because the password is known. */
static void enrol_use_token(struct run *r, struct enrolment *e, struct buf *first, struct buf *all)
{
    struct token_request request = e->holder;
    request.uses = true;
    if (!enrol_read_password(e, UNFINISHED, request.claim) &&
        getrandom(request.claim, sizeof request.claim, 0) != (ssize_t)sizeof request.claim) {
        run_fail(r, ERROR_system_error,
                 "cannot generate a password: no random numbers are available");
    }
    hex_write(r->node->password, request.claim, sizeof request.claim);
    enrol_write_credentials(r, e, UNFINISHED);
    if (!enrol_send(r, e, &request) && r->node->error[0]) {
        run_explain(r, "The login with the password on this machine failed: %s", r->node->error);
    }
    LOCAL_STR(rotated) = mem_printf("%s/%s" HOST_PASSWORD_ENDING, e->dir, e->user);
    if (run_ok(r)) {
        (void)file_remove(rotated); /* it belongs to the dropped account */
    }
    double end = clock_seconds() + LOGIN_S;
    while (run_ok(r) && !enrol_try_login(r, e, request.claim, first, all)) {
        if (clock_seconds() > end) {
            run_fail(
                r, ERROR_login_refused,
                "%s\nRun this command again when that is fixed; it does not count as another use of the token",
                r->node->error);
        }
        clock_nap();
    }
    explicit_bzero(&request, sizeof request);
}

bool enrol_finish(struct run *r, struct enrolment *e)
{
    struct node *node = r->node;
    struct errmsg em;
    LOCAL_BUF(authorities, NODE_LIST_MAX);
    LOCAL_BUF(first, NODE_LIST_MAX);
    LOCAL_BUF(all, NODE_LIST_MAX);
    snprintf(e->list, sizeof e->list, "%.4000s/" ENROL_NODE_LIST, e->dir);
    LOCAL_STR(new_list) = mem_printf("%s" UNFINISHED, e->list);
    LOCAL_STR(new_credentials) = mem_printf("%s" UNFINISHED, e->credentials);
    if (node->tls.ca && input_load("ssl-ca", node->tls.ca, "", &authorities, &em)) {
        run_fail_usage(r, "%s", em.text);
    }
    run_say(r, "%s the account %s on the nodes:", e->cluster.has_gate_account ? "Keep" : "Create",
            e->user);
    run_say(r, "  write %s", e->list);
    run_say(r, "  write %s", e->credentials);
    if (!run_ok(r) || r->options.dry_run) {
        return run_ok(r);
    }
    node_list_begin(&first, buf_cstr(&authorities), e->cluster.client_address,
                    e->cluster.certificate);
    if (!file_make_directory(e->dir, 0700, &e->owner)) {
        return run_fail(r, ERROR_file_error, "cannot create %s: %s", e->dir, strerror(errno));
    }
    LOCAL_BUF(copy, NODE_LIST_MAX);
    buf_str(&copy, buf_cstr(&first));
    local_file_write(r, new_list, &copy, e->owner.uid, e->owner.gid, 0600);
    node_close(node);
    node->user = e->user;
    node->tls = (struct tls_choice){.has_mode = true, .mode = TLS_VERIFY_CA, .ca = new_list};
    node->naddrs = node_list_addresses(buf_cstr(&first), node->addrs);
    if (!node->naddrs) {
        run_fail(r, ERROR_node_address_unknown,
                 "the member named in the token has no port for clients");
    }
    if (!enrol_try_stored(r, e, "", &first, &all) &&
        !enrol_try_stored(r, e, UNFINISHED, &first, &all)) {
        enrol_use_token(r, e, &first, &all);
    }
    node->tls.ca = e->list;
    local_file_write(r, e->list, &all, e->owner.uid, e->owner.gid, 0600);
    (void)file_remove(new_list);
    if (enrol_write_credentials(r, e, "")) {
        (void)file_remove(new_credentials);
    }
    return run_ok(r);
}
