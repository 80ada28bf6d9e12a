/* session.c: a client's connection: bytes, packets, login, commands. Statements run in
 * session_statements.c or in relay.c, dumps in dump.c.
 *
 * Happy path: the greeting is sent, and protocol/wire/auth_server does the login. Then commands run
 * one at a time. If a client sends commands without waiting for the answers, they wait in the wire,
 * and later in the kernel. The socket is not read while a statement runs on the loop, and while a
 * client does not read its answers.
 *
 * Failure modes: an invalid command gets error 1835, an unknown one error 1047, and the session
 * continues. After a packet that is out of order or too large, the client gets an error and the
 * session ends. An invalid TLS record ends it with a TLS alert. A client that has not logged in
 * after LOGIN_LIMIT is disconnected. That includes one whose password the throttle has not admitted
 * by then: a replica tries again after a closed connection, but not after "Access denied". */
#include "node/serve/session.h"

#include "node/serve/dump.h"
#include "node/serve/relay.h"
#include "protocol/admin/replica_user.h"
#include "protocol/admin/token.h"
#include "protocol/base/check.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "protocol/wire/auth_server.h"
#include "protocol/wire/result.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* time limit of a login */
constexpr struct duration LOGIN_LIMIT = SECONDS(10);

constexpr int LOGIN_PACKET_MAX = 16 << 10; /* bytes of a packet before the login is complete */
/* bytes of a packet, uncompressed, for accounts that are not for replicas */
constexpr int PACKET_MAX = 4 << 20;
/* the same for accounts of replicas: a GTID set with a million intervals is that large */
constexpr int REPLICA_PACKET_MAX = 16 << 20;

static void count_failed_login(struct session *s, const char *why);

/* ---- the end ---- */

static void session_run_end(struct env_msg *msg)
{
    struct session *s = CONTAINER_OF(msg, struct session, end_msg);
    if (s->relay && !relay_free(s->relay)) {
        return;
    }
    if (s->login.is_open) {
        count_failed_login(s, "the client did not complete the login");
    }
    worker_session_ended(s);
    dump_free(s->dump);
    server_auth_free(s->auth);
    session_drop_rest(s);
    session_close_statements(s);
    sql_session_free(&s->sql);
    wire_free(s->wire);
    mem_free(s->registered);
    mem_free(s->peer);
    mem_free(s);
}

void session_stop(struct session *s, enum session_end_reason why)
{
    if (session_is_over(s)) {
        if (s->relay && why == END_SHUTDOWN) {
            relay_abandon(s->relay);
        }
        return;
    }
    if (s->dump) {
        dump_stop(s->dump, why);
    } else if (s->state == SESSION_RELAYING) {
        relay_fail(s->relay,
                   why == END_SHUTDOWN ? "the node is shutting down" : "the connection was killed");
    }
    session_send_and_end(s);
}

void session_finish(struct session *s)
{
    if (session_is_over(s) || !s->dump || !dump_finish_transaction(s->dump)) {
        session_stop(s, END_SHUTDOWN);
    }
}

/* ---- login ---- */

/* Logs failed logins, at most once a second, so that somebody who tries passwords does not fill the
 * log. */
static void log_failed_login(const struct session *s, const char *why)
{
    struct worker *w = s->worker;
    struct instant now = env_now(s->env);
    w->logins_unlogged++;
    if (!time_is_set(w->login_logged_at) ||
        time_gt(time_diff(now, w->login_logged_at), SECONDS(1))) {
        env_log(s->env, ENV_WARN, "login failed id=%lu who=%s why=\"%s\" since_last_line=%zu",
                (unsigned long)s->sql.connection_id, session_name(s).text, why, w->logins_unlogged);
        w->login_logged_at = now;
        w->logins_unlogged = 0;
    }
}

/* NOTE_SESSION_BEGINS: the client has logged in, maybe for a second time as another user.
 * NOTE_LOGIN_REFUSED: `user` is an account for replicas. */
static void note_login(const struct session *s, enum serve_note_kind kind, const char *user)
{
    struct serve_replica who = {.connection_id = s->sql.connection_id};
    snprintf(who.user, sizeof who.user, "%s", user);
    snprintf(who.peer, sizeof who.peer, "%s", s->peer);
    snprintf(who.host, sizeof who.host, "%.63s", s->sql.host);
    session_note(s->worker, kind, &who);
}

