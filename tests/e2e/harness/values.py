"""Columns of every type, with edge values and random values for each.

A Column has its SQL type, `edges` (SQL expressions), `random` (a function that returns one more), and `kind`,
which says how the server can return a value without loss; see `selected`.
"""

import datetime
import json
import math
import struct
import uuid
from collections import namedtuple

from .tiers import MARIADB_11, MYSQL_9_7

Column = namedtuple("Column", "type kind edges random")

# letters that the character set has
LETTERS = {
    "utf8mb4": "aZ 'ü€漢😀\\\n\x1b\0\u0085",
    "utf8": "aZ 'ü€漢\t",
    "latin1": "aZ 'üÿ€Ÿ\x81",
    "ascii": "aZ '~\\",
    "latin2": "aŁřő",
    "latin5": "aİğ",
    "latin7": "aĀš",
    "cp1250": "aŁ€",
    "cp1251": "aЖя",
    "cp1256": "aبي",
    "cp1257": "aĀ€",
    "cp850": "aÇ╬",
    "cp852": "aŁ╬",
    "cp866": "aЖ╬",
    "koi8r": "aЖё",
    "koi8u": "aЇє",
    "greek": "aΩλ",
    "hebrew": "aאת",
    "tis620": "aกฮ",
    "armscii8": "aԱֆ",
    "macroman": "aÄ∂",
    "macce": "aĀő",
    "hp8": "aÀñ",
    "dec8": "aŒñ",
    "swe7": "aÄö",
    "big5": "a漢許\\",
    "gb2312": "a汉字",
    "gbk": "a汉漢\\",
    "gb18030": "a汉😀€",
    "sjis": "a表ｱ漢~",
    "cp932": "a表ｱ①\\",
    "ujis": "a表ｱ丂",
    "eucjpms": "a表①",
    "euckr": "a한똠",
    "ucs2": "a ü漢\0",
    "utf16": "a ü😀",
    "utf16le": "a ü😀",
    "utf32": "a ü😀",
}


def literal(text):
    return f"_utf8mb4 X'{text.encode().hex()}'"


def random_real(rng, code):
    while True:
        number = struct.unpack(code, rng.randbytes(struct.calcsize(code)))[0]
        number = rng.choice(
            [
                number,
                math.ldexp(1, rng.randint(-120, 120)),
                round(rng.uniform(-1e4, 1e4), 2),
                rng.random() * 10 ** rng.randint(-18, 18),
            ]
        )
        if math.isfinite(number):
            return f"{number:.17e}"


