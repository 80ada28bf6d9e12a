"""`holdfast archive list`, `verify` and `fetch`, without a node. Most archives here are made up (archive_call.c)."""

import json
import os
import shutil
import signal
import time

import pytest

from harness import MARIADB, MYSQL, MYSQL_8_0, flavours, limit, need_program, printed, wait_for, wait_until
from harness.programs import built

MIB = 1 << 20


class Offline:
    """An archive in S3, or with `s3` None in a directory."""

    def __init__(self, world, s3=None, encrypted=False):
        self.world, self.s3, self.dir = world, s3, world.dir / "archive"
        self.dir.mkdir()
        self.url = s3.url if s3 else f"file://{self.dir}"
        self.env = dict(s3.env) if s3 else {}
        self.key = world.file("key", os.urandom(32).hex() + "\n") if encrypted else None

    def call(self, *words, outcome="OK"):
        url = self.s3.direct_url if self.s3 else self.url
        said = self.world.run(
            built("tests/e2e/archive_call"),
            url,
            *words,
            timeout=3000,
            env={**self.env, "KEY_FILE": str(self.key or "")},
        ).out
        assert said.split()[0] == outcome

    def argv(self, command, *words):
        return [
            built("holdfast"),
            "archive",
            command,
            self.url,
            *words,
            *(["--key-file", self.key] if self.key else []),
        ]

    def json(self, *words, status=0):
        __tracebackhide__ = True
        result = self.world.run(
            *self.argv(*words), "--format", "json", env=self.env, check=False, quiet=True, timeout=900
        )
        assert result.status == status, result.text[:4000]
        return json.loads(result.out)

    def damages(self):
        """Returns what verify finds, as (kind, object or else file)."""
        return [
            (damage["kind"], damage["object"] or damage["file"]) for damage in self.json("verify", status=1)["damages"]
        ]

    def keys(self, *parts):
        keys = (
            self.s3.keys()
            if self.s3
            else (str(path.relative_to(self.dir)) for path in self.dir.rglob("*") if path.is_file())
        )
        return sorted(key for key in keys if all(part in key for part in parts))

    def read(self, key):
        return self.s3.read(key) if self.s3 else (self.dir / key).read_bytes()

    def write(self, key, data):
        """`data` None deletes the object."""
        if self.s3:
            self.s3.delete(key) if data is None else self.s3.write(key, data)
        else:
            (self.dir / key).unlink() if data is None else (self.dir / key).write_bytes(data)


def made_bytes(number, size):
    return "".join(f"{number} {line} {line * 2654435761 % 2**32:<100}\n" for line in range(size // 100 + 1)).encode()[
        :size
    ]


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :]


@pytest.mark.parametrize("in_s3, encrypted", [(False, False), pytest.param(True, True, marks=pytest.mark.full)])
def test_verify_finds_each_planted_damage(world, in_s3, encrypted):
    archive = Offline(world, world.s3() if in_s3 else None, encrypted)
    archive.call("files", 1, 1, 5000)
    archive.call("files", 2, 2, 9 * MIB)
    archive.call("files", 3, 4, 5000)
    for piece in ((0, 1000), (1000, 2000), (1500, 3000), (3000, 4000)):
        archive.call("piece", 5, *piece)
    assert archive.json("verify") == {"ok": True, "cluster": "made", "files": 5, "size": 9 * MIB + 19000, "damages": []}
    sound = {key: archive.read(key) for key in archive.keys()}

    def found(changes):
        for key, data in changes.items():
            archive.write(key, data)
        damages = archive.damages()
        for key in changes:
            archive.write(key, sound[key])
        return damages

    for key, data in sound.items():
        for wrong in (flipped(data, 9), flipped(data, len(data) - 70), data[:-1], b""):
            assert found({key: wrong}) == [("corrupt", key)]
    for key in archive.keys("/segments/"):
        assert found({key: None}) == [("missing", key)]

    first, second, third, newest = archive.keys("/files/")
    assert found({first: None}) == [("missing", first)]
    assert found({third: None}) == [("gap", "bin.000004"), ("missing", third)]
    assert found({newest: None}) == [("gap", "bin.000005"), ("missing", newest)]
    assert found(dict.fromkeys(archive.keys("bin.000002"))) == [("gap", "bin.000003")]
    for piece in archive.keys("/pieces/")[:3]:
        assert set(found({piece: None})) == {("missing", "bin.000005")}

    one, other = archive.keys("/segments/", "-0000000005000")[:2]
    assert found({one: sound[other], other: sound[one]}) == [("corrupt", one), ("corrupt", other)]
    segment, _, index = archive.keys("/segments/", "bin.000002")
    assert found({segment: None, index: b"x", third: sound[first]}) == [
        ("missing", segment),
        ("corrupt", index),
        ("corrupt", third),
    ]


