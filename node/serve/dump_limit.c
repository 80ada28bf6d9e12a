/* dump_limit.c: the dumps of an account that was created with UNTIL, as `holdfast restore` does.
 * They end after one transaction of the log. A server forgets its own UNTIL when it restarts, and
 * continues replicating; this limit is in the replicated state, so every node enforces it.
 *
 * Happy path: each event is compared with the limit before it is sent. The first one after that
 * transaction is replaced by error 1236. The server still applies what it has received.
 *
 * The client is not a replica, so the loop is not notified of it: it is not listed or judged, keeps
 * no file from being purged, and does not replace the dump of a replica whose copy it is.
 *
 * Failure mode: the file of the limit is not in this node's list, because it was purged or has not
 * arrived yet. Then nothing is sent. */
#include "node/serve/dump_impl.h"

#include "storage/filelist.h"

#include <string.h>

void dump_limit_set(struct dump *d)
{
    const struct sql_session *s = &d->session->sql;
    const struct user_account *account = view_account(d->session->worker->view, s->user,
                                                      s->account_host);
    if (account && !s->by_socket) {
        d->limit = account->limit;
    }
}

bool dump_limit_withholds(struct dump *d, const struct iterator_event *ev)
{
    const struct account_limit *limit = &d->limit;
    const struct filelist *files = d->session->worker->sub.fileset->files;
    struct errmsg em;
    size_t at, last;
    bool is_beyond = false;
    if (ev->era == limit->era && !strcmp(ev->file, limit->file)) {
        is_beyond = ev->start > limit->offset && !d->inside;
    } else if (ev->new_file) {
        if (!filelist_find(files, limit->era, limit->file, &last) ||
            !filelist_find(files, ev->era, ev->file, &at)) {
            dump_drop(d,
                      err_set(&em, E_NOTFOUND, "the account ends in %s, which this node is missing",
                              limit->file),
                      &em);
            return true;
        }
        is_beyond = at > last;
    }
    if (is_beyond) {
        dump_fail_limit(d);
    }
    /* An incident has no GTID, so it would stop a server whose backup is from after it. The restore
     * has checked that none lies between the backup and the point. */
    d->has_sent_gtid = d->has_sent_gtid || event_is_gtid(ev->type);
    return is_beyond ||
           (ev->type == EVENT_INCIDENT && !d->has_sent_gtid && d->mode == DUMP_BY_GTIDS);
}
