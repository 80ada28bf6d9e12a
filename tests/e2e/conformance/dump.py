"""A request for a dump, and what a server or a node answers, in a form that can be compared."""

import struct
import zlib
from dataclasses import dataclass, field
from typing import NamedTuple

from harness import PASSWORD, SqlError
from harness.sql import Session

COM_REGISTER_SLAVE, COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID = 0x15, 0x12, 0x1E
NON_BLOCK = 1
ROTATE, FORMAT_DESCRIPTION, GTID, PREVIOUS_GTIDS, TAGGED_GTID, MARIADB_GTID, GTID_LIST = 4, 15, 33, 35, 42, 162, 163
CHECKPOINT, HEARTBEATS = 161, (27, 41)
ARTIFICIAL = 0x20
SEMI_SYNC_MAGIC = 0xEF


class Event(NamedTuple):
    type: int
    end: int
    flags: int
    server_id: int
    time: int
    body: object
    has_checksum: bool

    @property
    def is_made_up(self):
        return bool(self.flags & ARTIFICIAL) or self.type in HEARTBEATS

    def __repr__(self):
        return f"type {self.type} end {self.end} flags {self.flags:#x} crc {self.has_checksum:d} {self.body!r:.90}"


def gtids_of_list(body):
    """The order of a MariaDB server's GTIDs only says which one is the last of its domain."""
    count = int.from_bytes(body[:4], "little")
    gtids = [struct.unpack_from("<IIQ", body, 4 + 16 * n) for n in range(count & 0xFFFFFFF)]
    return count >> 28, sorted(gtids), sorted({gtid[0]: gtid for gtid in gtids}.values())


def read_event(data):
    """An event that the sender has made up loses its server_id, which is the sender's own."""
    time, kind, server_id, _, end, flags = struct.unpack_from("<IBIIIH", data)
    has_checksum = zlib.crc32(data[:-4]) == int.from_bytes(data[-4:], "little")
    event = Event(kind, end, flags, server_id, time, data[19 : -4 if has_checksum else None], has_checksum)
    if event.is_made_up:
        return event._replace(server_id=0, body=gtids_of_list(event.body) if kind == GTID_LIST else event.body)
    return event


@dataclass
class Answer:
    events: list = field(default_factory=list)
    end: object = None  # "EOF", "waits", "closed", or the number of an error
    message: str = ""


@dataclass
class Request:
    file: str = ""
    position: int = 4
    flags: int = NON_BLOCK
    server_id: int = 0
    gtids: bytes | None = None  # MySQL's set, encoded
    state: dict = field(default_factory=dict)  # MariaDB's position
    statements: list = field(default_factory=list)
    semi_sync: bool = False
    note: str = ""

    def __str__(self):
        settings = [statement.split(", @")[0].removeprefix("SET ") for statement in self.statements]
        return f"'{self.file}' at {self.position}, flags {self.flags}, id {self.server_id}, {'; '.join(settings)} {self.note}"

    @property
    def blocks(self):
        return self.server_id and not self.flags & NON_BLOCK

    def command(self):
        name = self.file.encode()
        if self.gtids is None:
            return COM_BINLOG_DUMP, struct.pack("<IHI", self.position, self.flags, self.server_id) + name
        head = struct.pack("<HII", self.flags, self.server_id, len(name)) + name
        return COM_BINLOG_DUMP_GTID, head + struct.pack("<QI", self.position, len(self.gtids)) + self.gtids

    def send_to(self, at):
        """A dump that blocks has ended when the same heartbeat has come three times."""
        answer = Answer()
        with Session(host=at.host, port=at.port, user="repl", password=PASSWORD, timeout=60) as session:
            for statement in self.statements:
                session.sql(statement)
            connection = session.connection
            connection._execute_command(*self.command())
            while not answer.end:
                # A source that asks for an ACK begins to count its packets again, so PyMySQL cannot read them.
                try:
                    packet = connection._read_bytes(int.from_bytes(connection._read_bytes(4)[:3], "little"))
                except SqlError:
                    packet = b""
                if not packet or packet[0] == 0xFE:
                    answer.end = "EOF" if packet else "closed"
                elif packet[0] == 0xFF:
                    answer.end, answer.message = int.from_bytes(packet[1:3], "little"), packet[9:].decode("latin-1")
                else:
                    assert not self.semi_sync or packet[1] == SEMI_SYNC_MAGIC
                    answer.events.append(read_event(packet[3 if self.semi_sync else 1 :].ljust(19, b"\0")))
                    last = answer.events[-3:]
                    if last[0].type in HEARTBEATS and last == last[:1] * 3:
                        answer.end = "waits"
        return answer
