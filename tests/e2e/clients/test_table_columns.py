"""Readers of the binlog ask for the columns of a table. A node asks the source, or else looks into its binlog."""
import json
import re

import pytest

from harness import MARIADB_11, MYSQL, NEWEST, PASSWORD, SqlError, flavours, wait_for, wait_until
from harness.programs import E2E, need_npm
from harness.sql import Session

# ---- from the source


class Shop:
    """A source with a table, and a node that does not lead. The source shows no tables to the cluster at first."""

    def __init__(self, world):
        cluster = world.cluster()
        self.source = world.followed_source(cluster)
        self.source.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT NOT NULL PRIMARY KEY, "
                        "item VARCHAR(20) DEFAULT 'it''s' COMMENT 'what', at DATETIME, KEY (item))")
        cluster.add_user("tool", "replica,monitor")
        cluster.add_user("eye", "monitor")
        self.node = cluster.followers()[0]
        self.node.wait_files_equal(self.source)

    def grant(self, privilege):
        self.source.sql(f"GRANT {privilege} ON *.* TO follower")

    def insert_rows(self):
        """The readers in connectors/ end after the row with the id 0."""
        self.source.sql("DELETE FROM shop.orders; INSERT INTO shop.orders VALUES (5, 'five', NULL), (0, 'none', NULL)")
        return [{"id": 5, "item": "five", "at": None}, {"id": 0, "item": "none", "at": None}]

    def ask(self, statement, user="tool"):
        with Session(host=self.node.host, port=self.node.port, user=user, password=PASSWORD) as session:
            return session.rows(statement)

    def error(self, statement, user="tool"):
        with pytest.raises(SqlError) as caught:
            self.ask(statement, user)
        return caught.value


@flavours(default=MYSQL, soak=NEWEST)
def test_a_follower_passes_questions_about_tables_on_to_the_source_and_nothing_else(world):
    shop, tables = Shop(world), "FROM information_schema.tables"
    assert "GRANT REFERENCES ON" in str(shop.error("SHOW FULL COLUMNS FROM shop.orders"))

    def printed(at, statement, **login):
        """Only the privileges differ: the cluster's account can read no row."""
        return re.sub("(select,insert,update,)?references", "", world.mysql(at, "-e", statement, **login).out)

    shop.grant("REFERENCES")
    for statement in [
            "SHOW FULL COLUMNS FROM `shop`.`orders`", "SHOW COLUMNS FROM orders FROM shop", "DESCRIBE shop.orders",
            "SHOW CREATE TABLE shop.orders",
            "SELECT COLUMN_NAME, COLLATION_NAME, CHARACTER_SET_NAME, COLUMN_COMMENT, COLUMN_TYPE FROM "
            "information_schema.columns WHERE table_schema='shop' AND table_name='orders' ORDER BY ORDINAL_POSITION",
            *(f"SELECT 1 FROM INFORMATION_SCHEMA.TABLES WHERE TABLE_SCHEMA = 'shop' and TABLE_NAME = '{name}' LIMIT 1"
              for name in ("orders", "nothing"))]:
        assert printed(shop.node, statement, user="tool") == printed(shop.source, statement)
    assert [(row["Key_name"], row["Column_name"]) for row in shop.ask("SHOW INDEX FROM shop.orders")] == [
        ("PRIMARY", "id"), ("item", "item")]
    assert shop.error("SHOW COLUMNS FROM shop.nothing").args[0] == 1146
    for statement in ("SHOW COLUMNS FROM shop.orders", f"SELECT 1 {tables}"):
        assert shop.error(statement, "eye").args[0] == 1227

    shop.grant("SELECT")  # now the cluster's account could do more than the client may
    for statement in [
            f"SELECT 1 {tables}, mysql.user", f"SELECT (SELECT 1 FROM mysql.user LIMIT 1) {tables}",
            f"SELECT 1 {tables} UNION SELECT user FROM mysql.user", f"SELECT LOAD_FILE('/etc/passwd') {tables}",
            f"SELECT SLEEP(9) {tables}", f"SELECT 1 {tables} INTO OUTFILE '{world.dir}/stolen'",
            f"SELECT 1 {tables}/*!, mysql.user*/", f"SELECT @@datadir {tables}",
            "SELECT * FROM information_schema.processlist"]:
        assert shop.error(statement).args[0] == 1235, statement

    shop.source.kill()
    assert "the source cannot be asked" in str(shop.error("SHOW COLUMNS FROM shop.orders"))


