"""How busy the thread that sends the ACKs is in a large installation, and how long commands delay a commit."""

import os
import time

import pytest

from harness import MYSQL_9_7, flavours, now
from harness.bench import Results
from harness.large_shop import LargeShop, loop_seconds, loop_share

FILES = int(os.environ.get("HOLDFAST_BENCH_FILES", 5000))
UUIDS = int(os.environ.get("HOLDFAST_BENCH_UUIDS", 500))
REPLICAS = int(os.environ.get("HOLDFAST_BENCH_REPLICAS", 30))  # each takes about 400 MB of memory

COMMANDS = [
    "status",
    "status --verbose",
    "server list",
    "member list",
    "alarm list",
    "history",
    "backup list",
    "archive show",
    "log list",
    "log verify",
    "log find --table shop.none",
    f"log purge --to mysql-bin.{FILES - 1:06} --force --dry-run",
    "check --db-user ops",
    f"log purge --to mysql-bin.{FILES // 2:06} --force --yes",
]

pytestmark = [pytest.mark.alone, pytest.mark.background, pytest.mark.timeout(3600)]


@flavours(soak=MYSQL_9_7)
def test_the_loop_in_a_large_installation(world):
    shop, results = LargeShop(world, FILES, UUIDS, REPLICAS), Results()
    shop.enable_failover()
    shop.spare_processors()
    leader = shop.cluster.leader()
    world.load(shop.source, clients=1, pause=0.017)
    time.sleep(5)
    began = now()
    results.add(
        "no command", "loop busy, %", 100 * loop_share(leader, int(os.environ.get("HOLDFAST_BENCH_SECONDS", 20)))
    )
    results.add("no command", "commits/s", len(world.ledger.commits(began)) / (now() - began))
    results.add("no command", "longest pause, ms", 1000 * world.ledger.longest_pause(began))
    for command in COMMANDS:
        began, before = now(), loop_seconds(leader)
        leader.holdfast(*command.split(), check=False, quiet=True, timeout=900)
        results.add(command, "seconds", now() - began)
        results.add(command, "loop, ms", 1000 * (loop_seconds(leader) - before))
        world.ledger.wait_commits(10)
        results.add(command, "longest pause, ms", 1000 * world.ledger.longest_pause(began))
        # A pause may also be due to the servers, which share the processors.
        turn = leader.sql("SHOW STATUS LIKE 'Holdfast_loop_turn_seconds'")[0][1]
        results.add(command, "longest recent turn of the loop, ms", 1000 * float(turn))
    results.print()
