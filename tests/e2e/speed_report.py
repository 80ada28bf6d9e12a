"""Turns the results of bench_alternatives.py into tables and a chart.

As a program (make bench-pages), it rewrites the chart, and the marked part of docs/speed.md.
"""

import json
import re
import statistics
import sys
import textwrap

from harness import BUILD, MARIADB, MYSQL_9_7, SOURCES
from harness.bench import markdown_table, rounded

RESULTS = BUILD / "alternatives"
CLIENTS = {1: "1 client", 16: "16 clients", 64: "64 clients"}
FLAVOURS = {MYSQL_9_7: "MySQL 9.7", MARIADB: "MariaDB 10.11"}
GROUPS = {MYSQL_9_7: "Group Replication", MARIADB: "Galera"}
DISKS = {"slow": "1 ms added to every sync (simulated)", "real": "the machine's own disk"}
SATURATED_PERCENT = 85

# For each setup: its title, the disks that have a commit when it returns, and its loss if all machines lose power.
ROWS = {
    "holdfast_cluster": ("Holdfast, durability=cluster", "2 of 3 nodes", "nothing"),
    "holdfast_server": ("Holdfast, durability=server", "the source, and 2 of 3 nodes", "nothing"),
    "single": ("one server, no replication", "that server", "nothing"),
    "semi_sync": ("semi-sync", "the source", "nothing, if the source returns"),
    "semi_sync_durable": ("semi-sync, sync_relay_log=1", "the source, and 1 of 2 replicas", "nothing"),
    "group_durable": ("{group}, durable", "the source", "nothing, if the source returns"),
    "group_relaxed": ("{group}, relaxed", "no machine", "the most recent commits"),
}

# durability=cluster is compared with: (setup, load, the ratio that it should reach).
GOALS = [
    (name, load, goal) for name, goal in [("holdfast_server", 2), ("single", 1.3)] for load in ("slow 1", "held 1")
]
GOALS += [("group_durable", f"slow {clients}", 1) for clients in CLIENTS]

# The chart has its own background, because a page's theme can differ from the browser's.
STYLE = """<style>
svg { --paper: #fff; --ink: #1f2328; --faint: #59636e; --ours: #0969da; --theirs: #8c959f }
@media (prefers-color-scheme: dark) {
  svg { --paper: #0d1117; --ink: #f0f6fc; --faint: #9198a1; --ours: #4493f8; --theirs: #6e7681 }
}
text { font: 13px Helvetica, Arial, sans-serif; fill: var(--ink) }
.head { font-weight: bold } .note { font-size: 12px; fill: var(--faint) } .paper { fill: var(--paper) }
.ours { fill: var(--ours) } .theirs { fill: var(--theirs) } .lossy { fill: none; stroke: var(--theirs) }
</style>"""


def exists(flavour, name):
    return (flavour, name) != (MARIADB, "holdfast_cluster")


def path_of(flavour, name):
    return RESULTS / f"{flavour}-{name}.json"


def title(name, flavour=None):
    return ROWS[name][0].format(group=GROUPS.get(flavour) or " or ".join(GROUPS.values()))


def cell(figures, key, unit=""):
    return rounded(figures[key]) + unit if key in figures else ""


def lag(figures, load):
    return f"{figures[f'{load} lag']:.1f} s" if f"{load} lag" in figures else ""


def is_saturated(figures, load):
    return round(figures[f"{load} busy"]) >= SATURATED_PERCENT