@flavours(full=MYSQL, soak=NEWEST)
@pytest.mark.parametrize("package", ["@vlasky/zongji@0.9", "@powersync/mysql-zongji@0.6"])
def test_zongji_names_the_columns_with_full_metadata_or_with_the_privilege(world, package):
    env, shop = need_npm(package), Shop(world)

    def check_reads():
        shop.source.sql("FLUSH LOGS")
        rows = shop.insert_rows()
        shop.node.wait_files_equal(shop.source)
        read = world.run("node", E2E / "connectors/zongji.js", package.rpartition("@")[0], shop.node.port,
                         shop.source.binlogs()[-1].name, env=env)
        assert [json.loads(line) for line in read.out.splitlines()] == rows

    shop.source.sql("SET GLOBAL binlog_row_metadata = FULL")
    check_reads()
    shop.source.sql("SET GLOBAL binlog_row_metadata = DEFAULT")
    shop.grant("REFERENCES")
    check_reads()


@flavours(full=MYSQL, soak=NEWEST)
def test_canal_of_go_mysql_names_the_columns(world):
    env, shop = need_npm("@solashi/go-mysql-binlog-node@0.0"), Shop(world)
    shop.grant("REFERENCES")
    canal = world.start("node", E2E / "connectors/canal.js", shop.node.port, env=env, log="canal.log")
    wait_until(lambda: "ready" in canal.output and "Binlog Dump" in str(shop.node.sql("SHOW PROCESSLIST")), 30)
    rows = shop.insert_rows()
    wait_for(lambda: [json.loads(line) for line in re.findall(r'^{.*"item".*}$', canal.output, re.M)], rows, 20)


# ---- from the binlog

from_the_binlog = flavours(full=[MYSQL, MARIADB_11], soak=NEWEST)

TYPES = """
    id INT UNSIGNED NOT NULL, part VARCHAR(30) CHARACTER SET latin1 NOT NULL, i1 TINYINT, i2 SMALLINT UNSIGNED,
    i3 MEDIUMINT, i8 BIGINT UNSIGNED, y YEAR, f4 FLOAT, f8 DOUBLE UNSIGNED, n1 DECIMAL(10,3),
    n2 DECIMAL(65,30) UNSIGNED, d DATE, t TIME, t3 TIME(3), dt DATETIME, dt6 DATETIME(6), ts TIMESTAMP NULL,
    ts2 TIMESTAMP(2) NULL, bit1 BIT, bit13 BIT(13), bit64 BIT(64), js JSON, c CHAR(5), c0 CHAR(0), c255 CHAR(255),
    cl CHAR(200) CHARACTER SET latin1, b16 BINARY(16), vb VARBINARY(300), v VARCHAR(1000), tt TINYTEXT,
    tx TEXT CHARACTER SET latin1, tm MEDIUMTEXT, tl LONGTEXT, bt TINYBLOB, bx BLOB, bm MEDIUMBLOB, bl LONGBLOB,
    e ENUM('a', 'it''s', 'ünï', 'b,c', ''), el ENUM('x') CHARACTER SET latin1, ew SET('x', 'it''s') CHARACTER SET utf16,
    s SET('x', 'y') COLLATE utf8mb4_bin, g GEOMETRY, g1 POINT, g2 LINESTRING, g3 POLYGON, g4 MULTIPOINT,
    g5 MULTILINESTRING, g6 MULTIPOLYGON, g7 GEOMETRYCOLLECTION, after_g VARCHAR(3) CHARACTER SET latin1,
    `ünï  cödé` INT NOT NULL"""


class Site:
    """A source with binlog_row_metadata=FULL that shows no tables to the cluster, and one node."""

    def __init__(self, world):
        cluster = world.cluster(1)
        self.world, self.node = world, cluster[1]
        self.source = world.followed_source(cluster, options=["--character-set-server=utf8mb4"])
        self.source.sql("CREATE DATABASE hf; CREATE TABLE hf.plain (id INT NOT NULL PRIMARY KEY); "
                        "INSERT INTO hf.plain VALUES (1); SET GLOBAL binlog_row_metadata = FULL")

    def write(self, text):
        self.source.sql(text, charset="utf8mb4")
        self.node.wait_files_equal(self.source)

    def check_same(self, statement, width=None):
        ours, theirs = ([line.split("\t")[:width] for line in
                         self.world.mysql(at, "-rB", "-e", statement, quiet=True).out.splitlines()]
                        for at in (self.node, self.source))
        assert len(theirs) > 1 and ours == theirs

    def check_columns(self, table):
        """The binlog has the name, the type, the collation, NULL and the key of each column."""
        self.check_same(f"SHOW FULL COLUMNS FROM hf.{table}", 5)

    def check_refused(self, statement, *texts):
        with pytest.raises(SqlError) as caught:
            self.node.sql(statement)
        assert all(text in caught.value.args[1] for text in texts), caught.value


@pytest.fixture
def site(world):
    return Site(world)


