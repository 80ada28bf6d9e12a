"""The arm64 build of a release, under qemu-user."""

import os

import pytest

from harness import BOTH, MARIADB, flavours, wait_for, wait_until
from harness.release import arm64_namespace, released, unpack
from harness.workload import write_workload


@pytest.mark.full
@pytest.mark.timeout(14400)
@pytest.mark.parametrize("sweeps", ["no", "only"])
def test_the_unit_tests_pass(world, sweeps):
    done = world.run(
        *arm64_namespace(world),
        "make",
        "-s",
        "-C",
        released("work/arm64/build"),
        f"-j{os.cpu_count()}",
        "check",
        "T=test_",
        f"SWEEPS={sweeps}",
        env={"TEST_SECONDS": "7200"},
        timeout=None,
        quiet=True,
    )
    print(done.out.splitlines()[-1])


@flavours(full=MARIADB, soak=BOTH)
@pytest.mark.timeout(900)
def test_nodes_of_both_architectures_have_identical_files_and_read_each_others(world):
    x86, arm = (unpack(world, f"*-linux-{cpu}.tar.gz") / "usr/sbin/holdfastd" for cpu in ("x86_64", "aarch64"))
    cluster, namespace = world.cluster(start=False), arm64_namespace(world)
    for node, program in zip(cluster, (arm, x86, x86)):
        node.program, node.wrapper = program, namespace
    cluster.start()
    assert "qemu-aarch64" in os.readlink(f"/proc/{cluster[1].process.pid}/exe")
    source = world.protected_source(cluster)
    write_workload(source)
    with world.load(source):
        for node, other_program in ((cluster[1], x86), (cluster[2], arm)):
            wait_until(lambda: cluster.leader() is node or node.holdfast("member", "lead"))
            world.ledger.wait_commits()
            source.sql("FLUSH BINARY LOGS")
            world.ledger.wait_commits()
            node.kill()
            node.program = other_program
            node.start()
            world.ledger.wait_commits()

    for node in cluster:
        node.wait_files_equal(source)
    replica = world.replica(cluster[2])
    wait_for(lambda: world.ledger.lost(replica), [])
    assert "damage" not in cluster.log_text()  # a repair would hide a checksum that differs between the two
