/* audit_trail.c: makes the notes of the audit trail, logs them, and gets them into the replicated
 * state; see audit_trail.h.
 *
 * Happy path: the note about a change of the state is a part of that change's entry. Any other note
 * waits in the outbox of its node. At most twice a second, the leader stores the outbox in an
 * entry.
 *
 * Failure modes: without a leader, notes stay in the outbox. They are lost if the node ends
 * meanwhile, so that only its log has them. If the leader's answer is lost, a note can be stored
 * twice. */
#include "node/admin/audit_trail.h"

#include "protocol/base/mem.h"
#include "protocol/base/text.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int OUTBOX_MAX = 256;
/* further notes of an account are only counted, unless it is an admin */
constexpr int OUTBOX_OF_ACCOUNT = 32;
/* the values for audit_note.repeats_s */
constexpr struct duration ROUTINE_REPEATS_TIME = SECONDS(86400);
constexpr struct duration JOB_REPEATS_TIME = SECONDS(3600);
constexpr struct duration CLIENT_REPEATS_TIME = SECONDS(60);
constexpr int QUOTAS = 64; /* the last one is for all accounts that have found no other */

/* Counts the journal lines of one account and one kind, within CLIENT_REPEATS_TIME. */
struct line_quota {
    const char *kind; /* NULL: the slot is free */
    char account[sizeof((struct audit_author *)0)->account];
    struct instant since;
    uint64_t lines; /* `lines` includes those that were dropped */
};

static const char REFUSED[] = "refused"; /* a kind that only the journal has */

struct audit_trail {
    struct control *control;
    struct buf described; /* the texts of audit_trail_describe, each with its NUL */
    struct buf unlogged;  /* the notes of the entry that is being proposed, for the journal */
    struct line_quota quotas[QUOTAS];
    struct audit outbox, sent; /* `sent` is on its way to the leader, or must be sent again */
    bool is_sending;
    struct instant next_send; /* the earliest time for that, by the loop's clock */
};

struct audit_trail *audit_trail_new(struct control *control)
{
    return MEM_NEW(struct audit_trail, .control = control, .described.max = ENTRY_MAX,
                   .unlogged.max = ENTRY_MAX);
}

void audit_trail_free(struct audit_trail *t)
{
    if (t) {
        buf_free(&t->described);
        buf_free(&t->unlogged);
        audit_free(&t->outbox);
        audit_free(&t->sent);
        mem_free(t);
    }
}

/* ---- notes ---- */

/* A hash can be written without quotes, as 0x2441..., which is a word too. */
static bool is_keyword(const struct sql_token *token)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_";
    return token->kind == TOKEN_WORD && !token->text[strspn(token->text, letters)];
}

/* The numbers of a ROUTINE statement are left out, so that its repetitions have the same text. */
static void put_token(struct buf *b, const struct sql_token *token, bool is_routine)
{
    bool is_shown = token->is_public || token->kind == TOKEN_MARK || is_keyword(token) ||
                    (token->kind == TOKEN_NUMBER && !is_routine);
    bool has_quotes = token->kind != TOKEN_WORD && token->kind != TOKEN_NUMBER &&
                      token->kind != TOKEN_MARK && token->kind != TOKEN_SYSTEM;
    buf_str(b, token->kind == TOKEN_USER ? "@" : token->kind == TOKEN_SYSTEM ? "@@" : "");
    buf_str(b, has_quotes ? "'" : "");
    const char *c = is_shown ? token->text : "?";
    while (token->kind == TOKEN_NUMBER && c[0] == '0' && c[1]) {
        c++;
    }
    for (; *c; c++) {
        buf_str(b, has_quotes && *c == '\'' ? "'" : "");
        buf_u8(b, (uint8_t)*c);
    }
    buf_str(b, has_quotes ? "'" : "");
}

char *audit_trail_text_of(const struct sql_statement *s)
{
    LOCAL_BUF(b, SIZE_MAX);
    const struct sql_token *tokens = s->tokens.tokens;
    for (size_t i = s->begins_at; i < s->tokens.n; i++) {
        buf_str(&b, b.len && tokens[i].at > tokens[i - 1].end ? " " : "");
        put_token(&b, &tokens[i], s->row->where & ROUTINE);
    }
    return mem_str(buf_cstr(&b));
}

