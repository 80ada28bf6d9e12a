"""A throw-away Debian machine that boots a real systemd: this machine's root below an overlay, in namespaces.

Nothing that happens there reaches this machine. Changes to its files stay in memory, it has a network of its own,
and it cannot write to /sys or /proc/sys. Of this machine's units it starts only the journal and tmpfiles.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from .network import Place
from .programs import SOURCES, built, need_program
from .timing import wait_until

MAKE_ROOT = """
mount -t tmpfs none "$1"
cd "$1"
mkdir upper work root
mount -t overlay -o lowerdir="$2",upperdir=upper,workdir=work overlay root
cd root
rm -rf etc/systemd/system/* lib/systemd/system/*.wants etc/fstab etc/init.d/* etc/holdfast etc/mysql/debian.cnf
mkdir lib/systemd/system/sysinit.target.wants
ln -s ../systemd-journald.service ../systemd-tmpfiles-setup.service lib/systemd/system/sysinit.target.wants
ln -s /lib/systemd/system/multi-user.target etc/systemd/system/default.target
mount -t tmpfs none tmp
mount -t tmpfs -o mode=755 none dev
for name in null zero full random urandom tty; do
    : >dev/$name
    mount --bind /dev/$name dev/$name
done
mkdir dev/shm dev/pts
mount -t devpts -o newinstance,ptmxmode=0666 none dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
"""

# The first process of new mount and pid namespaces runs this.
ENTER_ROOT = """
cd "$1/root"
shift
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 none sys/fs/cgroup
mount -t tmpfs -o mode=755 none run
pivot_root . mnt
umount -l /mnt
exec setpriv --bounding-set=-sys_time,-sys_module,-sys_boot,-sys_rawio,-mknod,-audit_control,-audit_read \
    env -i container=holdfast-test "$@"
"""
PATH = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"


class Machine:
    def __init__(self, world, name="machine", runs_containers=False, base="/"):
        if os.getuid() != 0:
            pytest.skip("a machine in namespaces needs root")
        if not Path("/lib/systemd/systemd").exists():
            pytest.skip("systemd is not installed")
        for program in ("apt-get", "dpkg-deb", "ip"):
            need_program(program)
        need_program("unshare", "--mount", "--pid", "--net", "--cgroup", "--fork", "true")
        self.world, self.name, self.dir, self.init, self.first = world, name, world.dir / name, None, None
        self.dir.mkdir()
        # containerd gives each sandbox CAP_MKNOD, and fails without it.
        self.enter_root = ENTER_ROOT.replace("-mknod,", "") if runs_containers else ENTER_ROOT
        self.cgroup = self.make_cgroup()
        holder = world.start(
            "unshare",
            "--mount",
            "--net",
            "sh",
            "-c",
            "ip link set lo up; echo; exec sleep infinity",
            log=subprocess.PIPE,
        )
        holder.popen.stdout.readline()
        self.mounts = ("nsenter", f"--mount=/proc/{holder.pid}/ns/mnt")
        self.place = Place("127.0.0.1", ("nsenter", f"--net=/proc/{holder.pid}/ns/net"))  # for servers beside it
        self.root = Path(f"/proc/{holder.pid}/root{self.dir}/root")
        made = world.run(*self.mounts, "sh", "-ec", MAKE_ROOT, "-", self.dir, base, check=False, quiet=True)
        if made.status:
            pytest.skip(f"an overlay cannot be made here: {made.err.strip()}")

    def make_cgroup(self):
        """systemd needs a control group that it may fill. It gets a new one, below that of the test."""
        mounts = [line.split()[1] for line in Path("/proc/mounts").read_text().splitlines() if " cgroup2 " in line]
        own = [line[3:] for line in Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::")]
        try:
            cgroup = Path(mounts[0] + own[0]) / f"{self.world.dir.name}-{self.name}"
            cgroup.mkdir()
        except (IndexError, OSError) as error:
            pytest.skip(f"no control group (version 2) can be made here: {error}")

        def remove():
            for path, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(path)
            return True

        self.world.cleanup.callback(wait_until, remove, 10)
        return cgroup

    def in_new_namespaces(self, *command):
        return [
            *self.mounts,
            "unshare",
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--cgroup",
            "--kill-child",
            "sh",
            "-ec",
            self.enter_root,
            "-",
            self.dir,
            PATH,
            *command,
        ]

    # ---- while it is off

    def write(self, path, text, mode=0o644):
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode)

    def install(self, package):
        """Installs a Debian package from the archive, with this machine's network and apt settings.

        Its file stays in /var/cache/apt/archives, so that a test can install it again without a network.
        """
        (self.root / "etc/apt/apt.conf.d/docker-clean").unlink(missing_ok=True)
        self.write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n", 0o755)
        proxies = [f"{name}={value}" for name, value in os.environ.items() if name.lower().endswith("_proxy")]
        install = self.in_new_namespaces(
            *proxies,
            "DEBIAN_FRONTEND=noninteractive",
            "apt-get",
            "install",
            "-y",
            "--no-install-recommends",
            "--reinstall",
            *package.split(),
        )
        done = self.world.run(*install, "--download-only", check=False, quiet=True, timeout=300)
        if done.status:
            pytest.skip(f"{package} cannot be downloaded: {done.err.strip()[-200:]}")
        # MySQL's script starts a server, so two machines must not share a network for this step.
        self.world.run(*self.place.enter, *install, quiet=True, timeout=300)
        (self.root / "usr/sbin/policy-rc.d").unlink()

    def make_package(self, version="0"):
        """Makes /root/holdfast_VERSION_all.deb: a package of the programs that were built."""
        tree = self.dir.with_name(f"{self.name}-package-{version}")
        for name in (
            "usr/bin/holdfast",
            "usr/sbin/holdfastd",
            "usr/sbin/holdfast-watch",
            "usr/lib/holdfast/holdfast_barrier_mariadb.so",
            "usr/lib/holdfast/holdfast_barrier_mysql.so",
        ):
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / name).symlink_to(built(Path(name).name))
        self.world.run(
            SOURCES / "packaging/package",
            "deb",
            tree,
            version,
            "all",
            self.root / "root",
            env={"DPKG_DEB_COMPRESSOR_TYPE": "none"},
            quiet=True,
        )
        shutil.rmtree(tree)
        if b"__asan_init" in built("holdfastd").read_bytes():  # the sanitizers need more than the units allow
            for unit in ("holdfast", "holdfast@", "holdfast-"):  # the last is a prefix, also of generated units
                self.write(
                    f"/etc/systemd/system/{unit}.service.d/sanitizers.conf",
                    "[Service]\nSystemCallFilter=\nMemoryDenyWriteExecute=no\n",
                )

    def install_holdfast(self):
        self.make_package()
        self.world.run(*self.in_new_namespaces("dpkg", "-i", "/root/holdfast_0_all.deb"), quiet=True)

    # ---- power

    def boot(self):
        """Returns when systemd answers; its units may still be starting."""
        self.world.note(f"{self.name} boots")
        cgroup = self.cgroup / f"boot-{len(self.world.processes)}"
        cgroup.mkdir()
        self.init = self.world.start(
            *self.place.enter,
            "sh",
            "-ec",
            f'echo $$ >{cgroup}/cgroup.procs; exec "$@"',
            "-",
            *self.in_new_namespaces("/lib/systemd/systemd"),
            log=f"{self.name}.log",
        )
        self.first = wait_until(self.find_systemd, 30)
        self.enter = ("nsenter", f"--target={self.first}", "--all", "env", PATH)
        wait_until(lambda: self.run("systemctl", "show", "-P", "Version", quiet=True), 30)

    def find_systemd(self):
        children = Path(f"/proc/{self.init.pid}/task/{self.init.pid}/children").read_text().split()
        return next((pid for pid in children if Path(f"/proc/{pid}/comm").read_text() == "systemd\n"), None)

    def reboot(self):
        self.run("reboot", check=False)  # the command itself may be ended
        self.init.wait()
        self.boot()

    def cut_power(self):
        self.world.note(f"{self.name} loses its power")
        self.init.kill()
        wait_until(lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text())

    # ---- while it runs

    def path(self, path):
        """How this machine reaches a file or a socket there."""
        return Path(f"/proc/{self.first}/root{path}")

    def run(self, *command, **options):
        """Runs a command there as root. The options are those of World.run."""
        __tracebackhide__ = True
        return self.world.run(*self.enter, *command, **options)

    def property(self, unit, name):
        return self.run("systemctl", "show", "-P", name, unit, quiet=True).out.strip()

    def journal(self):
        """Its last lines, without the notes of the database server."""
        lines = self.run("journalctl", "--no-pager", quiet=True, check=False).text.splitlines()
        return "\n".join([line for line in lines if "[Note]" not in line and "[Warning]" not in line][-100:])
