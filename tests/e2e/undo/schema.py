"""Random tables, and values for their columns.

A value is always an SQL literal, in a history and in a snapshot. Two values of a snapshot are the same bytes
exactly if their literals are equal. Each table has a column `tag`, which tells its rows apart whatever happens
to their keys. It has no index, so it means nothing to the server or to the command.
"""

from dataclasses import dataclass, field

from harness import MARIADB_11, MYSQL_5_7, MYSQL_9_7

NULL = "NULL"


def quote(text):
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"


@dataclass
class Type:
    sql: str
    values: object = ()  # a list of literals; for a key, a function that makes a different literal of each number
    read: str = "QUOTE(CAST({} AS CHAR))"  # an expression that gives the exact literal
    ignores_case: bool = False
    ignores_padding: bool = False
    is_blob: bool = False  # binlog_row_image=NOBLOB leaves it out
    prefix: int = 0  # an index has only so many characters

    def fold(self, literal):
        """Values that an index takes for equal have the same result."""
        if not literal.startswith("'"):
            return literal
        text = literal[1:-1][: self.prefix or None]
        text = text.rstrip(" ") if self.ignores_padding else text
        return text.lower() if self.ignores_case else text


NUMBER = "CAST({} + 0 AS CHAR)"
DOUBLE = "CAST({} * 1e0 AS CHAR)"  # a FLOAT itself is printed with six digits
BYTES = "CONCAT('x''', HEX(CAST({} AS BINARY)), '''')"
KEY_TEXT = "QUOTE(CONVERT({} USING utf8mb4))"
INT = Type("INT", ["0", "1", "2", "-1", "1000"], NUMBER)

COLLATIONS = {  # with characters that are hard in each; in gbk and sjis a second byte is a backslash
    "utf8mb4_general_ci": "é😀",
    "utf8mb4_bin": "ß😀",
    "utf8mb4_unicode_ci": "ß",
    "utf8_general_ci": "é€",
    "latin1_swedish_ci": "é€",
    "latin1_bin": "ÿ",
    "ascii_general_ci": "~",
    "cp1251_general_ci": "я",
    "gbk_chinese_ci": "乗",
    "sjis_japanese_ci": "表",
    "utf16_general_ci": "é😀",
    "ucs2_bin": "é",
    "utf32_bin": "😀",
}


def integer_type(rng, flavour):
    name, bits = rng.choice([("TINYINT", 8), ("SMALLINT", 16), ("MEDIUMINT", 24), ("INT", 32), ("BIGINT", 64)])
    half = 1 << bits - 1
    if rng.random() < 0.5:
        return Type(name, [str(n) for n in (-half, -1, 0, 1, 42, half - 2, half - 1)], NUMBER)
    return Type(
        f"{name} UNSIGNED{rng.choice(['', '', ' ZEROFILL'])}",
        [str(n) for n in (0, 1, half - 1, half, 2 * half - 2, 2 * half - 1)],
        NUMBER,
    )


def fraction_type(rng, flavour):
    digits, scale = rng.choice([(1, 0), (5, 5), (10, 2), (18, 9), (19, 10), (65, 0), (65, 30)])
    most, least = f"0{'9' * (digits - scale)}.{'9' * scale}0", f"0.{'0' * (scale - 1)}1"
    return rng.choice(
        [
            Type(f"DECIMAL({digits},{scale})", ["0", most, f"-{most}", least, f"-{least}", "0.5", "-1"], NUMBER),
            Type(
                "FLOAT",
                ["0", "16777216", "16777218", "1.2345678", "1.2345679", "-3.402823e38", "1.2e-38", "1e-45"],
                DOUBLE,
            ),
            Type("FLOAT(7,3)", ["0", "0.1", "9999.999", "-1234.567"], DOUBLE),
            Type(
                "DOUBLE",
                ["0", "0.1", "0.30000000000000004", "0.3", "-1.7976931348623157e308", "5e-324", "1e15"],
                DOUBLE,
            ),
        ]
    )


