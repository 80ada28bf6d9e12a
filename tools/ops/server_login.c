/* server_login.c: finds the password of the account on the database servers, and makes sure that
 * it goes to no stranger. */
#include "tools/ops/server.h"

#include "protocol/admin/problem_kinds.h"
#include "tools/client/input.h"
#include "tools/ops/consent.h"

#include <stdlib.h>
#include <string.h>

enum { PASSWORD_FILE_MAX = 8192 }; /* bytes */

static bool login_read_address(struct run *r, const char *option, const char *text, uint16_t port,
                               struct env_addr *addr)
{
    if (env_addr_parse(text, port, addr, NULL) || addr->is_path) {
        run_fail_usage(r, "%s'%s' is not HOST or HOST:PORT", option, text);
    }
    return run_ok(r);
}

static bool login_has_alarm(struct run *r, const char *name)
{
    run_try(r, "SHOW ALARMS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (problem_kind_find(rows_cell(&r->rows, i, "Kind")) ==
                &PROBLEM_KIND_ROWS[PROBLEM_errant_replica] &&
            !strcmp(rows_cell(&r->rows, i, "Source"), name)) {
            return true;
        }
    }
    return false;
}

/* Has an administrator named this server before, for example with `source prepare`? */
static bool login_is_known(struct run *r, const char *name)
{
    run_try(r, "SHOW SERVERS");
    for (size_t i = 0; i < r->rows.nrows; i++) {
        if (!strcmp(rows_cell(&r->rows, i, "Address"), name)) {
            return true;
        }
    }
    return false;
}

/* Asks before a password is sent to a host that only an alarm names.
 *
 * Every account that may replicate can cause an alarm about any host. If an operator then examines
 * that host with this command, the host could learn the password. A verified certificate rules this
 * out. */
static void login_confirm_unverified(struct run *r, const struct env_addr *addr)
{
    char name[SERVER_NAME_SIZE];
    env_addr_format(addr, name, sizeof name);
    if (tls_choice_mode(&r->options.tls) < TLS_VERIFY_CA && login_has_alarm(r, name) &&
        !login_is_known(r, name)) {
        consent_fact(
            r, FACT_TRUSTED_HOST, "Is it your server, and may it receive the password?",
            "%s is known only from an alarm, and its certificate is not verified (--target-ssl-ca)",
            name);
    }
}

static int login_ask_password(struct run *r, struct server_list named, struct errmsg *em)
{
    LOCAL_BUF(prompt, RUN_TEXT_MAX);
    struct errmsg why;
    buf_printf(&prompt, "Password of %s on %s", r->options.user ? r->options.user : "root",
               named.n ? "" : "the database server");
    for (size_t i = 0; i < named.n; i++) {
        buf_printf(&prompt, "%s%s", i ? ", " : "", named.addresses[i]);
    }
    int rv = password_ask(buf_cstr(&prompt), r->password, &why);
    return rv ? err_set(em, rv, "%s. Give --target-password-file, or set HOLDFAST_TARGET_PASSWORD",
                        why.text)
              : 0;
}

/* The password is in the first line of a file, in the environment, or it is asked for. */
static int login_find_password(struct run *r, struct server_list named, struct errmsg *em)
{
    const char *given = getenv("HOLDFAST_TARGET_PASSWORD"), *file = r->options.password_file;
    LOCAL_SECRET(text, PASSWORD_FILE_MAX + READ_AT_ONCE);
    if (!file && !given) {
        return login_ask_password(r, named, em);
    }
    if (!file) {
        buf_str(&text, given);
    } else if (input_load("target-password-file", file, "", &text, em)) {
        return E_IO;
    }
    size_t n = strcspn(buf_cstr(&text), "\r\n");
    if (n >= PASSWORD_SIZE || text.err) {
        return err_set(em, E_TOOBIG,
                       "the password of the account on the server is longer than %d bytes",
                       PASSWORD_SIZE - 1);
    }
    memcpy(r->password, buf_cstr(&text), n);
    r->password[n] = 0;
    return 0;
}

static bool login_prepare(struct run *r, struct server_list named, bool with_node)
{
    struct env_addr addrs[SERVERS_MAX], via;
    struct errmsg em;
    const char *ca = r->options.tls.ca, *cert = r->options.cert, *key = r->options.key;
    if (named.n > SERVERS_MAX) {
        return run_fail_usage(r, "more than %d servers", SERVERS_MAX);
    }
    for (size_t i = 0; i < named.n; i++) {
        login_read_address(r, "", named.addresses[i], SERVER_PORT, &addrs[i]);
    }
    if (r->options.via) {
        login_read_address(r, "--via: ", r->options.via, PORT_CLIENTS, &via);
    }
    if (with_node) {
        run_connect(r); /* connect first, so that nobody types a password in vain */
    }
    for (size_t i = 0; with_node && run_ok(r) && i < named.n; i++) {
        login_confirm_unverified(r, &addrs[i]);
    }
    if (run_ok(r) && (login_find_password(r, named, &em) ||
                      (ca && input_load("target-ssl-ca", ca, "", &r->ca, &em)) ||
                      (cert && input_load("target-ssl-cert", cert, "", &r->cert, &em)) ||
                      (key && input_load("target-ssl-key", key, "", &r->key, &em)))) {
        run_fail_usage(r, "%s", em.text);
    }
    return run_ok(r);
}

bool server_prepare_login(struct run *r, struct server_list named)
{
    return login_prepare(r, named, true);
}

bool server_prepare_login_without_node(struct run *r, struct server_list named)
{
    return login_prepare(r, named, false);
}
