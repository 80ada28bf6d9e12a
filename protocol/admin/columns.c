/* columns.c: the names of the columns, and the statements that get each answer. */
#include "protocol/admin/columns.h"

#include <string.h>

static const struct {
    enum answer_kind answer;
    const char *name;
} COLUMNS[] = {
#define C(a, name, type) {ANSWER_##a, #name},
#define A(a, ...) COLUMNS_OF_##a(C, COLUMN_LEFT_OUT, a)
    ANSWERS(A)
#undef A
};

static const char *const OPTIONAL_NAMES[] = {
#define O(a, name, type) #name,
#define A(a, ...) COLUMNS_OF_##a(COLUMN_LEFT_OUT, O, a)
    ANSWERS(A)
#undef A
};

constexpr int STATEMENTS_MAX = 3; /* for each answer */

static const struct {
    enum answer_kind answer;
    const char *words[STATEMENTS_MAX];
} STATEMENTS[] = {
    {N_ANSWERS, {"REPORT ARCHIVE TRIAL"}}, /* it begins like REPORT ARCHIVE, but gets no rows */
#define A(a, ...) {ANSWER_##a, {__VA_ARGS__}},
    ANSWERS(A)
#undef A
};

const char *column_name(enum answer_column column)
{
    return COLUMNS[column].name;
}

const char *column_optional_name(enum optional_column column)
{
    return OPTIONAL_NAMES[column];
}

enum answer_kind column_answer(enum answer_column column)
{
    return COLUMNS[column].answer;
}

/* The longest match decides, because SHOW SOURCE CHANGES also begins with SHOW SOURCE. */
enum answer_kind answer_to(const char *sql)
{
    enum answer_kind answer = N_ANSWERS;
    size_t longest = 0;
    for (size_t i = 0; i < sizeof STATEMENTS / sizeof *STATEMENTS; i++) {
        for (size_t k = 0; k < STATEMENTS_MAX && STATEMENTS[i].words[k]; k++) {
            size_t n = strlen(STATEMENTS[i].words[k]);
            if (n > longest && !strncmp(sql, STATEMENTS[i].words[k], n) &&
                (!sql[n] || sql[n] == ' ')) {
                answer = STATEMENTS[i].answer;
                longest = n;
            }
        }
    }
    return answer;
}
