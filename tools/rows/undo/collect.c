/* collect.c: reads the mistake from the binlog, and everything after it.
 *
 * Happy path: the changes of the named transactions go to mistake.c. Later changes of the same
 * tables tell mistake.c where those rows are now; the node may leave out those of other tables. The
 * reading ends only when the node has all that the source has committed, because a DDL statement
 * that is still on its way could make the undo wrong.
 *
 * Failure modes: the binlog does not have enough information, or a table was altered: the undo is
 * refused. */
#include "tools/rows/undo/undo_impl.h"

#include "protocol/binlog/pattern.h"

constexpr int CATCH_UP_S = 30;
constexpr int STATEMENT_SHOWN = 200; /* bytes */

static const char *txn_name(const struct log_txn *txn)
{
    static char name[LOG_NAME_SIZE];
    log_txn_name(txn, name);
    return name;
}

/* the beginning of a statement, on one line */
static const char *statement_text(const struct event_query *q)
{
    static char text[STATEMENT_SHOWN + 4];
    size_t n = 0, at = 0;
    for (; at < q->text_len && (n < STATEMENT_SHOWN - 3 || (q->text[at] & 0xc0) == 0x80) &&
           n < STATEMENT_SHOWN;
         at++) {
        bool is_blank = (uint8_t)q->text[at] <= ' ';
        if (!is_blank || (n && text[n - 1] != ' ')) {
            text[n++] = is_blank ? ' ' : q->text[at];
        }
    }
    snprintf(text + n, sizeof text - n, "%s", at < q->text_len ? "..." : "");
    return text;
}

/* ---- statements ---- */

static void refuse_xa(struct undo *u, const struct log_txn *txn)
{
    undo_refuse(
        u, "xa",
        "%s is part of an XA transaction, whose other parts are not in this binlog. Revert it through the application; holdfast log show prints its rows",
        txn_name(txn));
}

static void take_own_query(struct undo *u, const struct log_item *item)
{
    const struct event_query *q = &item->query;
    const char *name = txn_name(item->txn);
    switch (query_kind(q)) {
    case QUERY_CONTROL:
        if (event_query_begins(q, "XA COMMIT") || event_query_begins(q, "XA ROLLBACK")) {
            refuse_xa(u, item->txn);
        }
        break;
    case QUERY_ROLLBACK:
        undo_refuse(
            u, "rollback",
            "%s has a ROLLBACK in the binlog, so it is unknown which of its rows stayed changed. holdfast log show prints them",
            name);
        break;
    case QUERY_DDL:
        undo_refuse(u, "ddl", "%s is DDL, and the binlog has no old rows for it: %s", name,
                    statement_text(q));
        break;
    default:
        undo_refuse(u, "statement_format",
                    "%s is logged as a statement, without the old rows: %s\n"
                    "With binlog_format=ROW, later mistakes can be undone",
                    name, statement_text(q));
    }
}

/* Other changes in statement format show when the rows are compared. A change of keys may not. */
static void check_keys_stay(struct undo *u, const struct log_item *item)
{
    for (const struct table *t = u->tables; t; t = t->next) {
        for (size_t i = 0; i < t->key.n; i++) {
            if (query_may_assign(&item->query, t->db, t->name,
                                 t->schema.columns[t->key.at[i]].name)) {
                undo_refuse(
                    u, "statement_format",
                    "a statement has since changed primary keys of %s, and the binlog does not show in which rows:\n"
                    "  %s: %s\n"
                    "holdfast log show prints the old rows",
                    t->label, txn_name(item->txn), statement_text(&item->query));
            }
        }
    }
}

static void take_later_query(struct undo *u, const struct log_item *item)
{
    const struct event_query *q = &item->query;
    if (q->thread == u->own_thread && event_query_is(q, "BEGIN")) {
        log_txn_name(item->txn, u->own);
    }
    enum query_kind kind = query_kind(q);
    if (kind == QUERY_UPDATE) {
        check_keys_stay(u, item);
    }
    if (kind != QUERY_DDL) {
        return;
    }
    u->has_new_ddl = true;
    /* A copy of a table has no foreign keys, and may take the place of the original. */
    unsigned replaces = QUERY_DROPS_TABLE | QUERY_RENAMES_TABLE,
             effects = query_effects(q) & replaces;
    u->later_effects |= effects;
    if (query_may_drop_foreign_key(q) || (effects && u->later_effects == replaces)) {
        log_txn_name(item->txn, u->dropped_by);
    }
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->is_undone && query_may_alter(q, t->db, t->name)) {
            undo_refuse(
                u, "ddl",
                "DDL has since changed %s, so old values could end up in the wrong rows or columns:\n"
                "  %s: %s\n"
                "holdfast log show prints the old rows",
                t->label, txn_name(item->txn), statement_text(q));
        }
    }
}

