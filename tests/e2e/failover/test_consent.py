"""--yes only skips the question whether to continue. Possible data loss has its own option."""

from harness import MARIADB, NEWEST, flavours


@flavours(default=MARIADB, soak=NEWEST)
def test_a_possible_loss_needs_its_own_option_and_is_recorded(topology):
    cluster, heir = topology.cluster, topology.heir
    topology.source.sql("SET GLOBAL rpl_semi_sync_source_timeout = 20000")
    cluster.wait_variable("source_fenced", "^no$")
    topology.source.kill()
    cluster.wait_variable("source_phase", "off|wait|connecting|preparing")
    topology.refused("loss_not_accepted", "failover", heir, "--yes")
    topology.refused("usage", "failover", heir, "--accept-data-loss", "--dry-run")
    topology.ops("failover", heir, "--accept-data-loss", "only a rehearsal", "--dry-run")
    assert heir.read_only

    assert (
        "commits that the cluster is missing" in topology.ops("failover", heir, "--accept-data-loss", "db1 burnt").err
    )
    [text] = [alarm["text"] for alarm in cluster.json("alarm", "list") if alarm["kind"] == "loss_accepted"]
    assert "db1 burnt" in text and "commits that the cluster is missing" in text and not heir.read_only