def test_list_shows_each_range_and_fetch_never_overwrites(world):
    archive, to = Offline(world), world.dir / "new" / "binlog"
    archive.call("files", 1, 2, 5000)
    archive.call("files", 4, 4, 5000)
    archive.call("piece", 5, 0, 2000)
    archive.call("piece", 5, 1000, 3000)
    listed = archive.json("list")
    assert [(file["file"][-1], file["state"], file["size"]) for file in listed["files"]] == [
        ("1", "closed", 5000),
        ("2", "closed", 5000),
        ("4", "closed", 5000),
        ("5", "open", 3000),
    ]
    assert [(r["first_time"], r["last_time"], r["gtids_before"], r["gtids_after"]) for r in listed["ranges"]] == [
        ("2023-11-14T22:15:00Z", "2023-11-14T22:18:19Z", "", "0-1-20"),
        ("2023-11-14T22:20:00Z", "2023-11-14T22:23:19Z", "0-1-30", "0-1-50"),
    ]
    text = world.run(*archive.argv("list")).out
    assert text.count("recoverable:") == 2 and "0-1-21 to 0-1-30" in text

    assert len(archive.json("fetch", "1/bin.000002", "bin.000005", "--to", to)["files"]) == 2
    assert (to / "1/bin.000005").read_bytes() == made_bytes(5, 3000)
    (to / "1/bin.000001").write_bytes(flipped(made_bytes(1, 5000), 7))
    fetched = archive.json("fetch", "--to", to, status=1)
    assert [(file["file"][-1], file["was_there"]) for file in fetched["files"]] == [
        ("2", True),
        ("4", False),
        ("5", True),
    ]
    assert [damage["kind"] for damage in fetched["damages"]] == ["refused", "gap"]
    assert (to / "1/bin.000001").read_bytes() == flipped(made_bytes(1, 5000), 7)
    archive.json("fetch", "bin.000003", "--to", to, status=1)

    shutil.copytree(archive.dir / "made", archive.dir / "second")
    assert "made" in archive.json("list", status=2)["error"]["message"]
    archive.json("list", "--of-cluster", "made")


def test_a_wrong_key_is_not_called_damage(world):
    archive = Offline(world)
    archive.call("files", 1, 1, 5000)
    [segment] = archive.keys("/segments/", ".zst")
    plain, key = archive.read(segment), world.file("key", os.urandom(32).hex())
    archive.key = key
    assert archive.json("verify", status=1)["error"]["name"] == "archive_error"

    shutil.rmtree(archive.dir / "made")
    archive.call("files", 1, 1, 5000)
    for archive.key, words in ((None, "--key-file"), (world.file("other", os.urandom(32).hex()), "wrong key")):
        failure = archive.json("verify", status=1)
        assert words in failure["error"]["message"] and "damages" not in failure
    archive.key = key
    archive.write(segment, plain)
    assert archive.damages() == [("refused", segment)]