@from_the_binlog
def test_the_binlog_tells_every_type_as_the_source_would(site):
    own = ("vc VARCHAR(100) COMPRESSED, bc TEXT COMPRESSED" if site.source.is_mariadb else
           "vec VECTOR(3), after_vec VARCHAR(7) CHARACTER SET latin1")
    site.write(f"CREATE TABLE hf.types ({TYPES}, {own}, PRIMARY KEY (part(7), id)); "
               "INSERT INTO hf.types (id, part, `ünï  cödé`) VALUES (1, 'x', 1)")
    site.check_columns("types")
    site.check_same("SELECT COLUMN_NAME, DATA_TYPE, COLUMN_TYPE, COLLATION_NAME, CHARACTER_SET_NAME, IS_NULLABLE, "
                    "COLUMN_KEY, ORDINAL_POSITION FROM information_schema.columns "
                    "WHERE table_schema = 'hf' AND table_name = 'types' ORDER BY ORDINAL_POSITION")
    site.check_same("select column_name, Column_Type from INFORMATION_SCHEMA.COLUMNS "
                    "where TABLE_NAME='types' and TABLE_SCHEMA='hf' order by ordinal_position")
    site.check_same("SHOW COLUMNS FROM hf.types LIKE 'b%'")
    site.check_same("DESC hf.types")

    site.check_refused("SHOW COLUMNS FROM hf.plain", "GRANT REFERENCES ON", "binlog_row_metadata=FULL")
    site.check_refused("SHOW CREATE TABLE hf.types", "GRANT REFERENCES ON")
    site.check_refused("SELECT COLUMN_NAME FROM INFORMATION_SCHEMA.COLUMNS WHERE TABLE_SCHEMA = 'hf' "
                       "AND TABLE_NAME = 'types' AND DATA_TYPE = 'int'", "GRANT REFERENCES ON")


@from_the_binlog
def test_the_binlog_tells_every_collation_as_the_source_would(site):
    name = "FULL_COLLATION_NAME" if site.source.flavour == MARIADB_11 else "COLLATION_NAME"
    table = "COLLATION_CHARACTER_SET_APPLICABILITY" if site.source.is_mariadb else "COLLATIONS"
    collations = site.source.sql(f"SELECT DISTINCT CHARACTER_SET_NAME, {name} FROM INFORMATION_SCHEMA.{table} "
                                 "WHERE CHARACTER_SET_NAME IS NOT NULL")
    assert len(collations) > 200
    for first in range(0, len(collations), 200):
        columns = ", ".join(f"c{number} VARCHAR(2) CHARACTER SET {charset} COLLATE {collation}"
                            for number, (charset, collation) in enumerate(collations[first:first + 200]))
        site.write(f"CREATE TABLE hf.from{first} (id INT, {columns}); INSERT INTO hf.from{first} (id) VALUES (1)")
        site.check_columns(f"from{first}")


@from_the_binlog
def test_the_last_write_to_a_table_is_found_in_the_newest_64_mib(site):
    packed = "" if site.source.is_mariadb else "SET binlog_transaction_compression = ON;"
    site.write(f"CREATE TABLE hf.second (id INT NOT NULL PRIMARY KEY, v VARCHAR(9)); {packed} BEGIN; "
               "INSERT INTO hf.plain VALUES (2); INSERT INTO hf.second VALUES (1, REPEAT('x', 9)); COMMIT")
    site.check_columns("second")
    site.write(f"CREATE TABLE hf.big (id INT, b LONGBLOB); {packed} INSERT INTO hf.big VALUES " +
               ", ".join(["(1, REPEAT('0', 14000000))"] * 5))
    site.check_refused("SHOW COLUMNS FROM hf.second", "GRANT REFERENCES ON", "binlog_row_metadata=FULL")

    site.write("CREATE TABLE hf.old (id INT, v VARCHAR(9)); INSERT INTO hf.old VALUES (1, ''); "
               "INSERT INTO hf.big VALUES (6, REPEAT('x', 9000000)); FLUSH LOGS; "
               "INSERT INTO hf.big VALUES (7, REPEAT('x', 5000000))")
    site.check_columns("old")
    site.check_columns("big")
    site.write("CREATE TABLE hf.new (id INT); INSERT INTO hf.new VALUES (1); "
               "ALTER TABLE hf.new ADD COLUMN more INT; INSERT INTO hf.new VALUES (1, 1)")
    site.check_columns("new")

    site.source.kill()
    assert [row[0] for row in site.node.sql("SHOW COLUMNS FROM hf.new")] == ["id", "more"]
    with open(site.node.binlogs()[-1], "r+b") as file:  # the damaged event may be a later write to hf.old
        file.seek(1000000)
        file.write(b"y")
    site.check_refused("SHOW COLUMNS FROM hf.old", "the source cannot be asked")
    site.node.stop()
