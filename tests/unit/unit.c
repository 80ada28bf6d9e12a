/* unit.c: runs the tests of one program through CUnit, and prints the lines that tests/run reads.
 *
 * Happy path: for each test "start NAME", then "ok NAME". The exit status is 0.
 *
 * Failure modes:
 * - An assertion fails: the program prints it with file and line, and "not ok NAME". The other
 *   tests still run. The exit status is 1.
 * - A test crashes: its "start" has no result, so tests/run can name the test.
 * - No test matches, or CUnit cannot start: the exit status is 2. */
#include "tests/unit/unit.h"

#include "protocol/base/mutation.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CUnit/TestRun.h>

#define SHOWN_BYTES 16 /* bytes of a buffer that are shown on each side of the first difference */

static const char *skip_reason; /* of the test that runs now; NULL: it is not skipped */
static char own_tmpdir[64];     /* the directory that unit_tmpdir has made; "": none */

void unit_skip(const char *reason)
{
    skip_reason = reason;
}

uint64_t unit_seed(void)
{
    const char *seed = getenv("SEED");

    return seed != nullptr && *seed != '\0' ? strtoull(seed, nullptr, 0) : 1;
}

const char *unit_srcdir(void)
{
    const char *dir = getenv("HOLDFAST_SRCDIR");

    return dir != nullptr && *dir != '\0' ? dir : ".";
}

static void drop_own_tmpdir(void)
{
    rmdir(own_tmpdir); /* if a test has left a file there, the directory stays on purpose */
}

const char *unit_tmpdir(void)
{
    const char *given = getenv("HOLDFAST_TEST_TMP");

    if (given != nullptr && *given != '\0') {
        return given;
    }
    if (own_tmpdir[0] == '\0') {
        snprintf(own_tmpdir, sizeof(own_tmpdir), "/tmp/holdfast-test.XXXXXX");
        if (mkdtemp(own_tmpdir) == nullptr) {
            perror(own_tmpdir);
            abort();
        }
        atexit(drop_own_tmpdir);
    }
    return own_tmpdir;
}

/* ---- assertions ---- */

bool unit_check_fails(void (*fn)(void *arg), void *arg, const char *what)
{
    int fds[2], status = 0;
    char text[1024];
    CU_ASSERT_TRUE_FATAL(pipe(fds) == 0);
    fflush(nullptr);
    pid_t pid = fork();
    if (pid == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        dup2(fds[1], STDERR_FILENO);
        fn(arg);
        _exit(0);
    }
    close(fds[1]);
    ssize_t n = read(fds[0], text, sizeof text - 1);
    close(fds[0]);
    CU_ASSERT_TRUE_FATAL(pid > 0 && waitpid(pid, &status, 0) == pid);
    text[n > 0 ? n : 0] = '\0';
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT && strstr(text, what);
}

static bool report_assertion(bool held, const char *text, const char *file, unsigned line,
                             bool fatal)
{
    CU_assertImplementation(held ? CU_TRUE : CU_FALSE, line, text, file, "",
                            fatal ? CU_TRUE : CU_FALSE);
    return held;
}

bool unit_true(bool held, const char *what, const char *file, unsigned line, bool fatal)
{
    return report_assertion(held, what, file, line, fatal);
}

bool unit_int(long long got, long long want, const char *what, const char *file, unsigned line)
{
    char text[512];

    snprintf(text, sizeof(text), "%s: got %lld, want %lld", what, got, want);
    return report_assertion(got == want, text, file, line, false);
}

bool unit_uint(unsigned long long got, unsigned long long want, const char *what, const char *file,
               unsigned line)
{
    char text[512];

    snprintf(text, sizeof(text), "%s: got %llu (0x%llx), want %llu (0x%llx)", what, got, got, want,
             want);
    return report_assertion(got == want, text, file, line, false);
}

bool unit_str(const char *got, const char *want, const char *what, const char *file, unsigned line)
{
    bool held = got == nullptr || want == nullptr ? got == want : strcmp(got, want) == 0;
    char text[1024];

    snprintf(text, sizeof(text), "%s: got \"%s\", want \"%s\"", what,
             got != nullptr ? got : "(NULL)", want != nullptr ? want : "(NULL)");
    return report_assertion(held, text, file, line, false);
}

static void show_bytes(char *out, size_t size, const unsigned char *bytes, size_t from, size_t to)
{
    size_t used = 0;

    for (size_t i = from; i < to && used + 4 <= size; i++) {
        used += (size_t)snprintf(out + used, size - used, " %02x", bytes[i]);
    }
}

