/* test_survival: which losses a layout of members survives. */
#include "tests/unit/unit.h"

#include "node/monitor/survival.h"

#include <ctype.h>
#include <stdio.h>

/* Each character is a voter, and names its site. Upper case: it is down. '?': it has no site. A '+'
 * makes the members after it standbys. Returns "NODES KEEPS GOES_ON: TEXT". */
static const char *judge(const char *layout)
{
    static struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    static char text[400];
    enum cluster_role role = CLUSTER_VOTER;
    size_t n = 0;
    for (const char *c = layout; *c; c++) {
        if (*c == '+') {
            role = CLUSTER_STANDBY;
            continue;
        }
        infos[n] = (struct cluster_member_info){.id = n + 1, .role = role, .up = !isupper(*c)};
        infos[n++].site[0] = *c == '?' ? 0 : (char)tolower(*c);
    }
    struct survival s = survival_of(infos, n);
    snprintf(text, sizeof text, "%zu %d %d: %s", s.nodes, s.site_keeps_commits, s.site_goes_on,
             s.text);
    return text;
}

static void a_site_with_a_majority_can_lose_commits(void)
{
    UNIT_STR(judge("baa"),
             "1 0 0: the loss of 1 node; the loss of site a can lose acknowledged commits");
    UNIT_STR(judge("a"),
             "0 0 0: no loss of a node; the loss of site a can lose acknowledged commits");
    UNIT_STR(judge("aaabc"),
             "2 0 0: the loss of 2 nodes; the loss of site a can lose acknowledged commits");
    /* the voter that is down may have made the majority for a commit before */
    UNIT_STR(judge("aAb"),
             "0 0 0: no loss of a node; the loss of site a can lose acknowledged commits");
    UNIT_STR(judge("aab+bcc"),
             "1 0 0: the loss of 1 node; the loss of site a can lose acknowledged commits");
}

static void commits_go_on_if_a_majority_runs_elsewhere(void)
{
    UNIT_STR(judge("abc"), "1 1 1: the loss of 1 node, or of any one site");
    UNIT_STR(judge("aabbc"), "2 1 1: the loss of 2 nodes, or of any one site");
    UNIT_STR(judge("aabb"),
             "1 1 0: the loss of 1 node; the loss of site a stops commits, but loses none");
    UNIT_STR(judge("Abc"),
             "0 1 0: no loss of a node; the loss of site b stops commits, but loses none");
    UNIT_STR(judge("aAbbc"),
             "1 1 0: the loss of 1 node; the loss of site b stops commits, but loses none");
}

static void unknown_is_never_yes(void)
{
    UNIT_STR(judge("ab?"), "1 0 0: the loss of 1 node; the site of node 3 is unknown");
    UNIT_STR(judge("?\?\?"), "1 0 0: the loss of 1 node; no sites are configured");
    UNIT_STR(judge(""), "0 0 0: no loss of a node; no sites are configured");
    UNIT_STR(judge("abc+?"), "1 1 1: the loss of 1 node, or of any one site");
}

UNIT_MAIN("survival", UNIT_TEST(a_site_with_a_majority_can_lose_commits),
          UNIT_TEST(commits_go_on_if_a_majority_runs_elsewhere), UNIT_TEST(unknown_is_never_yes))
