/* enrol.h: gets a host's account on the nodes with a token, for `holdfast gate install` and
 * `holdfast backup install`. */
#ifndef HOLDFAST_TOOLS_SERVER_HOST_ENROL_H
#define HOLDFAST_TOOLS_SERVER_HOST_ENROL_H

#include "protocol/admin/token.h"
#include "tools/server/host/local_server.h"

struct enrolment {
    /* The caller sets these. The paths are absolute. */
    struct token token;
    struct token_request holder; /* only its kind, server_id and address */
    struct owner owner;          /* of both files */
    char credentials[PATH_MAX];  /* the option file with the account */
    char dir[PATH_MAX];          /* for the list of nodes; it will belong to the owner */

    struct env_addr member;      /* the address in the token */
    struct token_answer cluster; /* set by enrol_ask */
    char user[32], list[PATH_MAX];
};

#define ENROL_NODE_LIST "nodes.pem" /* in enrolment.dir */

/* Asks the cluster, and fails if it would refuse this server. That costs no use of the token. */
bool enrol_ask(struct run *r, struct enrolment *e);
/* Fails unless the cluster knows the server of this session, and no other, by its server_id. */
bool enrol_prove(struct run *r, struct server *session, struct enrolment *e);
/* Writes both files. The token is used unless they have a working account already. Afterwards
 * r->node is logged in with that account. `e` has to live as long as that. */
bool enrol_finish(struct run *r, struct enrolment *e);

#endif
