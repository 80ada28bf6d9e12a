/* conflicts.c: the list of rows that cannot be restored, and the transaction that caused each.
 *
 * The causes are found by reading the binlog once more, when the conflicts are known. A cause is
 * the last transaction after the mistake that changed the row in question: the row itself, or the
 * one that is in its way. A change by a cascade, by a statement or with sql_log_bin=0 is not in the
 * row events, and its conflict has no cause. */
#include "tools/rows/undo/undo_impl.h"

constexpr int LISTED_MAX = 10000;
constexpr int PRINTED_MAX = 20;
constexpr int KEY_SHOWN = 200; /* bytes */

struct conflict {
    const struct table *table;
    enum conflict_reason reason;
    char *key, *detail;
    struct suspect suspect;
    char *cause; /* the name of a transaction; NULL: unknown */
    uint32_t time;
};

static const struct {
    const char *name, *before, *after; /* the text for people is around the detail */
} REASONS[] = {
    [CONFLICT_CHANGED] = {"changed", "", " was changed again"},
    [CONFLICT_DELETED] = {"deleted", "", " no longer exists"},
    [CONFLICT_MOVED] = {"moved", "", " now has a different primary key"},
    [CONFLICT_DUPLICATE] = {"duplicate", "another row has its old values in the key ", ""},
    [CONFLICT_NO_PARENT] = {"no_parent", "its parent row is missing (foreign key ", ")"},
    [CONFLICT_HAS_CHILDREN] = {"has_children", "other rows refer to it (foreign key ", ")"},
};

void conflict_add(struct undo *u, const struct table *t, struct row *row,
                  enum conflict_reason reason, const char *detail, struct suspect suspect)
{
    LOCAL_BUF(key, VALUE_MAX);
    row->verdict = VERDICT_CONFLICT;
    if (u->n_conflicts++ >= LISTED_MAX) {
        return;
    }
    for (size_t i = 0; i < t->key.n; i++) {
        const struct column_facts *c = &t->columns[t->key.at[i]];
        buf_printf(&key, "%s%s=", i ? "," : "", t->schema.columns[t->key.at[i]].name);
        sql_put_literal(&key, t, t->key.at[i], row->undone_by == ROWS_INSERT ? &c->old : &c->new);
    }
    u->conflicts = u->conflicts ? u->conflicts : mem_array(LISTED_MAX, sizeof *u->conflicts);
    u->conflicts[u->n_listed++] =
        (struct conflict){.table = t,
                          .reason = reason,
                          .key = mem_printf("%.*s", KEY_SHOWN, buf_cstr(&key)),
                          .detail = mem_str(detail),
                          .suspect = suspect};
}

void conflicts_keep(struct undo *u, uint64_t n)
{
    while (u->n_listed > n) {
        struct conflict *c = &u->conflicts[--u->n_listed];
        mem_free(c->key);
        mem_free(c->detail);
        mem_free(c->cause);
    }
    u->n_conflicts = n;
}

/* ---- causes ---- */

struct trace {
    uint64_t hash;
    struct conflict *conflict;
};

struct search {
    struct undo *u;
    struct trace *sorted; /* both hashes of each suspect */
    size_t n;
    /* one suspect for each list of columns of a table */
    const struct suspect **kinds;
    size_t n_kinds;
    struct cell *before, *after;
};

static int compare_hashes(const void *a, const void *b)
{
    uint64_t x = ((const struct trace *)a)->hash, y = ((const struct trace *)b)->hash;
    return (x > y) - (x < y);
}

static bool is_same_kind(const struct suspect *a, const struct suspect *b)
{
    return a->table == b->table && a->columns.n == b->columns.n &&
           !memcmp(a->columns.at, b->columns.at, a->columns.n * sizeof *a->columns.at);
}

static bool cell_is_changed(const struct search *s, size_t column)
{
    const struct cell *before = &s->before[column], *after = &s->after[column];
    return after->state != CELL_ABSENT &&
           (after->state != before->state ||
            (after->state != CELL_NULL &&
             (after->value.len != before->value.len ||
              memcmp(after->value.data, before->value.data, after->value.len) != 0)));
}

/* The change in s->before and s->after has the suspect's values in one of these images. */
static bool is_cause(const struct search *s, const struct conflict *c, enum rows_kind kind,
                     bool in_before)
{
    const struct suspect *suspect = &c->suspect;
    bool matters = kind != ROWS_UPDATE ||
                   (suspect->column != SIZE_MAX && cell_is_changed(s, suspect->column));
    for (size_t i = 0; i < suspect->columns.n; i++) {
        matters = matters || cell_is_changed(s, suspect->columns.at[i]);
    }
    switch (c->reason) {
    case CONFLICT_CHANGED:
        return matters && (!c->cause || (kind != ROWS_DELETE && !suspect->is_first));
    /* Other rows may have come to that key after this one had left it. */
    case CONFLICT_DELETED: return matters && (!c->cause || kind == ROWS_DELETE);
    case CONFLICT_MOVED: return matters && !c->cause && in_before && kind == ROWS_UPDATE;
    case CONFLICT_NO_PARENT: return matters && in_before;
    default: return matters && !in_before; /* a row has come in the way */
    }
}

static void blame(struct search *s, const struct suspect *kind, const struct cell *image,
                  const struct log_item *item)
{
    uint64_t hash = value_hash_cells(s->u, kind->table, &item->table->map, &kind->columns, image);
    size_t low = 0, high = s->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (s->sorted[middle].hash < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; low < s->n && s->sorted[low].hash == hash; low++) {
        struct conflict *c = s->sorted[low].conflict;
        /* Another row may have the earlier key by now. */
        bool may_count = hash == c->suspect.hash || !c->cause;
        if (may_count && is_same_kind(kind, &c->suspect) &&
            is_cause(s, c, item->rows.kind, image == s->before)) {
            char name[LOG_NAME_SIZE];
            log_txn_name(item->txn, name);
            mem_free(c->cause);
            c->cause = mem_str(name);
            c->time = item->txn->time;
        }
    }
}

