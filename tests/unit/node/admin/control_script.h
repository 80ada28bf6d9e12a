/* control_script.h: sends a script of SQL statements to a node, and compares the answers. The node
 * is a real cluster of one, with its link to the source and its serving part, on the simulator's
 * disk.
 *
 * The caller owns the script, which must stay until it has run. One thread. */
#ifndef TESTS_UNIT_CONTROL_SCRIPT_H
#define TESTS_UNIT_CONTROL_SCRIPT_H

#include "protocol/binlog/event.h"
#include "tests/sim/env_sim.h"

#define CONTROL_UUID "85a05a83-e51f-11f1-a45c-02fc00000001"
constexpr int CONTROL_STATEMENTS_MAX = 400;

#define STEPS(array) .steps = (array), .n = sizeof(array) / sizeof *(array)

/* One run of the node. The statements are sent one after the other, or all at once. Then the node
 * is stopped. */
struct control_script {
    /* Each step has a statement and the expected beginning of its answer. "*text": the answer
     * contains the text. "!text": it does not begin with the text. */
    const char *const (*steps)[2];
    size_t n;
    enum flavour flavour;
    uint32_t roles;
    uint8_t secret; /* the secret that the members share; 0: none */
    bool with_file;
    /* sends all statements at once, then stops the node without waiting for the answers */
    bool flood;
    bool patient; /* with flood: stops the node only after all answers */
    bool busy;    /* entries are applied all the time, two in each millisecond */
    bool early;   /* begins before the node leads */
    unsigned answered, shutdowns;
    bool gone;
};

/* Fails the test if an answer is wrong or missing. */
void control_script_run(struct sim_host *host, struct control_script *script);
void control_script_run_alone(struct control_script *script); /* on a new disk */

#endif