bool unit_mem(const void *got, const void *want, size_t len, const char *what, const char *file,
              unsigned line)
{
    const unsigned char *a = got;
    const unsigned char *b = want;
    char text[512], left[128] = "", right[128] = "";
    size_t at = 0, from, to;

    if (a == nullptr || b == nullptr) {
        snprintf(text, sizeof(text), "%s: %s is NULL", what,
                 a == nullptr ? "what we got" : "what we want");
        return report_assertion(len == 0, text, file, line, false);
    }
    while (at < len && a[at] == b[at]) {
        at++;
    }
    from = at > SHOWN_BYTES ? at - SHOWN_BYTES : 0;
    to = len - at > SHOWN_BYTES ? at + SHOWN_BYTES : len;
    show_bytes(left, sizeof(left), a, from, to);
    show_bytes(right, sizeof(right), b, from, to);
    snprintf(text, sizeof(text), "%s: differs at byte %zu of %zu; from byte %zu: got%s, want%s",
             what, at, len, from, left, right);
    return report_assertion(at == len, text, file, line, false);
}

/* ---- running ---- */

/* Runs one test. True: it passed or was skipped. */
static bool run_one(CU_pSuite suite, CU_pTest test)
{
    const char *name = test->pName;
    bool failed;

    printf("start %s\n", name);
    fflush(stdout);
    skip_reason = nullptr;
    if (CU_run_test(suite, test) != CUE_SUCCESS) {
        printf("not ok %s %s\n", name, CU_get_error_msg());
        return false;
    }
    for (CU_pFailureRecord f = CU_get_failure_list(); f != nullptr; f = f->pNext) {
        printf("%s:%u: %s\n", f->strFileName, f->uiLineNumber, f->strCondition);
    }
    failed = CU_get_number_of_failures() != 0;
    if (failed) {
        printf("not ok %s\n", name);
    } else if (skip_reason != nullptr) {
        printf("skip %s %s\n", name, skip_reason);
    } else if (CU_get_number_of_asserts() == 0) {
        printf("not ok %s asserts nothing\n", name);
        failed = true;
    } else {
        printf("ok %s\n", name);
    }
    fflush(stdout);
    return !failed;
}

static CU_pTest add_test(CU_pSuite suite, const struct unit_test *test)
{
    CU_pTest added = CU_add_test(suite, test->name, test->run);

    if (added == nullptr || CU_get_error() != CUE_SUCCESS) {
        /* CUnit reports an error if two tests have the same name */
        fprintf(stderr, "cannot add test %s: %s\n", test->name, CU_get_error_msg());
        return nullptr;
    }
    return added;
}

#ifdef HOLDFAST_MUTATIONS
enum mutation mutation;

/* A test program NAME-mutant leaves out the safeguard that the environment variable MUTATE names.
 */
__attribute__((constructor)) static void unit_mutate(void)
{
    const char *name = getenv("MUTATE");
    if (name != nullptr && !(mutation = mutation_named(name))) {
        fprintf(stderr, "unknown mutation %s (protocol/base/mutation.h)\n", name);
        exit(2);
    }
}
#endif

int unit_run(const char *suite_name, const struct unit_test *tests, size_t n, int argc, char **argv)
{
    const char *filter = argc > 1 ? argv[1] : getenv("T");
    CU_pSuite suite;
    size_t ran = 0;
    bool all_ok = true;

    if (CU_initialize_registry() != CUE_SUCCESS ||
        (suite = CU_add_suite(suite_name, nullptr, nullptr)) == nullptr) {
        fprintf(stderr, "CUnit does not start: %s\n", CU_get_error_msg());
        return 2;
    }
    CU_set_error_action(CUEA_IGNORE);
    for (size_t i = 0; i < n; i++) {
        if (filter != nullptr && strcmp(filter, "-l") == 0) {
            puts(tests[i].name);
            ran++;
        } else if (filter == nullptr || strstr(tests[i].name, filter) != nullptr) {
            CU_pTest test = add_test(suite, &tests[i]);

            if (test == nullptr) {
                return 2;
            }
            all_ok = run_one(suite, test) && all_ok;
            ran++;
        }
    }
    CU_cleanup_registry();
    if (ran == 0 && filter != nullptr) {
        fprintf(stderr, "%s: no test matches %s\n", suite_name, filter);
        return 2;
    }
    return all_ok ? 0 : 1;
}
