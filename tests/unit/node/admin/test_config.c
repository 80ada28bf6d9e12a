/* test_config: a list of members in the configuration file never loses a member silently. */
#include "node/admin/config.h"
#include "tests/unit/unit.h"

#include <stdio.h>
#include <string.h>

static struct config config;
static struct errmsg em;

static int parse_members(const char *list)
{
    char text[1024];
    snprintf(text, sizeof text, "[node]\nid = 1\n[raft]\ninitial_cluster = %s\n", list);
    config_defaults(&config);
    return config_parse("holdfast.conf", text, &config, &em);
}

static void commas_blanks_and_lines_separate_members(void)
{
    static const char *const lists[] = {"1@a:1,2@b:1, 3@c:1", "1@a:1 2@b:1\t3@c:1",
                                        "1@a:1,\n  2@b:1,\n  3@c:1"};
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        UNIT_INT(parse_members(lists[i]), 0);
        UNIT_INT(config.n_initial, 3);
    }
}

static void a_line_is_read_completely_or_refused(void)
{
    char list[256];
    for (int blanks = 160; blanks < 200; blanks++) {
        snprintf(list, sizeof list, "1@a:1,%*s2@b:4307", blanks, "");
        if (strlen("initial_cluster = ") + strlen(list) > 198) {
            UNIT_TRUE(parse_members(list) && strstr(em.text, "line 4 is longer"));
        } else {
            UNIT_TRUE(!parse_members(list) && !strcmp(config.initial[1].address, "b:4307"));
        }
    }
}

static void the_nodes_of_a_machine_share_half_of_its_cores(void)
{
    UNIT_UINT(config_default_workers(1, 1), 2);
    UNIT_UINT(config_default_workers(16, 1), 8);
    UNIT_UINT(config_default_workers(16, 2), 4);
    UNIT_UINT(config_default_workers(128, 1), 16);
    UNIT_UINT(config_default_workers(128, 50), 2);
}

UNIT_MAIN("config", UNIT_TEST(the_nodes_of_a_machine_share_half_of_its_cores),
          UNIT_TEST(commas_blanks_and_lines_separate_members),
          UNIT_TEST(a_line_is_read_completely_or_refused))
