/* affected.c: lists the tables that a mistake has affected, and builds the `holdfast restore
 * --table` command that recovers them where an undo cannot.
 *
 * The binlog names the tables that were changed directly. The source's foreign keys add every table
 * that a cascade may have reached, at any depth. An extra table only costs time, so an UPDATE is
 * assumed to have changed every referenced column. */
#include "tools/rows/undo/undo_impl.h"

#include "protocol/base/text.h"
#include "protocol/binlog/pattern.h"

#include <ctype.h>
#include <strings.h>

constexpr int DELETES = 1;
constexpr int UPDATES = 2;
constexpr int LIST_MAX = 5000; /* bytes of a list of tables that still fits into an error message */
constexpr int STEM_MAX = 40;   /* bytes of the original name in a proposed one */

struct affected {
    struct affected *next;
    char *db, *name;  /* name "": the whole database */
    unsigned changes; /* DELETES and UPDATES whose cascades are not logged */
};

static struct affected **affected_find(struct undo *u, const char *db, const char *name)
{
    int (*differ)(const char *, const char *) = u->folds_names ? strcasecmp : strcmp;
    struct affected **a = &u->affected;
    while (*a && (differ((*a)->name, name) || differ((*a)->db, db))) {
        a = &(*a)->next;
    }
    return a;
}

/* Returns whether one of the changes is new for this table. */
static bool affected_add(struct undo *u, const char *db, const char *name, unsigned changes)
{
    struct affected **a = affected_find(u, db, name);
    if (!*a) {
        *a = MEM_NEW(struct affected, .db = mem_str(db), .name = mem_str(name));
    }
    bool is_new = changes & ~(*a)->changes;
    (*a)->changes |= changes;
    return is_new;
}

void affected_free(struct undo *u)
{
    for (struct affected *a; (a = u->affected); mem_free(a)) {
        u->affected = a->next;
        mem_free(a->db);
        mem_free(a->name);
    }
    mem_free(u->restore_command);
}

/* ---- the binlog ---- */

struct affecting_query {
    struct undo *u;
    const struct event_query *q;
};

static void affected_note_name(void *arg, const struct query_name *name)
{
    const struct affecting_query *by = arg;
    enum query_kind kind = query_kind(by->q);
    /* REPLACE and ON DUPLICATE KEY UPDATE make an insert delete or update rows. */
    unsigned changes = kind == QUERY_DDL      ? 0
                       : kind == QUERY_DELETE ? DELETES
                       : kind == QUERY_UPDATE ? UPDATES
                                              : DELETES | UPDATES;
    if (!name->is_model && !name->is_new &&
        pattern_matches(by->u->options->tables, name->db, name->table)) {
        affected_add(by->u, name->db, name->table ? name->table : "", changes);
    }
}

void affected_note(struct undo *u, const struct log_item *item)
{
    if (item->kind == LOG_ROWS &&
        pattern_matches(u->options->tables, item->table->map.db, item->table->map.table)) {
        bool is_complete = item->rows.kind == ROWS_INSERT ||
                           item->rows.flags & (ROWS_NO_FOREIGN_KEY_CHECKS | ROWS_CASCADES_LOGGED);
        affected_add(u, item->table->map.db, item->table->map.table,
                     is_complete                      ? 0
                     : item->rows.kind == ROWS_DELETE ? DELETES
                                                      : UPDATES);
    }
    const struct event_query *q = &item->query;
    if (item->kind == LOG_QUERY && (!event_query_begins(q, "CREATE") || query_effects(q))) {
        enum query_kind kind = query_kind(q);
        query_each_name(q, u->source.dialect.flavour, affected_note_name,
                        &(struct affecting_query){u, q});
        u->has_statements |= kind != QUERY_DDL && kind != QUERY_CONTROL && kind != QUERY_ROLLBACK;
    }
}

/* ---- cascades ---- */

static unsigned affected_by_rule(const char *rule, unsigned change)
{
    return !change || !constraint_rule_cascades(rule) ? 0
           : strcasecmp(rule, "CASCADE")              ? UPDATES
                                                      : change;
}

static void affected_follow_cascades(struct undo *u)
{
    LOCAL_RESULT(keys);
    bool has_grown = false;
    for (const struct affected *a = u->affected; a; a = a->next) {
        has_grown |= a->changes != 0;
    }
    if (!has_grown) {
        return;
    }
    if (!account_has(u, u->source.dialect.foreign_key_privileges, nullptr) && run_ok(u->r)) {
        report_warn(
            "the list of affected tables may be missing cascades: the account needs REFERENCES ON *.* to see all foreign keys");
    }
    server_query(
        u->r, &u->source,
        "SELECT * FROM information_schema.REFERENTIAL_CONSTRAINTS ORDER BY CONSTRAINT_SCHEMA, TABLE_NAME",
        &keys);
    while (has_grown) {
        has_grown = false;
        for (size_t i = 0; i < keys.nrows; i++) {
            const struct affected *parent =
                *affected_find(u, run_cell_in(u->r, &keys, i, "UNIQUE_CONSTRAINT_SCHEMA"),
                               run_cell_in(u->r, &keys, i, "REFERENCED_TABLE_NAME"));
            unsigned cause = parent ? parent->changes : 0;
            unsigned changes =
                affected_by_rule(run_cell_in(u->r, &keys, i, "DELETE_RULE"), cause & DELETES) |
                affected_by_rule(run_cell_in(u->r, &keys, i, "UPDATE_RULE"), cause & UPDATES);
            has_grown |= changes &&
                         affected_add(u, run_cell_in(u->r, &keys, i, "CONSTRAINT_SCHEMA"),
                                      run_cell_in(u->r, &keys, i, "TABLE_NAME"), changes);
        }
    }
}

