/* old_secrets.c: remembers which secrets are to be replaced, because a removed member knew them or
 * because a rotation has begun.
 *
 * At such a moment the leader stores a checksum of each secret, its mark. A secret is old for as
 * long as its mark is in that list. So no command has to report what it has replaced, and an
 * interrupted one cannot leave a wrong record. A mark could help to guess a password, so the list
 * is encrypted.
 *
 * Failure mode: this node cannot decrypt the list. It then lists nothing, and reports
 * password_unreadable for the other passwords. */
#include "node/accounts/accounts_impl.h"
#include "node/accounts/handlers.h"

#include "protocol/admin/token.h"
#include "protocol/base/crc.h"
#include "protocol/base/mem.h"
#include "raft/core/message.h"
#include "raft/state/credentials.h"
#include "raft/state/servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

constexpr int NAMED_MAX = 12; /* a problem names this many secrets, and counts the others */

enum secret_kind {
    SECRET_CLUSTER,
    SECRET_ARCHIVE,
    SECRET_SERVER,
    SECRET_SUPPLIED,
    SECRET_ACCOUNT,
    SECRET_RELAY
};

static const struct {
    const char *name, *phrase;
} KINDS[] = {[SECRET_CLUSTER] = {"cluster", "the cluster secret"},
             [SECRET_ARCHIVE] = {"archive", "the key of the archive"},
             [SECRET_SERVER] = {"server", "the nodes' accounts on "},
             [SECRET_SUPPLIED] = {"supplied", "the database account "},
             [SECRET_ACCOUNT] = {"account", ""},
             [SECRET_RELAY] = {"relay", "the relay's account "}};

struct secret {
    enum secret_kind kind;
    const char *name;
    uint32_t mark;
    bool is_rotated;    /* by holdfast rotate accounts */
    bool renews_itself; /* its host replaces it when a rotation has begun */
};

/* ---- the secrets that exist now ---- */

struct secrets {
    struct secret *all;
    size_t n;
};

static void secrets_free(struct secrets *list)
{
    mem_free(list->all);
}

#define LOCAL_SECRETS(name) __attribute__((cleanup(secrets_free))) struct secrets name

/* `value` is anything that changes whenever the secret does, and at no other time. */
static struct secret *secrets_add(struct secrets *list, enum secret_kind kind, const char *name,
                                  const void *value, size_t n)
{
    struct secret *s = &list->all[list->n++];
    *s = (struct secret){kind, name,
                         .mark = crc32c_of(crc32c_of(kind, name, strlen(name)), value, n)};
    return s;
}

static void secrets_add_supplied(struct secrets *list, const struct seal_key *key, const char *user,
                                 const char stored[SOURCE_PASSWORD_SIZE], struct seal seal)
{
    char password[SOURCE_PASSWORD_SIZE];
    memcpy(password, stored, sizeof password);
    if (seal_open(&seal, key, password, sizeof password) && password[0]) {
        secrets_add(list, SECRET_SUPPLIED, user, password, strnlen(password, sizeof password));
    }
    explicit_bzero(password, sizeof password);
}

/* A token creates an account that requires TLS. A gate that was configured manually has no place
 * for a new password. */
static void secrets_add_account(struct secrets *list, const struct seal_key *key,
                                const struct user_account *a)
{
    bool is_of_host = token_is_host_account(a->name);
    if (a->relay.is_on || account_is_generated(a->name)) {
        uint32_t stamp = account_secret_stamp(&a->secret, key);
        struct secret *s = secrets_add(list, a->relay.is_on ? SECRET_RELAY : SECRET_ACCOUNT,
                                       a->name, &stamp, sizeof stamp);
        s->renews_itself = is_of_host && a->require_tls;
        s->is_rotated = !a->relay.is_on && (!is_of_host || s->renews_itself);
    }
}

