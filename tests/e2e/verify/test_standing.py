"""What the cluster stores of a comparison, how the leader repeats it, and what follows for a promotion."""

import re
import signal
import subprocess

import pytest

from harness import BOTH, MARIADB, MYSQL, MYSQL_8_4, NEWEST, Uploads, flavours, holds_for, wait_for, wait_until
from harness.backups import create_backup
from harness.pages import Reader, printed
from harness.restores import empty_server, into

pytestmark = pytest.mark.background


def create_shop(topology, doublings=0):
    topology.source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE orders (id INT PRIMARY KEY, total INT);"
        "CREATE TABLE cache LIKE orders; INSERT INTO orders VALUES (1, 499), (2, 499);"
        "INSERT INTO cache SELECT * FROM orders"
    )
    for n in range(doublings):
        topology.source.sql(f"INSERT INTO shop.orders SELECT id + {2 << n}, total FROM shop.orders")
    for replica in topology.heir, topology.third:
        replica.catch_up(topology.source)


def drift(server, table="orders", row=1, total=987654):
    change = f"UPDATE shop.{table} SET total = {total} WHERE id = {row}"
    server.locally(change) if server.read_only else server.sql(f"SET sql_log_bin = 0; {change}")


def verify(topology, server, *words):
    return topology.cluster.holdfast("verify", server.address, "--rate", "100", "--db-user", "ops", *words, check=False)


def listed(topology, server, field="verification"):
    return next(row[field] for row in topology.cluster.json("server", "list") if row["address"] == server.address)


def wait_listed(topology, server, value, field="verification"):
    wait_for(lambda: listed(topology, server, field), value, 90)


def verified_at(topology, server):
    metrics = topology.cluster.leader().get("/metrics").text
    return int(re.search(rf'replica_verified_timestamp_seconds{{.*,replica="{server.port}"}} (\d+)', metrics)[1])


def verify_continuously(topology):
    topology.set("verify_rate=100")
    topology.set("verify_interval=1")


def set_skipping(server, is_on):
    server.sql(
        f"SET GLOBAL {'slave' if server.has_old_words else 'replica'}_exec_mode = {'IDEMPOTENT' if is_on else 'STRICT'}"
    )


def start_held_pass(topology, server):
    """The pass stores its place after `cache`, which differs. It then hangs in `orders` until its output is read."""
    drift(server, "cache")
    server.locally("UPDATE shop.orders SET total = 0")
    process = topology.world.start(
        *topology.cluster.any().command(
            "verify", server.address, "--rate", "100", "--max-rows", "9999", "--restart", "--db-user", "ops"
        ),
        log=subprocess.PIPE,
    )
    wait_listed(topology, server, "differs")
    return process


def let_finish(process):
    return "".join(process.popen.communicate())


@flavours(default=MARIADB, soak=NEWEST)
def test_a_drifted_candidate_is_found_and_not_promoted(topology):
    old, drifted, good = topology.servers
    create_shop(topology)
    topology.ops("set", drifted, "--priority", "10")
    topology.enable_failover()
    drift(drifted)
    verify_continuously(topology)
    wait_listed(topology, drifted, "differs")
    wait_listed(topology, good, "verified")
    status = topology.cluster.holdfast("status").out
    assert re.search(rf"{good.address} .* \d+ s ago", status) and "`shop`.`orders`" in status and "987654" not in status
    assert verified_at(topology, good) > verified_at(topology, drifted) == 0
    topology.refused("differs", "switchover", drifted)

    topology.load()
    old.kill()
    topology.wait_failover()
    assert topology.source is good
    drift(drifted, total=499)
    wait_listed(topology, drifted, "verified")


