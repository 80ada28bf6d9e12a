"""Thousands of binlog files, whose heads name hundreds of former sources."""
from harness import MYSQL, Topology, flavours
from harness.long_binlog import OWN_UUID, replace_binlog


@flavours(full=MYSQL)
def test_a_topology_with_many_files_and_uuids_can_switch_over(world):
    topology = Topology(world, gates=True, before=lambda server: replace_binlog(server, 20, 50000, uuids=500)).prepare()
    assert OWN_UUID in topology.source.gtids() and topology.source.gtids().count(",") >= 500
    topology.ops("switchover", topology.heir, "--yes")
    assert not topology.heir.read_only
