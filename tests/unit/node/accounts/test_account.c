/* test_account: which account a client gets; how failed logins are delayed; and that a change of an
 * account takes effect at once in its open sessions. */
#include "node/sql/view.h"
#include "protocol/policy/throttle.h"
#include "tests/unit/node/serve/serve_fixture.h"
#include "tests/unit/unit.h"

#include <stdlib.h>

/* ---- hosts ---- */

static void hosts_that_can_be(void)
{
    static const char *const good[] = {"%",
                                       "localhost",
                                       "LOCALHOST",
                                       "10.0.0.7",
                                       "::1",
                                       "fe80::1",
                                       "10.%",
                                       "10.0.0._",
                                       "fe80:%",
                                       "10.1.0.0/16",
                                       "10.1.0.0/255.255.0.0",
                                       "0.0.0.0/0",
                                       "10.1.2.3/32",
                                       "2001:db8::/32"};
    static const char *const bad[] = {
        "",           "db1",         "db1.example.com", "%.example.com",        "10.0.0",
        "10.0.0.256", "10.1.2.3/16", "10.1.0.0/33",     "10.1.0.0/255.0.255.0", "10.1.0.0/",
        "/8",         "10.1.0.0/a",  "10.1.0.0/8/8",    "2001:db8::/129",       "10.% "};
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        UNIT_TRUE(account_host_ok(good[i]) || !printf("# %s\n", good[i]));
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        UNIT_TRUE(!account_host_ok(bad[i]) || !printf("# %s\n", bad[i]));
    }
}

static void hosts_match(void)
{
    static const struct {
        const char *host, *address;
        bool is;
    } cases[] = {
        {"%", "10.0.0.7", true},
        {"%", "localhost", true},
        {"localhost", "localhost", true},
        {"localhost", "127.0.0.1", true},
        {"localhost", "::1", true},
        {"localhost", "10.0.0.7", false},
        {"127.0.0.1", "localhost", false},
        {"10.0.0.7", "10.0.0.7", true},
        {"10.0.0.7", "10.0.0.70", false},
        {"10.0.0.7", "::ffff:10.0.0.7", true},
        {"10.0.%", "::ffff:10.0.0.7", true},
        {"10.0.%", "10.1.0.7", false},
        {"10.0.0._", "10.0.0.7", true},
        {"10.0.0._", "10.0.0.17", false},
        {"10.%.7", "10.1.2.7", true},
        {"10.%.7", "10.1.2.71", false},
        {"::1", "0:0:0:0:0:0:0:1", true},
        {"2001:db8::/32", "2001:db8:1::5", true},
        {"2001:db8::/32", "2001:db9::5", false},
        {"2001:DB8:%", "2001:db8:1::5", true},
        {"10.1.0.0/16", "10.1.255.255", true},
        {"10.1.0.0/16", "10.2.0.0", false},
        {"10.1.0.0/255.255.0.0", "10.1.255.255", true},
        {"10.1.0.0/255.255.0.0", "10.2.0.0", false},
        {"0.0.0.0/0", "10.2.0.0", true},
        {"0.0.0.0/0", "::1", false},
        {"0.0.0.0/0", "localhost", false},
        {"10.1.2.4/30", "10.1.2.7", true},
        {"10.1.2.4/30", "10.1.2.8", false},
        {"10.%", "db1", false},
        {"%", "db1", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        if (!UNIT_INT(account_host_matches(cases[i].host, cases[i].address), cases[i].is)) {
            printf("# %s and %s\n", cases[i].host, cases[i].address);
        }
    }
}

/* The order in which the accounts were made does not matter. */
static void the_narrowest_host_wins(void)
{
    static const char *const hosts[] = {"%",           "10.%",     "10.1.%",   "10.0.0.0/8",
                                        "10.1.0.0/16", "10.1.2.3", "localhost"};
    static const char *const cases[][2] = {{"10.1.2.3", "10.1.2.3"},   {"10.1.2.4", "10.1.0.0/16"},
                                           {"10.2.0.1", "10.0.0.0/8"}, {"11.0.0.1", "%"},
                                           {"127.0.0.1", "localhost"}, {"localhost", "localhost"}};
    constexpr int N = sizeof hosts / sizeof *hosts;
    struct user_account users[N + 1];
    for (size_t turn = 0; turn < N; turn++) {
        memset(users, 0, sizeof users);
        for (size_t i = 0; i < N; i++) {
            snprintf(users[i].name, sizeof users[i].name, "a");
            snprintf(users[i].host, sizeof users[i].host, "%s", hosts[(i + turn) % N]);
        }
        snprintf(users[N].name, sizeof users[N].name, "b");
        snprintf(users[N].host, sizeof users[N].host, "10.1.2.3");
        for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
            const struct user_account *a = account_of_client(users, N + 1, "a", cases[i][0]);
            UNIT_REQUIRE(a != nullptr);
            UNIT_STR(a->host, cases[i][1]);
        }
        UNIT_TRUE(account_of_client(users, N + 1, "b", "10.1.2.4") == nullptr);
        UNIT_TRUE(account_of_client(users, N + 1, "A", "10.1.2.3") == nullptr);
    }
    struct user_account patterns[2] = {{.name = "a", .host = "10.%"},
                                       {.name = "a", .host = "10.1.%"}};
    UNIT_TRUE(account_of_client(patterns, 2, "a", "10.1.2.3") == &patterns[1]);
    UNIT_TRUE(account_of_client(patterns, 0, "a", "10.1.2.3") == nullptr);
}

