"""A vendor's replication suites: which tests they have, and how mysql-test-run runs them."""

import functools
import os
import re
import shutil
from pathlib import Path

from harness import need, need_program
from harness.programs import built

from .detour import PORTS, Detours

SUITES = {"mariadb": ["rpl"], "mysql": ["rpl", "rpl_gtid", "rpl_nogtid"]}
# A test runs in the first binlog format that it allows. MariaDB has short names for them.
FORMATS = {"row": "row", "mixed": "mix", "statement": "stmt"}
AS_A_USER = "unshare", "--user", "--map-user=1000", "--map-group=1000"
VERDICT = re.compile(r"^(?:\[ *\d+%\] )?(\w+\.\S+) .*?\[ (pass|fail|skipped|disabled) \]", re.M)


class Suite:
    def __init__(self, world):
        need_program("perl")
        self.world, self.is_mariadb = world, world.flavour.startswith("mariadb")
        self.home = need(f"suite-{world.flavour}")
        self.dir = (self.home / "tests").resolve()
        self.version = re.search("VERSION=(.*)", (self.home / "info").read_text())[1]
        self.files = {
            f"{suite}.{path.stem}": path
            for suite in SUITES[world.flavour.partition("-")[0]]
            for path in sorted(self.dir.glob(f"suite/{suite}/t/*.test"))
        }
        self.runs = 0
        # Some tests take a permission away from a file, which does not stop root.
        self.without_root = (
            AS_A_USER if not os.geteuid() and not world.run(*AS_A_USER, "true", check=False).status else ()
        )
        self.includes = functools.cache(self.includes)

    def includes(self, path):
        """The names of the files that a test includes unconditionally, at any depth."""
        names = set(re.findall(r"^(?:-- ?)?source +([\w/.-]+)", path.read_text("latin-1"), re.M))
        files = [folder / name for name in names for folder in (self.dir, path.parent, path.parent.parent)]
        return {Path(name).stem for name in names}.union(
            *(self.includes(f) for f in files if f.is_file() and f != path)
        )

    def needs_debug_server(self, test):
        return bool(self.includes(self.files[test]) & {"have_debug", "have_debug_sync"})

    def format_of(self, test):
        """Tests say which formats they allow with files such as have_binlog_format_mixed_or_statement.inc."""
        rules = re.findall(r"(have|not)_binlog_format_(\w+)", " ".join(self.includes(self.files[test])))
        return next((f for f in FORMATS if all((f in named) == (rule == "have") for rule, named in rules)), "row")

    @property
    def var(self):
        return self.world.dir / f"var{self.runs}"

    def mtr(self, *words, port, env=None):
        """Runs mysql-test-run, and returns what it has printed."""
        self.runs += 1
        process = self.world.start(
            *self.without_root,
            *("env", "-C", self.dir, *(f"{name}={value}" for name, value in (env or {}).items())),
            *("perl", "mysql-test-run.pl", f"--vardir={self.var}", "--big-test", "--parallel=1"),
            f"--build-thread={(port - 10000) // (30 if self.is_mariadb else 10)}",
            *words,
            log=f"mtr{self.runs}.log",
        )
        process.wait(None)
        for data in [*self.var.glob("mysqld.*"), *self.var.glob("log/*/mysqld.*/data"), self.var / "std_data"]:
            shutil.rmtree(data, ignore_errors=True)
        return process.output

    def batches(self, tests, port):
        """Yields the arguments for runs of mysql-test-run that have one variant of each test."""
        if self.is_mariadb:
            variants = re.findall(r"^(rpl\.\S+)(?: '(.*)')?$", self.mtr("--dry-run", *tests, port=port), re.M)
            variants.sort(key=lambda variant: (FORMATS[self.format_of(variant[0])] in variant[1].split(","), variant))
            chosen = dict(variants)
            yield [f"{test},{chosen[test]}" if chosen.get(test) else test for test in tests]
            return
        for form in FORMATS:
            if batch := [test for test in tests if self.format_of(test) == form]:
                yield ["--skip-combinations", "--nounit-tests", f"--mysqld=--binlog-format={form}", *batch]

    def run(self, tests, *options, port=None, env=None):
        """Returns {test: pass, fail, skipped or disabled}."""
        port, verdicts = port or self.world.port(2 * PORTS), {}
        for batch in self.batches(tests, port) if tests else []:
            output = self.mtr(
                *("--force", "--max-test-fail=0", "--retry=0", "--retry-failure=0", "--nocheck-testcases"),
                *("--max-save-datadir=0", "--max-save-core=1", "--suite-timeout=1440"),
                *("--testcase-timeout=45", *options, *batch),
                port=port,
                env=env,
            )
            for test, verdict in VERDICT.findall(output):
                verdicts[test] = "fail" if verdicts.get(test) == "fail" else verdict
        assert verdicts.keys() >= set(tests), f"mysql-test-run has not run {set(tests) - verdicts.keys()}"
        return {test: verdicts[test] for test in tests}

    def current_test(self):
        try:
            return re.search(r"CURRENT_TEST: (\S+)", (self.var / "log/current_test").read_text("latin-1"))[1]
        except OSError, TypeError:
            return None

    def run_through_nodes(self, tests, known_to_fail, **cluster):
        """Returns {test: passed, unused, skipped or failed}. `cluster` has the options of Mirror."""
        certificates = {"ssl_cert": "server-cert", "ssl_key": "server-key", "ssl_ca": "cacert"}
        config = {"mysql": {key: self.dir / f"std_data/{name}.pem" for key, name in certificates.items()}}
        detours = Detours(self.world, self.current_test, config=config, **cluster)
        way = {
            "port": detours.first_port,
            "env": {"LD_PRELOAD": built("tests/e2e/detour.so"), "DETOUR": f"{detours.first_port} {PORTS}"},
        }
        verdicts = self.run([test for test in tests if test not in known_to_fail], **way)
        # A test that fails often waits for five minutes first.
        verdicts |= self.run([test for test in tests if test in known_to_fail], "--testcase-timeout=2", **way)
        have_read = detours.tests_that_read()
        outcomes = {"pass": "unused", "fail": "failed", "skipped": "skipped", "disabled": "skipped"}
        return {test: "passed" if v == "pass" and test in have_read else outcomes[v] for test, v in verdicts.items()}
