"""The connection pools of Java and Go applications, behind the generated HAProxy configuration.

Each driver has its own run. All together saturate two cores, and a saturated pool gets many errors.
"""

import pytest

from harness import BOTH, MYSQL, Haproxy, Pool, Unattended, flavours, limit, now, printed_file
from harness.programs import E2E, need_go_program, need_maven

from .inventory import java

PROGRAMS = E2E / "consumers/programs"

pytestmark = [pytest.mark.alone, pytest.mark.background, pytest.mark.timeout(900)]


def hikari(driver):
    jars = need_maven(
        "pool",
        "com.zaxxer:HikariCP:7.1.0",
        "com.mysql:mysql-connector-j:26.10.0",
        "org.mariadb.jdbc:mariadb-java-client:4.0.0",
    )
    option = printed_file("failover.md", "-Dcom.zaxxer.hikari.aliveBypassWindowMs=0").strip()
    return {
        f"jdbc:{driver} at its defaults": java(jars, PROGRAMS / "Pool.java", driver),
        f"jdbc:{driver}": java(jars, option, PROGRAMS / "Pool.java", driver),
    }


def check_twenty_switchovers(world, programs):
    """No commit is lost, and the pools get few errors."""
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
        print(
            f"RESULT {world.flavour}, {name}: {len(pool.errors(began))} errors {set(pool.errors(began)) or ''} in "
            f"{len(pool.tries)} transactions; longest pause {pool.pause(began):.2f} s"
        )
    world.ledger.check(topology.source)
    for name, pool in pools.items():
        # At its defaults, HikariCP can hand out each of its ten closed connections once.
        assert len(pool.errors(began)) <= (20 * 10 if "defaults" in name else 20) and pool.pause(began) < limit(3)


@flavours(full=BOTH)
def test_switchovers_with_go(world):
    program = need_go_program(PROGRAMS / "pool.go", "github.com/go-sql-driver/mysql@v1.11.0")
    check_twenty_switchovers(world, {"go-sql-driver": [program]})


@flavours(full=BOTH)
def test_switchovers_with_the_java_connector_of_mariadb(world):
    check_twenty_switchovers(world, hikari("mariadb"))


@flavours(full=MYSQL)
def test_switchovers_with_the_java_connector_of_mysql(world):
    check_twenty_switchovers(world, hikari("mysql"))
