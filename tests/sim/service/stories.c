/* stories.c: fixed sequences of faults, for orders of events that random faults rarely produce. The
 * seed still decides the details and the timing. */
#include "tests/sim/service/service.h"

#define AT_STEP(name) .in_change = true, .step = SOURCE_CHANGE_##name

/* clang-format off */
const struct story STORIES[] = {
    /* ---- the five causes ---- */
    {"dead_source", {{.kind = FAULT_SOURCE_DIES}}, .pause_max_s = 1},
    {"silent_source", {{.kind = FAULT_SOURCE_SILENT}}, .pause_max_s = 5},
    {"silent_source_and_leader", {{.kind = FAULT_SOURCE_SILENT}, {.kind = FAULT_NODE_SILENT}}, .pause_max_s = 6},
    {"hung_disk", .faults = {{.kind = FAULT_SOURCE_DISK}}},
    {"slow_disk", .faults = {{.kind = FAULT_SOURCE_SLOW_DISK}}},
    {"full_disk", .faults = {{.kind = FAULT_SOURCE_FULL}}},
    {"failing_disk", .faults = {{.kind = FAULT_SOURCE_DISK_FAILS}}},
    {"large_packets_lost", .faults = {{FAULT_SOURCE_NARROW, .nodes = NODES_ALL}}},
    {"large_packets_return_at_last_moment", .faults = {{FAULT_SOURCE_NARROW, .nodes = NODES_ALL, .duration = SECONDS(20.3)}}},
    {"hung_commit_and_refused_login", .faults = {{.kind = FAULT_SOURCE_COMMIT_HANGS}, {FAULT_SOURCE_DENIES, .delay = SECONDS(8)}}},
    {"refused_login", .faults = {{.kind = FAULT_SOURCE_DENIES}}},
    {"lost_guard", .faults = {{.kind = FAULT_SOURCE_NO_GUARD}}},
    {"hung_commit", .faults = {{.kind = FAULT_SOURCE_COMMIT_HANGS}}},
    {"mute_source", .faults = {{.kind = FAULT_SOURCE_MUTE}}},
    /* The candidates are away at first, so the source restarts before it can be replaced. */
    {"source_stays_closed", {{FAULT_CANDIDATE_SILENT, .server_id = 2, .duration = SECONDS(15)},
                             {FAULT_CANDIDATE_SILENT, .server_id = 3, .duration = SECONDS(15)},
                             {FAULT_SOURCE_STAYS_CLOSED, .delay = SECONDS(1)}},
     .setting = "SET GLOBAL holdfast_recovery_wait = 10"},

    /* ---- no cause ---- */
    {"router", {{.kind = FAULT_ROUTER}}, .keeps_source = true},
    {"overload", {{.kind = FAULT_OVERLOAD}}, .keeps_source = true},
    {"read_lock", {{.kind = FAULT_READ_LOCK}, {FAULT_NODE_DIES, .delay = SECONDS(2), .duration = SECONDS(1)}}, .keeps_source = true},
    {"large_commit", {{.kind = FAULT_LARGE_COMMIT}}, .keeps_source = true},
    {"large_transfer", {{.kind = FAULT_LARGE_TRANSFER}}, .keeps_source = true},
    {"no_guards", {{FAULT_NO_GUARDS, .duration = SECONDS(35)}}, .keeps_source = true},
    {"large_packets_lost_to_leader", {{FAULT_SOURCE_NARROW, .nodes = NODES_WEAK}}, .keeps_source = true},
    {"leader_loses_mute_source", {{FAULT_SOURCE_MUTE, .duration = SECONDS(15)},
                                  {FAULT_SOURCE_CUT, .nodes = NODES_WEAK, .delay = SECONDS(7)}}, .keeps_source = true},
    {"only_leader_reaches_source", {{FAULT_SOURCE_CUT, .nodes = NODES_STRONG},
                                    {FAULT_SOURCE_DISK, .delay = SECONDS(10), .duration = SECONDS(9)}}, .keeps_source = true},
    {"source_returns_before_candidates", {{FAULT_CANDIDATE_BUSY, .server_id = 2, .duration = SECONDS(20)},
                                          {FAULT_CANDIDATE_BUSY, .server_id = 3, .duration = SECONDS(20)},
                                          {FAULT_SOURCE_SILENT, .delay = SECONDS(1), .duration = SECONDS(7)}}, .keeps_source = true},
    {"source_returns_at_last_moment", {{FAULT_CANDIDATE_BUSY, .server_id = 2, .duration = SECONDS(11)},
                                       {FAULT_CANDIDATE_BUSY, .server_id = 3, .duration = SECONDS(11)},
                                       {FAULT_SOURCE_SILENT, .delay = SECONDS(1), .duration = SECONDS(9.98)}}, .keeps_source = true},

    /* ---- a cause, but a failover would not help ---- */
    {"all_disks_slow", {{FAULT_CANDIDATE_SLOW_DISK, .server_id = 2}, {FAULT_CANDIDATE_SLOW_DISK, .server_id = 3},
                        {.kind = FAULT_SOURCE_SLOW_DISK}}, .keeps_source = true},
    {"next_disk_slow", {{.kind = FAULT_SOURCE_SLOW_DISK}, {FAULT_CANDIDATE_SLOW_DISK, AT_STEP(WRITABLE)}}, .replaces_once = true},
    {"next_disk_hangs", {{.kind = FAULT_SOURCE_DISK}, {FAULT_CANDIDATE_DISK, AT_STEP(FINAL)}}, .replaces_once = true},

    /* ---- nodes ---- */
    {"hung_disks_of_source_and_leader", .faults = {{.kind = FAULT_SOURCE_DISK}, {.kind = FAULT_NODE_DISK}}},
    {"evidence_survives_leader", .faults = {{.kind = FAULT_SOURCE_DISK}, {FAULT_NODE_DIES, .delay = SECONDS(14), .gives_no_time = true}}},
    {"leader_is_cut_from_mute_source", .faults = {{.kind = FAULT_SOURCE_MUTE}, {FAULT_SOURCE_CUT, .nodes = NODES_WEAK}}},
    {"blind_leader", .faults = {{.kind = FAULT_NODE_BLIND}, {FAULT_SOURCE_DIES, .delay = SECONDS(0.1)}}},
    {"only_hung_node_reaches_source", .faults = {{FAULT_NODE_DISK, .spares_leader = true}, {FAULT_SOURCE_CUT, .nodes = NODES_STRONG}}},
    {"node_goes_silent_in_failover", .faults = {{.kind = FAULT_CANDIDATE_DIES}, {FAULT_SOURCE_DIES, .delay = SECONDS(1)}, {FAULT_NODE_SILENT, AT_STEP(BEGUN)}}},
    {"flood", .faults = {{.kind = FAULT_FLOOD}, {FAULT_SOURCE_DIES, .delay = SECONDS(5)}}},
    {"silent_names_and_router", .faults = {{.kind = FAULT_NAMES_SILENT}, {FAULT_ROUTER, .delay = SECONDS(2), .duration = SECONDS(9)},
                                           {FAULT_SOURCE_SILENT, .delay = SECONDS(4)}}},
    {"silent_names", .faults = {{.kind = FAULT_NAMES_SILENT}, {FAULT_SOURCE_SILENT, .delay = SECONDS(3)}}},

    /* ---- candidates ---- */
    {"chosen_hangs_before_final", .faults = {{.kind = FAULT_SOURCE_DIES}, {FAULT_CANDIDATE_DISK, AT_STEP(BEGUN)}}},
    {"chosen_hangs_after_final", .faults = {{.kind = FAULT_SOURCE_DIES}, {FAULT_CANDIDATE_DISK, AT_STEP(FINAL)}}},
    {"new_source_dies", .faults = {{.kind = FAULT_SOURCE_DIES}, {FAULT_CANDIDATE_DIES, AT_STEP(WRITABLE)}}},
    {"slow_candidate", {{.kind = FAULT_CANDIDATE_SLOW}, {FAULT_SOURCE_DIES, .delay = SECONDS(1)}}, .pause_max_s = 12},
    {"candidate_returns", .faults = {{FAULT_CANDIDATE_BUSY, .server_id = 2},
                                     {FAULT_CANDIDATE_DIES, .server_id = 3, .duration = SECONDS(3)},
                                     {FAULT_SOURCE_DIES, .delay = SECONDS(1)}}},
    {"candidate_restarts_in_catch_up", .faults = {{FAULT_CANDIDATE_BUSY, .server_id = 2},
                                                  {FAULT_CANDIDATE_BUSY, .server_id = 3, .duration = SECONDS(5)},
                                                  {FAULT_SOURCE_DIES, .delay = SECONDS(1)},
                                                  {FAULT_CANDIDATE_RESTARTS, .server_id = 3, .delay = SECONDS(3)}}},
    {"candidate_is_repaired_in_stall", .faults = {{FAULT_CANDIDATE_UNFIT, .server_id = 2, .duration = SECONDS(70)},
                                                  {FAULT_CANDIDATE_UNFIT, .server_id = 3, .duration = SECONDS(25)},
                                                  {FAULT_SOURCE_DISK, .delay = SECONDS(12)}}},
    {"long_transaction", {{FAULT_CANDIDATE_BUSY, .server_id = 2, .duration = SECONDS(70)},
                          {FAULT_CANDIDATE_BUSY, .server_id = 3, .duration = SECONDS(70)},
                          {FAULT_SOURCE_DIES, .delay = SECONDS(1)}}, .pause_max_s = 3, .keeps_job = true},

    /* ---- jobs ---- */
    {"job_freezes_at_once", .faults = {{.kind = FAULT_SOURCE_DIES}, {FAULT_JOB_FREEZES, .packet = 20}}},
    {"job_freezes_in_change", .faults = {{.kind = FAULT_SOURCE_DIES}, {FAULT_JOB_FREEZES, AT_STEP(CLOSED)}}},
    {"job_freezes_after_final", .faults = {{.kind = FAULT_SOURCE_DIES}, {FAULT_JOB_FREEZES, AT_STEP(FINAL)}}},
    {"switchover_freezes", .faults = {{.kind = FAULT_SWITCHOVER}, {.kind = FAULT_JOB_FREEZES}}},
    {"source_dies_in_switchover", .faults = {{.kind = FAULT_SWITCHOVER}, {FAULT_SOURCE_DIES, AT_STEP(BEGUN)}}},
    {"heir_dies_in_switchover", .faults = {{.kind = FAULT_SWITCHOVER}, {FAULT_CANDIDATE_DIES, AT_STEP(FOLLOWING)}}},
    {"queries_killed_before_proof", .faults = {{.kind = FAULT_SWITCHOVER}, {FAULT_QUERIES_KILLED, AT_STEP(FINAL), .duration = SECONDS(3)}}},
    {"late_check", {{FAULT_CANDIDATE_SUSPECT, .duration = SECONDS(8)},
                    {FAULT_CHECK_FREEZES, .delay = SECONDS(1), .duration = SECONDS(8)}}, .keeps_source = true},
    {.name = nullptr}};
/* clang-format on */
