/* unit.h: a thin layer over CUnit. A test program is one file that lists its tests:
 *
 *     static void parses_empty_set(void)
 *     {
 *         UNIT_INT(parse(""), 0);
 *     }
 *
 *     UNIT_MAIN("gtid", UNIT_TEST(parses_empty_set), UNIT_TEST(refuses_garbage))
 *
 * The program prints the lines that tests/run reads (described there). It takes a part of a name as
 * its only argument, or from T in the environment, and runs only the tests whose names contain it.
 * The argument "-l" lists all names.
 *
 * CUnit's own CU_ASSERT_* macros work, too, but those here also print the values. A test without
 * any assertion fails. Assertions must be on the main thread; those of other threads do not count.
 * The layer owns the strings that it returns. */
#ifndef TESTS_UNIT_UNIT_H
#define TESTS_UNIT_UNIT_H

#include <stddef.h>
#include <stdint.h>

#include <CUnit/CUnit.h>

struct unit_test {
    const char *name;
    void (*run)(void);
};

#define UNIT_TEST(fn) {#fn, fn}

#define UNIT_MAIN(suite, ...) \
    int main(int argc, char **argv) \
    { \
        static const struct unit_test unit_tests[] = {__VA_ARGS__}; \
        return unit_run(suite, unit_tests, sizeof(unit_tests) / sizeof(unit_tests[0]), argc, \
                        argv); \
    }

/* These return true if the assertion holds. UNIT_REQUIRE ends the test if it does not. */
#define UNIT_TRUE(cond) unit_true((cond), #cond, __FILE__, __LINE__, false)
#define UNIT_REQUIRE(cond) unit_true((cond), #cond, __FILE__, __LINE__, true)
#define UNIT_INT(got, want) unit_int((got), (want), #got, __FILE__, __LINE__)
#define UNIT_UINT(got, want) unit_uint((got), (want), #got, __FILE__, __LINE__)
#define UNIT_TIME(got, want) \
    unit_uint(TIME_CHOOSE(got, count)(got), TIME_CHOOSE(got, count)(want), #got, __FILE__, __LINE__)
#define UNIT_STR(got, want) unit_str((got), (want), #got, __FILE__, __LINE__)
#define UNIT_MEM(got, want, len) unit_mem((got), (want), (len), #got, __FILE__, __LINE__)

/* True if fn(arg) ends the process with a failed CHECK whose text contains `what`. */
#define UNIT_CHECK_FAILS(fn, arg, what) \
    unit_true(unit_check_fails((fn), (arg), (what)), "CHECK fails: " what, __FILE__, __LINE__, \
              false)

/* Ends the test and reports it as skipped, because something that it needs is missing. */
#define UNIT_SKIP(reason) \
    do { \
        unit_skip(reason); \
        return; \
    } while (0)

int unit_run(const char *suite, const struct unit_test *tests, size_t n, int argc, char **argv);
void unit_skip(const char *reason);

/* Returns the seed of this run: SEED from the environment, else 1. All random tests start from
 * it. */
uint64_t unit_seed(void);

/* Returns the root of the source tree, for data that tests read: HOLDFAST_SRCDIR, else ".". */
const char *unit_srcdir(void);

/* Returns an empty directory for this program. The first call makes it. Its name is short enough
 * for a socket in it. tests/run removes it. If a program is run by hand, the directory stays under
 * /tmp unless it is empty. */
const char *unit_tmpdir(void);

bool unit_check_fails(void (*fn)(void *arg), void *arg, const char *what);
bool unit_true(bool held, const char *what, const char *file, unsigned line, bool fatal);
bool unit_int(long long got, long long want, const char *what, const char *file, unsigned line);
bool unit_uint(unsigned long long got, unsigned long long want, const char *what, const char *file,
               unsigned line);
bool unit_str(const char *got, const char *want, const char *what, const char *file, unsigned line);
bool unit_mem(const void *got, const void *want, size_t len, const char *what, const char *file,
              unsigned line);

#endif
