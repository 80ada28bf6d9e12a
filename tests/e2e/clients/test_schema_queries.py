"""The schema queries that a node forwards to the source for accounts without the relay."""
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import BOTH, MARIADB, MYSQL, PASSWORD, SqlError, flavours, wait_for
from harness.sql import Session

TABLES = """
    CREATE DATABASE shop; CREATE DATABASE crm CHARACTER SET latin1; CREATE DATABASE `it's empty`;
    CREATE TABLE shop.orders (id INT UNSIGNED, line INT, item VARCHAR(20) CHARACTER SET latin1 DEFAULT 'it''s',
        kind ENUM('a', 'b'), at DATETIME(3), more JSON, PRIMARY KEY (line, id), KEY (item)) COMMENT 'größer';
    CREATE TABLE shop.`no key` (a INT); CREATE VIEW shop.recent AS SELECT id FROM shop.orders;
    CREATE TABLE crm.people (id INT PRIMARY KEY, notes JSON); CREATE TABLE crm.salaries (id INT PRIMARY KEY, secret JSON)"""


def catalog_queries(server, databases):
    tables = ("SELECT TABLES.TABLE_NAME, CCSA.CHARACTER_SET_NAME FROM INFORMATION_SCHEMA.TABLES LEFT JOIN "
              "information_schema.COLLATION_CHARACTER_SET_APPLICABILITY AS CCSA ON TABLES.TABLE_COLLATION = "
              "CCSA.COLLATION_NAME WHERE TABLES.TABLE_SCHEMA = ? ")
    columns = ("SELECT TABLE_NAME,COLUMN_NAME, DATA_TYPE, CHARACTER_SET_NAME, ORDINAL_POSITION, COLUMN_TYPE, "
               "DATETIME_PRECISION, COLUMN_KEY FROM `information_schema`.`COLUMNS` WHERE TABLE_SCHEMA = ? "
               "ORDER BY TABLE_NAME, ORDINAL_POSITION")
    keys = ("SELECT TABLE_NAME, COLUMN_NAME, ORDINAL_POSITION FROM information_schema.KEY_COLUMN_USAGE WHERE "
            "CONSTRAINT_NAME = 'PRIMARY' AND TABLE_SCHEMA = ? ORDER BY TABLE_NAME, ORDINAL_POSITION")
    schemata = "SELECT SCHEMA_NAME, DEFAULT_CHARACTER_SET_NAME FROM INFORMATION_SCHEMA.SCHEMATA"
    return [f"{schemata} ORDER BY SCHEMA_NAME", f"{schemata} WHERE SCHEMA_NAME IN ('shop') ORDER BY SCHEMA_NAME",
            *(text.replace("?", "'%s'" % name.replace("'", "''")) for name in databases for text in (tables, columns, keys)),
            tables.replace("?", "'shop'") + " AND TABLES.TABLE_NAME IN ('orders')",
            *(["SELECT CONSTRAINT_SCHEMA, TABLE_NAME, CONSTRAINT_NAME, CHECK_CLAUSE from INFORMATION_SCHEMA.CHECK_CONSTRAINTS "
               "where CHECK_CLAUSE LIKE 'json_valid(%)'"] if server.is_mariadb else [])]


def login(endpoint, user="cdc"):
    return Session(host=endpoint.host, port=endpoint.port, user=user, password=PASSWORD, charset="utf8mb4")


def answer(session, statement):
    """The number of the error, or the headings and the rows."""
    session.columns = []
    try:
        rows = session.sql(statement)
    except SqlError as error:
        return error.args[0]
    return session.columns, rows if "ORDER BY" in statement else sorted(rows, key=repr)


@pytest.fixture
def site(world):
    """A source with tables, and a node that follows it. Both have the account `cdc`."""
    cluster = world.cluster()
    source = world.protected_source(cluster, options=["--sql-mode=STRICT_TRANS_TABLES,NO_ZERO_DATE"])
    source.sql(TABLES, charset="utf8mb4")
    source.add_user("cdc", "SELECT, RELOAD, LOCK TABLES, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.*")
    cluster.add_user("cdc", "replica,monitor")
    node = cluster.followers()[0]
    wait_for(lambda: node.value("SELECT @@sql_mode"), source.value("SELECT @@sql_mode"))
    return source, node


