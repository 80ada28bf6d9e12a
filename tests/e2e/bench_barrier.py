"""What the barrier costs in commits per second. Two sources take turns, each with a cluster of its own."""

import pytest

from harness import BOTH, SickDisk, flavours
from harness.bench import Results, Sysbench, room_for_load, turns

pytestmark = [pytest.mark.background, pytest.mark.alone, pytest.mark.timeout(1800)]

PAIRS = 5


def start_source(world, name, first_id, is_managed):
    cluster = world.cluster(first_id=first_id)
    source = world.server(name, options=room_for_load(world.flavour), gate=is_managed and cluster)
    source.add_admin()
    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    if is_managed:
        cluster.holdfast("source", "manage", "--manual", "--db-user", "ops")
        cluster.wait_variable("barrier", "^proven$")
    return Sysbench(world, source)


@pytest.mark.parametrize("disks", ["own", "1ms"])
@flavours(soak=BOTH)
def test_commits_with_and_without_the_barrier(world, disks):
    if disks == "1ms":
        SickDisk(world).slow(0.001)
    rivals = {
        "with the barrier": start_source(world, "managed", 1, True),
        "without": start_source(world, "protected", 4, False),
    }
    results = Results()
    for sysbench in rivals.values():
        sysbench.run(16, 2)  # warms the server up
    for clients in (1, 16, 64):
        for name in turns(rivals, PAIRS):
            results.add(name, f"{clients} clients", rivals[name].run(clients)[0])
    results.print()
    results.print_ratios("with the barrier")
