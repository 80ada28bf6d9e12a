/* scan.h: lets the passes over several replicas share their reads on the source.
 *
 * Each pass is a member of the scan, and runs in a task with sessions of its own. The first member
 * that needs a statement runs it on the source, and the others take its answer. So the source works
 * once for all of them, and a member that is slow or has failed holds up nobody: it finds the
 * answers later, or falls behind.
 *
 * The source runs one such statement at a time, within the rate. If the members are at different
 * places, the scan follows the largest group of the most urgent ones. Members that are ahead of
 * that group wait for it. Those that are behind get the first quarter of each turn to catch up;
 * otherwise the group meets them in its next round.
 *
 * Nothing here blocks or does I/O. Times are from clock_seconds. The caller of scan_new owns the
 * scan, and the scan owns its members. */
#ifndef HOLDFAST_TOOLS_ROWS_VERIFY_SCAN_H
#define HOLDFAST_TOOLS_ROWS_VERIFY_SCAN_H

#include "protocol/policy/verification.h"
#include "protocol/wire/result.h"

struct scan;
struct scan_member;

struct scan_options {
    size_t members;
    unsigned rate;      /* 1 to 100: the percentage of the time in which the source works for us */
    double free_work_s; /* the source does this much work before the rate applies */
    double turn_s;      /* the scan ends after about this time; 0: when all passes have ended */
};

struct scan *scan_new(const struct scan_options *options, double now);
void scan_free(struct scan *s);
struct scan_member *scan_member(struct scan *s, size_t i);

/* ---- members ---- */

struct scan_start {
    const char *place; /* see struct pass */
    enum verify_need need;
    bool is_candidate;
};

/* Call it for each pass, after its beginning has been recorded. */
void scan_join(struct scan_member *m, const struct scan_start *start, double now);
void scan_leave(struct scan_member *m);
/* False while other members may still join. They could not use answers from before their pass. */
bool scan_has_begun(struct scan_member *m, double now);
bool scan_is_first(const struct scan_member *m); /* of those that have not left */

/* ---- steps: the work between two places ---- */

/* The member's place is up to date, so that its next read may be put off, or left to the next turn.
 */
void scan_begin_step(struct scan_member *m, double now);
void scan_end_step(struct scan_member *m, double now); /* its place has advanced */
/* Does the member have to stop, because the turn is over? `needs_source`: it has found no answer to
 * its next statement. */
bool scan_is_over(struct scan_member *m, bool needs_source, double now);

/* ---- the source ---- */

/* Gives the member the source for a long read. False: it has to ask again after *pause_s. */
bool scan_take_source(struct scan_member *m, double now, double *pause_s);
void scan_release_source(struct scan_member *m); /* also if the member does not have it */
void scan_add_work(struct scan_member *m, double seconds, double now);
double scan_rest_left(const struct scan_member *m, double now); /* seconds; may be negative */
double scan_work(const struct scan_member *m);                  /* seconds, of all members */
unsigned scan_rate(const struct scan_member *m);
/* True for one member in each second, which then has to check that this is still the source. */
bool scan_check_is_due(struct scan_member *m, uint32_t source_id, double now);
void scan_doubt_source(struct scan_member *m); /* the next member checks it, too */

/* ---- answers ---- */

/* A member gets each answer only once. So it sees the present state if it repeats a statement. */
struct scan_question {
    uint32_t source_id;
    const char *key; /* usually the statement */
};

enum scan_answer { SHARED_MISSING, SHARED_COMING, SHARED_READY };

enum scan_answer scan_find_answer(const struct scan_member *m, struct scan_question q);
/* Needs SHARED_READY. Returns the seconds that the source has worked for it. */
double scan_take_answer(struct scan_member *m, struct scan_question q, struct result *answer);
/* The member that has the source says what it is reading. The promise ends when it releases the
 * source, so it has to give the answer before that. */
void scan_promise_answer(struct scan_member *m, struct scan_question q, double now);
void scan_give_answer(struct scan_member *m, const struct result *answer, double seconds);

/* ---- ranges ---- */

/* How far the ranges of a table have been compared. */
struct walk {
    char *after; /* a key; NULL: the beginning */
    uint32_t key_hash;
    uint64_t rows;
    uint64_t size; /* rows in the next range; 0: not measured yet */
    bool is_done;
};

/* Lets the other members see the walk, until the next call. NULL: the member is in no table. */
void scan_show_walk(struct scan_member *m, const char *table, const struct walk *walk);
/* Returns the walk of the nearest member that seems to be ahead in the same table, or NULL. Ranges
 * are shared only from a common key on. The pointer is valid until the caller waits. */
const struct walk *scan_walk_ahead(const struct scan_member *m, struct walk *own);

#endif
