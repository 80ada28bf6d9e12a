/* s3_sign.h: the signature of a request (AWS Signature Version 4). libcurl can sign too, but its
 * versions differ in how they treat the query and the hash of the body. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_SIGN_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_SIGN_H

#include "protocol/base/buf.h"

#include <time.h>

struct s3_credentials {
    char id[256], secret[256], token[8192]; /* token: "" unless they are temporary */
};

struct s3_signed {
    const char *method, *host, *region;
    const char *path, *query; /* encoded; the query is sorted by name */
    struct span body;
    time_t time;
};

/* Appends the headers that authenticate a request, each with a NUL at its end. */
void s3_sign(const struct s3_credentials *credentials, const struct s3_signed *request,
             struct buf *headers);
/* Appends a value of a query, encoded as the signature requires it. */
void s3_put_encoded(struct buf *out, const char *text);

#endif