/* ---- the command ---- */

/* Users choose the names, and an operator pastes the command into a shell. So `instead` replaces
 * every character that a shell or a pattern could interpret. */
static void affected_put_name(struct buf *out, const char *name, char instead, size_t limit)
{
    for (size_t at = 0, n = strlen(name); at < n && at < limit;) {
        struct text_char c = text_decode(name + at, n - at);
        if (c.is_printable &&
            (c.code > 127 || isalnum((int)c.code) || c.code == '_' || (c.code == '-' && at))) {
            buf_bytes(out, name + at, c.length);
        } else {
            buf_u8(out, (uint8_t)instead);
        }
        at += c.length;
    }
}

static void affected_put_list(const struct undo *u, bool by_database, struct buf *list)
{
    buf_reset(list);
    for (const struct affected *a = u->affected; a; a = a->next) {
        if (by_database && pattern_may_match_in(buf_cstr(list), a->db)) {
            continue;
        }
        buf_str(list, list->len ? "," : "");
        affected_put_name(list, a->db, '?', SIZE_MAX);
        buf_str(list, by_database || !a->name[0] ? ".*" : ".");
        affected_put_name(list, by_database ? "" : a->name, '?', SIZE_MAX);
    }
}

/* Appends a name for --as that is not in use. */
static void affected_put_target(struct undo *u, bool is_one_table, struct buf *command)
{
    const struct affected *first = u->affected;
    LOCAL_BUF(name, RUN_TEXT_MAX);
    LOCAL_STR(where) = is_one_table ? mem_printf("TABLES WHERE TABLE_SCHEMA = '%s' AND TABLE_NAME",
                                                 first->db)
                                    : mem_str("SCHEMATA WHERE SCHEMA_NAME");
    affected_put_name(&name, is_one_table ? first->name : first->db, '_', STEM_MAX);
    buf_str(&name, "_restored");
    size_t stem = name.len;
    for (unsigned i = 2;
         server_value(u->r, &u->source, "SELECT 1 FROM information_schema.%s = '%s'", where,
                      buf_cstr(&name))[0];
         i++) {
        name.len = stem;
        buf_printf(&name, "%u", i);
    }
    buf_printf(command, "%s%s%s", is_one_table ? first->db : "", is_one_table ? "." : "",
               buf_cstr(&name));
}

static void affected_make_command(struct undo *u)
{
    LOCAL_BUF(list, RUN_TEXT_MAX);
    LOCAL_BUF(command, RUN_TEXT_MAX);
    char gtid[LOG_NAME_SIZE];
    if (!collect_rest_of_mistake(u) || !u->affected || u->first.gtid.flavour == FLAVOUR_NONE) {
        return;
    }
    affected_follow_cascades(u);
    affected_put_list(u, false, &list);
    if (list.len > LIST_MAX) {
        affected_put_list(u, true, &list);
    }
    const char *tables = buf_cstr(&list), *quote = strpbrk(tables, "*?") ? "'" : "";
    log_txn_name(&u->first, gtid);
    buf_printf(&command, "holdfast restore --table %s%s%s --before-gtid %s --as ", quote, tables,
               quote, gtid);
    affected_put_target(u, !strpbrk(tables, "*?,"), &command);
    if (u->r->options.user) {
        buf_printf(&command, " --db-user %s", u->r->options.user);
    }
    u->restore_command = run_ok(u->r) ? mem_str(buf_cstr(&command)) : nullptr;
}

/* After these refusals the undo itself can still succeed, which is quicker than a restore. */
static bool affected_has_other_remedy(const char *refusal)
{
    static const char *const reasons[] = {"conflicts", "privileges", "schema_change", "setting",
                                          "sql"};
    bool has = false;
    for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
        has |= !strcmp(refusal, reasons[i]);
    }
    return has;
}

void affected_advise(struct undo *u)
{
    struct run *r = u->r;
    if (run_ok(r) ? !u->omits_cascades : !u->refusal || affected_has_other_remedy(u->refusal)) {
        return;
    }
    struct cleanup cleanup = run_cleanup_begin(r);
    r->must_finish = cleanup.had_to_finish;
    struct attempt attempt = run_attempt(r);
    affected_make_command(u);
    run_recover(r, attempt, "cannot list the affected tables");
    run_cleanup_end(r, &cleanup);

    LOCAL_STR(advice) =
        u->restore_command
            ? mem_printf(
                  "To recover the affected tables from a backup under a new name, run on a host that takes backups:\n  %s",
                  u->restore_command)
            : mem_str("If data was lost, holdfast restore can recover it from a backup");
    if (run_ok(r)) {
        report_warn("rows that a cascade has deleted or changed are not restored.\n%s", advice);
    }
    run_explain(r, "%s", advice);
    if (u->restore_command && u->has_statements) {
        run_explain(
            r,
            "Add any tables that were changed through triggers, views or stored functions; the binlog does not name them");
    }
}
