/* test_throttle.c: how many guesses an attacker gets, and who still gets in meanwhile. */
#include "protocol/base/env.h"
#include "protocol/base/mem.h"
#include "protocol/policy/throttle.h"
#include "tests/unit/unit.h"

#include <stdio.h>

static struct throttle *t;
static struct instant now;

static void begin_with_new_throttle(void)
{
    mem_free(t);
    t = throttle_new();
    now = instant_from_ns(duration_ns(SECONDS(5)));
}

static bool try_login(const char *user, const char *address, enum guesser_trust trust,
                      bool is_right)
{
    struct guesser g = guesser_of(user, address, trust);
    if (!throttle_admits(t, &g, now)) {
        return false;
    }
    throttle_charge(t, &g, now);
    if (is_right) {
        throttle_passed(t, &g, now);
    }
    return true;
}

static bool log_in(const char *user, const char *address, enum guesser_trust trust)
{
    return try_login(user, address, trust, true);
}

/* Tries 1000 times a second, for a minute, with the accounts u0... from the addresses a0... Returns
 * the number of checks. */
static unsigned attack(unsigned users, unsigned addresses, enum guesser_trust trust)
{
    unsigned checks = 0;
    for (unsigned i = 0; i < 60000; i++) {
        char user[16], address[16];
        snprintf(user, sizeof user, "u%u", i % users);
        snprintf(address, sizeof address, "a%u", i % addresses);
        now = time_add(now, MILLISECONDS(1));
        checks += try_login(user, address, trust, false);
    }
    return checks;
}

static void the_rate_is_limited_for_addresses_and_for_accounts(void)
{
    begin_with_new_throttle();
    UNIT_UINT(attack(1, 1, GUESSER_STRANGER), THROTTLE_BURST + 19);
    begin_with_new_throttle();
    UNIT_UINT(attack(60000, 1, GUESSER_STRANGER), THROTTLE_BURST + 59);
    begin_with_new_throttle();
    UNIT_UINT(attack(1, 10, GUESSER_STRANGER), THROTTLE_ACCOUNT_BURST + 119);
    begin_with_new_throttle();
    UNIT_UINT(attack(1, 60000, GUESSER_STRANGER),
              THROTTLE_ACCOUNT_BURST + THROTTLE_FIRST_TRIES + 119);
    begin_with_new_throttle();
    UNIT_UINT(attack(1, 10, GUESSER_SERVER), THROTTLE_ACCOUNT_BURST + 119);
    now = time_add(now, SECONDS(600)); /* old failures are forgotten */
    UNIT_TRUE(log_in("u0", "a0", GUESSER_STRANGER));
}

static void right_passwords_cost_nothing_and_reset_nothing(void)
{
    begin_with_new_throttle();
    for (unsigned i = 0; i < 1000; i++) {
        char user[16];
        snprintf(user, sizeof user, "user%u", i / 10);
        UNIT_TRUE(log_in(user, "a0", GUESSER_STRANGER));
    }
    UNIT_TRUE(log_in("u0", "a0", GUESSER_STRANGER));
    unsigned checks = 0;
    for (unsigned i = 0; i < 1000; i++) {
        checks += try_login("boss", "a0", GUESSER_STRANGER, false);
        UNIT_TRUE(log_in("u0", "a0", GUESSER_STRANGER));
    }
    UNIT_UINT(checks, THROTTLE_BURST);
    UNIT_UINT(attack(1, 1, GUESSER_STRANGER), THROTTLE_BURST + 19); /* a known pair has its limit */
}

static void strangers_lock_nobody_out(void)
{
    begin_with_new_throttle();
    UNIT_TRUE(log_in("u0", "known", GUESSER_STRANGER));
    (void)attack(1, 30, GUESSER_STRANGER);
    UNIT_TRUE(log_in("u0", "new", GUESSER_STRANGER));
    (void)attack(1, 60000, GUESSER_STRANGER);
    UNIT_TRUE(!log_in("u0", "newer", GUESSER_STRANGER));
    UNIT_TRUE(log_in("u0", "newer", GUESSER_REPLICA));
    (void)attack(59999, 60000, GUESSER_STRANGER); /* all tables overflow */
    (void)attack(1, 60000, GUESSER_STRANGER);
    UNIT_TRUE(log_in("u0", "known", GUESSER_STRANGER));

    begin_with_new_throttle();
    (void)attack(60000, 1, GUESSER_STRANGER);
    UNIT_TRUE(!log_in("repl", "a0", GUESSER_STRANGER));
    UNIT_TRUE(log_in("repl", "a0", GUESSER_REPLICA));
    UNIT_TRUE(log_in("u0", "a0", GUESSER_SERVER_AT_HOME));
    (void)attack(1, 1, GUESSER_SERVER);
    UNIT_TRUE(log_in("u0", "a0", GUESSER_SERVER));
}

static void a_flood_of_names_resets_no_limit(void)
{
    unsigned checks = 0;
    begin_with_new_throttle();
    for (unsigned i = 0; i < 100000; i++) {
        char name[16];
        snprintf(name, sizeof name, "n%u", i);
        checks += try_login(i % 100 ? name : "boss", name, GUESSER_STRANGER, false) && !(i % 100);
    }
    UNIT_TRUE(checks <= THROTTLE_ACCOUNT_BURST + THROTTLE_FIRST_TRIES);
}

static void strangers_take_turns(void)
{
    struct guesser a = guesser_of("a", "a0", GUESSER_STRANGER),
                   b = guesser_of("b", "a0", GUESSER_STRANGER);
    struct duration last = {}, wait;
    unsigned n = 0;
    begin_with_new_throttle();
    for (; !time_eq(wait = throttle_turn(t, &a, now), DURATION_MAX); n++) {
        UNIT_TRUE(n == 0 ? !time_is_set(wait) : time_gt(wait, last));
        last = wait;
    }
    UNIT_TRUE(n > 10 && n < 1000 && time_le(last, SECONDS(3)));
    UNIT_TIME(throttle_turn(t, &b, now), DURATION_MAX);
    throttle_passed(t, &b, now);
    UNIT_TRUE(!time_is_set(throttle_turn(t, &b, now)));
    UNIT_TRUE(!time_is_set(throttle_turn(t, &a, time_add(now, SECONDS(10)))));
}

UNIT_MAIN("throttle", UNIT_TEST(the_rate_is_limited_for_addresses_and_for_accounts),
          UNIT_TEST(right_passwords_cost_nothing_and_reset_nothing),
          UNIT_TEST(strangers_lock_nobody_out), UNIT_TEST(a_flood_of_names_resets_no_limit),
          UNIT_TEST(strangers_take_turns))
