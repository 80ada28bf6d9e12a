/* test_source: the parts of the link to the source that need no connection. For the others see
 * test_traps_source and tests/e2e/source/test_follow.py. */
#include "node/source/pem.h"
#include "node/source/source_impl.h"
#include "tests/unit/storage/env_test.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

static const struct {
    const char *host;
    size_t i;
    const char *want; /* NULL: there is no such candidate */
    uint16_t port;
} candidates[] = {
    {"db1", 0, "db1", 3306},
    {"db1", 1, nullptr, 0},
    {"db1,db2:3307", 0, "db1", 3306},
    {"db1,db2:3307", 1, "db2", 3307},
    {"db1,db2:3307", 2, nullptr, 0},
    {"db1:3308 , db2", 0, "db1", 3308},
    {"db1:3308 , db2", 1, "db2", 3306},
    {"[::1]:3309,fe80::2", 0, "::1", 3309},
    {"[::1]:3309,fe80::2", 1, "fe80::2", 3306},
    {"", 0, nullptr, 0},
    {"db1,", 1, nullptr, 0},
    {",db1", 0, nullptr, 0},
    {"db1:0", 0, nullptr, 0},
    {"db1:99999", 0, nullptr, 0},
    {"/var/run/sock", 0, nullptr, 0}, /* a path is not a source */
};

static void candidates_are_read(void)
{
    for (size_t i = 0; i < sizeof candidates / sizeof *candidates; i++) {
        struct source_settings settings = {.port = 3306};
        struct env_addr addr;
        snprintf(settings.host, sizeof settings.host, "%s", candidates[i].host);
        bool found = source_candidate(&settings, candidates[i].i, &addr);
        UNIT_UINT(found, candidates[i].want != nullptr);
        if (found && candidates[i].want) {
            UNIT_STR(addr.host, candidates[i].want);
            UNIT_UINT(addr.port, candidates[i].port);
        }
    }
}

/* The setting is full: 128 hosts with names of one letter. After the last one there is nothing. */
static void a_long_list_ends(void)
{
    struct source_settings settings = {.port = 3306};
    struct env_addr addr;
    memset(settings.host, 'a', sizeof settings.host - 1);
    for (size_t i = 1; i < sizeof settings.host - 1; i += 2) {
        settings.host[i] = ',';
    }
    UNIT_TRUE(source_candidate(&settings, 126, &addr));
    UNIT_TRUE(source_candidate(&settings, 127, &addr));
    UNIT_TRUE(!source_candidate(&settings, 128, &addr));
}

static void skip_the_login(void *link)
{
    source_phase(link, SOURCE_STREAMING);
}

static void phases_have_an_order(void)
{
    static const struct {
        enum source_phase phase;
        bool may_stream;
    } cases[] = {{SOURCE_OFF, false},    {SOURCE_WAITING, false}, {SOURCE_CONNECTING, false},
                 {SOURCE_ASKING, true},  {SOURCE_PROVING, false}, {SOURCE_STREAMING, true},
                 {SOURCE_REFUSED, false}};
    struct env *loop = test_env_new(1);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct source link = {.loop = loop, .status.phase = cases[i].phase};
        if (cases[i].may_stream) {
            skip_the_login(&link);
            UNIT_INT(link.status.phase, SOURCE_STREAMING);
        } else {
            UNIT_CHECK_FAILS(skip_the_login, &link, "next_phases");
        }
    }
    test_env_free(loop);
}

static void compare_the_tail(void *link)
{
    source_set_short_dump(link, SHORT_DUMP_TAIL);
}

/* The last transaction is compared only after the head of its file. */
static void short_dumps_have_an_order(void)
{
    static const enum source_short_dump others[] = {SHORT_DUMP_NONE, SHORT_DUMP_FIND,
                                                    SHORT_DUMP_BEFORE};
    struct source link = {.short_dump = SHORT_DUMP_HEAD};
    compare_the_tail(&link);
    UNIT_INT(link.short_dump, SHORT_DUMP_TAIL);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        source_set_short_dump(&link, SHORT_DUMP_NONE);
        source_set_short_dump(&link, others[i]);
        UNIT_CHECK_FAILS(compare_the_tail, &link, "next_short_dumps");
    }
}

/* An empty CA file, for example one that was cut off, must be refused. Otherwise it would let
 * everybody in. */
static void an_empty_pem_file_is_refused(void)
{
    struct env *env = test_env_new(1);
    struct errmsg em = {""};
    struct buf texts[PEM_FILES];
    char ca[300];
    snprintf(ca, sizeof ca, "%s/ca.pem", unit_tmpdir());
    const char *const paths[PEM_FILES] = {[PEM_CA] = ca, [PEM_CERT] = "", [PEM_KEY] = ""};
    UNIT_INT(env_replace_file(env, unit_tmpdir(), "ca.pem", "", 0, &em), 0);
    UNIT_INT(pem_read_now(env, paths, texts, &em), E_INVALID);
    UNIT_TRUE(strstr(em.text, "ca.pem is empty") != nullptr);
    pem_free(texts);
    UNIT_INT(env_replace_file(env, unit_tmpdir(), "ca.pem", "text", 4, &em), 0);
    UNIT_INT(pem_read_now(env, paths, texts, &em), 0);
    UNIT_STR(buf_cstr(&texts[PEM_CA]), "text");
    pem_free(texts);
    test_env_free(env);
}

UNIT_MAIN("source", UNIT_TEST(candidates_are_read), UNIT_TEST(a_long_list_ends),
          UNIT_TEST(phases_have_an_order), UNIT_TEST(short_dumps_have_an_order),
          UNIT_TEST(an_empty_pem_file_is_refused))
