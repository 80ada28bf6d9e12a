"""Random requests for dumps of a source's present binlog: those that replicas send, and others close to them."""

import struct
import uuid

from harness import MYSQL_5_7, MYSQL_8_0

from .dump import NON_BLOCK, Request

ANNOTATE_ROWS = HEARTBEAT_V2 = 2
SKIP_TAGGED = 4
JUDGED_MAX = 3  # for each history: a replica that is ahead waits up to a second for the leader's verdict


def parse_gtids(text):
    """MySQL's set, as {(uuid, tag, number)}."""
    gtids = set()
    for part in filter(None, text.replace("\n", "").split(",")):
        server, *words = part.split(":")
        tag = ""
        for word in words:
            if word[0].isdigit():
                first, _, last = word.partition("-")
                gtids |= {(server, tag, number) for number in range(int(first), int(last or first) + 1)}
            else:
                tag = word
    return gtids


def intervals_of(gtids):
    intervals = {}
    for server, tag, number in sorted(gtids):
        own = intervals.setdefault((server, tag), [])
        if own and own[-1][1] == number:
            own[-1][1] += 1
        else:
            own.append([number, number + 1])
    return intervals


def encode_gtids(gtids):
    intervals, is_tagged = intervals_of(gtids), any(tag for _, tag, _ in gtids)
    data = b"\1" + len(intervals).to_bytes(6, "little") + b"\1" if is_tagged else struct.pack("<Q", len(intervals))
    for (server, tag), own in intervals.items():
        data += uuid.UUID(server).bytes + (bytes([2 * len(tag)]) + tag.encode() if is_tagged else b"")
        data += struct.pack("<Q", len(own)) + b"".join(struct.pack("<QQ", *interval) for interval in own)
    return data


def parse_position(text):
    """MariaDB's position, as {domain: (server, number)}. Of a state, it keeps the last GTID of each domain."""
    gtids = [map(int, gtid.split("-")) for gtid in text.strip("[]").split(",") if gtid]
    return {domain: (server, number) for domain, server, number in gtids}


def print_position(position):
    return ",".join(f"{domain}-{server}-{number}" for domain, (server, number) in position.items())


