/* promotion.h: applies the promotion rule (decide_promotion) to an inspected server, and explains
 * the result. */
#ifndef HOLDFAST_TOOLS_SERVER_CHECKS_PROMOTION_H
#define HOLDFAST_TOOLS_SERVER_CHECKS_PROMOTION_H

#include "tools/server/checks/inspect.h"

struct promotion promotion_of(const struct run *r, const struct server *s,
                              const struct inspection *in);
/* Appends what makes the server less fit than `needed`. */
void promotion_put_reasons(const struct run *r, const struct server *s, const struct inspection *in,
                           enum fitness needed, struct buf *reasons, struct causes *causes);
/* Prints a warning for each failed check that is not waived. */
void promotion_warn(const struct server *s, const struct inspection *in);
/* Returns why applications may not work on this server, as a clause; "": no reason is known. */
struct finding_text promotion_caveat(const struct server *s, const struct inspection *in);

/* For a server that another tool promotes: says why it may lack rows, or "". Needs
 * server_look_at_replication, but no leader. A failed query is a warning and a doubt. */
void promotion_find_doubt(struct run *r, struct server *s, char *doubt, size_t size);

#endif
