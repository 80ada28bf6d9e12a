/* test_previous.c: the formats of version 0.3. The samples of tests/e2e/cluster/test_releases.py
 * show that these are the bytes that 0.3 really writes. */
#include "protocol/admin/previous.h"
#include "protocol/base/err.h"
#include "raft/core/message.h"
#include "raft/state/previous.h"
#include "raft/state/servers.h"
#include "tests/unit/unit.h"

#include <string.h>

static int apply_at(struct state *s, struct buf *entry, uint32_t level)
{
    struct state_effect effect;
    entry_set_level(entry, level);
    int rv = state_apply(s, s->index + 1, entry->data, entry->len, &effect);
    buf_free(entry);
    return rv ? rv : effect.status;
}

static struct state *state_at(uint32_t level)
{
    struct state *s = state_new();
    s->members.level = level;
    return s;
}

static bool servers_are_equal(struct record_server a, struct record_server b)
{
    LOCAL_BUF(first, ENTRY_MAX);
    LOCAL_BUF(second, ENTRY_MAX);
    record_print(&(struct record){.kind = RECORD_SERVER, .server = a}, &first);
    record_print(&(struct record){.kind = RECORD_SERVER, .server = b}, &second);
    return !strcmp(buf_cstr(&first), buf_cstr(&second));
}

/* Does the server 8 come out of a snapshot as it went in? */
static bool survives_a_snapshot(const struct state *s)
{
    LOCAL_BUF(b, ENTRY_MAX);
    struct state *back = NULL;
    state_encode(s, &b);
    struct cur c = cur_of(b.data, b.len);
    bool is_same = (b.data[0] == PREVIOUS_STATE_VERSION) == (s->members.level == LEVEL_PREVIOUS) &&
                   !state_decode(&c, &back) &&
                   servers_are_equal(servers_get(s, 8), servers_get(back, 8));
    state_free(back);
    return is_same;
}

/* Otherwise a member of 0.3 would see another state than we do. */
static void every_reachable_status_survives_the_old_layout(void)
{
    struct server_status seen[512] = {{.state = STATE_REPLICA}};
    struct state *s = state_at(LEVEL_PREVIOUS);
    size_t n = 1;
    for (size_t i = 0; i < n; i++) {
        servers_set(s, &(struct record_server){.server_id = 8}, seen[i]);
        UNIT_REQUIRE(survives_a_snapshot(s));
        for (enum server_event event = 0; event < SERVER_EVENTS; event++) {
            struct server_status next = seen[i];
            size_t at = 0;
            (void)server_transition(&next, event, 1);
            while (at < n &&
                   (seen[at].state != next.state || seen[at].data != next.data ||
                    seen[at].startup != next.startup || seen[at].replaced_by != next.replaced_by)) {
                at++;
            }
            if (at == n) {
                seen[n++] = next;
            }
        }
    }
    UNIT_TRUE(n > SERVER_STATES);
    state_free(s);
}

static void marks_survive_at_each_level(void)
{
    struct record_server server = {.server_id = 8,
                                   .unfinished = UNFINISHED_RESTART | UNFINISHED_MOVE};
    for (uint32_t level = LEVEL_PREVIOUS; level <= FEATURE_LEVEL; level++) {
        for (unsigned bits = 0; bits < 16; bits++) {
            struct state *s = state_at(level);
            struct buf b = {.max = ENTRY_MAX};
            server.channel = (struct channel_notes){bits & 1, bits & 2, bits & 4 ? 1 << 30 : 3600};
            server.demotion_pending = bits & 8;
            entry_put_server(&b, &(struct entry_server){.server = server});
            UNIT_INT(apply_at(s, &b, level), 0);
            if (bits & 4 && level == LEVEL_PREVIOUS) {
                server.channel.delay = (1 << 22) - 1;
            }
            UNIT_TRUE(servers_are_equal(servers_get(s, 8), server));
            UNIT_TRUE(survives_a_snapshot(s));
            state_free(s);
        }
    }
}

static int set_at(struct state *s, const char *name, const char *value, uint32_t level)
{
    struct buf b = {.max = ENTRY_MAX};
    entry_put_setting(&b, name, value);
    return apply_at(s, &b, level);
}

