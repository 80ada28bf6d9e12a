/* push.c: `holdfast archive push`, which each member runs while there is an archive.
 *
 * Happy path: the program reads one note from the archive, which proves that it has the right
 * location and key. Then it reports to the leader every second. The member that the leader chooses
 * lists the pieces once, and from then on uploads (push_files.c, push_pieces.c) and expires
 * (push_expire.c). The others send nothing to the archive.
 *
 * Failure modes: the program may be killed at any moment. The cluster records progress only after
 * the objects are there, and writing an object again does no harm. After any error the program
 * forgets what it knew, reports the error, and pauses. The leader then chooses another member. It
 * does the same if the reports stop, which they do when a transfer stalls. */
#include "tools/backup/archive/push_impl.h"

#include "protocol/admin/status_variables.h"
#include "protocol/base/mem.h"
#include "tools/common/client/clock.h"
#include "tools/common/client/parent.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

/* all in seconds */
/* without progress of a transfer, after which another member takes over */
constexpr int STALLED_S = 8;
constexpr int REST_MAX_S = 30; /* the rest after a failure doubles up to this */

struct archive_access place_access(const struct place *place)
{
    return (struct archive_access){.url = place->url,
                                   .credentials_file = place->credentials_file,
                                   .ca_file = place->ca_file,
                                   .key_file = place->key_file,
                                   .key_links = place->key_links,
                                   .key_id = place->key_id};
}

int place_open(const struct place *place, struct archive **out, struct errmsg *em)
{
    struct archive_access access = place_access(place);
    return archive_open(&access, place->cluster, out, em);
}

static bool has_trial_to_do(const struct push *p)
{
    return p->orders.trial &&
           (p->orders.trial != p->trial.id || p->orders.trial_step != p->trial.step);
}

static bool is_still_wanted(const struct push *p)
{
    return p->orders.epoch == p->epoch && !has_trial_to_do(p) &&
           (p->orders.chosen || !p->has_listed);
}

bool push_goes_on(void *arg)
{
    struct push *p = arg;
    p->moved_at = clock_seconds();
    if (p->moved_at - p->reported_at >= 1 && !push_report(p) && p->archive) {
        remote_limit(archive_remote(p->archive), p->orders.rate);
    }
    return is_still_wanted(p);
}

/* A stalled transfer goes on until it gives up by itself, because its error says more. */
bool push_transfer_goes_on(void *arg)
{
    struct push *p = arg;
    uint64_t moved = remote_moved(archive_remote(p->archive));
    double moved_at = moved == p->moved ? p->moved_at : clock_seconds();
    bool is_stalled = clock_seconds() - moved_at > STALLED_S;
    if (is_stalled && p->state != UPLOADER_UNREACHABLE) {
        p->state = p->state == UPLOADER_CHECKING ? UPLOADER_UNREACHABLE : UPLOADER_FAILED;
        snprintf(p->error, sizeof p->error, "%.300s does not answer",
                 remote_url(archive_remote(p->archive)));
    }
    bool goes_on = push_goes_on(p) ||
                   (is_stalled && p->orders.epoch == p->epoch && !has_trial_to_do(p));
    p->moved = moved;
    p->moved_at = moved_at;
    return goes_on;
}

static void forget_work(struct push *p)
{
    files_forget(p);
    p->searched.era = p->repeated.era = 0;
    p->has_listed = false;
}

/* The next attempt reads the credentials again: they may have been replaced. */
static void leave_archive(struct push *p)
{
    forget_work(p);
    queue_close(p);
    archive_close(p->archive);
    p->archive = nullptr;
}

static void rest_after_failure(struct push *p, enum uploader_state state)
{
    if (strncmp(p->error, p->em.text, sizeof p->error - 1) != 0) {
        report_warn("%s", p->em.text);
    }
    leave_archive(p);
    snprintf(p->error, sizeof p->error, "%.399s", p->em.text);
    unsigned rest = p->failures < 5 ? 1u << p->failures : REST_MAX_S;
    p->failures++;
    p->state = state;
    p->resume_at = clock_seconds() + rest;
    (void)push_report(p);
}

int place_check(struct push *p)
{
    LOCAL_BUF(note, NOTE_MAX);
    const char *key_id = p->orders.place.key_id;
    int rv = archive_get_note(p->archive, PLACE_NOTE, &note, &p->em);
    if (!rv && key_id[0] && strcmp(key_id, archive_key_id(p->archive)) != 0) {
        return err_set(&p->em, E_DENIED, "wrong key: %s does not lead to the current key %s",
                       p->orders.place.key_file, key_id);
    }
    return rv != E_NOTFOUND
               ? rv
               : err_wrap(
                     &p->em, rv,
                     "this is not the location that holdfast archive set prepared, or its objects were deleted");
}

