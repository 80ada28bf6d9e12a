/* join.c: `holdfast join`: makes a node on this machine a member of a cluster that exists.
 *
 * Happy path: ask a member for the cluster's name and ports, which costs no use of the token.
 * Choose our own ports. Use the token, and get an id and the secret. Write the configuration, and
 * start the node.
 *
 * Failure modes: whatever can be refused here is refused before the token is used. The claim is on
 * disk by then, so a command that is repeated after a lost answer costs no second use. */
#include "tools/machine/new_node.h"

#include "protocol/admin/ports.h"
#include "protocol/base/mem.h"
#include "tools/client/redeem.h"

#include <string.h>

struct joining {
    struct env_addr member;
    struct token token;
    struct token_answer answer;
    unsigned timeout; /* seconds */
};

/* Finds the node that this command has made earlier. It needs no token, which may have expired
 * since. */
static bool join_find_earlier(const struct setup_options *options, const struct env_addr *member,
                              char name[LOCAL_NAME_SIZE])
{
    LOCAL_CLUSTERS(list);
    struct errmsg em;
    (void)local_clusters_read(&list, local_clusters_dir(options->dir), &em);
    for (size_t i = 0; i < list.n; i++) {
        const struct local_cluster *c = &list.all[i];
        if (c->join.port == member->port && !strcmp(c->join.host, member->host) &&
            (!options->name || !strcmp(options->name, c->name))) {
            memcpy(name, c->name, LOCAL_NAME_SIZE);
            return true;
        }
    }
    return false;
}

/* Finds a node of this machine that is a member already, under whatever name. */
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
    return NULL;
}

static int join_use_token(struct new_node *n, struct joining *j)
{
    struct token_request request = {.kind = TOKEN_FOR_NODE, .uses = true};
    (void)hex_read(n->claim, request.claim, sizeof request.claim);
    env_addr_format(&n->cluster->raft, request.address, sizeof request.address);
    new_node_say(n, "  use the token for a node of %s at %s", n->cluster->name, request.address);
    int rv = n->options->dry_run
                 ? OUTCOME_OK
                 : token_redeem(&j->member, &j->token, &request, j->timeout, &j->answer, NULL);
    if (rv == OUTCOME_FAILED && j->answer.verdict == TOKEN_REFUSED && !n->was_pending) {
        (void)new_node_finish(n); /* nothing was begun, so nothing is to be finished */
    }
    n->cluster->id = j->answer.node_id;
    return rv;
}

static int join_write_files(struct new_node *n, struct joining *j)
{
    struct env_addr own;
    int rv = token_redeem(&j->member, &j->token, &(struct token_request){.kind = TOKEN_FOR_NODE},
                          j->timeout, &j->answer, &own);
    const struct local_cluster *member = rv ? NULL : join_find_member(n, &j->answer);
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
    rv = new_node_reserve(n, j->answer.client_port, j->answer.member_port);
    rv = rv ? rv : join_use_token(n, j);
    rv = rv ? rv
            : new_node_write_secret(n, (struct span){j->answer.secret, j->answer.secret_length});
    return rv ? rv : new_node_write_config(n, &j->member);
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
    char name[LOCAL_NAME_SIZE];
    bool repeats = join_find_earlier(options, &j.member, name);
    int rv = repeats ? OUTCOME_OK : token_read(token, &j.token);
    rv = rv ? rv : new_node_open(&n, options, result);
    rv = rv ? rv : repeats ? new_node_name(&n, name) : join_write_files(&n, &j);
    explicit_bzero(&j, sizeof j);
    rv = rv ? rv : new_node_start(&n, node);
    return rv ? rv : new_node_finish(&n);
}
