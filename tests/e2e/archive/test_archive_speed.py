"""What the archive costs the commits, and how fast it takes many small files. Run these on a quiet machine."""

import os
import statistics

import pytest

from harness import BOTH, MARIADB, Uploads, flavours, limit, now

PAIRS = int(os.environ.get("HOLDFAST_PAIRS", 10))
SECONDS = int(os.environ.get("HOLDFAST_SECONDS", 15))  # of each measurement; more than archive_interval
FILES = int(os.environ.get("HOLDFAST_FILES", 10000))
CLIENTS = 16

pytestmark = [pytest.mark.alone, pytest.mark.timeout(3600)]


def without_the_proxy(world, cluster):
    uploads = Uploads(world, cluster, world.s3(), ["--key-file", world.file("key", os.urandom(32).hex())])
    uploads.url = uploads.direct_url
    return uploads


@flavours(soak=BOTH)
def test_commits_are_almost_as_fast_with_an_archive(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    uploads = without_the_proxy(world, cluster)
    source.sql("CREATE TABLE hf_load.rate (id BIGINT AUTO_INCREMENT PRIMARY KEY, v CHAR(128))")
    # The loop runs in the server, so that the clients take no time from it.
    source.sql(f"""CREATE PROCEDURE hf_load.commit_for_a_while() BEGIN
                     DECLARE stop DATETIME(6) DEFAULT SYSDATE(6) + INTERVAL {SECONDS} SECOND;
                     WHILE SYSDATE(6) < stop DO INSERT INTO hf_load.rate (v) VALUES (SHA2(RAND(), 512)); END WHILE;
                   END""")

    def commits_per_second(archives):
        source.sql("TRUNCATE hf_load.rate; FLUSH BINARY LOGS")
        cluster.wait_variable("committed_position", source.binlogs()[-1].name)
        cluster.holdfast("log", "purge", "--to", source.binlogs()[-1].name, "--force", quiet=True)
        if archives:
            uploads.set(interval="DEFAULT").wait_caught_up()
            before = uploads.position()
        for client in [
            world.background(source.sql, "CALL hf_load.commit_for_a_while()", timeout=SECONDS + 60)
            for _ in range(CLIENTS)
        ]:
            client.result()
        if archives:
            assert uploads.position() != before and uploads.show()["archive"]["lag_seconds"] <= 15
            cluster.holdfast("archive", "off", "--yes", quiet=True)
        return int(source.value("SELECT COUNT(*) FROM hf_load.rate")) / SECONDS

    ratios = []
    for pair in range(PAIRS):
        rates = {archives: commits_per_second(archives) for archives in (pair % 2 == 0, pair % 2 == 1)}
        ratios.append(rates[True] / rates[False])
        print(f"commits per second: {rates[True]:.0f} with the archive, {rates[False]:.0f} without: {ratios[-1]:.3f}")
    print(f"median of {PAIRS} pairs: {statistics.median(ratios):.3f}")
    assert statistics.median(ratios) >= 0.9


@flavours(soak=MARIADB)
def test_many_small_files_are_archived_in_minutes(world):
    cluster = world.cluster()
    source = world.protected_source(cluster)
    for _ in range(FILES // 100):
        source.sql("FLUSH BINARY LOGS;" * 100)
    cluster.wait_variable("committed_position", source.binlogs()[-1].name, 600)
    uploads, began = without_the_proxy(world, cluster), now()
    uploads.set().wait_caught_up(3000)
    seconds = now() - began
    print(f"{FILES} files in {seconds:.0f} s")
    assert len(uploads.files()) == FILES + 1 and seconds < limit(10 + FILES * 0.03)