static void count_failed_login(struct session *s, const char *why)
{
    atomic_fetch_add(&s->worker->host->counters->logins_failed, s->login.is_open);
    s->login.is_open = false;
    log_failed_login(s, why);
}

static void continue_login(struct session *s);
static void update_paused(struct session *s);
static void process_packets(struct session *s);

static void login_timer_fired(struct env_timer *timer)
{
    struct session *s = CONTAINER_OF(timer, struct session, timer);
    struct duration spent = env_since(s->env, s->login.since);
    if (!s->held || time_ge(spent, LOGIN_LIMIT)) {
        count_failed_login(s, s->held ? "too many logins have failed" : "timed out");
        session_end(s);
        return;
    }
    s->held = HELD_NOT;
    env_timer_start(timer, time_sub(LOGIN_LIMIT, spent));
    continue_login(s);
    session_flush(s);
    update_paused(s);
    process_packets(s);
}

static void begin_login(struct session *s)
{
    s->login = (struct session_login){.since = env_now(s->env)};
    env_timer_open(s->env, &s->timer, login_timer_fired);
    env_timer_start(&s->timer, LOGIN_LIMIT);
}

/* Finds the account that the client names. NULL if it may not be used on this connection. */
static const struct user_account *find_login_account(const struct session *s, const char *user)
{
    const struct user_account *account = view_user(s->worker->view, user, s->sql.host);
    bool barred = account &&
                  (account->locked || (account->require_tls && !wire_tls(s->wire) && !s->is_local));
    return barred ? nullptr : account;
}

[[nodiscard]] static int lookup_account_secret(void *arg, const char *user,
                                               struct account_secret *out)
{
    struct session *s = arg;
    const struct user_account *account = find_login_account(s, user);
    if (!account) {
        return E_NOTFOUND;
    }
    s->password_stamp = account_secret_stamp(&account->secret, &s->worker->view->seal_key);
    *out = account->secret;
    account_secret_open(out, &s->worker->view->seal_key);
    return 0;
}

/* NULL: the session is root's on the local socket, or its account was dropped. */
static const struct user_account *session_account(const struct session *s)
{
    return s->sql.by_socket ? nullptr
                            : view_account(s->worker->view, s->sql.user, s->sql.account_host);
}

/* holdfast-watch logs in on behalf of its HTTP clients. Nobody else is believed. */
static const char *client_address(const struct session *s)
{
    const char *named = server_auth_result(s->auth)->for_address;
    return s->socket_roles && named[0] ? named : s->sql.host;
}

/* Has the generated password of this session's account been replaced since the login? Such a
 * session must end, because someone else may have the old password. Sessions of accounts that an
 * operator has created survive a change of the password. */
static bool password_was_rotated(const struct session *s, const struct user_account *account)
{
    return account_is_generated(account->name) &&
           account_secret_stamp(&account->secret, &s->worker->view->seal_key) != s->password_stamp;
}

static bool adopt_account(struct session *s, const struct server_auth_result *r)
{
    const struct user_account *account = r->by_socket ? nullptr : find_login_account(s, r->user);
    if (!r->by_socket && (!account || password_was_rotated(s, account))) {
        return false; /* the account was changed while the client answered */
    }
    s->sql.by_socket = r->by_socket;
    s->sql.roles = r->by_socket ? s->socket_roles : account->roles;
    /* Under the name root, holdfast-watch could kill the sessions of administrators. */
    snprintf(s->sql.user, sizeof s->sql.user, "%s",
             s->sql.roles & ROLE_WATCH ? WATCH_USER : r->user);
    snprintf(s->sql.account_host, sizeof s->sql.account_host, "%s",
             r->by_socket ? "localhost" : account->host);
    struct audit_author *author = &s->sql.author;
    author->origin = r->by_socket && s->is_child ? AUDIT_BY_JOB : AUDIT_BY_ACCOUNT;
    snprintf(author->address, sizeof author->address, "%.63s", client_address(s));
    snprintf(author->system_user, sizeof author->system_user, "%.32s",
             s->is_local ? r->os_user : "");
    session_clean_name(author->address);
    session_clean_name(author->system_user);
    return true;
}

