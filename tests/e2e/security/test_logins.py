"""How real clients and replicas log in at a node, and how accounts move between a node and a server."""

import re
import secrets

from harness import BOTH, MARIADB, MYSQL, NEWEST, flavours, need_program, wait_for, wait_until

LONG = "more than twenty bytes: öäü"  # a replica takes no more than 32 characters
FOLLOWER = "password-of-the-follower"
OPEN, TLS, KEY = "--ssl-mode=DISABLED", "--ssl-mode=REQUIRED", "--get-server-public-key"


def log_in(world, at, user, password, *words, flavour=None):
    """Returns the account and whether the connection is encrypted, or the number of the error."""
    result = world.mysql(
        at,
        *words,
        "-N",
        "-e",
        "SELECT CURRENT_USER(); SHOW STATUS LIKE 'Ssl_cipher'",
        user=user,
        password=password,
        flavour=flavour,
        check=False,
    )
    if result.status:
        return int(re.search(r"ERROR (\d+)", result.err)[1])
    account, cipher = result.out.splitlines()
    return account, cipher.split() != ["Ssl_cipher"]


def check_all_ways(world, node):
    """The node has only the hash of `cold`, so it has to ask for the password each time. `warm` was made here."""
    assert log_in(world, node, "cold", LONG, TLS) == ("cold@%", True)
    for _ in range(2):
        assert log_in(world, node, "cold", LONG, OPEN, KEY) == ("cold@%", False)
    assert log_in(world, node, "warm", LONG, OPEN) == ("warm@%", False)
    assert log_in(world, node, "warm", LONG, TLS) == ("warm@%", True)
    assert log_in(world, node, "warm", LONG, "--skip-ssl", flavour=MARIADB) == ("warm@%", False)
    assert log_in(world, node, "warm", LONG, "--ssl", flavour=MARIADB) == ("warm@%", True)
    for user in ("cold", "nobody"):  # the dialogue does not tell whether an account exists
        assert log_in(world, node, user, LONG, OPEN) == 2061
        assert log_in(world, node, user, "wrong", TLS) == 1045
    assert log_in(world, node, "cold", "wrong", OPEN, KEY) == 1045


def check_replica_logs_in(world, node, source, replica):
    def check_follows(row):
        source.sql(f"INSERT INTO shop.t VALUES ({row})")
        replica.catch_up(source)
        wait_until(replica.replicates)

    for tls in (False, True):
        replica.replicate_from(node, "cold", LONG, tls=tls)
        check_follows(int(tls))
        assert "cold" in [row["User"] for row in node.rows("SHOW PROCESSLIST")]
        node.stop()
        node.start()
        check_follows(10 + tls)
    replica.sql("STOP REPLICA")
    assert replica.content() == source.content()


def check_passwords_need_the_secret(world, node, source):
    """With another secret of the members the stored passwords are unreadable, until they are set again."""

    def advice():
        return [problem["command"] for problem in node.status()["problems"] if problem["kind"] == "password_unreadable"]

    node.stop()
    for file in node.dir.glob("data/**/*"):
        assert not file.is_file() or FOLLOWER.encode() not in file.read_bytes(), file
    world.file("members-secret", secrets.token_urlsafe(32))
    node.start()
    assert sorted(command.split("@")[0] for command in advice()) == [
        "holdfast source set password=-",
        "holdfast user passwd warm",
    ]
    assert log_in(world, node, "warm", LONG, TLS) == ("warm@%", True)
    assert log_in(world, node, "warm", LONG, OPEN) == 2061

    node.holdfast("source", "set", "password=-", input=FOLLOWER)
    node.holdfast("user", "passwd", "warm", input=LONG)
    assert log_in(world, node, "warm", LONG, OPEN) == ("warm@%", False)
    source.sql("INSERT INTO shop.t VALUES (20)", timeout=30)  # it waits for the node's ACK
    assert advice() == []


