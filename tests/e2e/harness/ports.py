"""Ports that no other test on this machine uses."""

import fcntl
import os
import random
import shutil
import socket
import tempfile
from pathlib import Path

REGISTER = Path(f"{tempfile.gettempdir()}/holdfast-ports.{os.getuid()}")


def claim(entry):
    """An entry is a directory, with the pid of its user in the file `owner`."""
    try:
        entry.mkdir()
    except FileExistsError:
        try:
            if Path("/proc", (entry / "owner").read_text().strip()).exists():
                return False
        except OSError:  # another test is just taking or releasing the port
            return False
    (entry / "owner").write_text(f"{os.getpid()}\n")
    return True


def take(count=1):
    """Returns a free port, or the first of `count` consecutive ones, which is 10000 plus a multiple of `count`."""
    REGISTER.mkdir(parents=True, exist_ok=True)
    # These ports are below the range that the kernel gives to clients.
    candidates = range(20000, 32000) if count == 1 else range(10000, 20000 - count, count)
    with open(REGISTER / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for first in random.SystemRandom().sample(candidates, min(500, len(candidates))):
            if claim(REGISTER / str(first)):
                try:
                    for port in range(first, first + count):
                        socket.create_server(("127.0.0.1", port)).close()
                    return first
                except OSError:
                    release(first)
    raise OSError(f"no free port; see {REGISTER}")


def release(port):
    shutil.rmtree(REGISTER / str(port), ignore_errors=True)
