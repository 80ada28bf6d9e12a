"""Base backups of real servers.

backup = create_backup(world, cluster, replica)     # the cluster needs an archive: see uploads.py
"""

from .programs import need


def tools_path(server):
    """A PATH that begins with the server program and the backup tools of this server's version."""
    world = server.world
    folder = world.dir / f"bin-{server.flavour}"
    if not folder.exists():
        scripts = {"mariadbd" if server.is_mariadb else "mysqld": f'#!/bin/sh\nexec {server.bin}/mysqld "$@"\n'}
        if server.is_mariadb:
            tools = need(f"tools-{server.flavour}")
            script = f"#!/bin/sh\nhere={tools}\n{(tools / 'bin/backup').read_text().splitlines()[-1]}\n"
            scripts |= {"mariadb-backup": script, "mbstream": script.replace("bin/mariadb-backup", "bin/mbstream")}
        folder.mkdir()
        for name, text in scripts.items():
            world.file(f"{folder.name}/{name}", text, 0o755)
    return f"{folder}:{world.env['PATH'].removeprefix(f'{folder}:')}"


def backup_words(server, *words):
    """The words of `backup create` on this server's machine. Also sets the PATH of the test's commands."""
    world = server.world
    world.env["PATH"] = tools_path(server)
    (world.dir / "staging").mkdir(exist_ok=True)
    return ["backup", "create", "--server-config", host_config(server), "--staging-dir", world.dir / "staging", *words]


def host_config(server):
    """The server's option file, with what the harness otherwise gives on the command line."""
    return server.world.file(
        f"{server}-host.cnf", f"{server.config.read_text()}socket = {server.socket}\nserver_id = {server.port}\n"
    )


def create_backup(world, cluster, server, *words):
    """Returns the JSON of the command."""
    assert server.world is world
    return cluster.json(*backup_words(server, *words))
