"""backup create and restore --into, beside the vendor's tool with zstd. Both write to the same disk, and sync."""

import getpass
import os
import shutil
from pathlib import Path

import pytest

from backup.test_create import Shop
from harness import MARIADB, MYSQL_9_7, flavours, need_program, now
from harness.backups import backup_words
from harness.bench import Results, room_for_load, turns
from harness.server import Server

ROWS = int(os.environ.get("HOLDFAST_BENCH_ROWS", 9_500_000))  # about 2 GB

pytestmark = [pytest.mark.alone, pytest.mark.timeout(3600)]


def fill(server):
    """The rows compress about as well as sysbench's."""
    server.locally(
        "CREATE TABLE hf_load.big (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL);"
        "CREATE TABLE hf_load.numbers (n INT PRIMARY KEY); INSERT INTO hf_load.numbers VALUES "
        + ", ".join(f"({n})" for n in range(100000))
    )
    for first in range(0, ROWS, 100000):
        server.locally(
            f"USE hf_load; INSERT INTO big SELECT {first} + n, n, LEFT(SHA2({first} + n, 512), 120), RPAD('', 60, n) FROM numbers"
        )
    server.restart()


def peak_memory(world, command):
    """Runs a command. Returns the highest sum of the resident sizes of its Holdfast processes, in MiB."""

    def resident(pid):
        try:
            own = int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * Path(
                f"/proc/{pid}/comm"
            ).read_text().startswith("holdfast")
            return own + sum(map(resident, Path(f"/proc/{pid}/task/{pid}/children").read_text().split()))
        except OSError:
            return 0

    process, peak = world.start(*command, log="bench.log"), 0
    while process.running:
        peak = max(peak, resident(process.pid))
        world.closing.wait(0.05)
    assert process.wait() == 0, process.output
    return peak * os.sysconf("SC_PAGESIZE") >> 20


@flavours(soak=[MYSQL_9_7, MARIADB])
def test_backup_and_restore(world):
    need_program("zstd")
    shop = Shop(world, options=room_for_load(world.flavour))
    replica, node, results = shop.replica, shop.cluster[1], Results()
    node.holdfast("setting", "set", "backup_rate=0")
    replica.catch_up(shop.source)
    fill(replica)
    create, spare = node.command(*backup_words(replica)), Server(world, "spare", world.flavour)
    data, packed, clone = spare.dir / "data", world.dir / "vendor.zst", world.dir / "clone"
    if replica.is_mariadb:
        pack = f"mariadb-backup --no-defaults --backup --stream=xbstream -u root -S {replica.socket} --target-dir={world.dir}/x"
        unpack = f"mbstream -x -C {data}; mariadb-backup --no-defaults --prepare --target-dir={data}"
    else:
        replica.sql("INSTALL PLUGIN clone SONAME 'mysql_clone.so'")
        pack = f"{replica.bin}/mysql --no-defaults -uroot -S {replica.socket} -e \"CLONE LOCAL DATA DIRECTORY '{clone}'\"; tar -c -C {clone} ."
        unpack = f"tar -x -C {data}"

    def shell(script):
        world.run("bash", "-eo", "pipefail", "-c", script, timeout=900, quiet=True)

    for name in turns(["holdfast", "vendor"]):
        shutil.rmtree(data)
        data.mkdir()
        os.sync()
        began = now()
        if name == "holdfast":
            results.add(name, "backup, MiB of memory", peak_memory(world, create))
        else:
            shell(f"{pack} | zstd -1 -T0 >{packed}; sync {packed}; rm -rf {clone}")
        results.add(name, "backup, s", now() - began)
        began = now()
        if name == "holdfast":
            results.add(
                name,
                "restore, MiB of memory",
                peak_memory(world, node.command("restore", "--into", data, "--server-user", getpass.getuser())),
            )
        else:
            shell(f"zstd -dc {packed} | {unpack}; sync -f {data}")
            results.add(name, "files only, s", now() - began)
            spare.start()  # for the recovery, and to set the position
            spare.stop()
        results.add(name, "restore, s", now() - began)
    print("\nMiB:", (data / "hf_load/big.ibd").stat().st_size >> 20)
    results.print()
