"""A source that writes a lot of binlog in a minute."""

from harness import MYSQL, SickDisk, flavours, wait_until
from harness.long_binlog import replace_binlog, sysbench_rows


@flavours(full=MYSQL)
def test_recent_events_do_not_prove_that_the_cluster_has_caught_up(world):
    """Otherwise `source protect` would make commits wait while gigabytes are still to be read."""
    source, cluster = world.server("source"), world.cluster(1, start=False)
    replace_binlog(source, files=2, file_size=150 << 20, sample=sysbench_rows(source, 1000))
    source.add_user("follower")
    disk = SickDisk(world, cluster[1])
    cluster.start()
    disk.slow(0.1)
    cluster.follow(source, "start=oldest")
    wait_until(lambda: 0 < int(cluster.variable("source_lag")) < 280 << 20)

    source.kill_sessions("COMMAND LIKE 'Binlog Dump%'")
    wait_until(
        lambda: cluster.log_text().count("source: dump from") > 1 and cluster.variable("source_phase") == "streaming"
    )
    assert int(cluster.variable("source_lag")) > 100 << 20