/* ---- rows ---- */

/* Does the change in t->before and t->after have all that its undo needs? */
static bool check_images(struct undo *u, struct table *t, const struct log_item *item)
{
    enum rows_kind kind = item->rows.kind;
    bool hides_cascades = !(item->rows.flags & (ROWS_NO_FOREIGN_KEY_CHECKS | ROWS_CASCADES_LOGGED));
    generated_reconsider(u, t, &item->rows);
    generated_mark(u, t);
    t->has[kind] = true;
    t->has_unlogged_deletes = t->has_unlogged_deletes || (hides_cascades && kind == ROWS_DELETE);
    for (size_t i = 0; i < t->schema.n; i++) {
        struct column_facts *c = &t->columns[i];
        const struct cell *needed = kind == ROWS_INSERT ? &t->after[i] : &t->before[i];
        bool is_updated = kind == ROWS_UPDATE && c->role != ROLE_DERIVED && change_alters(u, t, i);
        bool is_needed = kind == ROWS_UPDATE
                             ? t->schema.columns[i].is_key || c->is_involved ||
                                   (is_updated && c->role != ROLE_IGNORED)
                             : c->role != ROLE_DERIVED || (kind == ROWS_DELETE && c->is_sent);
        if (is_needed && needed->state == CELL_ABSENT) {
            return undo_refuse(u, "row_image",
                               "%s has no value for the column %s of %s in the binlog.\n"
                               "With binlog_row_image=FULL, later mistakes can be undone",
                               txn_name(item->txn), t->schema.columns[i].name, t->label);
        }
        if (t->after[i].state == CELL_JSON_DIFF && !is_needed) {
            t->after[i].state = CELL_ABSENT;
        } else if (t->after[i].state == CELL_JSON_DIFF) {
            return undo_refuse(u, "partial_json",
                               "%s has only a part of the new value of %s.%s in the binlog.\n"
                               "holdfast log show prints the old values. "
                               "With binlog_row_value_options='', later mistakes can be undone",
                               txn_name(item->txn), t->label, t->schema.columns[i].name);
        }
        c->is_updated = c->is_updated || (is_updated && is_needed);
        c->is_updated_unlogged = c->is_updated_unlogged || (is_updated && hides_cascades);
        c->is_fetched = c->is_fetched || (is_needed && (c->role != ROLE_DERIVED || c->is_verified));
    }
    return true;
}

/* Returns the table of a row event. NULL: it is of no interest. */
static struct table *find_table(struct undo *u, const struct log_item *item)
{
    struct log_table *logged = item->table;
    struct errmsg em;
    struct table *t = logged->known;
    if (t) {
        return t;
    }
    t = table_find(u, logged->map.db, logged->map.table);
    if (!t || !t->is_undone) {
        if (!u->in_mistake ||
            !pattern_matches(u->options->tables, logged->map.db, logged->map.table)) {
            return nullptr;
        }
        t = table_get(u, logged->map.db, logged->map.table);
        table_begin(u, t, item);
    }
    if (!t->refusal &&
        (logged->map.n != t->map.n || schema_describe(&t->schema, &logged->map, &em))) {
        table_note_refusal(t, "schema",
                           "the columns of %s have since been changed by DDL that was not logged",
                           t->label);
    }
    return logged->known = t;
}

/* MySQL logs the rows of a cascade without foreign key checks, and before the row that caused it.
 */
static void note_cascades(struct undo *u, uint16_t flags)
{
    bool is_checked = !(flags & ROWS_NO_FOREIGN_KEY_CHECKS);
    for (uint32_t at = u->cascades_from; is_checked && at < u->n_changes; at++) {
        u->changes[at].is_cascade = true;
    }
}

static void take_rows(struct undo *u, struct log_item *item)
{
    struct table *t = find_table(u, item);
    struct errmsg em;
    uint16_t flags = item->rows.flags;
    int rv = 0;
    note_cascades(u, flags);
    if (!u->in_mistake) {
        key_cascades_follow(u, item);
    }
    while (t && !t->refusal && run_ok(u->r) &&
           (rv = rows_next(&item->rows, &item->table->map, t->before, t->after, &em)) > 0) {
        if (!u->in_mistake) {
            mistake_follow_change(u, t, item->rows.kind);
        } else if (check_images(u, t, item)) {
            mistake_add_change(u, t, item->rows.kind);
        }
    }
    if (flags & ROWS_STATEMENT_END || !(flags & ROWS_NO_FOREIGN_KEY_CHECKS)) {
        u->cascades_from = u->n_changes;
    }
    if (rv < 0) {
        run_fail(u->r, ERROR_binlog_unreadable, "cannot read the rows of %s in %s: %s", t->label,
                 txn_name(item->txn), em.text);
    }
}

