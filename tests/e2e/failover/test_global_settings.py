"""Global settings that a DBA has chosen for applications do not reach the sessions of the procedures."""

from harness import MARIADB, MARIADB_11, MYSQL, Topology, flavours, wait_until


@flavours(full=[MYSQL, MARIADB], soak=MARIADB_11)
def test_a_source_is_protected_and_managed_whatever_the_global_settings_are(world):
    cluster = world.cluster(size=1)
    source, replica = world.server("db1"), world.server("db2", config="read_only = ON")
    source.add_admin()
    source.add_user("repl")
    replica.replicate_from(source, tls=False)
    replica.catch_up(source)
    settings = [
        "sql_quote_show_create = 0",
        "sql_safe_updates = 1",
        "autocommit = 0",
        "completion_type = 'RELEASE'",
        "sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES'",
    ]
    for server in (source, replica):
        server.sql("SET " + ", ".join(f"GLOBAL {setting}" for setting in settings))
    # Not on the source: the link of the nodes reads a few rows there, and is not a procedure.
    replica.sql("SET GLOBAL max_join_size = 1, GLOBAL sql_select_limit = 1")

    cluster.holdfast("source", "protect", source.address, "--db-user", "ops")
    manage = ["source", "manage", replica.address, "--db-user", "ops", "--wait", "20", "--verbose"]
    assert "CREATE USER" in cluster.holdfast(*manage).out
    assert "CREATE USER" not in cluster.holdfast(*manage).out


@flavours(full=MARIADB_11)
def test_an_old_source_with_an_event_rejoins_in_spite_of_sql_safe_updates(world):
    topology = Topology(world, gates=True, config="sql_safe_updates = 1\nevent_scheduler = ON")
    old = topology.source
    old.sql("CREATE DATABASE e; CREATE EVENT e.daily ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO 1")
    for replica in (topology.heir, topology.third):
        replica.catch_up(old)
    topology.enable_failover()
    topology.wait_rewindable()
    old.kill()
    wait_until(lambda: (topology.change()["kind"], topology.change()["step"]) == ("auto", "done"))
    old.start()
    wait_until(lambda: old.replicates() and not old.closed)