static void reach_archive(struct push *p)
{
    p->state = p->state == UPLOADER_UNREACHABLE ? p->state : UPLOADER_CHECKING;
    p->place = p->orders.place;
    int rv = place_open(&p->place, &p->archive, &p->em);
    if (!rv) {
        p->moved = 0;
        remote_on_tick(archive_remote(p->archive), push_transfer_goes_on, p);
        rv = place_check(p);
    }
    if (rv == E_CANCELED) {
        leave_archive(p);
    } else if (rv) {
        rest_after_failure(p, UPLOADER_UNREACHABLE);
    } else {
        p->state = UPLOADER_READY;
    }
}

[[nodiscard]] static int do_chosen_work(struct push *p, bool *more)
{
    int rv = 0;
    remote_limit(archive_remote(p->archive), p->orders.rate);
    if (!p->has_listed) {
        rv = pieces_list(p);
        p->may_be_ahead = true;
        if (!rv) {
            puts("this member is now the uploader");
            fflush(stdout);
        }
        rv = rv ? rv : pieces_sweep(p);
    }
    if (!rv && p->orders.has_work) {
        rv = files_upload(p, more);
    }
    if (rv && rv != E_CANCELED && rv != E_AGAIN && rv != E_CONTRADICTION && is_still_wanted(p)) {
        /* The storage may be full, and then only the expiry makes room. */
        struct errmsg why = p->em;
        if (!expire_files(p, more) && !push_report(p) && is_still_wanted(p)) {
            (void)expire_files(p, more); /* deletes the files that have just been given up */
        }
        return err_set(&p->em, rv, "%s", why.text);
    }
    if (!rv && !push_report(p) && is_still_wanted(p) && p->orders.untimed.era &&
        !archive_same_name(&p->orders.untimed, &p->searched)) {
        rv = files_find_beginning(p);
    }
    return rv || !is_still_wanted(p) ? rv : expire_files(p, more);
}

/* True: there is more to do at once. */
static bool take_turn(struct push *p)
{
    bool more = false;
    int rv = 0;
    p->moved_at = clock_seconds();
    if (p->epoch != p->orders.epoch) {
        leave_archive(p);
        p->epoch = p->orders.epoch;
        p->state = UPLOADER_CHECKING;
        p->error[0] = '\0';
        p->n_pieces = p->n_ages = p->deleted = p->failures = 0;
        p->resume_at = 0;
    }
    if (!p->orders.running || clock_seconds() < p->resume_at) {
        return false;
    }
    if (!p->archive) {
        reach_archive(p);
        return p->archive;
    }
    if (p->orders.chosen) {
        rv = do_chosen_work(p, &more);
    } else {
        /* This member may have written a piece after its successor had listed them. */
        forget_work(p);
        rv = archive_same_name(&p->swept_at, &p->orders.next) ? 0 : pieces_sweep(p);
    }
    if (rv && rv != E_CANCELED && rv != E_AGAIN) {
        rest_after_failure(p, rv == E_CONTRADICTION ? UPLOADER_DIFFERS : UPLOADER_FAILED);
    } else if (p->state != UPLOADER_READY) { /* a transfer has stalled */
        err_set(&p->em, E_TIMEOUT, "%s", p->error);
        rest_after_failure(p, UPLOADER_FAILED);
    } else if (rv) {
        forget_work(p);
    }
    return more && !rv;
}

[[nodiscard]] static int read_node_id(struct push *p)
{
    LOCAL_RESULT(rows);
    LOCAL_STR(sql) = mem_printf("SHOW STATUS LIKE '%s'", STATUS_NAMES[STATUS_node_id]);
    int outcome = node_query(p->node, sql, &rows);
    p->node_id = strtoull(rows_text(&rows, 0, VARIABLE_Value), nullptr, 10);
    return outcome || p->node_id
               ? outcome
               : report_error(ERROR_invalid_answer, "the node did not report its id");
}

int upload_push(struct node *node, const char *data_dir)
{
    static struct push push;
    struct push *p = &push;
    *p = (struct push){.node = node, .data_dir = data_dir, .state = UPLOADER_CHECKING};
    end_with_node(SIGKILL);
    int outcome = read_node_id(p);
    while (!outcome) {
        double began = clock_seconds();
        int rv = push_report(p);
        if (rv == E_VERSION || !node->conn) {
            outcome = report_error(ERROR_unreachable, "%s", p->em.text);
        } else if (!rv) {
            trial_follow(p);
            push_tend_backups(p);
        }
        if (!rv && take_turn(p)) {
            continue;
        }
        double left = (p->orders.trial ? 0.1 : 1) - (clock_seconds() - began);
        usleep(left > 0 ? (useconds_t)(left * 1e6) : 0);
    }
    return outcome;
}
