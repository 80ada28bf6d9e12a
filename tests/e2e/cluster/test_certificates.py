"""holdfast member certificates: the one file with which clients verify all nodes."""

import shutil
import signal

import pytest

from harness import BOTH, PASSWORD, flavours, need, wait_until


def make_file(world, node, status=0, reason=""):
    result = node.holdfast("member", "certificates", check=False, quiet=True)
    assert result.status == status and reason in result.err, result.text
    return world.file("holdfast-ca.pem", result.out)


def verified(world, cluster, file):
    """The ids of the nodes that OpenSSL accepts with this file."""
    return [
        node.id
        for node in cluster
        if node.awake
        and not world.run(
            "openssl",
            "s_client",
            "-starttls",
            "mysql",
            "-connect",
            node.address,
            "-CAfile",
            file,
            "-verify_return_error",
            "-verify_hostname",
            "holdfast",
            check=False,
            quiet=True,
        ).status
    ]


@pytest.mark.full
def test_the_file_verifies_every_member_or_the_command_fails(world):
    cluster = world.cluster()
    cluster.add_user("eye", "monitor")
    file = make_file(world, cluster[3])
    assert verified(world, cluster, file) == [1, 2, 3]

    remote = [cluster[1].command()[0], "-h", cluster[2].address, "-u", "eye", "member", "certificates"]
    login = {"HOLDFAST_PASSWORD": PASSWORD}
    assert world.run(*remote, env=login, check=False).status == 2
    assert world.run(*remote, "--ssl-ca", file, env=login, quiet=True).out == file.read_text()

    cluster[2].kill()
    assert verified(world, cluster, make_file(world, cluster[1], 1, "node 2 is missing")) == [1, 3]


@pytest.mark.full
def test_certificates_that_the_file_cannot_verify_are_named(world):
    cluster = world.cluster()
    before = make_file(world, cluster[1]).read_text()

    def restart(node, certificate=None, key=None):
        node.stop()
        (node.dir / "data/server-cert.pem").unlink()
        if certificate:
            shutil.copy(certificate, node.dir / "data/server-cert.pem")
            shutil.copy(key, node.dir / "data/server-key.pem")
        node.start()
        wait_until(lambda: all(row["Certificate"] for row in cluster[3].rows("SHOW CLUSTER CERTIFICATES")))

    def make(name, *more):
        files = world.dir / f"{name}.pem", world.dir / f"{name}.key"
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
            "/CN=holdfast",
            "-out",
            files[0],
            "-keyout",
            files[1],
            *more,
            quiet=True,
        )
        return files

    for node in (cluster[1], cluster[2]):  # as earlier versions made them: one subject, no key identifier
        restart(node, *make(f"old{node.id}", "-config", "/dev/null", "-addext", "subjectKeyIdentifier=none"))
    assert len(verified(world, cluster, make_file(world, cluster[3], 1, "remove server-cert.pem"))) == 2
    restart(cluster[2])
    file = make_file(world, cluster[3])
    assert verified(world, cluster, file) == [1, 2, 3]
    assert [line for line in file.read_text().splitlines() if "# node 2" in line and line not in before]

    authority, key = world.certificate("company")
    restart(cluster[1], *make("signed", "-CA", authority, "-CAkey", key))
    file = make_file(world, cluster[3], 1, "CN=company")
    assert verified(world, cluster, file) == [2, 3]
    file.write_text(file.read_text() + authority.read_text())
    assert verified(world, cluster, file) == [1, 2, 3]


@pytest.mark.full
def test_the_key_of_a_node_makes_neither_a_member_nor_another_certificate(world):
    cluster = world.cluster()
    file, node = make_file(world, cluster[1]), cluster[3]
    certificate, key = node.dir / "data/server-cert.pem", node.dir / "data/server-key.pem"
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
        "/CN=bank",
        "-CA",
        certificate,
        "-CAkey",
        key,
        "-out",
        world.dir / "forged.pem",
        "-keyout",
        world.dir / "k",
        "-config",
        "/dev/null",
        "-addext",
        "authorityKeyIdentifier=none",
        quiet=True,
    )
    assert world.run("openssl", "verify", "-CAfile", file, world.dir / "forged.pem", check=False).status

    node.stop()
    node.configure({"raft": {"ssl_ca": file, "ssl_cert": certificate, "ssl_key": key}})
    node.start(wait=False)
    assert node.wait_exit(10) and "Members must not trust it" in node.log_text()


@flavours(full=BOTH)
def test_the_client_of_a_server_verifies_each_node_with_the_file(world):
    cluster = world.cluster()
    cluster.add_user("eye", "monitor")
    verify = "--ssl-verify-server-cert" if world.flavour.startswith("mariadb") else "--ssl-mode=VERIFY_IDENTITY"
    for node in cluster:
        world.run(
            need(world.flavour) / "bin/mysql",
            "--no-defaults",
            "-h",
            node.host,
            "-P",
            node.port,
            "-u",
            "eye",
            f"-p{PASSWORD}",
            f"--ssl-ca={make_file(world, node)}",
            verify,
            "-e",
            "DO 1",
        )


def test_sighup_loads_a_new_certificate_only_together_with_its_key(world):
    old, new = world.certificate("old"), world.certificate("new")
    certificate, key = (shutil.copy(file, world.dir / f"node{file.suffix}") for file in old)
    cluster = world.cluster(1, {"mysql": {"ssl_cert": certificate, "ssl_key": key}})
    node = cluster[1]

    def shown():
        return world.run(
            "openssl", "s_client", "-starttls", "mysql", "-connect", node.address, check=False, quiet=True
        ).out

    assert old[0].read_text() in shown()
    shutil.copy(new[0], certificate)
    node.process.signal(signal.SIGHUP)
    wait_until(lambda: "was not changed" in node.log_text())
    assert old[0].read_text() in shown()
    shutil.copy(new[1], key)
    node.process.signal(signal.SIGHUP)
    wait_until(lambda: new[0].read_text() in shown())
