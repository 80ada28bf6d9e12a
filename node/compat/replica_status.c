/* replica_status.c: SHOW REPLICA STATUS with the columns of MySQL or MariaDB, and MariaDB's
 * SHOW ALL SLAVES STATUS.
 *
 * There is one row if a source is set, and none otherwise. A cluster has only one source, so only
 * the channel or connection with the name '' exists.
 *
 * A replica has two threads: one fetches transactions, the other executes them. Here the columns of
 * the first thread describe what the cluster receives, and those of the second what a quorum has
 * committed. Columns for features that Holdfast does not have are there, too, because tools look
 * columns up by name. They have the value that a replica without this feature shows. */
#include "node/compat/handlers.h"
#include "node/source/source.h"

#include "protocol/base/mem.h"
#include "protocol/dialect/dialect.h"

#include <stdio.h>
#include <string.h>

constexpr int GTIDS_MAX = 64 << 20; /* maximum length of a GTID set as text, bytes */

/* Which variants of the statement have a column. */
enum column_flavour {
    MYSQL = 1,
    MARIADB = 2,
    BOTH = MYSQL | MARIADB,
    ALL_SLAVES = 4 /* only in SHOW ALL SLAVES STATUS */
};

struct replica_facts {
    const struct source_settings *settings;
    struct source_status status;
    const struct state_era *era; /* NULL before the first file */
    /* file and position where the committed transactions end; "" before the first file */
    const char *file;
    uint64_t position;
    const char *gtids; /* what is committed, in the form that the flavour shows */
};

/* One pass over all columns. The first pass makes the heads of the table, the second one its row.
 */
struct status_pass {
    unsigned flavours; /* a set of enum column_flavour: the columns that are shown */
    bool mysql_names;  /* names with SOURCE and REPLICA, not MASTER and SLAVE */
    bool since_11_6;   /* a MariaDB with the columns of version 11.6 */
    struct table *table;
    bool heads;
};

static void put_old_name(struct buf *b, const char *name)
{
    while (*name) {
        if (strncmp(name, "Source", 6) == 0) {
            buf_str(b, "Master");
            name += 6;
        } else if (strncmp(name, "Replica_", 8) == 0) {
            buf_str(b, "Slave_");
            name += 8;
        } else {
            buf_u8(b, (uint8_t)*name++);
        }
    }
}

/* Returns the character that gives a column's type (see table_typed_column). ! ? and * stand for
 * types that MariaDB 11.6 has changed. */
static char type_mark(char mark, bool since_11_6)
{
    switch (mark) {
    case '!': return since_11_6 ? '%' : '~';
    case '?': return since_11_6 ? '~' : '#';
    case '*': return since_11_6 ? '^' : '=';
    default: return mark;
    }
}

static void add_head(const struct status_pass *p, const char *name)
{
    LOCAL_BUF(head, 256);
    if (p->mysql_names) {
        buf_str(&head, name);
    } else {
        put_old_name(&head, name);
    }
    buf_put_u8(&head, 0, (uint8_t)type_mark(buf_cstr(&head)[0], p->since_11_6));
    table_typed_column(p->table, buf_cstr(&head));
}

/* `name` is the name that new versions of MySQL use, with Source and Replica. It begins with a
 * character for the type (see table_typed_column), or with ! ? or * for types that MariaDB 11.6 has
 * changed (see type_mark). */
static void column_text(const struct status_pass *p, enum column_flavour flavour, const char *name,
                        const char *value)
{
    if (p->flavours & flavour) {
        if (p->heads) {
            add_head(p, name);
        } else {
            table_text(p->table, value);
        }
    }
}

/* Puts columns that always have the same value: "NAME=VALUE NAME=VALUE ...". Without a '=' the
 * value is NULL. */
static void column_constants(const struct status_pass *p, enum column_flavour flavour,
                             const char *columns)
{
    LOCAL_STR(copy) = mem_str(columns);
    char *rest = copy, *name;
    while ((name = strsep(&rest, " "))) {
        char *value = strchr(name, '=');
        if (value) {
            *value++ = '\0';
        }
        column_text(p, flavour, name, value);
    }
}

static void column_number(const struct status_pass *p, enum column_flavour flavour,
                          const char *name, uint64_t value)
{
    char text[24];
    snprintf(text, sizeof text, "%llu", (unsigned long long)value);
    column_text(p, flavour, name, text);
}

static const char *io_state_text(const struct source_status *s, bool mysql_names)
{
    static const char *const texts[][2] = {
        [SOURCE_OFF] = {"", ""},
        [SOURCE_WAITING] = {"Reconnecting after a failed master event read",
                            "Reconnecting after a failed source event read"},
        [SOURCE_PREPARING] = {"Connecting to master", "Connecting to source"},
        [SOURCE_CONNECTING] = {"Connecting to master", "Connecting to source"},
        [SOURCE_ASKING] = {"Checking master version", "Checking source version"},
        [SOURCE_PROVING] = {"Checking master version", "Checking source version"},
        [SOURCE_STREAMING] = {"Waiting for master to send event",
                              "Waiting for source to send event"},
        [SOURCE_REFUSED] = {"", ""},
    };
    static const char *const encrypted[] = {
        "Waiting for master to send event; its binlog is encrypted, the files here hold the same events decrypted",
        "Waiting for source to send event; its binlog is encrypted, the files here hold the same events decrypted"};
    return s->phase == SOURCE_STREAMING && s->encrypted ? encrypted[mysql_names]
                                                        : texts[s->phase][mysql_names];
}