@flavours(full=BOTH)
def test_no_answer_is_silently_empty(site):
    source, node = site
    lists = ["SHOW DATABASES", "SHOW TABLES FROM crm", "SHOW TABLE STATUS FROM crm", *catalog_queries(source, ["crm"])]
    others = ["SHOW CREATE TABLE crm.people", "SHOW COLUMNS FROM crm.people", "SHOW INDEX FROM crm.people"]
    with login(node) as session:
        def errors(statements):
            return {answer(session, text) if isinstance(answer(session, text), int) else text for text in statements}

        assert errors(lists + others) == {1142}
        with pytest.raises(SqlError, match="GRANT REFERENCES ON"):
            session.sql("SHOW DATABASES")

        source.sql("GRANT REFERENCES ON shop.* TO follower")  # now the source shows a list, but without crm
        assert errors(lists + others) == {1142}
        assert len(session.sql("SHOW COLUMNS FROM shop.orders")) == 6

        source.sql("GRANT SHOW VIEW, TRIGGER, INDEX, CREATE ON *.* TO follower")  # it lists all tables, but no columns
        assert errors(lists + others[1:2]) == {1142}
        source.sql("GRANT REFERENCES (id) ON crm.people TO follower")  # and now one column of two
        assert errors(lists + others[1:2]) == {1142}
        source.sql("REVOKE SHOW VIEW, TRIGGER, INDEX, CREATE ON *.* FROM follower")
        if not source.is_mariadb:
            source.sql("SET GLOBAL partial_revokes = ON; GRANT REFERENCES ON *.* TO follower")
            assert session.sql("SHOW DATABASES")
            source.sql("REVOKE REFERENCES ON crm.* FROM follower")
            assert errors(lists) == {1142}
            source.sql("REVOKE REFERENCES ON *.* FROM follower")

        source.sql("CREATE ROLE looker; GRANT REFERENCES ON *.* TO looker; GRANT looker TO follower; "
                   f"SET DEFAULT ROLE looker {'FOR' if source.is_mariadb else 'TO'} follower")
        assert all(session.sql(text) for text in lists + others)
        assert session.sql("SHOW TABLES FROM `it's empty`") == []
        assert errors(["SHOW TABLES FROM nosuch"]) == {1049}
        assert errors(["SHOW CREATE TABLE shop.nosuch", "SHOW COLUMNS FROM shop.nosuch",
                       "SHOW COLUMNS FROM shop.nosuch LIKE 'a'"]) == {1146}
        source.sql(r"CREATE TABLE shop.odd (a CHAR(9) DEFAULT 'a\\n\n\r''\0b', b CHAR(9) DEFAULT 'NULL', c INT, d INT DEFAULT 1)")
        with login(source) as at_source:
            for statement in ["DESCRIBE shop.odd", "SHOW COLUMNS FROM shop.odd LIKE 'B%'", "SHOW COLUMNS FROM shop.odd LIKE 'z'"]:
                assert answer(session, statement) == answer(at_source, statement)

        source.kill()
        assert errors(lists + others) == {1105}