@flavours(full=[MYSQL_8_4, MARIADB], soak=NEWEST)
def test_the_good_copies_are_kept_if_a_drifted_candidate_was_promoted(topology):
    old, drifted, good = topology.servers
    topology.set("verify_rate=0")
    create_shop(topology)
    drift(drifted)
    topology.wait_rewindable()
    old.kill()
    topology.promote(drifted)
    old.start()
    # MariaDB's rejoin compares the first rows of each table, and so finds the difference already.
    topology.wait_state(old, "refused" if old.is_mariadb else "replica")

    verify_continuously(topology)
    good.use_dump_programs()
    for server in old, good:
        wait_listed(topology, server, "differs")
        topology.cluster.refused(
            "loss_not_accepted", "replica", "add", server.address, "--replace", "--yes", "--db-user", "ops"
        )
    advice = {
        problem["command"]
        for problem in topology.cluster.json("status", check=False)["problems"]
        if problem["kind"] in ("replica_differs", "server_refused")
    }
    assert len(advice) == 2 and "--replace" not in str(advice), advice
    for command in advice:
        said = topology.cluster.holdfast(*command.replace("USER", "ops").split()[1:], check=False).text
        assert "total = 987654" in said and "total = 499" in said, said

    topology.set("verify_rate=0")
    topology.refused("differs", "switchover", good)
    topology.cluster.holdfast("replica", "waive", good.address, "--accept-data-loss", "the source has drifted")
    topology.switch(good)
    topology.ops("rejoin", old)
    assert verify(topology, old).status == 0
    assert (listed(topology, drifted), listed(topology, old)) == ("waived", "verified")
    wait_for(
        lambda: drifted.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog%'"), 0
    )
    rebuild = topology.world.background(
        topology.cluster.holdfast,
        "replica",
        "add",
        drifted.address,
        "--replace",
        "--yes",
        "--accept-data-loss",
        "drift",
        "--db-user",
        "ops",
    )
    if not drifted.is_mariadb:  # CLONE shuts it down
        wait_until(lambda: not drifted.process.running, 100)
        drifted.start()
    rebuild.result(120)
    assert listed(topology, drifted) == "verified"


@flavours(full=MARIADB, soak=MYSQL)
def test_the_last_backup_is_kept_if_the_source_has_lost_rows(world, protected):
    def advice():
        return [p["command"] for p in cluster.json("status", check=False)["problems"] if p["kind"] == "backup_damaged"]

    cluster, source, replica = protected.cluster, protected.source, protected.third
    Uploads(world, cluster).set()
    create_shop(protected)
    backup, correct = create_backup(world, cluster, replica)["id"], source.content()
    source.locally("DELETE FROM shop.orders WHERE id = 1")
    assert verify(protected, replica).status == 1
    assert wait_until(advice) == ["holdfast backup create"]
    cluster.refused("loss_not_accepted", "backup", "delete", backup, "--yes")
    restored = empty_server(world, "restored")
    cluster.holdfast(*into(restored, "--backup", backup))
    restored.start()
    assert restored.content() == correct

    source.locally("INSERT INTO shop.orders VALUES (1, 499)")
    assert verify(protected, replica).status == 0
    create_backup(world, cluster, replica)
    wait_for(advice, [f"holdfast backup delete {backup}"])
    cluster.holdfast("backup", "delete", backup, "--yes")
    wait_for(advice, [])


@flavours(full=MARIADB, soak=MYSQL)
def test_backups_continue_after_a_replica_with_an_account_of_its_own_was_promoted(world, topology):
    cluster, (old, heir, third) = topology.cluster, topology.servers
    topology.set("verify_rate=0")
    Uploads(world, cluster).set()
    create_shop(topology)
    heir.locally("CREATE USER reports IDENTIFIED BY 'secret'")
    verify(topology, heir)
    create_backup(world, cluster, third)
    topology.switch(heir)
    topology.wait_state(old, "replica")
    assert (listed(topology, old), listed(topology, third)) == ("waived", "waived")
    create_backup(world, cluster, old)
    wait_for(lambda: [backup["state"] for backup in cluster.json("backup", "list")], ["good", "good"])
    cluster.holdfast(*into(empty_server(world, "restored")))


