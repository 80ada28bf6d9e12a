/* fake_node.h: a made-up MySQL server for tests of clients. It runs in a child process and answers
 * statements from a list. It admits root on its socket, and the account ops with the password
 * "secret" over TCP.
 *
 * A statement gets the answer of the first row whose text it begins with. If there is none, it gets
 * error 1064. These answers are possible:
 *
 * - "OK", or "OK 2": with two warnings
 * - "ERR 1045 text"
 * - "HANG": no answer
 * - "CLOSE": the server closes the connection
 * - Rows: lines with tabs between the cells. The first line has the names of the columns. A "#"
 *   after a name means that the column has numbers. "\\N" is NULL. Any other columns that
 *   protocol/admin/columns.h requires are appended, with NULL. If it declares the answer, "OK"
 *   means these columns without rows.
 * - "ONLY " and one of the above: no columns are added. */
#ifndef TESTS_UNIT_FAKE_NODE_H
#define TESTS_UNIT_FAKE_NODE_H

#include <stddef.h>

struct fake_answer {
    const char *sql;
    const char *answer;
};

struct fake_node {
    int pid;
    unsigned port; /* on 127.0.0.1; 0: it listens on `socket` */
    char socket[128];
    /* file with the statements that it got, one in each line; line breaks in them become blanks */
    char log[128];
};

/* Returns when the server listens: on TCP, or on its socket. If `certificate` is not NULL, the
 * server offers TLS and writes its certificate to this file. */
void fake_node_start(struct fake_node *node, const struct fake_answer *answers, size_t n, bool tcp,
                     const char *certificate);
void fake_node_stop(struct fake_node *node);

/* Returns the statements that the server got. The caller frees the text. */
char *fake_node_log(const struct fake_node *node);

#endif
