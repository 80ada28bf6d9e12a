/* test_read_only.c: the statements for the read_only levels of MariaDB 12, sent to a fake server.
 */
#include "tools/common/mysqld/read_only.h"

#include "protocol/base/mem.h"
#include "tests/unit/tools/fake_node.h"
#include "tests/unit/unit.h"

#include <string.h>

#define ASK "SELECT @@GLOBAL.read_only\n"
#define CHANGE "SET GLOBAL gtid_slave_pos = ''"
#define LOWER SET_READ_ONLY_LEVEL("ON") "\n"
#define RAISE SET_READ_ONLY_LEVEL("NO_LOCK_NO_ADMIN") "\n"

static bool refused_change(struct run *r, struct server *s)
{
    return !server_change(r, s, CHANGE);
}

/* Runs a step on a server at this level of read_only. Does the server get these statements? */
static bool step_sends(bool (*step)(struct run *, struct server *), unsigned version,
                       const char *level, const char *statements)
{
    LOCAL_STR(value) = mem_printf("read_only\n%s", level);
    const struct fake_answer answers[] = {{CHANGE, "ERR 1290 read-only"},
                                          {"SELECT", value},
                                          {"SET", "OK"},
                                          {"DO", "OK"},
                                          {"KILL", "OK"}};
    struct fake_node fake;
    struct node node = {.timeout = 10};
    struct run r;
    LOCAL_SERVER(s);
    LOCAL_BUF(json, RUN_TEXT_MAX);
    fake_node_start(&fake, answers, sizeof answers / sizeof *answers, false, nullptr);
    run_begin(&r, &node, &(struct run_options){.json = true});
    UNIT_TRUE(server_connect(&r, &s, fake.socket));
    s.dialect = dialect_of(FLAVOUR_MARIADB, version);
    struct attempt attempt = run_attempt(&r);
    UNIT_TRUE(step(&r, &s));
    run_recover(&r, attempt, nullptr);
    (void)run_end(&r, &json);
    LOCAL_STR(log) = fake_node_log(&fake);
    fake_node_stop(&fake);
    return strstr(log, statements);
}

static void a_refused_change_is_repeated_at_a_lower_level(void)
{
    UNIT_TRUE(step_sends(refused_change, 120001, "NO_LOCK_NO_ADMIN", ASK LOWER CHANGE "\n" RAISE));
    UNIT_TRUE(!step_sends(refused_change, 120001, "ON", RAISE));
    UNIT_TRUE(!step_sends(refused_change, 110809, "1", ASK));
}

static void only_a_read_only_server_is_raised(void)
{
    UNIT_TRUE(step_sends(read_only_can_be_raised, 120001, "ON", ASK));
    UNIT_TRUE(step_sends(read_only_can_be_raised, 120001, "NO_LOCK", ASK));
    UNIT_TRUE(!step_sends(read_only_raise, 120001, "OFF", RAISE));
    UNIT_TRUE(!step_sends(read_only_raise, 120001, "NO_LOCK_NO_ADMIN", RAISE));
    UNIT_TRUE(!step_sends(read_only_raise, 110809, "1", ASK));
}

UNIT_MAIN("read_only", UNIT_TEST(a_refused_change_is_repeated_at_a_lower_level),
          UNIT_TEST(only_a_read_only_server_is_raised))