def time_type(rng, flavour):
    digits = rng.randrange(7)

    def times(*texts):
        return [quote(text[: len(text) - 6 + digits].rstrip(".") if "." in text else text) for text in texts]

    return rng.choice(
        [
            Type("DATE", times("0000-00-00", "1000-01-01", "2024-02-29", "2023-02-31", "2020-00-00", "9999-12-31")),
            Type("YEAR", ["0", "1901", "2000", "2155"], NUMBER),
            Type(
                f"TIME({digits})",
                times("-838:59:59", "838:59:59", "00:00:00", "-00:00:01.000001", "-00:00:00.999999", "12:34:56.789012"),
            ),
            Type(
                f"DATETIME({digits})",
                times(
                    "0000-00-00 00:00:00",
                    "1000-01-01 00:00:00",
                    "2021-03-28 02:30:00.500000",
                    "2023-02-31 01:02:03",
                    "9999-12-31 23:59:59.999999",
                ),
            ),
            Type(
                f"TIMESTAMP({digits})",
                times(
                    "0000-00-00 00:00:00",
                    "1970-01-01 00:00:01",
                    "2021-10-31 00:30:00.000001",
                    "2021-10-31 01:30:00.500000",
                    "2038-01-19 03:14:07.999999",
                ),
            ),
        ]
    )


