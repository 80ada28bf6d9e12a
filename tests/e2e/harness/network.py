"""Network namespaces, each linked to one router that can drop packets without telling anybody.

The test itself stays outside. It reaches servers and nodes through their Unix sockets.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
from collections import namedtuple
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from .programs import built


class Place(namedtuple("Place", "host enter")):
    """`enter` is the words before a command that is to run there."""

    def call(self, function):
        """Calls the function in a thread that is in this place. A socket that it opens stays there."""

        def inside():
            with open(self.enter[1].removeprefix("--net=")) as namespace:
                assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
            return function()

        if not self.enter:
            return function()
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(inside).result()


LOOPBACK = Place("127.0.0.1", ())


class Network:
    """A namespace has no name and lives as long as its processes, so that none can be left behind."""

    def __init__(self, world):
        if os.getuid() != 0:
            pytest.skip("network namespaces need root")
        if not shutil.which("ip"):
            pytest.skip("ip is not installed (package iproute2)")
        trial = world.run("unshare", "--net", "ip", "link", "add", "type", "veth", check=False)
        if trial.status:
            pytest.skip(f"network namespaces cannot be made here: {trial.err.strip()}")
        self.world, self.count, self.rules, self.lines = world, 0, [], {}
        self.router_pid, self.router = self.new_namespace()
        world.run(*self.router, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")

    def new_namespace(self):
        holder = self.world.start("unshare", "--net", "sh", "-c", "echo; exec sleep infinity", log=subprocess.PIPE)
        holder.popen.stdout.readline()
        return holder.pid, ("nsenter", f"--net=/proc/{holder.pid}/ns/net")

    def ip(self, enter, *commands):
        self.world.run(*enter, "ip", "-batch", "-", input="\n".join(commands), quiet=True)

    def place(self, distance=0):
        """Makes a namespace, for the argument `place` of a server or `places` of a cluster.

        `distance` is the round trip to the router, in seconds. Nodes and servers in one place are near each other.
        """
        self.count += 1
        place = self.wire(self.count, distance)
        self.bring_up(place)
        return place

    def wire(self, number, distance=0):
        """Makes a place that does not answer yet."""
        net, link = f"10.77.{number}", f"to{number}"
        pid, enter = self.new_namespace()
        if distance:
            self.long_line(distance, link, pid, enter)
        else:
            self.ip(self.router, f"link add {link} type veth peer name eth0 netns {pid}")
        self.ip(self.router, f"address add {net}.1/24 dev {link}", f"link set {link} up")
        self.ip(enter, "link set lo up", "link set eth0 up")
        return Place(f"{net}.2", enter)

    def bring_up(self, place):
        """There is no route to the machine's name servers, so that a lookup fails at once instead of timing out."""
        self.ip(place.enter, f"address add {place.host}/24 dev eth0", f"route add 10.77.0.0/16 via {place.host[:-1]}1")

    @contextlib.contextmanager
    def replacing(self, machine):
        """Unplugs a node or server. After the block it has a new place, which knows none of its old connections."""
        number = machine.host.split(".")[2]
        self.ip(self.router, f"link del to{number}")
        yield
        machine.place = self.wire(number)

    def processes(self, place):
        """The ids of the processes in a place, except the one that keeps the namespace alive."""
        path = Path(place.enter[1].removeprefix("--net="))
        namespace, pids = os.readlink(path), set()
        assert namespace != os.readlink("/proc/self/ns/net")
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):  # it has just ended
                if process / "ns/net" != path and os.readlink(process / "ns/net") == namespace:
                    pids.add(int(process.name))
        return pids

    def long_line(self, distance, link, pid, enter):
        line = self.world.start(
            built("tests/e2e/delay_line"),
            int(distance * 500_000),
            f"/proc/{self.router_pid}/ns/net",
            link,
            f"/proc/{pid}/ns/net",
            "eth0",
            log=subprocess.PIPE,
        )
        if line.popen.stdout.readline().strip() or not line.running:
            pytest.skip("tun devices cannot be made here")
        self.ip(self.router, f"link set {link} txqueuelen 30000")
        self.ip(enter, "link set eth0 txqueuelen 30000")
        self.lines[link] = line

    def toggle_distance(self, place):
        """Brings a distant place next to the router, or moves it back."""
        os.kill(self.lines[f"to{place.host.split('.')[2]}"].pid, signal.SIGUSR1)

    def narrow(self, place, megabits):
        """Limits the rate at which a place receives."""
        link = f"to{place.host.split('.')[2]}"
        if (
            not shutil.which("tc")
            or self.world.run(
                *self.router,
                "tc",
                "qdisc",
                "add",
                "dev",
                link,
                "root",
                "tbf",
                "rate",
                f"{megabits}mbit",
                "burst",
                "32k",
                "latency",
                "100ms",
                check=False,
            ).status
        ):
            pytest.skip("the rate of a line cannot be limited here")

    def widen(self, place):
        self.world.run(*self.router, "tc", "qdisc", "del", "dev", f"to{place.host.split('.')[2]}", "root")

    def received(self, place):
        """The bytes that have arrived in a place so far, with the headers of their packets."""
        lines = self.world.run(*place.enter, "cat", "/proc/net/dev", quiet=True).out.splitlines()
        return next(int(line.split(":")[1].split()[0]) for line in lines if "eth0:" in line)

    def mute(self, sender, receiver):
        """Drops packets in one direction. The arguments are nodes, servers or places."""
        self.world.note(f"packets from {sender} to {receiver} are dropped")
        self.add_rules(f"from {sender.host} to {receiver.host} blackhole")

    def cut(self, one, *others):
        """Drops all packets between `one` and each of the others."""
        for other in others:
            self.mute(one, other)
            self.mute(other, one)

    def add_rules(self, *rules):
        rules = [rule for rule in rules if rule not in self.rules]
        self.ip(self.router, *(f"rule add {rule}" for rule in rules))
        self.rules += rules

    def unplug(self, *machines):
        """Drops all packets of these machines, from the same moment on."""
        self.world.note("these are silent:", *machines)
        self.add_rules(*(f"{way} {machine.host} blackhole" for machine in machines for way in ("from", "to")))

    def lose_large_packets(self, sender, *receivers):
        """The path has an MTU of 1400 bytes, and the sender is not told."""
        self.world.note(f"large packets from {sender} are dropped on their way to", *receivers)
        self.ip(
            self.router,
            *(
                f"route replace {receiver.host} dev to{receiver.host.split('.')[2]} mtu lock 1400 table 14"
                for receiver in receivers
            ),
        )
        self.add_rules(
            f"to {sender.host} ipproto icmp blackhole",
            *(f"from {sender.host} to {receiver.host} table 14" for receiver in receivers),
        )

    def heal(self):
        self.world.note("the network is whole again")
        self.ip(self.router, *(f"rule del {rule}" for rule in self.rules))
        self.rules = []
