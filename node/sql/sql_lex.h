/* sql_lex.h: splits the text of a statement into tokens.
 *
 * The whole text is read in one pass. So a statement with a syntax error at its end has no effect
 * at all.
 *
 * Comments are skipped: from # or from two dashes and a blank to the end of the line, and from
 * slash-star to star-slash. The content of a version comment (slash-star-exclamation mark) is read
 * like normal text, as servers do.
 *
 * The caller of sql_lex owns the tokens and frees them with sql_tokens_free. */
#ifndef HOLDFAST_NODE_SQL_SQL_LEX_H
#define HOLDFAST_NODE_SQL_SQL_LEX_H

#include <stddef.h>

/* maximum number of tokens of one statement */
constexpr int SQL_TOKENS_MAX = 65536;

enum sql_token_kind {
    TOKEN_END,    /* after the last token; its text is "" */
    TOKEN_WORD,   /* an identifier or keyword without quotes */
    TOKEN_QUOTED, /* an identifier in backquotes */
    TOKEN_STRING, /* a string in ' or " */
    TOKEN_NUMBER, /* digits, optionally with a fraction */
    TOKEN_USER,   /* @name, @'name' or @`name` */
    TOKEN_SYSTEM, /* @@name, @@global.name, ...; the text is the name without the scope */
    /* an operator or punctuation: = , ( ) . ; * & | + - / % < > <= >= <> != := || && ! ~ ^ ? */
    TOKEN_MARK
};

enum sql_scope { SCOPE_NONE, SCOPE_SESSION, SCOPE_GLOBAL };

struct sql_token {
    enum sql_token_kind kind;
    enum sql_scope scope; /* only for TOKEN_SYSTEM */
    size_t at, end;       /* position in the statement's text: [at, end) */
    const char *text;     /* decoded: without quotes, escapes and @ */
    bool is_public;       /* see sql_disclose */
};

struct sql_tokens {
    struct sql_token *tokens; /* the last one is TOKEN_END */
    size_t n;                 /* does not count TOKEN_END */
    char *texts;
};

/* Returns 0, E_MALFORMED or E_TOOBIG. After an error, *bad is the offset of the text that could not
 * be read, and there is nothing to free. */
[[nodiscard]] int sql_lex(const char *text, size_t n, struct sql_tokens *tokens, size_t *bad);
void sql_tokens_free(struct sql_tokens *tokens);

/* Does the text match the pattern of a LIKE? Ignores case. */
bool sql_like(const char *text, const char *pattern);

#endif
