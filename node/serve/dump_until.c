/* dump_until.c: START SLAVE UNTIL master_gtid_pos: a MariaDB replica asks for a dump that ends
 * automatically.
 *
 * Happy path: the replica names the last GTID that it wants in each domain. Transactions of other
 * domains are left out, and so are later ones of a domain that has reached its GTID. When all
 * domains have reached theirs, the replica gets a GTID_LIST that says so, and an EOF ends the dump.
 *
 * If the binlog does not have the GTID, but a higher one of the same server, the domain ends before
 * that one.
 *
 * Failure mode: the list of GTIDs is invalid; see dump_start.c. */
#include "node/serve/dump_impl.h"

#include "protocol/base/mem.h"

#include <string.h>

bool dump_until_set(struct dump *d, const char *text)
{
    struct gtid gtid, reached;
    size_t at = 0;
    bool newest;
    d->until_all = gtid_set_new(FLAVOUR_MARIADB);
    if (gtid_set_parse(d->until_all, text, strlen(text), nullptr)) {
        return false;
    }
    d->until = mem_array(gtid_set_intervals(d->until_all) + 1, sizeof *d->until);
    while (gtid_set_next(d->until_all, &at, &gtid, &newest)) {
        if (!newest) {
            return false; /* two GTIDs of one domain */
        }
        bool is_reached = gtid_set_newest(d->have, gtid.domain, &reached) &&
                          reached.server == gtid.server && reached.gno >= gtid.gno;
        if (!is_reached) {
            d->until[d->n_until++] = gtid;
        }
    }
    return true;
}

bool dump_until_leaves_out(struct dump *d, const struct gtid *gtid)
{
    size_t i = 0;
    while (i < d->n_until && d->until[i].domain != gtid->domain) {
        i++;
    }
    if (i == d->n_until) {
        return true;
    }
    if (d->until[i].server != gtid->server || gtid->gno < d->until[i].gno) {
        return false;
    }
    bool beyond = gtid->gno > d->until[i].gno;
    d->until[i] = d->until[--d->n_until];
    return beyond;
}

void dump_until_check(struct dump *d)
{
    if (d->until && d->n_until == 0 && !d->leaving_out) {
        dump_put_until_reached(d);
        dump_finish(d);
    }
}
