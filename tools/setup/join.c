/* join.c: `holdfast join`: makes a node on this machine a member of an existing cluster.
 *
 * Happy path: ask a member for the cluster's name and ports, which does not consume the token.
 * Choose our own ports. Use the token, and get an id and the secret. Write the configuration, and
 * start the node.
 *
 * Failure modes: whatever can be refused here is refused before the token is used. The claim is on
 * disk by then, so a command that is repeated after a lost answer costs no second use. */
#include "tools/setup/new_node.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/common/client/redeem.h"
#include "tools/common/client/status.h"

#include <string.h>

/* clang-format off */
#define MSG_MEMBER_OF_OTHER_CLUSTER \
    "the node in %s has the address that the cluster expects, but is a member of another cluster; remove it there, or add the new member with another address"
/* clang-format on */

struct joining {
    struct env_addr member;
    struct token token;
    struct token_answer answer;
    unsigned timeout; /* seconds */
};

/* Finds the node that this command has made earlier. The cluster is not asked, because the token
 * may have expired since. */
static const struct local_cluster *join_find_earlier(const struct new_node *n,
                                                     const struct token *token)
{
    for (size_t i = 0; i < n->clusters.n; i++) {
        if (!strcmp(n->clusters.all[i].join_token_id, token->id)) {
            return &n->clusters.all[i];
        }
    }
    return nullptr;
}

/* Finds a node of this machine that has the address of a member, under whatever name. */
static const struct local_cluster *join_find_member(const struct new_node *n,
                                                    const struct token_answer *answer)
{
    LOCAL_STR(members) = mem_printf(" %s", answer->members);
    for (size_t i = 0; i < n->clusters.n; i++) {
        char own[300];
        env_addr_format(&n->clusters.all[i].raft, own, sizeof own);
        LOCAL_STR(word) = mem_printf(" %s ", own);
        if (strstr(members, word)) {
            return &n->clusters.all[i];
        }
    }
    return nullptr;
}

/* A node gets the id of an awaited member only if it has that member's address. So it prefers the
 * port that is awaited on its host, and else the port of the member that has answered. */
static uint16_t join_prefer_port(const struct token_answer *answer, const char *host)
{
    LOCAL_STR(awaited) = mem_str(answer->awaited);
    struct env_addr addr;
    for (char *rest = awaited; rest;) {
        if (!env_addr_parse(strsep(&rest, " "), 0, &addr, nullptr) && !strcmp(addr.host, host)) {
            return addr.port;
        }
    }
    return answer->member_port;
}

[[nodiscard]] static int join_use_token(struct new_node *n, struct joining *j)
{
    struct token_request request = {.kind = TOKEN_FOR_NODE, .uses = true};
    (void)hex_read(n->claim, request.claim, sizeof request.claim);
    env_addr_format(&n->cluster->raft, request.address, sizeof request.address);
    new_node_say(n, "  join the cluster %s as %s", n->cluster->name, request.address);
    int rv = n->options->dry_run
                 ? OUTCOME_OK
                 : token_redeem(&j->member, &j->token, &request, j->timeout, &j->answer, nullptr);
    if (rv == OUTCOME_FAILED && j->answer.verdict == TOKEN_REFUSED && !n->was_pending) {
        (void)new_node_finish(n); /* nothing was begun, so nothing is to be finished */
    }
    n->cluster->id = j->answer.node_id;
    return rv;
}

[[nodiscard]] static int join_write_files(struct new_node *n, struct joining *j)
{
    const struct local_cluster *earlier = join_find_earlier(n, &j->token);
    if (earlier) {
        return new_node_name(n, earlier->name);
    }
    struct env_addr own;
    int rv = token_redeem(&j->member, &j->token, &(struct token_request){.kind = TOKEN_FOR_NODE},
                          j->timeout, &j->answer, &own);
    const struct local_cluster *member = rv ? nullptr : join_find_member(n, &j->answer);
    if (member) {
        return new_node_name(n, member->name);
    }
    rv = rv ? rv : new_node_name(n, n->options->name ? n->options->name : j->answer.name);
    if (rv) {
        return rv;
    }
    if (n->result->existed) {
        LOCAL_STR(why) =
            mem_printf("the name '%s' is taken by a node that is not a member of this cluster",
                       n->cluster->name);
        return new_node_refuse(n, why);
    }
    n->address = n->options->address ? n->address : own;
    if (env_host_is_loopback(n->address.host) && !env_host_is_loopback(own.host)) {
        return report_usage("--address: the other members cannot reach %s", n->address.host);
    }
    rv = new_node_reserve(n, j->answer.client_port, join_prefer_port(&j->answer, n->address.host));
    rv = rv ? rv : join_use_token(n, j);
    rv = rv ? rv
            : new_node_write_secret(n, (struct span){j->answer.secret, j->answer.secret_length});
    return rv ? rv : new_node_write_config(n, &j->member, j->token.id);
}

/* A node that was here before may have a member's address and yet belong to another cluster. */
[[nodiscard]] static int join_check_cluster(const struct new_node *n, struct node *node,
                                            const char *cluster_id)
{
    LOCAL_RESULT(r);
    int rv = node_query(node, "SHOW STATUS LIKE 'Holdfast_cluster_id'", &r);
    if (!rv && strcmp(status_shown(&r, STATUS_cluster_id), cluster_id) != 0) {
        return report_error(ERROR_other_cluster, MSG_MEMBER_OF_OTHER_CLUSTER, n->cluster->config);
    }
    return rv;
}

int setup_join(const struct setup_options *options, const char *member, const char *token,
               struct node *node, struct setup_result *result)
{
    LOCAL_NEW_NODE(n);
    struct joining j = {.timeout = node->timeout};
    struct errmsg em;
    if (env_addr_parse(member, PORT_MEMBERS, &j.member, &em)) {
        return report_usage("invalid address of a member: %s", em.text);
    }
    int rv = token_read(token, &j.token);
    rv = rv ? rv : new_node_open(&n, options, result);
    rv = rv ? rv : join_write_files(&n, &j);
    LOCAL_STR(cluster_id) = mem_str(j.answer.cluster_id);
    explicit_bzero(&j, sizeof j);
    rv = rv ? rv : new_node_start(&n, node);
    if (!rv && cluster_id[0] && !options->dry_run) {
        rv = join_check_cluster(&n, node, cluster_id);
    }
    return rv ? rv : new_node_finish(&n);
}
