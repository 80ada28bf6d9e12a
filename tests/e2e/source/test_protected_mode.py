"""A shop tries protected mode, lives with it, and leaves it, with nothing installed on its database hosts.

Every command comes from the guides, or from the output of an earlier command. The clients write all the time.
"""

import os
import re
import shlex
import shutil

import pytest

from harness import BOTH, flavours, holds_for, wait_for, wait_until
from harness.pages import printed, substitute, type_at_terminal

pytestmark = pytest.mark.background


class Shop:
    """A source with a semi-sync replica, a second replica, and four machines for nodes."""

    def __init__(self, world):
        world.env["MYSQLD_PARENT_PID"] = str(os.getpid())  # as in MySQL's unit, so that CLONE can restart a server
        self.world, self.network, self.typed = world, world.network(), []
        self.nodes = {f"node{n}": self.new_machine(n) for n in range(1, 5)}
        self.db1, self.db2, self.db3 = self.servers = [self.new_server(f"db{n}") for n in range(1, 4)]
        self.values = {"10.0.0.1": self.nodes["node1"].address, **{server.name: server for server in self.servers}}
        for server in self.servers:
            server.wait_up()
        world.ledger.prepare(self.db1)
        self.db1.add_user("repl", "REPLICATION SLAVE ON *.*")
        for prompt, line in printed("accounts.md", "## The operator account"):
            if prompt == ("mariadb>" if self.db1.is_mariadb else "mysql>"):
                self.db1.sql(line.replace("10.0.0.%", "10.77.%"))
        self.db1.enable_semi_sync()
        self.db2.enable_semi_sync_replica()
        for replica in (self.db2, self.db3):
            replica.sql("SET GLOBAL read_only = ON")
            self.edit(replica, add="read_only = ON")
            replica.replicate_from(self.db1, tls=False)
            replica.catch_up(self.db1)
        for server in self.servers:  # a shop has these options in its files, where it can change them
            options = [option for option in server.options if "semi_sync" in option]
            server.options = [option for option in server.options if option not in options]
            self.edit(server, add="\n".join(option.removeprefix("--") for option in options))

    def new_machine(self, number):
        host, place = self.world.host(number), self.network.place()
        host.place, host.enter, host.address = place, list(place.enter), place.host
        return host

    def new_server(self, name):
        place = self.network.place()
        defaults = ["--log-slave-updates=OFF", "--binlog-format=MIXED"] if "mariadb" in self.world.flavour else []
        return self.world.server(name, place=place, wait=False, options=[f"--report-host={place.host}", *defaults])

    def edit(self, server, add="", remove="^$"):
        lines = [line for line in server.config.read_text().splitlines() if not re.search(remove, line)]
        server.config.write_text("\n".join([*lines, add, ""]))

    def type(self, line, on="node1", status=0):
        __tracebackhide__ = True
        line = substitute(line, {**self.values, "USER": "ops"})
        self.world.note(f"{on}# {line}")
        self.typed.append(line)
        program = shlex.join(map(str, self.nodes[on].command()))
        ended, screen = type_at_terminal(self.world, "bash", line=f'holdfast() {{ {program} "$@"; }}; {line}')
        assert ended == status, f"{line} ended with status {ended}:\n{screen}"
        return screen

    def follow(self, commands, **values):
        """Returns all that the commands have printed."""
        __tracebackhide__ = True
        names = {name: server.address for name, server in values.items()}
        return "".join(
            self.type(substitute(line, names), prompt.removesuffix("#") or "node1") for prompt, line in commands
        )

    def obey(self, screen, beginning):
        __tracebackhide__ = True
        return self.type(re.findall(rf"{beginning}[^\n]*", screen)[-1])

    def status(self):
        return self.nodes["node1"].json("status")

    def problem(self, kind):
        return next((problem for problem in self.status()["problems"] or [] if problem["kind"] == kind), None)

    def wait_whole(self):
        __tracebackhide__ = True
        wait_for(lambda: self.status()["problems"], [], 90)
        self.world.ledger.wait_commits()

    def edit_for_source(self, server, screen):
        """Does what a command has said about the option file of a source."""
        if f"Once {server.address} is the source, remove read_only" in screen:
            self.edit(server, remove="read_only")
        self.edit(server, add="\n".join(re.findall(r"(?m)^    (\w+ = \w+)$", screen)))

    def switch_over(self, old, new):
        dry_run, real = printed("failover.md", "## Switch over to a replica")
        if f"{old.address} needs read_only = ON" in self.follow([dry_run], db2=new):
            self.edit(old, add="read_only = ON")
        self.edit_for_source(new, self.follow([real], db2=new))
        self.wait_whole()
        assert old.read_only and not new.read_only


def try_it(shop):
    db1, db2 = shop.db1, shop.db2
    shop.follow(printed("install.md", "## Create the cluster"))
    create, grant, *commands = printed("protect-a-source.md", "## Try it first")
    db1.sql((create.line + grant.line).replace("10.0.0.%", "10.77.%"))
    shop.follow(commands)
    wait_until(lambda: shop.status()["source"]["phase"] == "streaming" and shop.problem("semi_sync_off"))
    assert db1.semi_sync()["clients"] == 1
    if db1.is_mariadb:
        statement = wait_until(lambda: shop.problem("risky_setting"))["command"]
        for server in shop.servers:
            server.sql(statement)
            server.options.remove("--binlog-format=MIXED")

    db2.sql("STOP REPLICA IO_THREAD")
    commit = shop.world.background(db1.sql, "INSERT INTO hf_load.commits VALUES (1, 0, '')")
    wait_until(lambda: shop.problem("commits_waiting"))
    assert not commit.done(), "a commit has returned that the shop's semi-sync replica does not have"
    db2.sql("START REPLICA IO_THREAD")
    commit.result(30)
    wait_for(lambda: [problem["kind"] for problem in shop.status()["problems"]], ["semi_sync_off"])


