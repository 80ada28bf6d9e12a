"""The boundaries between the users of one machine: root, a server's user, a node's user, and holdfast-watch.

The other user is nobody. Most of the tests need root.
"""

import http.client
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import BOTH, MARIADB, MYSQL, NEWEST, flavours, need_program, wait_for, wait_until
from harness.machine import Machine
from harness.process import children_of
from harness.programs import built
from gate.test_gate_token import Site
from gate.test_rewind import ROW, hang, lose_source

NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
CANARY = "canary\n"


@pytest.fixture
def victim(world):
    """A file that only root can reach. The rest of the test's directory is open to other users."""
    if os.getuid() != 0:
        pytest.skip("acting as two users needs root")
    world.dir.chmod(0o755)
    (world.dir / "private").mkdir(0o700)
    return world.file("private/victim", CANARY)


@pytest.fixture
def holdfast(world, victim):
    """A copy of the programs, because other users may have no access to the build directory."""
    for name in ("holdfast", "holdfastd", "holdfast-watch"):
        shutil.copy(built(name), world.dir)
    return world.dir / "holdfast"


def give_away(world, path):
    path.mkdir(exist_ok=True)
    world.run("chown", "-R", f"{NOBODY}:{NOBODY}", path)
    return path


def as_nobody(world, directory, script):
    return world.run(*AS_NOBODY, "sh", "-ec", f"cd {directory}; {script}", timeout=30)


def ids(pid):
    """All user and group ids of a process, including the saved ones."""
    lines = re.findall(r"^(?:Uid|Gid|Groups):(.*)", Path(f"/proc/{pid}/status").read_text(), re.M)
    return set(map(int, " ".join(lines).split()))


# ---- the gate


def made_up_server(world, mark="mysql.ibd"):
    """Returns a data directory of nobody, inside another directory of that user, and the configuration."""
    home = give_away(world, world.dir / "db")
    as_nobody(world, home, f"mkdir data; touch data/ibdata1 data/{mark}")
    return home / "data", world.file("my.cnf", f"[mysqld]\ndatadir = {home}/data\nserver-id = 7\n")


def server_command(world, verb, config, *words, **options):
    return world.run(
        built("holdfast"), "-S", world.dir / "none", "gate", verb, "--server-config", config, *words, **options
    )


@pytest.mark.parametrize(
    "mark, command", [("mysql.ibd", []), pytest.param("aria_log_control", ["--", "true"], marks=pytest.mark.full)]
)
def test_the_gate_copies_no_file_of_root_for_the_servers_user(world, victim, mark, command):
    data, config = made_up_server(world, mark)
    if mark == "mysql.ibd":
        (data / "mysqld-auto.cnf").write_text(json.dumps({"init_file": {"Value": str(victim)}}))
    else:
        config.write_text(config.read_text() + "init_file = own.sql\n")
        as_nobody(world, data, f"ln -s {victim} own.sql")
    server_command(world, "run", config, *command)  # the server still starts
    assert CANARY not in as_nobody(world, data, "cat holdfast-gate.sql").out


def test_the_name_of_the_data_directory_adds_no_option_to_the_server_that_root_starts(world, victim):
    data, config = made_up_server(world)
    as_nobody(world, data.parent, 'name="x\nchroot=chosen\nloose-y="; mv data "$name"; ln -s "$name" data')
    result = server_command(world, "run", config, "--", "echo", check=False)
    assert "--chroot" not in result.out and result.status == 1


@pytest.mark.full
def test_the_gate_does_not_stay_root_in_a_directory_that_the_servers_group_can_write(world, victim):
    data, config = made_up_server(world)
    os.chown(data.parent, 0, 0)
    os.chown(data, 0, NOBODY)
    data.chmod(0o2770)
    server_command(world, "run", config, "--", "true", "--user=nobody")
    assert (data / "holdfast-gate.sql").stat().st_uid == NOBODY


