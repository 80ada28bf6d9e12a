/* volumes.h: the guard tests the volumes of its server's binlog, redo log and data directory.
 *
 * Whatever touches one of them can hang, and even SIGKILL does not end a process that waits for a
 * frozen file system. So each volume has a tester in a process of its own, and so has the binlog's
 * size. The supervisor judges their results, and the feeder only reads the verdict. */
#ifndef HOLDFAST_TOOLS_HA_GATE_VOLUMES_H
#define HOLDFAST_TOOLS_HA_GATE_VOLUMES_H

#include "protocol/policy/volume.h"
#include "tools/server/host/local_server.h"

constexpr int VOLUME_TESTERS = VOLUME_USES + 1; /* the last one watches the binlog */
constexpr int IO_SAMPLES = 8;                   /* one is taken each second */

/* Only its tester writes this. Times are in milliseconds of the monotonic clock. */
struct volume_test {
    _Atomic uint64_t began_at; /* 0: no test is running */
    _Atomic uint64_t took_ms, device, free, size;
    _Atomic enum volume_health outcome;
    _Atomic bool is_shared; /* an earlier use has the same volume, and tests it */
};

/* The processes of the guard share this memory. */
struct volume_memory {
    struct volume_test tests[VOLUME_USES];
    _Atomic uint64_t binlog_grew_at, binlog_seen_at;
    _Atomic uint64_t binlog_growth; /* bytes, since the supervisor last took them */
    _Atomic uint64_t judged_at;
    _Atomic struct volume_verdict {
        uint32_t full_in_s;
        uint8_t health, volume, filling, unused;
    } verdict;
};

/* The supervisor's own memory of a volume. It begins zeroed, and outlasts a server's restart. */
struct volume_history {
    uint64_t device, sampled_at;
    uint64_t unsynced; /* bytes of the binlog that may not have reached the volume */
    struct io_sample {
        uint64_t at;                       /* 0: there is no sample */
        uint64_t bytes, requests, written; /* the last are bytes, too */
    } io[IO_SAMPLES];                      /* the newest is first */
    struct space_history space;
};

/* Runs as the server's user, in a new process, until that is killed. */
[[noreturn]] void volumes_run_tester(struct volume_memory *m, const struct local_server *s,
                                     size_t tester);
/* Call it when a tester has ended. Its unfinished test would otherwise seem to hang. */
void volumes_forget_tester(struct volume_memory *m, size_t tester);
/* Renews the verdict. It reads only /sys and /proc. */
void volumes_judge(struct volume_memory *m, struct volume_history histories[VOLUME_USES],
                   pid_t server);
/* Adds the verdict to a report, without any I/O. */
void volumes_report(const struct volume_memory *m, struct guard_report *report);

#endif
