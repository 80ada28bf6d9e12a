"""Members know each other by a certificate or by a secret, and keep everybody else out."""

import itertools
import secrets
import socket

import pytest

from harness import BUILD, holds_for, need_program, wait_until
from harness.network import Place

NUMBERS = itertools.count()


@pytest.fixture
def cluster(world):
    """Three nodes that have not started yet, each at another kind of address."""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("there is no IPv6 here")
    return world.cluster(places=[Place(host, ()) for host in ("127.0.0.1", "[::1]", "localhost")], start=False)


def present(node, **keys):
    """Replaces the keys of [raft] by which the others know this node."""
    others = {key: value for key, value in node.config["raft"].items() if not key.startswith(("ssl_", "secret_"))}
    node.config["raft"] = {**others, **keys}


def knows(node, user):
    return user in [row["user"] for row in node.json("user", "list")]


def tell(cluster):
    """Makes an account on node 1, waits until the running members know it, and returns its name."""
    user = f"user{next(NUMBERS)}"
    cluster.leader()
    cluster.add_user(user, "monitor")
    wait_until(lambda: all(knows(node, user) for node in cluster if node.awake), 20)
    return user


def check_kept_out(cluster, node, **keys):
    user = tell(cluster)
    present(node, **keys)
    node.start()
    holds_for(lambda: not node.json("status", check=False)["leader_id"], 3)
    cluster.add_user(f"{user}_too", "monitor")
    wait_until(lambda: knows(cluster[2], f"{user}_too"), 20)
    assert not knows(node, user) and not knows(node, f"{user}_too")
    node.stop()


@pytest.mark.full
def test_only_a_certificate_for_members_of_their_authority_lets_a_node_in(world, cluster):
    need_program("openssl", "version")
    secret = cluster[1].config["raft"]["secret_file"]  # with certificates, it only encrypts the stored passwords

    def certified(name, authority, names):
        certificate, key = world.dir / f"{name}.pem", world.dir / f"{name}.key"
        issuer, issuer_key = world.certificate(authority)
        world.run(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            f"/CN={name}",
            "-CA",
            issuer,
            "-CAkey",
            issuer_key,
            "-config",
            "/dev/null",
            "-addext",
            f"subjectAltName={names}",
            "-keyout",
            key,
            "-out",
            certificate,
            quiet=True,
        )
        return {"ssl_ca": world.certificate("ca")[0], "ssl_cert": certificate, "ssl_key": key, "secret_file": secret}

    member = certified("member", "ca", "DNS:holdfast,DNS:localhost")
    for node in cluster:
        present(node, **member)
    cluster.start()
    tell(cluster)
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    leader.start()
    tell(cluster)

    node = cluster[3]
    node.stop()
    check_kept_out(cluster, node, **certified("stranger", "other", "DNS:holdfast"))
    check_kept_out(cluster, node, **certified("shop", "ca", "IP:127.0.0.1,IP:::1,DNS:localhost,DNS:shop.example"))
    check_kept_out(cluster, node, secret_file=secret)
    present(node, **member)
    node.start()
    tell(cluster)

    for node in cluster:  # the same cluster can do without certificates
        node.stop()
        present(node, secret_file=secret)
    cluster.start()
    tell(cluster)


def test_only_the_secret_of_the_members_lets_a_node_in(world, cluster):
    node, secret = cluster[3], cluster[3].config["raft"]["secret_file"]
    warning = "other users of this machine can read the members' secret; run: chmod 600"
    cluster.start()
    tell(cluster)
    node.stop()
    assert warning not in cluster.log_text()
    check_kept_out(cluster, node, secret_file=world.file("wrong", secrets.token_urlsafe(32), 0o644))
    assert warning in node.log_text()

    present(node)
    node.start(wait=False)
    assert node.wait_exit() != 0
    checked = world.run(BUILD / "holdfastd", "--check-config", "--config", node.dir / "holdfast.conf", check=False)
    assert checked.status and "several members need" in checked.text

    present(node, secret_file=secret)
    node.start()
    tell(cluster)
