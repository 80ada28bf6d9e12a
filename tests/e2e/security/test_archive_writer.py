"""Somebody who can add objects to an encrypted archive, but has no key, cannot silently change a restore."""

import contextlib
import os

from harness import BOTH, MARIADB, MYSQL, NEWEST, flavours
from harness.spare import Shop, orders
from harness.uploads import Uploads
from archive.test_archive_offline import Offline
from archive.test_restore_archive import delete_nodes, wait_archived


class Bucket:
    """A shop with an encrypted archive, and an empty spare server."""

    def __init__(self, world):
        self.shop = Shop(world)
        key = world.file("key", os.urandom(32).hex())
        self.uploads = Uploads(world, self.shop.cluster, options=["--key-file", key]).set()
        self.words = ["--from", self.uploads.url, *self.uploads.options]
        self.spare = self.shop.spare()
        self.spare.node = None

    def write_files(self, count):
        """Each file gets one order. The last one stays open."""
        for _ in range(count):
            self.shop.source.sql("FLUSH LOCAL BINARY LOGS")
            self.shop.order()
        wait_archived(self.shop.cluster, self.shop.source)

    @contextlib.contextmanager
    def forged(self, *keys):
        (folder,) = self.uploads.dir.iterdir()
        for key in keys:
            (folder / key).parent.mkdir(parents=True, exist_ok=True)
            (folder / key).touch(exist_ok=False)
        yield
        for key in keys:
            (folder / key).unlink()


def stem(file):
    """Turns ERA/NAME into its form in a key."""
    era, name = file.split("/")
    return f"{era:0>6}/{name.split('.')[1]:0>10}-{name}"


@flavours(full=MARIADB, soak=NEWEST)
def test_forged_marks_of_expiry_hide_no_file(world):
    bucket = Bucket(world)
    bucket.write_files(3)
    delete_nodes(bucket.shop.cluster)
    uploads, files = bucket.uploads, bucket.uploads.files()
    marks = [f"files/{stem(file)}.expired" for file in files]
    with bucket.forged(*marks[-2:]):
        bucket.spare.restore(*bucket.words)
        assert orders(bucket.spare) == 3
    with bucket.forged(*marks):
        assert uploads.files() == files
        assert len(uploads.offline("fetch", "--to", world.dir / "fetched")["files"]) == len(files)
        assert [
            damage["object"].split("/", 1)[1] for damage in uploads.offline("verify", check=False)["damages"]
        ] == marks


@flavours(full=MARIADB, soak=BOTH)
def test_forged_descriptions_and_pieces_do_not_shorten_a_restore(world):
    bucket = Bucket(world)
    bucket.write_files(3)
    delete_nodes(bucket.shop.cluster)
    newest = stem(bucket.uploads.files()[-1])
    description = f"files/{newest}.zst"
    # A file with another base name makes readers order the files by their descriptions.
    for keys in (
        [description, f"pieces/{stem('1/other.000001')}/{5:013}-{9:013}.zst"],
        [description],
        [f"pieces/{newest}/{0:013}-{10**6:013}.zst"],
        [f"segments/{newest}/{0:013}-{10**6:013}.zst"],
    ):
        with bucket.forged(*keys):
            result = bucket.spare.restore(*bucket.words, check=False)
            assert result.status or orders(bucket.spare) == 3
            assert "is damaged" in result.err and not bucket.uploads.offline("verify", check=False)["ok"]
    bucket.spare.restore(*bucket.words)
    assert orders(bucket.spare) == 3


@flavours(full=MYSQL, soak=BOTH)
def test_a_forged_name_does_not_lead_a_restore_into_another_history(world):
    bucket = Bucket(world)
    source, cluster = bucket.shop.source, bucket.shop.cluster
    bucket.write_files(2)
    cluster.holdfast("source", "stop", "--yes")
    source.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; DROP DATABASE shop; RESET BINARY LOGS AND GTIDS")
    cluster.holdfast("source", "reset", "--keep-old", "before", "--force")
    cluster.follow(source, "start=oldest")
    source.sql("CREATE DATABASE later")
    wait_archived(cluster, source)
    delete_nodes(cluster)
    between = stem("1/mysql-bin.000099")
    for key in f"files/{between}.zst", f"pieces/{between}/{5:013}-{9:013}.zst":
        with bucket.forged(key):
            result = bucket.spare.restore(*bucket.words, "--era", 1, check=False)
            assert not bucket.spare.server.sql("SHOW DATABASES LIKE 'later'")
            assert result.status and key in result.err
    bucket.spare.restore(*bucket.words, "--era", 1)
    assert orders(bucket.spare) == 2


def test_an_authentic_mark_of_expiry_hides_only_the_oldest_files(world):
    archive = Offline(world, encrypted=True)
    archive.call("files", 1, 3, 5000)
    for number in 1, 3:  # a directory in place of the segment interrupts the expiry after its mark
        (key,) = archive.keys("/segments/", f"bin.00000{number}", ".zst")
        data = archive.read(key)
        archive.write(key, None)
        (archive.dir / key).mkdir()
        archive.call("expire", number, number, outcome="IO")
        (archive.dir / key).rmdir()
        archive.write(key, data)
    assert len(archive.keys(".expired")) == 2
    assert [file["file"] for file in archive.json("list")["files"]] == ["bin.000002", "bin.000003"]
    assert archive.json("verify")["ok"]
