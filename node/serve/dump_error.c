/* dump_error.c: ends a dump, where possible with the error numbers and texts that the source itself
 * would send.
 *
 * After error 1236 a replica stops until an operator acts. So it is sent only if the problem is
 * permanent. In all other cases the connection is just closed, and the replica connects again
 * automatically.
 *
 * If a binlog file of this node is damaged, the connection is closed, too. But before that the
 * replica gets another error, whose text goes into its log. It will try again, and other members
 * have an intact copy. */
#include "node/serve/dump_impl.h"

#include "protocol/base/mem.h"
#include "protocol/binlog/gtid.h"
#include "protocol/dialect/dialect.h"
#include "protocol/wire/result.h"
#include "storage/filelist.h"

#include <stdio.h>
#include <string.h>

/* clang-format off */
#define MSG_GTID_STATE_TOO_OLD \
    "Could not find GTID state requested by slave in any binlog files. Probably the slave state is too old and required binlog files have been purged."
#define MSG_MASTER_HAS_PURGED \
    "The slave is connecting using CHANGE MASTER TO MASTER_AUTO_POSITION = 1, but the master has purged binary logs containing GTIDs that the slave requires."
#define MSG_SOURCE_HAS_PURGED \
    "Cannot replicate because the source purged required binary logs. Replicate the missing transactions from elsewhere, or provision a new replica from backup. Consider increasing the source's binary log expiration period. The GTID set sent by the replica is '%s', and the missing transactions are '%s'"
#define MSG_GTID_HOLE \
    "The binlog on the master is missing the GTID %s requested by the slave (even though both a prior and a subsequent sequence number does exist), and GTID strict mode is enabled"
#define MSG_GTID_NOT_IN_BINLOG \
    "Error: connecting slave requested to start from GTID %s, which is not in the master's binlog"
#define MSG_GTID_MODE_IS_NOT_ON \
    "The replication sender thread cannot start in AUTO_POSITION mode: this server has GTID_MODE = %s instead of ON."
#define MSG_SAME_SERVER_ID \
    "This replica has the same server_id as the source (%lu), so it would skip all of the source's transactions. Give it another server_id. If it has replicated with this one, rebuild it"
#define MSG_SAME_SERVER_UUID \
    "This replica has the same server_uuid as the source (%s). Stop it, delete auto.cnf in its data directory, and start it again"
#define MSG_SLAVE_HAS_DIVERGED \
    "Error: connecting slave requested to start from GTID %s, which is not in the master's binlog. Since the master's binlog contains GTIDs with higher sequence numbers, it probably means that the slave has diverged due to executing extra erroneous transactions"
#define MSG_REPLICA_WOULD_DIFFER \
    "%s. They are %s. No other server has them, so this replica would always differ from the others. To see what they contain, run on a node: holdfast check HOST."
#define MSG_TWO_FILES_WITH_ONE_NAME \
    "The present source and a former one have both used this file name. If the position is from the former source, ask for the file '%llu/%s'. Otherwise replicate from the present source until the replica has caught up"
#define MSG_ACCOUNT_IS_LIMITED \
    "This account is limited to some tables, so this server could never become the source. Use another account, or run on a node: holdfast sql 'ALTER SERVER %lu READS FILTERED'"
#define MSG_FILE_IS_DAMAGED \
    "A binlog file of this Holdfast node is damaged: %.300s. Nothing from there on is sent until the node has repaired the file. Retry, or use another member of the cluster"
/* clang-format on */

/* When does an error text end with the dump's files and positions, as in "; the first event ... the
 * last event read ..."? */
enum error_place {
    PLACE_NONE,
    PLACE_ALL,
    /* Only if the source is MariaDB or MySQL 5. If no event was sent yet, the text gives 4, the
     * start of a file, as the last position. */
    PLACE_OLDER_AT_4
};

struct error_texts {
    enum error_place place;
    const char *mysql, *mysql_5, *mariadb;
};

static const struct error_texts texts[] = {
#define DUMP_ERROR_ROW(name, ...) [DUMP_ERROR_##name] = {__VA_ARGS__},
    DUMP_ERRORS(DUMP_ERROR_ROW)
#undef DUMP_ERROR_ROW
};

static bool source_is_mariadb(const struct dump *d)
{
    return d->session->worker->view->flavour == FLAVOUR_MARIADB;
}

/* The texts of MySQL 5.5 to 5.7 still say "master" and "slave". */
static bool source_is_mysql_5(const struct dump *d)
{
    const struct view *view = d->session->worker->view;
    return dialect_parse(view->flavour, view->version).has_old_dump_errors;
}

/* MySQL names a file as its index does, which by default is relative to the data directory. */
static const char *folder(const struct dump *d)
{
    return source_is_mariadb(d) ? "" : "./";
}

