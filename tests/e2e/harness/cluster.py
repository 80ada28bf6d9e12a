"""The nodes of one cluster. cluster[1] is the node with the id 1."""

import re
import shutil

from .network import LOOPBACK
from .node import MEMBERS_SECRET, Node
from .server import PASSWORD
from .timing import wait_until


class Cluster:
    def __init__(self, world, size, config, http, places, first_id=1):
        self.world = world
        self.nodes = [
            Node(world, number, place, http) for number, place in enumerate(places or [LOOPBACK] * size, first_id)
        ]
        secret = world.dir / "members-secret"
        if not secret.exists():
            world.file(secret.name, MEMBERS_SECRET)
        raft = {"initial_cluster": ", ".join(f"{node.id}@{node.raft_address}" for node in self), "secret_file": secret}
        for node in self:
            node.configure({"raft": raft})
            if world.power:  # the file has to survive a power cut
                node.configure({"raft": {"secret_file": shutil.copy(secret, node.dir / "secret")}})
            node.configure(config)

    def __getitem__(self, number):
        return {node.id: node for node in self}[number]

    def __iter__(self):
        return iter(self.nodes)

    def start(self):
        """Starts the nodes that are not running, and waits for a leader."""
        nodes = [node for node in self if not node.should_run]
        for node in nodes:
            node.start(wait=False)
        for node in nodes:
            node.wait_up()
        self.leader()

    def leader(self):
        """Waits until a running node leads, and returns it."""

        def find_leader():
            views = {node: dict(node.sql("SHOW STATUS", timeout=10)) for node in self if node.awake}
            newest = max((int(view["Holdfast_term"]) for view in views.values()), default=0)
            return next(
                (
                    node
                    for node, view in views.items()
                    if view["Holdfast_leads"] == "yes" and int(view["Holdfast_term"]) == newest
                ),
                None,
            )

        return wait_until(find_leader, 30, "a node leads")

    def followers(self):
        leader = self.leader()
        return [node for node in self if node is not leader]

    # ---- these ask the first node that is awake

    def any(self):
        return next(node for node in self if node.awake)

    def holdfast(self, *words, **options):
        __tracebackhide__ = True
        return self.any().holdfast(*words, **options)

    def refused(self, reason, *words, **options):
        __tracebackhide__ = True
        return self.any().refused(reason, *words, **options)

    def json(self, *words, **options):
        return self.any().json(*words, **options)

    def variable(self, name):
        return self.any().variables()[name]

    def setting(self, name):
        return self.any().value(f"SELECT @@holdfast_{name}")

    def wait_variable(self, name, pattern, seconds=60):
        """Waits until a status variable matches a regular expression."""
        __tracebackhide__ = True

        def matches():
            value = self.variable(name)
            assert re.search(pattern, value or ""), value
            return True

        with self.world.allow_checks():
            wait_until(matches, seconds, f"{name} matches '{pattern}'")

    def wait_protected(self):
        def protected():
            status = self.leader().status()
            assert status["protected"], status
            return True

        wait_until(protected)

    def lock_name(self, purpose):
        """The name under which commands take a lock on a database server."""
        return f"holdfast_{purpose}" + self.any().rows("SHOW LOGIN POLICY FOR 'any'")[0]["Lock_secret"]

    def log_text(self):
        return "".join(node.log_text() for node in self)

    # ---- common steps

    def new_node(self, number, through):
        """Starts an empty node, which waits for `member add`."""
        node = Node(self.world, number)
        node.join_through(through)
        self.nodes.append(node)
        self.world.nodes.append(node)
        node.start()
        return node

    def add_user(self, name="repl", role="replica", password=PASSWORD):
        self.holdfast("user", "add", name, "--role", role, input=password)

    def follow(self, source, *keys, user="follower"):
        """Follows a server by hand, without `source protect`. `keys` are more words for `source set`.

        The cluster acknowledges unless they say otherwise.
        """
        if "acknowledge=off" not in keys:
            keys = [*keys, "acknowledge=on"]
        host, port = source.address.split(":")
        self.holdfast(
            "source", "set", f"host={host}", f"port={port}", f"user={user}", "password=-", *keys, input=PASSWORD
        )
        self.holdfast("source", "start")
