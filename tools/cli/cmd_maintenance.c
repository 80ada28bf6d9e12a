/* cmd_maintenance.c: `holdfast drain`, `undrain` and `restart`. tools/setup does the work. */
#include "tools/cli/cli.h"

#include "tools/setup/maintenance.h"

typedef int maintenance_work(const struct maintenance *m, const struct local_clusters *list);

/* The JSON has the clusters also after a failure, because they tell which one is the cause. */
[[nodiscard]] static int maintenance_run(struct cli *cli, maintenance_work *work,
                                         const struct local_clusters *list)
{
    struct json j;
    struct maintenance m = {.dir = cli->dir,
                            .dry_run = cli->options.run.dry_run,
                            .wait = cli->options.run.wait,
                            .force = cli->options.force_restart,
                            .only_outdated = cli->options.outdated,
                            .json = cli->json ? &j : nullptr};
    if (!cli->json) {
        return work(&m, list);
    }
    j = json_begin(&cli->out, '{');
    json_open(&j, "clusters", '[');
    int rv = work(&m, list);
    json_close(&j, ']');
    json_bool(&j, "dry_run", m.dry_run);
    cli_put_outcome(cli, &j, rv);
    json_end(&j, '}');
    return rv;
}

[[nodiscard]] static int maintenance_of_all(struct cli *cli, const char *command,
                                            maintenance_work *work)
{
    LOCAL_CLUSTERS(list);
    int rv = cli_read_machine(cli, command, &list);
    return rv ? rv : maintenance_run(cli, work, &list);
}

[[nodiscard]] int cmd_drain(struct cli *cli)
{
    return maintenance_of_all(cli, "drain", machine_drain);
}

[[nodiscard]] int cmd_undrain(struct cli *cli)
{
    return maintenance_of_all(cli, "undrain", machine_undrain);
}

[[nodiscard]] static int restart_first(const struct maintenance *m,
                                       const struct local_clusters *list)
{
    return machine_restart_one(m, list->all);
}

[[nodiscard]] int cmd_restart(struct cli *cli)
{
    LOCAL_CLUSTERS(list);
    struct errmsg em;
    const char *dir = local_clusters_dir(cli->dir);
    if (cli->options.all) {
        return cli->options.force_restart
                   ? report_usage("restart: --force is for one cluster; choose it with -C NAME")
                   : maintenance_of_all(cli, "restart --all", machine_restart_all);
    }
    if (cli->names_node && !cli->cluster) {
        return report_usage(
            "restart is for the nodes of this machine; choose one with -C NAME, or give --all");
    }
    const struct local_cluster *found = local_clusters_become_owner(cli->dir, &em) ||
                                                local_clusters_read(&list, dir, &em)
                                            ? nullptr
                                            : local_clusters_pick(&list, dir, cli->cluster, &em);
    if (!found) {
        return report_usage("%s", em.text);
    }
    struct local_cluster chosen = *found;
    return maintenance_run(cli, restart_first, &(struct local_clusters){.all = &chosen, .n = 1});
}