@pytest.mark.full
def test_verify_does_not_cry_wolf_while_a_cluster_uploads_and_expires(world):
    """The cluster moves on at each request of verify in turn."""
    s3 = world.s3()
    archive = Offline(world, s3)
    archive.call("files", 1, 3, 5000)

    def open_file(number):
        archive.call("piece", number, 0, 1000)
        archive.call("piece", number, 1000, 2000)

    def move_on(_):
        archive.call("close", newest, 5000)
        open_file(newest + 1)
        archive.call("expire", newest - 3, newest - 3)

    open_file(4)
    for newest in range(4, 100):
        rule = s3.proxy.call(move_on, after=newest - 4)
        archive.json("verify")
        if not rule.hits:
            break
        s3.proxy.mend()
    assert newest > 15

    # The oldest file expires between the reading of its description and of its segment.
    s3.proxy.mend()
    rule = s3.proxy.call(move_on, "GET", f"bin.{newest - 3:06}/0")
    assert archive.json("verify")["files"] == 4 and rule.hits


@pytest.mark.full
def test_the_leftovers_of_an_interrupted_upload_or_expiry_are_not_damage(world):
    s3 = world.s3()
    archive = Offline(world, s3)
    archive.call("files", 1, 2, 9 * MIB)

    def interrupted(method, after, *words):
        s3.proxy.fail(method, after=after, status=403)
        said = world.run(built("tests/e2e/archive_call"), s3.url, *words, env=s3.env).out
        s3.proxy.mend()
        return said.startswith("DENIED")

    for _ in range(3):  # each time one more object is written
        assert interrupted("PUT", 1, "files", 3, 3, 9 * MIB)
        assert archive.json("verify")["files"] == 2
    for after in range(5):
        assert interrupted("DELETE", after, "expire", 1, 1)
        assert archive.json("verify")["files"] == 1
    archive.call("expire", 1, 1)
    archive.call("expire", 3, 3)
    assert archive.keys() == archive.keys("bin.000002")


@pytest.mark.full
@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL])
def test_an_interrupted_fetch_leaves_nothing_half_written(world, how):
    s3 = world.s3()
    archive, to = Offline(world, s3), world.dir / "fetched"
    archive.call("files", 1, 1, 9 * MIB)
    rule = s3.proxy.stall("GET", "/0000008388608-")
    process = world.start(*archive.argv("fetch", "--to", to), log="fetch.log", env=s3.env)
    wait_until(lambda: rule.hits)
    process.signal(how)
    assert process.wait(limit(3)) != 0
    assert not list((to / "1").iterdir())
    s3.proxy.mend()
    s3.proxy.wrong_bytes(times=3)
    archive.json("fetch", "--to", to)
    assert (to / "1/bin.000001").read_bytes() == made_bytes(1, 9 * MIB)


@pytest.mark.full
def test_fetch_goes_on_when_the_open_file_is_closed_meanwhile(world):
    s3 = world.s3()
    archive = Offline(world, s3)
    for start in range(0, 3000, 1000):
        archive.call("piece", 1, start, start + 1000)
    s3.proxy.call(lambda _: archive.call("close", 1, 5000), "GET", "/0000000001000-")
    archive.json("fetch", "--to", world.dir)
    assert (world.dir / "1/bin.000001").read_bytes() == made_bytes(1, 3000)


@pytest.mark.full
@pytest.mark.timeout(3600)
def test_many_files_are_listed_in_parallel(world):
    """HOLDFAST_FILES=10000 for the full size. The default is more than one page of a listing."""
    s3, count = world.s3(), int(os.environ.get("HOLDFAST_FILES", 1010))
    archive = Offline(world)
    archive.call("files", 1, count, 200)
    for key in archive.keys("/files/"):
        s3.write(key, archive.read(key))
    archive.url, archive.env = s3.url, s3.env
    s3.proxy.call(lambda _: time.sleep(0.05), times=2 * count)  # the round trip to a far service
    began = time.monotonic()
    listed = archive.json("list")
    world.note(f"{count} files were listed in {time.monotonic() - began:.1f} s")
    assert time.monotonic() - began < limit(count * 0.05 / 5)
    assert len(listed["files"]) == count and len(listed["ranges"]) == 1
    assert len(s3.proxy.requests) < count * 1.01 + 10


