"""What would prevent a backup is reported beforehand, and an expendable table can be excluded."""

import re

from backup.test_backup_hosts import BackupHost, checked
from backup.test_create import Shop
from harness import BOTH, MARIADB, MYSQL_8_0, Uploads, flavours, printed
from harness.backups import create_backup, host_config, tools_path
from harness.pages import Reader
from harness.restores import AS_ME, empty_server, into
from status.test_json import differences, promised


def create_wiki(source):
    """On MySQL, `searchindex` is as in MediaWiki. The trigger mixes both kinds of tables in one statement."""
    source.sql(
        "CREATE DATABASE wiki; USE wiki; CREATE TABLE page (id INT PRIMARY KEY, text TEXT);"
        "CREATE TABLE searchindex (si_page INT PRIMARY KEY, si_title VARCHAR(255)"
        + (") ENGINE=MEMORY;" if source.is_mariadb else ", FULLTEXT (si_title)) ENGINE=MyISAM;")
        + "INSERT INTO page VALUES (1, 'one'); INSERT INTO searchindex VALUES (1, 'one'), (2, 'two')"
    )


def exclude(cluster):
    Reader(cluster[1]).follow(printed("backups.md", "### Exclude a table"))


@flavours(full=BOTH, soak=MYSQL_8_0)
def test_install_and_check_report_every_obstacle(world, protected):
    cluster, source, replica = protected.cluster, protected.source, protected.heir
    create_wiki(source)
    replica.catch_up(source)

    def advice():
        servers = cluster.json(*protected.ops_words("check", "--servers"))["servers"]
        return [found["text"] for found in servers[0]["conditions"] if found["name"] == "backups"]

    assert not advice()  # without an archive, Holdfast makes no backups
    Uploads(world, cluster).set()
    assert "wiki.searchindex" in advice()[0]

    token = re.search(r"backup install (\S+)", cluster.holdfast("token", "create", "--for", "backup").out)[1]
    host, hidden = BackupHost(world, "host"), replica.dir / "data/.cache"
    hidden.mkdir()
    world.env["PATH"] = tools_path(replica)
    host.holdfast(
        "backup",
        "install",
        token,
        "--server-config",
        host_config(replica),
        "--db-user",
        "ops",
        "--staging-dir",
        world.dir / "missing",
    )
    replica.sql("STOP REPLICA")
    obstacles = checked(host, "install")["obstacles"]
    assert "wiki.searchindex" in obstacles and "not replicating" in obstacles
    assert str(hidden if source.is_mariadb else world.dir / "missing") in obstacles
    hidden.rmdir()

    replica.sql("START REPLICA")
    protected.ops("rejoin", replica)
    cluster.refused("invalid_argument", "setting", "set", "backup_exclude=searchindex")
    exclude(cluster)
    assert not advice()
    assert checked(host, "install", "--staging-dir", world.dir)["obstacles"] is None
    assert checked(host, "create")["id"]


@flavours(full=BOTH, soak=MYSQL_8_0)
def test_an_excluded_table_is_restored_empty_with_its_latest_definition(world):
    shop = Shop(world, options=["--loose-binlog-rows-query-log-events=ON"])
    cluster, source = shop.cluster, shop.source
    create_wiki(source)
    shop.refused("not_restorable: wiki.searchindex")
    cluster.holdfast("setting", "set", "backup_exclude=wiki.*")  # page can be copied, so it is not excluded
    shop.create()
    cluster.holdfast("setting", "set", "backup_exclude=DEFAULT")
    source.sql(
        "USE wiki; UPDATE searchindex SET si_title = 'uno'; DELETE FROM searchindex WHERE si_page = 2;"
        "ALTER TABLE searchindex ADD si_text VARCHAR(9); INSERT INTO searchindex VALUES (3, 'three', '');"
        "CREATE TRIGGER note AFTER UPDATE ON searchindex FOR EACH ROW UPDATE page SET text = NEW.si_title;"
        "INSERT INTO page VALUES (2, 'two'); CREATE VIEW titles AS SELECT si_title FROM searchindex"
    )
    if source.is_mariadb:  # with GTIDs, MySQL refuses a statement that changes both kinds of tables
        source.sql("UPDATE wiki.searchindex SET si_title = 'eins' WHERE si_page = 1")
    else:
        source.sql("SET binlog_transaction_compression = ON; UPDATE wiki.page SET text = 'packed'")

    new = empty_server(world, "new")
    document = cluster.json(*into(new))
    assert document["excluded"] == "wiki.searchindex" and not list(differences(document, list(promised("restore"))))
    new.start()
    expected = source.content()
    assert expected["wiki.searchindex"][1] == 2
    assert new.content() == {**expected, "wiki.searchindex": (["si_page", "si_title", "si_text"], 0, 0)}
    assert new.sql("SELECT * FROM wiki.titles") == []
    assert checked(cluster, "verify", "--restore", *AS_ME)["excluded"] == "wiki.searchindex"


@flavours(full=MARIADB)
def test_no_replica_is_made_from_a_backup_with_an_excluded_table(world, topology):
    cluster = topology.cluster
    create_wiki(topology.source)
    topology.third.catch_up(topology.source)
    Uploads(world, cluster).set()
    exclude(cluster)
    create_backup(world, cluster, topology.third)
    new = world.server("db4", config="read_only = ON")
    new.add_admin()
    new.use_dump_programs()
    add = ["replica", "add", new.address, "--db-user", "ops", "--server-config", host_config(new)]
    assert cluster.json(*add, "--dry-run")["method"] == "dump"
    topology.set("backup_exclude=DEFAULT")
    cluster.refused("not_restorable: wiki.searchindex", *add)