static void admit_client(struct session *s)
{
    struct errmsg em = {""};
    if (server_auth_admit(s->auth, s->wire, &em) < 0) {
        session_send_and_end(s);
        return;
    }
    server_auth_free(s->auth);
    s->auth = nullptr;
    wire_set_max_packet(s->wire, s->sql.roles & ROLE_REPLICA ? REPLICA_PACKET_MAX : PACKET_MAX);
}

/* Each database server has an account for its replication and one for its gate, which are named
 * after its server_id. Returns that id, or 0 for any other name. */
static uint32_t server_of_account(const char *user)
{
    const char *number = strrchr(user, '_');
    uint32_t server_id = number ? (uint32_t)strtoul(number + 1, nullptr, 10) : 0;
    char replica[32], gate[32];
    snprintf(replica, sizeof replica, REPLICA_USER_FORMAT, server_id);
    snprintf(gate, sizeof gate, GATE_USER_FORMAT, server_id);
    return !strcmp(user, replica) || !strcmp(user, gate) ? server_id : 0;
}

constexpr int OF_SOCKET = 256;
constexpr int OF_SERVER = 8;

/* The node's jobs and holdfast-watch use the local socket. */
static size_t session_reserve(const struct session *s)
{
    return s->sql.by_socket ? OF_SOCKET : server_of_account(s->sql.user) ? OF_SERVER : 0;
}

constexpr int LINES_OF_ADMIN = 20;

/* Gates, probes and monitoring systems log in all the time. So a client gets a limited number of
 * lines in each period, and its further logins are counted in its next line. The node's own jobs
 * are logged only at the debug level. */
static void log_login(const struct session *s, const struct server_auth_result *r)
{
    constexpr struct duration PERIOD = SECONDS(600);
    struct audit_author author = sql_session_author(&s->sql);
    struct author_text who = sql_author_text(&author);
    uint32_t sum = crc32c_of(0, who.text, strlen(who.text));
    struct logged_login *last = &s->worker->logged_logins[sum % WORKER_BUCKETS];
    struct instant now = env_now(s->env);
    if (last->sum != sum || time_ge(time_diff(now, last->since), PERIOD)) {
        *last = (struct logged_login){
            .sum = sum, .unlogged = last->sum == sum ? last->unlogged : 0, .since = now};
    }
    uint32_t logins = last->unlogged + 1;
    bool is_quiet = author.origin == AUDIT_BY_JOB ||
                    last->lines >= (author.origin == AUDIT_BY_ADMIN ? LINES_OF_ADMIN : 1);
    last->lines += !is_quiet;
    last->unlogged = is_quiet ? logins : 0;
    env_log(s->env, is_quiet ? ENV_DEBUG : ENV_INFO,
            "login id=%lu %s program=%s plugin=%s tls=%s since_last_line=%lu",
            (unsigned long)s->sql.connection_id, who.text, s->program, auth_plugin_name(r->plugin),
            s->sql.tls_version ? s->sql.tls_version : "no", (unsigned long)logins);
}

static void session_logged_in(struct session *s)
{
    const struct server_auth_result *r = server_auth_result(s->auth);
    if (!adopt_account(s, r)) {
        session_end(s);
        return;
    }
    env_timer_close(&s->timer);
    if (!budget_log_in(&s->worker->anchor->budget, &s->memory, s->sql.user, session_reserve(s))) {
        log_failed_login(s, "too many connections");
        session_refuse(s);
        return;
    }
    s->caps = r->caps;
    s->many = r->caps & CAP_MULTI_STATEMENTS;
    snprintf(s->program, sizeof s->program, "%.31s", r->program_name);
    session_clean_name(s->program);
    s->sql.vars = sql_vars_new();
    if (wire_tls(s->wire)) {
        s->sql.tls_version = tls_version(wire_tls(s->wire));
        s->sql.tls_cipher = tls_cipher(wire_tls(s->wire));
    }
    log_login(s, r);
    session_enter(s, SESSION_READY);
    note_login(s, NOTE_SESSION_BEGINS, s->sql.user);
    snprintf(s->sql.db, sizeof s->sql.db, "%.64s", r->db);
    if (session_account(s) && session_account(s)->relay.is_on) {
        s->relay = relay_new(s, r->charset, r->db); /* the server will check the database */
    }
    admit_client(s);
}