@flavours(default=MYSQL)
def test_clients_and_a_replica_log_in_by_each_way_of_caching_sha2_password(world):
    replica, source = world.server("replica", wait=False), world.server("source")
    node = world.cluster(1)[1]
    source.add_user("follower", password=FOLLOWER)
    source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT NOT NULL PRIMARY KEY); SET sql_log_bin = 0; "
        f"CREATE USER cold IDENTIFIED WITH caching_sha2_password BY '{LONG}'",
        charset="utf8mb4",
    )
    digest = source.value("SELECT HEX(authentication_string) FROM mysql.user WHERE user = 'cold'")
    node.sql(
        f"CREATE USER cold IDENTIFIED WITH caching_sha2_password AS 0x{digest}; "
        "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO cold; "
        f"CREATE USER warm IDENTIFIED BY '{LONG}'; GRANT REPLICATION CLIENT ON *.* TO warm",
        charset="utf8mb4",
    )
    check_all_ways(world, node)

    source.enable_semi_sync()
    node.holdfast(
        "source",
        "set",
        f"host={source.host}",
        f"port={source.port}",
        "user=follower",
        "password=-",
        "start=oldest",
        "acknowledge=on",
        input=FOLLOWER,
    )
    node.holdfast("source", "start")
    wait_for(lambda: source.semi_sync()["clients"], 1)
    node.stop()
    node.start()
    check_all_ways(world, node)

    replica.wait_up()
    check_replica_logs_in(world, node, source, replica)
    check_passwords_need_the_secret(world, node, source)
    node.stop()


def test_tls_older_than_1_2_is_refused(world):
    need_program("openssl", "version")
    node = world.cluster(1)[1]

    def is_taken(version):
        return (
            "Cipher is (NONE)"
            not in re.search(
                "Cipher is .*",
                world.run(
                    "openssl",
                    "s_client",
                    "-connect",
                    node.address,
                    "-starttls",
                    "mysql",
                    f"-{version}",
                    "-cipher",
                    "ALL:@SECLEVEL=0",
                    check=False,
                    quiet=True,
                ).out,
            )[0]
        )

    assert [is_taken(version) for version in ("tls1_1", "tls1_2", "tls1_3")] == [False, True, True]


def with_and_without_tls(world, at, user, password):
    ways = (
        [[TLS], [OPEN, KEY]]
        if world.flavour.startswith("mysql")
        else [["--ssl", "--skip-ssl-verify-server-cert"], ["--skip-ssl"]]
    )
    answers = [log_in(world, at, user, password, *way) for way in ways]
    return [answer if isinstance(answer, int) else answer[0] for answer in answers]


@flavours(full=BOTH, soak=NEWEST)
def test_show_create_user_moves_an_account_in_both_directions(world):
    cluster = world.cluster(1)
    node, source = cluster[1], world.followed_source(cluster)
    source.sql("CREATE USER moved IDENTIFIED BY 'Pass-word1'")
    as_hex = "" if source.has_old_words else "SET print_identified_with_as_hex = ON; "
    node.sql(source.value(f"{as_hex}SHOW CREATE USER moved"))
    assert with_and_without_tls(world, node, "moved", "Pass-word1") == ["moved@%"] * 2
    assert with_and_without_tls(world, node, "moved", "pass-word1") == [1045] * 2

    node.sql("CREATE USER back IDENTIFIED BY 'Pass-word2'")
    source.sql(node.value("SHOW CREATE USER back"))
    assert with_and_without_tls(world, source, "back", "Pass-word2") == ["back@%"] * 2
    assert "ass-word" not in node.log_text()


@flavours(full=BOTH, soak=NEWEST)
def test_an_account_is_good_only_from_its_hosts_and_on_its_terms(world):
    cluster = world.cluster(1)
    node, source = cluster[1], world.followed_source(cluster)
    near = "two@127.0.0.0/8"
    node.sql(
        "CREATE USER two@'%' IDENTIFIED BY 'wide', two@'127.0.0.0/8' IDENTIFIED BY 'narrow', "
        "far@'10.%' IDENTIFIED BY 'far'"
    )
    assert with_and_without_tls(world, node, "two", "narrow") == [near, near]
    assert with_and_without_tls(world, node, "two", "wide") == [1045, 1045]
    assert with_and_without_tls(world, node, "far", "far") == [1045, 1045]
    node.sql("ALTER USER two@'127.0.0.0/8' REQUIRE SSL")
    assert with_and_without_tls(world, node, "two", "narrow") == [near, 1045]
    node.sql("ALTER USER two@'127.0.0.0/8' REQUIRE NONE ACCOUNT LOCK")
    assert with_and_without_tls(world, node, "two", "narrow") == [1045, 1045]

    plugin = "mysql_native_password" if source.is_mariadb else "caching_sha2_password"  # the client may lack the other
    node.sql(f"CREATE USER only IDENTIFIED WITH {plugin} BY 'Pass-word3'")
    assert with_and_without_tls(world, node, "only", "Pass-word3") == ["only@%"] * 2

    assert int(node.sql("SHOW GLOBAL STATUS LIKE 'Holdfast_logins_failed'")[0][1]) >= 7
    assert not re.search("Pass-word|narrow", node.log_text())
