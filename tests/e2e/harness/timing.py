"""Waiting for a condition, and limits for measured times. All times are in seconds."""

import inspect
import os
import statistics
import time

from .sql import SqlError

now = time.monotonic

GENEROUS = 60  # a timeout that a slow and busy machine does not reach
limits_apply = True  # conftest.py clears it in the short tiers, whose results must not depend on the machine's speed


def describe(function):
    try:
        return inspect.getsource(function).strip() if function.__name__ == "<lambda>" else function.__name__
    except AttributeError, OSError:
        return repr(function)


def wait_until(condition, seconds=GENEROUS, what=None):
    """Calls `condition` until it returns a true value, and returns that value.

    A failed assert, command, statement or connection in it means "not yet". The last one is reported.
    """
    __tracebackhide__ = True
    began, seconds = now(), seconds if limits_apply else limit(seconds)
    while True:
        asked = now()
        try:
            last = condition()
            if last:
                return last
        except (AssertionError, OSError, SqlError) as error:
            last = error
        if now() > began + seconds:
            raise AssertionError(f"not after {seconds} s: {what or describe(condition)}\nlast result: {last}")
        # A condition that starts a program is asked less often, so that it leaves the processor to the servers.
        time.sleep(min(0.2, max(0.01 + (now() - began) / 10, 3 * (now() - asked))))


def wait_for(get, expected, seconds=GENEROUS, what=None):
    """Waits until get() == expected. A failure shows the last value."""
    __tracebackhide__ = True

    def is_equal():
        assert get() == expected
        return True

    wait_until(is_equal, seconds, what or describe(get))


def holds_for(condition, seconds):
    """Checks again and again that `condition` returns a true value."""
    __tracebackhide__ = True
    began = now()
    while now() < began + seconds:
        assert condition(), f"no longer after {now() - began:.1f} s: {describe(condition)}"
        time.sleep(0.2)


def limit(seconds):
    """The limit for a measured time. HOLDFAST_SLOW multiplies it, for a machine that does other work.

    In the short tiers it is only a generous timeout.
    """
    return seconds * float(os.environ.get("HOLDFAST_SLOW", 1)) if limits_apply else max(seconds, GENEROUS)


def check_times(what, times, median, worst=float("inf")):
    """Prints measured times, and checks them against limit(median) and limit(worst). Mark the test `alone`."""
    print(f"{what}: median {statistics.median(times):.3f} s, worst {max(times):.3f} s, of {len(times)}")
    assert statistics.median(times) < limit(median) and max(times) <= limit(worst), what