/* ---- failed logins ---- */

/* An attacker need not wait for a refusal. If a right password were answered at once, a short
 * silence would already mean that the guess is wrong. */
static void a_right_guess_waits_like_a_wrong_one(void)
{
    struct client guesser, right, eye;
    node_begin(FLAVOUR_MYSQL);
    node.config.workers = 2; /* they share the throttle */
    node_serve();
    client_login(&eye, "eye", "glass");
    UNIT_TRUE(eye.in);
    client_close(&eye);
    for (unsigned i = 0; i < THROTTLE_BURST; i++) {
        client_login(&guesser, "repl", "guess");
        UNIT_TRUE(guesser.refused);
        UNIT_UINT(guesser.code, 1045);
        client_close(&guesser);
    }
    struct env_addr addr = {.is_path = true};
    struct client_auth_opts opts = {.user = "repl", .password = "guess", .local = true};
    snprintf(addr.host, sizeof addr.host, "%s", node.config.socket);
    client_connect(&guesser, &opts, &addr);
    opts.password = "secret";
    client_connect(&right, &opts, &addr);
    client_login(&eye, "eye", "glass"); /* it has logged in from here before */
    UNIT_TRUE(eye.in);
    UNIT_TRUE(!guesser.refused && !guesser.closed && !right.in && !right.closed);
    client_close(&eye);
    WAIT_FOR(guesser.refused && right.in);
    UNIT_UINT(guesser.code, 1045);
    client_close(&guesser);
    (void)client_ready(&right);
    UNIT_UINT(client_query(&right, "SELECT 1"), 0);
    client_close(&right);
    UNIT_UINT(atomic_load(&node.control.counters.logins_failed), THROTTLE_BURST + 1);
    UNIT_UINT(atomic_load(&node.control.counters.logins_delayed), 2);
    client_login(&guesser, "repl", "guess"); /* takes the turn that the right password has left */
    client_close(&guesser);
    opts.password = "guess";
    client_connect(&guesser, &opts, &addr); /* it still waits when the node ends */
    WAIT_FOR(atomic_load(&node.control.counters.logins_delayed) == 3);
    client_close(&guesser);
    node_end();
}

/* ---- encrypted passwords ---- */

static void publish(struct view *v)
{
    serve_publish(node.serve, v);
    view_unref(v);
}

/* Makes accounts whose passwords were set on a node with the secret `stored`. This node has the
 * secret `own`. */
static struct view *sealed_view(uint8_t stored, uint8_t own)
{
    static const uint8_t nonce[SEAL_NONCE] = "nonce";
    struct view *v = new_view(FLAVOUR_MYSQL);
    struct seal_key key;
    seal_key_derive(&key, (uint8_t[SEAL_KEY]){stored});
    seal_key_derive(&v->seal_key, (uint8_t[SEAL_KEY]){own});
    sha2_stored_set(&v->users[0].secret.stored, "secret", 6,
                    (const uint8_t *)"twenty bytes of salt");
    for (size_t i = 0; i < v->n_users; i++) {
        account_secret_seal(&v->users[i].secret, &key, nonce);
    }
    return v;
}

