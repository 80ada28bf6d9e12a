"""Warnings follow the rate at which the source writes its binlog."""

from harness import MARIADB, SmallDisk, Uploads, flavours, holds_for, wait_for, wait_until
from harness.backups import create_backup


def write_megabytes(source, count):
    source.sql("CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE IF NOT EXISTS shop.big (v MEDIUMBLOB)")
    source.sql("INSERT INTO shop.big VALUES (REPEAT('x', 1 << 20));" * count)


def defeated(cluster):
    return sorted(row["name"] for row in cluster.json("check", check=False)["capacity"] if row["state"] == "warn")


def problems(cluster):
    return [(p["kind"], p["subject"]) for p in cluster.json("status")["problems"]]


@flavours(full=MARIADB)
def test_a_disk_with_room_for_less_than_two_hours_is_reported_but_nothing_is_purged(world):
    cluster = world.cluster(start=False)
    disk = SmallDisk(world, cluster[3])
    cluster.start()
    source = world.protected_source(cluster)
    cluster.holdfast("setting", "set", "disk_budget=1")
    cluster.holdfast("setting", "set", "replica_grace=0")
    disk.fill(0.17)  # 140 MB more than the tenth at which files are purged
    holds_for(lambda: ("disk_almost_full", "node 3") not in problems(cluster), 3)
    write_megabytes(source, 60)
    source.sql("FLUSH BINARY LOGS")
    wait_until(lambda: ("disk_almost_full", "node 3") in problems(cluster), 30)
    holds_for(lambda: cluster.leader().rows("SHOW BINARY LOGS")[0]["Log_name"].endswith("01"), 12)
    cluster.holdfast("setting", "set", "max_binlog_total_size=62M")
    wait_until(lambda: ("disk_almost_full", "node 3") not in problems(cluster))


@flavours(full=MARIADB)
def test_check_names_the_settings_that_the_rate_defeats_also_after_a_restart(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    Uploads(world, cluster).set()
    cluster.holdfast("setting", "set", "backup_from_source=on")
    create_backup(world, cluster, source)
    cluster.add_user("cdc")
    cluster.holdfast("user", "set", "cdc", "--hold", "7d")
    write_megabytes(source, 50)
    wait_until(
        lambda: any(
            row["Name"] == "rate" and row["Text"].startswith("50") for row in cluster.any().rows("CHECK CAPACITY")
        )
    )
    assert defeated(cluster) == []

    cluster.holdfast("user", "set", "cdc", "--hold-max", "200M")
    settings = {
        "binlog_expire_logs_seconds": 4000000000,
        "replica_holds_most": "1M",
        "archive_rate": 100,
        "fetch_rate": 100,
        "backup_rate": 1,
    }
    for name, value in settings.items():
        cluster.holdfast("setting", "set", f"{name}={value}")
    for node in cluster:
        node.kill()
    cluster.start()
    wait_for(lambda: defeated(cluster), sorted([*settings, "hold"]))
    cluster.holdfast("setting", "set", "max_binlog_total_size=10M")  # now the disk is large enough
    assert {"max_binlog_total_size", "binlog_expire_logs_seconds"} & set(defeated(cluster)) == {"max_binlog_total_size"}
