"""The table in docs/replicas.md that says how a node differs from its source."""

import re

from harness import SOURCES

SECTION = (SOURCES / "docs/replicas.md").read_text().partition("## How a node differs from its source")[2]
# {name: what a node does}
DIFFERENCES = dict(re.findall(r"^\| `(\w+)` \| (.*?) \|", SECTION.partition("\n## ")[0], re.M))
