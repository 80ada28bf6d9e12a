/* related.c: decides whose rows `restore --table` has to replay.
 *
 * Happy path: all DDL is replayed, but only the row events of these tables:
 * - the wanted ones, and those of the database mysql, on which statements about accounts depend;
 * - each table that ALTER TABLE or CREATE INDEX names. With outdated rows, a new unique key or a
 *   narrower column could fail;
 * - each table that is linked to one of these, directly or not, in the backup or at any later time.
 *   A foreign key links two tables: a cascade changes the child without a row event, and a child
 *   that was not deleted would stop the deletion of its parent. A statement links the names in it,
 *   so a table is followed through RENAME and EXCHANGE PARTITION.
 *
 * Names are compared regardless of case, here and by the node, so both mean the same tables.
 *
 * Failure modes: in any doubt, all rows are replayed, and the operator is told why. */
#include "tools/backup/restore/restore_impl.h"

#include "protocol/admin/limits.h"
#include "protocol/base/mem.h"
#include "protocol/binlog/pattern.h"

#include <stdio.h>
#include <string.h>

constexpr int NAMES_MAX = 256 << 20; /* bytes of each list of names */

/* A name in a list is a database and a table, each with a NUL. */
struct table_name {
    const char *db, *table;
};

static void put_name(struct buf *list, const char *db, const char *table)
{
    buf_str_nul(list, db);
    buf_str_nul(list, table);
}

static bool next_name(struct cur *list, struct table_name *name)
{
    size_t n;
    name->db = cur_str_nul(list, &n);
    name->table = cur_str_nul(list, &n);
    return cur_ok(list);
}

static void add_link(struct related *t, struct table_name a, struct table_name b)
{
    put_name(&t->links, a.db, a.table);
    put_name(&t->links, b.db, b.table);
}

void related_begin(struct related *t)
{
    *t = (struct related){.links.max = NAMES_MAX, .altered.max = NAMES_MAX};
}

void related_free(struct related *t)
{
    buf_free(&t->links);
    buf_free(&t->altered);
    buf_free(&t->replayed);
}

static void note_doubt(struct related *t, const char *what, const char *why)
{
    if (!t->doubt[0]) {
        snprintf(t->doubt, sizeof t->doubt, "%s %s", what, why);
    }
}

/* ---- the binlog ---- */

struct statement_names {
    struct buf list;
    bool is_unreadable;
};

static void collect_name(void *arg, const struct query_name *name)
{
    struct statement_names *names = arg;
    names->is_unreadable = names->is_unreadable || !name->is_utf8 || !name->db[0];
    if (name->table && !name->is_model) {
        put_name(&names->list, name->db, name->table);
    }
}

/* Servers look for a parent without a database in that of the child, or in the default one. */
static void collect_parent(void *arg, const struct query_name *parent)
{
    struct statement_names *names = arg;
    LOCAL_BUF(children, NAMES_MAX);
    struct table_name child;
    buf_bytes(&children, names->list.data, names->list.len);
    names->is_unreadable = names->is_unreadable || !parent->is_utf8 || !parent->table;
    for (struct cur c = cur_of(children.data, children.len);
         parent->table && parent->has_default_db && next_name(&c, &child);) {
        if (strcmp(child.db, parent->db) != 0) {
            put_name(&names->list, child.db, parent->table);
            break;
        }
    }
    if (parent->table && parent->db[0]) {
        put_name(&names->list, parent->db, parent->table);
    }
}

/* Returns why the statement needs a full replay; NULL: it does not. */
static const char *take_ddl(struct related *t, const struct event_query *q, enum flavour flavour,
                            struct statement_names *names)
{
    struct query_form form = query_each_name(q, flavour, collect_name, names);
    struct table_name first, other;
    if (form.is_unknown || form.copies_rows) {
        return "is DDL that may depend on any table";
    }
    if (!form.defines_tables || form.names_per_item == 1) { /* DROP TABLE links nothing */
        return nullptr;
    }
    if (query_has_word(q, flavour, "UNION")) {
        return "may define a MERGE table";
    }
    if (form.examines_rows &&
        query_has_word(q, flavour, "NEXT|NEXTVAL|PREVIOUS|LASTVAL|CURRVAL|SETVAL")) {
        return "may fill a column from a sequence";
    }
    if (form.examines_rows) {
        buf_bytes(&t->altered, names->list.data, names->list.len);
    }
    query_each_parent(q, flavour, collect_parent, names);
    struct cur c = cur_of(names->list.data, names->list.len);
    for (next_name(&c, &first); next_name(&c, &other);) {
        add_link(t, first, other);
    }
    return names->is_unreadable || names->list.err ? "is DDL with names that cannot be read"
                                                   : nullptr;
}

