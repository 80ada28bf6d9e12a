"""The source tarball of a release, on a system that has the libraries, but neither a network nor apt."""

import os

import pytest

from harness.release import VERSION, need_root, unpack

pytestmark = pytest.mark.full

ISOLATE = """
ip link set lo up
for program in /usr/bin/apt* /usr/bin/dpkg* /usr/lib/apt/apt-helper; do
    [ ! -f "$program" ] || mount --bind /dev/null "$program"
done
mkdir -p "$1/b"
cd "$1/b"
"""


@pytest.fixture
def tree(world):
    need_root()
    return unpack(world, f"holdfast-{VERSION}.tar.gz")


def offline(world, tree, script, **options):
    return world.run(
        "unshare",
        "--mount",
        "--net",
        "bash",
        "-ec",
        ISOLATE + script,
        "-",
        tree,
        timeout=None,
        quiet=True,
        env={"XDG_CACHE_HOME": str(world.dir / "empty-cache"), "TEST_SECONDS": "3000"},
        **options,
    )


@pytest.mark.timeout(7200)
def test_it_builds_passes_its_unit_tests_and_installs(world, tree):
    offline(world, tree, f"../configure --werror --prefix={world.dir}/installed; make -j{os.cpu_count()} install")
    world.run(world.dir / "installed/bin/holdfast", "--version")
    print(offline(world, tree, f"make -j{os.cpu_count()} check").out.splitlines()[-1])


def test_configure_refuses_a_changed_libraft_and_names_missing_packages(world, tree):
    [libraft] = tree.glob("third-party/*")
    libraft.write_bytes(libraft.read_bytes() + b"\0")
    refused = offline(world, tree, "../configure ISAL_LIBS=-lnone LZ4_LIBS=-lnone", check=False)
    assert refused.status == 1 and "checksum mismatch" in refused.err and not (tree / "b/libraft").exists()
    assert "apt-get install libisal-dev liblz4-dev\n" in refused.err
    assert "dnf install isa-l-devel lz4-devel\n" in refused.err