static struct audit_note make_note(const struct audit_trail *t, enum audit_kind kind,
                                   const struct audit_author *author, const char *text)
{
    struct wall_time now = env_wall(t->control->loop);
    struct audit_note note = {
        .first = now, .last = now, .times = 1, .kind = kind, .author = *author};
    note.repeats_s = author->origin == AUDIT_BY_JOB ? duration_s(JOB_REPEATS_TIME)
                     : author->origin != AUDIT_BY_ADMIN || kind == AUDIT_READ
                         ? (int)duration_s(CLIENT_REPEATS_TIME)
                         : 0;
    text_shorten(note.text, sizeof note.text, text);
    return note;
}

static struct audit_note note_of_statement(const struct audit_trail *t, enum audit_kind kind,
                                           const struct sql_statement *s, const char *text)
{
    struct audit_author author = sql_session_author(&s->session);
    struct audit_note note = make_note(t, kind, &author, text);
    note.repeats_s = s->row->where & ROUTINE ? duration_s(ROUTINE_REPEATS_TIME) : note.repeats_s;
    return note;
}

/* ---- the journal ---- */

/* Progress reports and the work of jobs get a line only for the first of their repetitions. */
static bool is_routine_repetition(const struct audit_trail *t, const struct audit_note *note)
{
    return note->repeats_s > duration_s(CLIENT_REPEATS_TIME) &&
           (audit_find_repeated(&cluster_state(t->control->cluster)->audit, note) ||
            audit_find_repeated(&t->sent, note) || audit_find_repeated(&t->outbox, note));
}

static bool quota_allows_line(struct audit_trail *t, const char *kind, const char *account)
{
    struct line_quota *shared = &t->quotas[QUOTAS - 1], *own = shared;
    for (struct line_quota *q = t->quotas; q < shared; q++) {
        if (q->kind ? q->kind == kind && !strcmp(q->account, account) : own == shared) {
            own = q;
        }
    }
    if (!own->kind) {
        *own = (struct line_quota){.kind = own == shared ? "any" : kind,
                                   .since = env_now(t->control->loop)};
        snprintf(own->account, sizeof own->account, "%s", own == shared ? "(others)" : account);
    }
    return ++own->lines <= AUDIT_LINES_MAX;
}

static void quotas_expire(struct audit_trail *t)
{
    struct env *loop = t->control->loop;
    for (struct line_quota *q = t->quotas; q < t->quotas + QUOTAS; q++) {
        bool is_over = time_ge(env_since(loop, q->since), CLIENT_REPEATS_TIME) ||
                       t->control->closing;
        if (is_over && q->lines > AUDIT_LINES_MAX) {
            env_log(loop, ENV_WARN, "audit: dropped lines=%" PRIu64 " kind=%s account=%s",
                    q->lines - AUDIT_LINES_MAX, q->kind, q->account);
        }
        if (is_over) {
            q->kind = nullptr;
            q->lines = 0;
        }
    }
}

/* The statement comes last, so that nothing in it can pass for one of the other facts. */
static void log_note(struct audit_trail *t, const char *kind, const struct audit_note *note,
                     const char *remark)
{
    bool is_limited = note->author.origin == AUDIT_BY_ACCOUNT || note->kind != AUDIT_CHANGE;
    if (!is_limited || quota_allows_line(t, kind, note->author.account)) {
        env_log(t->control->loop, ENV_INFO, "audit: %s %s%s statement=%s", kind,
                sql_author_text(&note->author).text, remark, note->text);
    }
}

/* ---- the outbox ---- */

static void outbox_was_stored(void *arg, int status)
{
    struct audit_trail *t = arg;
    t->is_sending = false;
    if (!status) {
        audit_free(&t->sent);
    }
}

static void leader_answered(void *arg, int status, struct cur *answer)
{
    outbox_was_stored(arg, status ? status : cur_u8(answer) ? 0 : E_AGAIN);
}

static void propose_notes(struct cluster *cluster, const void *notes, size_t n,
                          void (*done)(void *arg, int status), void *arg)
{
    LOCAL_BUF(entry, ENTRY_MAX);
    entry_begin(&entry, ENTRY_AUDIT);
    buf_bytes(&entry, notes, n);
    entry_end(&entry);
    cluster_propose(cluster, &entry, done, arg);
}

