/* s3_xml.h: reads the XML in the answers of an S3 service: an error, or a page of a listing. It
 * knows just enough XML for these. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_XML_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_XML_H

#include "protocol/base/buf.h"

constexpr int S3_TOKEN_SIZE = 4096; /* bytes */

struct s3_error {
    char code[64], message[256]; /* printable; "": the answer has none */
};

/* Copies the text of the first element of this name. False: there is none, or it is too long. */
[[nodiscard]] bool s3_read_element(struct span xml, const char *name, char *to, size_t size);
void s3_read_error(struct span xml, struct s3_error *error);

/* Reads a page of ListObjectsV2. each() gets the keys, and the common prefixes with size 0; it may
 * be NULL. `next` becomes the token for the next page, or "" after the last one. False: the page is
 * incomplete or invalid. */
[[nodiscard]] bool s3_read_page(struct span xml,
                                void (*each)(void *arg, const char *key, uint64_t size), void *arg,
                                char next[S3_TOKEN_SIZE]);

#endif
