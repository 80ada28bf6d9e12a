"""Which test runs in which tier, with which servers, and for how many rounds."""
import os

import pytest

TIERS = ("quick", "default", "full")  # each tier includes those before it

MYSQL, MARIADB, MARIADB_11 = "mysql-9.7", "mariadb-10.11", "mariadb-11.8"
BOTH = [MYSQL, MARIADB]
OLDER = ["mysql-8.4", "mysql-8.0", "mysql-5.7"]


def flavours(**tiers):
    """Runs a test once for each flavour, in the tier named: @flavours(default=BOTH, full=[MARIADB_11])."""
    return pytest.mark.parametrize("flavour", [
        pytest.param(name, marks=getattr(pytest.mark, tier))
        for tier, names in tiers.items() for name in ([names] if isinstance(names, str) else names)])


def rounds(count):
    """The rounds of a loop. HOLDFAST_ROUNDS multiplies their number, for soak runs."""
    return range(count * int(os.environ.get("HOLDFAST_ROUNDS", 1)))