@pytest.mark.parametrize("trick", ["link", "rename", "configuration"])
def test_the_servers_user_cannot_pass_off_a_directory_of_root_as_the_data_directory(world, victim, trick):
    data, config = made_up_server(world)
    (victim.parent / "ibdata1").touch()
    if trick == "link":
        as_nobody(world, data.parent, f"mv data old; ln -s {victim.parent} data")
    elif trick == "rename":
        victim.parent.rename(data.parent / "lost+found")
        as_nobody(world, data.parent, "mv data old; mv lost+found data")
    else:
        os.chown(config, NOBODY, NOBODY)
        as_nobody(world, data, f"printf 'user = root\ndatadir = {victim.parent}\n' >>{config}")
    result = server_command(world, "override", config, check=False)
    assert not list(world.dir.rglob("holdfast-gate.open")) and result.status == 1


@pytest.mark.full
def test_status_uses_the_gates_credentials_only_as_their_owner(world, victim):
    """The server's user chooses the file of ssl-ca. Root would open it."""
    gates = world.dir / "gates"
    gates.mkdir()
    world.file("gates/gate-mysql.cnf", f"[client]\nhost = 127.0.0.1:1\nuser = gate_1\nssl-ca = {victim}\n")
    shutil.chown(gates / "gate-mysql.cnf", NOBODY, NOBODY)
    result = world.run(built("holdfast"), "status", env={"HOLDFAST_DIR": str(gates)}, check=False)
    assert f"{victim}: Permission denied" in result.err


def test_root_follows_no_link_in_place_of_the_gates_credentials(world, victim):
    data, config = made_up_server(world)
    victim.write_text(f"[client]\n{CANARY}")
    as_nobody(world, data, f"ln -s {victim} gate.cnf")
    assert "canary" not in server_command(world, "leave", config, "--defaults-file", data / "gate.cnf").text


@pytest.mark.full
@pytest.mark.parametrize("user", ["root", "nobody"])
def test_a_server_starts_although_a_third_user_owns_the_paths_to_its_files(world, victim, user):
    """That is usual with the volumes of a container."""
    data, config = made_up_server(world)
    shutil.chown(data, user)
    config.chmod(0o644)
    (world.dir / "link").symlink_to(world.dir)
    for path in (data.parent, world.dir / "link"):
        os.lchown(path, 1234, 1234)
    server_command(
        world, "run", world.dir / "link/my.cnf", "--", "true", f"--user={user}", f"--datadir={world.dir}/link/db/data"
    )
    assert (data / "holdfast-gate.sql").owner() == user


def site_of_nobody(world):
    """The server's command starts as root, and changes its user as --user=mysql would."""
    site = Site(world, 1)
    site.ops("repair", "--account", "create")
    source = site.source
    source.stop()
    give_away(world, source.dir)
    give_away(world, site.dir)
    source.command.remove("--user=root")
    source.wrapper = [
        *AS_NOBODY,
        "--pdeathsig=KILL",  # its program may be in root's home directory
        "--inh-caps=+dac_read_search",
        "--ambient-caps=+dac_read_search",
    ]
    source.start()
    return site


@flavours(full=MARIADB, soak=NEWEST)
def test_a_gate_that_root_starts_works_as_the_servers_user(world, victim):
    site = site_of_nobody(world)
    source = site.source
    site.install(site.token())
    site.start_through_gate()
    children = Path(f"/proc/{source.process.pid}/task/{source.process.pid}/children").read_text().split()
    (guard,) = set(map(int, children)) - {source.database().pid}
    assert ids(guard) == {NOBODY}
    assert world.run(*AS_NOBODY, "cat", f"/proc/{guard}/environ", check=False, quiet=True).status
    with world.load(source):
        source.kill()
        source.start()
        world.ledger.wait_commits()
    world.ledger.check(source)
    assert source.stop() == 0 and "The server may stop: no commit is waiting" in source.log.read_text()


@flavours(full=MARIADB, soak=BOTH)
def test_the_guard_replaces_no_file_of_root(world, victim):
    site = site_of_nobody(world)
    site.install(site.token())
    site.source.gate_file = site.credentials()
    home = site.credentials().parent
    as_nobody(
        world, home, "mkdir own; cp nodes.pem own/victim; ln -s own link; sed -i s,nodes.pem,link/victim, gate.cnf"
    )
    guard = world.start(*site.source.gate_command("guard"), log="guard.log")
    wait_for(lambda: site.cluster.any().rows("SHOW SERVERS")[0]["Gate"], "yes")
    guard.pause()  # otherwise it would replace the feeder, which also reads that path
    next(child for name, child in children_of(guard) if name == "holdfast-feeder").pause()
    # The pipe holds the guard between its read and its write of that path.
    as_nobody(
        world,
        home,
        "rm own/victim; mkfifo own/victim; "
        f"{{ ln -sfn {victim.parent} link; head -n 1 nodes.pem; echo chosen; }} >own/victim",
    )
    wait_until(lambda: re.search("cannot write|nodes have changed", (world.dir / "guard.log").read_text()))
    assert victim.read_text() == CANARY