static const char *sql_state_text(bool mysql_names)
{
    return mysql_names ? "Replica has read all relay log; waiting for more updates"
                       : "Slave has read all relay log; waiting for more updates";
}

static void put_mysql_columns(const struct status_pass *p, const struct replica_facts *f)
{
    char error_time[24] = "";
    if (f->status.error[0]) {
        snprintf(error_time, sizeof error_time, "%llu",
                 (unsigned long long)(wall_time_s(f->status.error_wall)));
    }
    column_text(p, MYSQL, "Source_UUID", f->era ? f->era->origin.uuid : "");
    column_constants(p, MYSQL, "Source_Info_File= ~SQL_Delay=0 ~SQL_Remaining_Delay");
    column_text(p, MYSQL, "Replica_SQL_Running_State", sql_state_text(p->mysql_names));
    column_constants(p, MYSQL, "#Source_Retry_Count=0 Source_Bind=");
    column_text(p, MYSQL, "Last_IO_Error_Timestamp", error_time);
    column_constants(p, MYSQL, "Last_SQL_Error_Timestamp= Source_SSL_Crl= Source_SSL_Crlpath=");
    column_text(p, MYSQL, "Retrieved_Gtid_Set", f->gtids);
    column_text(p, MYSQL, "Executed_Gtid_Set", f->gtids);
    column_constants(p, MYSQL,
                     "~Auto_Position=0 Replicate_Rewrite_DB= Channel_Name="
                     " Source_TLS_Version= Source_public_key_path="
                     " ~Get_Source_public_key=0 Network_Namespace=");
}

static void put_mariadb_columns(const struct status_pass *p, const struct replica_facts *f)
{
    column_constants(p, MARIADB, "Source_SSL_Crl= Source_SSL_Crlpath= Using_Gtid=No");
    column_text(p, MARIADB, "Gtid_IO_Pos", f->gtids);
    column_constants(p, MARIADB,
                     "Replicate_Do_Domain_Ids= Replicate_Ignore_Domain_Ids="
                     " Parallel_Mode=optimistic ~SQL_Delay=0 ~SQL_Remaining_Delay");
    column_text(p, MARIADB, "Replica_SQL_Running_State", sql_state_text(false));
    column_constants(p, MARIADB,
                     "#Replica_DDL_Groups=0 #Replica_Non_Transactional_Groups=0"
                     " #Replica_Transactional_Groups=0 Replicate_Rewrite_DB=");
    column_constants(p, ALL_SLAVES,
                     "~Retried_transactions=0 ?Max_relay_log_size=0"
                     " ~Executed_log_entries=0 ~Replica_received_heartbeats=0"
                     " *Replica_heartbeat_period=1.000");
    column_text(p, ALL_SLAVES, "Gtid_Replica_Pos", f->gtids);
    if (p->since_11_6) {
        column_constants(p, ALL_SLAVES,
                         "@Source_last_event_time @Replica_last_event_time"
                         " ~Source_Replica_time_diff");
    }
}

/* The columns are in the order in which servers show them. The columns that both flavours have are
 * first. */
