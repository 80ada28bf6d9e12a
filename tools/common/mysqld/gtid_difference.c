/* gtid_difference.c: compares the transactions of a server with those that the cluster holds. */
#include "tools/common/mysqld/gtid_difference.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

constexpr int NAMED_MAX = 2000; /* max bytes of GTIDs in a line of text */

/* After a crash, the binlog of a MariaDB replica may have transactions that InnoDB has lost. Its
 * position as a replica is stored in InnoDB, so it tells what the tables really have. */
static void difference_add_unapplied(const struct run *r, struct difference *d)
{
    const struct server *s = d->server;
    struct gtid held, applied;
    bool newest;
    for (size_t at = 0; s->applied && s->channels && gtid_set_next(r->held, &at, &held, &newest);) {
        if (newest && held.server != s->server_id && gtid_set_contains(s->has, &held) &&
            gtid_set_newest(s->applied, held.domain, &applied) && applied.gno < held.gno) {
            (void)gtid_set_add(d->lacking, &held);
            d->n_lacking += held.gno - applied.gno;
        }
    }
}

/* A MariaDB replica without log_slave_updates has all that precedes its position, although its
 * binlog has none of it. */
static void difference_remove_unlogged(const struct run *r, const struct gtid_set *position,
                                       struct difference *d)
{
    struct gtid held, applied;
    for (size_t at = 0; position && gtid_set_next(r->held, &at, &held, nullptr);) {
        if (d->server->channels && gtid_set_newest(position, held.domain, &applied) &&
            gtid_set_contains(r->held, &applied)) {
            const struct gtid *has = held.gno <= applied.gno ? &held : &applied;
            if (!gtid_set_contains(d->common, has)) {
                (void)gtid_set_add(d->common, has);
            }
        }
    }
    if (position) {
        (void)gtid_set_subtract(d->lacking, d->common);
    }
}

struct difference difference_of(struct run *r, struct server *s)
{
    struct difference d = {.server = s};
    LOCAL_GTIDS(within) = gtid_position_within(s->applied, r->held);
    bool may_be_newer = within && s->running && run_source_phase(r) == SOURCE_STREAMING;
    const struct gtid_set *position = may_be_newer ? within : s->applied;
    d.lacking = gtid_lacking(r->held, s->has, position);
    d.errant = gtid_lacking(s->has, r->held, nullptr);
    /* MariaDB: count the missing transactions from the last sequence number that both sides have,
     * not from that of an errant transaction */
    d.common = gtid_set_copy(s->has);
    (void)gtid_set_intersect(d.common, r->held);
    difference_remove_unlogged(r, position, &d);
    d.n_lacking = gtid_lacking_count(d.lacking, d.common);
    difference_add_unapplied(r, &d);
    d.n_errant = gtid_lacking_count(d.errant, r->held);
    d.diverges = d.n_errant && gtid_brings_more(r->held, s->has);
    return d;
}

void difference_free(struct difference *d)
{
    gtid_set_free(d->lacking);
    gtid_set_free(d->errant);
    gtid_set_free(d->common);
    d->lacking = d->errant = d->common = nullptr;
}

/* ---- as text, and as JSON ---- */

static void difference_put_set(struct buf *b, const char *name, const char *verb, uint64_t n,
                               const struct gtid_set *set, const struct gtid_set *other,
                               const char *nothing)
{
    if (!n) {
        buf_printf(b, "%s %s nothing%s.\n", name, verb, nothing);
        return;
    }
    buf_printf(b, "%s %s %" PRIu64 " transaction%s%s: ", name, verb, n, n == 1 ? "" : "s", nothing);
    gtid_lacking_print(set, other, NAMED_MAX, b);
    buf_str(b, "\n");
}

void difference_say(const struct run *r, const struct difference *d)
{
    LOCAL_BUF(text, RUN_TEXT_MAX);
    struct buf *b = &text;
    const char *name = d->server->name;
    difference_put_set(b, name, "is missing", d->n_lacking, d->lacking, d->common,
                       " that the cluster holds");
    if (d->n_errant && !gtid_lacking_is_known(d->errant, r->held)) {
        /* MariaDB: the cluster holds no GTID with this server_id. So the sequence number at which
         * the errant transactions begin is unknown, and they cannot be counted. */
        buf_printf(b, "%s has local transactions that the cluster does not hold (errant), up to ",
                   name);
        gtid_set_print(d->errant, b);
        buf_str(b, "\n");
    } else if (d->n_errant) {
        /* MariaDB: other servers may have used some of the sequence numbers in between. */
        bool is_exact = d->n_errant == 1 || !d->server->dialect.has_gtid_domains;
        difference_put_set(b, name, is_exact ? "has" : "has at most", d->n_errant, d->errant,
                           r->held, " that the cluster does not hold (errant)");
    }
    run_print(r, b);
}

static void difference_json_set(struct json *j, const char *key, const struct gtid_set *set,
                                const struct gtid_set *other)
{
    LOCAL_BUF(text, 64 << 20);
    gtid_lacking_print(set, other, SIZE_MAX, &text);
    json_str(j, key, buf_cstr(&text));
}

void difference_put_json(struct run *r, const struct difference *d)
{
    struct json *j = &r->json;
    json_str(j, "server", d->server->name);
    json_str(j, "version", conn_version(d->server->conn));
    json_u64(j, "lacks", d->n_lacking);
    difference_json_set(j, "missing", d->lacking, d->common);
    json_u64(j, "errant", d->n_errant);
    difference_json_set(j, "errant_gtids", d->errant, r->held);
    json_str(j, "source", d->server->channels ? d->server->source : nullptr);
    json_str(j, "doubt", d->doubt[0] ? d->doubt : nullptr);
}
