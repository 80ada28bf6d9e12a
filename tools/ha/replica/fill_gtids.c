/* fill_gtids.c: `holdfast replica fill HOST...` resolves errant transactions that change no data,
 * such as the FLUSH TABLES of a backup. It commits an empty transaction with each of their GTIDs on
 * the source.
 *
 * Happy path: read the errant transactions of all named servers, and then fill them in.
 *
 * Failure mode: one of them changes data, or cannot be read. Nothing is filled in then: equal GTIDs
 * would permanently hide that the servers differ. */
#include "tools/ha/replica/procedures.h"

#include "tools/common/mysqld/errant.h"

#include <inttypes.h>

/* clang-format off */
#define MSG_ERRANT_NOT_FILLED \
    "%s has errant transactions, and %s. Nothing was changed.\n" \
    "holdfast check %s lists them. After you have reverted their changes, run: holdfast replica rejoin %s --allow-errant"
/* clang-format on */

constexpr int READ_S = 600; /* an operator waits longer than a failover does */

static void fill_judge_server(struct run *r, const char *address, struct server *source,
                              struct gtid_set *all)
{
    LOCAL_SERVER(s);
    struct errmsg why;
    /* Read the source's GTIDs after the server's. Otherwise the server would seem to be ahead. */
    if (!server_open(r, &s, address) || !server_look(r, source)) {
        return;
    }
    LOCAL_GTIDS(own) = gtid_lacking(s.has, source->has, nullptr);
    if (errant_classify(r, &s, own, nullptr, &why) != ERRANT_HARMLESS) {
        run_fail(r, ERROR_errant_transactions, MSG_ERRANT_NOT_FILLED, s.name, why.text, s.name,
                 s.name);
    }
    run_say(r, "%s has %" PRIu64 " errant transaction%s%s", s.name, gtid_set_count(own),
            gtid_set_count(own) == 1 ? "" : "s",
            gtid_set_is_empty(own) ? "." : "; no data differs.");
    (void)gtid_set_union(all, own);
}

void fill_gtids(struct run *r, struct server_list named)
{
    LOCAL_SERVER(source);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    if (!server_prepare_login(r, named) || !run_read_cluster(r)) {
        return;
    }
    if (run_dialect(r).has_gtid_domains) {
        json_str(&r->json, "filled", "");
        run_done(
            r,
            "Nothing needs to be filled in: a MariaDB replica never asks for transactions before its position.");
        return;
    }
    LOCAL_GTIDS(all) = gtid_set_new(FLAVOUR_MYSQL);
    r->options.wait = r->options.wait ? r->options.wait : READ_S;
    run_check_no_change(r);
    if (server_open(r, &source, run_status(r, STATUS_source)) && !server_is_source(r, &source)) {
        run_fail(r, ERROR_other_server, "%s is not the server that the cluster has followed",
                 source.name);
    }
    for (size_t i = 0; i < named.n; i++) {
        fill_judge_server(r, named.addresses[i], &source, all);
    }
    errant_fill(r, &source, all);
    gtid_set_print(all, &text);
    json_str(&r->json, "filled", buf_cstr(&text));
    if (gtid_set_is_empty(all)) {
        run_done(r, "There is nothing to fill in.");
    } else if (!r->options.dry_run) {
        run_done(r, "The source now has an empty transaction for each of these GTIDs.");
    }
}
