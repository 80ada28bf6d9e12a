"""The status page of a node, as Chromium draws it."""

import html
import os
import re
from pathlib import Path

from .programs import need_program

OPTIONS = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--hide-scrollbars",
    "--virtual-time-budget=1500",
]


class Browser:
    def __init__(self, world):
        need_program("chromium", "--version")
        self.world = world

    def run(self, node, *options, path=""):
        root = ["--no-sandbox"] if os.geteuid() == 0 else []  # Chromium refuses to use its sandbox as root
        return self.world.run(
            *node.place.enter,
            "chromium",
            *OPTIONS,
            *root,
            f"--user-data-dir={self.world.dir}/chromium",
            *options,
            f"http://{node.http_address}/{path}",
            quiet=True,
        ).out

    def text(self, node, path=""):
        """What the page shows: a line for each section, with "|" where a part ends."""
        page = re.search("<main.*</main>", self.run(node, "--dump-dom", path=path), re.S)[0]
        page = re.sub(r"<(nav|section|button)[^>]* hidden.*", "", page)
        page = re.sub(r"</(p|h1|h2|li|div|strong|dd|dt|tr)>", "|", re.sub("</t[dh]>", " ", page))
        text = html.unescape(re.sub("<[^>]*>", "", page))
        assert not re.search(r"undefined|NaN|\bnull\b", text), text
        return text

    def save_pictures(self, node, name):
        """Does nothing unless SCREENSHOTS names a directory."""
        if not os.environ.get("SCREENSHOTS"):
            return
        folder = Path(os.environ["SCREENSHOTS"]).resolve()
        folder.mkdir(parents=True, exist_ok=True)
        for scheme, number in (("light", 1), ("dark", 0)):
            for device, size in (("desktop", "1200,1600"), ("phone", "390,2000")):
                self.run(
                    node,
                    f"--blink-settings=preferredColorScheme={number}",
                    f"--window-size={size}",
                    f"--screenshot={folder}/{name}-{scheme}-{device}.png",
                )
