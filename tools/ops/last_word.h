/* last_word.h: the cluster's verdict, with which a procedure ends. No procedure may say "protected"
 * by its own judgement. */
#ifndef HOLDFAST_TOOLS_OPS_LAST_WORD_H
#define HOLDFAST_TOOLS_OPS_LAST_WORD_H

#include "tools/ops/run.h"

enum last_word {
    LAST_WORD_PROTECTED,
    LAST_WORD_ONE_VOTER, /* the source is as it should be, but the cluster has only one node */
    LAST_WORD_UNPROTECTED,
    LAST_WORD_UNKNOWN /* the cluster has not answered; a warning was printed */
};

/* Has the source checked now, and waits a few seconds while the result is incomplete. Prints the
 * verdict as `holdfast status` does, and adds the field "protected" to r->json. */
enum last_word last_word_say(struct run *r);

#endif
