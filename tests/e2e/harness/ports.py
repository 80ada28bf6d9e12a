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


def take():
    REGISTER.mkdir(parents=True, exist_ok=True)
    with open(REGISTER / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # These ports are below the range that the kernel gives to clients.
        for port in random.SystemRandom().sample(range(20000, 32000), 500):
            if claim(REGISTER / str(port)):
                try:
                    socket.create_server(("127.0.0.1", port)).close()
                    return port
                except OSError:
                    release(port)
    raise OSError(f"no free port; see {REGISTER}")


def release(port):
    shutil.rmtree(REGISTER / str(port), ignore_errors=True)