class Report:
    """Leaves out the setups that have no result. A `load` is a disk and a number of clients, such as "slow 16"."""

    def __init__(self):
        self.results = {
            (flavour, name): json.loads(path_of(flavour, name).read_text())
            for flavour in FLAVOURS
            for name in ROWS
            if exists(flavour, name) and path_of(flavour, name).exists()
        }

    def rows(self, flavour):
        return [(name, figures) for (of, name), figures in self.results.items() if of == flavour]

    def method(self):
        results = list(self.results.values())
        first, times = results[0], [figures["time"] for figures in results]
        stolen = statistics.mean(value for figures in results for key, value in figures.items() if "stolen" in key)
        return textwrap.fill(
            f"Each figure is a median (n = {min(figures['rounds'] for figures in results)}). A measurement lasts "
            f"{first['seconds']['slow']} s with the delay and {first['seconds']['real']} s without it. All setups were "
            f"measured within {(max(times) - min(times)) / 60 + 1:.0f} minutes on {first['cores']} cores, and the "
            f"hypervisor withheld {stolen:.0f} % of the processor time.",
            110,
        )

    def rates(self, flavour, disk):
        def cells(figures):
            for load in (f"{disk} {clients}" for clients in CLIENTS):
                busy = cell(figures, f"{load} busy", " %")
                yield cell(figures, f"{load} commits")
                yield lag(figures, load)
                yield f"**{busy}**" if is_saturated(figures, load) else busy
            yield f"{cell(figures, f'{disk} 1 p99')} / {cell(figures, f'{disk} 64 p99')} ms"

        head = [word for clients in CLIENTS.values() for word in (clients, "lag", "CPU")]
        return markdown_table(
            ["commits/s", *head, "99th percentile, 1 / 64 clients"],
            [[title(name, flavour), *cells(figures)] for name, figures in self.rows(flavour)],
        )

    def other_figures(self, flavour):
        return markdown_table(
            [
                "",
                "waits for the disk of",
                "syncs per commit, 1 client",
                "50 MB in one commit",
                "pause after SIGKILL",
                "commits lost by SIGKILL",
                "lost if all machines lose power",
            ],
            [
                [
                    title(name, flavour),
                    ROWS[name][1],
                    f"{figures['slow 1 syncs']:.1f}",
                    cell(figures, "large", " s"),
                    cell(figures, "pause", " s"),
                    cell(figures, "lost"),
                    ROWS[name][2],
                ]
                for name, figures in self.rows(flavour)
            ],
        )

    def ratio(self, flavour, name, load, goal):
        ours, theirs = (self.results.get((flavour, setup)) for setup in ("holdfast_cluster", name))
        if not ours or not theirs:
            return "not measured"
        ratio = ours[f"{load} commits"] / theirs[f"{load} commits"]
        return (
            f"{ratio:.2f}"
            + ", below the goal" * (ratio < goal)
            + " (CPU-bound)" * (is_saturated(ours, load) or is_saturated(theirs, load))
        )

    def ratios(self):
        return markdown_table(
            ["relative to", "clients", "goal", FLAVOURS[MYSQL_9_7]],
            [
                [
                    title(name, MYSQL_9_7),
                    load.split()[1] + ", appliers held" * load.startswith("held"),
                    str(goal),
                    self.ratio(MYSQL_9_7, name, load, goal),
                ]
                for name, load, goal in GOALS
            ],
        )

    def details(self):
        """The tables of docs/speed.md."""
        parts = [self.method()] if self.results else []
        for flavour in filter(self.rows, FLAVOURS):
            parts.append(f"### {FLAVOURS[flavour]}")
            for disk, words in DISKS.items():
                parts += [f"With {words}:", self.rates(flavour, disk)]
            parts += [
                "The large commit and the kill are measured once, without the delay:",
                self.other_figures(flavour),
            ]
        return "\n\n".join(
            [*parts, "### Ratios", f"The commit rate of `durability=cluster`, with {DISKS['slow']}:", self.ratios()]
        )

    def chart(self):
        """A panel of bars for each flavour and number of clients."""
        margin, labels, panel, longest_bar, line = 14, 205, 225, 100, 21  # pixels
        shapes, y = [], 24

        def text(x, y, words, style=""):
            shapes.append(f'<text x="{x:.0f}" y="{y}" class="{style}">{words}</text>')

        text(margin, y, f"Commits per second, with {DISKS['slow']}", "head")
        for flavour in filter(self.rows, FLAVOURS):
            y += line + 14
            text(margin, y, FLAVOURS[flavour], "head")
            for column, words in enumerate(CLIENTS.values()):
                text(labels + column * panel, y, words, "head")
            for name, figures in self.rows(flavour):
                y += line
                text(margin, y, title(name, flavour))
                style = "ours" if name.startswith("holdfast") else "lossy" if name == "group_relaxed" else "theirs"
                for column, clients in enumerate(CLIENTS):
                    x, load, key = labels + column * panel, f"slow {clients}", f"slow {clients} commits"
                    width = longest_bar * figures[key] / max(other[key] for _, other in self.rows(flavour))
                    shapes.append(f'<rect x="{x}" y="{y - 12}" width="{width:.1f}" height="14" class="{style}"/>')
                    note = f' <tspan class="note">lag {lag(figures, load)}</tspan>' * (
                        figures.get(f"{load} lag", 0) >= 0.1
                    )
                    text(x + width + 5, y, cell(figures, key) + "*" * is_saturated(figures, load) + note)
        text(
            margin,
            y + 32,
            "Hollow bars lose commits if all machines lose power. Each panel has its own scale. "
            "Replica lag is shown from 0.1 s.",
            "note",
        )
        text(margin, y + 49, "* Limited by the processors, which the clients, servers and nodes share.", "note")
        width, height = labels + len(CLIENTS) * panel, y + 62
        return "\n".join(
            [
                f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}">',
                STYLE,
                '<rect width="100%" height="100%" rx="6" fill="#fff" class="paper"/>',
                *shapes,
                "</svg>\n",
            ]
        )


def replace_marked(page, text):
    content, count = re.subn(
        r"(?s)(?<=<!-- begin: make bench-pages -->\n).*(?=<!-- end: make bench-pages -->)",
        lambda _: f"\n{text}\n\n",
        page.read_text(),
    )
    assert count == 1, f"{page} lacks the marks"
    page.write_text(content)


def main():
    report = Report()
    if not report.results:
        sys.exit(f"no results in {RESULTS}; run make bench T=alternatives first")
    (SOURCES / "docs/images/speed.svg").write_text(report.chart())
    replace_marked(SOURCES / "docs/speed.md", report.details())
    print(report.ratios())
    missing = [
        f"{flavour}-{name}"
        for flavour in FLAVOURS
        for name in ROWS
        if exists(flavour, name) and (flavour, name) not in report.results
    ]
    if missing:
        sys.exit(f"the pages lack some rows; run make bench T='{' or '.join(missing)}'")


if __name__ == "__main__":
    main()