static void put_columns(const struct status_pass *p, const struct replica_facts *f)
{
    const struct source_status *s = &f->status;
    const struct source_settings *set = f->settings;
    const char *tls = strcmp(set->ssl_mode, "disabled") == 0 ? "No" : "Yes";
    const char *verify = strncmp(set->ssl_mode, "verify", 6) == 0 ? "Yes" : "No";
    const char *running = !set->running || s->phase == SOURCE_OFF || s->phase == SOURCE_REFUSED
                              ? "No"
                          : s->phase == SOURCE_STREAMING ? "Yes"
                                                         : "Connecting";
    bool receives = s->file[0]; /* if nothing is received, the end of the files is shown */
    column_text(p, ALL_SLAVES, "Connection_name", "");
    column_text(p, ALL_SLAVES, "Replica_SQL_State", sql_state_text(p->mysql_names));
    column_text(p, BOTH, "Replica_IO_State", io_state_text(s, p->mysql_names));
    column_text(p, BOTH, "Source_Host", s->addr.host);
    column_text(p, BOTH, "Source_User", set->user);
    column_number(p, BOTH, "!Source_Port", s->addr.port);
    column_text(p, BOTH, "~Connect_Retry", "60");
    column_text(p, BOTH, "Source_Log_File", receives ? s->file : f->file);
    column_number(p, BOTH, "#Read_Source_Log_Pos", receives ? s->received : f->position);
    column_text(p, BOTH, "Relay_Log_File", f->file);
    column_number(p, BOTH, "#Relay_Log_Pos", f->position);
    column_text(p, BOTH, "Relay_Source_Log_File", f->file);
    column_text(p, BOTH, "Replica_IO_Running", running);
    column_constants(p, BOTH,
                     "Replica_SQL_Running=Yes Replicate_Do_DB= Replicate_Ignore_DB="
                     " Replicate_Do_Table= Replicate_Ignore_Table="
                     " Replicate_Wild_Do_Table= Replicate_Wild_Ignore_Table="
                     " !Last_Errno=0 Last_Error= ~Skip_Counter=0");
    column_number(p, BOTH, "#Exec_Source_Log_Pos", f->position);
    column_number(p, BOTH, "#Relay_Log_Space", f->position);
    column_constants(p, BOTH, "Until_Condition=None Until_Log_File= #Until_Log_Pos=0");
    column_text(p, BOTH, "Source_SSL_Allowed", tls);
    column_text(p, BOTH, "Source_SSL_CA_File", set->ssl_ca);
    column_text(p, BOTH, "Source_SSL_CA_Path", "");
    column_text(p, BOTH, "Source_SSL_Cert", set->ssl_cert);
    column_text(p, BOTH, "Source_SSL_Cipher", "");
    column_text(p, BOTH, "Source_SSL_Key", set->ssl_key);
    /* It is not known here how far the source is ahead of what it has sent. So 0 only means that
     * the stream is open. */
    column_text(p, BOTH, "#Seconds_Behind_Source", s->phase == SOURCE_STREAMING ? "0" : nullptr);
    column_text(p, BOTH, "Source_SSL_Verify_Server_Cert", verify);
    column_number(p, BOTH, "!Last_IO_Errno",
                  s->error_code ? s->error_code
                  : s->error[0] ? 2003
                                : 0);
    column_text(p, BOTH, "Last_IO_Error", s->error);
    column_constants(p, BOTH, "!Last_SQL_Errno=0 Last_SQL_Error= Replicate_Ignore_Server_Ids=");
    column_number(p, BOTH, "~Source_Server_Id", f->era ? f->era->origin.server_id : 0);
    put_mysql_columns(p, f);
    put_mariadb_columns(p, f);
}

static void reply_replica_status(struct sql_call *call)
{
    const struct state *state = cluster_state(call->control->cluster);
    const struct state_file *file = state_file(state);
    struct replica_facts f = {.settings = &state->source,
                              .era = state_era(state),
                              .file = file ? file->name : "",
                              .position = file ? state->boundary : 0};
    bool mariadb = sql_is_mariadb(call);
    const struct view *view = call->session->view;
    struct dialect dialect = dialect_parse(view->flavour, view->version);
    struct status_pass pass = {.flavours = (mariadb ? MARIADB : MYSQL) |
                                           (sql_row_has(call, "ALL") ? ALL_SLAVES : 0u),
                               .mysql_names = !mariadb && !sql_row_has(call, "SLAVE"),
                               .since_11_6 = dialect.has_slave_status_table,
                               .table = table_new(),
                               .heads = true};
    LOCAL_BUF(gtids, GTIDS_MAX);
    source_get_status(call->control->source, &f.status);
    if (state->executed && mariadb) {
        gtid_set_print_position(state->executed, &gtids);
    } else if (state->executed) {
        gtid_set_print(state->executed, &gtids);
    }
    f.gtids = buf_cstr(&gtids);
    put_columns(&pass, &f);
    if (state->has_source && state->source.host[0]) {
        pass.heads = false;
        table_begin_row(pass.table);
        put_columns(&pass, &f);
    }
    reply_rows(call->reply, pass.table);
}

/* Does this channel or connection exist? False: the call has failed. */
static bool check_connection_name(struct sql_call *call, const char *name)
{
    if (!name || !*name) {
        return !call->failed;
    }
    if (sql_is_mariadb(call)) {
        sql_error(call, 1617, "HY000", "There is no master connection '%.64s'", name);
    } else {
        sql_error(call, 3074, "HY000", "Replica channel '%.64s' does not exist.", name);
    }
    return false;
}

void sql_show_replica_status(struct sql_call *call)
{
    const char *name = sql_match(call, "FOR CHANNEL") ? sql_take_string(call) : nullptr;
    if (sql_expect_end(call) && check_connection_name(call, name)) {
        reply_replica_status(call);
    }
}

/* These statements exist only in MariaDB. If MySQL is followed, replies with a syntax error. */
static bool check_is_mariadb(struct sql_call *call)
{
    if (!sql_is_mariadb(call)) {
        call->at = 0;
        sql_syntax(call);
    }
    return !call->failed;
}

void sql_show_all_slaves(struct sql_call *call)
{
    if (check_is_mariadb(call) && sql_expect_end(call)) {
        reply_replica_status(call);
    }
}

void sql_show_named_slave(struct sql_call *call)
{
    const char *name = sql_peek(call)->kind == TOKEN_STRING && check_is_mariadb(call)
                           ? sql_take_string(call)
                           : nullptr;
    if ((name || sql_syntax(call)) && sql_need_word(call, "STATUS") && sql_expect_end(call) &&
        check_connection_name(call, name)) {
        reply_replica_status(call);
    }
}