static struct secrets secrets_list(const struct control *control)
{
    const struct state *state = cluster_state(control->cluster);
    const struct seal_key *key = cluster_seal_key(control->cluster);
    const struct record_failover_account *failover = servers_account(state);
    const char *archive_key = state_archive(state)->key_id;
    const struct record_credential *c;
    struct secrets list = {
        .all = mem_array(5 + state->records.n + state->n_users, sizeof *list.all)};
    if (key->id) {
        secrets_add(&list, SECRET_CLUSTER, "", &key->id, sizeof key->id);
    }
    if (key->other_id) {
        secrets_add(&list, SECRET_CLUSTER, "", &key->other_id, sizeof key->other_id);
    }
    if (archive_key[0]) {
        secrets_add(&list, SECRET_ARCHIVE, "", archive_key, strlen(archive_key));
    }
    for (size_t at = 0; (c = credentials_next(state, &at));) { /* new accounts get new names */
        const char *user =
            c->logins[c->logins[OWN_FAILOVER].user[0] ? OWN_FAILOVER : OWN_REPLICATION].user;
        if (user[0]) {
            secrets_add(&list, SECRET_SERVER, c->address, user, strlen(user))->is_rotated = true;
        }
    }
    secrets_add_supplied(&list, key, state->source.user, state->source.password,
                         state->source.seal);
    if (failover) {
        secrets_add_supplied(&list, key, failover->user, failover->password, failover->seal);
    }
    for (size_t i = 0; i < state->n_users; i++) {
        secrets_add_account(&list, key, &state->users[i]);
    }
    return list;
}

/* ---- the stored marks ---- */

static const struct record_old_secrets *marks_stored(const struct control *control)
{
    return &records_get(&cluster_state(control->cluster)->records, RECORD_OLD_SECRETS)->old_secrets;
}

static struct record_old_secrets marks_open(const struct control *control)
{
    struct record_old_secrets m = *marks_stored(control);
    if (!seal_open(&m.seal, cluster_seal_key(control->cluster), m.marks, sizeof m.marks)) {
        m.n = 0;
    }
    return m;
}

static bool marks_have(const struct record_old_secrets *m, const struct secret *s)
{
    uint8_t mark[sizeof *m->marks];
    uint32_t i = 0;
    le_put(mark, s->mark, sizeof mark);
    while (i < m->n && memcmp(m->marks[i], mark, sizeof mark) != 0) {
        i++;
    }
    return i < m->n;
}

static void marks_add(struct record_old_secrets *m, const struct secret *s)
{
    if (m->n < OLD_SECRETS_MAX) {
        le_put(m->marks[m->n++], s->mark, sizeof s->mark);
    } else {
        m->has_more = true;
    }
}

/* The cluster secret is listed once, also while a node has two. */
static struct secrets secrets_list_old(const struct control *control)
{
    struct record_old_secrets m = marks_open(control);
    struct secrets all = m.n ? secrets_list(control) : (struct secrets){}, old = {.all = all.all};
    for (size_t i = 0; i < all.n; i++) {
        if (marks_have(&m, &all.all[i]) && !(all.all[i].kind == SECRET_CLUSTER && old.n)) {
            old.all[old.n++] = all.all[i];
        }
    }
    return old;
}

/* Returns a member that has been removed or replaced since the marks were stored, or 0. One that is
 * being removed gets entries until that is complete. */
static uint64_t find_departed_member(const struct control *control)
{
    const struct state_members *members = &cluster_state(control->cluster)->members;
    const struct record_old_secrets *stored = marks_stored(control);
    uint64_t id = members->n_retired > stored->removals ? members->retired[members->n_retired - 1]
                                                        : 0;
    bool is_leaving = false;
    for (const struct member_plan *p = members->plans; p < members->plans + members->n_plans; p++) {
        if (p->again && p->counter > stored->counter) {
            return p->id;
        }
        is_leaving |= p->goal == MEMBER_GONE;
    }
    return is_leaving ? 0 : id;
}

bool old_secrets_have_missed_removal(const struct control *control)
{
    return find_departed_member(control) != 0;
}

void old_secrets_put_removal(const struct control *control, struct buf *entry)
{
    const struct state_members *members = &cluster_state(control->cluster)->members;
    LOCAL_SECRETS(all) = secrets_list(control);
    struct record r = {.kind = RECORD_OLD_SECRETS,
                       .old_secrets = {.removals = members->n_retired,
                                       .counter = members->counter,
                                       .member = find_departed_member(control)}};
    for (size_t i = 0; i < all.n; i++) {
        marks_add(&r.old_secrets, &all.all[i]);
    }
    passwords_put_record(control, &r, entry);
}

