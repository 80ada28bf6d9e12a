/* verification.h: the stored results of comparing a replica with the source, and the rules for
 * updating them. All functions are pure. Times are in seconds since 1970.
 *
 * A pass records the differences that it finds. When it finishes without skipping anything, it
 * removes any recorded difference within its scope that has not been observed since the pass
 * started. Passes may overlap, so they are ordered by a logical clock. */
#ifndef HOLDFAST_PROTOCOL_POLICY_VERIFICATION_H
#define HOLDFAST_PROTOCOL_POLICY_VERIFICATION_H

#include "protocol/base/fields.h"
#include "protocol/policy/policy.h"
#include "protocol/policy/server_state.h"

constexpr int VERIFY_PLACE_SIZE = 1024;
constexpr int VERIFY_OBJECTS_MAX = 16;
constexpr int VERIFY_SLOWEST_DAYS = 30;
constexpr int VERIFY_COUNT_MAX = 1000; /* differing rows that are counted for one table */

/* These stand for the objects that do not fit into the list. */
#define OTHER_TABLES "further tables"
#define OTHER_DEFINITIONS "further definitions"

/* One pass of each kind may be under way. A partial pass covers only some tables. */
enum pass_kind { LEADER_FULL, LEADER_PARTIAL, OPERATOR_FULL, OPERATOR_PARTIAL, PASS_KINDS };

/* Version 0.4 stored which server it considered wrong, and an upgraded cluster may still have such
 * a record. This version stores only BLAME_UNKNOWN, and ignores other values except while it
 * applies a log entry, because the replicated state has to be the same as on a member of version
 * 0.5. */
enum blame : uint8_t { BLAME_SOURCE, BLAME_UNKNOWN, BLAME_REPLICA };

struct tally {
    uint16_t count; /* of mismatches */
    enum blame blame;
    bool needs_operator; /* the leader's account cannot see one of them */
    bool is_harmless;    /* all of them are, so they are waived automatically */
};

struct differing_object {
    char name[160]; /* contains no values of rows */
    bool is_table;  /* its rows differ; false: a definition */
    bool is_waived; /* until the count rises */
    bool by_rejoin; /* only a rejoin has seen it, so the next one may clear it without a scan */
    struct tally known;
    struct tally found[PASS_KINDS]; /* by each pass under way, before its place */
    uint64_t seen;                  /* the clock when a pass last found a mismatch */
};

struct differing_objects {
    struct differing_object all[VERIFY_OBJECTS_MAX];
    uint8_t n;
};

struct stored_pass {
    uint64_t number; /* the clock when it began; 0: it is not under way */
    uint64_t owner;  /* a random id of the process that last ran it; 0: it was invalidated */
    uint32_t scope;  /* a checksum of its list of tables */
    uint64_t began_at, server_started_at;
    bool is_conclusive; /* it is full, and the replica was not seen to skip changes meanwhile */
    bool is_capped;     /* by a low --max-rows, so its counts may be too low */
    uint8_t percent;
    char place[VERIFY_PLACE_SIZE]; /* contains a key of a row: only for administrators */
    char gap[200];                 /* the first thing that it could not compare; "": none */
};

struct verification {
    uint32_t server_id;
    uint64_t clock; /* rises with each change */
    uint64_t
        covered_at; /* the start of the last conclusive pass that had no gap; 0: none is valid */
    uint64_t finished_at; /* the end of the last full pass; 0: one is due */
    uint64_t recheck_at;  /* when the differences are compared again; 0: at once, also if waived */
    char gap[200];        /* of the last full pass */
    bool was_equal;       /* keeps its place in the record; nothing reads it */
    uint64_t equal_at;    /* the start of the last conclusive pass that found nothing against it */
    struct stored_pass passes[PASS_KINDS];
    struct differing_objects objects;
};

constexpr int VERIFICATION_FIELDS = 9 + 10 * PASS_KINDS + (9 + 4 * PASS_KINDS) * VERIFY_OBJECTS_MAX;
extern const struct field verification_fields[VERIFICATION_FIELDS];
/* The form in which nodes and commands exchange the record. It never blames a server. False: the
 * text is invalid. */
void verification_put_hex(const struct verification *v, struct buf *out);
[[nodiscard]] bool verification_read_hex(const char *text, struct verification *v);

enum server_match verification_match(const struct verification *v);
/* Does the server differ at most by such things as an account that only it has? */
bool verification_is_harmless(const struct verification *v);
bool verification_has_extra_accounts(
    const struct verification *v); /* is one difference of that kind? */
enum server_match differing_match(const struct differing_object *o);
/* May a copy of the server from that time have a difference that nobody has waived? */
bool verification_casts_doubt(const struct verification *v, uint64_t copied_at);
/* When did the last pass begin that found the replica fit? 0: never, or it differs now. */
uint64_t verification_time(const struct verification *v);
/* The leader's full pass if one is under way, and otherwise the operator's. */
const struct stored_pass *verification_full_pass(const struct verification *v);
/* The seconds that the last full pass took. Before the first one has ended, an estimate from the
 * pass under way. -1: unknown. */
int64_t verification_duration(const struct verification *v, uint64_t now);
/* Will the leader's pass take more than VERIFY_SLOWEST_DAYS at its pace so far? */
bool verification_is_too_slow(const struct verification *v, uint64_t now);
/* Is there a conclusive pass, finished or not, that a new doubt would have to invalidate? */
bool verification_has_conclusive_pass(const struct verification *v);
/* Appends the names of a few objects with this result; SERVER_MATCHES: with any. */
void verification_put_objects(const struct verification *v, enum server_match match,
                              struct buf *out);

/* ---- passes; the caller advances the clock first ---- */

/* Adds mismatches to `known` in a list that a pass collects. */
void differing_add(struct differing_objects *list, const char *name, bool is_table,
                   struct tally more);
void verification_begin(struct verification *v, enum pass_kind kind,
                        const struct stored_pass *pass);
/* `will_repeat`: they are beyond the place, so a pass that continues finds them again. */
void verification_note(struct verification *v, enum pass_kind kind,
                       const struct differing_objects *found, bool will_repeat);
/* `in_scope` has a bit for each element of v->objects that the pass has compared. */
void verification_finish(struct verification *v, enum pass_kind kind, uint32_t in_scope,
                         uint64_t now);

/* ---- for the code that applies log entries ---- */

/* Does the replica have a difference that is neither waived nor stored with BLAME_SOURCE? */
bool verification_is_against_replica(const struct verification *v);
/* The replica's data is in doubt: no earlier pass counts. Its differences stay. */
void verification_invalidate(struct verification *v);
/* Restates the results of `v` for a new source. `promoted` has that server's results. */
void verification_rebase_replica(struct verification *v, const struct verification *promoted);
/* The same for the old source. Call it for each replica before that one is rebased. */
void verification_rebase_old_source(struct verification *old, const struct verification *replica,
                                    bool is_promoted);

/* ---- what does the leader verify next? ---- */

/* The most urgent is last. */
enum verify_need { VERIFY_NOTHING, VERIFY_AGAIN, VERIFY_FIRST, VERIFY_DIFFERENCES, VERIFY_SUSPECT };

struct verify_facts {
    struct server_status status;
    bool is_candidate;
    uint64_t now, interval;
};

enum verify_need decide_verification(const struct verification *v,
                                     const struct verify_facts *facts);
/* Does the leader verify the replicas in the background? */
bool verification_is_automatic(enum mode mode, uint64_t rate);

#endif