/* ---- the binlog ---- */

static void take_item(struct undo *u, struct log_item *item)
{
    switch (item->kind) {
    case LOG_BEGIN:
        u->in_mistake = txn_names_take(u->names, item->txn);
        if (u->in_mistake && !u->n_transactions++) {
            u->first = *item->txn;
        }
        break;
    case LOG_STATEMENT:
        if (u->in_mistake && !u->statement) {
            u->statement = mem_str(statement_text(&item->query));
        }
        break;
    case LOG_QUERY:
        if (u->in_mistake) {
            take_own_query(u, item);
        } else if (u->n_transactions) {
            take_later_query(u, item);
        }
        break;
    case LOG_ROWS: take_rows(u, item); break;
    case LOG_INCIDENT:
        if (u->n_transactions) {
            undo_refuse(
                u, "incident",
                "the source reports in %s that changes are missing from its binlog, so it is unknown what became of the rows",
                item->txn->place.file);
        }
        break;
    case LOG_END:
        if (u->in_mistake && item->txn->is_xa_prepare) {
            refuse_xa(u, item->txn);
        }
        if (u->in_mistake && txn_names_all_found(u->names)) {
            tables_tell_decoder(u, u->decoder);
        }
        u->in_mistake = false;
        break;
    }
    if (u->in_mistake) {
        affected_note(u, item);
    }
}

bool collect_rest_of_mistake(struct undo *u)
{
    struct log_item item;
    while ((u->in_mistake || !txn_names_all_found(u->names)) &&
           log_decoder_next(u->decoder, &item)) {
        if (item.kind == LOG_BEGIN || item.kind == LOG_END) {
            u->in_mistake = item.kind == LOG_BEGIN && txn_names_take(u->names, item.txn);
        } else if (u->in_mistake) {
            affected_note(u, &item);
        }
    }
    return run_ok(u->r);
}

static bool node_has_reached(struct undo *u, const char *file, uint64_t position)
{
    struct run *r = u->r;
    if (!run_read_own_status(r) ||
        strtoul(run_status(r, STATUS_era_server_id), nullptr, 10) != u->source.server_id ||
        !run_sql(r, "SHOW MASTER STATUS")) {
        return false;
    }
    int order = strverscmp(run_cell(r, 0, "File"), file);
    return order > 0 ||
           (order == 0 && strtoull(run_cell(r, 0, "Position"), nullptr, 10) >= position);
}

/* The nodes' files are those of the source, so positions can be compared, also without GTIDs. */
static bool wait_for_node(struct undo *u)
{
    struct run *r = u->r;
    if (run_ok(r) && !server_ask(r, &u->source, "%s", u->source.dialect.show_binlog_status) &&
        r->failure.number == ER_SPECIFIC_ACCESS_DENIED) {
        run_explain(r, "The account needs REPLICATION CLIENT (MariaDB: BINLOG MONITOR)");
    }
    LOCAL_STR(file) = mem_str(run_cell(r, 0, "File"));
    uint64_t position = strtoull(run_cell(r, 0, "Position"), nullptr, 10);
    struct waiting w = run_begin_wait(r, CATCH_UP_S);
    while (run_ok(r) && !node_has_reached(u, file, position)) {
        if (run_ok(r) &&
            !run_wait(r, &w, "the node has not yet read the binlog of %s up to %s:%" PRIu64,
                      u->source.name, file, position)) {
            run_explain(r, "Later changes to the rows would be missed. See holdfast status");
        }
    }
    return run_ok(r);
}

bool collect_catch_up(struct undo *u)
{
    struct log_item item;
    wait_for_node(u);
    while (run_ok(u->r) && log_decoder_next(u->decoder, &item)) {
        take_item(u, &item);
    }
    for (const struct table *t = u->tables; t; t = t->next) {
        if (t->refusal) {
            undo_refuse(u, t->refusal, "%s.\nholdfast log show prints the old rows",
                        t->refusal_text);
        }
    }
    return run_ok(u->r);
}

bool collect_mistake(struct undo *u)
{
    if (mistake_open(u) && wait_for_node(u)) {
        u->decoder = log_decoder_open(u->r, &(struct log_start){.names = u->names}, false);
    }
    return collect_catch_up(u) && txn_names_check_found(u->r, u->names);
}
