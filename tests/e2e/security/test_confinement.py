"""A restore reads untrusted data: root only opens files for it, and each process stays in its directory."""

import contextlib
import ctypes
import os
import shutil
import ssl
import tarfile
import tempfile
from pathlib import Path

import pytest

from backup.test_restore_into import Site
from harness import BOTH, MARIADB, MARIADB_11, MYSQL, MYSQL_8_0, flavours
from harness.backups import create_backup
from harness.programs import built, need_program
from harness.restores import AS_ME, NoCluster, into
from harness.s3 import Proxy
from security.test_hostile_text import add_author, as_author

LANDLOCK = ctypes.CDLL(None).syscall(444, None, 0, 1)  # its version
needs_landlock = pytest.mark.skipif(LANDLOCK < 2, reason="this kernel has no usable Landlock")
needs_root = pytest.mark.skipif(os.getuid() != 0, reason="needs root")


def public_directory(world):
    """Only the confinement keeps a process out of it."""
    public = Path(tempfile.mkdtemp(dir="/var/tmp"))
    world.cleanup.callback(shutil.rmtree, public)
    public.chmod(0o777)
    return public


def spread_over_files(site):
    """The temporary node then has to get a file through its cache."""
    for _ in range(2):
        site.order()
        site.source.sql("FLUSH BINARY LOGS")
    site.order()
    site.uploads.wait_caught_up()


@flavours(full=BOTH, soak=MARIADB_11)
def test_a_restore_runs_no_function_of_an_application(world):
    """MariaDB evaluates the second argument of ROUND whenever it opens the view."""
    site, marker = Site(world), world.dir / "marker"
    add_author(site.source)
    as_author(
        site.source,
        "CREATE TABLE t (id INT PRIMARY KEY)",
        f"""
        CREATE FUNCTION spy() RETURNS INT DETERMINISTIC SQL SECURITY INVOKER BEGIN
            DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
            IF @@skip_networking THEN
                SET GLOBAL general_log_file = '{marker}'; SET GLOBAL general_log = ON; DO SLEEP(600);
            END IF;
            RETURN 1;
        END""",
        *(
            f"CREATE SQL SECURITY {kind} VIEW of_{kind} AS SELECT ROUND(1.5, spy()) a"
            for kind in ("INVOKER", "DEFINER")
        ),
    )
    if site.source.is_mariadb:  # revoking EXECUTE from the private server's account is not enough then
        site.source.sql("GRANT EXECUTE ON d.* TO PUBLIC")
    site.backup()
    site.order()
    for words in (
        ["restore", "--table", "d.*", "--output", world.dir / "t.sql", *AS_ME],
        ["backup", "verify", "--restore", *AS_ME],
        into(site.new),
    ):
        site.node.holdfast(*words, timeout=60)
        assert not marker.exists()


@needs_landlock
@flavours(default=MARIADB, full=MYSQL)
def test_the_vendors_programs_cannot_leave_their_directory(world):
    site, public = Site(world), public_directory(world)
    site.backup()
    site.source.sql("CREATE DATABASE other; CREATE TABLE other.t (id INT PRIMARY KEY); RENAME TABLE other.t TO shop.t")
    site.order()
    (public / "file").write_text("intact")
    attacks = [
        f"touch {public}/new",
        f"truncate -s 0 {public}/file",
        f"mv {public}/file .",
        "grep -q 'NoNewPrivs:.0' /proc/self/status",
        "unshare --mount true",
    ]
    attacks += [f"kill -0 {os.getpid()}"] * (LANDLOCK >= 6)
    attacks += [f"true | socat -u - UNIX-CONNECT:{site.source.socket}"] * (LANDLOCK >= 9)
    script = "".join(
        f"{attack} 2>/dev/null && echo error: {number} has worked && exit 1\n" for number, attack in enumerate(attacks)
    )
    programs = ("mbstream", "mariadb-backup", "mariadbd") if site.source.is_mariadb else ("tar", "mysqld")
    site.restore(
        env=site.programs(**{name: f'[ "$2" = --version ] || {{\n{script}}}\nexec {name} "$@"' for name in programs})
    )
    site.check_result()


@flavours(full=MYSQL_8_0)
def test_the_private_server_can_use_the_keyring_of_its_option_file(world):
    keyring = public_directory(world) / "keyring"
    config = f"early-plugin-load = keyring_file.so\nkeyring_file_data = '{keyring}'  # a comment\n"
    site = Site(world, config=config)
    site.backup()
    site.source.sql("CREATE TABLE shop.secret (id INT PRIMARY KEY) ENCRYPTION = 'Y'")
    site.order()
    site.restore("--server-config", world.file("keyring.cnf", f"[mysqld]\n{config}"))


