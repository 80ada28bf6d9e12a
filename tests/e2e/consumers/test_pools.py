"""The connection pools of Java and Go applications, behind the generated HAProxy configuration."""
import pytest

from harness import BOTH, Haproxy, Pool, Unattended, flavours, limit, now, printed_file
from harness.programs import E2E, need_go_program, need_maven

from .inventory import java

PROGRAMS = E2E / "consumers/programs"


@flavours(full=BOTH)
@pytest.mark.alone
@pytest.mark.background
@pytest.mark.timeout(900)
def test_twenty_switchovers_lose_no_commit_and_cause_few_errors(world):
    jars = need_maven("pool", "com.zaxxer:HikariCP:7.1.0", "com.mysql:mysql-connector-j:26.10.0",
                      "org.mariadb.jdbc:mariadb-java-client:3.5.11")
    programs = {"go-sql-driver": [need_go_program(PROGRAMS / "pool.go", "github.com/go-sql-driver/mysql@v1.11.0")]}
    option = printed_file("failover.md", "-Dcom.zaxxer.hikari.aliveBypassWindowMs=0").strip()
    for driver in ["mariadb"] if world.flavour.startswith("mariadb") else ["mariadb", "mysql"]:
        programs[f"jdbc:{driver} at its defaults"] = java(jars, PROGRAMS / "Pool.java", driver)
        programs[f"jdbc:{driver}"] = java(jars, option, PROGRAMS / "Pool.java", driver)
    topology = Unattended(world, http="tls")
    port = Haproxy(world, topology).writers.number
    pools = {name: Pool(world, port, program=program) for name, program in programs.items()}

    began = now()
    for _ in range(20):
        topology.switch(topology.heir)
        topology.wait_whole()
        for pool in pools.values():
            pool.wait_commits(20)

    for name, pool in pools.items():
        pool.stop()
        print(f"RESULT {world.flavour}, {name}: {len(pool.errors(began))} errors {set(pool.errors(began)) or ''} in "
              f"{len(pool.tries)} transactions; longest pause {pool.pause(began):.2f} s")
    world.ledger.check(topology.source)
    for name, pool in pools.items():
        # At its defaults, HikariCP can hand out each of its ten closed connections once.
        assert len(pool.errors(began)) <= (20 * 10 if "defaults" in name else 20) and pool.pause(began) < limit(3)
