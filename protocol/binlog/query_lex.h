/* query_lex.h: splits the text of a logged statement into tokens, as the server did: with the
 * sql_mode and the client's character set that the event names. */
#ifndef HOLDFAST_PROTOCOL_BINLOG_QUERY_LEX_H
#define HOLDFAST_PROTOCOL_BINLOG_QUERY_LEX_H

#include "protocol/binlog/event.h"

enum query_token {
    QUERY_TOKEN_END,
    QUERY_TOKEN_WORD,   /* a keyword, a name without quotes, or a number */
    QUERY_TOKEN_QUOTED, /* a name in quotes; without ANSI_QUOTES, "x" is a string instead */
    QUERY_TOKEN_STRING,
    QUERY_TOKEN_MARK /* any other character */
};

enum query_charset {
    QUERY_UTF8,
    QUERY_LATIN1,
    QUERY_OTHER_CHARSET,
    /* In these two, the second byte of a character may look like a quote or a backslash. */
    QUERY_DOUBLE_BYTE,
    QUERY_SHIFT_JIS
};

/* It may be copied, to look ahead. */
struct query_lex {
    struct cur rest;
    enum query_charset charset;
    uint8_t no_break_space; /* a byte that the server treats as a space; 0: none */
    bool has_escapes, has_ansi_quotes, has_brackets;
    bool runs_mariadb_comments; /* the text in a comment that begins with M! counts */
    bool in_versioned_comment;

    /* the current token */
    enum query_token token;
    struct span text; /* without its quotes */
    uint8_t quote;    /* the closing quote, which is doubled inside `text` */
    size_t depth;     /* open parentheses around it; they do not count for themselves */
    size_t entered;   /* the outermost of them, inside which query_lex_find looks too */
};

/* Afterwards the first token is the current one. */
void query_lex_begin(struct query_lex *l, const struct event_query *q, bool runs_mariadb_comments);
void query_lex_next(struct query_lex *l);

/* Is the current token one of these keywords or marks, such as "TABLE|TABLES"? */
bool query_lex_is(const struct query_lex *l, const char *words);
/* The same, and if so, moves on to the next token. */
bool query_lex_take(struct query_lex *l, const char *words);
/* Moves on until one of the words, outside of parentheses, is the current token. False: the end. */
bool query_lex_find(struct query_lex *l, const char *words);
/* Moves past MariaDB's prefix SET STATEMENT ... FOR. */
void query_lex_skip_settings(struct query_lex *l);
/* Takes a name. False: the current token is none, or it does not fit. */
[[nodiscard]] bool query_lex_take_name(struct query_lex *l, char *name, size_t size);

#endif