/* What ALTER OLD SECRETS adds to the list. */
enum marking { MARK_ALL, MARK_ACCOUNTS, MARK_NOTHING, MARKINGS };

static bool build_old_secrets(struct control *control, const void *what, struct reply *,
                              struct buf *entry)
{
    enum marking marking = *(const enum marking *)what;
    struct record_old_secrets before = marks_open(control);
    struct record r = {.kind = RECORD_OLD_SECRETS,
                       .old_secrets = {.removals = before.removals,
                                       .counter = before.counter,
                                       .is_rotating = marking == MARK_ACCOUNTS,
                                       .has_more = marking != MARK_NOTHING && before.has_more}};
    LOCAL_SECRETS(all) = secrets_list(control);
    for (size_t i = 0; marking != MARK_NOTHING && i < all.n; i++) {
        const struct secret *s = &all.all[i];
        bool is_old = marks_have(&before, s),
             is_key = s->kind == SECRET_CLUSTER || s->kind == SECRET_ARCHIVE;
        if (is_old || s->is_rotated || (is_key && marking == MARK_ALL)) {
            marks_add(&r.old_secrets, s);
        }
        r.old_secrets.member = is_old ? before.member : r.old_secrets.member;
    }
    passwords_put_record(control, &r, entry);
    return true;
}

/* ---- statements and the problem ---- */

void sql_alter_old_secrets(struct sql_call *call)
{
    static const char *const words[MARKINGS] = {"ROTATE ALL", "ROTATE ACCOUNTS", "FORGET"};
    enum marking marking = 0;
    while (marking < MARKINGS && !sql_match(call, words[marking])) {
        marking++;
    }
    if (marking < MARKINGS ? sql_expect_end(call) : sql_syntax(call)) {
        sql_propose(call, build_old_secrets, &marking, sizeof marking);
    }
}

/* A host waits for the rotation, because until the cluster secret is replaced, a removed member
 * could learn its new password too. */
void sql_show_old_secrets(struct sql_call *call)
{
    if (!sql_expect_end(call)) {
        return;
    }
    LOCAL_SECRETS(old) = secrets_list_old(call->control);
    struct table *table = table_for(ANSWER_OLD_SECRET);
    for (const struct secret *s = old.all; s && s < old.all + old.n; s++) {
        if (call->session->roles & SQL_MONITOR || !strcmp(s->name, call->session->user)) {
            TABLE_ROW(table, KINDS[s->kind].name, s->name,
                      s->renews_itself && marks_stored(call->control)->is_rotating ? "yes" : "no");
        }
    }
    reply_rows(call->reply, table);
}

void old_secrets_find_problem(const struct control *control, struct problem_list *list)
{
    const struct record_old_secrets *m = marks_stored(control);
    LOCAL_SECRETS(old) = secrets_list_old(control);
    LOCAL_BUF(text, RUN_TEXT_MAX);
    bool has_archive_key = false;
    if (!old.n && !m->has_more) {
        return;
    }
    if (m->member) {
        buf_printf(&text,
                   "node %" PRIu64
                   " was removed or replaced, and knew secrets that are still in use%s: ",
                   m->member, m->is_rotating ? " (their rotation is half done)" : "");
    } else {
        buf_str(&text, "a rotation is half done, and has not replaced ");
    }
    for (size_t i = 0; i < old.n && i < NAMED_MAX; i++) {
        buf_printf(&text, "%s%s%s", i ? ", " : "", KINDS[old.all[i].kind].phrase, old.all[i].name);
        has_archive_key |= old.all[i].kind == SECRET_ARCHIVE;
    }
    if (old.n > NAMED_MAX) {
        buf_printf(&text, " and %zu more (SHOW OLD SECRETS)", old.n - NAMED_MAX);
    }
    buf_str(&text, m->has_more ? "; others could not be remembered" : "");
    problem_advise(problem_add(list, PROBLEM_old_secrets, "cluster", "%s", buf_cstr(&text)),
                   "Replace them. If nobody can have them, run ALTER OLD SECRETS FORGET instead",
                   "holdfast rotate all%s --db-user USER", has_archive_key ? " NEW_KEY_FILE" : "");
}