@flavours(full=MARIADB, soak=BOTH)
def test_a_client_cannot_read_rows_or_take_locks_with_the_rights_of_the_cluster(world, site):
    source, node = site
    source.sql("INSERT INTO crm.salaries VALUES (4711, NULL); GRANT ALL ON *.* TO follower; "
               "CREATE FUNCTION crm.peek() RETURNS INT DETERMINISTIC RETURN (SELECT id FROM crm.salaries); "
               "SET GLOBAL init_connect = 'SET NAMES gbk, autocommit = 0', GLOBAL sql_select_limit = 1")
    tables, peek = "FROM information_schema.TABLES", "(SELECT id FROM crm.salaries)"
    with login(node) as session:
        for statement in [
                f"SELECT 1 --/**/ '\n, {peek} {tables} LIMIT 1 -- ' {tables} LIMIT 1",  # a server would see a comment
                f"SELECT {'(' * 40}TABLE_NAME{' IN (1, 1.0, 0x31))' * 40} {tables}",
                f"SELECT 1 {tables} WHERE VERSION = 1e0INTO OUTFILE '{world.dir}/stolen'",
                f"SELECT crm.peek() {tables}", f"SELECT `crm` . `peek` () {tables}", f"SELECT {peek} {tables}",
                f"SELECT id {tables} JOIN crm.salaries", f"SELECT id {tables} t, crm.salaries",
                f"SELECT 1 {tables} JOIN information_schema.COLLATION_CHARACTER_SET_APPLICABILITY c ON 1 = 1",
                f"SELECT GET_LOCK('a', 0) {tables}", f"SELECT 1 {tables} FOR UPDATE", f"SELECT 1 {tables} LIMIT 1 INTO @a",
                f"SELECT REPLACE(TABLE_NAME, 'a', 'aaaaaaaa') {tables}", f"SHOW TABLES FROM shop WHERE {peek}",
                "SHOW DATABASES WHERE SLEEP(9)", "SHOW TABLE STATUS FROM shop WHERE crm.peek()",
                "FLUSH TABLES WITH READ LOCK", "LOCK TABLES shop.orders WRITE", "LOCK INSTANCE FOR BACKUP"]:
            assert isinstance(answer(session, statement), int), statement
        assert len(session.sql("SHOW COLUMNS FROM shop.orders")) == 6
        assert not (world.dir / "stolen").exists()


@flavours(full=MYSQL, soak=BOTH)
def test_the_source_never_runs_two_statements_of_a_node(world):
    cluster = world.cluster()
    source = world.protected_source(cluster, cable=True)
    cluster.add_user("cdc", "replica")
    values = ", ".join(f"'{'a' * 245}{i}'" for i in range(100))
    source.sql("GRANT REFERENCES ON *.* TO follower; CREATE DATABASE shop; " +
               "; ".join(f"CREATE TABLE shop.t{i} (e ENUM({values}))" for i in range(150)))
    slow = ("SELECT COUNT(*) FROM information_schema.COLUMNS WHERE " +
            " OR ".join(f"COLUMN_TYPE LIKE '%{'a' * (150 + i)}_b%'" for i in range(64)))  # takes minutes

    def running():
        return source.value("SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT COUNT(*) FROM%COLUMNS%' "
                            "AND USER = 'follower'")

    with login(cluster[1]) as first, login(cluster[1]) as second, ThreadPoolExecutor() as pool:
        asked = pool.submit(answer, first, slow)
        wait_for(running, 1)
        source.cable.disconnect()
        assert asked.result() == 1105
        with pytest.raises(SqlError, match="still working"):
            second.sql(slow)
        assert running() == 1

        wait_for(running, 0, seconds=30)  # the source's time limit ends it
        assert second.sql("SHOW DATABASES LIKE 'shop'") == [("shop",)]


