/* loss.c: determines from the source's counters when it commits without our ACK. */
#include "node/monitor/loss.h"

#include "protocol/base/mem.h"
#include "protocol/base/text.h"
#include "protocol/binlog/gtid.h"
#include "protocol/policy/barrier.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum loss_step loss_take(struct loss *loss, const struct loss_sample *s)
{
    const struct source_counters *n = &s->counters;
    if (s->has_barrier) {
        loss->undecided = 0;
        loss->protected_once |= n->known;
        loss->yes_tx = n->known ? n->yes_tx : loss->yes_tx;
        loss->no_tx = n->known ? n->no_tx : loss->no_tx;
        return s->open && s->streaming && s->caught_up ? LOSS_END : LOSS_NONE;
    }
    if (!n->known) {
        return LOSS_NONE; /* no answer, or no semi-sync (the check "semi_sync" reports that) */
    }
    /* s->unprotected (a transaction came while semi-sync was off) counts only while we stream with
     * semi-sync. While the link catches up, it does not ask whether the source's semi-sync is
     * on. */
    bool unprotected = s->unprotected && s->streaming && loss->protected_once;
    if (!loss->protected_once) {
        loss->protected_once = s->streaming && (n->on || s->expected);
        loss->no_tx = n->no_tx;
        loss->yes_tx = n->yes_tx;
        if (!loss->protected_once && !s->open) {
            return LOSS_NONE;
        }
    }
    if (n->yes_tx < loss->yes_tx || n->no_tx < loss->no_tx) {
        /* the source was restarted and counts from zero */
        loss->no_tx = 0;
    }
    uint64_t more = n->no_tx - loss->no_tx;
    bool off = s->streaming && !n->on && !s->read_only && time_ge(s->streaming_for, LOSS_GRACE);
    bool has_lapsed = more || off || unprotected || loss->undecided;
    if (!s->open && has_lapsed && s->awaits_proof &&
        loss->undecided < duration_s(BARRIER_PROOF_TIME)) {
        loss->undecided++;
        return LOSS_UNDECIDED; /* the old counters stay, also for the next leader */
    }
    loss->undecided = 0;
    loss->yes_tx = n->yes_tx;
    loss->no_tx = n->no_tx;
    if (!s->open) {
        loss->lost = more;
        return has_lapsed ? LOSS_BEGIN : LOSS_NONE;
    }
    loss->lost += more;
    return !more && n->on && s->streaming && s->caught_up ? LOSS_END : LOSS_NONE;
}

#define OTHERS_OMITTED "...,"

void loss_print_held(char *text, size_t size, const struct gtid_set *held, const char *source_uuid)
{
    LOCAL_BUF(b, SIZE_MAX);
    gtid_set_print(held, &b);
    if (b.len >= size && gtid_set_flavour(held) == FLAVOUR_MYSQL) {
        LOCAL_STR(first) = mem_printf("%s:1", source_uuid);
        LOCAL_GTIDS(source) = gtid_set_new(FLAVOUR_MYSQL);
        LOCAL_GTIDS(own) = gtid_set_copy(held);
        if (!gtid_set_parse(source, first, strlen(first), nullptr) &&
            !gtid_set_keep_related(own, source) && !gtid_set_is_empty(own)) {
            buf_reset(&b);
            buf_str(&b, OTHERS_OMITTED);
            gtid_set_print(own, &b);
        }
    }
    text_shorten(text, size, buf_cstr(&b));
}

static bool omits_others(const char *from)
{
    return !strncmp(from, OTHERS_OMITTED, strlen(OTHERS_OMITTED));
}

/* The GTIDs that are in `to` and not in `from`. *before gets the set that `from` names. NULL:
 * unknown. */
static struct gtid_set *gtids_between(const char *from, const struct gtid_set *to,
                                      struct gtid_set **before)
{
    bool is_partial = omits_others(from);
    from += is_partial ? strlen(OTHERS_OMITTED) : 0;
    size_t n = strlen(from);
    *before = nullptr;
    if (!to || (n >= 3 && !strcmp(from + n - 3, "..."))) {
        return nullptr;
    }
    struct gtid_set *between = gtid_set_copy(to);
    *before = gtid_set_new(gtid_set_flavour(to));
    if (gtid_set_parse(*before, from, n, nullptr) ||
        (is_partial && gtid_set_keep_related(between, *before)) ||
        gtid_set_subtract(between, *before)) {
        gtid_set_free(between);
        return nullptr;
    }
    return between;
}

uint64_t loss_count(const char *from, const struct gtid_set *to)
{
    struct gtid_set *before, *between = gtids_between(from, to, &before);
    uint64_t n = between ? gtid_lacking_count(between, before) : 0;
    gtid_set_free(before);
    gtid_set_free(between);
    return n;
}

void loss_text(char *text, size_t size, const char *from, const struct gtid_set *to, uint64_t lost)
{
    constexpr int NAMED_MAX = 300;
    struct gtid_set *before, *between = gtids_between(from, to, &before);
    uint64_t n = between ? gtid_lacking_count(between, before) : 0;
    LOCAL_BUF(gtids, 2 * NAMED_MAX);
    if (omits_others(from) && n < lost) { /* some of them have other UUIDs */
        n = 0;
    }
    if (n) {
        gtid_lacking_print(between, before, NAMED_MAX, &gtids);
    }
    if (n) {
        snprintf(text, size, "%s%" PRIu64 " transaction%s committed without protection: %s",
                 lost < n ? "up to " : "", n, n == 1 ? "" : "s", buf_cstr(&gtids));
    } else if (lost) {
        snprintf(text, size, "%" PRIu64 " transaction%s committed without protection", lost,
                 lost == 1 ? "" : "s");
    } else {
        snprintf(
            text, size,
            between && !omits_others(from)
                ? "semi-sync was off; no transaction committed meanwhile"
                : "semi-sync was off; transactions that committed meanwhile had no protection");
    }
    gtid_set_free(before);
    gtid_set_free(between);
}

struct record loss_record(const struct loss *loss, const char *source)
{
    struct record r = {.kind = RECORD_COUNTERS,
                       .counters = {.yes_tx = loss->yes_tx, .no_tx = loss->no_tx}};
    snprintf(r.counters.source, sizeof r.counters.source, "%s", source);
    return r;
}

struct loss loss_stored(const struct records *records, const char *source)
{
    const struct record_counters *c = &records_get(records, RECORD_COUNTERS)->counters;
    if (!c->source[0] || strcmp(c->source, source) != 0) {
        return (struct loss){};
    }
    return (struct loss){.protected_once = true, .yes_tx = c->yes_tx, .no_tx = c->no_tx};
}
