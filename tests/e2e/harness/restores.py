"""`holdfast restore --into`, and an ordinary server on its result."""

import contextlib
import getpass
import shutil
from pathlib import Path

from .cli import Cli
from .programs import built
from .server import Server

AS_ME = ["--server-user", getpass.getuser()]  # only this user can reach the test's servers


class NoCluster(Cli):
    """A machine that knows no node."""

    def __init__(self, world):
        self.world = world

    def command(self, *words):
        return [built("holdfast"), *words]


def empty_server(world, name, **options):
    """A server that is not started, and has no data directory."""
    server = Server(world, name, world.flavour, **options)
    world.servers.append(server)
    shutil.rmtree(server.dir / "data")
    return server


def into(server, *words):
    return ["restore", "--into", server.dir / "data", *AS_ME, *words]


def processes_using(*folders):
    """The command lines of the processes that name one of the folders, or work in it."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            text = f"{(process / 'cmdline').read_bytes()} {(process / 'cwd').readlink()}"
            found += [text] * any(str(folder) in text for folder in folders)
    return found
