"""How a node logs in to its source: authentication plugins, TLS modes and compression, and why a login fails."""

import re
import shutil
import time

import pytest

from harness import MARIADB_11, MYSQL, NEWEST, PASSWORD, flavours, need, wait_for, wait_until

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
PASSWORDS = {"nopass": "", "ed25519": "a longer pass phrase, of more than thirty-two bytes"}

each_flavour = flavours(full=[MYSQL, MARIADB_11], soak=NEWEST)


def sign(world, name, addresses, valid_for=86400):
    """Returns a certificate of the authority "ca", and its key. Only `openssl ca` can let it end within seconds."""
    authority, authority_key = world.certificate("ca")
    certificate, key, request = (world.dir / f"{name}.{ending}" for ending in ("pem", "key", "csr"))
    config = world.file(
        "ca.cnf",
        (
            f"[any]\ndatabase = {world.file('ca.db', '')}\nserial = {world.dir}/ca.serial\nrand_serial = yes\n"
            f"default_md = sha256\npolicy = policy\nx509_extensions = names\n"
            f"[policy]\ncommonName = supplied\n[names]\nsubjectAltName = {addresses}\n"
        ),
    )
    world.run("openssl", "req", *NEW_KEY, "-subj", f"/CN={name}", "-keyout", key, "-out", request, quiet=True)
    world.run(
        "openssl",
        "ca",
        "-batch",
        "-notext",
        "-config",
        config,
        "-name",
        "any",
        "-cert",
        authority,
        "-keyfile",
        authority_key,
        "-in",
        request,
        "-out",
        certificate,
        "-outdir",
        world.dir,
        "-startdate",
        "20200101000000Z",
        "-enddate",
        time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + valid_for)),
        quiet=True,
    )
    return certificate, key


class Logins:
    """One node, and a source with a certificate and an account for each plugin."""

    def __init__(self, world):
        self.world, self.cluster = world, world.cluster(1)
        self.node = self.cluster[1]
        self.ca = world.certificate("ca")[0]
        self.good = sign(world, "good", "IP:127.0.0.1,DNS:localhost")
        self.files = [shutil.copy(file, world.dir / f"server{file.suffix}") for file in self.good]
        options = [
            f"--ssl-ca={self.ca}",
            f"--ssl-cert={self.files[0]}",
            f"--ssl-key={self.files[1]}",
            "--performance-schema=ON",
        ]
        if world.flavour.startswith("mariadb"):
            options += [
                f"--plugin-dir={need(f'plugins-{world.flavour}')}/root/usr/lib/mysql/plugin",
                "--plugin-load-add=auth_ed25519",
            ]
            plugins = {"native": "mysql_native_password", "ed25519": "ed25519"}
            identified = "VIA {} USING PASSWORD('{}')"
        else:
            plugins = {"sha2": "caching_sha2_password", "sha256": "sha256_password"}
            identified = "WITH {} BY '{}'"
        self.users = list(plugins)
        self.source = world.server("source", options=options)
        for user in [*plugins, "nopass", "x509"]:
            how = identified.format(plugins.get(user, plugins[self.users[0]]), PASSWORDS.get(user, PASSWORD))
            self.source.sql(
                f"CREATE USER {user} IDENTIFIED {how} {'REQUIRE X509' * (user == 'x509')}; "
                f"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {user}"
            )
        self.source.sql("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(4000))")
        self.source.enable_semi_sync()

    def present(self, certificate_and_key):
        for file, place in zip(certificate_and_key, self.files):
            shutil.copy(file, place)
        self.source.sql("FLUSH NO_WRITE_TO_BINLOG SSL" if self.source.is_mariadb else "ALTER INSTANCE RELOAD TLS")

    def follow(self, user, password=None, **keys):
        """Keys that are left out keep their values."""
        self.node.holdfast("source", "stop", "--yes", check=False, quiet=True)
        self.source.sql("FLUSH NO_WRITE_TO_BINLOG PRIVILEGES")  # caching_sha2_password forgets the passwords
        self.node.holdfast(
            "source",
            "set",
            f"host={self.source.host}",
            f"port={self.source.port}",
            f"user={user}",
            "password=-",
            "acknowledge=on",
            *(f"{key}={value}" for key, value in keys.items()),
            input=password or PASSWORDS.get(user, PASSWORD),
        )
        self.node.holdfast("source", "start", quiet=True)

    def wait_streaming(self):
        self.cluster.wait_variable("source_phase", "^streaming$", 30)

    def wait_connection(self, user, tls, compression):
        """Waits until the source itself says this about the node's connection."""

        def connection():
            status = dict(
                self.source.sql(
                    "SELECT variable_name, variable_value FROM performance_schema.status_by_thread "
                    "JOIN performance_schema.threads USING (thread_id) "
                    f"WHERE processlist_user = '{user}' AND processlist_command LIKE 'Binlog%'"
                )
            )
            assert status
            compressed = status["Compression"] == "ON"
            return bool(status["Ssl_cipher"]), status.get("Compression_algorithm", "zlib") if compressed else "none"

        self.wait_streaming()
        wait_for(connection, (tls, compression.split(":")[0]), 10)

    def works(self, user, ssl_mode, compression="none", **keys):
        """The node connects in this way, and acknowledges a small commit and one of 3 MB."""
        self.follow(user, ssl_mode=ssl_mode, compression=compression, **keys)
        self.wait_connection(user, ssl_mode != "disabled", compression)
        wait_for(lambda: self.source.semi_sync()["clients"], 1, 10)
        acks = self.source.semi_sync()["yes_tx"]
        self.source.sql(
            "USE d; INSERT INTO t (v) VALUES ('one'); INSERT INTO t (v) WITH RECURSIVE n (i) AS "
            "(SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 750) SELECT REPEAT(SHA2(i, 256), 60) FROM n"
        )
        wait_until(lambda: self.source.semi_sync()["yes_tx"] > acks, 10)

    def refused(self, reason, user, **keys):
        self.follow(user, **keys)
        self.cluster.wait_variable("source_error", re.escape(str(reason)), 20)


