"""One scheduled event for each tenant. bench_many_events.py runs the same story with 50,000."""

from harness import BOTH, Topology, flavours, wait_for, wait_until

STATES = "SELECT STATUS, COUNT(*) FROM information_schema.EVENTS GROUP BY 1 ORDER BY CONCAT(STATUS)"


def create_events(topology, count):
    """Every tenth event is disabled. Returns when the cluster has stored them all."""
    source = topology.source
    source.sql("CREATE DATABASE tenants; SET GLOBAL event_scheduler = ON")
    for first in range(0, count, 500):
        source.sql(
            "; ".join(
                f"CREATE EVENT tenants.expire_{n} ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY "
                f"{'' if n % 10 else 'DISABLE'} DO DO 1"
                for n in range(first, min(count, first + 500))
            ),
            timeout=600,
        )
    for replica in (topology.heir, topology.third):
        wait_for(lambda: replica.value("SELECT COUNT(*) FROM information_schema.EVENTS"), count, 3600)
    with topology.world.allow_checks():
        wait_for(lambda: topology.cluster.any().rows("SHOW SOURCE EVENTS")[0]["List"].count(","), count, 120)
        topology.wait_failover_ready()


@flavours(full=BOTH)
def test_a_failover_and_a_switchover_enable_a_thousand_events(world):
    topology = Topology(world, gates=True, http=False).prepare()
    topology.enable_failover()
    create_events(topology, 1000)
    before = topology.source.sql(STATES)
    assert [count for _, count in before] == [100, 900]

    topology.load()
    topology.source.kill()
    topology.wait_failover()
    assert topology.source.sql(STATES) == before

    result = topology.switch(topology.heir, "--verbose")
    assert topology.source.sql(STATES) == before
    # Clients could write before the first event was touched, and each event took one statement.
    assert result.out.index("read_only = OFF") < result.out.index("ALTER DEFINER")
    assert result.out.count("> USE ") == 1


@flavours(full=BOTH)
def test_clients_may_change_events_while_they_are_being_enabled(world):
    topology = Topology(world, gates=True, http=False, cables=True).prepare()
    topology.enable_failover()
    create_events(topology, 5)
    topology.source.add_user("tenant", "EVENT ON tenants.*")
    new = topology.heir
    new.sql("SET GLOBAL event_scheduler = ON")
    held = topology.cables[new].hold(matching="ALTER DEFINER.*`expire_1`")
    switchover = world.background(topology.switch, new)
    wait_until(lambda: held.statement)
    assert new.value("SELECT @@event_scheduler") == "OFF"
    new.sql(
        "ALTER DEFINER = tenant EVENT tenants.expire_1 DO DO 2; ALTER DEFINER = tenant EVENT tenants.expire_2 DO DO 2; "
        "ALTER EVENT tenants.expire_3 DISABLE"
    )
    held.release()
    assert "tenants.expire_1" in switchover.result(60).err
    assert new.sql("SELECT EVENT_NAME, DEFINER FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' ORDER BY 1") == [
        ("expire_2", "tenant@%"),
        ("expire_4", "root@localhost"),
    ]
    assert new.value("SELECT @@event_scheduler") == "ON"
