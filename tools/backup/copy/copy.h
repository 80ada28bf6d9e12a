/* copy.h: the copy of a donor's data for `replica add` (add.c). */
#ifndef HOLDFAST_TOOLS_BACKUP_COPY_COPY_H
#define HOLDFAST_TOOLS_BACKUP_COPY_COPY_H

#include "tools/common/procedure/server.h"

struct copy {
    struct run *r;
    struct server *recipient, *donor;
    /* set by donor_choose */
    bool from_source;
    bool has_unsafe_tables;   /* the donor has tables that are not InnoDB */
    bool clones;              /* false: a dump */
    const char *locked_table; /* quoted; DDL on it waits for the dump. NULL: none */
};

/* ---- donor.c ---- */

/* Opens c->donor: the named server. NULL: a known replica that fits, or else the source. */
bool donor_choose(struct copy *c, const char *named);
void donor_confirm(struct copy *c); /* asks if the copy would make clients of the source wait */

/* ---- copy_clone.c ---- */

/* What our account needs on the donor, or on the recipient; the list ends with NULL. */
const char *const *clone_privileges(bool on_donor);
bool clone_check(struct copy *c); /* fails unless the recipient can verify the donor */
/* Afterwards the recipient has the donor's data and GTIDs, and shuts down. */
bool clone_copy(struct copy *c);
/* Waits for that restart, and opens the recipient again. `started`: its server_start_time before.
 */
bool clone_await_restart(struct copy *c, uint64_t started);
/* Ends a CLONE that an interrupted command has left running. */
bool clone_end_leftover(struct run *r, struct server *recipient);
/* Takes back what any clone_copy has changed on this server, unless another copy still needs it. */
bool clone_clean_up(struct run *r, struct server *s);

/* ---- copy_dump.c ---- */

/* What our account needs on the recipient. It needs them on the donor too, because the copy gets
 * the donor's accounts, and an interrupted copy could not be repeated otherwise. */
extern const char *const DUMP_PRIVILEGES[];
bool dump_check(struct copy *c); /* fails unless a dump can copy the donor exactly */
bool dump_await_no_long_statement(struct run *r, struct server *donor);
/* Afterwards the recipient has the donor's data and GTIDs, and an empty binlog. */
bool dump_copy(struct copy *c);
/* Ends each dump that another process makes of this server. A failure of that is only a warning. */
bool dump_end_all(struct run *r, struct server *donor);

/* The session of the load. It must accept any value that a table can hold, whatever the rules were
 * when the value was stored. */
#define DUMP_SETTINGS \
    "SET NAMES utf8mb4, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00'"

/* For the next two files. dump_watch has to be called often, and fails if the dump has to end. The
 * other functions call it while they wait. */
struct dumping;
bool dump_watch(struct dumping *g);
bool dump_query(struct dumping *g, struct server *s, const char *sql, struct result *answer);
/* Starts one statement on the recipient. The next dump_send or dump_await_load waits for it. */
bool dump_send(struct dumping *g, struct span statement);
bool dump_await_load(struct dumping *g);

/* ---- copy_definitions.c ---- */

constexpr int DUMP_SCRIPT_MAX = 1 << 30; /* bytes */

/* Makes two scripts: one to load before the rows, including the accounts, and one after them. */
bool dump_read_definitions(struct copy *c, struct dumping *g, struct buf *before,
                           struct buf *after);
bool dump_load_script(struct run *r, struct dumping *g, struct buf *script); /* empties it */
/* Refuses a result of SHOW CREATE TABLE in which the table's creator could have planted SQL. MySQL
 * prints any name of a secondary engine as it is, so that must be one word, and the last. */
bool copy_check_table_definition(struct run *r, const char *table, const char *text, size_t n);

/* ---- copy_rows.c ---- */

/* Fails if the donor has a system-versioned table whose history cannot be loaded. */
bool dump_check_history(struct copy *c);
bool dump_open_reader(struct copy *c, struct server *reader); /* one more connection to the donor */
bool dump_list_tables(struct run *r, struct server *reader, struct result *tables);
/* Appends the rows of a table to `held`, as length-encoded statements. NULL: sends them at once. */
void dump_table(struct copy *c, struct dumping *g, struct server *reader, const char *database,
                const char *name, struct buf *held);
/* Sends the rows of these tables to the load. `reader` must have begun its snapshot. */
bool dump_rows(struct copy *c, struct dumping *g, struct server *reader,
               const struct result *tables);

/* ---- copy.c ---- */

/* Shows progress: a bar on a terminal, and a line now and then. `total` is an estimate. */
void copy_show_progress(uint64_t bytes, uint64_t total);
/* Both delete the binlog of a server. The second then makes these its GTIDs. */
bool copy_forget_gtids(struct run *r, struct server *s);
bool copy_set_gtids(struct run *r, struct server *s, const struct gtid_set *gtids);
/* Asks for the databases of the users: the column Name. */
bool copy_list_databases(struct run *r, struct server *s, struct result *databases);
uint64_t copy_ask_size(struct run *r, struct server *s); /* bytes of their rows */

#endif
