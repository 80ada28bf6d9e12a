/* trial_login.c: tries a login on a database server: new login settings for a source that is being
 * followed, or the current ones on a candidate (CHECK LOGIN AT). CHECK SERVER also looks for a lock
 * there.
 *
 * Happy path: a separate connection logs in with the new settings. If this works, they are stored,
 * and used from the next connection to the source on. The connection that is open now stays.
 *
 * Failure modes: if the source refuses the new login, nothing is changed. If the source cannot be
 * reached, the new settings are stored, with a warning that they were not tried. */
#include "node/accounts/accounts_impl.h"
#include "node/admin/handler.h"
#include "node/source/client.h"
#include "node/source/source.h"

#include "protocol/admin/errors.h"
#include "protocol/base/mem.h"

#include <string.h>

/* MySQL's error number if a server cannot be reached */
constexpr int CANNOT_CONNECT = 2003;
constexpr struct duration ANSWER_TIME = SECONDS(3); /* time limit of the query for a lock */

/* one trial login */
struct trial_login {
    struct trial_login *next;
    struct control *control;
    struct sql_request *request;
    struct client *client;
    control_build *build; /* makes the change after a successful login; NULL: only test the login */
    login_ended *ended;   /* gets the result instead, unless it is NULL */
    void *what;
    size_t n;
    char address[320]; /* for messages */
};

static void trial_free(struct trial_login *r)
{
    MEM_UNLINK(r->control->accounts->trial_logins, r);
    client_free(&r->client);
    explicit_bzero(r->what, r->n); /* it contains a password */
    mem_free(r->what);
    mem_free(r);
}

static void trial_store(void *owner)
{
    struct trial_login *r = owner;
    if (r->ended) {
        r->ended(r->request, r->what, 0, nullptr);
    } else if (r->build) {
        control_change(r->control, r->request, r->build, r->what, r->n);
    } else {
        reply_ok(&r->request->reply);
        control_reply(r->request);
    }
    trial_free(r);
}

static void trial_failed(void *owner, uint16_t code, const char *why)
{
    struct trial_login *r = owner;
    if (r->ended) {
        r->ended(r->request, r->what, code == CANNOT_CONNECT ? 0 : code, why);
        trial_free(r);
        return;
    }
    if (code == CANNOT_CONNECT && r->build) {
        reply_note(&r->request->reply, "Warning", 1105, "the new login could not be tested: %s",
                   why);
        trial_store(r);
        return;
    }
    reply_fail(&r->request->reply, ERROR_login_refused, "%s%s",
               r->build ? "nothing was changed: the source refused the new login: " : "", why);
    control_reply(r->request);
    trial_free(r);
}

static void trial_lock_answered(void *owner, int status, const struct result *result)
{
    struct trial_login *r = owner;
    if (status || !result->nrows) {
        reply_fail(&r->request->reply, ERROR_server_unproven, "%s does not report who holds a lock",
                   r->address);
    } else if (result_value(result, 0, 0, nullptr)) {
        reply_ok(&r->request->reply);
    } else {
        reply_fail(&r->request->reply, ERROR_other_server,
                   "the cluster knows another server by this server_id: %s", r->address);
    }
    control_reply(r->request);
    trial_free(r);
}

static void trial_ask_for_lock(void *owner)
{
    struct trial_login *r = owner;
    LOCAL_STR(sql) = mem_printf("SELECT IS_USED_LOCK('%s') LIMIT 1", (const char *)r->what);
    client_query(r->client, sql, ANSWER_TIME, trial_lock_answered);
}

static void trial_begin(struct sql_call *call, const struct client_handler *handler,
                        const struct source_settings *settings, const struct env_addr *addr,
                        control_build *build, const void *what, size_t n)
{
    struct source_status link;
    struct trial_login *r = MEM_NEW(
        struct trial_login, .next = call->control->accounts->trial_logins, .control = call->control,
        .request = call->request, .build = build, .what = mem_dup(what, n), .n = n);
    call->control->accounts->trial_logins = r;
    call->later = true;
    source_get_status(call->control->source, &link);
    if (link.phase == SOURCE_OFF) {
        /* The source is not being followed, so link.addr may be a whole list of hosts. Try the
         * first host of the list. */
        (void)source_candidate(settings, 0, &link.addr);
    }
    env_addr_format(addr ? addr : &link.addr, r->address, sizeof r->address);
    r->client = client_open(call->control->loop, settings, call->control->cluster,
                            addr ? addr : &link.addr, handler, r);
    client_allow_reserve(r->client); /* it logs out at once */
}

void sql_try_login(struct sql_call *call, const struct source_settings *settings,
                   const struct env_addr *addr, control_build *build, const void *what, size_t n)
{
    static const struct client_handler handler = {.ready = trial_store, .failed = trial_failed};
    trial_begin(call, &handler, settings, addr, build, what, n);
}

void sql_report_login_at(struct sql_call *call, const struct source_settings *settings,
                         const struct env_addr *addr, login_ended *ended, const void *what,
                         size_t n)
{
    sql_try_login(call, settings, addr, nullptr, what, n);
    call->control->accounts->trial_logins->ended = ended;
}

void sql_find_lock(struct sql_call *call, const struct source_settings *settings,
                   const struct env_addr *addr, const char *lock)
{
    static const struct client_handler handler = {.ready = trial_ask_for_lock,
                                                  .failed = trial_failed};
    trial_begin(call, &handler, settings, addr, nullptr, lock, strlen(lock) + 1);
}

void sql_try_login_at(struct sql_call *call, const struct env_addr *addr)
{
    sql_try_login(call, &cluster_state(call->control->cluster)->source, addr, nullptr, "", 1);
}

void sql_stop_trial_logins(struct control *control)
{
    while (control->accounts->trial_logins) {
        struct trial_login *r = control->accounts->trial_logins;
        control_reply_closing(r->request, false);
        client_end(&r->client);
        trial_free(r);
    }
}
