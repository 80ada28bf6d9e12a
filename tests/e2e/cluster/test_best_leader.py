"""The lead moves by itself when the leader's disk is sick, when it is far away, or when it loses the source.

One client commits. HOLDFAST_ROUNDS=5 gives ten runs of each measurement.
"""

import statistics
import sys
import time

import pytest

from harness import (
    BOTH,
    MARIADB,
    MYSQL,
    BusySource,
    check_times,
    flavours,
    holds_for,
    limit,
    now,
    rounds,
    wait_for,
    wait_until,
)


def term(cluster):
    return int(cluster.variable("term"))


def problems(cluster):
    return {(problem["kind"], problem["subject"]) for problem in cluster.json("status")["problems"]}


def wait_settled(busy):
    """Until all three could lead, and a leader that was handed the lead may give it away again."""
    wait_until(lambda: all(member["commit_ms"] for member in busy.cluster.leader().json("member", "list")))
    wait_until(lambda: not {kind for kind, _ in problems(busy.cluster)} & {"disk_hangs", "disk_slow"})
    time.sleep(5)


def slow_until(busy, since, slow):
    """Seconds after `since` at which the last commit ended that took longer than `slow`."""
    return max(commit.ended for commit in busy.ledger.commits(since) if commit.ended - commit.began > slow) - since


# ---- disks


@pytest.mark.alone
@flavours(full=MARIADB, soak=BOTH)
def test_commits_go_on_when_the_leaders_disk_hangs(world):
    busy = BusySource(world, clients=1, sick_disks=True)
    pauses = []
    for _ in rounds(2):
        sick = busy.cluster.leader()
        pauses.append(busy.pause_after(busy.disks[sick].hang))
        wait_until(lambda: ("disk_hangs", f"node {sick.id}") in problems(busy.cluster))
        wait_for(lambda: sick.holdfast("status", "--check", check=False).status, 1)  # the sick node still answers
        assert busy.cluster.leader().status()["survives"]["nodes"] == 0
        busy.disks[sick].heal()
        wait_settled(busy)
    check_times("the leader's disk hangs", pauses, 1.5)
    busy.check_nothing_lost()


@pytest.mark.alone
@flavours(full=MYSQL, soak=BOTH)
def test_commits_are_fast_again_soon_after_the_leaders_disk_gets_slow(world):
    busy = BusySource(world, clients=1, sick_disks=True)
    times = []
    for _ in rounds(2):
        wait_settled(busy)
        sick, began = busy.cluster.leader(), now()
        busy.disks[sick].slow(0.2)
        wait_until(lambda: busy.cluster.leader() is not sick)
        busy.ledger.wait_commits(150)
        times.append(slow_until(busy, began, 0.19))
        assert ("disk_slow", f"node {sick.id}") in problems(busy.cluster)
        busy.disks[sick].heal()
        sick.stop()  # it would keep the lead for longer next time
        sick.start()
    check_times("the leader's disk takes 200 ms", times, 5)
    busy.check_nothing_lost()


@flavours(full=MARIADB)
def test_the_lead_stays_if_another_leader_would_not_help(world):
    busy = BusySource(world, clients=1, sick_disks=True)
    cluster = busy.cluster
    leader, (second, third), first_term = cluster.leader(), cluster.followers(), term(cluster)
    for sick in ([leader, second, third], [leader, second]):
        for node in sick[::-1]:
            busy.disks[node].hang()
        wait_until(lambda: "commits_stalled" in {kind for kind, _ in problems(cluster)})
        assert cluster.holdfast("status", "--check", check=False).status == 2
        for node in sick:
            busy.disks[node].heal()
        busy.ledger.wait_commits(200)
        assert term(cluster) == first_term
    busy.check_nothing_lost()


# ---- the source


@pytest.mark.alone
@flavours(full=MYSQL, soak=BOTH)
def test_a_leader_that_is_cut_from_the_source_hands_over(world):
    network = world.network()
    busy = BusySource(world, network, clients=1)
    pauses = []
    for _ in rounds(2):
        wait_settled(busy)
        pauses.append(busy.pause_after(lambda: network.cut(busy.cluster.leader(), busy.source)))
        network.heal()
    check_times("the leader is cut from the source", pauses, 2.5)
    busy.check_nothing_lost()


# ---- distance


