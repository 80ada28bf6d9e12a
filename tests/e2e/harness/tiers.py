"""Which test runs in which tier, with which servers, and for how many rounds."""

import os
import shutil

import pytest

from .programs import servers_cache

# Each tier includes those before it.
TIERS = ("quick", "default", "full", "soak")

MYSQL_9_7, MYSQL_8_4, MYSQL_8_0, MYSQL_5_7 = "mysql-9.7", "mysql-8.4", "mysql-8.0", "mysql-5.7"
MARIADB, MARIADB_11 = "mariadb-10.11", "mariadb-11.8"
# Most tests use the version that most shops run. It comes through micromamba, so a machine without that program
# gets Debian's MySQL instead of skipping half of the tests.
MYSQL = MYSQL_8_4 if shutil.which("micromamba") or (servers_cache() / MYSQL_8_4).exists() else MYSQL_9_7
# "tools/check --server" names a server of the user's own. It takes the place of the usual one of its kind.
OWN = os.environ.get("HOLDFAST_OWN_SERVER", "")
MYSQL = OWN if OWN.startswith("mysql") else MYSQL
MARIADB = OWN if OWN.startswith("mariadb") else MARIADB
BOTH = [MYSQL, MARIADB]
NEWEST = [*BOTH, MARIADB_11]
OLDER = [MYSQL_8_0, MYSQL_5_7]
ALL = NEWEST + OLDER
MANAGEABLE = [flavour for flavour in ALL if flavour != MYSQL_5_7]


def tier_marks(tiers):
    """Turns {tier: a flavour or a list} into {flavour: the mark of the smallest tier that names it}."""
    marks = {}
    for tier in sorted(tiers, key=TIERS.index):
        for flavour in [tiers[tier]] if isinstance(tiers[tier], str) else tiers[tier]:
            marks.setdefault(flavour, getattr(pytest.mark, tier))
    return marks


def flavours(**tiers):
    """Runs a test once for each flavour, in the tier named: @flavours(default=BOTH, full=MYSQL_5_7, soak=ALL).

    The tier soak repeats every test of MYSQL on the newest MySQL.
    """
    marks = tier_marks(tiers)
    if MYSQL in marks:
        marks.setdefault(MYSQL_9_7, pytest.mark.soak)
    return pytest.mark.parametrize("flavour", [pytest.param(flavour, marks=tier) for flavour, tier in marks.items()])


def rounds(count):
    """The rounds of a loop. HOLDFAST_ROUNDS multiplies their number, for soak runs."""
    return range(count * int(os.environ.get("HOLDFAST_ROUNDS", 1)))
