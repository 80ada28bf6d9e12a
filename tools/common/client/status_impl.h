/* status_impl.h: the answers that status.c collects and status_text.c prints. */
#ifndef HOLDFAST_TOOLS_COMMON_CLIENT_STATUS_IMPL_H
#define HOLDFAST_TOOLS_COMMON_CLIENT_STATUS_IMPL_H

#include "tools/common/client/status.h"

constexpr int TIME_SIZE = 32;

/* A part of the status, which has its own statement. */
struct part {
    struct result rows;
    struct errmsg em; /* why there are no rows; "": no error */
};

struct report {
    struct result own; /* the answer of the node that was asked */
    struct part leader, problems, members, replicas, servers, topology;
    const struct result *status; /* the leader's answer, if there is one; otherwise `own` */
};

/* Formats a variable that has seconds since 1970. NULL: it is unknown. */
const char *status_time(const struct result *status, enum status_variable variable,
                        char text[TIME_SIZE]);

void status_print_summary(struct buf *b, const struct report *r);
void status_print_details(struct buf *b, const struct report *r); /* what --verbose adds */
/* Wraps everything except the commands at `width` columns. */
void status_put_problems(struct buf *b, const struct result *problems, size_t width);

#endif
