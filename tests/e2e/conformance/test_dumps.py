"""A source and a node get the same random requests for dumps of random histories, and have to answer alike.

A failure prints its history and its seed. HOLDFAST_SEED=7 or HOLDFAST_SEED=100-199 repeats it.
"""

import collections
import itertools
import os
import random
import time

import pytest

from harness import ALL, BOTH, MYSQL_9_7, PASSWORD, flavours, now

from .dump import CHECKPOINT, FORMAT_DESCRIPTION, GTID_LIST, HEARTBEATS, MARIADB_GTID, ROTATE
from .history import History
from .mirror import Mirror
from .requests import Requests, parse_position

REQUESTS = 100  # for each history
# The leader looks each second for what the source has changed outside its binlog, unless it has other work there.
SETTLING_TIME = 6
UNTIL_REACHED = 1
INDEX_STEP = 64 << 10  # a node jumps only in files that are larger

pytestmark = pytest.mark.timeout(3600)


def without_repeated_heartbeats(request, events):
    """How many heartbeats come in a row depends on the time. While a dump blocks, one may come anywhere."""
    return [
        event
        for event, following in itertools.pairwise([*events, None])
        if event.type not in HEARTBEATS or not following or not (request.blocks or following.type in HEARTBEATS)
    ]


def from_first_transaction(answer):
    """What a replica gets if the sender may jump to a place from its index: the events from its first transaction on,
    and whether its UNTIL was reached. GTID lists and checkpoints only move its position.
    """
    events = itertools.dropwhile(lambda event: event.type != MARIADB_GTID, answer.events)
    has_ended = any(e.is_made_up and e.type == GTID_LIST and e.body[0] == UNTIL_REACHED for e in answer.events)
    return [e for e in events if e.type != CHECKPOINT and not (e.is_made_up and e.type == GTID_LIST)], has_ended


def known_difference(requests, request, theirs, ours):
    """Returns the row of the table of differences that explains two different answers, or None."""
    files, is_by_place = list(requests.sizes), "slave_connect_state" not in str(request.statements)
    file = request.file or files[0]
    if is_by_place and request.blocks and theirs.end == 1236 and ours.end in ("waits", 1236):
        is_later = file.startswith("mysql-bin.") and (file, request.position) > (files[-1], requests.sizes[files[-1]])
        if is_later and all(event.type in (ROTATE, FORMAT_DESCRIPTION, *HEARTBEATS) for event in ours.events):
            return "waits"
    if is_by_place and request.position not in requests.boundaries.get(file, [request.position]):
        if ours.end == 1236 and len(ours.events) == 2 and theirs.events[:2] == ours.events:
            return "checks"
    if not is_by_place and requests.forgotten and (ours.events, ours.end) == ([], 1236):
        if any(request.state.get(domain) != end for domain, end in requests.forgotten.items()):
            return "outlives"
    if not is_by_place and theirs.end == ours.end and from_first_transaction(theirs) == from_first_transaction(ours):
        has_index = requests.source.sql("SHOW VARIABLES LIKE 'binlog_gtid_index'") == [("binlog_gtid_index", "ON")]
        # MariaDB overlooks the COMMIT of a transaction that is both the replica's position and its end.
        before_end = ours.events[:-1]
        ends_late = from_first_transaction(ours)[1] and theirs.events[: len(before_end)] == before_end
        if has_index or max(requests.sizes.values()) > INDEX_STEP or ends_late:
            return "index"
    return None


def compare(source, node, requests, request):
    """Returns "equal" or the known difference, and otherwise a description of the two answers."""
    theirs, ours = request.send_to(source), request.send_to(node)
    for answer in theirs, ours:
        answer.events = without_repeated_heartbeats(request, answer.events)
    if (theirs.events, theirs.end) == (ours.events, ours.end):
        return "refused" if isinstance(theirs.end, int) else "served", None
    if known := known_difference(requests, request, theirs, ours):
        return known, None
    same = len(list(itertools.takewhile(lambda pair: pair[0] == pair[1], zip(theirs.events, ours.events))))
    lines = [str(request), f"both: {same} events, the last of which are {theirs.events[:same][-2:]}"]
    for name, answer in ("source", theirs), ("node", ours):
        lines += [f"{name}: {len(answer.events)} events, then {answer.end} {answer.message:.200}"]
        lines += [f"    {event}" for event in answer.events[same : same + 3]]
    return "different", "\n".join(lines)


def seeds_of(default):
    first, _, last = os.environ.get("HOLDFAST_SEED", "").partition("-")
    return range(int(first), int(last or first) + 1) if first else default


def play(world, seeds):
    source = world.server("source")
    source.locally(
        f"CREATE USER repl IDENTIFIED BY '{PASSWORD}'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO repl"
    )
    if not source.is_mariadb:  # MariaDB marks the events for a semi-sync replica even while the feature is off
        source.enable_semi_sync(timeout_ms=0)
    mirror = Mirror(world, source.port, size=3, login=f"SOURCE_USER='repl', SOURCE_PASSWORD='{PASSWORD}'")
    mirror.cluster.add_user("repl")
    counts, failures = collections.Counter(), []
    for seed in seeds_of(seeds):
        print(f"seed {seed}:")
        History(source, mirror, random.Random(f"history {seed}")).write()
        settled = now() + SETTLING_TIME
        requests = Requests(source, random.Random(f"requests {seed}"))
        if source.is_mariadb and mirror.resets:
            held = parse_position(mirror.node.value("SELECT @@gtid_binlog_pos"))
            requests.forgotten = {d: end for d, end in held.items() if all(d not in has for has in requests.points)}
        for _ in range(REQUESTS):
            request, asked = requests.next(), now()
            outcome, difference = compare(source, mirror.node, requests, request)
            while difference and asked < settled:
                time.sleep(0.5)
                asked = now()
                outcome, difference = compare(source, mirror.node, requests, request)
            counts[outcome] += 1
            if difference:
                failures.append(seed)
                print(f"DIFFERENCE with seed {seed}: {difference}")
    print(f"{world.flavour}: {dict(counts)}")
    assert not failures, f"the answers differ with the seeds {sorted(set(failures))}"
    assert counts["served"] > counts["refused"] > 0


@flavours(default=BOTH)
def test_a_node_answers_like_its_source(world):
    play(world, range(3))


@pytest.mark.parametrize("first", range(0, 100, 20))
@flavours(full=BOTH)
def test_a_hundred_histories(world, first):
    play(world, range(first, first + 20))


@flavours(soak=[*ALL, MYSQL_9_7])
def test_new_histories_on_every_version(world):
    first = random.randrange(10**6)
    play(world, range(first, first + 20))
