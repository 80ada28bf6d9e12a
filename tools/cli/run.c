/* run.c: functions that all commands use: errors, the connection, statements.
 *
 * Happy path: the first statement connects to the first node that answers. Later statements use
 * this connection.
 *
 * Failure modes:
 * - No node can be reached: each address is printed, with the reason and some advice.
 * - The login is refused: no other node is tried, because all nodes have the same accounts.
 * - The node refuses a statement, or the connection is lost. */
#include "tools/cli/cli.h"

#include "protocol/wire/statement.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

/* Maximum bytes of a statement's result, of the file of --ssl-ca, and of error messages. */
enum { RESULT_MAX = 64 << 20, CA_MAX = 1 << 20, MESSAGES_MAX = 64 << 10 };

int cli_fail(int code, const char *fmt, ...)
{
    va_list ap;
    LOCAL_SECRET(b, MESSAGES_MAX);
    buf_str(&b, "holdfast: ");
    va_start(ap, fmt);
    buf_vprintf(&b, fmt, ap);
    va_end(ap);
    /* Keep the line ends. Escape everything else that could move the terminal's cursor, because the
     * text may come from a server. */
    const char *text = buf_cstr(&b);
    LOCAL_BUF(plain, MESSAGES_MAX * 4);
    while (*text) {
        size_t n = strcspn(text, "\n");
        out_plain(&plain, text, n);
        buf_u8(&plain, '\n');
        text += n + (text[n] != 0);
    }
    (void)out_write(STDERR_FILENO, &plain, NULL); /* there is no other place to report a failure */
    return code;
}

/* ---- the connection ---- */

