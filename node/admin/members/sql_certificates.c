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

enum { CERTIFICATE_MAX = 64 << 10 /* bytes of PEM text */ };

static void certificates_gathered(void *arg, const struct gathered *all)
{
    struct sql_request *request = arg;
    struct table *table = table_for(ANSWER_CERTIFICATE);
    for (size_t row = 0; row < table_rows(all->rows); row++) {
        table_copy_row(table, all->rows, row);
    }
    for (size_t i = 0; i < all->n_silent; i++) {
        TABLE_ROW(table, all->silent[i].id, "", all->silent[i].why, "");
    }
    reply_rows(&request->reply, table);
    control_reply(request);
}

void sql_show_certificates(struct sql_call *call)
{
    struct control *control = call->control;
    bool local = sql_take_word(call, "LOCAL");
    if (!sql_expect_end(call)) {
        return;
    }
    LOCAL_BUF(pem, CERTIFICATE_MAX);
    struct table *own = table_for(ANSWER_CERTIFICATE);
    char address[MEMBER_ADDRESS_SIZE];
    nodes_own_address(control, address);
    bool has_one = tls_ctx_certificate(control->tls, &pem);
    TABLE_ROW(own, cluster_id(control->cluster), has_one ? buf_cstr(&pem) : "",
              has_one ? "" : "it has no TLS", address);
    if (local) {
        reply_rows(call->reply, own);
        return;
    }
    call->later = true;
    gather_rows(control, call->session, "SHOW CLUSTER CERTIFICATES LOCAL", own,
                certificates_gathered, call->request);
}
