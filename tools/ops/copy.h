/* copy.h: the copy of a donor's data for `replica add` (add.c). */
#ifndef HOLDFAST_TOOLS_OPS_COPY_H
#define HOLDFAST_TOOLS_OPS_COPY_H

#include "tools/ops/server.h"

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

/* Opens c->donor: the named server. NULL: a known replica that fits, or else the source. Asks if
 * the copy would make clients of the source wait. */
bool donor_choose(struct copy *c, const char *named);

/* ---- copy_clone.c ---- */

bool clone_check(struct copy *c); /* fails unless our account has the privileges */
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

/* Fails unless this machine has the programs, and our account the privileges. */
bool dump_check(struct copy *c);
/* Afterwards the recipient has the donor's data and GTIDs, and an empty binlog. */
bool dump_copy(struct copy *c);
/* Ends each dump that another process makes of this server. A failure of that is only a warning. */
bool dump_end_all(struct run *r, struct server *donor);

/* For copy_rows.c. dump_watch has to be called often, and fails if the dump has to end. */
struct dumping;
bool dump_watch(struct dumping *g);
bool dump_send(struct dumping *g, const struct buf *statements); /* to the load */

/* ---- copy_rows.c ---- */

/* Fails if the donor has a system-versioned table whose history cannot be loaded. */
bool dump_check_history(struct copy *c);
bool dump_open_reader(struct copy *c, struct server *reader); /* one more connection to the donor */
bool dump_list_tables(struct run *r, struct server *reader, struct result *tables);
/* Sends the rows of these tables to the load. The reader must have begun its snapshot. */
bool dump_rows(struct copy *c, struct dumping *g, struct server *reader,
               const struct result *tables);

/* ---- copy.c ---- */

/* Shows progress: a bar on a terminal, and a line now and then. `total` is an estimate. */
void copy_show_progress(uint64_t bytes, uint64_t total);
/* Both delete the binlog of a server. The second then makes these its GTIDs. */
bool copy_forget_gtids(struct run *r, struct server *s);
bool copy_set_gtids(struct run *r, struct server *s, const struct gtid_set *gtids);
/* Asks for the databases of the users: the column Name. */
bool copy_ask_databases(struct run *r, struct server *s);
uint64_t copy_ask_size(struct run *r, struct server *s); /* bytes of their rows */

#endif
