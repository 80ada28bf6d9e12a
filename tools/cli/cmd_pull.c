/* cmd_pull.c: holdfast archive pull, which a node runs. */
#include "tools/cli/cli.h"

#include "protocol/admin/archiving.h"
#include "protocol/base/units.h"
#include "tools/backup/archive/pull.h"
#include "tools/common/client/parent.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

[[nodiscard]] int cmd_archive_pull(struct cli *cli)
{
    struct archive_access access = cli->options.archive.access;
    const char *data_dir = cli->options.pull.data_dir, *size = cli->options.pull.cache_size;
    uint64_t bytes;
    struct errmsg em;
    if (!data_dir || !size || !units_parse_size(size, &bytes) || !bytes) {
        return report_usage("give --data-dir DIR and --cache-size SIZE");
    }
    if (cli->options.run.unattended) {
        end_with_node(SIGKILL);
    }
    access.url = cli->words[0];
    access.key_links = getenv(ARCHIVE_LINKS_VARIABLE);
    (void)archive_pull(&access, cli->options.archive.cluster, nullptr, data_dir, bytes, &em);
    return report_error(ERROR_archive_error, "%s", em.text);
}
