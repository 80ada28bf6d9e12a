"""This version reads the archive of every release, and the data directory of the previous one.

The samples are in tests/samples/release-VERSION, and never change. new_release_sample.py makes those of a new
release, and tells their story.
"""

import filecmp
import json

import pytest

from cluster.test_upgrade import Previous
from harness import PASSWORD, SOURCES, wait_until
from harness.programs import built
from harness.sql import Session

SAMPLES = [
    pytest.param(path, id=f"{path.parent.name}-{path.name.removesuffix('.tar.xz')}")
    for path in sorted(SOURCES.glob("tests/samples/release-*/*.tar.xz"))
]
TOO_OLD = [sample for sample in SAMPLES if sample.id.startswith(("release-0.2.", "release-0.3.", "release-0.4."))]

pytestmark = pytest.mark.quick


def test_the_present_version_has_samples_if_it_is_released():
    newest = (SOURCES / "CHANGELOG.md").read_text().split("\n## ")[1].split("\n")[0]
    assert "not released" in newest or list(SOURCES.glob(f"tests/samples/release-{newest.split()[0]}/*.tar.xz"))


def node_with(world, sample):
    world.run("tar", "-C", world.dir, "-xf", sample)
    cluster = world.cluster(size=1, start=False)
    node = cluster[1]
    (world.dir / "sample/data").rename(node.dir / "data")
    node.configure({"raft": {"secret_file": world.dir / "sample/secret"}})
    return cluster, node


@pytest.mark.parametrize("sample", TOO_OLD)
def test_an_older_data_directory_is_refused_and_left_unchanged(world, sample):
    _, node = node_with(world, sample)

    def content():  # a sample has no keys, so the node generates them
        return {
            path: path.read_bytes() for path in node.dir.glob("data/**/*") if path.is_file() and path.suffix != ".pem"
        }

    before = content()
    node.start(wait=False)
    assert node.wait_exit() == 2
    assert "upgrade to 0.5 first" in node.log_text()
    assert content() == before


@pytest.mark.parametrize("sample", [sample for sample in SAMPLES if sample not in TOO_OLD])
def test_a_node_starts_with_the_data_directory(world, sample):
    check_directory(world, *node_with(world, sample))


@pytest.mark.full
@pytest.mark.parametrize("sample", [sample for sample in SAMPLES if sample.id.startswith("release-0.4.")])
def test_a_refused_data_directory_works_after_the_previous_release_has_run(world, sample):
    cluster, node = node_with(world, sample)
    node.start(wait=False)
    assert node.wait_exit() == 2
    with Previous(world).programs():
        cluster.start()
        cluster.wait_variable("feature_level", "^4$")
    node.kill()
    check_directory(world, cluster, node)


def check_directory(world, cluster, node):
    cluster.start()

    def listed(command, *fields):
        return [tuple(row[field] for field in fields) for row in node.json(*command.split())]

    assert node.json("log", "verify")["ok"]
    assert {(1, "archived"), (1, "sealed"), (2, "written")} <= set(listed("log list", "era", "state"))
    node.holdfast("archive", "set", f"file://{world.dir}/sample/archive", "--key-file", world.dir / "sample/key")
    found = wait_until(
        lambda: node.holdfast("log", "find", "--table", "shop.orders", "--since", "2020-01-01", "--format", "json").out,
        10,
        "the node reads the archive in its new place",
    )
    assert [(row["era"], row["inserted"]) for row in map(json.loads, found.splitlines())] == [
        (1, 0),
        (1, 2),
        (2, 3),
        (2, 4),
    ]
    assert listed("history", "kind", "step") == [("promote", "done")]

    def check_servers():
        servers = {row["State"]: row for row in node.rows("SHOW SERVERS")}
        assert sorted(servers) == ["deposed", "replica", "source"]
        assert [servers["deposed"][name] for name in ("Replaced_by", "Gate")] == [1, "yes"]
        assert [
            servers["replica"][name] for name in ("Unfinished_work", "Channel_standard", "Channel_delay", "Priority")
        ] == [0, "yes", 3600, 7]
        assert (servers["replica"]["Server_id"], "replication") in [
            row[:2] for row in node.sql("SHOW SERVER CONDITIONS")
        ]
        assert (servers["replica"]["Server_id"], "replication", "delayed") in [
            row[:3] for row in node.sql("SHOW SERVER FINDINGS")
        ]

    check_servers()
    assert [name for name, state in listed("backup list", "id", "state") if state == "external"] == ["sunday"]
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
    check_servers()


@pytest.mark.parametrize("sample", SAMPLES)
def test_the_archive_gives_the_files_of_the_sources(world, sample):
    world.run("tar", "-C", world.dir, "-xf", sample)
    archive = [f"file://{world.dir}/sample/archive", "--key-file", world.dir / "sample/key"]
    world.run(built("holdfast"), "archive", "verify", *archive)
    world.run(built("holdfast"), "archive", "fetch", *archive, "--to", world.dir / "fetched")

    originals = world.dir / "sample/binlog"
    names = [str(path.relative_to(originals)) for path in originals.glob("*/*.[0-9]*")]
    assert len(names) >= 3 and filecmp.cmpfiles(originals, world.dir / "fetched", names, shallow=False)[0] == names
