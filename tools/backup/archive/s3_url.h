/* s3_url.h: parses an s3:// URL, and determines where its requests go. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_URL_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_URL_H

#include "protocol/base/buf.h"
#include "protocol/base/err.h"

struct s3_url {
    char bucket[256];
    char prefix[512];   /* "", or with a slash at its end */
    char endpoint[256]; /* HOST[:PORT]; "": AWS */
    bool is_plain_http;
    char region[64], profile[64];
    bool has_region;  /* the URL names it */
    unsigned timeout; /* seconds for which a transfer may stall */
};

/* `text` is what follows "s3://". A message never repeats it, because it may contain a password. */
[[nodiscard]] int s3_url_parse(const char *text, struct s3_url *url, struct errmsg *em);
/* Appends the host and the path of an object; with `key` NULL, those of the bucket. */
void s3_url_locate(const struct s3_url *url, const char *key, struct buf *host, struct buf *path);

#endif