static void print_place(const struct dump *d, enum error_place how, char *text, size_t size)
{
    const char *file = d->at_file[0] ? d->at_file : d->file;
    uint64_t at = d->at ? d->at : how == PLACE_OLDER_AT_4 ? EVENT_MAGIC_SIZE : d->position;
    snprintf(
        text, size,
        "; the first event '%s' at %llu, the last event read from '%s%s' at %llu, the last byte read from '%s%s' at %llu.",
        d->file, (unsigned long long)d->position, folder(d), file, (unsigned long long)at,
        folder(d), file, (unsigned long long)at);
}

static void put_dump_error(struct dump *d, unsigned code, enum error_place how, const char *text)
{
    char place[4 * DUMP_FILE_MAX] = "";
    if (how == PLACE_ALL ||
        (how == PLACE_OLDER_AT_4 && (source_is_mariadb(d) || source_is_mysql_5(d)))) {
        print_place(d, how, place, sizeof place);
    }
    env_log(d->session->env, ENV_WARN,
            "dump fails id=%lu who=%s server_id=%lu code=%u why=\"%.1200s\"",
            (unsigned long)d->session->sql.connection_id, session_name(d->session).text,
            (unsigned long)d->server_id, code, text);
    put_err(d->session->wire, code, nullptr, "%s%s", text, place);
}

/* Sends the error after which a replica stops, and ends the dump. */
__attribute__((format(printf, 3, 4))) static void fail_with_text(struct dump *d,
                                                                 enum error_place how,
                                                                 const char *fmt, ...)
{
    LOCAL_BUF(text, DUMP_ARTIFICIAL_MAX);
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(&text, fmt, ap);
    va_end(ap);
    put_dump_error(d, ER_DUMP_FATAL, how, buf_cstr(&text));
    session_send_and_end(d->session);
}

void dump_put_error(struct dump *d, enum dump_error error)
{
    const struct error_texts *t = &texts[error];
    bool mariadb = source_is_mariadb(d);
    unsigned code = error == DUMP_ERROR_DUPLICATE && mariadb ? ER_SAME_SLAVE : ER_DUMP_FATAL;
    const char *text = mariadb ? t->mariadb : source_is_mysql_5(d) ? t->mysql_5 : t->mysql;
    if (text) {
        put_dump_error(d, code, t->place, text);
    } else {
        put_eof(d->session->wire, STATUS_AUTOCOMMIT, 0);
    }
}

void dump_fail(struct dump *d, enum dump_error error)
{
    dump_put_error(d, error);
    session_send_and_end(d->session);
}

/* MySQL names both GTID sets in the text, and cuts the packet if it is too long. So do we. */
void dump_fail_purged(struct dump *d)
{
    if (d->gtid_flavour == FLAVOUR_MARIADB) {
        fail_with_text(d, PLACE_NONE, MSG_GTID_STATE_TOO_OLD);
        return;
    }
    if (source_is_mysql_5(d)) {
        fail_with_text(d, PLACE_NONE, MSG_MASTER_HAS_PURGED);
        return;
    }
    const struct fileset *fileset = d->session->worker->sub.fileset;
    LOCAL_GTIDS(missing) = nullptr;
    if (fileset && fileset->n > 0) {
        (void)filelist_before(fileset->files, filelist_after_gap(fileset->files), &missing,
                              nullptr);
    }
    missing = missing ? missing : gtid_set_new(FLAVOUR_MYSQL);
    LOCAL_BUF(have, DUMP_ARTIFICIAL_MAX);
    LOCAL_BUF(lacking, DUMP_ARTIFICIAL_MAX);
    if (d->lacks_imported) {
        (void)gtid_set_union(missing, d->lacks_imported);
    }
    (void)gtid_set_subtract(missing, d->have); /* both are MySQL sets */
    gtid_set_print(d->have, &have);
    gtid_set_print(missing, &lacking);
    fail_with_text(d, PLACE_NONE, MSG_SOURCE_HAS_PURGED, buf_cstr(&have), buf_cstr(&lacking));
}

void dump_fail_because(struct dump *d, const struct errmsg *why)
{
    fail_with_text(d, PLACE_NONE, "%s", why->text);
}

void dump_fail_gtid(struct dump *d, int iterator_code, const struct gtid *gtid)
{
    char name[GTID_TEXT_SIZE];
    gtid_text(gtid, name, sizeof name);
    fail_with_text(d, PLACE_NONE,
                   iterator_code == ITERATOR_HOLE     ? MSG_GTID_HOLE
                   : dump_domains_has_passed(d, gtid) ? MSG_SLAVE_HAS_DIVERGED
                                                      : MSG_GTID_NOT_IN_BINLOG,
                   name);
}

