"""What each of the vendors' tests does with a node: the files in results/, and the page that is made from them.

A file has a line for each test, with its outcome. A failure has its class instead, and then its reason.
"""

import fcntl
import re
from pathlib import Path

FOLDER = Path(__file__).parent / "results"
WITHOUT_A_FAILURE = "passed", "unused", "skipped", "debug", "broken"
DUMP_THREAD = "dump-thread"  # the class of a test that inspects it; the other classes are in differences.py


class Results:
    def __init__(self, flavour):
        self.path = FOLDER / f"{flavour}.txt"
        self.read()

    def read(self):
        text = self.path.read_text() if self.path.exists() else "# version ?"
        self.version = re.match(r"# version (\S+)", text)[1]
        lines = [[*line.split(maxsplit=2), ""] for line in text.splitlines()[1:]]
        self.outcomes = {test: outcome for test, outcome, *_ in lines}
        self.reasons = {test: reason for test, _, reason, *_ in lines}

    def known_to_fail(self):
        return {test for test, outcome in self.outcomes.items() if outcome not in (*WITHOUT_A_FAILURE, "failed")}

    def surprises(self, outcomes):
        """Returns the tests whose outcome fails a run, with the reason. A machine may skip more tests, or fewer."""
        listed = self.known_to_fail()
        surprises = {}
        for test, outcome in outcomes.items():
            if outcome == "failed" and test not in listed:
                surprises[test] = "fails only with a node"
            elif outcome in ("passed", "unused") and test in listed:
                surprises[test] = f"passes, but is listed as {self.outcomes[test]}"
            elif outcome == "unused" and self.outcomes.get(test) == "passed":
                surprises[test] = "no longer reads from a node"
        return surprises

    def record(self, version, outcomes):
        """A failure keeps its class and its reason. Several runs may record at the same time."""
        with open(self.path, "a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if lock.tell():
                self.read()
            listed = self.known_to_fail()
            for test, outcome in outcomes.items():
                if outcome != "failed" or test not in listed:
                    self.outcomes[test], self.reasons[test] = outcome, ""
            lines = [f"{test} {self.outcomes[test]} {self.reasons[test]}".rstrip() for test in sorted(self.outcomes)]
            self.path.write_text("".join(f"{line}\n" for line in [f"# version {version}", *lines]))