static void refuse_login(struct session *s, int code, const char *why)
{
    const char *user = server_auth_result(s->auth)->user;
    const struct user_account *account = view_user(s->worker->view, user, s->sql.host);
    if (code == E_DENIED && account && account->roles & ROLE_REPLICA) {
        note_login(s, NOTE_LOGIN_REFUSED, user);
    }
    count_failed_login(s, why);
    session_send_and_end(s);
}

static enum guesser_trust trust_of_client(const struct session *s, const char *user)
{
    const struct user_account *account = find_login_account(s, user);
    if (!account || !(account->roles & (ROLE_REPLICA | ROLE_GATE)) || account->roles & ROLE_ADMIN) {
        return GUESSER_STRANGER;
    }
    struct record key = {.kind = RECORD_SERVER, .server.server_id = server_of_account(user)};
    if (!key.server.server_id) {
        return GUESSER_REPLICA;
    }
    const struct record *known = records_find(&s->worker->view->records, &key);
    struct env_addr home;
    /* A worker resolves no names, so a server that is known by one may be at any address. */
    return known && !s->is_local && !env_addr_parse(known->server.address, 0, &home, nullptr) &&
                   (!host_is_numeric(home.host) || !strcmp(home.host, s->sql.host))
               ? GUESSER_SERVER_AT_HOME
               : GUESSER_SERVER;
}

/* On the local socket, each system user counts as an address. */
static struct guesser guesser_of_client(const struct session *s)
{
    const char *user = server_auth_result(s->auth)->user, *address = client_address(s);
    return guesser_of(user, s->is_local && address == s->sql.host ? s->peer : address,
                      trust_of_client(s, user));
}

/* Charges the checks that the last packet has caused. Returns for how long the answer has to be
 * held back; 0: not at all. The answer to a right password waits like any other, or its speed would
 * be the verdict. */
static struct duration throttle_login(struct session *s)
{
    struct serve_anchor *all = s->worker->anchor;
    struct session_login *l = &s->login;
    struct instant now = env_now(s->env);
    struct duration wait = {};
    pthread_mutex_lock(&all->throttle_lock);
    if (!l->checks && !throttle_admits(all->throttle, &l->guesser, now)) {
        /* Soon at first: the logins of a connection pool return their charges in a moment. */
        wait = time_add(MILLISECONDS(20 + s->sql.connection_id % 20),
                        duration_div(time_diff(now, l->since), 4));
        s->held = HELD_VERDICT;
    }
    for (; !s->held && l->checks < server_auth_result(s->auth)->checks; l->checks++) {
        throttle_charge(all->throttle, &l->guesser, now);
    }
    if (!s->held && l->verdict == SERVER_AUTH_DONE) {
        throttle_passed(all->throttle, &l->guesser, now);
    } else if (!s->held && !l->has_turn && server_auth_wants_password(s->auth)) {
        l->has_turn = true;
        wait = throttle_turn(all->throttle, &l->guesser, now);
        s->held = time_is_set(wait) ? HELD_TURN : HELD_NOT;
    }
    pthread_mutex_unlock(&all->throttle_lock);
    return wait;
}

/* Acts on the verdict about the last packet, as soon as the throttle allows that. */
static void continue_login(struct session *s)
{
    struct session_login *l = &s->login;
    struct duration wait = l->is_open ? throttle_login(s) : DURATION_ZERO;
    if (time_eq(wait, DURATION_MAX)) {
        count_failed_login(s, "too many logins are waiting for a password check");
        session_end(s);
    } else if (time_is_set(wait)) {
        atomic_fetch_add(&s->worker->host->counters->logins_delayed,
                         s->held == HELD_VERDICT && !l->has_waited);
        l->has_waited = true;
        env_timer_start(&s->timer, wait);
    } else if (l->verdict == SERVER_AUTH_DONE) {
        l->is_open = false;
        session_logged_in(s);
    } else if (l->verdict < 0) {
        refuse_login(s, l->verdict, err_text(l->verdict));
    }
}

