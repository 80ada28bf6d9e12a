/* word_list.h: lists of words that are separated by commas. */
#ifndef HOLDFAST_PROTOCOL_BASE_WORD_LIST_H
#define HOLDFAST_PROTOCOL_BASE_WORD_LIST_H

#include <string.h>

/* `list` may be NULL, which is an empty list. */
static inline bool list_has_word(const char *list, const char *word)
{
    size_t n = strlen(word);
    for (const char *at = list; at; at = strchr(at, ',') ? strchr(at, ',') + 1 : nullptr) {
        if (strcspn(at, ",") == n && !memcmp(at, word, n)) {
            return true;
        }
    }
    return false;
}

#endif
