"""No failover needs a name server, or a correct clock on a database host."""

import time

import pytest

from failover.test_availability import check_nothing_is_lost, check_writes_resume, lead, under_load
from harness import BOTH, Unattended, flavours, now, wait_until
from harness.names import NameServers
from harness.probe import wait_barrier
from harness.programs import built

pytestmark = pytest.mark.background

DAY = 86400


def restart_all(topology):
    """The source comes last, and its stop causes a switchover."""
    for server in topology.heir, topology.third, topology.source:
        server.restart()
        topology.wait_whole()
    wait_barrier(topology.cluster)
    topology.check_one_source()


def with_names_only(world):
    """The nodes know the servers by their names, and the gates the nodes."""
    names = NameServers(world)
    topology = Unattended(world, network=names.network, before=names.add)
    names.hosts.update({f"node{node.id}.shop": node.host for node in topology.cluster})
    for server in topology.servers:
        text = server.gate_file.read_text()
        for node in topology.cluster:
            text = text.replace(node.address, f"node{node.id}.shop:{node.port}")
        server.gate_file.write_text(text)
    restart_all(topology)
    return topology, names


@flavours(full=BOTH)
def test_a_crashed_source_is_replaced_and_rejoins_on_hosts_with_wrong_clocks(world):
    world.gates_verify = True
    topology = Unattended(world)
    for server, days in zip(topology.servers, (-3, -3, 20000)):
        server.gate_wrapper = ["env", f"LD_PRELOAD={built('tests/e2e/wrong_clock.so')}", f"WRONG_CLOCK={days * DAY}"]
    restart_all(topology)
    old = under_load(topology).source
    topology.switch_off(old)
    topology.wait_failover()
    topology.switch_on(old)
    check_nothing_is_lost(topology)


@pytest.mark.alone
@flavours(full=BOTH)
def test_a_failover_and_the_gate_work_without_name_servers(world):
    topology, names = with_names_only(world)
    cluster = topology.cluster
    node = cluster.followers()[
        0
    ]  # after its restart it knows no candidate's address, since only a leader logs in there
    node.stop()
    node.start()
    topology.wait_whole()
    old = under_load(topology).source
    wait_until(lambda: [row["Replication"] for row in node.rows("SHOW TOPOLOGY")].count("replicating") == 2)

    names.silence(2)
    lead(topology, node)
    for server in topology.heir, topology.third:
        server.kill_sessions("USER LIKE 'holdfast_failover%'")
    time.sleep(11)  # what the nodes have seen of the candidates expires
    began = now()
    topology.switch_off(old)
    check_writes_resume(topology, began, 2)
    topology.wait_failover()
    wait_barrier(cluster)
    topology.switch_on(old)
    old.wait_up()  # its gate needs a majority for the rewind
    names.silence(0)
    check_nothing_is_lost(topology)
