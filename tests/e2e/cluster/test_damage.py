"""A node's disk loses or changes data that it had synced."""

import os
import random

import pytest

from harness import BOTH, MARIADB, MYSQL, NEWEST, Power, Unattended, flavours, holds_for, wait_for, wait_until
from harness.damage import DAMAGES, damage_end_of_log, segments, writes


def problem(node, kind):
    return next((p for p in node.status()["problems"] if p["kind"] == kind), None)


def damage_one_of_two_holders(world, how, power=None):
    """Only two nodes have the last commits. One is down with the source, and the other's log is damaged."""
    site = Unattended(world, network=power and power.network)
    site.source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY)")
    third = site.cluster.followers()[0]
    for replica in (site.heir, site.third):
        replica.catch_up(site.source)
        site.switch_off(replica)
    third.kill()
    if power:
        power.sync()
    for n in range(20):
        site.source.sql(f"INSERT INTO shop.orders VALUES ({n})")
    leader = site.cluster.leader()
    (holder,) = set(site.cluster) - {leader, third}
    holder.wait_files_equal(site.source)
    if power:  # the end marker and the end of the binlog files are lost too
        power.cut(leader, holder, site.source)
        for node in (leader, holder):
            power.network.bring_up(node.place)
    else:
        leader.kill()
        holder.kill()
        site.switch_off(site.source)
    damage_end_of_log(holder, how)
    third.start()
    holder.start()
    return site, leader, holder, third


def check_nothing_is_lost(world, how, seconds, power=None):
    site, leader, holder, third = damage_one_of_two_holders(world, how, power)
    for restart in (holder.kill, holder.stop):
        restart()
        holder.start()
    blocked = wait_until(lambda: problem(third, "election_blocked"))
    assert f"is waiting for node {leader.id}" in blocked["text"] and blocked["command"] == "holdfast member accept-loss"
    holds_for(lambda: problem(third, "no_leader"), seconds)
    leader.start()
    site.cluster.leader()
    replicas = (site.heir, site.third)
    for replica in replicas:
        site.switch_on(replica)
    for replica in replicas:
        wait_for(lambda: int(replica.value("SELECT COUNT(*) FROM shop.orders")), 20, 90)
    wait_until(lambda: any(not replica.read_only for replica in replicas), 90, "a failover")
    assert not problem(third, "commits_lost") and not problem(third, "member_repairing")


@flavours(default=MARIADB, soak=NEWEST)
def test_a_flipped_bit_at_the_end_of_a_log_loses_no_commit(world):
    check_nothing_is_lost(world, "flip", 4)


@flavours(full=MARIADB, soak=BOTH)
@pytest.mark.parametrize("how", ["zero", "delete"])
def test_a_log_without_its_end_loses_no_commit(world, how):
    check_nothing_is_lost(world, how, 8)


@flavours(full=BOTH)
@pytest.mark.parametrize("how", ["flip", "zero"])
def test_a_log_that_is_damaged_in_a_power_cut_loses_no_commit(world, how):
    check_nothing_is_lost(world, how, 4, Power(world))


@flavours(full=MARIADB)
def test_an_accepted_loss_raises_an_alarm_and_the_last_copy_stays(world):
    site, leader, holder, third = damage_one_of_two_holders(world, "zero")
    last_commit = holder.dir / "data/salvage"
    wait_until(lambda: problem(holder, "election_blocked"))
    third.refused("member_change_refused", "member", "accept-loss")
    holder.holdfast("member", "accept-loss", "--dry-run")
    holds_for(lambda: problem(third, "election_blocked"), 3)
    assert holder.json("member", "accept-loss") == {"ok": True}
    assert wait_until(lambda: problem(third, "commits_lost"))["severity"] == "critical"
    leader.start()
    wait_until(lambda: any(f"node {leader.id} has commits" in alarm["text"] for alarm in third.json("alarm", "list")))
    for directory in (last_commit, leader.dir / "data/salvage"):
        assert any(b"VALUES (19)" in file.read_bytes() for file in directory.iterdir())


def damage_a_file(rng, node, is_running):
    """Returns the file if only the scrubber can find the damage."""
    data = node.dir / "data"
    kind = rng.choice(["log", "log", "binlog", "binlog", "snapshot", *([] if is_running else ["list"])])
    path = rng.choice(
        {
            "log": segments(node),
            "binlog": node.binlogs(),
            "snapshot": [data / "raft/snapshot", data / "raft/snapshot-copy"],
            "list": [data / "binlog/checkpoint", *data.glob("binlog/files.*")],
        }[kind]
    )
    at = rng.choice([0, *writes(path)]) + rng.randrange(32) if kind == "log" else rng.randrange(path.stat().st_size)
    how = rng.choice(list(DAMAGES))
    node.world.note(f"{node}: {how} {path.name} at {at}, running={is_running}")
    DAMAGES[how](path, at)
    return path if kind in ("log", "snapshot") and is_running else None


def is_replaced(path, damaged):
    if path.name.startswith("wal-"):
        return all(segment.name > path.name for segment in path.parent.glob("wal-*")) and any(path.parent.glob("wal-*"))
    return path.exists() and path.read_bytes() != damaged


@flavours(full=MYSQL, soak=BOTH)
@pytest.mark.timeout(1800)
def test_a_node_repairs_random_corruptions(world):
    rng, count = random.Random(os.environ.get("HOLDFAST_SEED", 1)), int(os.environ.get("HOLDFAST_CORRUPTIONS", 20))
    cluster = world.cluster()
    source = world.protected_source(cluster)
    node = cluster[2]
    replica = world.replica(node)
    cluster.holdfast("setting", "set", "scrub_interval=1")
    source.sql("CREATE DATABASE noise; CREATE TABLE noise.t (id INT PRIMARY KEY, b LONGBLOB)")
    wait_until((node.dir / "data/raft/snapshot").exists)

    def is_whole():
        kinds = {p["kind"] for p in node.status()["problems"]}
        return not kinds & {"damaged_file", "member_repairing", "no_leader"} and all(
            row["State"] != "damaged" for row in node.rows("CHECK BINARY LOGS")
        )

    with world.load(source):
        for n in range(count):
            source.sql(f"INSERT INTO noise.t VALUES ({n}, x'{rng.randbytes(100_000).hex()}')")
            if n % 10 == 0:
                source.sql("FLUSH BINARY LOGS")
            end = rng.choice([None, None, node.stop, node.kill])
            if end:
                end()
            path = damage_a_file(rng, node, not end)
            if end:
                node.start()
            if path:
                damaged = path.exists() and path.read_bytes()
                wait_until(lambda: is_replaced(path, damaged), what=f"{path.name} is replaced")
            world.ledger.wait_commits(5)
            wait_until(is_whole)
    node.wait_files_equal(source)
    wait_for(lambda: world.ledger.lost(replica), [], 120)
    assert replica.sql("CHECKSUM TABLE noise.t") == source.sql("CHECKSUM TABLE noise.t")
    assert not problem(node, "commits_lost")
    print(f"{count} corruptions; longest pause {world.ledger.longest_pause():.2f} s")