/* If the accounts were encrypted with another secret, the node can only use the salted hash. That
 * needs the password itself, which clients send only over a safe connection (here the local
 * socket). */
static void accounts_are_encrypted(void)
{
    struct client c, many[10];
    struct env_addr addr = {.is_path = true};
    struct client_auth_opts opts = {.user = "stranger", .password = "x", .local = true};
    node_begin(FLAVOUR_MYSQL);
    node.config.workers = 1;
    view_unref(node.view);
    node.view = sealed_view(1, 1);
    node_serve();
    client_login(&c, "eye", "glass");
    UNIT_TRUE(c.in);
    client_close(&c);
    publish(sealed_view(1, 2));
    client_login(&c, "eye", "glass");
    UNIT_TRUE(c.refused);
    client_close(&c);
    client_login(&c, "repl", "secret");
    UNIT_TRUE(c.in);
    client_close(&c);
    snprintf(addr.host, sizeof addr.host, "%s", node.config.socket);
    struct instant from = env_now(env);
    for (size_t i = 0; i < 10; i++) {
        client_connect(&many[i], &opts, &addr);
    }
    /* repl has logged in from here before, so it does not wait for the strangers' turns */
    client_login(&c, "repl", "secret");
    UNIT_TRUE(c.in && !many[9].refused);
    client_close(&c);
    for (size_t i = 0; i < 10; i++) {
        WAIT_FOR(many[i].refused);
        client_close(&many[i]);
    }
    UNIT_TRUE(time_ge(env_since(env, from), MILLISECONDS(9 * 20)));
    node_end();
}

/* ---- accounts change while sessions are open ---- */

static struct view *changed_view(void)
{
    struct view *v = new_view(FLAVOUR_MYSQL);
    v->n_users = 4;
    mem_free(v->users);
    v->users = mem_array(v->n_users, sizeof *v->users);
    account(&v->users[0], "repl", "secret", ROLE_REPLICA);
    account(&v->users[1], "eye", "glass", ROLE_MONITOR);
    account(&v->users[2], "local", "secret", ROLE_REPLICA);
    snprintf(v->users[2].host, sizeof v->users[2].host, "localhost");
    account(&v->users[3], "far", "secret", ROLE_REPLICA);
    snprintf(v->users[3].host, sizeof v->users[3].host, "10.0.0.7");
    return v;
}

static void changes_are_felt_at_once(void)
{
    struct client dumping, gone, eye, root;
    node_begin(FLAVOUR_MYSQL);
    load("mysql-9.7-all-events", 1);
    put_files(0, 1);
    WAIT_FOR(idle());
    node_serve();
    (void)client_open(&dumping);
    replica_variables(&dumping);
    dump_position(&dumping, node.files[0]->name, 4, 0);
    WAIT_FOR(dumping.n_stored > 0);
    client_login(&eye, "eye", "glass");
    (void)client_ready(&eye);
    publish(changed_view());
    client_login(&gone, "far", "secret");
    UNIT_TRUE(gone.refused);
    client_close(&gone);
    client_login(&gone, "local", "secret");
    (void)client_ready(&gone);
    UNIT_UINT(client_query(&gone, "SELECT CURRENT_USER()"), 0);
    UNIT_STR(result_value(&gone.result, 0, 0, nullptr), "local@localhost");
    client_login(&root, "root", nullptr);
    (void)client_ready(&root);
    UNIT_UINT(client_query(&eye, "FLUSH BINARY LOGS"), 0);

    /* repl may only monitor now, eye may only replicate, and local is gone */
    struct view *v = changed_view();
    v->users[0].roles = ROLE_MONITOR;
    v->users[1].roles = ROLE_REPLICA;
    v->users[2] = v->users[3];
    v->n_users = 3;
    publish(v);
    WAIT_FOR(dumping.closed && gone.closed);
    UNIT_UINT(dumping.code, 0);
    UNIT_UINT(client_query(&eye, "FLUSH BINARY LOGS"), 1227);
    UNIT_UINT(client_query(&root, "SELECT 1"), 0);
    client_close(&dumping);
    client_close(&gone);

    v = changed_view();
    v->users[1].locked = true;
    publish(v);
    WAIT_FOR(eye.closed);
    client_close(&eye);
    client_login(&eye, "eye", "glass");
    UNIT_TRUE(eye.refused);
    client_close(&eye);
    client_close(&root);
    node_end();
}

