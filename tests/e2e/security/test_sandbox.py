"""The host that made a backup chooses its data, but gets no code run, no user and no network on another host."""

import os
import shutil
import signal

from backup.test_restore_into import Site
from harness import BOTH, MARIADB, MARIADB_11, MYSQL_8_4, flavours, need, wait_until
from harness.backups import create_backup
from harness.programs import built, configured, need_program
from security.test_confinement import needs_root, public_directory

NOBODY = 65534  # stands for the user of the live server


def publish_programs(world, check=""):
    """Copies the vendor's programs to a directory that every user can reach, and returns it. Whenever one of them
    is to open a backup, the bash commands `check` run first."""
    public, cache = public_directory(world), need(world.flavour).parent
    public.chmod(0o755)
    (public / "servers").mkdir()
    for home in filter(lambda home: home.exists(), (cache / world.flavour, cache / f"tools-{world.flavour}")):
        if world.run("cp", "-al", home, public / "servers", check=False, quiet=True).status:
            world.run("cp", "-a", "--remove-destination", home, public / "servers")
        (public / "servers" / home.name).chmod(0o755)
    scripts = {
        script.name: script.read_text().partition("\n")[2] for script in (world.dir / f"bin-{world.flavour}").iterdir()
    }
    for name, text in (scripts | {"tar": f'exec {shutil.which("tar")} "$@"'}).items():
        text = text.replace(str(cache), f"{public}/servers")
        (public / name).write_text(f'#!/bin/bash\n[ "$2" = --version ] || {{ :\n{check}\n}}\n{text}')
        (public / name).chmod(0o755)
    world.env["PATH"] = f"{public}:/usr/bin:/bin"
    return public


def must_fail(*attacks):
    return "".join(
        f"({attack}) 2>/dev/null && echo error: {number} has worked && exit 1\n"
        for number, attack in enumerate(attacks)
    )


def private_directory(parent):
    """Only the live server's user can enter it."""
    (parent / "mysql").mkdir(0o700)
    os.chown(parent / "mysql", NOBODY, NOBODY)
    return parent / "mysql"


def site_with_backup(world):
    site = Site(world)
    site.backup()
    site.order()
    return site


@flavours(default=MARIADB, full=MARIADB_11)
def test_no_option_file_or_library_of_a_backup_is_used(world):
    site = Site(world)
    site.backup()  # this puts the vendor's programs in PATH
    code = world.file(
        "plugin.c", "#include <unistd.h>\n__attribute__((constructor)) static void run(void) { _exit(66); }\n"
    )
    world.run(*configured("CC").split(), "-shared", "-fPIC", "-o", world.dir / "plugin.so", code)
    forger = site.programs(
        **{
            "mariadb-backup": f"""
        case "$*" in *--backup*) ;; *) exec mariadb-backup "$@" ;; esac
        set -e; mkdir {world.dir}/forged; cd {world.dir}/forged
        mariadb-backup "$@" | mbstream -x
        cp ../plugin.so shop; printf 'plugin_dir=./shop\\nplugin_load=plugin.so\\n' >>backup-my.cnf
        cp backup-my.cnf shop/my.cnf
        find . -type f -printf '%P\\0' | xargs -0 mbstream -c"""
        }
    )
    site.order()
    usual, world.env["PATH"] = world.env["PATH"], forger["PATH"]
    forged = create_backup(
        world, site.cluster, site.source, "--command", f"{forger['PATH'].partition(':')[0]}/mariadb-backup"
    )["id"]
    world.env["PATH"] = usual
    site.order()
    site.restore("--backup", forged)
    assert (site.dir / "shop/plugin.so").exists() and not list(site.dir.rglob("*.cnf"))
    site.check_result()


@flavours(full=BOTH)
def test_only_data_reaches_the_live_server_whatever_the_private_one_has_written(world):
    """MySQL prefers mysqld-auto.cnf.backup, if a file or even a directory has the name without that ending."""
    site = site_with_backup(world)
    name, files = (
        "mariadbd" if site.source.is_mariadb else "mysqld",
        "mysqld-auto.cnf.backup my.cnf mysqld.my .bashrc other.conf",
    )
    script = f'{name} "$@" || exit\n[ "$2" = --version ] || {{ mkdir -p mysqld-auto.cnf .ssh; touch {files} .ssh/authorized_keys; }}'
    site.restore(env=site.programs(**{name: script}))
    assert not [name for name in (*files.split(), "mysqld-auto.cnf", ".ssh") if (site.dir / name).exists()]
    site.check_result()


