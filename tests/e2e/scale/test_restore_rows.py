"""`restore --table` replays only the rows that its tables can depend on, and gets what a full replay gets."""

from backup.test_restore_table import Site
from harness import BOTH, MARIADB, flavours

SCHEMA = """
    CREATE DATABASE crm;
    CREATE TABLE crm.firms (id INT PRIMARY KEY);
    CREATE TABLE customers (id INT PRIMARY KEY, firm INT, FOREIGN KEY (firm) REFERENCES crm.firms (id) ON DELETE CASCADE);
    ALTER TABLE orders ADD FOREIGN KEY (a) REFERENCES customers (id) ON DELETE CASCADE;
    CREATE TABLE items (id INT PRIMARY KEY, order_id INT, FOREIGN KEY (order_id) REFERENCES orders (id));
    CREATE TABLE tags (id INT PRIMARY KEY, name INT); CREATE TABLE clicks (id INT PRIMARY KEY, n INT);
    CREATE TABLE notes (id INT PRIMARY KEY); CREATE TABLE `next, notes` (id INT PRIMARY KEY);
    INSERT INTO crm.firms VALUES (1), (2); INSERT INTO customers VALUES (1, 1), (2, 2); UPDATE orders SET a = 2 WHERE id = 2;
    INSERT INTO items VALUES (1, 1); INSERT INTO tags VALUES (1, 7), (2, 7)"""

HISTORY = [
    "DELETE FROM crm.firms WHERE id = 2",  # cascades through customers
    "DELETE FROM items; DELETE FROM orders WHERE id = 1",  # the child would stop this
    # a foreign key that neither the backup nor the target has
    "CREATE TABLE crm.gone (id INT PRIMARY KEY); INSERT INTO crm.gone VALUES (1), (2); "
    "CREATE TABLE crm.went (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES gone (id) ON DELETE CASCADE); "
    "INSERT INTO crm.went VALUES (1), (2); DELETE FROM crm.gone WHERE id = 1; "
    "RENAME TABLE crm.went TO shop.came; SET foreign_key_checks = 0; DROP TABLE crm.gone",
    "INSERT INTO `next, notes` VALUES (1); RENAME TABLE notes TO old_notes, `next, notes` TO notes",
    "DELETE FROM tags WHERE id = 2; ALTER TABLE tags ADD UNIQUE (name)",  # unrelated, but fails without the DELETE
    "BEGIN; INSERT INTO clicks VALUES (1, 1); SAVEPOINT s; UPDATE orders, clicks SET status = 'seen', n = 2; COMMIT",
    "CREATE TABLE report AS SELECT * FROM clicks; TRUNCATE report; DROP TABLE report",
]
WANTED = "shop.orders,shop.notes,shop.came"


def restore(site, name):
    """Returns the tables whose rows were replayed, and the SQL that the command has written."""
    file = site.world.dir / f"{name}.sql"
    report = site.node.json(*site.words(WANTED, "--output", file), timeout=600)
    return report["replayed"].split(","), file.read_text()


def with_backup(world):
    site = Site(world)
    site.sql("SET foreign_key_checks = 0; " + SCHEMA)
    site.backup()
    return site


@flavours(full=BOTH)
def test_the_tables_are_those_of_a_full_replay(world):
    site = with_backup(world)
    for statements in HISTORY:
        site.sql(statements)
    replayed, partial = restore(site, "partial")
    assert "crm.firms" in replayed and "shop.clicks" not in replayed

    site.sql("SET binlog_format = STATEMENT; INSERT INTO clicks VALUES (3, 1)")
    assert restore(site, "full") == (["*.*"], partial)
    assert site.column("SELECT id FROM orders") == [3, 4, 5] and partial.count("'seen'") == 3

    site.backup()
    site.sql("XA START 'x'; INSERT INTO clicks VALUES (2, 1); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'")
    assert restore(site, "xa")[0] == ["*.*"]


@flavours(full=BOTH)
def test_the_rows_of_other_tables_are_not_applied(world):
    site = with_backup(world)
    site.sql("SET sql_log_bin = 0; INSERT INTO clicks VALUES (1, 1)")
    compress = "" if site.is_mariadb else "SET binlog_transaction_compression = ON; "
    site.sql(f"{compress}UPDATE orders, clicks SET status = 'seen', n = 2")  # a full replay would miss the click
    assert restore(site, "partial")[1].count("'seen'") == 5


@flavours(full=MARIADB)
def test_tables_that_depend_on_others_without_a_foreign_key_get_a_full_replay(world):
    site = with_backup(world)
    site.sql(
        "CREATE SEQUENCE numbers NOCACHE; DO NEXTVAL(numbers); ALTER TABLE orders ADD n INT DEFAULT NEXTVAL(numbers)"
    )
    assert restore(site, "sequence")[0] == ["*.*"]

    site.backup()
    site.sql(
        "ALTER TABLE notes ENGINE = MyISAM; "
        "CREATE TABLE all_notes (id INT PRIMARY KEY) ENGINE = MERGE UNION = (notes) INSERT_METHOD = LAST"
    )
    for n, name in (4711, "merge-in-the-binlog"), (4712, "merge-in-the-backup"):
        site.sql(f"INSERT INTO all_notes VALUES ({n})")
        replayed, sql = restore(site, name)
        assert replayed == ["*.*"] and str(n) in sql
        site.backup()
