"""The documentation builds as a self-contained, searchable site."""
import json
import re
from urllib.parse import urljoin, urlsplit

import pytest

from harness import SOURCES
from harness.programs import need_program


@pytest.mark.full
def test_the_site_is_searchable_and_loads_nothing_from_other_hosts(world):
    need_program("mkdocs")
    site = world.dir / "site"
    world.run("mkdocs", "build", "--strict", "--config-file", SOURCES / "mkdocs.yml", "--site-dir", site, timeout=240)
    pages = {f"/{file.relative_to(site)}".removesuffix("index.html"): file.read_text() for file in site.rglob("index.html")}

    def targets(pattern):
        return {urlsplit(urljoin(path, url)) for path, html in pages.items() for url in re.findall(pattern, html)}

    loaded = targets(r'<(?:script|link|img)\b[^>]* (?:src|href)="([^"]*)"')
    assert loaded and [url for url in loaded if url.netloc or not (site / url.path[1:]).exists()] == []

    # MkDocs does not check anchors, and derives them from headings differently than GitHub.
    assert [url for url in targets(r'<a href="([^"]*#[^"]+)"')
            if not url.netloc and f'id="{url.fragment}"' not in pages[url.path]] == []

    index = json.loads((site / "search/search_index.json").read_text())
    assert {"emergencies/#commits-hang", "commands/#undo"} <= {entry["location"] for entry in index["docs"]}