@pytest.mark.timeout(900)
@pytest.mark.alone
@pytest.mark.parametrize(
    "distance, far_id",
    [
        (0.080, 1),
        *(
            pytest.param(*case, marks=pytest.mark.soak)
            for case in [(0.030, 1), (0.150, 1), (0.030, 3), (0.080, 3), (0.150, 3)]
        ),
    ],
)
@flavours(full=MYSQL, soak=BOTH)
def test_a_far_node_does_not_take_the_lead(world, distance, far_id):
    busy = BusySource(world, world.network(), [distance * (number == far_id) for number in (1, 2, 3)], clients=1)
    cluster, far = busy.cluster, busy.cluster[far_id]
    pauses = []
    for _ in rounds(2):
        wait_until(lambda: cluster.leader() is not far)
        wait_settled(busy)
        killed = cluster.leader()
        pauses.append(busy.pause_after(killed.kill))
        assert cluster.leader() is not far
        killed.start()
    check_times(
        f"the near leader is killed, node {far_id} is {distance} s away",
        pauses,
        1.5 + 10 * distance,
        1.5 + 10 * distance,
    )

    wait_settled(busy)
    answer = cluster.leader().holdfast("member", "lead", far_id)
    began = now()
    assert f"Node {far_id} leads" in answer.out and "leadership will move to" in answer.err
    wait_until(lambda: cluster.leader() is not far)
    check_times("a near node leads again", [now() - began], 10)
    busy.check_nothing_lost()


@pytest.mark.alone
@flavours(full=MARIADB)
def test_a_node_that_has_just_become_distant_does_not_take_the_lead(world):
    network = world.network()
    busy = BusySource(world, network, [0.080, 0, 0], clients=1)
    cluster, far = busy.cluster, busy.cluster[1]
    pauses = []
    busy.load.stop()  # with equal logs, either voter can win
    for _ in rounds(2):
        network.toggle_distance(far.place)
        wait_settled(busy)
        if cluster.leader() is not cluster[2]:
            cluster.leader().holdfast("member", "lead", 2)
        wait_settled(busy)
        network.toggle_distance(far.place)
        time.sleep(0.7)  # enough for one measurement
        cluster[2].kill()
        began = now()
        busy.source.sql(f"CREATE DATABASE after_{len(pauses)}")
        pauses.append(now() - began)
        cluster[2].start()
    check_times("the leader is killed just after node 1 became distant", pauses, 1.3, 1.3)


@flavours(full=MARIADB)
def test_a_far_member_gets_each_byte_once_and_leads_only_on_request(world):
    network = world.network()
    busy = BusySource(world, network, (0, 0.080, 0), clients=1)
    cluster, far = busy.cluster, busy.cluster[2]
    wait_until(lambda: cluster.leader() is not far)
    busy.source.sql("CREATE TABLE hf_load.blobs (id INT PRIMARY KEY, bytes BLOB)")

    def bytes_for(first, value):
        far.wait_files_equal(busy.source)
        before = network.received(far.place)
        busy.source.sql(f"USE hf_load; INSERT INTO blobs SELECT seq, {value} FROM seq_{first}_to_{first + 9999}")
        far.wait_files_equal(busy.source)
        return network.received(far.place) - before

    busy.load.stop()
    random, text = bytes_for(1, "RANDOM_BYTES(1000)"), bytes_for(10001, "REPEAT('holdfast, ', 100)")
    print(f"for 10 MB the far member got {random} bytes if they are random, and {text} if they are text")
    assert 10e6 < random <= 11e6 and text < 1e6

    cluster.holdfast("setting", "set", "fastest_leader=off")
    assert not cluster.holdfast("member", "lead", far.id).err
    holds_for(lambda: cluster.leader() is far, 8)
    cluster.holdfast("setting", "set", "fastest_leader=on")
    wait_until(lambda: cluster.leader() is not far, limit(10))


@flavours(full=MARIADB)
def test_a_source_with_a_thread_pool_pins_the_leader(world):
    network = world.network()
    cluster = world.cluster(places=[network.place(far) for far in (0, 0.080, 0)])
    world.protected_source(cluster, place=network.place(), options=["--thread-handling=pool-of-threads"])
    if cluster.leader() is not cluster[2]:
        cluster.holdfast("member", "lead", "2")
    holds_for(lambda: cluster.leader() is cluster[2], 12)


@flavours(full=MARIADB)
def test_a_large_transaction_gets_through_a_narrow_line(world):
    """One entry takes two seconds on that line, and heartbeats wait behind it."""
    network = world.network()
    busy = BusySource(world, network, clients=1)
    first_term = term(busy.cluster)
    for node in busy.cluster.followers():
        network.narrow(node.place, 4)
    busy.source.sql(
        "USE hf_load; CREATE TABLE blobs (id INT PRIMARY KEY, bytes BLOB); "
        "INSERT INTO blobs SELECT seq, RANDOM_BYTES(1000) FROM seq_1_to_5000",
        timeout=60,
    )
    busy.ledger.wait_commits()
    assert term(busy.cluster) == first_term


