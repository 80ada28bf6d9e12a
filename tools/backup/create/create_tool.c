/* create_tool.c: a backup with mariadb-backup or XtraBackup. Both take the same options, write a
 * stream, and log the position that the server had while they blocked its commits. */
#include "tools/backup/create/create_impl.h"

#include "protocol/base/mem.h"

#include <stdlib.h>

#define MARIADB_BACKUP "mariadb-backup mariabackup"
constexpr int SCAN_S = 600; /* for the server to read one binlog file */

bool create_check_tool(struct creation *c)
{
    char path[PATH_MAX];
    return c->options->command || program_need(c->r, MARIADB_BACKUP, path);
}

/* Returns the quoted text after the last occurrence of `label`, or NULL. */
static char *create_logged_value(const char *log, const char *label)
{
    const char *value = nullptr;
    for (const char *at = log; (at = strstr(at, label));) {
        value = at += strlen(label);
    }
    return value && strchr(value, '\'') ? mem_printf("%.*s", (int)strcspn(value, "'"), value)
                                        : nullptr;
}

static bool create_parse_position(struct run *r, const char *text, struct gtid_set *gtids)
{
    return (text && !gtid_set_parse(gtids, text, strlen(text), nullptr) &&
            !gtid_set_is_empty(gtids)) ||
           run_fail(r, ERROR_backup_position_unknown,
                    "the backup tool did not report a GTID position");
}

/* MariaDB updates gtid_slave_pos in a separate commit after DDL or a non-transactional change, and
 * the lock may fall in between. The replica's binlog then has the later GTID. */
static void create_advance_to_binlog(struct creation *c, const char *log)
{
    struct run *r = c->r;
    struct server *s = &c->server;
    LOCAL_STR(file) = create_logged_value(log, "MySQL binlog position: filename '");
    LOCAL_STR(offset) = create_logged_value(log, "', position '");
    LOCAL_GTIDS(logged) = gtid_set_new(s->dialect.flavour);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    struct gtid gtid, applied;
    if (!file || !offset) {
        return;
    }
    sql_literal(&text, "", file);
    s->extra_time += SCAN_S;
    const char *answer = server_value(r, s, "SELECT BINLOG_GTID_POS(%s, %llu)", buf_cstr(&text),
                                      strtoull(offset, nullptr, 10));
    s->extra_time -= SCAN_S;
    (void)gtid_set_parse(logged, answer, strlen(answer), nullptr);
    for (size_t at = 0; gtid_set_next(logged, &at, &gtid, nullptr);) {
        if (gtid.server != s->server_id &&
            (!gtid_set_newest(c->manifest.gtids, gtid.domain, &applied) ||
             applied.gno < gtid.gno)) {
            (void)gtid_set_add(c->manifest.gtids, &gtid);
        }
    }
    buf_reset(&text);
    gtid_set_print_position(c->manifest.gtids, &text);
    create_parse_position(r, buf_cstr(&text), c->manifest.gtids);
}

bool create_with_tool(struct creation *c)
{
    struct run *r = c->r;
    bool by_applier = c->server.dialect.has_gtid_domains && !c->manifest.is_of_source;
    char path[PATH_MAX] = "";
    LOCAL_SCRATCH(scratch);
    LOCAL_BUF(log, RUN_TEXT_MAX);
    LOCAL_SECRET(password, RUN_TEXT_MAX);

    (void)program_find(MARIADB_BACKUP, path);
    scratch_make(r, &scratch, c->options->staging_dir, c->local.user);
    buf_printf(&password, "MYSQL_PWD=%s", r->password);
    const char *command = c->options->command;
    LOCAL_STR(script) = mem_printf("%s \"$@\"", command ? command : "");
    LOCAL_STR(socket) = mem_printf("--socket=%s", c->server.name);
    LOCAL_STR(user) = mem_printf("--user=%s", run_db_user(r));
    LOCAL_STR(datadir) = mem_printf("--datadir=%s", c->local.dir);
    LOCAL_STR(target) = mem_printf("--target-dir=%s", scratch.path);
    LOCAL_STR(tmpdir) = mem_printf("--tmpdir=%s", scratch.path);
    /* Option files could make the backup partial; the tool asks the server for its settings. With
     * the default interval, the tool would sleep for up to a second while it blocks commits.
     */
    const char *argv[] = {"/bin/sh",
                          "-c",
                          command ? script : path,
                          command ? "sh" : "--no-defaults",
                          "--backup",
                          "--stream=xbstream",
                          socket,
                          user,
                          datadir,
                          target,
                          tmpdir,
                          "--log-copy-interval=50",
                          c->manifest.method == BACKUP_MARIADB ? "--databases-exclude=lost+found"
                                                               : nullptr,
                          by_applier ? "--slave-info" : nullptr,
                          nullptr};
    const char *env[] = {r->password[0] ? buf_cstr(&password) : nullptr, nullptr};
    if (!create_upload(c,
                       (struct program_options){command ? argv : argv + 2, env, c->local.user,
                                                .dir = scratch.path},
                       &log)) {
        return false;
    }
    c->manifest.finished = (uint64_t)time(nullptr);
    LOCAL_STR(position) = create_logged_value(
        buf_cstr(&log), by_applier ? "gtid_slave_pos '" : "GTID of the last change '");
    if (create_parse_position(r, position, c->manifest.gtids) && by_applier) {
        create_advance_to_binlog(c, buf_cstr(&log));
    }
    return run_ok(r);
}
