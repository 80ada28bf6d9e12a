"""What the binaries of a release require of a system, and what comes with them."""
import re

import pytest

from harness import printed_line
from harness.release import released, unpack

pytestmark = pytest.mark.full

CPUS = ("x86_64", "aarch64")
LIBRARIES = {"libc.so.6", "ld-linux-x86-64.so.2", "ld-linux-aarch64.so.1", "libcrypto.so.3", "libssl.so.3", "libcurl.so.4",
             "libgnutls.so.30", "libz.so.1"}
# The oldest among RHEL 9, Ubuntu 22.04 and Amazon Linux 2023. Any other symbol version, such as CURL_OPENSSL_4, fails.
NEWEST = {"GLIBC": [2, 34], "OPENSSL": [3, 0, 0], "GNUTLS": [3, 7, 3], "ZLIB": [1, 2, 11]}


def is_portable(version):
    return [int(number) for number in re.findall(r"\d+", version)] <= NEWEST.get(version.split("_")[0], [])


@pytest.mark.parametrize("cpu", CPUS)
def test_the_programs_need_only_what_the_oldest_systems_have(world, cpu):
    tree = unpack(world, f"*-linux-{cpu}.tar.gz")
    programs = [*tree.glob("usr/*bin/*"), *tree.glob("usr/lib/holdfast/*.so")]
    assert len(programs) == 5
    for program in programs:
        elf = world.run("readelf", "--wide", "--dynamic", "--version-info", "--segments", program, quiet=True).out
        assert set(re.findall(r"Shared library: \[(.*)\]", elf)) <= LIBRARIES
        versions = re.findall(r"Name: (\S+)", elf)
        assert versions and [version for version in versions if not is_portable(version)] == []
        assert not re.search("RPATH|RUNPATH|TEXTREL|RWE", elf)
        assert b"/etc/ssl/" not in program.read_bytes()  # only the system's libraries know where its CAs are


@pytest.mark.parametrize("cpu", CPUS)
def test_the_rpm_requires_libraries_and_no_package_names(world, cpu):
    required = world.run("rpm", "--dbpath", world.dir / "db", "-qp", "--requires", released(f"*.{cpu}.rpm")).out.splitlines()
    assert [line for line in required if "curl" in line] == ["libcurl.so.4()(64bit)"]
    assert {line.split("(")[0] for line in required} <= LIBRARIES | {
        "/bin/sh", "/usr/bin/systemd-sysusers", "config", "rpmlib", "rtld"}


def test_checksums_and_licences_are_complete(world):
    release = released("SHA256SUMS").parent
    verified = world.run("env", "-C", release, *printed_line("install.md", "sha256sum").split()).out
    assert set(re.findall(r"(.*): OK", verified)) == {path.name for path in release.iterdir()} - {"SHA256SUMS", "work"}
    assert ".orig.tar" in world.run("tar", "-tf", released("libmicrohttpd-source.tar")).out
    notices = unpack(world, "*-linux-x86_64.tar.gz") / "usr/share/doc/holdfast"
    assert {path.name for path in notices.iterdir()} == {
        "LICENSE", "binaries.txt", *re.findall(r"\S+\.txt", (notices / "binaries.txt").read_text())}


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
