/* sql_keys.c: one node's steps in the rotation of the members' secret and of its certificates.
 * `holdfast rotate` (tools/setup/rotate.c) sends them, and waits until every member has taken one
 * before it sends the next.
 *
 * Happy path: the leader passes a step on to all members. Each changes its files and reads them
 * again on another thread, and then uses what it has read. The files are the only record of the
 * progress.
 *
 * Failure modes: a step that fails changes nothing in use, and SHOW CLUSTER KEYS has the reason.
 * Each step can be repeated. */
#include "node/accounts/accounts_impl.h"
#include "node/accounts/handlers.h"
#include "node/admin/gather.h"
#include "node/identity/certificate.h"
#include "node/identity/member_tls.h"
#include "protocol/admin/backups.h"
#include "protocol/admin/token.h"
#include "protocol/base/mem.h"
#include "protocol/base/check.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int SECRET_BYTES = 32;
constexpr int SECRET_SIZE = 257;

enum key_step { STEP_RELOAD, STEP_PREPARE, STEP_SWITCH, STEP_FINISH, KEY_STEPS };
static const char *const STEP_WORDS[KEY_STEPS] = {"RELOAD", "PREPARE", "SWITCH", "FINISH"};

struct key_work {
    struct env_msg msg;
    struct control *control; /* NULL: the node is closing */
    struct env *loop, *thread;
    const struct config *config;
    bool is_for_secret;
    enum key_step step;
    char next[SECRET_SIZE]; /* for STEP_PREPARE */
    uint32_t id;            /* of the new secret, for the later steps */
    uint32_t running_id;
    uint16_t ports[CLUSTER_MEMBERS_MAX];

    int code;
    struct errmsg why;
    struct node_keys keys;
};

/* ---- on the thread ---- */

static void work_drop_keys(struct key_work *w)
{
    member_keys_free(&w->keys.members);
    certificate_close(&w->keys.certificate);
}

[[nodiscard]] static int work_load_members(struct key_work *w)
{
    member_keys_free(&w->keys.members);
    int rv = member_tls_open(w->thread, w->config, &w->keys.members, &w->why);
    const struct seal_key *key = &w->keys.members.seal_key;
    if (!rv && key->id != w->running_id && key->other_id != w->running_id) {
        rv = err_set(&w->why, E_INVALID, "%s no longer has the secret that this node uses",
                     w->config->raft_secret_file);
    }
    return rv;
}

/* The file decides, not the memory: several nodes of a test cluster may share it. */
[[nodiscard]] static int work_change_secret(struct key_work *w)
{
    int rv = work_load_members(w);
    const struct seal_key *key = &w->keys.members.seal_key;
    struct secret_file file = w->keys.members.file;
    struct span next = {(const uint8_t *)w->next, strlen(w->next)};
    if (rv || w->step == STEP_RELOAD) {
        return rv;
    }
    if (w->step == STEP_PREPARE && !file.other_is_previous) {
        if (file.other.len == next.len && !memcmp(file.other.data, next.data, next.len)) {
            return 0;
        }
        file.other = next;
    } else if (w->step == STEP_SWITCH && key->other_id == w->id && !file.other_is_previous) {
        file = (struct secret_file){file.other, file.current, true};
    } else if (w->step == STEP_FINISH && key->id == w->id && file.other_is_previous) {
        file.other.len = 0;
    } else if (w->step == STEP_PREPARE || key->id != w->id) {
        return err_set(&w->why, E_INVALID, "%s is at another step of a rotation",
                       w->config->raft_secret_file);
    } else {
        return 0;
    }
    rv = secret_file_write(w->thread, w->config, &file, w->ports, &w->why);
    return rv ? rv : work_load_members(w);
}

[[nodiscard]] static int work_change_certificates(struct key_work *w)
{
    int rv = w->step == STEP_PREPARE  ? certificate_prepare_next(w->thread, w->config, &w->why)
             : w->step == STEP_SWITCH ? certificate_take_next(w->thread, w->config, &w->why)
                                      : 0;
    rv = rv ? rv : certificate_open(w->thread, w->config, &w->keys.certificate, &w->why);
    w->keys.reconnects = w->step == STEP_SWITCH && w->config->raft_ssl_cert[0];
    return !rv && w->keys.reconnects ? work_load_members(w) : rv;
}

