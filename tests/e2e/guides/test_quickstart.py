"""When tools/quickstart installs packages. tests/fresh-root runs all of it, in a fresh Debian."""

import os
import shutil
import subprocess

import pytest

from harness.programs import E2E


@pytest.mark.parametrize(
    "stdin, typed, installs",
    [
        ("closed", "", True),
        ("pipe", "", True),
        ("terminal", "\n", True),
        ("terminal", "n\n", False),
        pytest.param("terminal", "", True, marks=pytest.mark.full),
    ],
)
def test_the_quickstart_installs_what_is_missing_unless_the_user_declines(world, stdin, typed, installs):
    """In a tree whose tools/dev/deps only records the call. The run ends at the build."""
    (world.dir / "tools/dev").mkdir(parents=True)
    script = shutil.copy(E2E / "../../tools/quickstart", world.dir / "tools")
    world.file("tools/dev/deps", f'#!/bin/sh\necho gcc\n[ "$1" = install ] && touch {world.dir}/installed\n', 0o700)
    ours, theirs = os.openpty() if stdin == "terminal" else reversed(os.pipe())
    for end in (ours, theirs):
        world.cleanup.callback(os.close, end)
    os.write(ours, typed.encode())
    result = subprocess.run(
        [script, "--dir", world.dir / "run"],
        capture_output=True,
        text=True,
        timeout=30,
        stdin=subprocess.DEVNULL if stdin == "closed" else theirs,
    )
    assert (world.dir / "installed").exists() == installs, result
    assert "configure failed" in result.stderr if installs else result.returncode == 2, result