/* For GTIDs that neither the cluster nor its source has. MySQL: the text begins like MySQL's own,
 * because tools look for that. MySQL goes on with the advice to replicate those transactions back
 * to the source, but here they may never have been acknowledged. So instead come the GTIDs, early
 * in the text, because clients cut its end. */
void dump_fail_errant(struct dump *d, const struct gtid_set *gtids)
{
    constexpr int SHOWN = 200;
    LOCAL_BUF(set, 2 * SHOWN);
    struct gtid gtid;
    if (gtid_set_flavour(gtids) == FLAVOUR_MARIADB && gtid_set_pick(gtids, &gtid)) {
        dump_fail_gtid(d, ITERATOR_DIVERGED, &gtid);
        return;
    }
    gtid_lacking_print(gtids, d->have, SHOWN, &set);
    fail_with_text(d, PLACE_NONE, MSG_REPLICA_WOULD_DIFFER,
                   source_is_mysql_5(d) ? texts[DUMP_ERROR_MORE_GTIDS].mysql_5
                                        : texts[DUMP_ERROR_MORE_GTIDS].mysql,
                   buf_cstr(&set));
}

void dump_fail_gtid_event(struct dump *d, const struct iterator_event *event, const char *setting)
{
    fail_with_text(d, PLACE_ALL,
                   "Cannot replicate %stransaction when %s, at file %s%s, position %llu.",
                   event->type == EVENT_ANONYMOUS_GTID ? "anonymous " : "GTID-", setting, folder(d),
                   event->file, (unsigned long long)event->start);
}

void dump_fail_gtid_mode(struct dump *d, const char *mode)
{
    fail_with_text(d, PLACE_NONE, MSG_GTID_MODE_IS_NOT_ON, mode);
}

void dump_fail_twin(struct dump *d, bool has_same_id)
{
    if (has_same_id) {
        fail_with_text(d, PLACE_NONE, MSG_SAME_SERVER_ID, (unsigned long)d->server_id);
    } else {
        fail_with_text(d, PLACE_NONE, MSG_SAME_SERVER_UUID, d->uuid);
    }
}

void dump_fail_namesake(struct dump *d, uint64_t era)
{
    fail_with_text(d, PLACE_NONE, MSG_TWO_FILES_WITH_ONE_NAME, (unsigned long long)era, d->file);
}

void dump_fail_era(struct dump *d, uint64_t next, const char *file)
{
    fail_with_text(
        d, PLACE_NONE,
        "The binlog files of this source end here, because the cluster follows another source now. Continue with its first file, '%llu.%s'",
        (unsigned long long)next, file);
}

void dump_fail_unconfirmed(struct dump *d)
{
    put_dump_error(d, ERROR_no_majority, PLACE_NONE, d->unconfirmed);
    session_send_and_end(d->session);
}

void dump_fail_limit(struct dump *d)
{
    fail_with_text(
        d, PLACE_NONE,
        "The recovery target has been reached: this account gets nothing after the transaction at %llu/%s:%llu",
        (unsigned long long)d->limit.era, d->limit.file, (unsigned long long)d->limit.offset);
}

void dump_fail_unmarked(struct dump *d)
{
    fail_with_text(d, PLACE_NONE, MSG_ACCOUNT_IS_LIMITED, (unsigned long)d->server_id);
}

void dump_fail_filter(struct dump *d, uint64_t at, const struct errmsg *why)
{
    fail_with_text(
        d, PLACE_NONE,
        "Cannot filter the transaction at %llu/%s:%llu for this account: %s. To continue, copy the tables again and start after that transaction",
        (unsigned long long)d->at_era, d->at_file, (unsigned long long)at, why->text);
}

void dump_finish(struct dump *d)
{
    put_eof(d->session->wire, STATUS_AUTOCOMMIT, 0);
    session_send_and_end(d->session);
}

void dump_drop(struct dump *d, int code, const struct errmsg *em)
{
    env_log(d->session->env, code == ITERATOR_CORRUPT ? ENV_ERROR : ENV_WARN,
            "dump closed id=%lu peer=%s code=%s why=\"%s\"",
            (unsigned long)d->session->sql.connection_id, d->session->peer, err_name(code),
            em->text);
    d->is_dropped = true;
    snprintf(d->obstacle, sizeof d->obstacle, "%.*s", OBSTACLE_SIZE - 1, em->text);
    /* no error packet can be sent in the middle of an event */
    if (code == ITERATOR_CORRUPT && !d->left) {
        put_err(d->session->wire, ER_UNKNOWN, nullptr, MSG_FILE_IS_DAMAGED, em->text);
    } else if (code == ITERATOR_UNAVAILABLE && !d->left) {
        put_err(d->session->wire, ER_UNKNOWN, nullptr, "%.480s", em->text);
    }
    session_send_and_end(d->session);
}