@flavours(full=MYSQL, soak=BOTH)
def test_install_follows_no_link_of_the_servers_user(world, victim):
    site = site_of_nobody(world)
    as_nobody(world, site.dir, f"ln -s {victim.parent} {site.credentials().parent}")
    result = site.install(site.token(), check=False)
    assert os.listdir(victim.parent) == ["victim"] and result.status == 1


@flavours(full=MARIADB, soak=BOTH)
def test_rewind_cuts_no_file_of_root(world, victim, topology):
    hang(topology, ROW)
    old = lose_source(topology)
    give_away(world, old.dir)
    binlog = old.binlogs()[-1]
    before = binlog.read_bytes()
    victim.write_bytes(before)
    as_nobody(world, binlog.parent, f"mv {binlog} kept; ln -s {victim} {binlog}")
    topology.rewind(old, check=False)
    assert victim.read_bytes() == before

    as_nobody(world, binlog.parent, f"mv kept {binlog}")
    topology.rewind(old)
    assert binlog.stat().st_size < len(before)
    assert {path.stat().st_uid for path in binlog.parent.iterdir()} == {NOBODY}


# ---- nodes


def init(world, host, *command):
    world.run(*command, "--dir", host.dir, "init", "--name", "shop", "--address", host.address)


def test_root_restarts_another_users_node_as_that_user(world, victim, holdfast):
    host = world.host(1)
    give_away(world, host.dir)
    init(world, host, *AS_NOBODY, holdfast)
    restart = [holdfast, "--dir", host.dir, "restart", "--force"]
    world.run(*restart, env={"HOLDFAST_PASSWORD": "canary"})
    assert ids(host.pid("shop")) == {NOBODY}
    assert b"canary" not in Path(f"/proc/{host.pid('shop')}/environ").read_bytes()

    as_nobody(world, host.dir, f"ln -sf {victim} shop/log; ln -s {victim}.new drained")
    world.run(*restart, check=False)
    world.run(holdfast, "--dir", host.dir, "drain", check=False)
    assert (victim.read_text(), os.listdir(victim.parent)) == (CANARY, ["victim"])


def test_what_root_starts_in_another_users_directory_runs_as_that_user(world, holdfast):
    host = world.host(1)
    give_away(world, host.dir)
    init(world, host, holdfast)
    assert ids(host.pid("shop")) == ids(host.pid("watch")) == {NOBODY}
    host.kill("shop", "watch")
    for command in (["holdfastd", "--config", host.dir / "shop.conf"], ["holdfast-watch", "--all", "--dir", host.dir]):
        process = world.start(world.dir / command[0], *command[1:], log=f"{command[0]}.log")
        wait_for(lambda: ids(process.pid), {NOBODY}, 10)
    wait_until(lambda: host.holdfast("member", "list"))
    assert not world.run("find", host.dir, "-ignore_readdir_race", "-user", "root").out


def test_root_runs_no_node_whose_configuration_another_user_can_change(world, victim):
    host = world.host(1)
    host.init("shop")
    pid = host.pid("shop")
    os.chown(host.dir / "shop.conf", NOBODY, NOBODY)
    host.refused("invalid_configuration", "restart", "--force")
    assert host.pid("shop") == pid
    host.kill("shop")
    host.refused("unsafe_owner", "init", "--name", "shop", "--address", host.address)


def test_recover_follows_no_link_of_the_nodes_user(world, victim):
    data = give_away(world, world.dir / "data")
    as_nobody(world, data, f"ln -s {victim} node; ln -s {victim}.new lock")
    world.run(built("holdfast"), "recover", "--data-dir", data, "--force-new-cluster", "--yes", check=False)
    assert os.listdir(victim.parent) == ["victim"]


