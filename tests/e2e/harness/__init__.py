"""The harness for tests with real servers. docs/internals/testing.md shows how to write and run such a test."""

from .application import DEFAULT_LIMITS, Crowd, Pool, Requests
from .browser import Browser
from .busy_source import BusySource
from .cli import check_refusal
from .disk import SickDisk, SmallDisk
from .fleet import Fleet
from .haproxy import Clients, Haproxy
from .operator import Attended
from .pages import Reader, printed, printed_file, printed_line, substitute
from .pair import Pair
from .power import DEFAULT_RECOVERY, Power
from .process import CommandFailed
from .programs import BUILD, SOURCES, need, need_program
from .server import PASSWORD
from .sql import SqlError
from .tiers import (
    ALL,
    BOTH,
    MANAGEABLE,
    MARIADB,
    MARIADB_11,
    MYSQL,
    MYSQL_5_7,
    MYSQL_8_0,
    MYSQL_8_4,
    MYSQL_9_7,
    NEWEST,
    OLDER,
    TIERS,
    flavours,
    rounds,
)
from .timing import check_times, holds_for, limit, now, wait_for, wait_until
from .topology import Topology
from .unattended import Unattended
from .uploads import Uploads
from .volumes import Volumes
from .world import World

__all__ = [
    "ALL",
    "BOTH",
    "BUILD",
    "Browser",
    "BusySource",
    "Clients",
    "CommandFailed",
    "Fleet",
    "Haproxy",
    "MARIADB",
    "MARIADB_11",
    "MYSQL",
    "MYSQL_5_7",
    "MYSQL_8_0",
    "MYSQL_8_4",
    "MYSQL_9_7",
    "NEWEST",
    "OLDER",
    "PASSWORD",
    "Pair",
    "Reader",
    "MANAGEABLE",
    "SOURCES",
    "DEFAULT_RECOVERY",
    "Power",
    "SickDisk",
    "SmallDisk",
    "SqlError",
    "TIERS",
    "Topology",
    "Unattended",
    "Uploads",
    "World",
    "Attended",
    "Volumes",
    "Crowd",
    "DEFAULT_LIMITS",
    "Pool",
    "Requests",
    "check_refusal",
    "check_times",
    "flavours",
    "holds_for",
    "limit",
    "need",
    "need_program",
    "now",
    "printed",
    "printed_file",
    "printed_line",
    "rounds",
    "substitute",
    "wait_for",
    "wait_until",
]