@flavours(full=MARIADB, soak=MYSQL)
def test_the_guide_and_the_limits_of_a_waiver(topology):
    source, heir, third = topology.servers
    reader = Reader(topology.cluster[1], {"db2": heir})
    reader.follow(printed("replicas.md", "### Verify continuously"))
    topology.set("verify_rate=0")
    create_shop(topology)
    reader.follow(printed("replicas.md", "## Verify replicas"))

    drift(heir)
    heir.locally("CREATE USER intruder")
    assert verify(topology, heir).status == 1
    drift(heir, total=499)
    assert verify(topology, heir, "--table", "shop.cache").status == 0
    assert "intruder" in listed(topology, heir, "differences")
    heir.locally("DROP USER intruder")
    verify(topology, heir, "--table", "shop.cache")
    assert listed(topology, heir, "differences") == "`shop`.`orders`"
    assert "no table matches" in verify(topology, heir, "--table", "shop.odrers").text
    reader.follow(printed("replicas.md", "### Repair a difference"))
    assert listed(topology, heir) == "verified"

    for row in 1, 2:
        drift(heir, "cache", row)
        verify(topology, heir)
        topology.refused("differs", "switchover", heir)
        topology.cluster.refused("loss_not_accepted", "replica", "waive", heir.address)
        reader.follow(printed("replicas.md", "### Accept a difference"))
        assert verify(topology, heir).status == 1 and listed(topology, heir) == "waived"
    topology.cluster.refused(
        "data_differs", "replica", "add", third.address, "--replace", "--from", heir.address, "--db-user", "ops"
    )

    topology.switch(heir)  # now all others differ, and remain candidates
    verify(topology, third)
    topology.switch(third)


@flavours(full=MARIADB, soak=MYSQL)
def test_a_verified_candidate_is_preferred(protected):
    source, heir, third = protected.servers
    result = protected.cluster.json("verify", "127.0.0.1:1", third.address, "--db-user", "ops", check=False)
    assert [server["complete"] for server in result["servers"]] == [False, True] and not result["equal"]
    source.kill()
    protected.promote()
    assert protected.source is third


@flavours(full=MARIADB)
def test_a_priority_counts_for_more_than_a_verification(protected):
    source, heir, third = protected.servers
    protected.ops("set", third, "--priority", "1")
    assert verify(protected, heir).status == 0
    source.kill()
    protected.promote()
    assert protected.source is third


@flavours(full=MARIADB, soak=MYSQL)
def test_a_suspect_candidate_returns_when_the_cause_is_gone(topology):
    heir = topology.heir
    set_skipping(heir, True)
    wait_listed(topology, heir, "suspect", "data")
    assert "does not count" in verify(topology, heir).out
    holds_for(lambda: listed(topology, heir, "data") == "suspect", 3)
    set_skipping(heir, False)
    wait_listed(topology, heir, "trusted", "data")
    topology.switch(heir)


@flavours(full=MYSQL)
def test_a_candidate_returns_after_a_crash_without_durable_commits(topology):
    heir = topology.heir
    heir.options.append("--innodb-flush-log-at-trx-commit=2")
    heir.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 2")
    wait_for(lambda: topology.cluster.any().rows(f"SHOW SERVERS {heir.port}")[0]["Relaxed"], "yes")
    verify(topology, heir)
    before = verified_at(topology, heir)
    heir.kill()
    heir.start()
    wait_until(lambda: verified_at(topology, heir) > before > 0, 90)
    assert (listed(topology, heir, "state"), listed(topology, heir, "data")) == ("replica", "trusted")


@flavours(full=MARIADB)
def test_a_replica_with_a_new_data_directory_is_suspect(topology):
    heir = topology.heir
    topology.set("verify_rate=0")
    verify(topology, heir)
    heir.stop()
    next((heir.dir / "data").glob("*.last")).unlink()
    heir.start()
    assert (listed(topology, heir), listed(topology, heir, "data")) == ("unverified", "suspect")


