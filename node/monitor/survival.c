/* survival.c: computes whether the cluster would survive the loss of a node or of a site.
 *
 * A commit is acknowledged when any majority of the voters has it. So a site that has a majority
 * may have the only copies, whichever voters are running. Commits continue without a site if a
 * majority runs outside of it.
 *
 * Examples: with 2 + 1 voters, the first site can take acknowledged commits with it. With 2 + 2
 * neither can, but commits stop. With 1 + 1 + 1 they continue, as long as all three run. */
#include "node/monitor/survival.h"

#include "node/monitor/quorum.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct voter_count {
    size_t all, up;
};

/* site NULL: those of all sites. */
static struct voter_count count_voters(const struct cluster_member_info *infos, size_t n,
                                       const char *site)
{
    struct voter_count count = {0, 0};
    for (size_t i = 0; i < n; i++) {
        if (infos[i].role == CLUSTER_VOTER && (!site || !strcmp(infos[i].site, site))) {
            count.all++;
            count.up += infos[i].up && !quorum_disk_hangs(&infos[i]) && !quorum_lags(&infos[i]);
        }
    }
    return count;
}

struct survival survival_of(const struct cluster_member_info *infos, size_t n)
{
    struct voter_count voters = count_voters(infos, n, nullptr);
    size_t majority = voters.all / 2 + 1;
    if (quorum_depends_on_leader(infos, n) && voters.up > majority) {
        voters.up = majority;
    }
    const char *loses = nullptr, *stops = nullptr; /* a site whose loss does that */
    uint64_t unplaced = 0;                         /* a voter whose site is unknown */
    for (size_t i = 0; i < n; i++) {
        if (infos[i].role == CLUSTER_VOTER) {
            struct voter_count there = count_voters(infos, n, infos[i].site);
            unplaced = unplaced || infos[i].site[0] ? unplaced : infos[i].id;
            loses = !loses && there.all >= majority ? infos[i].site : loses;
            stops = !stops && voters.up < majority + there.up ? infos[i].site : stops;
        }
    }
    struct survival s = {.nodes = voters.up > majority ? voters.up - majority : 0,
                         .sites_known = voters.all && !unplaced};
    s.site_keeps_commits = s.sites_known && !loses;
    s.site_goes_on = s.sites_known && !stops;

    char nodes[48] = "no loss of a node";
    if (s.nodes) {
        snprintf(nodes, sizeof nodes, "the loss of %zu node%s", s.nodes, s.nodes == 1 ? "" : "s");
    }
    if (count_voters(infos, n, "").all == voters.all) {
        snprintf(s.text, sizeof s.text, "%s; no sites are configured", nodes);
    } else if (unplaced) {
        snprintf(s.text, sizeof s.text, "%s; the site of node %" PRIu64 " is unknown", nodes,
                 unplaced);
    } else if (loses) {
        snprintf(s.text, sizeof s.text, "%s; the loss of site %s can lose acknowledged commits",
                 nodes, loses);
    } else if (stops) {
        snprintf(s.text, sizeof s.text, "%s; the loss of site %s stops commits, but loses none",
                 nodes, stops);
    } else {
        snprintf(s.text, sizeof s.text, "%s, or of any one site", nodes);
    }
    return s;
}
