"""MySQL does not roll back the directory of a CREATE or DROP DATABASE that a crash has interrupted."""

from pathlib import Path

import pytest

from harness import MYSQL, MYSQL_8_0, Unattended, flavours, footprint, holds_for, wait_until


@flavours(full=[MYSQL, MYSQL_8_0])
@pytest.mark.parametrize("role", ["source", "third"])
def test_a_leftover_directory_does_not_stop_replication(world, role):
    topology = Unattended(world)
    server = getattr(topology, role)
    topology.load()
    topology.source.sql("CREATE DATABASE unused")
    topology.third.catch_up(topology.source)
    topology.switch_off(server)
    if role == "source":
        topology.wait_failover()
    (server.dir / "data/leftover").mkdir()
    topology.source.sql("CREATE DATABASE leftover; DROP DATABASE unused")
    topology.switch_on(server)
    topology.wait_whole()
    server.catch_up(topology.source)


@flavours(full=MYSQL)
def test_thousands_of_schemas_in_any_alphabet_keep_their_directories_and_hardly_delay_the_guard(world):
    topology = Unattended(world)
    server, letters = (
        topology.third,
        [
            *range(0xA1, 0x600),
            *range(0x1E00, 0x2000),
            *range(0x2160, 0x2180),
            *range(0x24B0, 0x24F0),
            *range(0xFF20, 0xFF60),
        ],
    )
    names = ["con", "a-b", "日本", *(f"tenant_{code}{chr(code)}00" for code in letters)]
    server.locally("".join(f"CREATE DATABASE `{name}`;" for name in names))
    topology.switch_off(server)
    data = server.dir / "data"
    directories = {path for path in data.iterdir() if path.is_dir()}
    (data / "leftover").mkdir()
    server.start()
    wait_until(lambda: not (data / "leftover").exists())
    topology.wait_whole()
    gate = [
        pid
        for pid in footprint.family(server.process.pid)
        if Path(f"/proc/{pid}/comm").read_text().startswith("holdfast")
    ]
    holds_for(lambda: sum(map(footprint.processor_seconds, gate)) < 1, 5)
    assert directories <= set(data.iterdir())