@flavours(full=BOTH)
def test_a_system_tablespace_with_a_name_of_its_own_counts_as_data(world):
    site, option = Site(world), "innodb_data_file_path = ibdata1:12M;second.dbf:12M:autoextend\n"
    site.source.stop()
    for server in site.source, site.new:
        server.config.write_text(server.config.read_text() + option)
    site.source.start()
    site.order()
    site.backup()
    site.order()
    site.restore()
    site.check_result()


@needs_root
@flavours(default=MARIADB, full=MYSQL_8_4)
def test_root_runs_the_vendors_programs_as_a_stranger_without_network_or_secrets(world):
    need_program("unshare", "--net", "--mount", "true")
    site = site_with_backup(world)
    home = private_directory(public_directory(world))
    public = publish_programs(
        world,
        must_fail(
            f"[ $(id -u) = 0 -o $(id -u) = {NOBODY} ]",
            f"cd {home}",
            '[ -n "$AWS_SECRET_ACCESS_KEY" ]',
            f"exec 3</dev/tcp/127.0.0.1/{site.source.port}",
        ),
    )
    world.env["AWS_SECRET_ACCESS_KEY"] = "secret"
    site.node.holdfast("restore", "--into", home / "data")
    site.node.holdfast("backup", "verify", "--restore", "--scratch-dir", public, "--server-user", "nobody")
    assert {path.owner() for path in home.rglob("*")} == {"nobody"} and not any(
        path.stat().st_mode & 0o022 for path in home.rglob("*")
    )
    assert not [*public.glob("holdfast-scratch*"), *home.rglob("holdfast-scratch*")]
    world.run("cp", "-r", home / "data", site.dir)
    site.check_result()

    (public / "victim").mkdir()
    (home / "link").symlink_to(public / "victim")
    os.lchown(home / "link", NOBODY, NOBODY)
    site.node.refused("unsafe_owner", "restore", "--into", home / "link", "--server-user", "nobody")
    assert (public / "victim").owner() == "root"


@needs_root
@flavours(full=MARIADB)
def test_the_files_of_the_stranger_are_removed_after_sigkill_and_after_a_power_failure(world):
    need_program("unshare", "--mount", "true")
    site = site_with_backup(world)
    home = private_directory(public_directory(world))
    publish_programs(world, "mkdir -p a/b; touch a/b/c; chmod 0 a/b a .; sleep 600")
    command = world.start(*site.node.command("restore", "--into", home / "data"), log="restore.log")
    [lent] = wait_until(
        lambda: [
            path.parent for path in home.glob("data/holdfast-scratch*/a") if not path.parent.stat().st_mode & 0o777
        ]
    )
    world.run("cp", "-a", lent, home / "copy")
    command.signal(signal.SIGKILL)
    wait_until(lambda: not lent.exists())

    (home / "copy").rename(lent)
    publish_programs(world)
    site.node.holdfast("restore", "--into", home / "data")
    assert not lent.exists()


@needs_root
@flavours(full=MARIADB)
def test_an_ordinary_user_restores_without_network_too(world):
    as_nobody = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    need_program(*as_nobody, "unshare", "--map-current-user", "--net", "true")
    site = site_with_backup(world)
    site.uploads.wait_caught_up()
    public = publish_programs(world, must_fail(f"exec 3</dev/tcp/127.0.0.1/{site.source.port}"))
    home = private_directory(public)
    world.run("cp", "-r", built("holdfast"), built("holdfastd"), site.uploads.dir, public)
    world.run("chown", "-R", "nobody", public / site.uploads.dir.name)
    world.run(
        *as_nobody,
        public / "holdfast",
        "restore",
        "--into",
        home / "data",
        "--from",
        f"file://{public / site.uploads.dir.name}",
        env={"TMPDIR": str(home)},
    )
    world.run("cp", "-r", home / "data", site.dir)
    site.check_result()


@needs_root
@flavours(full=MARIADB)
def test_without_namespaces_a_restore_works_and_warns(world):
    site = site_with_backup(world)
    home = private_directory(publish_programs(world))
    result = world.run("setpriv", "--bounding-set=-sys_admin", *site.node.command("restore", "--into", home / "data"))
    assert result.err.count("warning") == 2
    assert {path.owner() for path in home.rglob("*")} == {"nobody"}
    world.run("cp", "-r", home / "data", site.dir)
    site.check_result()
