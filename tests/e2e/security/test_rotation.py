"""Each secret is replaced while clients write, and its old value is worth nothing afterwards."""

import os
import shutil
import subprocess

import pytest

from gate.test_gate_token import Site
from harness import (
    BOTH,
    MARIADB,
    PASSWORD,
    Reader,
    Topology,
    Unattended,
    Uploads,
    check_times,
    flavours,
    holds_for,
    now,
    printed,
    wait_for,
    wait_until,
)
from harness.backups import create_backup
from harness.restores import empty_server, into
from harness.sql import Session


def give_each_node_its_file(world, cluster):
    """As on separate machines. The harness lets all nodes share one."""
    for node in cluster:
        path = shutil.copy(node.config["raft"]["secret_file"], node.dir / "secret")
        node.configure({"raft": {"secret_file": path}})


def separate_cluster(world):
    cluster = world.cluster(start=False)
    give_each_node_its_file(world, cluster)
    cluster.start()
    cluster.add_user("eye", "monitor")
    return cluster


def secrets(cluster):
    return {(node.dir / "secret").read_text().strip() for node in cluster}


def check_passwords_work(cluster):
    """Without TLS a client sends no password, so the node needs the encrypted hash."""
    for node in cluster:
        wait_until(lambda: Session(host=node.host, port=node.port, user="eye", password=PASSWORD).close() or True)
        assert not [problem for problem in node.status()["problems"] if problem["kind"] == "password_unreadable"]


def test_the_old_secret_and_the_tokens_are_refused_after_a_rotation(world):
    cluster = separate_cluster(world)
    [old], lock = secrets(cluster), cluster.lock_name("role")
    cluster.holdfast("token", "create", "--for", "node")
    cluster.holdfast("rotate", "secret", "--dry-run")
    assert secrets(cluster) == {old} and cluster.json("token", "list")

    cluster.holdfast("rotate", "secret")
    [new] = secrets(cluster)
    assert old not in new and not cluster.json("token", "list") and cluster.lock_name("role") == lock
    trail = wait_until(lambda: "FINISH" in (text := cluster.holdfast("history", "--audit").out) and text)
    assert new not in trail + cluster.log_text()
    for node in cluster:
        node.kill()
    cluster[1].start()  # without a majority it has only its snapshot
    check_passwords_work([cluster[1]])
    cluster[2].start()
    leader = cluster.leader()

    (cluster[3].dir / "secret").write_text(old)
    cluster[3].start()
    holds_for(lambda: leader.rows("SHOW CLUSTER KEYS")[-1]["State"] == "silent", 2)


@pytest.mark.full
@pytest.mark.parametrize("steps", [1, 2, 3])
def test_the_members_find_each_other_after_a_restart_at_any_step(world, steps):
    """One member has taken one step more than the others."""
    cluster = separate_cluster(world)
    [old] = secrets(cluster)
    files = [old, f"{old}\nnext = {'n' * 32}", f"{'n' * 32}\nprevious = {old}", "n" * 32]

    def restart_with(texts):
        for node, text in zip(cluster, texts):
            node.kill()
            (node.dir / "secret").write_text(text)
        cluster.start()
        wait_for(
            lambda: [
                (row["State"], row["Old_passwords"])
                for row in cluster[1].rows("SHOW CLUSTER KEYS")
                if len(set(texts)) == 1 or row["State"] != "idle"
            ],
            [("idle", 0)] * 3 * (len(set(texts)) == 1),
        )

    restart_with([files[steps - 1]] * 3)
    restart_with([files[steps], files[steps - 1], files[steps - 1]])
    check_passwords_work(cluster)
    cluster.holdfast("rotate", "secret")
    [new] = secrets(cluster)
    assert "\n" not in new and new not in files  # a node that has left meanwhile may have each of these
    check_passwords_work(cluster)


@pytest.mark.full
def test_a_rotation_waits_for_a_member_that_is_down(world):
    cluster = separate_cluster(world)
    before = secrets(cluster)
    cluster[3].kill()
    wait_until(cluster.leader)
    cluster.refused("timeout", "rotate", "secret", "--wait", "1")
    assert secrets(cluster) == before


@pytest.mark.full
def test_a_file_that_another_cluster_reads_is_not_changed(world):
    cluster = separate_cluster(world)
    node, before = cluster[1], secrets(cluster)
    text = (node.dir / "holdfast.conf").read_text()
    (node.dir / "other.conf").write_text(text.replace(node.raft_address, f"127.0.0.1:{world.port()}"))
    cluster.refused("file_error", "rotate", "secret")
    assert (node.dir / "secret").read_text().strip() in before
    (node.dir / "other.conf").unlink()
    cluster.holdfast("rotate", "secret")


