"""The restore command that a refused undo prints. backup/test_restore_table.py runs such commands."""

import shlex

from harness import BOTH, MARIADB, MYSQL_8_4, flavours
from undo.test_undo import APPLY, Shop


def advice(shop, gtid, *words):
    """Returns the tables and the new name."""
    report = shop.undo(gtid, *words)
    assert report["ok"] or report["restore_command"] in str(report["error"])
    command = shlex.split(report["restore_command"])
    options = dict(zip(command[::2], command[1::2]))
    assert (options["holdfast"], options["--before-gtid"], options["--db-user"]) == ("restore", gtid, "ops")
    return set(options["--table"].split(",")), options["--as"]


@flavours(full=MARIADB, soak=MYSQL_8_4)
def test_the_advice_names_every_level_of_cascades(world):
    shop = Shop(world)
    shop.sql("CREATE DATABASE crm")
    for child, parent, rule in [
        ("shop.items", "shop.orders", "DELETE CASCADE"),
        ("crm.notes", "shop.items", "DELETE CASCADE"),
        ("crm.calls", "crm.notes", "DELETE SET NULL"),
        ("shop.follows_null", "crm.calls", "UPDATE CASCADE"),
        ("shop.spared", "crm.calls", "DELETE CASCADE"),
        ("shop.restricts", "shop.orders", "DELETE RESTRICT"),
    ]:
        shop.sql(f"CREATE TABLE {child} (id INT UNIQUE, FOREIGN KEY (id) REFERENCES {parent} (id) ON {rule})")
    shop.sql("ALTER TABLE items ADD up INT, ADD FOREIGN KEY (up) REFERENCES items (id) ON DELETE CASCADE")
    mistake = shop.commit("DELETE FROM orders WHERE id = 1")
    expected = {"shop.orders", "shop.items", "crm.notes", "crm.calls", "shop.follows_null"}, "shop_restored"
    assert advice(shop, mistake) == advice(shop, mistake, "--without-cascades") == expected
    warning = world.run(*shop.command(mistake, "--without-cascades", *APPLY)).err
    assert "are not restored" in warning and "crm.calls" in warning
    assert "cascade" in shop.node.holdfast("log", "find", "--table", "shop.items", "--kind", "delete").err


@flavours(full=BOTH)
def test_the_advice_covers_the_whole_mistake(world):
    shop = Shop(world)
    shop.sql("CREATE TABLE keyless (a INT); INSERT INTO keyless VALUES (1), (2); CREATE TABLE keyless_restored (a INT)")
    assert advice(shop, shop.commit("UPDATE keyless SET a = a + 1")) == ({"shop.keyless"}, "shop.keyless_restored2")

    first = shop.commit("SET binlog_row_image = MINIMAL; BEGIN; UPDATE orders SET a = 7; DELETE FROM keyless; COMMIT")
    creation = shop.commit("CREATE TABLE `a'; rm,$(x).ü` (a INT)")
    drop = shop.commit("DROP TABLE `a'; rm,$(x).ü`")
    assert advice(shop, first, drop) == ({"shop.orders", "shop.keyless", "shop.a???rm???x??ü"}, "shop_restored")
    assert advice(shop, first, "--table", "orders") == ({"shop.orders"}, "shop.orders_restored")
    assert shop.undo(creation)["restore_command"] is None

    for mistake in [
        "SET binlog_format = STATEMENT; DELETE FROM orders",
        "TRUNCATE orders",
        "ALTER TABLE orders DROP b",
        *["CREATE OR REPLACE TABLE orders (a INT)"] * shop.is_mariadb,
        "RENAME TABLE orders TO other",
    ]:
        assert advice(shop, shop.commit(mistake)) == ({"shop.orders"}, "shop.orders_restored")
    assert advice(shop, shop.commit("DROP DATABASE shop")) == ({"shop.*"}, "shop_restored")
