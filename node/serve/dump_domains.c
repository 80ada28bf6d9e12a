/* dump_domains.c: where each GTID domain begins and ends in the dump of a MariaDB replica.
 *
 * Happy path: the replica gives one GTID for each domain, which is classified as its source would
 * do (protocol/binlog/gtid_start.h). The iterator leaves out everything up to those GTIDs. Each
 * time that a domain comes to its GTID, the replica gets a GTID_LIST, which moves its position.
 *
 * With START SLAVE UNTIL it also names the last GTID that it wants in each domain, or the first
 * that it does not want. Transactions of other domains are left out, and so are later ones of a
 * domain that has ended. If the binlog lacks that GTID, but has a higher one of the same server,
 * the domain ends before that one. When all domains have ended, the replica gets a GTID_LIST that
 * says so, and an EOF.
 *
 * Failure mode: a list of GTIDs is invalid. */
#include "node/serve/dump_impl.h"

#include "node/source/source_variables.h"
#include "protocol/base/mem.h"
#include "protocol/dialect/dialect.h"

#include <string.h>

/* ---- the request ---- */

/* Returns NULL if the text is invalid, or has two GTIDs of one domain. */
static struct gtid_set *parse_position(const char *text)
{
    struct gtid_set *set = gtid_set_new(FLAVOUR_MARIADB);
    struct gtid gtid;
    bool is_valid = !gtid_set_parse(set, text, strlen(text), nullptr), newest;
    for (size_t at = 0; is_valid && gtid_set_next(set, &at, &gtid, &newest);) {
        is_valid = newest;
    }
    if (!is_valid) {
        gtid_set_free(set);
    }
    return is_valid ? set : nullptr;
}

bool dump_domains_read(struct dump *d, const char *position)
{
    struct dump_domains *m = &d->domains;
    const struct view *view = d->session->worker->view;
    const char *until = sql_vars_get(d->session->sql.vars, "slave_until_gtid");
    d->have = parse_position(position);
    m->until = until ? parse_position(until) : nullptr;
    m->seen = gtid_set_new(FLAVOUR_MARIADB);
    m->is_strict = dump_number(d->session, "slave_gtid_strict_mode");
    m->ignores_duplicates = dump_number(d->session, "slave_gtid_ignore_duplicates");
    m->ends_before = dialect_parse(view->flavour, view->version).has_until_before_gtids &&
                     dump_number(d->session, "slave_gtid_until_before_gtids");
    return d->have && (m->until || !until);
}

void dump_domains_free(struct dump *d)
{
    gtid_set_free(d->domains.until);
    gtid_set_free(d->domains.seen);
    mem_free(d->domains.starts);
}

/* ---- where the domains begin ---- */

static void end_domain(struct dump *d, uint32_t domain)
{
    LOCAL_GTIDS(ended) = gtid_set_new(FLAVOUR_MARIADB);
    struct gtid end;
    if (gtid_set_newest(d->domains.until, domain, &end) && !gtid_set_add(ended, &end)) {
        (void)gtid_set_subtract(d->domains.until, ended);
    }
}

/* May replace *gtid, also by none. A GTID of an older era is never replaced, and neither is a whole
 * domain sent that such an era has: the iterator knows better what the new source has of them. */
static enum gtid_start classify(const struct dump *d, const struct serve_held *held,
                                struct gtid *gtid)
{
    const char *applied = source_applied(&d->session->worker->view->records);
    bool is_held = gtid_set_contains(held->executed, gtid);
    struct gtid after, newest;
    enum gtid_start start;
    if (gtid_start_find_applied(applied, gtid, &after, &start) &&
        (gtid_equal(gtid, &after) ||
         (!is_held && (after.flavour || !held->has_older_eras ||
                       !gtid_set_newest(held->executed, gtid->domain, &newest))))) {
        *gtid = after;
        return start;
    }
    return is_held
               ? GTID_START_LOGGED
               : gtid_start_of(gtid, held->logged, d->domains.until, d->domains.ignores_duplicates);
}