@flavours(full=MARIADB, soak=MYSQL)
def test_a_pass_survives_a_kill_and_a_source_change_but_no_new_doubt(topology):
    heir, third = topology.heir, topology.third
    topology.set("verify_rate=0")
    create_shop(topology, 10)

    def repair():
        drift(third, "cache", total=499)
        third.locally("UPDATE shop.orders SET total = 499")
        assert verify(topology, third, "--table", "shop.*").status == 0

    start_held_pass(topology, third).kill()
    result = verify(topology, third)
    assert result.status == 1 and "continuing at" in result.out and "before the interruption" in result.out
    repair()

    process = start_held_pass(topology, third)
    process.signal(signal.SIGINT)
    assert "to continue at" in let_finish(process)
    assert "continuing at" not in verify(topology, third, "--restart").out
    repair()

    process = start_held_pass(topology, third)
    topology.switch(heir)
    assert f"{third.address} differs from the source (tables" in let_finish(process)
    repair()

    for _ in "first trusted", "then already suspect":
        process = start_held_pass(topology, third)
        set_skipping(third, True)
        topology.ops("check", "--servers", check=False)
        set_skipping(third, False)
        assert "has to start again" in let_finish(process)
        repair()
        assert (listed(topology, third), listed(topology, third, "data")) == ("unverified", "suspect")


@flavours(full=MARIADB)
def test_a_difference_that_a_rejoin_finds_is_kept_and_can_be_waived(topology):
    old, drifted, _ = topology.servers
    topology.set("verify_rate=0")
    create_shop(topology)
    drifted.locally("CREATE INDEX for_reports ON shop.orders (total)")
    topology.wait_rewindable()
    old.kill()
    topology.promote(drifted)
    old.start()
    topology.wait_state(old, "refused")
    old.use_dump_programs()
    topology.cluster.refused(
        "loss_not_accepted", "replica", "add", old.address, "--replace", "--yes", "--db-user", "ops"
    )

    topology.cluster.holdfast("replica", "waive", old.address, "--accept-data-loss", "only an index")
    topology.ops("rejoin", old)
    assert listed(topology, old) == "waived"
    topology.switch(old)


@flavours(full=MARIADB, soak=BOTH)
def test_what_operators_do_on_each_server_does_not_end_failover(topology):
    source, heir, third = topology.servers
    topology.set("verify_rate=0")
    create_shop(topology)
    for server in topology.servers:
        comment = "/* why */ -- it's late\n# very\n" * (server is source)
        server.locally(
            "USE shop; CREATE USER monitor IDENTIFIED BY 'Same-pass-1';"
            f"CREATE PROCEDURE p() BEGIN {comment} SELECT '# 1'; END;"
            f"CREATE TABLE checksums (chunk_index TEXT, this_crc INT); INSERT INTO checksums VALUES ('', {server.port})"
        )
    source.sql("CREATE DEFINER = monitor PROCEDURE shop.Owned() BEGIN END")
    assert verify(topology, third).status == 0
    heir.locally("CREATE USER reports; GRANT SELECT ON shop.* TO reports")
    assert "reports" in verify(topology, heir).out and listed(topology, heir) == "waived"
    topology.switch(heir)
    verify(topology, third)
    topology.switch(third)

    source.locally("DROP PROCEDURE shop.p; CREATE PROCEDURE shop.p() BEGIN SELECT '# 2'; END")
    assert "SELECT '# 2'" in verify(topology, source).out and listed(topology, source) == "differs"


@flavours(full=MARIADB)
def test_a_replica_with_a_damaged_page_differs(protected):
    create_shop(protected, 11)
    damaged = protected.heir
    assert verify(protected, damaged).status == 0
    damaged.stop()
    with open(damaged.dir / "data/shop/orders.ibd", "r+b") as file:
        file.seek(6 * 16384 + 500)
        file.write(b"x" * 512)
    damaged.start()
    wait_until(damaged.replicates)
    assert verify(protected, damaged).status == 1 and listed(protected, damaged) == "differs"


@flavours(full=MARIADB)
def test_a_difference_outlasts_the_name_of_its_table(protected):
    source, replica, _ = protected.servers
    create_shop(protected)
    drift(replica)
    verify(protected, replica)
    source.sql("RENAME TABLE shop.orders TO shop.sales")
    verify(protected, replica, "--table", "shop.orders,shop.cache")
    assert listed(protected, replica) == "differs"
    verify(protected, replica)
    assert listed(protected, replica, "differences") == "`shop`.`sales`"
