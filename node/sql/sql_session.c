/* sql_session.c: copies and frees statements and sessions, keeps the notes for SHOW WARNINGS and
 * the user variables, sends a client's account to other members, and splits a text into
 * statements. */
#include "node/sql/sql_session.h"

#include "protocol/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

void sql_statement_take_session(struct sql_statement *statement, const struct sql_session *session)
{
    /* the statement goes to the loop a second time and already has its copy */
    if (statement->view) {
        statement->session.wait_until = session->wait_until;
        return;
    }
    statement->session = *session;
    statement->session.vars = sql_vars_copy(session->vars);
    statement->view = view_ref((struct view *)(uintptr_t)session->view);
    statement->session.view = statement->view;
    statement->session.notes = nullptr;
    statement->session.n_notes = 0;
    statement->session.loop_values = nullptr;
    statement->session.position = nullptr;
    statement->session.tls_version = mem_str(session->tls_version);
    statement->session.tls_cipher = mem_str(session->tls_cipher);
}

void sql_statement_free(struct sql_statement *statement)
{
    if (!statement) {
        return;
    }
    explicit_bzero(statement->text, statement->n); /* the text may contain a password */
    if (statement->tokens.texts) {
        explicit_bzero(statement->tokens.texts, statement->n + 1);
    }
    mem_free(statement->text);
    sql_vars_free(statement->asks);
    sql_tokens_free(&statement->tokens);
    if (statement->view) {
        sql_vars_free(statement->session.vars);
        mem_free((char *)(uintptr_t)statement->session.tls_version);
        mem_free((char *)(uintptr_t)statement->session.tls_cipher);
        view_unref(statement->view);
    }
    mem_free(statement);
}

void sql_session_noted(struct sql_session *session, struct reply *reply)
{
    if (reply->keeps_notes) {
        return;
    }
    mem_free(session->notes);
    if (reply->kind == REPLY_ERROR) {
        reply_note(reply, "Error", reply->code, "%s", reply->message);
    }
    session->notes = reply->notes;
    session->n_notes = reply->warnings;
    reply->notes = nullptr;
}

void sql_session_free(struct sql_session *session)
{
    sql_vars_free(session->vars);
    mem_free(session->notes);
    session->vars = nullptr;
    session->notes = nullptr;
    session->n_notes = 0;
}

struct audit_author sql_session_author(const struct sql_session *session)
{
    struct audit_author author = session->author;
    if (author.origin == AUDIT_BY_ACCOUNT && session->roles & ROLE_ADMIN) {
        author.origin = AUDIT_BY_ADMIN;
    }
    if (!author.account[0]) {
        snprintf(author.account, sizeof author.account, "%s@%s", session->user,
                 session->account_host);
    }
    if (!author.address[0]) {
        snprintf(author.address, sizeof author.address, "%.63s", session->host);
    }
    return author;
}

struct author_text sql_author_text(const struct audit_author *author)
{
    struct author_text out;
    char account[sizeof author->account], uid[24] = "";
    for (size_t i = 0; i < sizeof account; i++) { /* a name must not pass for several facts */
        char c = author->account[i];
        account[i] = c && (unsigned char)c <= ' ' ? '?' : c;
    }
    if (author->has_uid) {
        snprintf(uid, sizeof uid, " uid=%" PRIu32, author->uid);
    }
    snprintf(out.text, sizeof out.text, "account=%s address=%s%s%s%s node=%" PRIu64 " origin=%s",
             account, author->address, uid, author->system_user[0] ? " system_user=" : "",
             author->system_user, author->node, AUDIT_ORIGIN_NAMES[author->origin]);
    return out;
}

/* This bit is set in the roles of a statement that the node itself sends, or that comes from root
 * on the local socket. In both cases there is no account. In all other cases the member that runs
 * the statement looks up the account's roles. */
#define ROLES_OF_NODE (UINT32_C(1) << 31)

void sql_session_put(const struct sql_session *session, struct buf *b)
{
    buf_lenenc_str(b, session->user);
    buf_lenenc_str(b, session->host);
    buf_lenenc_str(b, session->account_host);
    buf_u32(b, session->roles | (session->by_socket ? ROLES_OF_NODE : 0));
    buf_u32(b, session->connection_id);
}

void sql_session_read(struct sql_session *session, struct cur *c)
{
    reply_read_text(c, session->user, sizeof session->user);
    reply_read_text(c, session->host, sizeof session->host);
    reply_read_text(c, session->account_host, sizeof session->account_host);
    uint32_t roles = cur_u32(c);
    const struct user_account *account = view_account(session->view, session->user,
                                                      session->account_host);
    session->by_socket = roles & ROLES_OF_NODE;
    session->roles = session->by_socket            ? roles & ~ROLES_OF_NODE
                     : account && !account->locked ? account->roles
                                                   : 0;
    session->connection_id = cur_u32(c);
    if (cur_left(c)) {
        audit_author_get(c, &session->author);
    }
}

