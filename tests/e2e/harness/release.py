"""The files that packaging/release has built in $HOLDFAST_RELEASE, and the systems to try them on."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from .programs import SOURCES, clients_cache, need_program

VERSION = re.search(r"(?m)^VERSION=(.*)", (SOURCES / "configure").read_text())[1]

# curl brings the libraries that docs/install.md asks for.
BOOTSTRAP = """
. "$1/tools/dev/apt.sh"
debootstrap --variant=minbase --include=systemd,systemd-sysv,ca-certificates,curl,procps "$2" "$3" "$(archive_bases | head -n 1)"
apt-config dump | grep -E '^Acquire::(Check-|http|Retries|ForceIP)' >"$3/etc/apt/apt.conf.d/99machine" || true
echo 'exit 101' | install /dev/stdin "$3/usr/sbin/policy-rc.d"
mount -t proc proc "$3/proc"
chroot "$3" apt-get update
DEBIAN_FRONTEND=noninteractive chroot "$3" apt-get install -y --no-install-recommends $4
rm "$3/usr/sbin/policy-rc.d" "$3"/var/cache/apt/archives/*.deb
"""

# Since Linux 6.7 a user namespace has its own binfmt_misc, so this machine's handlers stay as they are.
EMULATE_ARM64 = r"""
mkdir "$2"
cp -a "$1"/lib/ld-linux-aarch64.so.1 "$1"/lib/aarch64-linux-gnu "$1"/usr/lib/aarch64-linux-gnu "$2"
mount -t overlay -o "lowerdir=$2:/usr/lib" overlay /usr/lib
mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
printf %s ':arm64:M:18:\xb7\x00::/usr/bin/qemu-aarch64:P' >/proc/sys/fs/binfmt_misc/register
"""


def released(pattern):
    [path] = (
        Path(os.environ.get("HOLDFAST_RELEASE") or pytest.skip("HOLDFAST_RELEASE is not set")).resolve().glob(pattern)
    )
    return path


def unpack(world, pattern):
    tarball = released(pattern)
    world.run("tar", "-C", world.dir, "-xf", tarball)
    return world.dir / tarball.name.removesuffix(".tar.gz")


def elf_files(tree):
    return [
        path
        for path in sorted(tree.rglob("*"))
        if path.is_file() and not path.is_symlink() and path.read_bytes().startswith(b"\x7fELF")
    ]


def work_of(cpu):
    """Returns the directory that has the sysroot and the build for this processor."""
    return released("work/amd64" if cpu == "x86_64" else "work/arm64")


def need_root():
    if os.getuid() != 0:
        pytest.skip("this test needs root")


def clean_root(suite):
    """A minimal Debian with systemd, rpm and MariaDB, as the base of a Machine. It is kept for the next run."""
    return bootstrap(released("work") / suite, suite, "rpm mariadb-server")


def unstable_debian():
    """Returns a root of the only Debian release that has MySQL. It can run the programs that were built here."""
    clients_cache().mkdir(parents=True, exist_ok=True)
    return bootstrap(
        clients_cache().parent / "debian-sid",
        "sid",
        "mysql-server-core mysql-client perl psmisc iproute2 "
        "libuv1t64 libisal2 libinih1 libmicrohttpd12t64 libasan8 libubsan1",
    )


def bootstrap(root, suite, packages):
    if not root.exists():
        need_root()
        need_program("debootstrap")
        new = root.with_suffix(".new")
        shutil.rmtree(new, ignore_errors=True)
        subprocess.run(
            [
                "unshare",
                "--mount",
                "--pid",
                "--kill-child",
                "bash",
                "-ec",
                BOOTSTRAP,
                "-",
                SOURCES,
                suite,
                new,
                packages,
            ],
            check=True,
            stdin=subprocess.DEVNULL,
        )
        new.rename(root)
    return root


def arm64_namespace(world):
    """Returns the command that enters a namespace in which arm64 programs, and their children, run under qemu-user."""
    sysroot = released("work/arm64/sysroot")
    need_root()
    need_program("qemu-aarch64")
    need_program("unshare", "--map-root-user", "--mount", "mount", "-t", "binfmt_misc", "none", "/mnt")
    holder = world.start("unshare", "--user", "--mount", "sh", "-c", "echo; exec sleep infinity", log=subprocess.PIPE)
    holder.popen.stdout.readline()
    for name in ("uid_map", "gid_map"):
        Path(f"/proc/{holder.pid}/{name}").write_text("0 0 65536")
    enter = ["nsenter", f"--target={holder.pid}", "--user", "--mount"]
    world.run(*enter, "sh", "-ec", EMULATE_ARM64, "-", sysroot, world.dir / "arm64-lib", quiet=True)
    return [*enter, "env", "QEMU_CPU=neoverse-n1"]  # the default has pointer authentication, which is slow to emulate
