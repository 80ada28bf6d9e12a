/* s3_role.h: the temporary credentials of the role that a cloud gives to this process: by web
 * identity, from a container's agent, or from the instance metadata service (IMDSv2).
 *
 * All threads share one set of credentials. It is renewed long before it expires. While renewal
 * fails, the old set is used for as long as it is valid. */
#ifndef HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_ROLE_H
#define HOLDFAST_TOOLS_BACKUP_ARCHIVE_S3_ROLE_H

#include "protocol/base/err.h"
#include "tools/backup/archive/s3_sign.h"

/* May block for some seconds. The errors are those of s3_credentials_load. */
[[nodiscard]] int s3_role_credentials(struct s3_credentials *out, struct errmsg *em);

/* Parses the XML of STS, or the JSON of the two other services. On success every value is safe to
 * put into a header. */
[[nodiscard]] bool s3_role_parse(struct span answer, bool is_xml, struct s3_credentials *out,
                                 time_t *expires);

/* Returns an environment variable, or `otherwise` if it is unset or empty. */
const char *s3_variable(const char *name, const char *otherwise);

#endif