@pytest.fixture
def logins(world):
    return Logins(world)


@each_flavour
def test_each_plugin_works_with_each_tls_mode_and_compression(logins):
    mariadb = logins.source.is_mariadb
    for user in logins.users:
        for compression in ["none", "zlib"] + ["zstd", "zstd:19"] * (not mariadb):
            logins.works(user, "disabled", compression, ssl_ca="", get_public_key="yes")
            logins.works(user, "required", compression)
        logins.works(user, "preferred")
        logins.works(user, "verify_ca", "zlib", ssl_ca=logins.ca)
        logins.works(user, "verify_identity", ssl_ca=logins.ca)
    if not mariadb:
        logins.refused("asks for the password without TLS", "sha2", ssl_mode="disabled", get_public_key="no")
    logins.works("nopass", "required")
    logins.works("nopass", "disabled")
    if mariadb:
        logins.follow("native", compression="zstd")
        logins.wait_connection("native", False, "none")
        assert "the server does not offer compression=zstd" in logins.node.log_text()
    logins.node.wait_files_equal(logins.source)


@each_flavour
def test_a_wrong_password_or_certificate_of_the_source_is_named(world, logins):
    for user in logins.users:
        logins.refused(f"Access denied for user '{user}'", user, password="wrong", ssl_mode="required")

    user = logins.users[0]
    logins.refused(
        "is signed by an unknown CA ('CN=ca')", user, ssl_mode="verify_ca", ssl_ca=world.certificate("other-ca")[0]
    )
    logins.refused(world.dir / "nothing.pem", user, ssl_ca=world.dir / "nothing.pem")
    logins.refused("cannot use the CA certificates", user, ssl_ca=world.certificate("ca")[1])

    logins.present(sign(world, "elsewhere", "DNS:db.example,IP:10.9.8.7"))
    logins.refused(
        "is not for '127.0.0.1' but for: DNS:db.example, IP Address:10.9.8.7",
        user,
        ssl_mode="verify_identity",
        ssl_ca=logins.ca,
    )
    logins.works(user, "verify_ca")

    logins.present(sign(world, "expired", "IP:127.0.0.1", valid_for=5))  # a server does not load an expired one
    time.sleep(6)
    logins.refused("'CN=expired' has expired (", user)
    logins.present(logins.good)
    logins.wait_streaming()  # without a command


@each_flavour
def test_the_node_shows_a_certificate_to_a_source_that_requires_one(world, logins):
    certificate, key = sign(world, "client", "DNS:holdfast")
    logins.refused("Access denied for user 'x509'", "x509", ssl_mode="required")
    logins.works("x509", "verify_identity", ssl_ca=logins.ca, ssl_cert=certificate, ssl_key=key)
    logins.refused("key values mismatch", "x509", ssl_key=logins.good[1])
    logins.refused(world.dir / "later.pem", "x509", ssl_cert=world.dir / "later.pem", ssl_key=key)
    shutil.copy(certificate, world.dir / "later.pem")
    logins.wait_streaming()  # without a command

    logins.node.holdfast("source", "stop", "--yes")
    logins.node.holdfast("source", "set", "ssl_cert=", "ssl_key=", "ssl_ca=")