void audit_trail_renew(struct audit_trail *t)
{
    struct cluster *cluster = t->control->cluster;
    struct instant now = env_now(t->control->loop);
    quotas_expire(t);
    if (t->is_sending || time_lt(now, t->next_send) || !(t->sent.n + t->outbox.n) ||
        t->control->closing) {
        return;
    }
    if (!t->sent.n) {
        t->sent = t->outbox;
        t->outbox = (struct audit){};
    }
    LOCAL_BUF(question, ENTRY_MAX);
    buf_u8(&question, CONTROL_AUDIT);
    for (size_t i = 0; i < t->sent.n; i++) {
        audit_note_put(&question, audit_at(&t->sent, i));
    }
    t->is_sending = true;
    t->next_send = time_add(now, MILLISECONDS(500));
    if (cluster_leading(cluster)) {
        propose_notes(cluster, question.data + 1, question.len - 1, outbox_was_stored, t);
    } else {
        cluster_ask(cluster, 0, &question, leader_answered, t);
    }
}

static void put_in_outbox(struct audit_trail *t, struct audit_note note)
{
    size_t own = 0;
    for (size_t i = 0; i < t->outbox.n; i++) {
        own += !strcmp(audit_at(&t->outbox, i)->author.account, note.author.account);
    }
    bool is_admin = note.author.origin == AUDIT_BY_ADMIN;
    if (!audit_find_repeated(&t->outbox, &note) &&
        own >= (is_admin ? OUTBOX_MAX / 2 : OUTBOX_OF_ACCOUNT)) {
        snprintf(note.text, sizeof note.text,
                 "(too many statements; see the log of node %" PRIu64 ")",
                 cluster_id(t->control->cluster));
        note.repeats_s = duration_s(JOB_REPEATS_TIME);
    }
    if (t->outbox.n < (is_admin ? 2 * OUTBOX_MAX : OUTBOX_MAX) ||
        audit_find_repeated(&t->outbox, &note)) {
        audit_add(&t->outbox, &note);
    }
    audit_trail_renew(t);
}

static void record_note(struct audit_trail *t, struct audit_note note)
{
    if (!is_routine_repetition(t, &note)) {
        log_note(t, AUDIT_KIND_NAMES[note.kind], &note, "");
    }
    put_in_outbox(t, note);
}

struct asking_member {
    struct cluster *cluster;
    uint64_t id, ticket;
};

static void answer_member(void *arg, int status)
{
    struct asking_member *m = arg;
    LOCAL_BUF(answer, 1);
    buf_u8(&answer, !status);
    cluster_answer(m->cluster, m->id, m->ticket, &answer);
    mem_free(m);
}

void audit_trail_asked(struct audit_trail *t, uint64_t from, uint64_t ticket, struct cur *body)
{
    struct cluster *cluster = t->control->cluster;
    size_t n;
    if (audit_notes_are_valid(*body)) {
        const uint8_t *notes = cur_rest(body, &n);
        propose_notes(
            cluster, notes, n, answer_member,
            MEM_NEW(struct asking_member, .cluster = cluster, .id = from, .ticket = ticket));
    }
}

/* ---- what is recorded ---- */

void audit_trail_describe(struct control *control, const char *fmt, ...)
{
    BUF_FORMAT(&control->audit->described, fmt);
    buf_u8(&control->audit->described, 0);
}

/* A text that is too long for one note continues in the next ones. */
static void attach_notes(struct audit_trail *t, const struct sql_statement *s, const char *text,
                         struct buf *entry)
{
    for (const char *before = ""; text[0]; before = "...") {
        size_t n = strnlen(text, AUDIT_TEXT_SIZE - sizeof "......");
        for (int i = 0; i < 3 && (text[n] & 0xc0) == 0x80; i++) { /* inside a character */
            n--;
        }
        LOCAL_STR(part) = mem_printf("%s%.*s%s", before, (int)n, text, text[n] ? "..." : "");
        struct audit_note note = note_of_statement(t, AUDIT_CHANGE, s, part);
        audit_note_put(entry, &note);
        if (!is_routine_repetition(t, &note)) {
            audit_note_put(&t->unlogged, &note);
        }
        text += n;
    }
}