def test_a_stranger_cannot_hold_the_lock_of_the_machine(world, victim):
    host = world.host(1)
    (host.dir / "blog.conf").write_text(f"[node]\nid = 1\n[mysql]\nsocket = {host.dir}/sock\n")
    host.holdfast("drain")
    for path in (host.dir, *host.dir.iterdir()):
        holder = world.start(*AS_NOBODY, "flock", "-F", path, "sh", "-c", "echo; exec sleep 60", log=subprocess.PIPE)
        holder.popen.stdout.readline()
    host.holdfast("drain")
    host.holdfast("undrain")
    host.init("shop")


# ---- holdfast-watch


def test_the_page_without_a_login_refuses_a_foreign_host_name(world):
    port = world.port()
    world.start(built("holdfast-watch"), "--all", "--dir", world.dir, "--listen", f"127.0.0.1:{port}", log="watch.log")

    def status(host, path="/clusters.json"):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
        connection.request("GET", path, headers={"Host": host, "Connection": "close"})
        with connection.getresponse() as response:
            return response.status

    wait_for(lambda: status("balancer.example", "/livez"), 200)
    assert {status(host) for host in ("localhost", "LOCALHOST:80", f"127.0.0.1:{port}", "[::1]", "[::1]:80")} == {200}
    assert {status(host) for host in ("evil.example", "127.0.0.1.evil.example:80", "localhost.evil.example")} == {403}


def test_the_page_of_one_node_is_not_public_without_a_login(world, victim):
    need_program("unshare", "--net", "true")
    result = world.run("unshare", "--net", "timeout", "3", built("holdfast-watch"), "--listen", "0.0.0.0", check=False)
    assert result.status == 2


def machine_with_watch(world):
    machine = Machine(world)
    machine.install_holdfast()
    machine.write("/etc/holdfast/watch.ini", "[alarm]\ncommand = /usr/local/bin/page-me\n")
    machine.write(
        "/usr/local/bin/page-me", '#!/bin/sh\necho "$(id -un) $1 $2" >>/var/lib/holdfast.watch/paged\n', 0o755
    )
    return machine


def get(machine, path):
    return machine.run("curl", "--noproxy", "*", "-sSf", f"http://127.0.0.1:8307{path}", quiet=True).out


def check_page_and_hook(machine):
    """The hook hears of the missing source again, because the service is made to forget it."""
    machine.run(
        "sh", "-ec", "systemctl stop holdfast-watch; rm -f /var/lib/holdfast.watch/*; systemctl start holdfast-watch"
    )
    assert json.loads(wait_until(lambda: get(machine, "/cluster/shop/status.json")))["members"]
    wait_until(lambda: "holdfast-watch begins" in machine.path("/var/lib/holdfast.watch/paged").read_text())


@flavours(full=MARIADB)
def test_the_service_holdfast_watch_reads_no_secret_and_is_no_administrator(world):
    machine = machine_with_watch(world)
    machine.boot()
    machine.run("holdfast", "init", "--name", "shop", "--address", "127.0.0.1")
    machine.run("chmod", "g+r", "/etc/holdfast/shop.secret")
    user = machine.property("holdfast-watch", "User")

    def as_watch(*command):
        return machine.run("runuser", "-u", user, "--", *command, check=False)

    assert as_watch("cat", "/etc/holdfast/shop.secret").status and as_watch("ls", "/var/lib/holdfast-shop/data").status
    check_page_and_hook(machine)
    source = world.server("db1", place=machine.place)
    source.add_admin()
    machine.run("holdfast", "source", "protect", source.address, "--db-user", "ops")
    wait_until(lambda: "holdfast_oldest_file_timestamp_seconds{" in get(machine, "/metrics"))
    for path in ("topology.json", "readyz", "leader", "source"):
        get(machine, f"/cluster/shop/{path}")
    for statement in (
        "CREATE USER x IDENTIFIED BY 'y'",
        "SET PASSWORD FOR root@localhost = PASSWORD('y')",
        "STOP REPLICA",
        "ALTER CLUSTER LEADER 2",
        "SHOW BINLOG EVENTS",
        "SHOW BINLOG EVENTS LIMIT 3, 1",
        "SHOW BINLOG EVENTS FROM 256 LIMIT 1",
    ):
        assert "Access denied" in as_watch("holdfast", "sql", statement).err
