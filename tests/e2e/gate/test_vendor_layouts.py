"""The gate with the unit names and configuration layouts of the vendors' MySQL packages.

Those packages are not available on Debian, so the layouts are imitated. AppArmor and SELinux are not enforced here;
the test checks that the server needs no file outside the directories that their policies let it read.
"""

import json

import pytest

from harness import MYSQL_8_4, flavours, wait_until

from .test_gate_systemd import DB1, NODE_UNITS, site

__all__ = ["site"]  # a fixture

# the unit, its further lines, a script that arranges the options in /root/options, and the gate's option file
LAYOUTS = {
    "oracle_rpm": (
        "mysqld",
        "PermissionsStartOnly=true\nRestartPreventExitStatus=1",
        "mkdir /etc/my.cnf.d; cp /root/options /etc/my.cnf",
        "/etc/my.cnf.d/holdfast-gate-1.cnf",
    ),
    "rhel": (
        "mysqld",
        "PrivateTmp=true",
        "mkdir /etc/my.cnf.d; cp /root/options /etc/my.cnf.d/mysql-server.cnf; "
        "printf '[client-server]\\n!includedir /etc/my.cnf.d\\n' >/etc/my.cnf",
        "/etc/my.cnf.d/zz-holdfast-gate.cnf",
    ),
    "ubuntu": (
        "mysql",
        "PermissionsStartOnly=true\nExecStartPre=/bin/true",
        "mkdir -p /etc/mysql/conf.d /etc/mysql/mysql.conf.d; cd /etc/mysql; cp /root/options mysql.conf.d/mysqld.cnf; "
        "printf '!includedir /etc/mysql/%s/\\n' conf.d mysql.conf.d >mysql.cnf; "
        "ln -sf /etc/mysql/mysql.cnf /etc/alternatives/my.cnf; ln -s /etc/alternatives/my.cnf .",
        "/etc/mysql/mysql.conf.d/zz-holdfast-gate.cnf",
    ),
}


def check_backup_with_private_tmp(site):
    machine = site.machine
    for unit in NODE_UNITS:
        machine.write(f"/etc/systemd/system/{unit}.service.d/archive.conf", "[Service]\nReadWritePaths=/srv/archive\n")
    program = machine.run("readlink", f"/proc/{machine.property('mysqld', 'MainPID')}/exe").out.strip()
    machine.run(
        "sh",
        "-ec",
        f"install -d -o holdfast /srv/archive; install -d -o mysql /srv/staging; ln -sf {program} /usr/sbin/mysqld; "
        f"systemctl daemon-reload; systemctl restart {' '.join(NODE_UNITS)}",
    )
    wait_until(lambda: site.holdfast("setting", "set", "backup_from_source=on"))
    site.holdfast("archive", "set", "file:///srv/archive")
    token = json.loads(site.holdfast("--format", "json", "token", "create", "--for", "backup").out)["token"]
    machine.run("holdfast", "backup", "install", token)
    assert "PrivateTmp" in machine.run("holdfast", "backup", "create", check=False).err
    machine.run("holdfast", "backup", "create", "--staging-dir", "/srv/staging")


@pytest.mark.timeout(900)
@pytest.mark.parametrize("layout", LAYOUTS)
@flavours(full=MYSQL_8_4)
def test_the_gate_needs_no_options(site, layout):
    machine, (unit, lines, arrange, option_file) = site.machine, LAYOUTS[layout]
    config = "/etc/mysql/my.cnf" if layout == "ubuntu" else "/etc/my.cnf"
    template = machine.run("cat", "/lib/systemd/system/mysqld.service").out
    wait_until(lambda: site.value("SELECT 1"))
    machine.run("sh", "-ec", f"systemctl disable --now mysqld; mv /etc/my.cnf /root/options; {arrange}")
    machine.write(f"/etc/systemd/system/{unit}.service", template.replace("/etc/my.cnf", f"{config}\n{lines}"))
    machine.run("sh", "-ec", f"systemctl daemon-reload; systemctl start {unit}")
    wait_until(lambda: site.value("SELECT 1"))
    site.world.ledger.prepare(site)
    site.add_user("ops", "ALL ON *.*")
    wait_until(lambda: site.ops("protect", DB1))
    site.ops("repair", "--account", "create")

    install = "holdfast", "gate", "install", site.gate_token()
    machine.run("sh", "-ec", f"printf '\\n[mysqld@other]\\n' >>{config}")
    assert "[mysqld@other]" in machine.run(*install, check=False).err
    machine.run("sed", "-i", "--follow-symlinks", "$d", config)
    assert f"{unit}.service now starts" in machine.run(*install).out
    assert machine.path(option_file).exists()
    for end in ["kill", "--signal=KILL"], ["restart"]:
        machine.run("systemctl", *end, unit)
        wait_until(site.write)
        assert site.value("SELECT @@init_file = CONCAT(@@datadir, 'holdfast-gate.sql')")
    if layout == "rhel":
        check_backup_with_private_tmp(site)
    machine.run("holdfast", "gate", "uninstall")
    assert not machine.path(option_file).exists()
