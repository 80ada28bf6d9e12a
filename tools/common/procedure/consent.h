/* consent.h: the three kinds of decision that a procedure leaves to the operator. Each has its own
 * option, so that a script which skips prompts does not also accept a loss or vouch for a fact.
 *
 * Each function prints its warning, whatever the options are. A function that returns false has
 * failed the run, with a message that names the option. */
#ifndef HOLDFAST_TOOLS_COMMON_PROCEDURE_CONSENT_H
#define HOLDFAST_TOOLS_COMMON_PROCEDURE_CONSENT_H

#include "tools/common/procedure/run.h"

/* Announces a consequence and asks "Continue?", unless --yes was given. */
bool consent_continue(struct run *r, const char *warning, ...) PRINTF_LIKE(2);

/* Facts that Holdfast cannot check. */
#define FACT_TAKES_WRITES "takes-writes"
#define FACT_SAFE_INIT_FILE "safe-init-file"
#define FACT_TRUSTED_HOST "trusted-host"
#define FACT_KEYRING_SAVED "keyring-saved"
#define FACT_EXACT_POSITION "exact-position"
#define FACT_STARTS_READ_ONLY "starts-read-only"
#define FACT_NEVER_RELEASED "never-released"
#define FACT_INEXACT_OK "inexact-ok"
#define ALL_FACTS \
    FACT_TAKES_WRITES " " FACT_SAFE_INIT_FILE " " FACT_TRUSTED_HOST " " FACT_INEXACT_OK \
                      " " FACT_KEYRING_SAVED " " FACT_EXACT_POSITION " " FACT_STARTS_READ_ONLY \
                      " " FACT_NEVER_RELEASED
/* Asks `question` at the terminal, unless --assume names the fact. */
bool consent_fact(struct run *r, const char *fact, const char *question, const char *warning, ...)
    PRINTF_LIKE(4);

/* Requires --accept-data-loss, and records the risk and the operator's reason in the cluster. A
 * failure to record them is only a warning: some of these steps exist for a cluster that is down.
 */
bool consent_loss(struct run *r, const char *risk, ...) PRINTF_LIKE(2);

#endif