struct gtid_set *dump_domains_classify(struct dump *d, const struct serve_held *held,
                                       struct gtid *unknown)
{
    struct dump_domains *m = &d->domains;
    struct gtid_set *asked = d->have, *doubtful = gtid_set_new(FLAVOUR_MARIADB);
    struct gtid gtid, end;
    d->have = gtid_set_new(FLAVOUR_MARIADB);
    m->starts = mem_array(gtid_set_intervals(asked) + 1, sizeof *m->starts);
    for (size_t at = 0; gtid_set_next(asked, &at, &gtid, nullptr);) {
        uint32_t domain = gtid.domain;
        enum gtid_start start = classify(d, held, &gtid);
        if (gtid.flavour) {
            (void)gtid_set_add(d->have, &gtid);
        }
        if (start != GTID_START_LOGGED) {
            bool is_passed = gtid_set_newest(held->logged, domain, &end) && end.gno >= gtid.gno;
            m->starts[m->n_starts++] = (struct domain_start){domain, start, is_passed};
        }
        if (gtid.flavour && !gtid_set_contains(held->executed, &gtid) &&
            start != GTID_START_DUPLICATE && start != GTID_START_AFTER_END) {
            (void)gtid_set_add(doubtful, &gtid);
        }
        if (start == GTID_START_UNKNOWN && !unknown->flavour) {
            *unknown = gtid;
        }
        /* An end in an older era may be nowhere in the files that the replica will get. */
        bool is_past_end = held->has_older_eras && m->until &&
                           gtid_set_newest(m->until, domain, &end) && gtid.server == end.server &&
                           gtid.gno >= end.gno && gtid_set_contains(held->executed, &end) &&
                           !gtid_set_contains(held->logged, &end);
        if (start == GTID_START_AFTER_END || is_past_end) {
            end_domain(d, domain);
        }
    }
    gtid_set_free(asked);
    return doubtful;
}

bool dump_domains_has_passed(const struct dump *d, const struct gtid *gtid)
{
    for (size_t i = 0; i < d->domains.n_starts; i++) {
        if (d->domains.starts[i].domain == gtid->domain && !d->domains.starts[i].is_passed) {
            return d->iterator && iterator_passed_gtid(d->iterator);
        }
    }
    return true;
}

void dump_domains_open(struct dump *d)
{
    const struct dump_domains *m = &d->domains;
    iterator_report_left_out(d->iterator);
    if (m->is_strict) {
        iterator_be_strict(d->iterator, source_applied(&d->session->worker->view->records));
    }
    for (size_t i = 0; i < m->n_starts; i++) {
        iterator_set_start(d->iterator, m->starts[i].domain, m->starts[i].start);
    }
}

/* ---- where they end ---- */

/* The dump has passed these GTIDs without sending them. */
static void pass_gtids(struct dump *d, const struct gtid_set *gtids)
{
    struct dump_domains *m = &d->domains;
    if (m->until) {
        (void)gtid_set_subtract(m->until, gtids);
    }
}

bool dump_domains_leaves_out(struct dump *d, const struct gtid *gtid)
{
    struct dump_domains *m = &d->domains;
    struct gtid end;
    (void)gtid_set_add(m->seen, gtid);
    if (!m->until) {
        return false;
    }
    if (!gtid_set_newest(m->until, gtid->domain, &end)) {
        return true;
    }
    if (end.server != gtid->server || gtid->gno < end.gno) {
        return false;
    }
    end_domain(d, gtid->domain);
    return gtid->gno > end.gno || m->ends_before;
}

static void take_left_out(struct dump *d, const struct gtid_set *gtids)
{
    struct gtid gtid;
    for (size_t at = 0; gtid_set_next(gtids, &at, &gtid, nullptr);) {
        (void)gtid_set_add(d->domains.seen, &gtid);
    }
    pass_gtids(d, gtids);
}

/* Only the first list of a dump describes transactions that it does not pass itself. */
static void take_head(struct dump *d, const struct iterator_event *ev)
{
    struct dump_domains *m = &d->domains;
    const uint8_t *fde;
    size_t n;
    if (m->until && !event_gtid_list_read(iterator_format(d->iterator, &fde, &n), ev->bytes, ev->n,
                                          m->seen, nullptr, nullptr)) {
        if (!m->has_head) {
            pass_gtids(d, m->seen);
        }
        m->has_head = true;
    }
}

void dump_domains_after(struct dump *d, const struct iterator_event *ev)
{
    struct dump_domains *m = &d->domains;
    if (ev->left_out) {
        take_left_out(d, ev->left_out);
    } else if (ev->type == EVENT_GTID_LIST) {
        take_head(d, ev);
    }
    /* A filter may hold the beginning of a transaction back, which the list must not overtake. */
    m->owes_list = m->owes_list || ev->reaches;
    if (m->owes_list && !d->leaving_out && !d->left &&
        !(d->filter && (ev->inside || dump_filter_is_busy(d)))) {
        m->owes_list = false;
        dump_put_gtid_list(d, 0);
    }
    if (!ev->inside && ev->type != EVENT_FORMAT_DESCRIPTION && ev->type != EVENT_START_ENCRYPTION) {
        dump_domains_check_end(d);
    }
}

void dump_domains_check_end(struct dump *d)
{
    if (d->domains.until && gtid_set_is_empty(d->domains.until) && !d->left && !d->inside &&
        !dump_filter_is_busy(d) && !dump_is_over(d)) {
        dump_put_gtid_list(d, GTID_LIST_UNTIL_REACHED);
        if (!dump_is_over(d)) {
            dump_finish(d);
        }
    }
}