void audit_trail_change_begins(struct audit_trail *t, const struct sql_statement *s,
                               struct buf *entry)
{
    size_t from = entry->len, n;
    if (!t->described.len) {
        LOCAL_STR(text) = audit_trail_text_of(s);
        audit_trail_describe(t->control, "%s", text);
    }
    for (struct cur texts = cur_of(t->described.data, t->described.len);
         !t->described.err && cur_left(&texts);) {
        attach_notes(t, s, cur_str_nul(&texts, &n), entry);
    }
    if (t->described.err || entry->len - from > UINT16_MAX) {
        entry->err = E_TOOBIG;
    } else {
        entry_end_attachment(entry, from);
    }
}

void audit_trail_change_ends(struct audit_trail *t, int status)
{
    struct cur notes = cur_of(t->unlogged.data, t->unlogged.len);
    while ((!status || status == E_CANCELED) && cur_ok(&notes) && cur_left(&notes)) {
        struct audit_note note;
        audit_note_get(&notes, &note);
        log_note(t, AUDIT_KIND_NAMES[AUDIT_CHANGE], &note, status ? " outcome=unknown" : "");
    }
    buf_reset(&t->unlogged);
    buf_reset(&t->described);
}

static bool row_begins_with(const struct sql_row *row, const char *word)
{
    return !strncmp(row->words, word, strlen(word));
}

static bool is_dry_run(const struct sql_statement *s)
{
    const struct sql_token *end = s->tokens.tokens + s->tokens.n;
    return strstr(s->row->rest, "DRY RUN") && s->tokens.n >= 2 && sql_is_word(end - 2, "DRY") &&
           sql_is_word(end - 1, "RUN");
}

/* Does the statement do something, although it has not changed the replicated state? */
static bool is_action(const struct sql_statement *s)
{
    const struct sql_row *row = s->row;
    return ON_WHICH(row->where) == ON_LOOP && !(row->where & ROUTINE) &&
           !row_begins_with(row, "SHOW") && !row_begins_with(row, "CHECK") &&
           !row_begins_with(row, "REPORT") && !is_dry_run(s);
}

void audit_trail_replied(struct audit_trail *t, struct sql_statement *s, const struct reply *reply)
{
    if (s->is_audited || (reply->kind == REPLY_ERROR && !reply_is_denial(reply))) {
        return;
    }
    s->is_audited = true;
    bool is_refused = reply->kind == REPLY_ERROR, reads = s->row->where & READS_DATA;
    if (!is_refused && !reads && !is_action(s)) {
        return;
    }
    LOCAL_STR(text) = audit_trail_text_of(s);
    struct audit_note note = note_of_statement(t, is_refused || reads ? AUDIT_READ : AUDIT_CHANGE,
                                               s, text);
    if (is_refused) {
        log_note(t, REFUSED, &note, "");
    } else {
        record_note(t, note);
    }
}

void audit_trail_access(struct control *control, const struct audit_author *author,
                        const char *text, bool is_refused)
{
    if (!control->audit) {
        return;
    }
    struct audit_note note = make_note(control->audit, AUDIT_READ, author, text);
    if (is_refused) {
        log_note(control->audit, REFUSED, &note, "");
    } else {
        record_note(control->audit, note);
    }
}

void sql_show_audit(struct sql_call *call)
{
    const struct audit *audit = &cluster_state(call->control->cluster)->audit;
    uint64_t from, count;
    sql_read_range(call, &from, &count);
    if (!sql_expect_end(call)) {
        return;
    }
    struct table *table = table_for(ANSWER_AUDIT);
    for (uint64_t i = from; i < audit->n && i - from < count; i++) {
        const struct audit_note *note = audit_at(audit, audit->n - 1 - (size_t)i);
        const struct audit_author *by = &note->author;
        char first[SQL_TIME_SIZE], last[SQL_TIME_SIZE], uid[16];
        sql_time_text(note->first, first);
        sql_time_text(note->last, last);
        snprintf(uid, sizeof uid, "%" PRIu32, by->uid);
        TABLE_ROW(table, note->number, first, AUDIT_KIND_NAMES[note->kind],
                  AUDIT_ORIGIN_NAMES[by->origin], by->account, by->address,
                  by->has_uid ? uid : nullptr, by->system_user[0] ? by->system_user : nullptr,
                  by->node, note->times, last, note->text);
    }
    reply_rows(call->reply, table);
}
