/* cli_program.h: runs the program holdfast as users run it, and checks what it prints and how it
 * ends. The program is taken from the build directory (HOLDFAST_BUILDDIR, else "."). */
#ifndef TESTS_UNIT_CLI_PROGRAM_H
#define TESTS_UNIT_CLI_PROGRAM_H

#include "protocol/base/buf.h"
#include "tests/unit/tools/fake_node.h"

struct ran {
    int status; /* exit status; negative: the signal that ended the program */
    struct buf out, err;
};

/* Runs holdfast with these arguments; the last one is NULL. `input` and the output must be small
 * enough for a pipe. The caller frees the result with cli_ran_free. */
struct ran cli_run(const char *input, ...);
void cli_ran_free(struct ran *ran);

const char *cli_program(void); /* returns its path */
int cli_spawn(char *const *argv, int in, int out, int err);
void cli_slurp(int fd, struct buf *b); /* reads everything, then closes fd */
/* Is this text in the output? "": is the output empty? If not, prints both. */
bool cli_has(struct buf *b, const char *text);
/* checks which statements the node got */
void cli_expect_log(const struct fake_node *node, const char *want);

/* Checks the exit status and a part of each output; "" means that there must be none. Frees `ran_`.
 */
#define EXPECT(ran_, status_, out_, err_) \
    do { \
        UNIT_INT((ran_).status, (status_)); \
        UNIT_TRUE(cli_has(&(ran_).out, (out_))); \
        UNIT_TRUE(cli_has(&(ran_).err, (err_))); \
        cli_ran_free(&(ran_)); \
    } while (0)

#define START(node, ...) \
    static const struct fake_answer answers_[] = {__VA_ARGS__}; \
    struct fake_node node; \
    fake_node_start(&node, answers_, sizeof answers_ / sizeof answers_[0], false, nullptr)

#define STATUS_ROWS \
    "Variable_name\tValue\nHoldfast_protected\tno\nHoldfast_protected_reason\tone voter, no redundancy\n" \
    "Holdfast_writes\tunknown\nHoldfast_writes_reason\tthere is no leader\n" \
    "Holdfast_version\t0.1.0\nHoldfast_node_id\t1\nHoldfast_leader_id\t1\nHoldfast_term\t3\n" \
    "Holdfast_applied_index\t42\nHoldfast_source\tdb1:3306\nHoldfast_source_phase\tstreaming\n" \
    "Holdfast_source_error\t\nHoldfast_source_semi_sync\tno\nHoldfast_acks\t17\n" \
    "Holdfast_ack_position\tmysql-bin.000002:4711\nHoldfast_received_position\tmysql-bin.000002:4800\n" \
    "Holdfast_committed_position\tmysql-bin.000002:4711\nHoldfast_transactions\t17\n" \
    "Holdfast_gtid_executed\t3f1c:1-17"

#define PROBLEM_COLUMNS "Kind\tSeverity\tSubject\tSince\tText\tAction\tCommand\tNode#\tAlarm#"
#define PROBLEM_ROWS \
    PROBLEM_COLUMNS \
    "\nsingle_voter\tcritical\tcluster\tT1\tone voter\tAdd two\tholdfast member add\t1\t\\N" \
    "\nfrom_the_future\twarning\tnode 2\tT2\tsomething\tWait\t\\N\t2\t\\N"

#define MEMBER_ROWS \
    "Id#\tAddress\tRole\tState\tVersion\tApplied#\tSelf\n1\t127.0.0.1:4307\tvoter\tleader\t0.1.0\t42\tyes"

#endif
