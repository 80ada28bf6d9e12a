/* commands.c: the table of commands, and how a name is looked up in it. */
#include "tools/cli/commands.h"

#include "raft/state/settings.h"
#include "tools/cli/shared_options.h"
#include "tools/rows/log/when.h"

#include <string.h>

#define OFFER_SETTING(name, ...) #name "= "
#define OPTIONS(...) .options = ((const struct option_row[]){__VA_ARGS__, {}})
#define COMMAND(function, ...) {.run = function, .name = __VA_ARGS__},

const struct command COMMANDS_TABLE[] = {
#include "tools/cli/commands/all.def"
};
const size_t COMMANDS_COUNT = sizeof COMMANDS_TABLE / sizeof COMMANDS_TABLE[0];

size_t commands_count_listed(void)
{
    size_t n = 0;
    while (n < COMMANDS_COUNT && !(COMMANDS_TABLE[n].flags & COMMAND_INTERNAL)) {
        n++;
    }
    return n;
}

const struct command *command_find(char *const *words, size_t nwords, size_t *used)
{
    for (size_t i = 0; i < COMMANDS_COUNT && nwords; i++) {
        const char *name = COMMANDS_TABLE[i].name, *blank = strchr(name, ' ');
        size_t first = blank ? (size_t)(blank - name) : strlen(name);
        if (strlen(words[0]) != first || strncmp(words[0], name, first) != 0) {
            continue;
        }
        if (!blank || (nwords > 1 && strcmp(words[1], blank + 1) == 0)) {
            *used = blank ? 2 : 1;
            return &COMMANDS_TABLE[i];
        }
    }
    return nullptr;
}

const struct option_row *commands_find_option(const char *name, size_t n)
{
    const struct option_row *row = option_find(COMMON_OPTIONS, name, n);
    for (size_t i = 0; !row && i < COMMANDS_COUNT; i++) {
        row = option_find(COMMANDS_TABLE[i].options, name, n);
    }
    return row;
}

bool command_is_group(const char *word)
{
    size_t n = strlen(word);
    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        const char *name = COMMANDS_TABLE[i].name;
        if (strncmp(name, word, n) == 0 && name[n] == ' ') {
            return true;
        }
    }
    return false;
}

/* Returns how many characters must be inserted, removed or replaced to turn `a` into `b`
 * (Levenshtein distance). SIZE_MAX: one of them is too long. */
static size_t command_edit_distance(const char *a, const char *b)
{
    constexpr int LONGEST = 31;
    size_t row[LONGEST + 1], na = strlen(a), nb = strlen(b);
    if (na > LONGEST || nb > LONGEST) {
        return SIZE_MAX;
    }
    for (size_t j = 0; j <= nb; j++) {
        row[j] = j;
    }
    for (size_t i = 1; i <= na; i++) {
        size_t corner = row[0];
        row[0] = i;
        for (size_t j = 1; j <= nb; j++) {
            size_t replaced = corner + (a[i - 1] != b[j - 1]);
            corner = row[j];
            size_t least = row[j] < row[j - 1] ? row[j] + 1 : row[j - 1] + 1;
            row[j] = replaced < least ? replaced : least;
        }
    }
    return row[nb];
}

const char *command_guess(const char *typed)
{
    static const char *const synonyms[][2] = {{"promote", "failover"},
                                              {"source unprotect", "source release"},
                                              {"source status", "source show"},
                                              {"replica status", "server list"},
                                              {"replica attach", "replica rejoin"},
                                              {"gate status", "server list"},
                                              {"node", "member list"},
                                              {"mode", "status"}};
    for (size_t i = 0; i < sizeof synonyms / sizeof *synonyms; i++) {
        if (!strcmp(typed, synonyms[i][0])) {
            return synonyms[i][1];
        }
    }
    const char *best = nullptr;
    size_t least = 3; /* smallest edit distance so far; 3 allows up to two typing errors */
    for (size_t i = 0; i < commands_count_listed(); i++) {
        const char *name = COMMANDS_TABLE[i].name;
        const char *verb = strchr(name, ' ');
        size_t d = verb && !strcmp(typed, verb + 1) ? 0 : command_edit_distance(typed, name);
        if (d < least && d < strlen(name) / 2) {
            least = d;
            best = name;
        }
    }
    return best;
}
