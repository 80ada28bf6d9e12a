/* node.c: chooses a node, and runs statements on it.
 *
 * Happy path: the first statement connects to the first node that answers. Later statements use
 * this connection.
 *
 * Failure modes:
 * - No node can be reached: the error names each address, with the reason and some advice.
 * - The login is refused: no other node is tried, because all nodes have the same accounts.
 * - The node refuses a statement, or the connection is lost.
 * - The node runs another version, and a column is missing from its answer. */
#include "tools/common/client/node.h"

#include "tools/common/client/clock.h"
#include "tools/common/client/host_password.h"
#include "tools/common/client/input.h"

#include <stdio.h>
#include <string.h>

constexpr int CA_MAX = 1 << 20; /* bytes of a file with certificates */

enum tls_mode tls_choice_mode(const struct tls_choice *choice)
{
    if (choice->has_mode) {
        return choice->mode;
    }
    return choice->ca ? TLS_VERIFY_CA : TLS_PREFERRED;
}

/* Shortens a timeout so that it ends at the deadline. */
static unsigned node_limit_ms(const struct node *node, unsigned ms)
{
    double left_ms = (node->deadline - clock_seconds()) * 1000;
    return node->deadline <= 0 || left_ms >= ms ? ms : left_ms >= 1 ? (unsigned)left_ms : 1;
}

/* Tries one address after the other. */
[[nodiscard]] static int node_connect_first(struct node *node, const char *ca)
{
    struct host_passwords stored = host_password_read(node);
    unsigned ms_each = node->timeout * 1000 / (unsigned)node->naddrs;
    for (size_t i = 0; i < node->naddrs; i++) {
        struct errmsg em;
        char name[300];
        bool refused;
        struct conn_opts opts = {
            .addr = node->addrs[i],
            .user = node->user ? node->user : "root",
            .password = node->password,
            .tls_mode = tls_choice_mode(&node->tls),
            .ssl_ca = ca,
            .ignores_dates = node->ignores_dates,
            .connect_ms = node_limit_ms(node, ms_each < 1000 ? 1000 : ms_each),
        };
        int code = host_password_log_in(&stored, &opts, &node->conn, &refused, &em);
        node->connect_error = code;
        env_addr_format(&opts.addr, name, sizeof name);
        if (!code) {
            memmove(node->password, opts.password, sizeof node->password);
            node->conn_addr = opts.addr;
            node->error[0] = 0;
            return OUTCOME_OK;
        }
        if (refused) {
            snprintf(node->error, sizeof node->error, "%s refuses the login: %s", name, em.text);
            return OUTCOME_FAILED;
        }
        size_t n = strlen(node->error);
        snprintf(node->error + n, sizeof node->error - n, "%scannot connect to %s: %s\n%s",
                 i ? "\n" : "", name, em.text, conn_advice(&opts.addr, code));
    }
    return OUTCOME_UNREACHABLE;
}

int node_open(struct node *node)
{
    struct errmsg em;
    LOCAL_BUF(ca, CA_MAX);
    node->error_number = 0;
    node->unanswered = false;
    node->has_invalid_answer = false;
    node->connect_error = 0;
    node->error[0] = 0;
    if (node->conn) {
        return OUTCOME_OK;
    }
    if (!node->addrs[0].host[0] && node->not_chosen.text[0]) {
        snprintf(node->error, sizeof node->error, "%s", node->not_chosen.text);
        return OUTCOME_USAGE;
    }
    if (!node->tls.ca) {
        return node_connect_first(node, nullptr);
    }
    if (input_load("ssl-ca", node->tls.ca, " to be a certificate", &ca, &em)) {
        snprintf(node->error, sizeof node->error, "%s", em.text);
        return OUTCOME_USAGE;
    }
    return node_connect_first(node, buf_cstr(&ca));
}

int node_connect(struct node *node)
{
    return node_report(node, node_open(node));
}

void node_close(struct node *node)
{
    conn_close(node->conn);
    node->conn = nullptr;
}

bool node_is_stopped(const struct node *node)
{
    return node->connect_error == E_NOTFOUND || node->connect_error == E_REFUSED;
}

[[nodiscard]] static int node_check_answer(struct node *node, const char *sql,
                                           struct result *result)
{
    const char *missing = node->takes_any_answer ? nullptr : rows_missing_column(result, sql);
    if (!missing) {
        return OUTCOME_OK;
    }
    result_reset(result);
    node->has_invalid_answer = true;
    snprintf(
        node->error, sizeof node->error,
        "cannot understand the node: the column %s is missing.\nDo holdfast and holdfastd have the same version? After an upgrade, restart the nodes",
        missing);
    return OUTCOME_FAILED;
}

int node_try(struct node *node, const char *sql, struct result *result)
{
    struct errmsg em;
    char name[300];
    result_reset(result);
    int rv = node_open(node);
    if (rv) {
        return rv;
    }
    conn_set_timeout(node->conn, node_limit_ms(node, (node->timeout + node->extra_time) * 1000));
    rv = conn_query(node->conn, sql, result, &em);
    if (!rv) {
        return node_check_answer(node, sql, result);
    }
    unsigned number = result->code;
    result_reset(result);
    if (rv == E_PEER || rv == E_DENIED) {
        node->error_number = number;
        snprintf(node->error, sizeof node->error, "%s", em.text);
        return OUTCOME_FAILED;
    }
    node_close(node);
    node->unanswered = true;
    env_addr_format(&node->conn_addr, name, sizeof name);
    snprintf(node->error, sizeof node->error,
             "%s: %s\nIt is unknown whether the node carried out the request.", name, em.text);
    return OUTCOME_UNREACHABLE;
}

enum error_name node_error_name(const struct node *node, int outcome)
{
    if (outcome != OUTCOME_FAILED) {
        return outcome == OUTCOME_USAGE ? ERROR_usage : ERROR_unreachable;
    }
    if (node->has_invalid_answer) {
        return ERROR_invalid_answer;
    }
    return node->error_number ? error_name_of(node->error_number) : ERROR_login_refused;
}

int node_report(const struct node *node, int outcome)
{
    if (outcome && !node->is_quiet) {
        struct error error = {.name = node_error_name(node, outcome), .number = node->error_number};
        report_failure(&error, "%s", node->error);
    }
    return outcome;
}

int node_query(struct node *node, const char *sql, struct result *result)
{
    return node_report(node, node_try(node, sql, result));
}
