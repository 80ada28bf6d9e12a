/* text.h: decides which characters of untrusted text may be written to a terminal or a log. */
#ifndef HOLDFAST_PROTOCOL_BASE_TEXT_H
#define HOLDFAST_PROTOCOL_BASE_TEXT_H

#include <stddef.h>
#include <stdint.h>

struct text_char {
    size_t length; /* bytes; 1 if it is invalid */
    uint32_t code; /* U+FFFD if it is invalid */
    bool is_valid;
    /* It is valid, and neither a control character (C0, DEL or C1), a line separator, nor a
     * character that changes the direction of the text around it. */
    bool is_printable;
};

/* Decodes the first UTF-8 character of n > 0 bytes. */
struct text_char text_decode(const void *text, size_t n);
/* Returns the number of bytes before the first character that is not printable. */
size_t text_printable_length(const void *text, size_t n);
/* Copies a message. One that does not fit ends after a whole word, with "...". `size` is at
 * least 4. */
void text_shorten(char *to, size_t size, const char *text);

#endif
