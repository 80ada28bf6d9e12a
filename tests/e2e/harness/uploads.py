"""A cluster that archives, and the proof that its archive is right.

uploads = Uploads(world, cluster, world.s3()).set()
uploads.program(uploads.uploader()).signal(SIGKILL)
uploads.check()
"""

import collections
import contextlib
import filecmp
import itertools
import json
from pathlib import Path

from .process import Child
from .programs import built
from .timing import wait_for, wait_until


class Uploads:
    def __init__(self, world, cluster, s3=None, options=()):
        """Without `s3` the archive is the directory `dir`. `options` are more words for all commands."""
        self.world, self.cluster, self.s3, self.fetches = world, cluster, s3, itertools.count()
        self.dir = world.dir / "archive"
        self.dir.mkdir(exist_ok=True)
        self.url, self.direct_url = (s3.url, s3.direct_url) if s3 else [f"file://{self.dir}"] * 2
        self.options = [*(s3.options if s3 else []), *options]

    def set(self, interval=1):
        self.cluster.holdfast("setting", "set", f"archive_interval={interval}")
        self.cluster.holdfast("archive", "set", self.url, *self.options)
        return self

    # ---- as the cluster sees it

    def show(self):
        return self.cluster.leader().json("archive", "show")

    def states(self):
        return {member["node_id"]: member["state"] for member in self.show()["members"]}

    def uploader(self):
        return wait_until(
            lambda: next((self.cluster[node] for node, state in self.states().items() if state == "uploading"), None),
            what="a member uploads",
        )

    def position(self):
        archive = self.show()["archive"]
        return archive["next_file"], archive["next_offset"]

    def wait_progress(self, seconds=60):
        before = self.position()
        wait_until(lambda: self.position() != before, seconds, "the archive gets further")

    def wait_caught_up(self, seconds=100):
        wait_for(lambda: self.show()["archive"]["lag_bytes"], 0, seconds, "the archive has everything")

    def program(self, node):
        """Returns the node's `holdfast archive push`, or None."""
        for task in Path(f"/proc/{node.process.pid}/task").glob("*/children"):
            with contextlib.suppress(OSError):  # one of them has just ended
                for pid in task.read_text().split():
                    if b"\0push\0" in Path(f"/proc/{pid}/cmdline").read_bytes():
                        return Child(int(pid))

    def recover_from(self, survivor):
        """All other nodes are lost. The survivor must be down."""
        for node in self.cluster:
            if node.should_run:
                node.kill()
        self.world.run(
            built("holdfast"), "recover", "--data-dir", survivor.dir / "data", "--force-new-cluster", "--yes"
        )
        survivor.start()
        self.cluster.leader()

    # ---- without the cluster

    def offline(self, command, *words, **options):
        return json.loads(
            self.world.run(
                built("holdfast"),
                "--format",
                "json",
                "archive",
                command,
                self.direct_url,
                *self.options,
                *words,
                **{"quiet": True, **options},
            ).out
        )

    def files(self):
        return [f"{file['era']}/{file['file']}" for file in self.offline("list")["files"]]

    def keys(self, part=""):
        return (
            self.s3.keys(part)
            if self.s3
            else sorted(
                str(path.relative_to(self.dir)) for path in self.dir.rglob("*") if path.is_file() and part in str(path)
            )
        )

    def check(self, node=None):
        """The source must be idle, and `node` must have all files that have not expired."""
        node = node or self.cluster.leader()
        local = node.dir / "data/binlog"

        def is_equal():  # MariaDB adds an event a moment after it has begun a file
            self.wait_caught_up()
            fetched = self.world.dir / f"fetched-{next(self.fetches)}"
            self.offline("fetch", "--to", fetched)
            names = sorted(str(path.relative_to(fetched)) for path in fetched.glob("*/*"))
            oldest = self.show()["archive"]["oldest_file"]
            assert names == sorted(
                name for path in local.glob("[0-9]*/*.[0-9]*") if (name := str(path.relative_to(local))) >= oldest
            )
            assert filecmp.cmpfiles(local, fetched, names, shallow=False)[0] == names
            return names

        era, newest = wait_until(is_equal, 10)[-1].split("/")
        self.offline("verify")
        wait_for(
            lambda: [key for key in self.keys("/pieces/") if f"/{era:0>6}/" not in key or newest not in key],
            [],
            20,
            "closed files have no pieces",
        )
        if self.s3:
            written = collections.Counter(
                put.key for put in self.s3.proxy.seen("PUT") if put.status == 200 and "/notes/" not in put.key
            )
            assert written and max(written.values()) == 1, written.most_common(3)
