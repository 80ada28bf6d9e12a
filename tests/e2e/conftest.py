"""Connects the harness to pytest: tiers, the fixture `world`, and the report of a failed test."""

import contextlib
import fcntl
import os
import shutil
import signal
import sys
import tempfile
import time

import pytest

sys.dont_write_bytecode = not sys.pycache_prefix  # the source tree stays clean
pytest.register_assert_rewrite("harness", "undo")

from harness import TIERS, Topology, World, timing  # noqa: E402
from harness.tiers import OWN  # noqa: E402

# The servers of these folders have their vendors' defaults for the performance schema and for name resolution.
NOT_LEAN = ("failover", "gate", "source")


def pytest_addoption(parser):
    parser.addoption(
        "--tier",
        choices=TIERS,
        default="soak",
        help="run only the tests of this tier and of the smaller ones (default: all tests)",
    )
    parser.addoption("--shard", default="1/1", metavar="K/N", help="run only the Kth of N equal parts of those tests")


def pytest_configure(config):
    timing.limits_apply = config.getoption("tier") not in ("quick", "default")
    if not hasattr(config, "workerinput"):  # the workers of xdist inherit the variable
        locks = os.environ["HOLDFAST_LOCKS"] = tempfile.mkdtemp(prefix="hf-locks.")
        config.add_cleanup(lambda: shutil.rmtree(locks))


def pytest_sessionstart():
    # Both signals end a run with the teardown of the test, also in a shell's background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def tier_of(item):
    return max((TIERS.index(m.name) for m in item.iter_markers() if m.name in TIERS), default=TIERS.index("default"))


def flavour_of(item):
    return item.callspec.params.get("flavour") if hasattr(item, "callspec") else None


def runs_alone(item):
    return timing.limits_apply and item.get_closest_marker("alone") is not None


def pytest_collection_modifyitems(config, items):
    wanted = TIERS.index(config.getoption("tier"))
    shard, shards = map(int, config.getoption("shard").split("/"))
    chosen = [item for item in items if tier_of(item) <= wanted and OWN in ("", flavour_of(item))][shard - 1 :: shards]
    config.hook.pytest_deselected(items=list(set(items) - set(chosen)))
    items[:] = chosen
    items.sort(key=runs_alone)


def processor_is_free():
    """Was an eighth of the processor time unused during the last moment? Work with a low priority does not count."""

    def ticks():
        with open("/proc/stat") as stat:
            user, nice, system, idle, iowait, *rest = map(int, stat.readline().split()[1:9])
        return nice + idle + iowait, user + system + sum(rest)

    before = ticks()
    time.sleep(0.4)
    free, busy = (now - then for now, then in zip(ticks(), before))
    return 7 * free > busy


def takes_a_core(cores):
    for core in cores:
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(core, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
    return False


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_protocol(item):
    """Decides when a test starts. Waiting is not part of its time limit.

    One test for each core always runs. Many tests mostly wait, so further ones start while the processor has time
    left. While times have limits, no test runs beside one that is marked `alone`.
    """
    with contextlib.ExitStack() as files:
        queue, machine, *cores = (
            files.enter_context(open(f"{os.environ['HOLDFAST_LOCKS']}/{name}", "w"))
            for name in ("queue", "machine", *os.sched_getaffinity(0))
        )
        fcntl.flock(queue, fcntl.LOCK_EX)  # without it, shared locks could overtake for ever
        while not takes_a_core(cores) and not processor_is_free():
            pass
        fcntl.flock(machine, fcntl.LOCK_EX if runs_alone(item) else fcntl.LOCK_SH)
        fcntl.flock(queue, fcntl.LOCK_UN)
        yield


def new_world(item):
    marked = item.get_closest_marker
    return World(
        flavour_of(item),
        quiet=not marked("background"),
        on_disk=bool(marked("on_disk")) or runs_alone(item),
        lean=item.path.parent.name not in NOT_LEAN,
    )


@pytest.fixture
def world(request):
    """Makes everything that a test needs, and ends it afterwards."""
    request.node.world = new_world(request.node)
    yield request.node.world
    request.node.world.close()


@pytest.fixture(scope="module")
def shared_sites():
    sites = {}
    yield sites
    with contextlib.ExitStack() as closing:
        for site in sites.values():
            closing.callback(site.world.close)


@pytest.fixture
def shared(request, shared_sites, flavour):
    """For tests that are much shorter than the start of their servers: shared(Site) returns a Site(world) that
    earlier tests of this file and flavour may have used.

    Afterwards site.reset() has to restore the initial state, or return False. After that, or after a failure,
    the next test gets a new site.
    """
    used = []

    def take(make):
        key = make, flavour
        site = shared_sites.pop(key, None)
        request.node.world = site.world if site else new_world(request.node)  # for the report of a failure
        used.append([key, request.node.world, None])
        used[-1][2] = site or make(request.node.world)
        return used[-1][2]

    yield take
    for key, world, site in used:
        with contextlib.ExitStack() as closing:
            closing.callback(world.close)
            if site and not world.keep and site.reset():
                shared_sites[key] = site
                closing.pop_all()


@pytest.fixture
def topology(request, world):
    """Managed mode with manual failover: three nodes, a source and two candidates, all with the gate."""
    return Topology(world, gates=True, barrier=not request.node.get_closest_marker("without_barrier")).prepare()


@pytest.fixture
def protected(world):
    """The same in protected mode, without gates."""
    return Topology(world).prepare()


@pytest.fixture(autouse=True)
def flavour():
    """The value comes from @flavours. This fixture lets a test leave the argument out."""


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item):
    """Runs after a test that has passed so far."""
    if hasattr(item, "world"):
        faults = item.world.faults()
        if faults:
            pytest.fail("\n".join(faults), pytrace=False)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if report.failed and call.when != "teardown" and hasattr(item, "world"):
        item.world.keep = True
        report.sections += item.world.ends_of_logs()
        report.sections.append(
            ("logs", "\n".join(item.world.faults() + [f"The logs and data of this test are in {item.world.dir}"]))
        )