def text_type(rng, flavour):
    collation = rng.choice(list(COLLATIONS))
    charset = collation.split("_")[0]
    name = rng.choice(
        ["CHAR(10)", "CHAR(100)", "VARCHAR(20)", "VARCHAR(300)", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT"]
    )
    values = [quote(text) for text in ("", " ", "abc", "ABC", "abc ", "NULL", "a'b\\c\"%", COLLATIONS[collation])]
    values += ["'a\\0b\\r\\n\\Z'", f"REPEAT('xy', {rng.choice([127, 128, 400, 33000])})"]
    return Type(
        f"{name} CHARACTER SET {charset} COLLATE {collation}",
        values,
        f"CONCAT('_{charset} ', {BYTES})",
        is_blob="TEXT" in name,
    )


def binary_type(rng, flavour):
    name = rng.choice(
        ["BINARY(4)", "BINARY(255)", "VARBINARY(8)", "VARBINARY(300)", "TINYBLOB", "BLOB", "MEDIUMBLOB", "LONGBLOB"]
    )
    return Type(
        name,
        [
            "''",
            "x'00'",
            "x'0000'",
            "x'61'",
            "x'6120'",
            "x'41'",
            "x'ff5c27fe'",
            f"REPEAT(x'c3', {rng.choice([255, 256, 66000])})",
        ],
        BYTES,
        is_blob="BLOB" in name,
    )


def bits_type(rng, flavour):
    bits, members = rng.choice([1, 7, 8, 9, 33, 64]), rng.choice([3, 300])
    return rng.choice(
        [
            Type(f"BIT({bits})", [str(n) for n in (0, 1, 1 << bits - 1, (1 << bits) - 1)], NUMBER),
            Type(
                "ENUM('2','1','it''s'" + "".join(f",'e{n}'" for n in range(3, members)) + ")",
                ["0", "1", "2", "3", str(members)],
                NUMBER,
            ),
            Type(
                "SET(" + ",".join(f"'s{n}'" for n in range(bits)) + ")",
                [str(n) for n in (0, 1, 1 << bits - 1, (1 << bits) - 1)],
                "CAST(CAST({} AS UNSIGNED) AS CHAR)",
            ),
        ]
    )


def json_type(rng, flavour):
    values = [
        quote(text)
        for text in (
            "null",
            "1",
            "1.0",
            '"é😀"',
            "[]",
            '{"d": 1}',
            '{"d": "text", "a": [1, {}]}',
            '{"d": 18446744073709551615, "e": -1e300}',
        )
    ]
    values += [
        "JSON_OBJECT('d', 1.50)",
        "JSON_OBJECT('d', DATE '2020-01-02')",
        "JSON_OBJECT('d', '2020-01-02')",
        f"JSON_OBJECT('d', 7, 'long', REPEAT('x', {rng.choice([200, 66000])}))",
    ]
    if flavour.startswith("mariadb"):
        return Type("JSON", values, f"CONCAT('_utf8mb4 ', {BYTES})", is_blob=True)
    # The text does not tell a DECIMAL from a DOUBLE, or a DATE from a string.
    return Type(
        "JSON",
        values,
        "CONCAT(IF({0} IS NULL, NULL, QUOTE(CAST({0} AS CHAR))), ' /* ', "
        "IFNULL(JSON_TYPE(JSON_EXTRACT({0}, '$.d')), ''), ' */')",
        is_blob=True,
    )


def rare_type(rng, flavour):
    shapes = [f"ST_GeomFromText('{text}')" for text in ("POINT(0 0)", "POINT(1.5 -2)", "LINESTRING(0 0,1 1)")]
    types = [
        Type("GEOMETRY", [*shapes, "ST_GeomFromText('POINT(1 2)', 4326)"], BYTES, is_blob=True),
        Type("POINT", shapes[:2], BYTES, is_blob=True),
    ]
    if flavour.startswith("mariadb"):
        types += [
            Type("INET6", ["'::'", "'::1'", "'2001:db8::'", "'::ffff:1.2.3.4'"]),
            Type("INET4", ["'0.0.0.0'", "'10.0.0.0'", "'255.255.255.255'"]),
            Type(
                "UUID",
                [
                    "'00000000-0000-0000-0000-000000000000'",
                    "'123e4567-e89b-12d3-a456-426655440000'",
                    "'f47ac10b-58cc-4372-a567-0e02b2c3d400'",
                ],
            ),
            Type("VARCHAR(500) COMPRESSED", ["''", "'abc'", "REPEAT('ab', 200)"], BYTES),
            Type("BLOB COMPRESSED", ["''", "x'00'", "REPEAT('ab', 2000)"], BYTES, is_blob=True),
        ]
    if flavour in (MYSQL_9_7, MARIADB_11):
        types.append(
            Type(
                "VECTOR(2)",
                ["x'0000803f00000040'", "x'0000000000000000'", "x'000080bf0000803f'"],
                BYTES,
                is_blob=flavour == MYSQL_9_7,
            )
        )
    return rng.choice(types)


VALUE_TYPES = [
    integer_type,
    fraction_type,
    time_type,
    time_type,
    text_type,
    text_type,
    binary_type,
    bits_type,
    json_type,
    rare_type,
]


def key_type(rng, flavour):
    collation = rng.choice(list(COLLATIONS))
    no_pad = "utf8mb4_general_nopad_ci" if flavour.startswith("mariadb") else "utf8mb4_0900_ai_ci"
    if flavour != MYSQL_5_7 and rng.random() < 0.2:
        collation = no_pad
    name = "VARCHAR(20)" if collation == no_pad else rng.choice(["VARCHAR(20)", "CHAR(12)"])
    ending = rng.choice(["", COLLATIONS.get(collation, "é"), "'", ",a=\\"])
    text = Type(
        f"{name} CHARACTER SET {collation.split('_')[0]} COLLATE {collation}",
        lambda n: quote(f"k{n:03}{ending}"),
        KEY_TEXT,
        collation.endswith("_ci"),
        collation != no_pad,
    )
    return rng.choice(
        [Type("INT", str, NUMBER)] * 5
        + [text] * 5
        + [
            Type("BIGINT UNSIGNED", lambda n: str((1 << 64) - 2000 + n), NUMBER),
            Type("SMALLINT", lambda n: str(n - 20), NUMBER),
            Type("DECIMAL(30,4)", lambda n: f"{10**20}.{n:04}", NUMBER),
            Type("BINARY(4)", lambda n: f"x'ff{n:04x}00'", BYTES),
            Type("VARBINARY(9)", lambda n: f"x'{n:04x}27'", BYTES),
            Type("DATETIME(3)", lambda n: f"'2020-01-01 00:00:{n // 1000:02}.{n % 1000:03}'"),
            Type("TIMESTAMP", lambda n: f"'2020-01-01 00:{n // 60:02}:{n % 60:02}'"),
        ]
    )


@dataclass
class Column:
    name: str
    type: Type
    nullable: bool = False
    more: str = ""  # the rest of its definition

    def definition(self):
        return f"`{self.name}` {self.type.sql} {'NULL' if self.nullable else 'NOT NULL'} {self.more}".rstrip()


@dataclass(eq=False)
class ForeignKey:
    name: str
    child: Table
    columns: list
    parent: Table
    parent_columns: list
    on_delete: str
    on_update: str


@dataclass(eq=False)
class Table:
    name: str
    columns: dict = field(default_factory=dict)  # without the generated ones
    generated: dict = field(default_factory=dict)  # name: expression
    key: list = field(default_factory=list)  # the primary key, or the unique key that stands for it
    uniques: list = field(default_factory=list)  # the other unique keys
    plain: list = field(default_factory=list)  # the columns that are in no unique or foreign key
    parents: list = field(default_factory=list)  # foreign keys
    children: list = field(default_factory=list)
    stamp: str = None  # the column with ON UPDATE CURRENT_TIMESTAMP
    has_triggers: bool = False
    statements: list = field(default_factory=list)  # they create the table

    def __repr__(self):
        return self.name

    def add(self, *arguments, **options):
        column = Column(*arguments, **options)
        self.columns[column.name] = column
        return column.name

    def fold(self, row, names):
        """The entry of a row in an index. None if a part is NULL: such an entry equals no other."""
        if any(row[name] == NULL for name in names):
            return None
        return tuple(self.columns[name].type.fold(row[name]) for name in names)

    def select(self, names):
        return ", ".join(
            f"IF(`{name}` IS NULL, 'NULL', {self.columns[name].type.read.format(f'`{name}`')})" for name in names
        )


def random_table(rng, flavour, name, earlier):
    table, clauses = Table(name), []
    partitioned = rng.random() < 0.12
    table.add("tag", INT)
    key = [table.add(f"k{n}", key_type(rng, flavour)) for n in range(rng.choice([1, 1, 1, 2, 3]))]
    if rng.random() < 0.993 or partitioned:
        table.key = key
        primary = rng.random() < 0.9 or partitioned
        clauses.append(f"{'PRIMARY KEY' if primary else 'UNIQUE KEY the_key'} ({', '.join(key)})")
        if table.columns["k0"].type.sql == "INT" and rng.random() < 0.5:
            table.columns["k0"].more = "AUTO_INCREMENT"

    for n in range(0 if partitioned else rng.choice([0, 0, 1, 1, 2])):
        # With a primary key the column may be NOT NULL. Without one, that would make this key stand for it.
        unique = [
            table.add(f"u{n}{part}", key_type(rng, flavour), not (table.key and primary) or rng.random() < 0.6)
            for part in "ab"[: rng.choice([1, 1, 2])]
        ]
        first = table.columns[unique[0]].type
        first.prefix = 4 if first.read == KEY_TEXT and rng.random() < 0.3 else 0
        table.uniques.append(unique)
        clauses.append(f"UNIQUE KEY u{n} ({', '.join([unique[0] + '(4)' * bool(first.prefix), *unique[1:]])})")

    for n in range(rng.randint(2, 7)):
        # Without a key a replica has to find a row by its values, and fails to with some types.
        makers = VALUE_TYPES[:-1] if partitioned else VALUE_TYPES if table.key else [integer_type]
        kind = rng.choice(makers)(rng, flavour)
        invisible = flavour != MYSQL_5_7 and rng.random() < 0.1
        # Older servers give a TIMESTAMP NOT NULL an ON UPDATE clause by themselves.
        nullable = invisible or kind.sql.startswith("TIMESTAMP") or rng.random() < 0.7
        table.plain.append(table.add(rng.choice([f"c{n}", f"c{n}", f"ç {n}"]), kind, nullable, "INVISIBLE" * invisible))
    for column in table.columns.values():
        if column.type.sql == "TIMESTAMP" and not column.nullable:
            column.more = "DEFAULT '2001-01-01 00:00:00'"
    table.plain.append(table.add("n", INT))
    if rng.random() < 0.3:
        clauses.append("KEY by_n (n)")
    if rng.random() < 0.35:
        kind, digits = rng.choice(["TIMESTAMP", "DATETIME"]), rng.choice([0, 3, 6])
        table.stamp = table.add(
            "stamp",
            Type(f"{kind}({digits})"),
            more=f"DEFAULT CURRENT_TIMESTAMP({digits}) ON UPDATE CURRENT_TIMESTAMP({digits})",
        )

    possible = [
        other for other in [*earlier, *earlier, table] if other.key and "PARTITION" not in str(other.statements)
    ]
    for n in range(rng.choice([0, 1, 1, 2] if earlier else [0, 0, 0, 1]) if possible and not partitioned else 0):
        parent = rng.choice(possible)
        referred = rng.choice(
            [
                parent.key,
                parent.key,
                *(unique for unique in parent.uniques if not parent.columns[unique[0]].type.prefix),
            ]
        )
        columns = [table.add(f"f{n}{each}", parent.columns[each].type, True) for each in referred]
        # Where the binlog hides cascades they end in a refusal, so they are rarer there.
        rules = ["CASCADE", "SET NULL"] + ["RESTRICT", "NO ACTION"] * (1 if flavour == MYSQL_9_7 else 8)
        if (
            parent is table and flavour == MYSQL_9_7
        ):  # it logs a wrong old row when it deletes a row that refers to itself
            rules[1] = "CASCADE"
        link = ForeignKey(f"{name}_fk{n}", table, columns, parent, referred, rng.choice(rules), rng.choice(rules))
        table.parents.append(link)
        parent.children.append(link)
        clauses.append(
            f"CONSTRAINT {link.name} FOREIGN KEY ({', '.join(columns)}) REFERENCES {parent} "
            f"({', '.join(referred)}) ON DELETE {link.on_delete} ON UPDATE {link.on_update}"
        )

    triggers = []
    if rng.random() < 0.15:
        table.add("version", INT, more="DEFAULT 0")
        triggers.append(f"{name}_version BEFORE UPDATE ON {name} FOR EACH ROW SET NEW.version = OLD.version + 1")
    if rng.random() < 0.15:
        triggers += [
            f"{name}_{verb} AFTER {verb} ON {name} FOR EACH ROW INSERT INTO audit VALUES "
            f"(@audit := @audit + 1, {'OLD' if verb == 'DELETE' else 'NEW'}.tag)"
            for verb in ("INSERT", "UPDATE", "DELETE")
        ]
    table.has_triggers = bool(triggers)

    definitions = [column.definition() for column in table.columns.values()]
    for n in range(rng.choice([0, 0, 0, 1, 2])):
        table.generated[f"g{n}"] = rng.choice(["n * 2 + 1", "n + tag"])
        definitions.append(f"g{n} BIGINT AS ({table.generated[f'g{n}']}) {rng.choice(['VIRTUAL', 'STORED'])}")
        # In MySQL 5.7 a cascade into a table with such an index ruins the session.
        if rng.random() < 0.5 and not (flavour == MYSQL_5_7 and table.parents):
            clauses.append(f"KEY by_g{n} (g{n})")
    rng.shuffle(definitions)
    table.statements = [
        f"CREATE TABLE {name} (\n  "
        + ",\n  ".join(definitions + clauses)
        + ")"
        + " PARTITION BY KEY () PARTITIONS 3" * partitioned
    ]
    table.statements += [f"CREATE TRIGGER {trigger}" for trigger in triggers]
    return table


def random_tables(rng, flavour):
    """Returns the tables that a history writes to, parents first, and a list with the audit table of their triggers."""
    tables = []
    for n in range(rng.choice([1, 2, 2, 3])):
        tables.append(random_table(rng, flavour, f"t{n}", tables))
    audit = Table("audit", key=["tag"], statements=["CREATE TABLE audit (tag INT PRIMARY KEY, n INT NOT NULL)"])
    audit.add("tag", INT)
    audit.add("n", INT)
    return tables, [audit] * any("INTO audit" in str(table.statements) for table in tables)
