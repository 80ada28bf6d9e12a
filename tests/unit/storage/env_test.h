/* env_test.h: an env for tests. It has real files, but no streams and no real clock, and everything
 * runs on one thread.
 *
 * Each env has a queue of messages. test_env_run handles messages until all queues are empty.
 * The seed decides which queue is next, or whether a timer fires. So different seeds give
 * different orders, and the same seed repeats an order. For crashes see lives.h. */
#ifndef TESTS_UNIT_ENV_TEST_H
#define TESTS_UNIT_ENV_TEST_H

#include "protocol/base/env.h"

constexpr int TEST_ENV_FATAL = 78; /* exit code of the process after env_fatal; call fork first */

/* Makes the root of a group of envs. Envs that are spawned from it end with env_join. */
struct env *test_env_new(uint64_t seed);
void test_env_free(struct env *root);

/* Adds an env for a worker. test_env_free frees it too. */
struct env *test_env_worker(struct env *root, const char *name);

void test_env_run(struct env *root);  /* until nothing is left to do */
bool test_env_step(struct env *root); /* handles one message or timer; false: there is none */

/* With `hold`, messages to the envs of this name wait until the function is called without
 * `hold`. */
void test_env_hold(struct env *root, const char *name, bool hold);

/* Number of calls so far that changed a file or a directory. */
uint64_t test_env_changes(struct env *root);

uint64_t test_env_written_behind(struct env *root); /* bytes given to env_write_behind so far */

/* Number of all calls so far for files and directories, including those that only read. Each
 * name in a listing of a directory counts as a call too. */
uint64_t test_env_calls(struct env *root);

/* Call number `at` fails with this errno. Calls are counted as for test_env_calls, from 1. With
 * `for_good`, all later calls that change something fail too. A write that fails has written
 * half of its bytes. test_env_failed returns false if there was no such call. */
void test_env_fail(struct env *root, uint64_t at, int errnum, bool for_good);
bool test_env_failed(struct env *root);

/* Number of open files; must be 0 at the end of a test. */
unsigned test_env_open_files(struct env *root);

/* From now on, env_fatal writes its line to this descriptor (-1: stderr). It then ends the
 * process with TEST_ENV_FATAL. */
void test_env_fatal_to(struct env *root, int fd);

#endif
