"""The documentation builds as a self-contained, searchable site."""

import html
import json
import os
import re
from urllib.parse import urljoin, urlsplit

import pytest

from harness import SOURCES
from harness.browser import OPTIONS
from harness.pages import commands_in
from harness.programs import need_program, need_pypi

PREVIOUS_RELEASE = (SOURCES / "tests/previous-release").read_text().split()[-1]


def build_site(world):
    mkdocs = need_pypi("docs") / "mkdocs"
    site = world.dir / "site"
    world.run(mkdocs, "build", "--strict", "--config-file", SOURCES / "mkdocs.yml", "--site-dir", site, timeout=240)
    return site


def evaluate(world, page, expression):
    """Returns the value of a JavaScript expression on a page, in a window of a small laptop."""
    need_program("chromium", "--version")
    copy = page.with_name("measured.html")
    copy.write_text(
        page.read_text() + f"<script>setTimeout(() => document.title = JSON.stringify({expression}), 500)</script>"
    )
    root = ["--no-sandbox"] if os.geteuid() == 0 else []
    dom = world.run(
        "chromium",
        *OPTIONS,
        *root,
        f"--user-data-dir={world.dir}/chromium",
        "--window-size=1280,800",
        "--dump-dom",
        copy.as_uri(),
        quiet=True,
    ).out
    return json.loads(html.unescape(re.search("(?s)<title>(.*?)</title>", dom)[1]))


@pytest.mark.full
def test_a_copy_button_copies_the_commands_that_the_tests_run_and_nothing_else(world):
    """The theme gives a button to each <code> in a <pre>."""
    site = build_site(world)
    for page in SOURCES.glob("docs/*.md"):
        built = site / ("" if page.stem == "README" else page.stem) / "index.html"
        blocks = [html.unescape(block) for block in re.findall(r"(?s)<pre><code>(.*?)</code>", built.read_text())]
        commands = [line for _, line in commands_in(page.read_text())]
        lines = {line for command in commands for line in command.splitlines()}
        generated = "".join(re.findall(r"(?ms)^```.*?^```", page.read_text()))
        for block in blocks:
            pasted = [re.sub(r"  +(#|--) .*", "", line) for line in re.sub(r" *\\\n *", " ", block).splitlines()]
            pasted = [line for line in pasted if line and not line.startswith(("# ", "-- ", " "))]
            assert not [line for line in pasted if re.match(r"(\$|\w+[#>]) ", line)], page.name
            if lines & set(pasted) and not block.startswith("#!") and block.rstrip() not in generated:
                assert set(pasted) - lines == set(), page.name
        text = " ".join(re.sub(r" *\\\n *", " ", block) for block in blocks)
        assert [command for command in commands if command not in text] == [], page.name


@pytest.mark.full
def test_no_table_of_the_reference_is_cut_off(world):
    site = build_site(world)
    for name in ("checks", "problems", "settings", "errors"):
        excess = evaluate(
            world,
            site / name / "index.html",
            """[...document.querySelectorAll("article table")]
            .map(table => table.scrollWidth - table.closest("article").clientWidth)""",
        )
        assert excess and max(excess) <= 1, name


@pytest.mark.full
def test_the_site_is_searchable_and_loads_nothing_from_other_hosts(world):
    site = build_site(world)
    pages = {
        f"/{file.relative_to(site)}".removesuffix("index.html"): file.read_text() for file in site.rglob("index.html")
    }

    def targets(pattern):
        return {urlsplit(urljoin(path, url)) for path, text in pages.items() for url in re.findall(pattern, text)}

    loaded = targets(r'<(?:script|link|img)\b[^>]* (?:src|href)="([^"]*)"')
    assert loaded and [url for url in loaded if url.netloc or not (site / url.path[1:]).exists()] == []

    # MkDocs does not check anchors, and derives them from headings differently than GitHub.
    assert [
        url
        for url in targets(r'<a href="([^"]*#[^"]+)"')
        if not url.netloc and f'id="{url.fragment}"' not in pages[url.path]
    ] == []

    index = json.loads((site / "search/search_index.json").read_text())
    assert {"emergencies/#commits-hang", "commands/#undo"} <= {entry["location"] for entry in index["docs"]}


@pytest.mark.full
def test_the_addresses_of_the_previous_release_still_lead_to_a_page(world):
    need_program("git", "-C", SOURCES, "cat-file", "-e", PREVIOUS_RELEASE)
    site = build_site(world)
    names = world.run("git", "-C", SOURCES, "ls-tree", "-r", "--name-only", f"{PREVIOUS_RELEASE}:docs").out.split()
    for name in [name.removesuffix(".md") for name in names if name.endswith(".md") and name != "README.md"]:
        redirect = re.search(r'http-equiv="refresh" content="0; url=([^"#]*)', (site / name / "index.html").read_text())
        assert not redirect or "<article" in (site / name / redirect[1] / "index.html").read_text(), name
