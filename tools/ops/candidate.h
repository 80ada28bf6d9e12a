/* candidate.h: may a server become the source, and which one is the best? Nothing here changes
 * anything. All functions need run_look. */
#ifndef HOLDFAST_TOOLS_OPS_CANDIDATE_H
#define HOLDFAST_TOOLS_OPS_CANDIDATE_H

#include "tools/ops/procedures.h"

enum candidate_purpose { FOR_SWITCH, FOR_PROMOTE, FOR_PREPARE };

/* What a server has to be fit for. */
struct candidate_rules {
    enum candidate_purpose purpose;
    bool accept_own;
    bool will_start_read_only; /* also if the setting start_read_only is still off */
    bool says_lag;             /* print what each server lacks */
};

/* Fails with all reasons if an open server cannot become the source. Returns its rank; the lowest
 * is the best. */
int64_t candidate_check(struct run *r, struct server *s, const struct candidate_rules *rules);
/* Opens the server that the options name, or the best candidate, and checks it. */
bool candidate_choose(struct run *r, struct server *s, enum candidate_purpose purpose,
                      const struct candidate_options *options);

/* Adds a reason to the list `against`. */
void candidate_object(struct buf *against, const char *fmt, ...) PRINTF_LIKE(2);
/* Adds a reason for each privilege that the account of --target-user lacks. A statement that is
 * denied in the middle of a source change could leave the clients without a source. */
void candidate_check_privileges(struct run *r, struct server *s,
                                const struct candidate_rules *rules, struct buf *against);

/* Returns the transactions that this server has and the cluster lacks, except those that came from
 * the source; the caller frees them. */
struct gtid_set *candidate_own_transactions(struct run *r, const struct server *s);

/* Calls visit() for each named server; if there is none, for each in the setting `candidates`. */
void candidate_each(struct run *r, struct server_list named,
                    void (*visit)(struct run *r, const char *address, void *arg), void *arg);

#endif