class Requests:
    def __init__(self, source, rng):
        self.source, self.rng, self.judged = source, rng, 0
        self.sizes = {name: size for name, size, *_ in source.sql("SHOW BINARY LOGS")}
        self.boundaries = {name: {size} for name, size in self.sizes.items()}
        self.points = []  # what a replica has after each transaction, and at the head of each file
        self.forgotten = {}  # the end of each deleted domain that no file shows any more, after a reset of the cluster
        if source.is_mariadb:
            has = {}
            self.applied = parse_position(source.value("SELECT @@gtid_slave_pos"))
            self.state = [parse_position(gtid) for gtid in source.value("SELECT @@gtid_binlog_state").split(",")]
        else:
            has = parse_gtids(source.value("SELECT @@gtid_purged"))
            self.uuid = source.value("SELECT @@server_uuid")
        for name in self.sizes:
            for _, start, kind, _, _, info in source.sql(f"SHOW BINLOG EVENTS IN '{name}'", charset="latin1"):
                self.boundaries[name].add(start)
                if kind == "Gtid_list":
                    has = parse_position(info)
                elif kind == "Gtid" and source.is_mariadb:
                    has = has | parse_position(info.partition("GTID ")[2].split()[0])
                elif kind.startswith("Gtid"):
                    has = has | parse_gtids(info.split("'")[1])
                if kind.startswith("Gtid") or kind == "Previous_gtids":
                    self.points.append(has)

    def chance(self, share):
        return self.rng.random() < share

    def next(self):
        request = Request(flags=0, server_id=self.rng.randint(100, 1000000))
        if self.chance(0.3):
            self.choose_place(request)
        elif self.source.is_mariadb:
            self.choose_mariadb_position(request)
        else:
            self.choose_mysql_set(request)
        if self.chance(0.8):
            request.flags |= NON_BLOCK
        if self.chance(0.1):
            request.server_id = 0
        self.choose_variables(request)
        return request

    def limit_judged(self, request, is_ahead):
        self.judged += is_ahead
        if is_ahead and self.judged > JUDGED_MAX:
            request.server_id = 0

    def choose_variables(self, request):
        rng, add = self.rng, request.statements.append
        if checksum := rng.choice(["@@global.binlog_checksum"] * 12 + ["'NONE'", "'CRC32'", None]):
            add(f"SET @master_binlog_checksum = {checksum}, @source_binlog_checksum = {checksum}")
        if period := 10**7 if request.blocks else rng.choice([None, 3600 * 10**9]):
            add(f"SET @master_heartbeat_period = {period}, @source_heartbeat_period = {period}")
        if self.chance(0.04):  # the source takes a second to end such a dump
            add("SET @rpl_semi_sync_replica = 1, @rpl_semi_sync_slave = 1")
            request.semi_sync = True
        if self.source.is_mariadb:
            by_gtid = any("slave_connect_state" in statement for statement in request.statements)
            if capability := 4 if by_gtid else rng.choice([4, 4, 4, 3, 2, 1, None]):
                add(f"SET @mariadb_slave_capability = {capability}")
            if self.chance(0.2):
                add("SET skip_replication = 1")
            request.flags |= ANNOTATE_ROWS * self.chance(0.5)
        else:
            replica = uuid.UUID(int=rng.getrandbits(128))
            add(f"SET @slave_uuid = '{replica}', @replica_uuid = '{replica}'")
            request.flags |= HEARTBEAT_V2 * self.chance(0.7)

    def choose_place(self, request):
        rng = self.rng
        request.file = rng.choice(list(self.sizes))
        request.position = rng.choice([4, *sorted(self.boundaries[request.file])])
        if self.chance(0.15):
            request.position = max(0, request.position + rng.choice([-3, -1, 1, 20, 10**6]))
        if self.chance(0.1):
            request.file, request.position = rng.choice(["", "mysql-bin.000001", "mysql-bin.000900", "x.000001"]), 4

    def choose_mysql_set(self, request):
        rng = self.rng
        has = set(rng.choice(self.points))
        if self.chance(0.3) and has:
            has -= set(rng.sample(sorted(has), rng.randint(1, min(3, len(has)))))
        if self.chance(0.3):
            has |= {gtid for gtid in sorted(self.points[-1]) if self.chance(0.4)}
        if self.chance(0.15):
            has.add((rng.choice([self.uuid, str(uuid.UUID(int=1))]), "", rng.randint(1, 80)))
        if self.chance(0.05):
            has = set()
        if self.source.flavour not in (MYSQL_5_7, MYSQL_8_0) and self.chance(0.15):
            request.flags |= SKIP_TAGGED
            has = {gtid for gtid in has if not gtid[1]}
        if self.chance(0.15):  # as mysqlbinlog does
            self.choose_place(request)
        request.gtids, request.note = encode_gtids(has), str(intervals_of(has))
        self.limit_judged(request, not has <= self.points[-1])

    def random_position(self):
        rng = self.rng
        position = dict(rng.choice(self.points))
        if self.chance(0.25):  # each domain has its own applier
            position |= {d: gtid for d, gtid in rng.choice(self.points).items() if self.chance(0.5)}
        if self.chance(0.25):
            position |= self.applied
        if self.chance(0.3):
            domain = rng.choice([*position, rng.randrange(4)])
            server, number = position.get(domain, (7, 5))
            position[domain] = (
                rng.choice([server] * 4 + [7, 8, 9, self.source.port]),
                max(1, number + rng.choice([-9, -2, -1, 0, 1, 2, 100])),
            )
        if self.chance(0.1) and position:
            del position[rng.choice(list(position))]
        return position

    def choose_mariadb_position(self, request):
        position, add = self.random_position(), request.statements.append
        if self.chance(0.5):  # a replica that connects again also names the place that it had reached
            self.choose_place(request)
        request.state = position
        add(f"SET @slave_connect_state = '{print_position(position)}'")
        add(f"SET @slave_gtid_strict_mode = {self.chance(0.5):d}")
        add(f"SET @slave_gtid_ignore_duplicates = {self.chance(0.2):d}")
        if self.chance(0.25):
            add(f"SET @slave_until_gtid = '{print_position(self.random_position())}'")
            if self.chance(0.3):
                add("SET @slave_gtid_until_before_gtids = 1")
        logged = {(domain, server): number for gtid in self.state for domain, (server, number) in gtid.items()}
        self.limit_judged(request, any(logged.get((d, s), 0) < n for d, (s, n) in position.items()))
