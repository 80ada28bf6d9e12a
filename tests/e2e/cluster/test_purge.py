"""The oldest binlog files are removed on all nodes, but no file that is still needed."""

import re
import signal

import pytest

from harness import MARIADB, MYSQL, NEWEST, SqlError, flavours, wait_until


class Site:
    def __init__(self, world):
        self.cluster = world.cluster()
        self.source = world.protected_source(self.cluster)
        self.first = self.newest()
        self.write_files()

    def newest(self):
        return self.source.binlogs()[-1].name

    def write_files(self):
        """Writes three more files. Each has a transaction."""
        insert = "INSERT INTO hf_load.commits SELECT COUNT(*), 1, REPEAT('x', 1000) FROM hf_load.commits;"
        self.source.sql(f"{insert} FLUSH BINARY LOGS;" * 3 + insert)

    def set(self, setting):
        self.cluster.holdfast("setting", "set", setting)

    def purge(self, *words, at=1):
        """Purges all but the newest file, and returns what the command says."""
        return self.cluster[at].holdfast("log", "purge", "--to", self.newest(), *words).text

    def have_from(self, first):
        """The running nodes have exactly the files from `first` on: on disk, in both lists, and as indexes."""
        names = [file.name for file in self.source.binlogs() if file.name >= first]
        for node in self.cluster:
            if node.awake:
                assert sorted(file.name for file in node.dir.glob("data/binlog/*/mysql-bin.[0-9]*")) == names
                assert [row[0] for row in node.sql("SHOW BINARY LOGS")] == names
                assert node.binlogs()[0].with_suffix(".index").read_text().replace("./", "").split() == names
                assert sorted(file.stem for file in node.dir.glob("data/index/**/*.idx")) == names
        return True

    def wait_files_from(self, first):
        wait_until(lambda: self.have_from(first))
        for node in self.cluster:
            node.wait_files_equal(self.source, first=first)


@pytest.fixture
def site(world):
    return Site(world)


def wait_refused_as_by_a_source(replica):
    text = (
        "Could not find GTID state requested by slave in any binlog files. Probably the slave state is too old and "
        "required binlog files have been purged."
        if replica.is_mariadb
        else "Cannot replicate because the source purged required binary logs. Replicate the missing transactions from "
        "elsewhere, or provision a new replica from backup."
    )
    wait_until(lambda: re.search(f"1236.*{re.escape(text)}", replica.replica_status()["Last_IO_Error"]), 30)


@flavours(full=MARIADB, soak=NEWEST)
def test_a_file_stays_while_a_replica_may_need_it(world, site):
    first, source = site.first, site.source
    said = site.purge()
    assert "does not know its replicas" in said and "Nothing was purged" in said
    assert "--force" not in said  # the same command will work in a minute
    site.set("replica_grace=25")
    replica = world.replica(site.cluster[3])
    replica.catch_up(source)
    site.wait_files_from(first)
    wait_until(lambda: "does not know its replicas" not in site.purge("--dry-run"))

    # A node learns a moment late where a replica reads. Until then, the reason is that the replica needs the file.
    wait_until(
        lambda: re.search(
            f"file {first} was not purged because replica .* may not have received all of it yet: "
            "less than replica_margin",
            site.purge(at=2),
        ),
        10,
    )
    assert site.have_from(first)

    site.set("replica_margin=0")
    needed = site.newest()
    wait_until(lambda: not re.search("not purged|replica", site.purge("--dry-run")), 30)
    replica.sql("STOP REPLICA")
    site.write_files()
    site.wait_files_from(first)
    plan = site.purge("--dry-run")
    assert re.search(rf"{first}.*\s+fate: purged", plan) and re.search(r"needs\s+it", plan)
    assert site.have_from(first)
    assert re.search(f"file {needed} was not purged because replica .* of node 3 needs it", site.purge(at=2))
    site.wait_files_from(needed)

    replica.sql("START REPLICA")
    replica.catch_up(source)
    assert replica.content() == source.content()


@flavours(full=MARIADB, soak=NEWEST)
def test_nothing_is_purged_while_a_node_cannot_be_asked_what_its_replicas_need(site):
    cluster, warning = site.cluster, "was not purged because node 3 at .* cannot be asked what its replicas need"
    site.set("replica_grace=5")
    site.wait_files_from(site.first)
    if cluster.leader() is cluster[3]:
        cluster[1].holdfast("member", "lead")
    wait_until(lambda: "does not know its replicas" not in site.purge("--dry-run"))

    cluster[3].pause()
    assert re.search(warning, site.purge())
    cluster[3].resume()
    assert site.have_from(site.first)
    cluster[3].kill()
    assert re.search(warning, site.purge(at=2))
    assert site.have_from(site.first)


@flavours(full=MARIADB, soak=NEWEST)
def test_purged_files_do_not_come_back_when_all_nodes_are_killed_in_the_middle(world, site):
    cluster = site.cluster
    replica = world.replica(cluster[3])
    replica.catch_up(site.source)
    site.set("replica_grace=0")
    site.set("replica_margin=0")
    wait_until(lambda: not re.search("not purged|replica", site.purge("--dry-run")), 30)

    cluster[3].sql(f"PURGE BINARY LOGS TO '{site.newest()}'")
    for node in cluster:
        node.process.signal(signal.SIGKILL)
    for node in cluster:
        node.wait_exit()
    cluster.start()
    site.wait_files_from(site.newest())
    with pytest.raises(SqlError, match="1373"):
        cluster[1].sql(f"PURGE BINARY LOGS TO '{site.first}'")
    for node in cluster:
        node.holdfast("--timeout", "60", "log", "verify")
    wait_until(replica.replicates)

    late = world.server("late")
    late.replicate_from(cluster[1])
    wait_refused_as_by_a_source(late)


@flavours(default=MYSQL, soak=NEWEST)
def test_a_forced_purge_leaves_a_replica_behind(world, site):
    replica = world.replica(site.cluster[3])
    replica.catch_up(site.source)
    replica.sql("STOP REPLICA")
    site.write_files()
    site.wait_files_from(site.first)
    site.purge("--force")
    site.wait_files_from(site.newest())
    replica.sql("START REPLICA")
    wait_refused_as_by_a_source(replica)


@flavours(default=MARIADB, soak=NEWEST)
def test_limits_of_size_and_age_purge_without_a_command(site):
    site.set("replica_grace=0")
    site.wait_files_from(site.first)
    site.cluster[2].holdfast("log", "purge", "--before", "1d")
    assert site.have_from(site.first)

    site.set("binlog_expire_logs_seconds=3600")
    *_, kept, _ = files = site.source.binlogs()
    site.set(f"max_binlog_total_size={sum(file.stat().st_size for file in files[-2:]) + 500}")
    site.wait_files_from(kept.name)

    site.set("max_binlog_total_size=1")
    oldest = site.newest()
    site.wait_files_from(oldest)
    site.set("max_binlog_total_size=0")
    site.write_files()
    site.wait_files_from(oldest)
    site.set("binlog_expire_logs_seconds=1")
    site.wait_files_from(site.newest())