static void take_login_packet(struct session *s, const struct packet *p)
{
    struct errmsg em = {""};
    s->login.verdict = server_auth_packet(s->auth, s->wire, p, &em);
    const struct server_auth_result *r = server_auth_result(s->auth);
    if (r->checks && !r->by_socket && !s->login.is_open) {
        s->login.is_open = true;
        s->login.guesser = guesser_of_client(s);
    }
    if (s->login.verdict == E_TLS) {
        refuse_login(s, E_TLS, em.text);
    } else {
        continue_login(s);
    }
}

void session_accounts_changed(struct session *s)
{
    if (s->state == SESSION_LOGIN || session_is_over(s) || s->sql.by_socket) {
        return;
    }
    const struct user_account *account = session_account(s);
    bool may_dump = account && account->roles & ROLE_REPLICA;
    s->sql.roles = account ? account->roles : 0;
    if (!account || account->locked || (s->state == SESSION_DUMPING && !may_dump)) {
        env_log(s->env, ENV_INFO, "session ends id=%lu who=%s why=\"%s\"",
                (unsigned long)s->sql.connection_id, session_name(s).text,
                account && !account->locked ? "its account has lost REPLICATION SLAVE"
                : account                   ? "its account is locked"
                                            : "its account was dropped");
        session_stop(s, END_KILLED);
    } else if (password_was_rotated(s, account)) {
        env_log(s->env, ENV_INFO, "session ends id=%lu who=%s why=\"its password was replaced\"",
                (unsigned long)s->sql.connection_id, session_name(s).text);
        session_stop(s, END_KILLED);
    } else if (s->state == SESSION_DUMPING && dump_filter_is_outdated(s->dump)) {
        env_log(s->env, ENV_INFO,
                "session ends id=%lu who=%s why=\"its account gets other events now\"",
                (unsigned long)s->sql.connection_id, session_name(s).text);
        session_stop(s, END_KILLED);
    } else if (s->relay && !s->dump && !account->relay.is_on) {
        relay_fail(s->relay, "it was switched off for this account");
    }
}

static struct server_auth *new_server_auth(struct session *s)
{
    const struct view *view = s->worker->view;
    s->sql.greeted_without_files = view->flavour == FLAVOUR_NONE;
    struct server_auth_opts opts = {
        .version = view->version,
        .thread_id = s->sql.connection_id,
        .plugin = view->flavour == FLAVOUR_MARIADB ? AUTH_NATIVE : AUTH_SHA2,
        .tls = view->tls,
        .rsa = view->rsa,
        .full = view_may_ask_password(view),
        .peer_host = s->sql.host,
        .is_local = s->is_local,
        .admit_root = s->socket_roles != 0,
        .owner_admits = true,
        .lookup = lookup_account_secret,
        .lookup_arg = s,
    };
    env_random(s->env, opts.salt, sizeof opts.salt);
    return server_auth_new(&opts);
}

/* ---- commands ---- */

[[nodiscard]] static int run_query_command(struct session *s, const struct packet *p,
                                           struct errmsg *em)
{
    const char *text;
    size_t n;
    int rv = command_query(p, s->caps, &text, &n, em);
    if (!rv) {
        session_run(s, text, n, false);
    }
    return rv;
}

[[nodiscard]] static int run_kill_command(struct session *s, const struct packet *p,
                                          struct errmsg *em)
{
    uint32_t id;
    char text[32];
    int rv = command_kill(p, &id, em);
    if (!rv) {
        snprintf(text, sizeof text, "KILL %lu", (unsigned long)id);
        session_run(s, text, strlen(text), false);
    }
    return rv;
}

[[nodiscard]] static int run_init_db_command(struct session *s, const struct packet *p,
                                             struct errmsg *em)
{
    char name[sizeof s->sql.db];
    int rv = command_init_db(p, name, sizeof name, em);
    if (!rv) {
        memcpy(s->sql.db, name, sizeof name);
        put_ok_info(s->wire, s->caps, &(struct ok_info){.status = session_status(s)});
    }
    return rv;
}