@flavours(full=BOTH)
def test_an_account_that_is_limited_to_tables_learns_only_about_those(site):
    source, node = site
    source.sql("GRANT REFERENCES ON *.* TO follower; CREATE DATABASE salaries; CREATE TABLE salaries.t (secret INT)")
    node.holdfast("user", "add", "few", "--role", "replica,monitor", "--tables", "shop.*,crm.people,crm.b?ch_r", input=PASSWORD)
    wait_for(lambda: "few" in str(node.sql("SHOW USERS")), True)
    source.add_user("few", "REFERENCES ON shop.*")
    source.sql("CREATE TABLE crm.büch_r (a INT, FOREIGN KEY (a) REFERENCES crm.people (id)); "
               "CREATE TABLE crm.bücher (secret INT); CREATE TABLE crm.People (secret INT); "
               "GRANT REFERENCES ON crm.people TO few; GRANT REFERENCES ON crm.büch_r TO few", charset="utf8mb4")
    tables = "FROM information_schema.TABLES"
    columns = "SELECT COLUMN_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'crm' AND TABLE_NAME = "
    with login(node, "few") as session, login(source, "few") as at_source:
        assert sorted(session.sql("SHOW DATABASES")) == [("crm",), ("shop",)]
        for statement in ["SHOW FULL TABLES IN crm where Table_Type = 'BASE TABLE'", "SHOW TABLES FROM salaries",
                          "SHOW CREATE TABLE crm.people", "SHOW CREATE TABLE crm.salaries",
                          "SHOW INDEX FROM crm.salaries", "SHOW COLUMNS FROM crm.salaries", "DESCRIBE salaries.t",
                          f"SELECT TABLE_NAME {tables} WHERE TABLE_SCHEMA IN ('crm', 'shop') ORDER BY 1 DESC LIMIT 1, 2",
                          f"SELECT 'shop' AS TABLE_SCHEMA, TABLE_NAME {tables} WHERE TABLE_SCHEMA = 'crm'",
                          f"SELECT COUNT(*) {tables} WHERE TABLE_SCHEMA = 'crm' OR TABLE_NAME = 'salaries'",
                          f"SELECT DISTINCT TABLE_SCHEMA {tables} WHERE TABLE_SCHEMA LIKE 's%'",
                          f"SELECT TABLE_NAME {tables} WHERE TABLE_SCHEMA = 'crm' AND TABLE_NAME = 'salaries'",
                          f"SELECT TABLE_NAME {tables} WHERE TABLE_SCHEMA = 'shop' AND TABLE_NAME = 'orders'",
                          f"SELECT TABLE_NAME {tables} WHERE TABLE_SCHEMA = 'shop' AND ENGINE <> 'x' OR TABLE_NAME = 'people'",
                          "SHOW FULL TABLES FROM shop WHERE Table_type = 'VIEW' AND Tables_in_shop LIKE 'r%'",
                          *catalog_queries(source, ["crm", "shop", "salaries"])[1:-1]]:
            assert answer(session, statement) == answer(at_source, statement), statement

        assert answer(session, "SHOW TABLES FROM nosuch") == 1044
        session.sql("USE nosuch; USE crm")
        for statement in ["SHOW TABLES", "SHOW TABLE STATUS", *catalog_queries(source, ["crm"]), *(
                f"SELECT * FROM information_schema.{name}" for name in
                ("SCHEMATA", "TABLES", "COLUMNS", "STATISTICS", "KEY_COLUMN_USAGE", "TABLE_CONSTRAINTS"))]:
            rows = str(session.sql(statement))
            assert rows != "[]" and not re.search("salaries|secret", rows), statement
        assert session.sql("SHOW TABLES LIKE '%e%'") == [("people",)]
        assert [row[0] for row in session.sql("SHOW TABLE STATUS LIKE 'peo%'")] == ["people"]
        assert session.sql("SHOW DATABASES LIKE 's%'") == [("shop",)]
        for name in ("TABLE_CONSTRAINTS", "REFERENTIAL_CONSTRAINTS", "KEY_COLUMN_USAGE"):
            assert session.sql(f"SELECT TABLE_NAME FROM information_schema.{name} WHERE CONSTRAINT_SCHEMA = 'crm' "
                               "AND CONSTRAINT_NAME LIKE '%ibfk%'") == [("büch_r",)]
        checks = answer(session, "SELECT * FROM information_schema.CHECK_CONSTRAINTS")
        assert "notes" in str(checks) and "secret" not in str(checks) if source.is_mariadb else checks == 1235

        # Hidden rows do not count against the size of an answer.
        large = "SELECT " + ", ".join([f"'{'x' * 250}' AS a"] * 60) + " FROM information_schema.COLUMNS"
        assert len(session.sql(large)) == 11
        with login(node) as unlimited:
            assert answer(unlimited, large) == 1105

        # Without the source, the columns come from the binlog.
        source.sql("SET GLOBAL binlog_row_metadata = FULL; INSERT INTO crm.people VALUES (1, NULL); "
                   "INSERT INTO crm.salaries VALUES (1, NULL)")
        node.wait_files_equal(source)
        source.kill()
        assert session.sql(columns + "'people'") == [("id",), ("notes",)]
        assert answer(session, columns + "'salaries'") == 1105
        assert len(node.sql(columns + "'salaries'")) == 2
