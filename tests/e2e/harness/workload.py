"""Statements that write many kinds of events to a binlog, and that a replica of the same flavour can apply."""

STATEMENTS = """
CREATE DATABASE hf_work;
USE hf_work;
CREATE TABLE plain (id INT NOT NULL PRIMARY KEY, v VARCHAR(200), n DECIMAL(12,3), t DATETIME) ENGINE=InnoDB;
INSERT INTO plain VALUES (1, 'one', 1.5, '2001-02-03 04:05:06');
INSERT INTO plain VALUES (2, 'two', -2, NULL), (3, 'three', 3.25, NULL), (4, NULL, NULL, NULL);
BEGIN; INSERT INTO plain VALUES (5, 'five', 5, NULL); UPDATE plain SET v = CONCAT(v, '!') WHERE id < 4;
    DELETE FROM plain WHERE id = 2; COMMIT;
BEGIN; INSERT INTO plain VALUES (6, 'gone', 6, NULL); ROLLBACK;
BEGIN; INSERT INTO plain VALUES (7, 'kept', 7, NULL); SAVEPOINT s; INSERT INTO plain VALUES (8, 'gone', 8, NULL);
    ROLLBACK TO s; COMMIT;
ALTER TABLE plain ADD COLUMN extra INT DEFAULT 9;
{copy};
ALTER TABLE copied ADD PRIMARY KEY (id);
FLUSH LOGS;
XA START 'x1'; INSERT INTO plain (id, v) VALUES (20, 'xa committed'); XA END 'x1'; XA PREPARE 'x1'; XA COMMIT 'x1';
XA START 'x2'; INSERT INTO plain (id, v) VALUES (21, 'xa rolled back'); XA END 'x2'; XA PREPARE 'x2'; XA ROLLBACK 'x2';
XA START 'x3'; INSERT INTO plain (id, v) VALUES (22, 'one phase'); XA END 'x3'; XA COMMIT 'x3' ONE PHASE;
CREATE TABLE big (id INT NOT NULL PRIMARY KEY, b LONGTEXT) ENGINE=InnoDB;
INSERT INTO big VALUES (1, REPEAT('abcdefgh', 400000));
BEGIN; INSERT INTO big SELECT id + 1, b FROM big; INSERT INTO big SELECT id + 2, REVERSE(b) FROM big; COMMIT;
CREATE TABLE keyless (a INT, b INT) ENGINE=InnoDB;
INSERT INTO keyless VALUES (1, 1), (2, 2), (3, 3);
UPDATE keyless SET b = b + 10;
FLUSH LOGS;
FLUSH LOGS;
CREATE VIEW seen AS SELECT id, v FROM plain;
CREATE TRIGGER stamp BEFORE INSERT ON plain FOR EACH ROW SET NEW.t = COALESCE(NEW.t, '2020-01-01 00:00:00');
INSERT INTO plain (id, v) VALUES (30, 'ünïcödé');
DROP TABLE keyless;
"""


def write_workload(server):
    """One client runs the statements one after the other."""
    copy = "CREATE TABLE copied AS SELECT * FROM plain"
    if server.flavour == "mysql-5.7":  # it does not allow that with GTIDs
        copy = (
            "CREATE TABLE copied LIKE plain; INSERT INTO copied SELECT * FROM plain; "
            "ALTER TABLE copied DROP PRIMARY KEY"
        )
    server.sql(STATEMENTS.format(copy=copy).strip())