@pytest.mark.full
def test_an_operator_edits_files_that_the_nodes_cannot_write(world):
    cluster = world.cluster(start=False)
    path = cluster[1].config["raft"]["secret_file"]
    if subprocess.run(["unshare", "--mount", "true"]).returncode:
        pytest.skip("no mount namespace can be made")
    for node in cluster:
        node.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind -o ro {path} {path} && exec "$@"', "sh"]
    cluster.start()
    cluster.add_user("eye", "monitor")
    old, new = path.read_text().strip(), "n" * 32
    for text in (f"{old}\nnext = {new}", f"{new}\nprevious = {old}", new):
        cluster.refused("file_error", "rotate", "secret")
        path.write_text(text)
    cluster.holdfast("rotate", "secret")
    for node in cluster:
        node.kill()
    cluster.start()
    check_passwords_work(cluster)


def certificates(cluster):
    return {(node.dir / "data/server-cert.pem").read_text() for node in cluster}


@flavours(full=MARIADB)
def test_certificates_change_only_when_every_gate_knows_the_next_ones(world):
    world.gates_verify = True
    topology = Topology(world, gates=True).prepare()
    cluster, absent = topology.cluster, topology.third
    old = certificates(cluster)
    absent.stop()
    cluster.refused("timeout", "rotate", "certificates", "--yes", "--wait", "12")
    assert certificates(cluster) == old
    assert cluster.holdfast("member", "certificates").out.count("BEGIN CERTIFICATE") == 6
    absent.start()
    cluster.holdfast("rotate", "certificates", "--yes")
    assert not certificates(cluster) & old
    assert cluster.holdfast("member", "certificates").out.count("BEGIN CERTIFICATE") == 3
    absent.restart()  # its gate has to verify a node
    topology.wait_state(absent, "replica")
    assert not absent.closed


@flavours(full=MARIADB)
def test_a_gate_forgets_the_old_certificates_although_it_was_installed_with_them(world):
    site = Site(world)
    site.ops("repair", "--account", "create")
    old = certificates(site.cluster)
    site.install(
        site.token(), "--ssl-ca", world.file("holdfast-ca.pem", site.cluster.holdfast("member", "certificates").out)
    )
    site.start_through_gate()
    site.cluster.holdfast("rotate", "certificates", "--yes")
    wait_until(lambda: not any(text in (site.credentials().parent / "nodes.pem").read_text() for text in old), 30)


@pytest.mark.alone
@flavours(full=BOTH)
@pytest.mark.parametrize("kills", [False, True], ids=["calm", "leader killed"])
def test_all_secrets_are_rotated_under_load(world, kills):
    world.gates_verify = True
    topology = Unattended(world)
    cluster = topology.cluster
    key = world.file("archive.key", os.urandom(32).hex())
    uploads = Uploads(world, cluster, options=["--key-file", key]).set()
    backup = create_backup(world, cluster, topology.third)
    topology.load()
    topology.wait_writes()

    def pause_of(action):
        began = now()
        action()
        topology.wait_writes()
        return world.ledger.longest_pause(began)

    def replace_leader():
        leader = cluster.leader()
        leader.kill()
        topology.wait_writes()
        leader.start()

    def rotate(words, in_the_middle):
        node = cluster.followers()[0]
        command = world.start(*node.command("rotate", *words, "--verbose"), log=f"rotate-{words[0]}.log")
        if kills:
            wait_until(lambda: in_the_middle in command.output)
            replace_leader()
        if command.wait(120):
            assert kills, command.output
            node.holdfast("rotate", *words)

    leader_change = max(pause_of(replace_leader) for _ in range(3))
    pauses = {}
    for words, middle in (
        (["secret"], "SWITCH"),
        (["accounts", "--db-user", "ops"], "ALTER CREDENTIAL"),
        (["certificates", "--yes"], "PREPARE"),
        (["archive-key", world.dir / "new.key"], "ALTER ARCHIVE"),
    ):
        topology.wait_whole()
        pauses[words[0]] = pause_of(lambda: rotate(words, middle))
    print(
        "RESULT",
        world.flavour,
        f"{kills=} leader change {leader_change:.2f} s;",
        ", ".join(f"{name} {seconds:.2f} s" for name, seconds in pauses.items()),
    )
    check_times("the longest pause of a rotation", [max(pauses.values())], max(1, 2 * leader_change))

    topology.wait_whole()
    assert not [p for p in cluster.json("status")["problems"] if p["kind"] in ("server_account", "password_unreadable")]
    old = topology.source
    topology.switch_off(old)
    topology.wait_failover()
    topology.switch_on(old)
    topology.wait_whole()
    topology.check_all_equal()
    uploads.wait_caught_up()
    restored = empty_server(world, "restored")
    cluster.holdfast(*into(restored, "--backup", backup["id"]))
    restored.start()
    assert restored.content() == topology.source.content()
    assert not restored.sql("SELECT 1 FROM mysql.user WHERE User RLIKE '^holdfast_(repl_|failover|probe)'")


@flavours(full=MARIADB)
def test_the_commands_of_the_guide_work_as_printed(protected):
    reader = Reader(protected.cluster[1])
    reader.follow(printed("security.md", "## Rotate secrets"))
    assert "ALTER CREDENTIAL" in reader.follow(printed("security.md", "## The audit trail"))
    protected.source.sql("CREATE DATABASE commits_go_on", timeout=30)