static void what_depends_on_0_2_is_refused(void)
{
    struct state *s = state_new(), *back = NULL;
    UNIT_INT(set_at(s, "start_read_only", "on", 1), E_OBSOLETE);
    UNIT_TRUE(survives_a_snapshot(s)); /* a new cluster has no level either */

    s->members.level = LEVEL_PREVIOUS;
    UNIT_INT(set_at(s, "mode", "managed", 1), 0);
    servers_set(s, &(struct record_server){.server_id = 8, .address = "db8", .version = 0x2a2a2a2a},
                (struct server_status){0});
    LOCAL_BUF(b, ENTRY_MAX);
    state_encode(s, &b);
    uint8_t *version = memmem(b.data, b.len, "****", 4);
    UNIT_REQUIRE(version);
    version[4] = true; /* starts_read_only */
    struct cur c = cur_of(b.data, b.len);
    UNIT_INT(state_decode(&c, &back), E_OBSOLETE);
    state_free(s);
}

static void the_setting_protect_changes_the_mode_as_in_0_3(void)
{
    struct state *s = state_at(LEVEL_PREVIOUS);
    UNIT_INT(set_at(s, "mode", "managed", LEVEL_PREVIOUS), 0);
    UNIT_INT(set_at(s, "protect", "on", LEVEL_PREVIOUS), 0);
    UNIT_INT(state_mode(s), MODE_MANAGED);
    UNIT_INT(set_at(s, "protect", "off", LEVEL_PREVIOUS), 0);
    UNIT_INT(state_mode(s), MODE_COPY);
    UNIT_INT(set_at(s, "protect", "on", LEVEL_PREVIOUS), 0);
    UNIT_INT(state_mode(s), MODE_PROTECTED);
    state_free(s);
}

/* Stores the findings for the server 8, and returns them as they come out of a snapshot. */
static struct check_findings stored_at(uint32_t level, struct check_findings found)
{
    struct record r = {.kind = RECORD_CHECK, .check = {8, "errant", found}};
    struct state *s = state_at(level), *back = NULL;
    LOCAL_BUF(entry, ENTRY_MAX);
    LOCAL_BUF(snapshot, ENTRY_MAX);
    entry_put_record(&entry, &r);
    UNIT_INT(apply_at(s, &entry, level), 0);
    state_encode(s, &snapshot);
    struct cur c = cur_of(snapshot.data, snapshot.len);
    UNIT_INT(state_decode(&c, &back), 0);
    found = records_find(&back->records, &r)->check.found;
    UNIT_TRUE(check_findings_equal(&found, &records_find(&s->records, &r)->check.found));
    state_free(s);
    state_free(back);
    return found;
}

static void findings_are_one_sentence_until_the_level_has_risen(void)
{
    struct check_findings found = {.n = 0};
    UNIT_INT(stored_at(LEVEL_PREVIOUS, found).n, 0);
    check_findings_add(&found, finding_of(FOUND_wrong_value, "a", "b"));
    check_findings_add(&found, (struct finding){"of_a_later_version", {"c", "d"}});
    struct check_findings old = stored_at(LEVEL_PREVIOUS, found);
    UNIT_INT(old.n, 1);
    UNIT_STR(old.all[0].code, "text");
    UNIT_STR(old.all[0].values[0], "its errant is a, not b; of_a_later_version ('c', 'd')");

    for (int i = 0; i < CHECK_FINDINGS_MAX; i++) {
        check_findings_add(&found, finding_of(FOUND_lags, "3", ""));
    }
    struct check_findings present = stored_at(FEATURE_LEVEL, found);
    UNIT_TRUE(check_findings_equal(&present, &found));
    UNIT_STR(present.all[CHECK_FINDINGS_MAX - 1].code, "too_many");
}

static void the_longest_sentence_survives_at_each_level(void)
{
    struct finding_text longest = {""};
    memset(longest.text, 'x', sizeof longest.text - 1);
    memcpy(longest.text, "$H", 2);
    for (uint32_t level = LEVEL_PREVIOUS; level <= FEATURE_LEVEL; level++) {
        struct check_findings found = stored_at(level, previous_findings(longest.text));
        struct finding_text back = check_findings_text(&found, "errant", "db2");
        UNIT_STR(back.text, longest.text);
    }
}

UNIT_MAIN("previous", UNIT_TEST(findings_are_one_sentence_until_the_level_has_risen),
          UNIT_TEST(the_longest_sentence_survives_at_each_level),
          UNIT_TEST(every_reachable_status_survives_the_old_layout),
          UNIT_TEST(marks_survive_at_each_level), UNIT_TEST(what_depends_on_0_2_is_refused),
          UNIT_TEST(the_setting_protect_changes_the_mode_as_in_0_3))