static void put_statistics(struct session *s)
{
    char text[200];
    struct wall_time now = env_wall(s->env), started = s->worker->host->started_wall;
    unsigned long long seconds = duration_s(time_diff_or_zero(now, started)),
                       questions = s->worker->host->counters->questions;
    snprintf(
        text, sizeof text,
        "Uptime: %llu  Threads: %zu  Questions: %llu  Slow queries: 0  Opens: 0  Open tables: 0  Queries per second avg: %.3f",
        seconds, s->worker->n_sessions, questions,
        (double)questions / (double)(seconds ? seconds : 1));
    wire_put(s->wire, text, strlen(text));
}

/* Sets whether a command may have several statements. */
[[nodiscard]] static int take_set_option(struct session *s, const struct packet *p,
                                         struct errmsg *em)
{
    bool off;
    int rv = command_set_option(p, &off, em);
    if (!rv) {
        s->many = !off;
        put_end(s->wire, s->caps, session_status(s), 0);
    }
    return rv;
}

/* A new login on the same connection. If it fails, the connection ends. */
static void session_change_user(struct session *s, const struct packet *p)
{
    struct errmsg em = {""};
    s->auth = new_server_auth(s);
    begin_login(s);
    if (server_auth_change_user(s->auth, s->wire, p, s->caps, wire_tls(s->wire), &em) < 0) {
        session_send_and_end(s);
        return;
    }
    session_close_statements(s);
    sql_vars_free(s->sql.vars);
    s->sql.vars = nullptr;
    s->sql.roles = 0;
    mem_free(s->registered);
    s->registered = nullptr;
    session_enter(s, SESSION_LOGIN);
}

void session_reset(struct session *s)
{
    session_close_statements(s);
    sql_session_free(&s->sql);
    s->sql.vars = sql_vars_new();
    s->sql.autocommit_off = s->sql.skips_replication = false;
}

uint16_t session_status(const struct session *s)
{
    return s->status & ~(s->sql.autocommit_off ? STATUS_AUTOCOMMIT : 0);
}

[[nodiscard]] static int register_replica(struct session *s, const struct packet *p,
                                          struct errmsg *em)
{
    struct register_slave r;
    int rv = command_register_slave(p, &r, em);
    if (rv == E_TOOBIG) {
        put_err_text(s->wire, ER_UNKNOWN, nullptr, em->text);
        return 0;
    }
    if (rv) {
        return rv;
    }
    if (!(s->sql.roles & ROLE_REPLICA)) {
        put_err(s->wire, ER_ACCESS_DENIED, nullptr,
                "Access denied for user '%s'@'%s' (using password: YES)", s->sql.user, s->sql.host);
        return 0;
    }
    if (dump_was_sent_away(s->worker, r.server_id)) {
        put_err(s->wire, ERROR_no_majority, "HY000", "%.500s", s->worker->stale);
        return 0;
    }
    session_clean_name(r.host);
    mem_free(s->registered);
    s->registered = mem_dup(&r, sizeof r);
    put_ok(s->wire, s->caps);
    return 0;
}

/* The machine of a replica must not be able to speak for the source's barrier. */
[[nodiscard]] static int begin_feed(struct session *s, const struct packet *p)
{
    struct cur c = cur_of(p->data + 1, p->len - 1);
    uint32_t server_id = cur_u32(&c);
    bool is_its_gate = s->sql.roles & ROLE_GATE && server_of_account(s->sql.user) == server_id;
    if (!cur_ok(&c) || !server_id) {
        return E_MALFORMED;
    }
    if (session_account(s) && (is_its_gate || s->sql.roles & ROLE_ADMIN)) {
        session_become_feed(s, server_id);
    } else {
        session_note_access(s, "FEED", true);
        put_err(s->wire, ER_ACCESS_DENIED, nullptr,
                "Access denied; this needs the account " GATE_USER_FORMAT, server_id);
    }
    return 0;
}

/* Runs one command. Afterwards the answer is in the wire, or the session waits for the loop, is a
 * dump, or is over. */