/* An account that may monitor sees all connections. Other accounts see only their own. */
static void the_processlist_shows_connections(void)
{
    struct client eye, a, b;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    (void)client_open(&a);
    (void)client_open(&b);
    client_login(&eye, "eye", "glass");
    uint32_t own = client_ready(&eye);
    UNIT_UINT(client_query(&eye, "SHOW PROCESSLIST"), 0);
    UNIT_UINT(eye.result.nrows, 3);
    unsigned repl = 0, sleeping = 0;
    for (size_t i = 0; i < eye.result.nrows; i++) {
        repl += strcmp(result_get(&eye.result, i, "User"), "repl") == 0;
        sleeping += strcmp(result_get(&eye.result, i, "Command"), "Sleep") == 0;
    }
    UNIT_UINT(repl, 2);
    UNIT_UINT(sleeping, 2);
    UNIT_UINT(strtoul(result_get(&eye.result, 2, "Id"), nullptr, 10), own);
    UNIT_UINT(client_query(&a, "SHOW FULL PROCESSLIST"), 0);
    UNIT_UINT(a.result.nrows, 2);
    client_close(&b);
    WAIT_FOR(serve_sessions(node.serve) == 2);
    UNIT_UINT(client_query(&a, "SHOW PROCESSLIST"), 0);
    UNIT_UINT(a.result.nrows, 1);
    client_close(&a);
    client_close(&eye);
    node_end();
}

static void warnings_are_shown_until_the_next_statement(void)
{
    struct client c;
    node_begin(FLAVOUR_MYSQL);
    node_serve();
    client_login(&c, "eye", "glass");
    (void)client_ready(&c);
    UNIT_UINT(client_query(&c, "FLUSH BINARY LOGS"), 0);
    UNIT_UINT(c.result.warnings, 1);
    for (int i = 0; i < 2; i++) {
        UNIT_UINT(client_query(&c, "SHOW WARNINGS"), 0);
        UNIT_UINT(c.result.nrows, 1);
        UNIT_STR(result_get(&c.result, 0, "Level"), "Warning");
        UNIT_TRUE(strstr(result_get(&c.result, 0, "Message"), "nothing was rotated") != nullptr);
    }
    UNIT_UINT(client_query(&c, "SHOW COUNT(*) WARNINGS"), 0);
    UNIT_STR(result_value(&c.result, 0, 0, nullptr), "1");
    UNIT_UINT(client_query(&c, "SHOW ERRORS"), 0);
    UNIT_UINT(c.result.nrows, 0);
    UNIT_UINT(client_query(&c, "FROBNICATE"), ER_PARSE);
    UNIT_UINT(client_query(&c, "SHOW ERRORS LIMIT 5"), 0);
    UNIT_STR(result_get(&c.result, 0, "Code"), "1064");
    UNIT_UINT(client_query(&c, "SHOW WARNINGS LIMIT 1, 5"), 0);
    UNIT_UINT(c.result.nrows, 0);
    UNIT_UINT(client_query(&c, "SHOW WARNINGS LIMIT 0"), 0);
    UNIT_UINT(c.result.nrows, 0);
    UNIT_UINT(client_query(&c, "SELECT 1"), 0);
    UNIT_UINT(client_query(&c, "SHOW WARNINGS"), 0);
    UNIT_UINT(c.result.nrows, 0);
    client_close(&c);
    node_end();
}

UNIT_MAIN("account", UNIT_TEST(accounts_are_encrypted), UNIT_TEST(hosts_that_can_be),
          UNIT_TEST(hosts_match), UNIT_TEST(the_narrowest_host_wins),

          UNIT_TEST(a_right_guess_waits_like_a_wrong_one), UNIT_TEST(changes_are_felt_at_once),
          UNIT_TEST(the_processlist_shows_connections),
          UNIT_TEST(warnings_are_shown_until_the_next_statement))
