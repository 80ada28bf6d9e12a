"""The promise in its shortest form."""

import pytest

from harness import BOTH, flavours, wait_for


@pytest.mark.on_disk
@flavours(quick=BOTH)
def test_no_commit_is_lost_with_the_leader_and_the_source(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    with world.load(source):
        cluster.leader().kill()
        world.ledger.wait_commits()
        source.kill()

    replica = world.replica(cluster.leader())
    wait_for(lambda: world.ledger.lost(replica), [])