static void session_command(struct session *s, const struct packet *p)
{
    struct errmsg em = {""};
    int rv = 0;
    unsigned command = packet_kind(p);
    switch (command) {
    case COM_QUIT: session_end(s); return;
    case COM_QUERY: rv = run_query_command(s, p, &em); break;
    case COM_PROCESS_KILL: rv = run_kill_command(s, p, &em); break;
    case COM_INIT_DB: rv = run_init_db_command(s, p, &em); break;
    case COM_PING:
        put_ok_info(s->wire, s->caps, &(struct ok_info){.status = session_status(s)});
        break;
    case COM_STATISTICS: put_statistics(s); break;
    case COM_CHANGE_USER: session_change_user(s, p); return;
    case COM_RESET_CONNECTION:
        session_reset(s);
        put_ok(s->wire, s->caps);
        break;
    case COM_STMT_PREPARE: session_prepare(s, p); break;
    case COM_STMT_EXECUTE: rv = session_execute(s, p, &em); break;
    case COM_STMT_SEND_LONG_DATA: session_take_long_data(s, p); break;
    case COM_STMT_FETCH: rv = session_fetch(s, p, &em); break;
    case COM_STMT_RESET: rv = session_reset_statement(s, p, &em); break;
    case COM_STMT_CLOSE: session_close_statement(s, p); break;
    case COM_SET_OPTION: rv = take_set_option(s, p, &em); break;
    case COM_FIELD_LIST:
        put_err_text(
            s->wire, ER_NOT_SUPPORTED_YET, nullptr,
            "a node cannot list fields; use SHOW COLUMNS and the relay: holdfast user set NAME --relay");
        break;
    case COM_REGISTER_SLAVE: rv = register_replica(s, p, &em); break;
    case COM_FEED: rv = begin_feed(s, p); break;
    case COM_BINLOG_DUMP:
    case COM_BINLOG_DUMP_GTID: dump_begin(s, p); break;
    default: put_err(s->wire, ER_UNKNOWN_COM, nullptr, "Unknown command"); break;
    }
    if (rv) {
        put_err(s->wire, ER_MALFORMED_PACKET, nullptr, "Malformed communication packet.");
    }
    if (s->state == SESSION_READY) {
        wire_seq_reset(s->wire);
    }
}

/* ---- bytes ---- */

static void update_paused(struct session *s)
{
    if (session_is_over(s)) {
        return;
    }
    bool paused = s->state == SESSION_WAITING || s->state == SESSION_RESTING || s->held ||
                  (s->state == SESSION_RELAYING && wire_pending(s->wire)) ||
                  (s->state == SESSION_READY &&
                   env_stream_pending(s->stream) > SESSION_ANSWERS_MAX);
    if (paused != s->paused) {
        s->paused = paused;
        env_stream_pause(s->stream, paused);
    }
}

static void session_take_packet(struct session *s, const struct packet *p)
{
    switch (s->state) {
    case SESSION_LOGIN: take_login_packet(s, p); break;
    case SESSION_READY:
        if (!s->relay || !relay_take_command(s->relay, p)) {
            session_command(s, p);
        }
        break;
    case SESSION_DUMPING:
        if (p->len == 1 && packet_kind(p) == COM_QUIT) {
            session_end(s);
        } /* any other packet is ignored, such as a semi-sync ACK */
        break;
    case SESSION_WAITING:
    case SESSION_RESTING:
    case SESSION_RELAYING:
    case SESSION_OVER: CHECK(false);
    }
}

static void end_after_bad_packet(struct session *s, int code, const struct errmsg *em)
{
    env_log(s->env, ENV_INFO, "session ends id=%lu peer=%s why=\"%s\"",
            (unsigned long)s->sql.connection_id, s->peer, em->text);
    if (wire_is_open(s->wire)) { /* in the middle of an event, where no error packet can be sent */
        session_end(s);
        return;
    }
    if (code == E_TOOBIG) {
        put_err(s->wire, ER_NET_PACKET_TOO_LARGE, nullptr,
                "Got a packet bigger than 'max_allowed_packet' bytes");
    } else if (code == E_MALFORMED) {
        put_err(s->wire, ER_NET_PACKETS_OUT_OF_ORDER, nullptr, "Got packets out of order");
    }
    session_send_and_end(s);
}

