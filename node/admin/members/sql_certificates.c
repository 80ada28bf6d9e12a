/* sql_certificates.c: SHOW CLUSTER CERTIFICATES: the certificates that the members present to
 * clients, and the addresses at which they do so.
 *
 * Happy path: this node asks each other member for its row (the same statement with LOCAL). The
 * answers come over the authenticated connections between members.
 *
 * Failure modes: a member that does not answer has a row without a certificate, with the reason. */
#include "node/admin/gather.h"
#include "node/admin/members/handlers.h"
#include "node/admin/members/members.h"
#include "protocol/base/word_list.h"
#include "protocol/admin/token.h"

constexpr int CERTIFICATE_MAX = 64 << 10; /* bytes of PEM text */

static void certificates_reply(struct sql_request *request, const struct gathered *all,
                               bool with_http)
{
    struct table *table = with_http ? table_for(ANSWER_CERTIFICATE)
                                    : table_without_optional(ANSWER_CERTIFICATE);
    for (size_t row = 0; row < table_rows(all->rows); row++) {
        table_copy_row(table, all->rows, row);
    }
    /* holdfast rotate certificates waits until each of these hosts has the next ones. */
    struct buf *readers = &request->control->certificate_readers;
    const char *user = request->statement->session.user;
    if (!all->n_silent && token_is_host_account(user) && !list_has_word(buf_cstr(readers), user)) {
        buf_printf(readers, "%s,", user);
    }
    for (size_t i = 0; i < all->n_silent; i++) {
        TABLE_ROW(table, all->silent[i].id, "", all->silent[i].why, "");
        if (with_http) {
            TABLE_2(table, "", "");
        }
    }
    reply_rows(&request->reply, table);
    control_reply(request);
}

static void certificates_gathered(void *arg, const struct gathered *all)
{
    certificates_reply(arg, all, false);
}

static void certificates_gathered_with_http(void *arg, const struct gathered *all)
{
    certificates_reply(arg, all, true);
}

static struct table *certificates_own_row(const struct control *control, bool with_http)
{
    LOCAL_BUF(pem, CERTIFICATE_MAX);
    struct table *own = with_http ? table_for(ANSWER_CERTIFICATE)
                                  : table_without_optional(ANSWER_CERTIFICATE);
    char address[MEMBER_ADDRESS_SIZE], https[MEMBER_ADDRESS_SIZE] = "";
    struct env_addr at = control->address, listens;
    nodes_own_address(control, address);
    bool has_one = tls_ctx_certificate(control->tls, &pem);
    buf_str(&pem, has_one && control->next_certificate ? control->next_certificate : "");
    if (at.host[0] && nodes_find_http(control, &listens) == NODE_HTTPS) {
        at.port = listens.port;
        env_addr_format(&at, https, sizeof https);
    }
    const char *note = !has_one                 ? "it has no TLS"
                       : with_http && !https[0] ? "other machines cannot reach its [http] listen"
                                                : "";
    TABLE_ROW(own, cluster_id(control->cluster), has_one ? buf_cstr(&pem) : "", note, address);
    if (with_http) {
        TABLE_2(own, https, nodes_own_key(control).text);
    }
    return own;
}

void sql_show_certificates(struct sql_call *call)
{
    struct control *control = call->control;
    bool local = sql_take_word(call, "LOCAL"), with_http = sql_match(call, "WITH HTTP");
    if (!sql_expect_end(call)) {
        return;
    }
    struct table *own = certificates_own_row(control, with_http);
    if (local) {
        reply_rows(call->reply, own);
        return;
    }
    call->later = true;
    gather_rows(
        control, call->session,
        with_http ? "SHOW CLUSTER CERTIFICATES LOCAL WITH HTTP" : "SHOW CLUSTER CERTIFICATES LOCAL",
        own, with_http ? certificates_gathered_with_http : certificates_gathered, call->request);
}