static void search_rows(struct search *s, struct log_item *item)
{
    struct table_map *map = &item->table->map;
    struct table *t = item->table->known ? item->table->known
                                         : table_find(s->u, map->db, map->table);
    if (!t || (!item->table->known && schema_describe(&t->schema, map, nullptr))) {
        return;
    }
    item->table->known = t;
    s->before = mem_grow(s->before, map->n, sizeof *s->before);
    s->after = mem_grow(s->after, map->n, sizeof *s->after);
    while (rows_next(&item->rows, map, s->before, s->after, nullptr) > 0) {
        for (size_t i = 0; i < s->n_kinds; i++) {
            const struct suspect *kind = s->kinds[i];
            if (kind->table == t && item->rows.kind != ROWS_INSERT) {
                blame(s, kind, s->before, item);
            }
            if (kind->table == t && item->rows.kind != ROWS_DELETE) {
                blame(s, kind, s->after, item);
            }
        }
    }
}

static void find_causes(struct undo *u)
{
    struct search s = {.u = u,
                       .sorted = mem_array(2 * u->n_listed, sizeof *s.sorted),
                       .kinds = mem_array(u->n_listed, sizeof *s.kinds)};
    for (size_t i = 0; i < u->n_listed; i++) {
        size_t kind = 0;
        s.sorted[s.n++] = (struct trace){u->conflicts[i].suspect.hash, &u->conflicts[i]};
        s.sorted[s.n++] = (struct trace){u->conflicts[i].suspect.earlier_hash, &u->conflicts[i]};
        while (kind < s.n_kinds && !is_same_kind(s.kinds[kind], &u->conflicts[i].suspect)) {
            kind++;
        }
        s.kinds[kind] = &u->conflicts[i].suspect;
        s.n_kinds += kind == s.n_kinds;
    }
    qsort(s.sorted, s.n, sizeof *s.sorted, compare_hashes);
    struct attempt attempt = run_attempt(u->r);
    struct log_decoder *decoder =
        log_decoder_open(u->r, &(struct log_start){.place = &u->first.place}, false);
    struct log_item item;
    const char *own = (const char *)u->committed.data; /* our transactions, in their order */
    size_t next_own = 0;
    bool is_ours = false;
    tables_tell_decoder(u, decoder);
    while (decoder && log_decoder_next(decoder, &item)) {
        if (item.kind == LOG_BEGIN) {
            char name[LOG_NAME_SIZE];
            log_txn_name(item.txn, name);
            is_ours = next_own < u->committed.len && !strcmp(name, own + next_own);
            next_own += is_ours ? strlen(name) + 1 : 0;
            is_ours = is_ours || txn_names_take(u->names, item.txn);
        } else if (item.kind == LOG_ROWS && !is_ours) {
            search_rows(&s, &item);
        }
    }
    log_decoder_close(decoder);
    run_recover(u->r, attempt, "cannot find the causes of the conflicts");
    mem_free(s.sorted);
    mem_free(s.kinds);
    mem_free(s.before);
    mem_free(s.after);
}

/* ---- output ---- */

static void print_conflict(struct undo *u, const struct conflict *c)
{
    char time[LOG_TIME_SIZE];
    log_time_text(c->time, time);
    LOCAL_STR(cause) = c->cause ? mem_printf("by %s at %s UTC", c->cause, time)
                                : mem_str("the binlog does not show by which transaction");
    run_say(u->r, "  %s %s: %s%s%s; %s", c->table->label, c->key, REASONS[c->reason].before,
            c->detail ? c->detail : "the row", REASONS[c->reason].after, cause);
}

static void put_conflict(struct json *j, const struct conflict *c)
{
    char time[LOG_TIME_SIZE + 1];
    log_time_json(c->time, time);
    json_open(j, nullptr, '{');
    json_str(j, "table", c->table->label);
    json_str(j, "key", c->key);
    json_str(j, "reason", REASONS[c->reason].name);
    json_str(j, "column", c->reason == CONFLICT_CHANGED ? c->detail : nullptr);
    json_str(j, "constraint", c->reason == CONFLICT_CHANGED ? nullptr : c->detail);
    json_str(j, "gtid", c->cause);
    json_str(j, "time", c->cause ? time : nullptr);
    json_close(j, '}');
}

void conflicts_report(struct undo *u)
{
    if (u->n_listed) {
        find_causes(u);
        run_say(u->r, "%" PRIu64 " %s in conflict:", u->n_conflicts,
                u->n_conflicts == 1 ? "row is" : "rows are");
    }
    for (size_t i = 0; i < u->n_listed && i < PRINTED_MAX; i++) {
        print_conflict(u, &u->conflicts[i]);
    }
    if (u->n_conflicts > PRINTED_MAX) {
        run_say(u->r, "  and %" PRIu64 " more; --format json lists up to %d",
                u->n_conflicts - PRINTED_MAX, LISTED_MAX);
    }
}

void conflicts_put_json(const struct undo *u, struct json *j)
{
    json_u64(j, "conflict_count", u->n_conflicts);
    json_open(j, "conflicts", '[');
    for (size_t i = 0; i < u->n_listed; i++) {
        put_conflict(j, &u->conflicts[i]);
    }
    json_close(j, ']');
}
