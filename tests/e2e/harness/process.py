"""Processes that a test starts. Each has its own process group, so that its children can be ended too."""

import contextlib
import os
import re
import signal
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path

from .timing import wait_until


class CommandFailed(AssertionError):
    pass


@dataclass
class Result:
    status: int  # negative: the signal that ended the command
    out: str
    err: str

    @property
    def text(self):
        return self.out + self.err

    @property
    def unwrapped(self):
        """The output as one line, for finding a phrase in wrapped text."""
        return " ".join(self.out.split())


class Process:
    def __init__(self, argv, log=None, env=None, stdin=subprocess.DEVNULL):
        """Output is appended to the file `log`. Without one, it goes to pipes."""
        self.argv = [str(word) for word in argv]
        self.log = log
        # The kernel ends the process if pytest is killed. It does so when the starting thread ends, so
        # the short-lived threads of World.background do without.
        guard = [] if threading.current_thread().name == "background" else ["setpriv", "--pdeathsig", "KILL"]
        output = open(log, "ab") if log else subprocess.PIPE
        self.popen = subprocess.Popen(
            guard + self.argv,
            stdin=stdin,
            stdout=output,
            stderr=output,
            env=env,
            start_new_session=True,
            errors="replace",
        )
        if log:
            output.close()
        self.pid = self.popen.pid

    @property
    def running(self):
        return self.popen.poll() is None

    @property
    def paused(self):
        return self.running and "State:\tT" in Path(f"/proc/{self.pid}/status").read_text()

    @property
    def output(self):
        return self.log.read_text(errors="replace")

    def signal(self, number):
        self.popen.send_signal(number)

    def pause(self):
        self.signal(signal.SIGSTOP)
        wait_until(lambda: self.paused, 10)

    def resume(self):
        self.signal(signal.SIGCONT)

    def wait(self, seconds=60):
        """Returns the exit status."""
        return self.popen.wait(seconds)

    def result(self, seconds=60):
        """Waits for the end of a process that has a log."""
        return Result(self.wait(seconds), self.output, "")

    def stop(self, seconds=60):
        self.signal(signal.SIGTERM)
        return self.wait(seconds)

    def kill(self):
        """Sends SIGKILL to this process only, and waits until it is gone."""
        self.signal(signal.SIGKILL)
        self.wait()

    def kill_group(self):
        # If the pid exists although our process has ended, the number now belongs to a stranger.
        if self.running or not Path(f"/proc/{self.pid}").exists():
            try:
                os.killpg(self.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        self.wait()


class Child:
    """A process that one of ours has started."""

    def __init__(self, pid, parent=None):
        self.pid, self.parent = pid, parent

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, number)

    @property
    def paused(self):
        return "State:\tT" in Path(f"/proc/{self.pid}/status").read_text()

    def pause(self):
        self.signal(signal.SIGSTOP)
        wait_until(lambda: self.paused, 10)

    def resume(self):
        self.signal(signal.SIGCONT)


def children_of(process):
    """Returns the living members of the process's group, other than itself, as (name, Child)."""
    children = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):  # it has just ended
            # A process that is being removed shows -1 as its group, and does not match.
            if not (fields := re.match(r"(\d+) \((.*)\) (\S) (\d+) (\d+)", path.read_text(), re.S)):
                continue
            pid, name, state, parent, group = fields.groups()
            if int(group) == process.pid != int(pid) and state != "Z":
                children.append((name, Child(int(pid), int(parent))))
    return children


def child_of(process, but_not):
    """Returns a child whose name does not begin with `but_not`, or None."""
    return next((child for name, child in children_of(process) if not name.startswith(but_not)), None)
