"""The documents: their links lead somewhere, the index is complete, and the prose is wrapped."""
import re

import pytest

from harness import SOURCES

pytestmark = pytest.mark.quick

PAGES = [*SOURCES.glob("*.md"), *SOURCES.glob("docs/**/*.md")]


def prose(page):
    """The lines outside of code blocks and tables."""
    text = re.sub(r"(?ms)^```.*?^```", "", page.read_text())
    return [line for line in text.splitlines() if not re.match(r" {4}| *\||> {5}", line)]


def anchors(page):
    titles = [line.lstrip("# ") for line in prose(page) if line.startswith("#")]
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


def links(page):
    """The target and the anchor of each link into the tree."""
    return [((page.parent / path).resolve() if path else page, anchor)
            for path, anchor in re.findall(r"\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)", page.read_text())]


def test_every_link_has_its_target():
    assert [f"{page.name}: {target.name}#{anchor}" for page in PAGES for target, anchor in links(page)
            if not target.exists() or anchor and anchor not in anchors(target)] == []


def test_the_index_lists_every_page():
    index = SOURCES / "docs/README.md"
    assert set(SOURCES.glob("docs/**/*.md")) - {target for target, _ in links(index)} == {index}


def test_prose_is_wrapped_at_110_columns():
    assert [f"{page.name}: {line[:40]}" for page in PAGES for line in prose(page)
            if len(line) > 110 and " " in line.strip()] == []
