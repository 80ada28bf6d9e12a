"""A password is used only at an address that an administrator named, and is revealed only to a trusted key."""

from harness import BOTH, MARIADB, MYSQL, PASSWORD, Topology, flavours, holds_for, wait_for, wait_until
from harness.impostor import Impostor
from harness.programs import built


def check_servers(topology):
    return topology.cluster.holdfast("check", "--servers", "--db-user", "ops", check=False)


def key_problems(cluster):
    return {p["subject"]: p["command"] for p in cluster.json("status")["problems"] if p["kind"] == "key_changed"}


@flavours(full=BOTH)
def test_an_impostor_on_the_port_of_a_replica_gets_no_password(world, protected):
    user, impostor = protected.third.own_user("failover"), Impostor(world, protected.third)
    wait_until(lambda: impostor.users.count(user) > 1)
    check_servers(protected)
    protected.ops("check", f"localhost:{protected.third.port}", check=False)
    assert impostor.users.count("ops") > 1 and not impostor.passwords
    if not protected.source.is_mariadb:
        wait_for(lambda: list(key_problems(protected.cluster)), [protected.third.address])


@flavours(full=MARIADB, soak=BOTH)
def test_no_login_is_tried_at_an_address_that_only_a_replica_names(world, protected):
    stranger = world.server("stranger")
    stranger.replicate_from(protected.source, tls=False)
    stranger.catch_up(protected.source)
    protected.third.replicate_from(stranger, tls=False)
    wait_for(lambda: protected.third.replica_status()["Source_Server_Id"], stranger.port)
    impostor = Impostor(world, stranger)
    check_servers(protected)
    holds_for(lambda: not impostor.users, 7)


@flavours(full=MYSQL, soak=BOTH)
def test_commands_verify_certificates_if_the_cluster_does(world):
    certificate, key = world.certificate("db", "-addext", "subjectAltName=IP:127.0.0.1")
    topology = Topology(world, options=[f"--ssl-cert={certificate}", f"--ssl-key={key}", f"--ssl-ca={certificate}"])
    topology.cluster.holdfast("source", "set", "ssl_mode=verify_identity", f"ssl_ca={certificate}")
    topology.ops("accounts")
    impostor = Impostor(world, topology.third)
    said = check_servers(topology).text
    assert impostor.visits and "ops" not in impostor.users and not impostor.passwords
    assert "certificate" in said


@flavours(default=MARIADB, full=MYSQL)
def test_an_impostor_of_the_source_gets_at_most_the_replication_password_and_raises_an_alarm(world, protected):
    user, impostor = protected.source.own_user(), Impostor(world, protected.source)
    wait_until(lambda: impostor.users.count(user) > 3)
    if protected.source.is_mariadb:
        assert not impostor.passwords
    else:
        wait_for(lambda: list(key_problems(protected.cluster)), [protected.source.address])
    check_servers(protected)
    assert set(impostor.passwords) <= {user}


@flavours(full=MYSQL)
def test_commits_continue_after_a_key_change_and_one_command_trusts_the_key(world, topology):
    cluster, source, heir = topology.cluster, topology.source, topology.heir
    fixes = {
        server.address: f"holdfast server trust {server.address} {server.renew_key()}" for server in (source, heir)
    }
    source.sql("SET GLOBAL read_only = OFF; CREATE DATABASE after_the_change", timeout=30)
    wait_for(lambda: key_problems(cluster), fixes)
    topology.refused("key_changed: " + fixes[heir.address], "check", heir)

    for fix in fixes.values():
        cluster.holdfast(*fix.split()[1:])
    assert not key_problems(cluster)
    topology.ops("rejoin", heir)
    cluster.wait_protected()
    topology.switch(heir)
    assert not key_problems(cluster)


@flavours(full=MARIADB)
def test_a_server_that_accepts_any_login_gets_no_replication_password_from_the_leader(world, protected):
    impostor = protected.third
    impostor.locally("DELETE FROM mysql.global_priv WHERE User LIKE 'holdfast_failover%'")
    impostor.stop()
    impostor.start("--skip-grant-tables", "--skip-slave-start")
    impostor.sql("CHANGE MASTER TO MASTER_PASSWORD = 'guess'; START SLAVE")
    wait_until(lambda: "may be an impostor" in str(protected.cluster.json("status")) or impostor.replicates())
    holds_for(lambda: not impostor.replicates(), 3)


@flavours(full=MYSQL)
def test_a_server_with_a_changed_key_is_not_promoted_although_it_asks_for_no_password(topology):
    impostor = topology.heir
    impostor.renew_key()
    impostor.sql("SELECT 1", user="ops", password=PASSWORD)  # from now on challenge-response is enough
    topology.source.kill()
    topology.refused("key_changed", "failover", impostor, "--force")
    topology.promote()
    assert topology.source is not impostor


def test_an_impostor_of_a_node_gets_no_password(world):
    node = world.cluster(1)[1]
    impostor = Impostor(world, node)
    assert world.run(
        built("holdfast"), "-h", node.address, "-u", "admin", f"-p{PASSWORD}", "status", check=False
    ).status
    holds_for(lambda: impostor.users == ["admin"] and not impostor.passwords, 0.3)