void related_note(struct related *t, const struct log_item *item)
{
    enum query_kind kind = query_kind(&item->query);
    /* MySQL's applier stops at an XA transaction that has no rows left. */
    bool is_xa = event_query_begins(&item->query, "XA ");
    if (t->doubt[0] || (kind == QUERY_CONTROL && !is_xa) || kind == QUERY_ROLLBACK) {
        return;
    }
    struct statement_names names = {.list.max = NAMES_MAX};
    char name[LOG_NAME_SIZE];
    const char *why = kind == QUERY_DDL ? take_ddl(t, &item->query, item->txn->gtid.flavour, &names)
                      : is_xa           ? "is an XA transaction"
                                        : "is logged as a statement";
    buf_free(&names.list);
    if (why) {
        log_txn_name(item->txn, name);
        note_doubt(t, name, why);
    }
}

/* ---- the backup ---- */

static bool has_only_ascii(const struct buf *names)
{
    size_t i = 0;
    while (i < names->len && names->data[i] < 0x80) {
        i++;
    }
    return i == names->len;
}

static void read_backup(struct restore *x)
{
    struct run *r = x->r;
    struct related *t = &x->related;
    struct attempt attempt = run_attempt(r);
    server_ask(
        r, x->server,
        "SELECT DISTINCT TABLE_SCHEMA AS Db, TABLE_NAME AS Name, REFERENCED_TABLE_SCHEMA AS Parent_db, REFERENCED_TABLE_NAME AS Parent "
        "FROM information_schema.KEY_COLUMN_USAGE WHERE REFERENCED_TABLE_NAME IS NOT NULL");
    for (size_t i = 0; run_ok(r) && i < r->rows.nrows; i++) {
        add_link(t, (struct table_name){run_cell(r, i, "Db"), run_cell(r, i, "Name")},
                 (struct table_name){run_cell(r, i, "Parent_db"), run_cell(r, i, "Parent")});
    }
    /* Its row events change the tables that it is made of. */
    const char *merge = server_value(
        r, x->server,
        "SELECT TABLE_NAME FROM information_schema.TABLES WHERE UPPER(ENGINE) = 'MRG_MYISAM' LIMIT 1");
    if (merge[0]) {
        note_doubt(t, merge, "is a MERGE table");
    }
    if (value_is_yes(server_value(r, x->server, "SELECT @@lower_case_table_names > 0")) &&
        !(has_only_ascii(&t->links) && has_only_ascii(&t->altered))) {
        note_doubt(t, "the server", "ignores the case of names that are not in ASCII");
    }
    if (t->links.err || t->altered.err ||
        (x->server->conn && run_recover(r, attempt, "cannot read the foreign keys"))) {
        note_doubt(t, "the foreign keys", "cannot be listed");
    }
}

/* ---- the decision ---- */

static bool list_has(struct buf *list, struct table_name name)
{
    return table_list_has(&(struct table_list){buf_cstr(list), true}, name.db, name.table);
}

static void list_add(struct buf *list, struct table_name name, bool whole_database)
{
    if (!list->err && !list_has(list, name)) {
        pattern_append(list, name.db, whole_database ? nullptr : name.table);
    }
}

/* False: the list is too long for an account. */
[[nodiscard]] static bool list_replayed(struct related *t, const char *wanted, bool whole_databases)
{
    struct buf *list = &t->replayed;
    struct table_name a, b;
    buf_free(list);
    buf_init(list, ACCOUNT_TABLES_SIZE - 1);
    buf_printf(list, "%s,mysql.*", wanted);
    for (struct cur c = cur_of(t->altered.data, t->altered.len); next_name(&c, &a);) {
        list_add(list, a, whole_databases);
    }
    for (size_t known = 0; !list->err && known < list->len;) {
        known = list->len;
        for (struct cur c = cur_of(t->links.data, t->links.len);
             !list->err && next_name(&c, &a) && next_name(&c, &b);) {
            if (list_has(list, a) || list_has(list, b)) {
                list_add(list, a, whole_databases);
                list_add(list, b, whole_databases);
            }
        }
    }
    return buf_cstr(list)[0] && !list->err;
}

const char *related_choose(struct restore *x)
{
    struct related *t = &x->related;
    if (x->excluded) { /* an account has only one list */
        note_doubt(t, x->backup_name, "excludes tables");
    }
    if (!t->doubt[0]) {
        read_backup(x);
    }
    if (!t->doubt[0] && !list_replayed(t, x->options->tables, false) &&
        !list_replayed(t, x->options->tables, true)) {
        note_doubt(t, "too many databases", "have related or altered tables");
    }
    const char *list = t->doubt[0] ? nullptr : buf_cstr(&t->replayed);
    if (list) {
        run_say(x->r, "Replaying all DDL, and the rows of %s.", list);
    } else {
        run_say(x->r, "Replaying the rows of all tables, because %s.", t->doubt);
    }
    json_str(&x->r->json, "replayed", list ? list : "*.*");
    return list;
}
