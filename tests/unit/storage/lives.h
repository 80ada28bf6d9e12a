/* lives.h: tests that a store loses nothing if its process or its disk fails at any call.
 *
 * A test has a *story*: steps that give the store the jobs that raft applies. A *life* is one
 * process that runs the story. One life after the other is interrupted, and the next one starts
 * with the files that are there. In the end, the files must be the same as without any
 * interruption.
 *
 * lives_crash runs the story on the simulator's disk (tests/sim/disk.h). At each call, the
 * process may be killed or the machine may lose power. lives_fail runs it on real files
 * (tests/unit/storage/env_test.h), and each call may return an error. The store uses small sizes
 * (lives_options). All functions are called on one thread. The caller keeps and frees what it
 * passes in. */
#ifndef TESTS_UNIT_LIVES_H
#define TESTS_UNIT_LIVES_H

#include "storage/store.h"
#include "tests/unit/storage/binlogs.h"

#include <stdint.h>

extern const struct store_options lives_options;

/* How far the story has come in this life. All fields after `dir` are 0 at its beginning. */
struct telling {
    struct env *loop;
    struct store *store;
    const char *dir;
    uint64_t index; /* raft index of the last job */
    unsigned part;  /* the story may use this and the following fields as it likes */
    uint64_t at, round;
};

struct story {
    const char *name;
    /* Opens the store. NULL: store_open is called with lives_options. */
    int (*open)(struct env *loop, const char *dir, struct store **store, struct errmsg *em);
    /* Gives the store the next few jobs. Returns 1 if there are more, 0 if these were the last
     * ones, or an error. After the last ones, lives_crash asks for a checkpoint. */
    int (*step)(struct telling *t, struct errmsg *em);
    /* Checks the files after the last life, when no store is open. Prints what is wrong. */
    bool (*right)(struct env *env, const char *dir);
};

/* A step that many stories use. It creates the file `b`, or writes its next piece of `least` to
 * least + 899 bytes. Sometimes it also asks for a checkpoint, or cuts the unfinished transaction
 * and writes it again later. Returns false when the file is complete. t->at and t->round must be
 * 0 at the beginning of a file. */
bool lives_put(struct telling *t, const struct binlog *b, uint64_t era, uint64_t least);

struct lives_tally {
    uint64_t calls; /* calls up to this number were interrupted */
    unsigned crashed;
    /* After a failed call: the store did not open; the process ended itself; the process
     * continued without the result of the call. */
    unsigned refused, ended, passed;
};

/* Interrupts a life at each call, once by killing the process and once by a power failure. In
 * some runs the next life is interrupted too: at another call, or as soon as it has read its
 * checkpoint, which must not be older than the last one. There is also a power failure when the
 * story has ended. Returns false if something was wrong, and prints it. */
bool lives_crash(const struct story *story, struct lives_tally *tally);

/* Lets call `first` fail, and then each `every`-th call after it, always with new files. One
 * call of the next life fails too. If a life ends because of that, its message must name the
 * path and the reason. */
bool lives_fail(const struct story *story, int errnum, bool for_good, uint64_t first,
                uint64_t every, struct lives_tally *tally);

#endif