static void work_done(struct env_msg *msg);

static void work_run(struct env_msg *msg)
{
    struct key_work *w = CONTAINER_OF(msg, struct key_work, msg);
    w->code = w->is_for_secret ? work_change_secret(w) : work_change_certificates(w);
    env_post_run(w->loop, &w->msg, work_done);
}

/* ---- on the loop ---- */

static void work_use_keys(struct key_work *w)
{
    struct control *control = w->control;
    const struct seal_key *old = cluster_seal_key(control->cluster),
                          *new = &w->keys.members.seal_key;
    bool drops_secret = new->id && old->other_id && !new->other_id;
    if (!w->code && drops_secret && old->other_is_previous && passwords_count_old(control)) {
        w->code = err_set(&w->why, E_INVALID, "some passwords still need the previous secret");
    }
    snprintf(control->accounts->key_error, sizeof control->accounts->key_error, "%s",
             w->code ? w->why.text : "");
    if (w->code) {
        env_log(w->loop, ENV_ERROR, "keys: step %s has failed: %s", STEP_WORDS[w->step],
                w->why.text);
        return;
    }
    /* Whoever has stolen the previous secret may be connected as a member. */
    w->keys.reconnects |= drops_secret && !w->config->raft_ssl_cert[0];
    if (w->step != STEP_RELOAD) {
        env_log(w->loop, ENV_INFO, "keys: rotating the %s step=%s",
                w->is_for_secret ? "secret" : "certificates", STEP_WORDS[w->step]);
    }
    control->use_keys(control, &w->keys);
    if (!w->is_for_secret && w->step == STEP_PREPARE) {
        buf_reset(&control->certificate_readers);
    } else if (!w->is_for_secret) {
        control->certificate_loads++;
    }
}

static void work_done(struct env_msg *msg)
{
    struct key_work *w = CONTAINER_OF(msg, struct key_work, msg);
    if (w->control) {
        env_join(w->thread);
        w->control->accounts->key_work = nullptr;
        work_use_keys(w);
    }
    work_drop_keys(w);
    explicit_bzero(w, sizeof *w);
    mem_free(w);
}

void keys_stop(struct control *control)
{
    struct key_work *w = control->accounts->key_work;
    if (w) {
        env_join(w->thread); /* it has posted its message by now, and work_done frees it */
        w->control = nullptr;
        control->accounts->key_work = nullptr;
    }
}

static void work_begin(struct sql_call *call, const struct key_work *wanted)
{
    struct control *control = call->control;
    struct cluster_member_info infos[CLUSTER_MEMBERS_MAX];
    struct env_addr addr;
    if (control->accounts->key_work) {
        sql_fail(call, ERROR_busy, "the previous step of the rotation is still running");
        return;
    }
    if (wanted->step == STEP_FINISH && passwords_count_old(control)) {
        sql_fail(call, ERROR_busy, "some passwords still need the previous secret");
        return;
    }
    struct key_work *w = mem_dup(wanted, sizeof *wanted);
    w->control = control;
    w->loop = control->loop;
    w->config = control->config;
    w->running_id = cluster_seal_key(control->cluster)->id;
    for (size_t i = 0, n = cluster_infos(control->cluster, infos, CLUSTER_MEMBERS_MAX); i < n;
         i++) {
        w->ports[i] = env_addr_parse(infos[i].address, 0, &addr, nullptr) ? 0 : addr.port;
    }
    if (env_spawn(control->loop, "keys", &w->thread)) {
        explicit_bzero(w, sizeof *w);
        mem_free(w);
        sql_fail(call, ERROR_busy, "cannot start a thread");
        return;
    }
    control->accounts->key_work = w;
    env_post_run(w->thread, &w->msg, work_run);
}

/* ---- the statements ---- */

static struct table *keys_own_row(struct control *control)
{
    const struct seal_key *key = cluster_seal_key(control->cluster);
    struct table *table = table_for(ANSWER_KEY);
    TABLE_ROW(table, cluster_id(control->cluster), control->accounts->key_work ? "busy" : "idle",
              control->accounts->key_error, key->id, key->other_is_previous ? 0 : key->other_id,
              key->other_is_previous ? key->other_id : 0, (uint64_t)passwords_count_old(control),
              control->config->raft_secret_file,
              control->config->mysql_ssl_cert[0] ? "configured"
              : control->next_certificate        ? "next"
                                                 : "own",
              buf_cstr(&control->certificate_readers));
    return table;
}

