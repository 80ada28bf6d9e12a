"""The tests that are still shell scripts. New tests are never shell.

A row is a command of this directory, in which {} stands for the flavour, and the flavours for each tier. A script
can also be run by hand, with BUILD=DIR; --help tells its arguments.
"""
import contextlib
import os
import re
import signal
import subprocess

import pytest

from harness import ALL, BOTH, BUILD, MARIADB, MYSQL, NEWEST, need
from harness.ports import REGISTER
from harness.programs import E2E
from harness.tiers import tier_marks

# Limits for pauses, in ms, on a machine that runs other tests too. "make bench" measures the pauses.
GENEROUS = {"PAUSE_MS": "4000"}


def row(command, alone=False, **tiers):
    """A test that runs `alone` gets the strict limits of its script. A command without a server has the flavour ""."""
    return [pytest.param(command.format(flavour), {} if alone else GENEROUS,
                         id=command.format(flavour).replace(" ", "-"), marks=[tier] + [pytest.mark.alone] * alone)
            for flavour, tier in tier_marks(tiers).items()]


ROWS = [
    # ---- one source, one node, one replica
    *row("selftest {}", full=BOTH, soak=ALL),

    # ---- clients of a node

    # ---- three nodes

    # ---- the source is lost, and another one is followed
]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("command, limits", ROWS)
def test_shell(world, command, limits):
    program, *words = command.split()
    for word in words:
        if word in ALL:
            need(word)
    environment = {**limits, "BUILD": str(BUILD), "TMPDIR": str(world.dir), "HOLDFAST_PORTS": str(REGISTER)}
    # A script ends its servers when it gets SIGTERM. SIGKILL would leave them running.
    script = world.start("setpriv", "--pdeathsig", "TERM", "env", "-u", "HOLDFAST_TARGET_PASSWORD", E2E / program,
                         *words, env=environment, log="output")
    try:
        status = script.wait(None)
    finally:
        if script.running:
            os.killpg(script.pid, signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                script.wait(20)
        print(script.output)
    if status == 77:
        pytest.skip(re.search(r"^SKIP (.*)", script.output, re.M)[1])
    if status != 0:
        pytest.fail("\n".join(re.findall(r"^FAIL .*", script.output, re.M)) or f"exit status {status}", pytrace=False)
