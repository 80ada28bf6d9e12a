"""How the build finds its compiler, how the tests get their Python, and what editors are told."""

import json
import os
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from harness import BUILD, SOURCES, need_program
from harness.programs import configured


def program(world, name, script):
    (world.dir / "bin").mkdir(exist_ok=True)
    world.file(f"bin/{name}", f"#!/bin/sh\n{script}\n", 0o700)


def path_with(world, *names):
    """Returns a PATH with only these programs of the machine, and those that the test has written."""
    (world.dir / "bin").mkdir(exist_ok=True)
    for name in names:
        (world.dir / "bin" / name).symlink_to(shutil.which(name))
    return str(world.dir / "bin")


def compilers(world, versions):
    """Each compiler is the real one, with the macros of another version."""
    for name, version in versions.items():
        macros = f"-D__clang__ -D__clang_major__={version} -D__GNUC__=4" if "clang" in name else f"-D__GNUC__={version}"
        program(world, name, f'PATH={shlex.quote(os.environ["PATH"])} exec {configured("CC")} -w -undef {macros} "$@"')
    return {
        "CC": "",
        "PATH": path_with(
            world, "awk", "dirname", "env", "grep", "mkdir", "rm", "sed", "setpriv", "sort", "tr", "uname"
        ),
    }


@pytest.mark.parametrize(
    "versions, chosen",
    [
        ({"gcc": 16, "clang-22": 22}, "gcc"),
        ({"gcc": 15, "gcc-16": 16, "gcc-17": 17}, "gcc-17"),
        ({"gcc": 12, "clang": 21, "clang-21": 21, "clang-22": 22}, "clang-22"),
        ({"cc": 16}, "cc"),
    ],
)
def test_a_current_compiler_is_found_and_no_other_is_installed(world, versions, chosen):
    env = compilers(world, versions)
    assert world.run(SOURCES / "tools/dev/compiler", env=env).out == f"{chosen}\n"
    assert "clang-22" not in world.run(SOURCES / "tools/dev/deps", "list", "build", env=env).out


def test_configure_refuses_an_old_compiler_in_one_line(world):
    env = compilers(world, {"gcc": 15, "clang": 21})
    assert "clang-22" in world.run(SOURCES / "tools/dev/deps", "list", "build", env=env).out.split()
    shutil.copy(SOURCES / "configure", world.dir)  # the real tree may be configured, which configure would refuse first
    for name in ("Makefile.in", "tools"):
        (world.dir / name).symlink_to(SOURCES / name)
    for words in ([], ["CC=gcc"], ["CC=clang"], ["CC=missing"]):
        refused = world.run("env", "-C", world.dir, "./configure", *words, env=env, check=False)
        [line] = refused.err.splitlines()
        assert refused.status == 1 and "apt-get install clang-22" in line and all(word in line for word in words)


def test_a_python_environment_is_created_once_and_again_after_a_failure_or_for_new_pins(world):
    """The interpreter is a script, which records each installation instead of downloading anything."""
    (world.dir / "tools/dev").mkdir(parents=True)
    venv = shutil.copy(SOURCES / "tools/dev/venv", world.dir / "tools/dev")
    version = Path(shutil.copy(SOURCES / ".python-version", world.dir)).read_text().strip()
    assert version == "{}.{}".format(*sys.version_info), "run the tests with tools/pytest"
    pins, installs = world.file("pyproject.toml", '[dependency-groups]\na = ["a==1"]\n'), world.file("installs", "")
    env = {
        "XDG_CACHE_HOME": str(world.dir / "cache"),
        "PATH": path_with(
            world, "cp", "dirname", "flock", "mkdir", "realpath", "rm", "sed", "setpriv", "sha256sum", "sleep", "touch"
        ),
    }

    def run(**options):
        return world.run(venv, "a", env=env, **options)

    [line] = run(check=False).err.splitlines()
    assert f"python{version}" in line and "uv, or micromamba" in line

    program(
        world,
        f"python{version}",
        f"""
        [ "$2" != venv ] || {{ mkdir -p "$3/bin"; exec cp "$0" "$3/bin/python"; }}
        sleep 0.5; [ ! -e {world.dir}/offline ] && echo >>{installs}""",
    )
    offline = world.file("offline", "")
    assert run(check=False).status == 1
    offline.unlink()
    [first] = {call.result(60).out for call in [world.background(run) for _ in range(3)]}
    assert installs.read_text() == "\n"

    pins.write_text(pins.read_text().replace("==1", "==2"))
    assert run().out != first and installs.read_text() == "\n\n"


def test_the_compile_database_has_a_command_that_clang_accepts_for_every_file(world):
    entries = {
        (BUILD / entry["file"]).resolve(): entry for entry in json.loads((BUILD / "compile_commands.json").read_text())
    }
    folders = ("node", "protocol", "raft", "storage", "tests", "tools")
    assert set(entries) == {file for folder in folders for file in (SOURCES / folder).rglob("*.c")}

    need_program("clang-22")
    # These have flags of their own, or are compiled and linked by one command.
    for name in (
        "tools/watch/http.c",
        "tools/setup/template.c",
        "tools/barrier/mysql.c",
        "tests/e2e/preload/sick_disk.c",
    ):
        entry = entries[SOURCES / name]
        command = entry["command"].replace(configured("CC"), "clang-22 -Werror -o /dev/null", 1)
        world.run("env", "-C", entry["directory"], "sh", "-c", command)


def test_the_compile_database_keeps_quotes_and_backslashes(world):
    command = r"""cc -DA='"a b"' -DB=\"b\" """.strip()
    dry_run = world.file("dry-run", f"mkdir -p obj\n{command} -MMD -MP -c -o obj/x.o ../x.c\n")
    [entry] = json.loads(
        world.run("awk", "-f", SOURCES / "tools/dev/compile-commands", dry_run, env={"PWD": '/a "b'}).out
    )
    assert entry == {"directory": '/a "b', "file": "../x.c", "command": f"{command} -c ../x.c"}