/* Handles the packets that have arrived, as long as the session may go on. */
static void process_packets(struct session *s)
{
    struct packet p;
    struct errmsg em = {""};
    int rv = 0;
    while (!session_is_over(s) && !s->paused && s->state != SESSION_RELAYING &&
           (rv = wire_next(s->wire, &p, &em)) > 0) {
        session_take_packet(s, &p);
        session_flush(s);
        update_paused(s);
    }
    if (!session_is_over(s) && rv < 0) {
        end_after_bad_packet(s, rv, &em);
    }
    session_flush(s); /* a TLS handshake has output without packets */
    if (!session_is_over(s)) {
        (void)session_may_use(s, 0);
    }
}

static void session_readable(void *owner, const uint8_t *data, size_t n)
{
    struct session *s = owner;
    struct errmsg em = {""};
    int rv = wire_feed(s->wire, data, n, &em);
    if (rv == E_CLOSED) {
        session_end(s);
        return;
    }
    process_packets(s); /* after an error, this handles the packets before it, and then the error */
    if (s->state == SESSION_RELAYING) {
        update_paused(s);
    }
}

static void session_drained(void *owner)
{
    struct session *s = owner;
    if (s->dump) {
        dump_drained(s->dump);
    } else if (s->state == SESSION_RELAYING) {
        relay_drained(s->relay);
    } else if (s->paused) {
        if (s->state == SESSION_RESTING) {
            session_enter(s, SESSION_READY);
            session_run_rest(s);
        }
        update_paused(s);
        process_packets(s);
    }
}

static void session_closed(void *owner, int, const char *why)
{
    struct session *s = owner;
    env_log(s->env, ENV_DEBUG, "session ends id=%lu peer=%s why=\"%s\"",
            (unsigned long)s->sql.connection_id, s->peer, why);
    session_end(s);
}

void session_answered(struct session *s, struct reply *reply)
{
    CHECK(s->state == SESSION_WAITING);
    session_enter(s, SESSION_READY);
    if (reply->again) {
        session_run_again(s, reply);
    } else {
        session_put_reply(s, reply);
    }
    session_run_rest(s);
    session_flush(s);
    update_paused(s);
    process_packets(s);
}

void session_relayed(struct session *s, const struct packet *for_node)
{
    session_enter(s, SESSION_READY);
    if (for_node) {
        session_command(s, for_node);
    } else {
        wire_seq_reset(s->wire);
    }
    session_flush(s);
    update_paused(s);
    process_packets(s);
}

/* ---- open ---- */

void session_refuse(struct session *s)
{
    put_err(s->wire, ER_CON_COUNT, nullptr, "Too many connections");
    session_send_and_end(s);
}

struct session *session_new(struct worker *worker, struct env_socket *socket,
                            uint32_t connection_id, bool greets)
{
    static const struct env_stream_handler handler = {
        .readable = session_readable, .drained = session_drained, .closed = session_closed};
    struct env_peer peer = *env_socket_peer(socket); /* env_attach takes the socket */
    struct session *s = MEM_NEW(struct session, .worker = worker, .env = worker->env,
                                .status = STATUS_AUTOCOMMIT, .sql.env = worker->env,
                                .sql.files = &worker->sub, .sql.connection_id = connection_id,
                                .end_msg.run = session_run_end);
    int rv = env_attach(s->env, socket, &handler, s, &s->stream);
    if (rv) {
        env_log(s->env, ENV_WARN, "connection dropped peer=%s why=\"%s\"", peer.text, err_text(rv));
        mem_free(s);
        return nullptr;
    }
    s->peer = mem_str(peer.text);
    s->is_local = peer.is_local;
    s->is_child = peer.is_child;
    s->sql.author = (struct audit_author){
        .node = worker->view->node_id, .has_uid = peer.is_local, .uid = peer.uid};
    if (peer.is_local && (peer.uid == 0 || peer.uid == worker->own_uid)) {
        s->socket_roles = ROLE_REPLICA | ROLE_MONITOR | ROLE_ADMIN;
    } else if (peer.is_local && peer.uid == worker->host->watch_uid) {
        s->socket_roles = ROLE_MONITOR | ROLE_WATCH;
    }
    snprintf(s->sql.host, sizeof s->sql.host, "%s", peer.host);
    s->wire = wire_new(LOGIN_PACKET_MAX);
    begin_login(s);
    if (greets) {
        s->auth = new_server_auth(s);
        server_auth_start(s->auth, s->wire);
        session_flush(s);
    }
    return s;
}