@flavours(full=MARIADB, soak=[MYSQL, MYSQL_8_0])
def test_a_real_archive_is_enough_without_the_cluster(world, topology):
    need_program("zstd")
    cluster, s3, first = topology.cluster, world.s3(), topology.source
    archive = Offline(world, s3)
    topology.set("archive_interval=1")
    cluster.holdfast("archive", "set", s3.url, *s3.options)

    def grow(server, mib):
        server.sql("CREATE TABLE IF NOT EXISTS hf_load.blobs (b LONGBLOB)")
        for _ in range(mib):
            server.sql(f"INSERT INTO hf_load.blobs VALUES (REPEAT(UUID(), {MIB // 36}))")

    def wait_archived():
        cluster.holdfast("gtid", "wait", topology.source.gtids())
        wait_for(lambda: cluster.leader().json("archive", "show")["archive"]["lag_bytes"], 0)

    wait_archived()
    load = world.load(first, clients=2)
    while len(first.binlogs()) < 2:
        first.sql("FLUSH BINARY LOGS")
    for _ in range(10):  # pieces are merged, and replaced by segments and files
        grow(first, 1)
        archive.json("verify")
        world.ledger.wait_commits(30)
    load.stop()
    first.sql("FLUSH BINARY LOGS")
    grow(first, 9)
    world.ledger.check(first)
    wait_archived()
    assert [file.name for file in first.binlogs()][-1] == "mysql-bin.000003"

    # The recipe of the page, as it is printed.
    for key in s3.keys():
        (archive.dir / key).parent.mkdir(parents=True, exist_ok=True)
        (archive.dir / key).write_bytes(s3.read(key))
    [folder] = archive.dir.iterdir()
    recipe = "\n".join(line for _, line in printed("archive-format.md", "## Extract files with standard tools"))
    output = world.run(
        "bash",
        "-e",
        "-o",
        "pipefail",
        "-c",
        f"cd {folder}\n{recipe}",
        quiet=True,
        env={"PATH": f"{first.bin}:{os.environ['PATH']}"},
    ).out
    assert "previous: 1/mysql-bin.000001" in output and "blobs" in output
    for file in cluster.leader().binlogs()[1:]:
        assert (folder / file.name).read_bytes() == file.read_bytes()

    topology.switch(topology.heir)
    grow(topology.source, 1)
    wait_archived()
    files = cluster.leader().dir / "data/binlog"
    for node in cluster.nodes:
        node.kill()
    [whole] = archive.json("list")["ranges"]
    assert whole["last_era"] > whole["first_era"]
    world.run(*archive.argv("list"), env=s3.env)
    fetched = archive.json("fetch", "--to", world.dir / "fetched")["files"]
    assert len(fetched) == len(list(files.glob("*/mysql-bin.0*"))) == archive.json("verify")["files"]
    for file in fetched:
        name = f"{file['era']}/{file['file']}"
        assert (world.dir / "fetched" / name).read_bytes() == (files / name).read_bytes()

    segment, other, index = archive.keys("/segments/000001/", "bin.000002")
    s3.write(segment, flipped(s3.read(segment), 100))
    s3.write(other, s3.read(other)[:-100])
    s3.delete(index)
    for key in archive.keys("/000001/", "bin.000003"):
        s3.delete(key)
    assert archive.damages() == [
        ("corrupt", segment),
        ("corrupt", other),
        ("missing", index),
        ("gap", fetched[3]["file"]),
    ]
    world.run(*archive.argv("verify"), env=s3.env, check=False)
