"""MySQL does not roll back the directory of a CREATE or DROP DATABASE that a crash has interrupted."""
import pytest

from harness import MYSQL, MYSQL_8_0, Unattended, flavours


@flavours(full=[MYSQL, MYSQL_8_0])
@pytest.mark.parametrize("role", ["source", "third"])
def test_a_leftover_directory_does_not_stop_replication(world, role):
    topology = Unattended(world)
    server = getattr(topology, role)
    topology.load()
    topology.source.sql("CREATE DATABASE unused")
    topology.third.catch_up(topology.source)
    topology.switch_off(server)
    if role == "source":
        topology.wait_failover()
    (server.dir / "data/leftover").mkdir()
    topology.source.sql("CREATE DATABASE leftover; DROP DATABASE unused")
    topology.switch_on(server)
    topology.wait_whole()
    server.catch_up(topology.source)
