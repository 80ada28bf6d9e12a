"""A real application's schema needs no changes for managed mode."""

import gzip

import pytest

from harness import BOTH, MARIADB, Topology, flavours, wait_for, wait_until
from harness.programs import need

ADDITIONS = """
    USE zabbix;
    CREATE TABLE notes (id INT AUTO_INCREMENT PRIMARY KEY, note TEXT) ENGINE=MyISAM;
    CREATE FUNCTION count_hosts() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM hosts);
    CREATE PROCEDURE report() READS SQL DATA CREATE TEMPORARY TABLE names SELECT host FROM hosts;
    CREATE PROCEDURE maintain() BEGIN
        UPDATE hosts SET description = CONCAT(description, '.');
        INSERT INTO notes (note) VALUES ('maintained');
    END"""


@pytest.mark.background
@pytest.mark.timeout(900)
@flavours(full=MARIADB, soak=BOTH)
def test_zabbix_survives_a_switchover_and_a_failover(world):
    files = need("zabbix")
    topology = Topology(world, gates=True)
    source = topology.source
    source.sql("CREATE DATABASE zabbix CHARACTER SET utf8mb4 COLLATE utf8mb4_bin")
    for name in ("schema", "images", "data"):
        world.run(
            source.bin / "mysql",
            "--no-defaults",
            "-uroot",
            "-S",
            source.socket,
            "--default-character-set=utf8mb4",
            "zabbix",
            input=gzip.decompress((files / f"{name}.sql.gz").read_bytes()).decode(),
            timeout=600,
        )
    source.sql(ADDITIONS)
    for replica in (topology.heir, topology.third):
        replica.catch_up(source, 600)
    topology.enable_failover()
    assert topology.cluster.json("status")["waivers"] == []

    topology.load()
    source.sql("CALL zabbix.maintain()")
    topology.heir.sql("CALL zabbix.report()")
    topology.switch(topology.heir)
    topology.wait_failover_ready()
    topology.wait_rewindable()

    old = topology.source
    old.sql("CALL zabbix.maintain()")
    old.kill()
    topology.wait_failover()
    topology.source.sql("CALL zabbix.maintain()")
    topology.bring_back(old)
    wait_until(lambda: not old.closed)
    wait_for(lambda: topology.conditions(old), [])
    topology.wait_failover_ready()
    topology.check_all_equal()
    assert old.value("SELECT COUNT(*) FROM zabbix.notes") == 3 and old.value("SELECT zabbix.count_hosts()") > 100