int cli_read_all(int fd, struct buf *text)
{
    ssize_t n = 1;
    while (n != 0) {
        uint8_t *to = buf_reserve(text, READ_AT_ONCE);
        if (!to) {
            return E_TOOBIG;
        }
        n = read(fd, to, READ_AT_ONCE);
        if (n < 0 && errno != EINTR) {
            return E_IO;
        }
        text->len += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

int cli_read_file(const char *option, const char *path, const char *purpose, struct buf *text)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    int rv = fd < 0 ? E_IO : cli_read_all(fd, text), failed = errno;
    if (fd >= 0) {
        close(fd);
    }
    return !rv ? CLI_OK
           : rv == E_TOOBIG
               ? cli_usage_error("--%s: %s is too large%s", option, path, purpose)
               : cli_usage_error("--%s: cannot read %s: %s", option, path, strerror(failed));
}

enum tls_mode cli_tls_mode(const struct tls_choice *choice, const char *ca)
{
    return choice->given ? choice->mode : ca ? TLS_VERIFY_CA : TLS_PREFERRED;
}

/* Tries one address after the other. `why` gets the reason of each failure. */
static int cli_connect_first(struct cli *cli, const char *ca, struct buf *why)
{
    unsigned ms_each = cli->timeout * 1000 / (unsigned)cli->naddrs;
    for (size_t i = 0; i < cli->naddrs; i++) {
        struct errmsg em;
        char text[300];
        bool refused;
        struct conn_opts opts = {
            .addr = cli->addrs[i],
            .user = cli->user ? cli->user : "root",
            .password = cli->password,
            .tls_mode = cli_tls_mode(&cli->tls, cli->ssl_ca),
            .ssl_ca = ca,
            .public_key = cli->public_key,
            .connect_ms = ms_each < 1000 ? 1000 : ms_each,
        };
        int code = conn_open(&opts, &cli->conn, &refused, &em);
        env_addr_format(&opts.addr, text, sizeof text);
        if (!code) {
            cli->conn_addr = opts.addr;
            return CLI_OK;
        }
        if (refused) {
            buf_reset(why);
            buf_printf(why, "%s refuses the login: %s", text, em.text);
            return CLI_SERVER;
        }
        buf_printf(why, "%scannot connect to %s: %s\n%s", i ? "\n" : "", text, em.text,
                   conn_advice(&opts.addr, code));
    }
    return CLI_CONNECT;
}

int cli_connect(struct cli *cli)
{
    LOCAL_BUF(ca, CA_MAX);
    LOCAL_BUF(why, MESSAGES_MAX);
    if (cli->conn) {
        return CLI_OK;
    }
    int rv = cli->ssl_ca ? cli_read_file("ssl-ca", cli->ssl_ca, " to be a certificate", &ca)
                         : CLI_OK;
    if (!rv) {
        rv = cli_connect_first(cli, cli->ssl_ca ? buf_cstr(&ca) : NULL, &why);
        if (rv) {
            cli_fail(rv, "%s", buf_cstr(&why));
        }
    }
    return rv;
}

/* ---- statements ---- */

const char *cli_cell(const struct result *r, size_t row, const char *column)
{
    const char *value = result_get(r, row, column);
    return value ? value : "";
}

const char *cli_either(const struct result *r, const char *newer, const char *older)
{
    return cli_cell(r, 0, result_get(r, 0, newer) ? newer : older);
}

int cli_read_number(const char *text, unsigned long max, unsigned long *number)
{
    char *end;
    *number = strtoul(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && !*end && *number >= 1 && *number <= max ? 0
                                                                                       : E_INVALID;
}

double cli_clock_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

void cli_nap(void)
{
    usleep(200000);
}

struct result cli_result(void)
{
    struct result result;
    result_init(&result, RESULT_MAX);
    return result;
}

int cli_try(struct cli *cli, const char *sql, struct result *result, struct errmsg *em)
{
    struct errmsg unused;
    em = em ? em : &unused;
    int rv = cli_connect(cli);
    if (rv) {
        return rv;
    }
    conn_set_patience(cli->conn, (cli->timeout + cli->patience) * 1000);
    rv = conn_query(cli->conn, sql, result, em);
    if (!rv) {
        return CLI_OK;
    }
    result_reset(result);
    if (rv == E_PEER || rv == E_DENIED) {
        return CLI_SERVER;
    }
    char text[300];
    env_addr_format(&cli->conn_addr, text, sizeof text);
    conn_close(cli->conn);
    cli->conn = NULL;
    return cli_fail(CLI_CONNECT, "%s: %s\nIt is unknown whether the node did what was asked.", text,
                    em->text);
}

int cli_query(struct cli *cli, const char *sql, struct result *result)
{
    struct errmsg em = {""};
    int rv = cli_try(cli, sql, result, &em);
    if (rv == CLI_SERVER && cli->conn) { /* otherwise cli_connect has printed the reason */
        cli_fail(rv, "%s", em.text);
    }
    return rv;
}

void cli_done(struct cli *cli, const char *done)
{
    if (!cli->json) {
        buf_printf(&cli->out, "%s\n", done);
        return;
    }
    struct json j = json_begin(&cli->out, '{');
    json_bool(&j, "ok", true);
    json_end(&j, '}');
}

void cli_warnings(struct cli *cli)
{
    LOCAL_RESULT(r);
    (void)cli_try(cli, "SHOW WARNINGS", &r, NULL);
    for (size_t i = 0; i < r.nrows; i++) {
        cli_warn("%s", cli_cell(&r, i, "Message"));
    }
}

int cli_change(struct cli *cli, const char *sql, const char *done)
{
    LOCAL_RESULT(r);
    struct errmsg em = {""};
    int rv = cli_try(cli, sql, &r, &em);
    if (rv == CLI_SERVER && cli->conn) {
        cli_fail(rv, "%s",
                 /* the server's error names an SQL statement; people who use this program need the
                  * command */
                 strstr(em.text, "run STOP REPLICA first") ||
                         strstr(em.text, "run STOP SLAVE first")
                     ? "the source is being followed; run first: holdfast source stop"
                     : em.text);
    }
    if (!rv && r.warnings) {
        cli_warnings(cli);
    }
    if (!rv && done) {
        cli_done(cli, done);
    }
    return rv;
}

bool cli_confirm(const struct cli *cli, const char *fmt, ...)
{
    va_list ap;
    char answer[16];
    if (cli->yes || !isatty(STDIN_FILENO)) {
        return cli->yes;
    }
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fprintf(stderr, " [y/N] ");
    return fgets(answer, sizeof answer, stdin) && (answer[0] == 'y' || answer[0] == 'Y');
}

void cli_print_rows(struct cli *cli, const struct result *r, const char *none)
{
    if (cli->json) {
        out_json_rows(&cli->out, r);
    } else if (r->nrows == 0) {
        buf_printf(&cli->out, "%s\n", none);
    } else {
        out_table(&cli->out, r, TITLES_HUMAN, 0);
    }
}

int cli_list(struct cli *cli, const char *sql, const char *none)
{
    LOCAL_RESULT(r);
    int rv = cli_query(cli, sql, &r);
    if (!rv) {
        cli_print_rows(cli, &r, none);
    }
    return rv;
}

/* ---- SQL texts ---- */

void sql_literal(struct buf *b, const char *before, const char *text)
{
    buf_str(b, before);
    statement_quote(b, text);
}
