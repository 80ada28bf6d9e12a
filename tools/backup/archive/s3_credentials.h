/* s3_credentials.h: finds the credentials for an S3 service. No message contains a secret.
 *
 * A file that the operator names is the only source. Otherwise the order is that of the AWS SDKs:
 * the environment, the shared credentials file, and then a role (s3_role.h). */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_CREDENTIALS_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_CREDENTIALS_H

#include "protocol/base/err.h"
#include "tools/backup/archive/s3_sign.h"

/* Call it before each request, because credentials change while a program runs. `path` may be NULL,
 * and `profile` may be "". After a failure `out` is unchanged. E_INVALID: credentials are missing
 * or misconfigured. E_IO: the service that supplies them has failed. */
[[nodiscard]] int s3_credentials_load(const char *path, const char *profile,
                                      struct s3_credentials *out, struct errmsg *em);

#endif
