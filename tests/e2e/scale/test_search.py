"""`log find` and `undo` pass over the binlog of other tables, and overlook nothing because of that."""

import re
from pathlib import Path

from harness import BOTH, MYSQL_8_4, Topology, flavours
from undo.test_log_find import find, gtids
from undo.test_undo import APPLY, Shop

NOISE = 8 << 20  # bytes


def make_noise(source):
    """Many transactions on a table whose name begins like that of shop.orders."""
    source.sql("INSERT INTO shop.orders_log VALUES (NULL, REPEAT('x', 32768));" * (NOISE // 32768))


def create_noise_table(source):
    source.sql("CREATE TABLE shop.orders_log (id INT AUTO_INCREMENT PRIMARY KEY, v BLOB)")


def bytes_read(node):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{node.process.pid}/io").read_text())[1])


class NoisyShop(Shop):
    def __init__(self, world):
        super().__init__(world)
        create_noise_table(self.source)

    def commit(self, text):
        """The transaction is far from any other that concerns its tables."""
        gtid = super().commit(text)
        make_noise(self.source)
        self.cluster.holdfast("gtid", "wait", self.source.gtids(), quiet=True)
        return gtid


@flavours(full=BOTH)
def test_a_mistake_is_found_and_undone_without_reading_the_other_tables(world):
    shop = NoisyShop(world)
    mistake = shop.commit("UPDATE orders SET status = 'lost'")
    shop.sql("FLUSH BINARY LOGS")
    later = shop.commit(
        "BEGIN; INSERT INTO orders_log VALUES (NULL, ''); SAVEPOINT s; UPDATE orders SET a = 9 WHERE id = 1; COMMIT"
    )
    shop.node.kill()  # the index of the newest file is continued after a restart
    shop.node.start()
    for _ in range(6):
        shop.commit("INSERT INTO orders_log VALUES (NULL, '')")
    everything = find(shop.node, "--kind", "update")
    assert gtids(everything) == [mistake, later]

    for words in [
        ["shop.orders"],
        ["orders"],
        ["other.*,*.orders"],
        ["shop.orders", "--key", "id=1", "--db-user", "ops"],
    ]:
        before = bytes_read(shop.node)
        assert find(shop.node, "--kind", "update", "--table", *words) == everything
        assert bytes_read(shop.node) - before < 3 * NOISE, words
    assert find(shop.node, "--kind", "update", "--table", "sh?p.order*") == everything

    before = bytes_read(shop.node)
    assert shop.undo(mistake, *APPLY)["ok"] and bytes_read(shop.node) - before < 3 * NOISE
    assert shop.sql("SELECT status, a FROM orders WHERE id < 3 ORDER BY id") == [("new", 9), ("new", 1)]
    shop.node.holdfast("log", "verify")


@flavours(full=BOTH)
def test_undo_sees_what_decides_its_verdict_in_the_midst_of_other_tables(world):
    shop = NoisyShop(world)
    mistake = shop.commit("UPDATE orders SET status = 'lost'")
    cause = shop.commit("UPDATE orders SET status = 'paid' WHERE id = 2")
    shop.check_conflicts(mistake, ("shop.orders", "id=2", "changed", cause))
    shop.commit("SET binlog_format = STATEMENT; UPDATE orders SET id = id + 10 WHERE id > 1")
    shop.check_refused("statement_format", mistake)

    mistake = shop.commit("UPDATE orders SET a = 0")
    renaming = shop.commit("RENAME TABLE orders TO old")
    shop.commit("RENAME TABLE old TO orders")
    shop.check_refused("ddl", mistake)
    assert renaming in gtids(find(shop.node, "--table", "shop.old"))

    # The second transaction of the mistake has a table of which the first knows nothing.
    shop.add_items()
    both = shop.commit("UPDATE orders SET b = 0"), shop.commit("DELETE FROM items")
    assert shop.undo(*both, *APPLY)["ok"] and shop.column("SELECT id FROM items") == [1]


@flavours(full=MYSQL_8_4)  # MariaDB names the children in the parent's transaction, and MySQL 9 logs their rows
def test_undo_sees_the_parents_of_its_keys_in_the_midst_of_other_tables(world):
    shop = NoisyShop(world)
    shop.sql(
        "CREATE TABLE notes (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES orders (id) ON UPDATE CASCADE); "
        "INSERT INTO notes VALUES (1, 1), (2, 2)"
    )
    mistake = shop.commit("UPDATE notes SET n = 0")
    for old, new in (1, 99), (2, 1), (99, 2):
        shop.commit(f"UPDATE orders SET id = {new} WHERE id = {old}")
    shop.check_refused("cascade", mistake)


@flavours(full=BOTH)
def test_a_search_for_a_table_returns_each_transaction_once_across_eras(world):
    topology = Topology(world, gates=True).prepare()
    source, heir = topology.source, topology.heir
    source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY)")
    create_noise_table(source)
    for n, server in enumerate([source, source, heir, heir]):
        if n == 2:
            topology.ops("switchover", heir, "--yes")
        server.sql(f"INSERT INTO shop.orders VALUES ({n})")
        make_noise(server)
    node = topology.cluster.leader()
    expected = [txn for txn in find(node, "--kind", "insert") if "shop.orders'" in str(txn)]
    before = bytes_read(node)
    assert len(expected) == 4 and find(node, "--kind", "insert", "--table", "shop.orders") == expected
    assert bytes_read(node) - before < 2 * NOISE
