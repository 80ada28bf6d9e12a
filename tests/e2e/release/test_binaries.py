"""What the binaries of a release require of a system, and what comes with them."""

import re
from pathlib import Path

import pytest

from gate.test_barrier import proven
from harness import MANAGEABLE, SOURCES, flavours, printed_line
from harness.release import elf_files, released, unpack, work_of

pytestmark = pytest.mark.full

CPUS = ("x86_64", "aarch64")
LIBRARIES = {
    "libc.so.6",
    "ld-linux-x86-64.so.2",
    "ld-linux-aarch64.so.1",
    "libcrypto.so.3",
    "libssl.so.3",
    "libcurl.so.4",
    "libgnutls.so.30",
    "libz.so.1",
}
# The oldest among RHEL 9, Ubuntu 22.04 and Amazon Linux 2023. Any other symbol version, such as CURL_OPENSSL_4, fails.
NEWEST = {"GLIBC": [2, 34], "OPENSSL": [3, 0, 0], "GNUTLS": [3, 7, 3], "ZLIB": [1, 2, 11]}
# Oracle builds MySQL for glibc 2.17, and a server that cannot load the barrier does not start.
NEWEST_FOR_MYSQL = {"GLIBC": [2, 17]}


def is_portable(version, newest):
    return [int(number) for number in re.findall(r"\d+", version)] <= newest.get(version.split("_")[0], [])


@pytest.mark.parametrize("cpu", CPUS)
def test_the_programs_need_only_what_the_oldest_systems_have(world, cpu):
    programs = elf_files(unpack(world, f"*-linux-{cpu}.tar.gz"))
    assert len(programs) == 5
    for program in programs:
        elf = world.run("readelf", "--wide", "--dynamic", "--version-info", "--segments", program, quiet=True).out
        assert set(re.findall(r"Shared library: \[(.*)\]", elf)) <= LIBRARIES
        versions = re.findall(r"Name: (\S+)", elf)
        newest = NEWEST_FOR_MYSQL if program.name == "holdfast_barrier_mysql.so" else NEWEST
        assert versions and [version for version in versions if not is_portable(version, newest)] == []
        assert not re.search("RPATH|RUNPATH|TEXTREL|RWE", elf)
        assert b"/etc/ssl/" not in program.read_bytes()  # only the system's libraries know where its CAs are
        for directory in (SOURCES, work_of(cpu)):  # a build in another directory would differ
            assert f"\0{directory}/".encode() not in program.read_bytes()


@pytest.mark.parametrize("cpu", CPUS)
def test_the_programs_are_hardened(world, cpu):
    # configure silently omits an option that the compiler refuses. The programs do not show that, because Debian's
    # static libraries bring the same protections into them.
    assert set(re.search(r"(?m)^HARD_CFLAGS = (.*)", (work_of(cpu) / "build/config.mak").read_text())[1].split()) >= {
        "-fstack-protector-strong",
        "-fstack-clash-protection",
        "-D_FORTIFY_SOURCE=3",
        "-ftrivial-auto-var-init=zero",
        "-fcf-protection" if cpu == "x86_64" else "-mbranch-protection=standard",
    }
    for program in elf_files(unpack(world, f"*-linux-{cpu}.tar.gz")):
        elf = world.run("readelf", "--wide", "--dynamic", "--dyn-syms", "--segments", program, quiet=True).out
        for mark in (
            "file type is DYN",
            "GNU_RELRO",
            "BIND_NOW",
            "GNU_STACK.* RW ",
            "__stack_chk_fail@",
            "printf_chk@",
        ):
            assert re.search(mark, elf), f"{program.name} is missing {mark}"


@flavours(full=MANAGEABLE)
@pytest.mark.background
def test_each_server_loads_the_released_barrier_and_passes_its_proof(world, monkeypatch):
    for program in elf_files(unpack(world, "*-linux-x86_64.tar.gz")):
        (world.dir / program.name).symlink_to(program)
    monkeypatch.setattr("harness.programs.BUILD", world.dir)
    maps = Path(f"/proc/{proven(world).source.database().pid}/maps").read_text()
    assert "-linux-x86_64/usr/lib/holdfast/holdfast_barrier_" in maps


@pytest.mark.parametrize("cpu", CPUS)
def test_the_rpm_requires_libraries_and_no_package_names(world, cpu):
    required = world.run(
        "rpm", "--dbpath", world.dir / "db", "-qp", "--requires", released(f"*.{cpu}.rpm")
    ).out.splitlines()
    assert [line for line in required if "curl" in line] == ["libcurl.so.4()(64bit)"]
    assert {line.split("(")[0] for line in required} <= LIBRARIES | {
        "/bin/sh",
        "/usr/bin/systemd-sysusers",
        "config",
        "rpmlib",
        "rtld",
    }


def test_checksums_and_licences_are_complete(world):
    release = released("SHA256SUMS").parent
    verified = world.run("env", "-C", release, *printed_line("install.md", "sha256sum").split()).out
    assert set(re.findall(r"(.*): OK", verified)) == {path.name for path in release.iterdir()} - {"SHA256SUMS", "work"}
    assert ".orig.tar" in world.run("tar", "-tf", released("libmicrohttpd-source.tar")).out
    notices = unpack(world, "*-linux-x86_64.tar.gz") / "usr/share/doc/holdfast"
    assert {path.name for path in notices.iterdir()} == {
        "LICENSE",
        "binaries.txt",
        *re.findall(r"\S+\.txt", (notices / "binaries.txt").read_text()),
    }


def test_the_unpacked_tarball_serves_https(world):
    cluster = world.cluster(1, http="tls", start=False)
    cluster[1].program = unpack(world, "*-linux-x86_64.tar.gz") / "usr/sbin/holdfastd"
    cluster.start()
    assert cluster[1].get("/livez").status == 200


def test_the_tarball_leaves_a_merged_sbin_alone(world):
    """On Fedora 42 and later, /usr/sbin is a link."""
    usr = world.dir / "root/usr"
    (usr / "bin").mkdir(parents=True)
    (usr / "sbin").symlink_to("bin")
    words = printed_line("install.md", "tar -C /").replace("-C /", f"-C {usr.parent}").split()
    world.run(*words[:-1], released("*-linux-x86_64.tar.gz"))
    assert (usr / "sbin").is_symlink() and (usr / "bin/holdfastd").exists()
