/* fuzz_s3_role.c: the answers of the services that supply temporary S3 credentials.
 *
 * Input: an answer, which is parsed both as XML and as JSON. Property: accepted credentials are
 * terminated, not empty, and cannot break out of an HTTP header. */
#include "tests/fuzz/fuzz.h"
#include "tools/backup/archive/s3_role.h"

static void check_value(const char *value, size_t size)
{
    MUST(value[0] && memchr(value, 0, size));
    for (; *value; value++) {
        MUST(*value > ' ' && *value <= '~');
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (int is_xml = 0; is_xml < 2; is_xml++) {
        struct s3_credentials found;
        time_t expires;
        memset(&found, 'x', sizeof found);
        if (s3_role_parse((struct span){data, size}, is_xml, &found, &expires)) {
            check_value(found.id, sizeof found.id);
            check_value(found.secret, sizeof found.secret);
            check_value(found.token, sizeof found.token);
        }
    }
    return 0;
}