def protect_it(shop):
    screen = shop.follow(printed("protect-a-source.md", "## Protect it"))
    assert "> " not in screen, "statements are printed only with --verbose"
    shop.edit_for_source(shop.db1, screen)
    shop.edit(shop.db2, remove=re.search(r"remove (\w+) from the configuration file", screen)[1])
    shop.wait_whole()
    wait_until(
        lambda: all(
            row["lag_seconds"] is not None
            for row in shop.nodes["node1"].json("server", "list")
            if row["role"] != "source"
        )
    )


def change_members(shop):
    shop.obey(shop.follow(printed("operations.md", "### Add or remove a node")), "holdfast source")
    shop.wait_whole()

    replace, token, _stop, _remove, join = printed("operations.md", "### Replace a node")
    shop.type("holdfast replica move db2 --via NODE2 --db-user ops".replace("NODE2", shop.nodes["node2"].address))
    shop.typed.pop()  # that only prepares the fault
    lost = shop.nodes["node2"]
    lost.kill("shop")
    wait_until(lambda: shop.db2.replica_status()["Source_Host"] != lost.address and shop.db2.replicates())
    shutil.rmtree(lost.dir / "shop")
    for file in lost.dir.glob("shop.*"):
        file.unlink()
    shop.follow([replace, token, join])
    wait_until(lambda: "old_secrets" in [problem["kind"] for problem in shop.status()["problems"]])
    shop.type("holdfast sql 'ALTER OLD SECRETS FORGET'")  # the disk has been erased
    shop.wait_whole()


def restart_each_server(shop):
    for server in (shop.db3, shop.db2, shop.db1):
        server.restart()
        assert server.read_only == (server is not shop.db1)
        shop.world.ledger.wait_commits()
    if shop.db1.is_mariadb:  # the guide announces this loss window
        wait_until(lambda: "alarm ack" in str(shop.problem("loss_window")))
        shop.type(shop.problem("loss_window")["command"])
    shop.wait_whole()
    shop.follow(printed("protect-a-source.md", "holdfast source repair"))  # it is harmless when nothing is wrong


def lose_the_source(shop):
    old = shop.db1
    shop.network.unplug(old)
    commit = shop.world.background(old.sql, "INSERT INTO hf_load.commits VALUES (2, 0, '')")
    holds_for(lambda: not commit.done(), 1)
    old.kill()
    screen = shop.type(wait_until(lambda: shop.problem("source_unreachable"))["command"])
    shop.network.heal()  # any earlier, the kernel of the old source would still deliver that commit
    [new] = [server for server in (shop.db2, shop.db3) if not server.read_only]
    shop.edit_for_source(new, screen)
    shop.world.ledger.wait_commits()

    shop.edit(old, add="\n".join(re.search(r"Start it with (.*) and (.*?)\.", screen).groups()))
    old.start()
    before = len(shop.typed)
    refusal = shop.type(re.search(rf"holdfast replica rejoin {old.address}.*", screen)[0], status=1)
    assert "--accept-data-loss" not in refusal
    if "needs log_slave_updates = ON" in refusal:
        old.options.remove("--log-slave-updates=OFF")
        old.restart()
    old.restart_like_systemd()
    shop.obey(refusal, "holdfast replica add")
    assert len(shop.typed) == before + 2
    old.restarts_itself = False
    shop.wait_whole()
    return new


def leave(shop, source):
    replicas = [server for server in shop.servers if server is not source]
    move, release, accounts, persisted = printed(
        "operations.md",
        "holdfast replica move",
        "holdfast source release",
        "SELECT CONCAT('DROP",
        "SELECT CONCAT('RESET",
    )
    shop.follow([move, release], db2=replicas[0], db3=replicas[1])
    for server in shop.servers:
        shop.edit(
            server, remove="read_only|rpl_semi_sync|event_scheduler", add="" if server is source else "read_only = ON"
        )
        for (statement,) in server.sql(accounts.line):
            source.sql(statement)
    for node in shop.nodes.values():
        node.kill()
    for server in shop.servers:
        for (statement,) in [] if server.is_mariadb else server.sql(persisted.line):
            server.sql(statement)
    shop.world.ledger.wait_commits()
    return replicas


@flavours(full=BOTH)
@pytest.mark.timeout(900)
def test_a_shop_tries_protected_mode_lives_with_it_and_leaves(world):
    shop = Shop(world)
    with world.load(*shop.servers, pause=0.02):
        try_it(shop)
        protect_it(shop)
        change_members(shop)
        shop.switch_over(shop.db1, shop.db2)
        shop.db1.restart()
        assert shop.db1.read_only
        shop.switch_over(shop.db2, shop.db1)
        restart_each_server(shop)
        source = lose_the_source(shop)
        replicas = leave(shop, source)
        for server in shop.servers:
            server.restart()
            assert server.read_only == (server is not source)
        world.ledger.wait_commits()
        holds_for(lambda: source.semi_sync().get("status", "OFF") == "OFF", 1)

    world.ledger.check(source)
    for replica in replicas:
        wait_until(replica.replicates)
        replica.catch_up(source)
        assert replica.content() == source.content()
    for server in shop.servers:
        assert all(
            user.startswith("holdfast_replica_")
            for (user,) in server.sql("SELECT User FROM mysql.user WHERE User LIKE 'holdfast%'")
        )
    print(len(shop.typed), "commands:", *shop.typed, sep="\n")
