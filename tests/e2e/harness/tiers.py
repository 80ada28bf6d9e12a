"""Which test runs in which tier, with which servers, and for how many rounds."""
import os

import pytest

# Each tier includes those before it. "soak" is not a tier of tools/check: it only repeats tests of "full", with
# more servers and more rounds.
TIERS = ("quick", "default", "full", "soak")

MYSQL, MYSQL_8_4, MYSQL_8_0, MYSQL_5_7 = "mysql-9.7", "mysql-8.4", "mysql-8.0", "mysql-5.7"
MARIADB, MARIADB_11 = "mariadb-10.11", "mariadb-11.8"
BOTH = [MYSQL, MARIADB]
NEWEST = [*BOTH, MARIADB_11]
OLDER = [MYSQL_8_4, MYSQL_8_0, MYSQL_5_7]
ALL = NEWEST + OLDER


def tier_marks(tiers):
    """Turns {tier: a flavour or a list} into {flavour: the mark of the smallest tier that names it}."""
    marks = {}
    for tier in sorted(tiers, key=TIERS.index):
        for flavour in [tiers[tier]] if isinstance(tiers[tier], str) else tiers[tier]:
            marks.setdefault(flavour, getattr(pytest.mark, tier))
    return marks


def flavours(**tiers):
    """Runs a test once for each flavour, in the tier named: @flavours(default=BOTH, full=MYSQL_5_7, soak=ALL)."""
    return pytest.mark.parametrize("flavour", [pytest.param(flavour, marks=tier)
                                               for flavour, tier in tier_marks(tiers).items()])


def with_slack(strict):
    """Runs a test that measures pauses twice. It multiplies its limits by its argument `slack`.

    Among other tests the limits are generous. In the tier `strict` it also runs alone, with the real limits.
    """
    return pytest.mark.parametrize("slack", [
        pytest.param(4, id="generous"),
        pytest.param(1, id="strict", marks=[pytest.mark.alone, getattr(pytest.mark, strict)])])


def rounds(count):
    """The rounds of a loop. HOLDFAST_ROUNDS multiplies their number, for soak runs."""
    return range(count * int(os.environ.get("HOLDFAST_ROUNDS", 1)))