static void keys_gathered(void *arg, const struct gathered *all)
{
    struct sql_request *request = arg;
    struct table *table = table_for(ANSWER_KEY);
    for (size_t row = 0; row < table_rows(all->rows); row++) {
        table_copy_row(table, all->rows, row);
    }
    for (size_t i = 0; i < all->n_silent; i++) {
        TABLE_ROW(table, all->silent[i].id, "silent", all->silent[i].why, 0u, 0u, 0u, 0u, "", "",
                  "");
    }
    reply_rows(&request->reply, table);
    control_reply(request);
}

/* `question` NULL: only this node answers. */
static void keys_reply(struct sql_call *call, const char *question)
{
    if (question) {
        call->later = true;
        gather_rows(call->control, call->session, question, keys_own_row(call->control),
                    keys_gathered, call->request);
    } else {
        reply_rows(call->reply, keys_own_row(call->control));
    }
}

void sql_show_keys(struct sql_call *call)
{
    keys_reply(call, sql_row_has(call, "LOCAL") ? nullptr : "SHOW LOCAL KEYS");
}

/* A repeated step passes on the secret that the leader has already. */
static void choose_next_secret(const struct control *control, char next[SECRET_SIZE])
{
    uint8_t random[SECRET_BYTES];
    if (control->next_secret.len) {
        snprintf(next, SECRET_SIZE, "%.*s", (int)control->next_secret.len,
                 control->next_secret.data);
    } else {
        env_random(control->loop, random, sizeof random);
        hex_write(next, random, sizeof random);
        explicit_bzero(random, sizeof random);
    }
}

static void read_key_step(struct sql_call *call, bool is_local, struct key_work *w)
{
    while (w->step < KEY_STEPS && !sql_take_word(call, STEP_WORDS[w->step])) {
        w->step++;
    }
    if (w->step == KEY_STEPS || (w->step == STEP_FINISH && !w->is_for_secret)) {
        sql_syntax(call);
    } else if (w->is_for_secret && w->step > STEP_PREPARE) {
        sql_read_u32(call, &w->id);
    } else if (w->is_for_secret && w->step == STEP_PREPARE && is_local) {
        (void)(sql_need_word(call, "IDENTIFIED") && sql_need_word(call, "BY") &&
               sql_read_text(call, "IDENTIFIED BY", w->next, sizeof w->next));
        if (!call->failed && (strlen(w->next) < 16 || strpbrk(w->next, " \t\r\n"))) {
            sql_fail(call, ERROR_invalid_argument, "a secret is one word of at least 16 bytes");
        }
    } else if (w->is_for_secret && w->step == STEP_PREPARE) {
        choose_next_secret(call->control, w->next);
    }
}

void sql_alter_keys(struct sql_call *call)
{
    struct control *control = call->control;
    bool is_local = sql_row_has(call, "LOCAL");
    struct key_work w = {.is_for_secret = sql_row_has(call, "SECRET")};
    LOCAL_SECRET(question, LOOP_TEXT_MAX);
    read_key_step(call, is_local, &w);
    if (call->failed || !sql_expect_end(call)) {
        return;
    }
    if (w.is_for_secret ? !cluster_seal_key(control->cluster)->id : !control->tls) {
        sql_fail(call, ERROR_not_supported, "this node has no %s",
                 w.is_for_secret ? "[raft] secret_file" : "certificate");
    } else {
        work_begin(call, &w);
    }
    buf_printf(&question, "ALTER LOCAL %s %s", w.is_for_secret ? "SECRET" : "CERTIFICATES",
               STEP_WORDS[w.step]);
    if (w.next[0]) {
        buf_str(&question, " IDENTIFIED BY '");
        for (const char *c = w.next; *c; c++) {
            buf_printf(&question, *c == '\'' || *c == '\\' ? "\\%c" : "%c", *c);
        }
        buf_str(&question, "'");
    } else if (w.id) {
        buf_printf(&question, " %" PRIu32, w.id);
    }
    explicit_bzero(&w, sizeof w);
    if (!call->failed) {
        keys_reply(call, is_local ? nullptr : buf_cstr(&question));
    }
}
