"""The scrubber reads a large node's files within its interval, and is not set back by a restart."""

from harness import MYSQL, flavours, now, wait_for, wait_until
from scale.test_archive import archiving

FILES, FILE_SIZE = 24, 8 << 20


@flavours(full=MYSQL)
def test_the_scrubber_follows_the_size_and_goes_on_after_a_restart(world):
    cluster = archiving(world, files=FILES, file_size=FILE_SIZE)[0].cluster
    node, seen = cluster[1], []
    bookmark = node.dir / "data/scrub"

    def place():
        """The number of the file that is being checked."""
        number = int(bookmark.read_text().split("\0")[0][-6:] or 0) if bookmark.exists() else 0
        seen.append(number)
        return number

    cluster.holdfast("setting", "set", "scrub_interval=8")  # 192 MiB in four seconds
    wait_until(lambda: place() >= 2)
    first, began = seen[-1], now()
    wait_until(lambda: place() >= first + 10)
    rate = (seen[-1] - first) * FILE_SIZE / (now() - began) / 2**20
    print(f"{rate:.0f} MiB/s")
    assert 20 < rate < 70

    node.kill()
    stopped_at = place()
    assert 12 <= stopped_at <= FILES
    node.start()
    wait_until(lambda: place() != stopped_at)
    assert seen[-1] > stopped_at
    wait_for(lambda: place() < stopped_at, True)  # the older files get their turn too