def numbers(rng):
    for name, bits in ("TINYINT", 8), ("SMALLINT", 16), ("MEDIUMINT", 24), ("INT", 32), ("BIGINT", 64):
        for sign, low in ("", -(2 ** (bits - 1))), (" UNSIGNED", 0), (" ZEROFILL", 0):
            high = low + 2**bits - 1
            yield Column(
                name + sign,
                "number",
                [low, high, 0, low + 2 ** (bits - 1) - 1, high // 2 + 1],
                lambda low=low, high=high: rng.randint(low, high),
            )
    for bits in 1, 7, 8, 9, 33, 63, 64:
        yield Column(f"BIT({bits})", "bits", [0, 2**bits - 1], lambda bits=bits: rng.getrandbits(bits))
    yield Column("YEAR", "bits", [0, 1901, 2155], lambda: rng.randint(1901, 2155))
    sizes = [(1, 0), (1, 1), (9, 0), (9, 9), (10, 2), (18, 9), (19, 10), (30, 30), (65, 0), (65, 30)]
    sizes += [(digits, rng.randint(0, min(digits, 30))) for digits in rng.sample(range(1, 66), 6)]
    for digits, scale in sizes:

        def text(number, scale=scale):
            return f"{'-' * (number < 0)}{abs(number) // 10**scale}" + f".{abs(number) % 10**scale:0{scale}}" * bool(
                scale
            )

        yield Column(
            f"DECIMAL({digits},{scale})",
            "decimal",
            [text(n) for n in (0, 1, -1, 10**digits - 1, 1 - 10**digits)],
            lambda digits=digits, text=text: text(rng.choice([1, -1]) * rng.randrange(10 ** rng.randint(1, digits))),
        )
    yield Column("DECIMAL(6,2) ZEROFILL", "decimal", ["1.5"], lambda: rng.randrange(9999))
    yield Column(
        "FLOAT",
        "float",
        ["0e0", "-0e0", 16777216, 16777218, "1.2345678", "3.4028234e38", "1.17549435e-38", "1e-45", "0.1"],
        lambda: random_real(rng, "f"),
    )
    yield Column(
        "DOUBLE",
        "double",
        [
            "0e0",
            "-0e0",
            "1.7976931348623157e308",
            "5e-324",
            "1e15",
            "1e14",
            "1e-15",
            "1e-16",
            "1e23",
            "5.684341886080802e-14",
            "1234567890123456.8e0",
        ],
        lambda: random_real(rng, "d"),
    )
    yield Column("FLOAT(7,3)", "float", ["9999.999"], lambda: rng.uniform(-999, 999))
    yield Column("DOUBLE(20,5) UNSIGNED", "double", ["0.00001"], lambda: rng.uniform(0, 1e14))


def times(rng, flavour):
    def moment(first, last):
        start = datetime.datetime(first, 1, 2)
        seconds = (datetime.datetime(last, 1, 1) - start).total_seconds()
        return (start + datetime.timedelta(seconds=rng.randrange(int(seconds)))).isoformat(" ")

    last_year, last = (2106, "2106-02-07 06:28:15") if flavour == MARIADB_11 else (2038, "2038-01-19 03:14:07")
    yield Column(
        "DATE",
        "time",
        ["'0000-00-00'", "'1000-01-01'", "'9999-12-31'", "'2026-00-00'", "'2026-02-31'"],
        lambda: f"'{moment(1, 9999)[:10]}'",
    )
    for digits in range(7):

        def fraction(number=None, digits=digits):
            number = rng.randrange(10**digits) if number is None else number % 10**digits
            return f".{number:0{digits}}" if digits else ""

        yield Column(
            f"TIME({digits})",
            "time",
            [
                "'00:00:00'",
                "'838:59:59'",
                "'-838:59:59'",
                f"'-00:00:00{fraction(1)}'",
                f"'-00:00:01{fraction(-1)}'",
                "'-00:00:01'",
            ],
            lambda f=fraction: (
                f"'{rng.choice('- ').strip()}{rng.randrange(838)}:{rng.randrange(60)}:{rng.randrange(60)}{f()}'"
            ),
        )
        yield Column(
            f"DATETIME({digits})",
            "time",
            ["'0000-00-00 00:00:00'", f"'9999-12-31 23:59:59{fraction(-1)}'", "'2026-02-00'"],
            lambda f=fraction: f"'{moment(1, 9999)}{f()}'",
        )
        yield Column(
            f"TIMESTAMP({digits}) NULL",
            "time",
            [
                "'0000-00-00 00:00:00'",
                "'1970-01-01 00:00:01'",
                f"'{last}{fraction(-1)}'",
                "'2000-02-29 23:59:59'",
                "'2024-12-31 23:59:59'",
            ],
            lambda f=fraction: f"'{moment(1970, last_year)}{f()}'",
        )


def texts(rng, flavour):
    is_mariadb = flavour.startswith("mariadb")

    def text_column(type_, charset, size, more=""):
        letters = LETTERS[charset]
        return Column(
            f"{type_}{more} CHARACTER SET {charset}",
            "text",
            ["''", literal(letters[:size]), literal("a  "[:size]), f"REPEAT({literal(letters[-1])}, {size})"],
            lambda: literal("".join(rng.choices(letters, k=rng.randint(0, min(size, 300))))),
        )

    def binary_column(type_, size):
        return Column(
            type_,
            "bytes",
            ["''", "X'00'", "X'20'", f"REPEAT(X'ff', {size})"],
            lambda: f"X'{bytes(rng.choices(b'a 0' + bytes([0, 255]), k=rng.randint(0, min(size, 300)))).hex()}'",
        )

    for charset in LETTERS:
        if charset != "gb18030" or not is_mariadb:
            yield text_column("VARCHAR(20)", charset, 20)
            yield text_column("CHAR(9)", charset, 9)
    for charset, size in (
        ("latin1", 255),
        ("utf8mb4", 63),
        ("utf8mb4", 64),
        ("utf8mb4", 255),
        ("utf8", 86),
        ("latin1", 0),
    ):
        yield text_column(f"CHAR({size})", charset, size)
        yield text_column(f"VARCHAR({size})", charset, size)
    yield text_column("VARCHAR(256)", "latin1", 256)
    for prefix, size in ("TINY", 60), ("", 16000), ("MEDIUM", 70000), ("LONG", 70000):
        yield text_column(f"{prefix}TEXT", "utf8mb4", size)
        yield binary_column(f"{prefix}BLOB", size)
    for size in 1, 16, 255:
        yield binary_column(f"BINARY({size})", size)
        yield binary_column(f"VARBINARY({size + 1})", size + 1)
    if is_mariadb:
        for size in 254, 255, 1000:
            yield text_column(f"VARCHAR({size})", "latin1", size, " COMPRESSED")
        yield text_column("TEXT", "utf8mb4", 16000, " COMPRESSED")
        yield binary_column("LONGBLOB COMPRESSED", 70000)

    def choices(kind, names, charset="utf8mb4"):
        high = len(names) if kind == "ENUM" else 2 ** len(names) - 1
        values = ",".join("'" + name.replace("\\", "\\\\").replace("'", "''") + "'" for name in names)
        return Column(
            f"{kind}({values}) CHARACTER SET {charset}",
            "choice",
            [int(kind == "ENUM"), high],
            lambda: rng.randint(1, high),
        )

    yield choices("ENUM", ["a", "it's", "ü", "b\\c", "x,y", "", " unsigned", "line\nbreak", "5"])
    yield choices("ENUM", ["é", "b"], "latin1")
    yield choices("ENUM", ["é", "b"], "utf16")
    for n in 255, 256:
        yield choices("ENUM", [f"v{i}" for i in range(n)])
    for n in 1, 8, 9, 17, 32, 33, 64:
        yield choices("SET", [f"s{i}" for i in range(n)])


def documents(rng, flavour):
    def document(depth):
        scalars = [
            None,
            True,
            False,
            rng.randint(-(2**63), 2**64 - 1) >> rng.randrange(64),
            float(random_real(rng, "d")),
            "".join(rng.choices('a"\\/\b\f\n\r\t\x01\x1f\x7fü😀', k=rng.choice([0, 5, 200]))),
        ]
        members = [document(depth - 1) for _ in range(rng.randrange(5) if depth else 0)]
        return rng.choice(
            [rng.choice(scalars), members, {f'{"kü" * rng.randrange(3)}"{i}': m for i, m in enumerate(members)}]
        )

    edges = [
        literal(text)
        for text in (
            "null",
            "[]",
            "{}",
            '""',
            '{"": 0}',
            "[-32768, 32767, 32768, 65535, -2147483648, 4294967295, 18446744073709551615]",
            "[1.0, -0.0, 1e15, 1e14, 1e-15, 1e-16, 1e308, 5e-324, 0.1, 1234567890123456.8, 5.684341886080802e-14]",
            "[" * 30 + "]" * 30,
            json.dumps({"large": ["x" * 70000, 70000, -70000, 7, True], "n": 2**31 - 1}),
        )
    ]
    if flavour.startswith("mysql"):
        edges += [
            literal("[" * 99 + "]" * 99),
            "CAST(CAST(5 AS UNSIGNED) AS JSON)",
            "CAST(-0.50 AS JSON)",
            "JSON_ARRAY(1.50, 0.0, -12345678901234567890.000000000123, CAST(7 AS DECIMAL(30,10)), CAST(70000 AS UNSIGNED))",
            "JSON_ARRAY(DATE '2026-02-28', TIME '-838:00:01.5', TIME '01:02:03', TIMESTAMP '2026-02-28 01:02:03.000004')",
            "JSON_ARRAY(X'', X'cafe', b'101', REPEAT(X'fb', 57), REPEAT(X'fb', 58), REPEAT(X'fb', 200))",
        ]
    yield Column("JSON", "json", edges, lambda: literal(json.dumps(document(3))))


def others(rng, flavour):
    shapes = {
        "POINT": "POINT(%r 2)",
        "LINESTRING": "LINESTRING(0 0,%r 1)",
        "GEOMETRY": "POLYGON((0 0,%r 0,1 1,0 0))",
        "GEOMETRYCOLLECTION": "GEOMETRYCOLLECTION(POINT(%r 1))",
    }
    for name, shape in shapes.items():
        yield Column(name, "bytes", [], lambda shape=shape: f"ST_GeomFromText('{shape % rng.uniform(1, 99)}')")
    if flavour in (MYSQL_9_7, MARIADB_11):
        yield Column(
            "VECTOR(3)", "bytes", [f"X'{'00' * 12}'"], lambda: f"X'{struct.pack('3f', rng.random(), 1, 0).hex()}'"
        )
    if flavour.startswith("mariadb"):
        yield Column(
            "INET4", "bytes", ["'0.0.0.0'", "'10.0.0.0'", "'1.2.3.32'"], lambda: f"X'{rng.randbytes(4).hex()}'"
        )
        yield Column("INET6", "bytes", ["'::'", "'::1'", "'fe80::'"], lambda: f"X'{rng.randbytes(16).hex()}'")
        yield Column(
            "UUID",
            "bytes",
            [f"'{uuid.UUID(int=0)}'", "'123e4567-e89b-12d3-a456-426655440000'"],
            lambda: f"'{uuid.UUID(bytes=rng.randbytes(16), version=rng.choice([1, 4]))}'",
        )


def all_columns(rng, flavour):
    return [*numbers(rng), *times(rng, flavour), *texts(rng, flavour), *documents(rng, flavour), *others(rng, flavour)]


def selected(column, name):
    """An expression that returns the whole value: as a text, except for FLOAT and DOUBLE."""
    if column.kind in ("float", "double"):
        return f"{name}*1e0"  # MySQL cuts the last digit of some when it converts them to a text
    form = {
        "number": "{}+0",
        "decimal": "{}+0",
        "bits": "CAST({} AS UNSIGNED)",
        "bytes": "HEX(CAST({} AS BINARY))",
    }.get(column.kind, "{}")
    return f"CONVERT({form.format(name)} USING utf8mb4)"
