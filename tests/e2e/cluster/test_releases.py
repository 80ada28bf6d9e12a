"""This version reads the data directory and the archive of every release.

The samples are in tests/samples/release-VERSION, and never change. new_release_sample.py makes those of a new
release, and tells their story.
"""
import filecmp
import json

import pytest

from harness import PASSWORD, SOURCES, wait_until
from harness.programs import built
from harness.sql import Session

SAMPLES = [pytest.param(path, id=f"{path.parent.name}-{path.name.removesuffix('.tar.xz')}")
           for path in sorted(SOURCES.glob("tests/samples/release-*/*.tar.xz"))]

pytestmark = pytest.mark.quick


def test_the_present_version_has_samples_if_it_is_released():
    newest = (SOURCES / "CHANGELOG.md").read_text().split("\n## ")[1].split("\n")[0]
    assert "not released" in newest or list(SOURCES.glob(f"tests/samples/release-{newest.split()[0]}/*.tar.xz"))


@pytest.mark.parametrize("sample", SAMPLES)
def test_a_node_starts_with_the_data_directory(world, sample):
    world.run("tar", "-C", world.dir, "-xf", sample)
    cluster = world.cluster(size=1, start=False)
    node = cluster[1]
    (world.dir / "sample/data").rename(node.dir / "data")
    node.configure({"raft": {"secret_file": world.dir / "sample/secret"}})
    cluster.start()

    def listed(command, *fields):
        return [tuple(row[field] for field in fields) for row in node.json(*command.split())]

    assert node.json("log", "verify")["ok"]
    assert {(1, "archived"), (1, "sealed"), (2, "written")} <= set(listed("log list", "era", "state"))
    node.holdfast("archive", "set", f"file://{world.dir}/sample/archive", "--key-file", world.dir / "sample/key")
    found = wait_until(lambda: node.holdfast("log", "find", "--table", "shop.orders", "--since", "2020-01-01",
                                             "--format", "json").out, 10, "the node reads the archive in its new place")
    assert [(row["era"], row["inserted"]) for row in map(json.loads, found.splitlines())] == [(1, 0), (1, 2), (2, 3), (2, 4)]
    assert listed("history", "kind", "step") == [("switch", "done")]
    assert sorted(role for role, in listed("server list", "role") if role != "reader") == ["replica", "replica", "source"]
    assert ("cdc", "shop.*", 7 * 86400) in listed("user list", "user", "tables", "hold_seconds")
    assert {("replica_grace", "5"), ("failover_after", "7")} <= set(listed("setting list", "name", "value"))
    assert ("node", 3) in listed("token list", "kind", "uses")
    with Session(host=node.host, port=node.port, user="cdc", password=PASSWORD) as session:
        assert session.sql("SELECT 1")
    assert "password_unreadable" not in [problem["kind"] for problem in node.status()["problems"]]

    node.holdfast("setting", "set", "failover_after=8")
    node.kill()
    cluster.start()
    assert ("failover_after", "8") in listed("setting list", "name", "value")


@pytest.mark.parametrize("sample", SAMPLES)
def test_the_archive_gives_the_files_of_the_sources(world, sample):
    world.run("tar", "-C", world.dir, "-xf", sample)
    archive = [f"file://{world.dir}/sample/archive", "--key-file", world.dir / "sample/key"]
    world.run(built("holdfast"), "archive", "verify", *archive)
    world.run(built("holdfast"), "archive", "fetch", *archive, "--to", world.dir / "fetched")

    originals = world.dir / "sample/binlog"
    names = [str(path.relative_to(originals)) for path in originals.glob("*/*.[0-9]*")]
    assert len(names) >= 3 and filecmp.cmpfiles(originals, world.dir / "fetched", names, shallow=False)[0] == names
