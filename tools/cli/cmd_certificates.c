/* cmd_certificates.c: `holdfast member certificates` prints the one file with which clients verify
 * the certificates that the nodes have generated for themselves.
 *
 * Happy path: one node collects the certificates of all members. The command joins them, and then
 * verifies each member with the result, as a client would.
 *
 * Failure modes:
 * - The connection to the node is not verified: nothing is asked. Anybody on the network path could
 *   put a certificate of their own into the file.
 * - The file does not verify some member. It is printed for the others, and the command fails. A
 *   client with that file would work until the others are down. */
#include "tools/cli/cli.h"

constexpr int FILE_MAX = 1 << 20; /* bytes */

int cli_check_trusted_connection(const struct cli *cli, const char *command)
{
    const struct node *node = &cli->node;
    bool local = true;
    for (size_t i = 0; i < node->naddrs; i++) {
        local = local && node->addrs[i].is_path;
    }
    if (local || tls_choice_mode(&node->tls) >= TLS_VERIFY_CA) {
        return OUTCOME_OK;
    }
    return report_usage(
        "%s: over a connection that is not verified, the certificates could be forged.\n"
        "Run this command on a node, without --host; or give --ssl-ca, for example with the previous file",
        command);
}

/* With the members in the order of their ids, each node prints the same file. */
void cli_join_certificates(const struct result *r, struct buf *file)
{
    unsigned long long id = 0;
    for (size_t row; (row = rows_next_by_number(r, CERTIFICATE_Node, &id)) < r->nrows;) {
        const char *pem = rows_text(r, row, CERTIFICATE_Certificate);
        struct tls_cert_names names;
        if (tls_cert_describe(pem, 0, &names) && names.self_signed) {
            buf_printf(file, "# node %llu: %s\n%s", id, names.subject, pem);
        }
    }
}

[[nodiscard]] static int certificates_check_member(const struct result *r, size_t row,
                                                   const char *file)
{
    const char *id = rows_text(r, row, CERTIFICATE_Node),
               *pem = rows_text(r, row, CERTIFICATE_Certificate);
    struct tls_cert_names names;
    struct errmsg em;
    if (!tls_cert_describe(pem, 0, &names)) {
        return report_error(
            ERROR_member_unreachable,
            "node %s is missing from the file: %s.\nRun this command again when the node is back; see holdfast member list",
            id, rows_text(r, row, CERTIFICATE_Note));
    }
    if (!tls_cert_verify(pem, file, &em)) {
        return OUTCOME_OK;
    }
    if (!names.self_signed) {
        return report_error(
            ERROR_certificate_unusable,
            "node %s is missing from the file: its certificate is from the CA '%s'.\nGive clients the certificate of that CA",
            id, names.issuer);
    }
    return report_error(
        ERROR_certificate_unusable,
        "the file does not verify node %s: %s.\nEach certificate needs a unique subject, and must not have expired. "
        "If the node generated it, remove server-cert.pem from its data directory, and restart the node",
        id, em.text);
}

[[nodiscard]] int cmd_member_certificates(struct cli *cli)
{
    LOCAL_RESULT(r);
    LOCAL_BUF(file, FILE_MAX);
    if (cli_check_trusted_connection(cli, "member certificates")) {
        return OUTCOME_USAGE;
    }
    int rv = node_query(&cli->node, "SHOW CLUSTER CERTIFICATES", &r);
    cli_join_certificates(&r, &file);
    for (size_t row = 0; row < r.nrows; row++) {
        rv = certificates_check_member(&r, row, buf_cstr(&file)) ? OUTCOME_FAILED : rv;
    }
    if (!cli->json) {
        buf_str(&cli->out, buf_cstr(&file));
        return rv;
    }
    struct json j = json_begin(&cli->out, '{');
    cli_put_outcome(cli, &j, rv);
    json_str(&j, "pem", buf_cstr(&file));
    json_end(&j, '}');
    return rv;
}
