"""Managed mode refuses MySQL 5.7 and several GTID domains, and a managed cluster that has them leaves the mode."""

from failover.test_modes import AS_OPS, Shop, problems
from gate import test_gate_token
from harness import (
    MARIADB,
    MARIADB_11,
    MYSQL_5_7,
    MYSQL_8_0,
    Topology,
    Unattended,
    flavours,
    holds_for,
    wait_for,
    wait_until,
)

STRAY = 10  # the limit in docs/modes.md


def write(server, domain, count, session=""):
    server.sql(f"SET gtid_domain_id = {domain}; {session}" + "DROP DATABASE IF EXISTS nothing;" * count)


def write_both(server, count=STRAY + 1):
    write(server, 0, count)
    write(server, 7, count)


def wait_received(cluster, source):
    wait_for(lambda: cluster.variable("gtid_executed"), source.value("SELECT @@gtid_binlog_state"))


def wait_fallback(topology, step=lambda: None):
    wait_until(lambda: step() or topology.cluster.variable("mode") == "protected")
    assert wait_until(lambda: problems(topology.cluster).get("failover_ended"))["command"] == "holdfast source unmanage"
    topology.ledger.wait_commits()
    topology.cluster.wait_protected()


def check_restarts(topology):
    for end in (topology.source.stop, topology.source.kill):
        topology.source.restarts_itself = False
        end()
        topology.source.start()
        topology.ledger.wait_commits()
        topology.cluster.wait_protected()
        assert topology.cluster.variable("source") == topology.source.address


def accept_protected_mode(cluster):
    cluster.holdfast(*problems(cluster)["failover_ended"]["command"].split()[1:])
    wait_until(lambda: "failover_ended" not in problems(cluster))


# ---- refusals


@flavours(full=[MARIADB, MYSQL_5_7], soak=MARIADB_11)
def test_no_way_leads_into_managed_mode(world):
    shop = Shop(world)
    cluster, source = shop.cluster, shop.source
    manage = ["source", "manage", *(server.address for server in shop.servers), *AS_OPS]
    if source.is_mariadb:
        write_both(source)
    cluster.refused("server_unsupported", *manage)
    assert cluster.variable("mode") == "copy"

    shop.protect()
    shop.ops("replica", "set", "--candidate", *shop.replicas)
    with world.load(source):
        cluster.refused("server_unsupported", *manage)
        cluster.refused("setting_conflict", "setting", "set", "mode=managed")
        cluster.refused("invalid_argument", "setting", "set", "waive=one_domain")
        if source.is_mariadb:
            source.sql("FLUSH BINARY LOGS")  # domain 7 is history now
            write_both(source, STRAY)
            cluster.holdfast(*manage)
        world.ledger.wait_commits()
    assert cluster.variable("mode") == ("managed" if source.is_mariadb else "protected")


@flavours(full=[MARIADB, MYSQL_5_7])
def test_no_gate_is_installed(world):
    site = test_gate_token.Site(world, size=1)
    site.ops("repair", "--account", "create")
    if site.source.is_mariadb:
        write_both(site.source)
        wait_received(site.cluster, site.source)
    site.refused("token_refused", site.token())
    assert not site.credentials().exists()


@flavours(full=MYSQL_8_0)
def test_a_managed_cluster_takes_no_candidate_that_runs_mysql_5_7(world):
    site, old = test_gate_token.Site(world, size=1), world.server("old", MYSQL_5_7, config="read_only = ON")
    old.add_admin()
    site.ops("manage", "--manual")
    site.cluster.refused("server_unsupported", "replica", "set", "--candidate", old.address, *AS_OPS)


@flavours(full=MARIADB)
def test_a_waiver_admits_a_candidate_with_another_domain_only_in_protected_mode(world, protected):
    protected.heir.sql("SET GLOBAL gtid_domain_id = 2")
    protected.set("waive=gtid_domain")
    protected.ops("set", "--candidate", protected.heir)
    protected.refused("gtid_domain", "manage")
    protected.set("mode=managed")
    with world.allow_checks():
        wait_until(lambda: "gtid_domain" in protected.conditions(protected.heir))
    assert protected.cluster.json("status")["waivers"] == []


# ---- falling back


@flavours(default=MARIADB, soak=MARIADB_11)
def test_a_second_domain_ends_managed_mode_but_not_the_commits(world):
    topology = Unattended(world)
    cluster, source = topology.cluster, topology.source
    topology.load()
    write(source, 9, 1, "SET gtid_seq_no = 5000000;")  # as from another server's binlog
    write(source, 7, STRAY)
    topology.wait_writes()
    holds_for(lambda: cluster.variable("mode") == "managed", 3)
    topology.wait_failover_ready()

    wait_fallback(topology, lambda: write(source, 7, 3))
    check_restarts(topology)

    # Protecting the source again after a release must not fail, although failover=auto asks for managed mode.
    write_both(source)
    topology.ops("release", "--yes")
    topology.ops("protect", source)
    assert cluster.variable("mode") == "protected"
    world.ledger.check(source)

    source.sql("FLUSH BINARY LOGS")
    topology.ops("manage")
    topology.wait_failover_ready()
    topology.switch_off(source)
    topology.wait_failover()
    topology.switch_on(source)
    topology.wait_whole()
    topology.check_all_equal()
    topology.set("failover=off")
    topology.set("mode=protected")
    assert "failover_ended" not in problems(cluster)  # the old reason is gone


@flavours(full=MARIADB)
def test_a_switchover_ends_before_the_cluster_falls_back(world):
    topology = Topology(world, gates=True, cables=True).prepare()
    cluster, old, new = topology.cluster, topology.source, topology.heir
    topology.load()
    held = topology.cables[old].hold(matching="^CHANGE ")  # the new source is writable by then
    switchover = world.background(topology.switch, new)
    wait_until(lambda: held.statement)
    holds_for(lambda: write_both(new) or cluster.variable("mode") == "managed", 2)
    held.release()
    switchover.result(60)
    wait_fallback(topology, lambda: write_both(new))  # status says so with manual failover too
    accept_protected_mode(cluster)
    old.catch_up(new)
    topology.check_all_equal()