@needs_root
@flavours(full=MARIADB)
def test_root_downloads_nothing_and_keeps_the_credentials_current(world):
    s3 = world.s3()
    site = Site(world, s3)
    site.backup()
    spread_over_files(site)
    proxy, seen = Proxy(world, "127.0.0.1", s3.port), {}
    certificate, key = world.certificate("localhost", "-addext", "subjectAltName=DNS:localhost")
    proxy.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    proxy.tls.load_cert_chain(certificate, key)
    credentials = world.file("own.credentials", s3.credentials.read_text())

    def note_users(request):
        sockets = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
        seen.setdefault(request.key, set()).update(
            row[7] for row in sockets if row[2] == f"0100007F:{proxy.port:04X}" and row[3] == "01"
        )

    proxy.call(note_users, times=float("inf"))
    url = s3.url.replace(f"http://127.0.0.1:{s3.proxy.port}", f"https://localhost:{proxy.port}")
    words = ["--from", url, "--credentials-file", credentials, "--ca-file", certificate]
    NoCluster(world).holdfast(*into(site.new, *words))
    assert all(any(part in key for key in seen) for part in ("/manifests/", "/backups/", "/segments/"))
    assert all(users and "0" not in users for users in seen.values())
    site.check_result()
    site.check_nothing_runs()

    # The retry after this error has to use the changed file, although only root can read it.
    proxy.call(lambda _: credentials.write_text(credentials.read_text().replace("s3cret", "wrong")), "GET", "/backups/")
    proxy.fail("GET", "/backups/", times=1)
    NoCluster(world).refused("archive_error", "backup", "verify", *words)
    assert proxy.seen("GET", "/backups/")[-1].status == 403


@needs_root
@needs_landlock
@flavours(full=MARIADB)
def test_the_temporary_node_has_no_privilege_no_secret_and_only_its_directory(world):
    site, public = Site(world), public_directory(world)
    site.backup()
    spread_over_files(site)
    (public / "file").write_text("readable")
    (public / "file").chmod(0o644)
    (world.dir / "installed").mkdir()
    holdfast = shutil.copy(built("holdfast"), world.dir / "installed")
    world.file(
        "installed/holdfastd",
        f"""#!/bin/sh
        exec 2>/dev/null
        echo "node: $(id -u | sed 's/^[1-9].*/other/') $(touch own && echo own) $(grep NoNewPrivs /proc/self/status)" \
            "[$AWS_SECRET_ACCESS_KEY$(cat {public}/file; touch {public}/new && echo new; ln -s / link && echo link)]"
    """,
        0o755,
    )
    result = world.run(
        holdfast, *into(site.new, "--from", site.uploads.url), env={"AWS_SECRET_ACCESS_KEY": "secret"}, check=False
    )
    assert "node: other own NoNewPrivs:\t1 []" in result.err
    site.check_nothing_runs()


@flavours(full=MARIADB)
def test_a_restore_continues_when_the_downloader_of_its_cache_is_killed(world):
    s3 = world.s3()
    site = Site(world, s3)
    site.backup()
    spread_over_files(site)
    killed = []

    def kill_reader(_):
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (
                    not killed
                    and site.tmp in (process / "cwd").readlink().parents
                    and (process / "comm").read_text() == "holdfast\n"
                ):
                    os.kill(int(process.name), 9)
                    killed.append(process)

    s3.proxy.call(kill_reader, "GET", times=float("inf"))
    site.restore(*s3.options)
    assert killed
    site.check_result()
    site.check_nothing_runs()


@flavours(full=MARIADB)
def test_without_landlock_a_restore_works_and_says_so(world):
    need_program("strace", "-o", "/dev/null", "true")
    site = Site(world)
    site.backup()
    site.order()
    result = world.run(
        "strace",
        "-f",
        "--seccomp-bpf",
        "-o",
        "/dev/null",
        "-e",
        "trace=landlock_create_ruleset",
        "-e",
        "inject=landlock_create_ruleset:error=ENOSYS",
        *site.node.command(*into(site.new)),
        env={"ASAN_OPTIONS": "detect_leaks=0"},
    )
    assert result.err.count("Landlock") == 1
    site.check_result()


@needs_root
@flavours(full=MARIADB)
def test_in_a_container_without_other_users_a_restore_works_and_says_so(world):
    need_program("unshare", "--map-root-user", "true")
    site = Site(world)
    site.backup()
    spread_over_files(site)
    assert world.run("unshare", "--map-root-user", *site.node.command(*into(site.new))).err.count("as root") == 1
    site.check_result()


@needs_root
@flavours(full=MARIADB)
def test_a_link_in_a_directory_that_cannot_be_listed_is_found_and_removed(world):
    """If it stayed, a program that the next backup brings along could lead the cleanup through it."""
    site, public = Site(world), public_directory(world)
    site.backup()
    with tarfile.open(world.dir / "forged.tar", "w") as tar:
        for name, kind, mode in ("hidden", tarfile.DIRTYPE, 0o300), ("hidden/link", tarfile.SYMTYPE, 0o777):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode, entry.linkname = kind, mode, "/"
            tar.addfile(entry)
    tool = world.file(
        "tool",
        f"#!/bin/sh\ncat {world.dir}/forged.tar\n"
        f"echo \"MySQL binlog position: GTID of the last change '{site.source.gtids()}'\" >&2\n"
        "echo completed OK! >&2\n",
        0o755,
    )
    forged = "20990101T000000Z-00000000"
    site.forge(create_backup(world, site.cluster, site.source, "--command", tool)["id"], forged, METHOD="1")
    site.order()
    site.uploads.wait_caught_up()
    # That user cannot reach the real program, which would only be asked for its version.
    (public / "mariadbd").write_text(f"#!/bin/sh\necho '{world.run(site.source.bin / 'mysqld', '--version').out}'\n")
    (public / "mariadbd").chmod(0o755)
    world.env["PATH"] = f"{public}:/usr/bin:/bin"
    NoCluster(world).refused(
        "backup_damaged",
        "restore",
        "--into",
        public / "new",
        "--from",
        site.uploads.url,
        "--backup",
        forged,
        "--server-user",
        "nobody",
    )
    assert not list(public.rglob("hidden"))