struct table_list sql_session_tables(const struct sql_session *session)
{
    /* A session whose account was dropped has no roles either. */
    const struct user_account *account = view_account(session->view, session->user,
                                                      session->account_host);
    bool is_limited = !session->by_socket && account && account->filter.tables[0] &&
                      !account->filter.omits_rows;
    return (struct table_list){.patterns = is_limited ? account->filter.tables : nullptr,
                               .ignores_case = session->view->names_ignore_case};
}

size_t sql_split(const char *text, size_t n, size_t **ends)
{
    struct sql_tokens tokens;
    size_t count = 0, bad;
    *ends = nullptr;
    if (!memchr(text, ';', n) || sql_lex(text, n, &tokens, &bad)) {
        return 1;
    }
    *ends = mem_array(tokens.n + 1, sizeof **ends);
    for (size_t i = 0; i <= tokens.n; i++) {
        const struct sql_token *t = &tokens.tokens[i];
        bool after = i > 0 && strcmp(tokens.tokens[i - 1].text, ";") == 0 &&
                     tokens.tokens[i - 1].kind == TOKEN_MARK;
        if (t->kind == TOKEN_END ||
            (after && !(t->kind == TOKEN_MARK && strcmp(t->text, ";") == 0))) {
            (*ends)[count++] = t->at;
        }
    }
    if (count > 1 && (*ends)[count - 1] == (*ends)[count - 2]) {
        count--; /* The text ends with a semicolon, so nothing comes after the last statement. */
    }
    sql_tokens_free(&tokens);
    if (count <= 1) {
        mem_free(*ends);
        *ends = nullptr;
        return 1;
    }
    (*ends)[count - 1] = n;
    return count;
}

/* ---- user variables ---- */

/* User variables are in a short array that is searched linearly. Their number and their total size
 * are limited, so that a client cannot use up the node's memory (E_TOOBIG). */

/* maximum length of a variable's name, bytes */
constexpr int NAME_MAX_BYTES = 64;

struct sql_var {
    char *name;
    char *value; /* NULL: the SQL value NULL */
};

struct sql_vars {
    struct sql_var vars[SQL_VARS_MAX];
    size_t n;
    size_t bytes, max;
};

struct sql_vars *sql_vars_new(void)
{
    return MEM_NEW(struct sql_vars, .max = SQL_TEXT_MAX);
}

void sql_vars_allow(struct sql_vars *vars, size_t bytes)
{
    vars->max = bytes;
}

size_t sql_vars_bytes(const struct sql_vars *vars)
{
    return vars ? vars->bytes : 0;
}

const char *sql_vars_name(const struct sql_vars *vars, size_t i)
{
    return i < vars->n ? vars->vars[i].name : nullptr;
}

void sql_vars_free(struct sql_vars *vars)
{
    if (!vars) {
        return;
    }
    for (size_t i = 0; i < vars->n; i++) {
        mem_free(vars->vars[i].name);
        mem_free(vars->vars[i].value);
    }
    mem_free(vars);
}

static size_t sql_vars_find(const struct sql_vars *vars, const char *name)
{
    size_t i = 0;
    while (i < vars->n && strcasecmp(vars->vars[i].name, name) != 0) {
        i++;
    }
    return i;
}

const char *sql_vars_get(const struct sql_vars *vars, const char *name)
{
    size_t at = sql_vars_find(vars, name);
    return at < vars->n ? vars->vars[at].value : nullptr;
}

int sql_vars_set(struct sql_vars *vars, const char *name, const char *value)
{
    size_t at = sql_vars_find(vars, name);
    size_t old = at < vars->n && vars->vars[at].value ? strlen(vars->vars[at].value) : 0;
    size_t bytes = value ? strlen(value) : 0;
    if (at == SQL_VARS_MAX || strlen(name) > NAME_MAX_BYTES || bytes > vars->max ||
        vars->bytes - old > vars->max - bytes) {
        return E_TOOBIG;
    }
    if (at == vars->n) {
        vars->vars[vars->n++] = (struct sql_var){.name = mem_str(name)};
    }
    char *copy = mem_str(value); /* Copy first: `value` may point to the old value. */
    mem_free(vars->vars[at].value);
    vars->vars[at].value = copy;
    vars->bytes = vars->bytes - old + bytes;
    return 0;
}

struct sql_vars *sql_vars_copy(const struct sql_vars *vars)
{
    struct sql_vars *copy = sql_vars_new();
    for (size_t i = 0; i < vars->n; i++) {
        /* This cannot fail: the variables of a session have the default limit. */
        (void)sql_vars_set(copy, vars->vars[i].name, vars->vars[i].value);
    }
    return copy;
}