@pytest.mark.timeout(600)
@flavours(full=MARIADB)
def test_the_lead_follows_the_source_to_another_site(world):
    """Three sites, 30 ms apart. The source is replaced by a replica at another site."""
    network = world.network()
    sites = [network.place(0.015) for _ in range(3)]
    cluster = world.cluster(places=sites)
    source = world.server("source", place=sites[0], gate=cluster)
    source.add_admin("ops")
    world.ledger.prepare(source)
    cluster[1].holdfast("source", "protect", source.address, "--db-user", "ops", "--yes")
    cluster.add_user("repl")
    replica = world.replica(cluster[3], place=sites[2], gate=cluster)
    replica.catch_up(source)
    cluster[1].holdfast("source", "manage", "--manual", replica.address, "--db-user", "ops", "--yes")

    with world.load(source, replica, clients=1):
        wait_until(lambda: cluster.leader() is cluster[1], limit(20))
        cluster[1].holdfast("switchover", replica.address, "--db-user", "ops", "--yes")
        wait_until(lambda: cluster.leader() is cluster[3], limit(20))
        world.ledger.wait_commits()
    world.ledger.check(replica)


@pytest.mark.alone
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "voters, distance, keeps_commits, goes_on",
    [
        ("aaa", 0, False, False),
        ("aab", 0.030, False, False),
        ("aab", 0.080, False, False),
        ("aabb", 0.030, True, False),
        ("abc", 0.002, True, True),
        ("abc", 0.030, True, True),
        ("aabbc", 0.030, True, True),
    ],
)
@flavours(soak=MYSQL)
def test_the_layouts_of_the_documents(world, voters, distance, keeps_commits, goes_on):
    """Prints the figures of docs/sites.md. Each letter is a voter at that site; the source is at the site a."""
    network = world.network()
    sites = {site: network.place(distance / 2) for site in sorted(set(voters))}
    cluster = world.cluster(len(voters), places=[sites[site] for site in voters], start=False)
    for node, site in zip(cluster, voters):
        node.configure({"node": {"site": site}})
    cluster.start()
    source = world.protected_source(cluster, place=sites["a"])
    world.load(source, clients=1)

    def median_commit():
        began = now()
        world.ledger.wait_commits(200)
        return statistics.median(commit.ended - commit.began for commit in world.ledger.commits(began))

    wait_until(lambda: all(member["commit_ms"] for member in cluster.json("member", "list")))
    wait_for(lambda: cluster.variable("faster_leader_id"), "0")
    time.sleep(3)
    survives = cluster.leader().status()["survives"]
    assert (survives["site_loss_keeps_commits"], survives["site_loss_goes_on"]) == (keeps_commits, goes_on)
    healthy, began = median_commit(), now()
    cluster.leader().kill()
    world.ledger.wait_commits()
    print(
        f"{voters} at {distance * 1000:.0f} ms: a commit takes {healthy * 1000:.1f} ms; the leader's death stops "
        f"commits for {world.ledger.longest_pause(began):.2f} s; then one takes {median_commit() * 1000:.1f} ms"
    )
    assert healthy < limit(0.015) + (distance if keeps_commits else 0)
    world.ledger.check(source)


# ---- no flapping


@flavours(full=MARIADB)
def test_the_lead_stays_when_the_source_is_stopped(world):
    cluster = world.cluster()
    source = world.server("source")
    source.add_user("follower")
    cluster.follow(source)
    first_term = term(cluster)
    for _ in range(3):
        time.sleep(2.3)  # the followers report that they have heard the source for a second
        cluster.holdfast("source", "stop")
        time.sleep(0.5)
        cluster.holdfast("source", "start")
    assert term(cluster) == first_term


@pytest.mark.alone
@pytest.mark.timeout(900)
@flavours(soak=MYSQL)
def test_equal_nodes_on_an_overloaded_machine_keep_their_leader(world):
    busy = BusySource(world, clients=8)
    first_term = term(busy.cluster)
    for number in range(8):
        world.start(sys.executable, "-c", "while True: pass", log=f"hog{number}.log")
    time.sleep(600)
    print(f"{term(busy.cluster) - first_term} elections in ten minutes")
    assert term(busy.cluster) - first_term <= 2
