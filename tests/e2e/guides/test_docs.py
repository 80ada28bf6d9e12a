"""The documents: their links lead somewhere, tests run their commands, and the prose is wrapped."""

import ast
import functools
import re

import pytest

from harness import BUILD, SOURCES, printed
from harness.pages import commands_in

pytestmark = pytest.mark.quick

PAGES = [*SOURCES.glob("*.md"), *SOURCES.glob("docs/**/*.md")]
USER_PAGES = [SOURCES / "README.md", *SOURCES.glob("docs/*.md")]
FOLDERS = ("docs", "node", "packaging", "protocol", "raft", "storage", "tests", "tools")

# Paths that only look like files of the tree: a program that the build makes, and files of other projects.
NOT_IN_TREE = (
    "tests/sim/mutant",
    "tests/sim/service/service",
    "docs/TIGER_STYLE.md",
    "docs/internals/DYNBUF.md",
    "docs/internals/testing.md",
)

# The beginnings of the commands that no test takes from their page, and why.
NOT_TAKEN = {
    ("tools/quickstart", "tools/check"): "they install packages; tests/fresh-root runs README's two in a fresh Debian",
    ("dnf install",): "no RHEL is at hand; release/test_packages.py installs the file with rpm",
    (
        "mkdir b",
        "../configure",
        "make ",
    ): "they build what the tests run; release/test_source.py runs their equivalents",
    ("cosign ",): "no release has been signed yet; the page says so",
    ("podman ",): "they need a registry; the page says that the Containerfile is untested",
    ("tools/pytest ", "make bench"): "they are tests",
    (
        "mysql --defaults-file=/etc/holdfast/proxysql-admin.cnf",
    ): "Debian has no ProxySQL; the page says that it is untested",
}


def prose(page):
    """The lines outside of code blocks and tables."""
    text = re.sub(r"(?ms)^```.*?^```", "", page.read_text())
    return [line for line in text.splitlines() if not re.match(r" {4}| *\||> {5}", line)]


def anchors(page):
    titles = [line.lstrip("# ") for line in prose(page) if line.startswith("#")]
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


def links(page):
    """The target and the anchor of each link into the tree."""
    return [
        ((page.parent / path).resolve() if path else page, anchor)
        for path, anchor in re.findall(r"\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)", page.read_text())
    ]


def test_every_link_has_its_target():
    assert [
        f"{page.name}: {target.name}#{anchor}"
        for page in PAGES
        for target, anchor in links(page)
        if not target.exists() or anchor and anchor not in anchors(target)
    ] == []


def test_every_path_in_a_page_exists():
    """A path in backticks is one in the tree if it begins with one of its folders. A program counts by its source."""
    assert [
        f"{page.name}: {path}"
        for page in PAGES
        for path in re.findall(rf"`((?:{'|'.join(FOLDERS)})/[\w./*-]*)(?=[` ])", page.read_text())
        if path not in NOT_IN_TREE and not [*SOURCES.glob(path.rstrip("/")), *SOURCES.glob(f"{path}.c")]
    ] == []


def test_every_page_that_the_code_or_a_manual_page_names_exists():
    files = [
        file for folder in FOLDERS for file in (SOURCES / folder).rglob("*") if file.is_file() and file not in PAGES
    ]
    assert [
        f"{file.name}: {path}#{anchor}"
        for file in files
        for path, anchor in re.findall(r"\b(docs/[\w./-]+\.(?:md|\d))\b#?([\w-]*)", file.read_text(errors="replace"))
        if path not in NOT_IN_TREE
        and (not (SOURCES / path).exists() or anchor and anchor not in anchors(SOURCES / path))
    ] == []


def test_every_section_that_a_manual_page_names_exists():
    manuals = {file.name: file.read_text() for file in SOURCES.glob("docs/man/*")}
    assert [
        f"{name}: {title}"
        for name, text in manuals.items()
        for title in re.findall(r"(?m)^\.Sx (.*?)(?: [.,;:)])*$", text)
        if not re.search(rf"(?m)^\.S[hs] {re.escape(title)}$", text)
    ] == []


def commands_that_tests_take():
    texts = [
        file.read_text()
        for file in SOURCES.glob("tests/e2e/*/*.py")
        if file.name != "test_docs.py" and file.parent.name != "harness"
    ]
    calls = [
        node
        for text in texts
        if "printed" in text
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Call)
        and getattr(node.func, "id", "") in ("printed", "printed_line")
        and isinstance(node.args[0], ast.Constant)
    ]
    return {line for call in calls for _, line in printed(*map(ast.literal_eval, call.args))}


def test_a_test_takes_every_command_from_its_page():
    """harness/pages.py says how. A command that several pages print has to be taken from one of them."""
    taken, excused = commands_that_tests_take(), sum(NOT_TAKEN, ())
    others = [
        (page.name, line) for page in USER_PAGES for _, line in commands_in(page.read_text()) if line not in taken
    ]
    assert [f"{name}: {line}" for name, line in others if not line.startswith(excused)] == []
    assert [unused for unused in excused if not any(line.startswith(unused) for _, line in others)] == []


def test_no_code_block_is_for_both_flavours():
    """Such a block cannot be pasted. A flavour is named by a prompt or in a comment."""

    def flavours_in(block):
        return {
            (prompt or comment).lower()
            for prompt, comment in re.findall(r"(?m)^ +(mysql|mariadb)> |(?:#|--) (MySQL|MariaDB)\b", block)
        }

    assert [
        f"{page.name}: {block[:60]}"
        for page in USER_PAGES
        for block in re.findall(r"(?<=\n\n)(?: {4}.*\n|\n(?= {4}))+", page.read_text())
        if len(flavours_in(block)) > 1 or re.search(r"(#|--) (MySQL|MariaDB) only", block)
    ] == []


def test_every_command_in_a_sentence_has_its_words_and_options(world):
    """Most of them have placeholders, so they cannot be run."""

    @functools.cache
    def help_of(*words):
        result = world.run(BUILD / "holdfast", "help", *words, check=False, quiet=True)
        return "" if result.status else result.out

    def exists(line):
        words = re.match(r"(?:-C \S+ |--format json )?([a-z]*)(?: ([a-z][a-z-]*)(?![\w=]))?", line).groups("")
        text = help_of(*words) if words[1] else help_of(words[0])
        return text and all(option in text + help_of() for option in re.findall(r"--[a-z-]+", line))

    assert [
        f"{page.name}: {line}"
        for page in USER_PAGES
        for line in re.findall(r"`holdfast ((?:[a-z]|-C|--format)[^`]*)`", " ".join(page.read_text().split()))
        if not exists(line)
    ] == []


def test_every_test_that_the_promises_name_exists():
    def has(files, name):
        return any(name in file.read_text() for file in files)

    text = (SOURCES / "docs/promises.md").read_text()
    assert [
        f"{path}::{name}"
        for path, name in re.findall(r"`tools/check --\w+ servers/([\w/.]+)(?:::(\w+))?`", text)
        if not has(SOURCES.glob(f"tests/e2e/{path}"), f"def {name}(" if name else "")
    ] == []
    assert [
        f"{program}:{name}"
        for program, name in re.findall(r"`make check T=(\w+):?(\w*)`", text)
        if not has(SOURCES.glob(f"tests/unit/**/{program}.*"), name)
    ] == []


def test_the_index_lists_every_page_for_users():
    index = SOURCES / "docs/README.md"
    assert set(SOURCES.glob("docs/*.md")) - {target for target, _ in links(index)} == {index}


def test_the_navigation_of_the_site_lists_every_page():
    listed = re.findall(r"(?m)\S+\.md$", (SOURCES / "mkdocs.yml").read_text().split("\nnav:")[1])
    assert sorted(SOURCES / "docs" / name for name in listed) == sorted(SOURCES.glob("docs/**/*.md"))


def test_prose_is_wrapped_at_110_columns():
    assert [
        f"{page.name}: {line[:40]}" for page in PAGES for line in prose(page) if len(line) > 110 and " " in line.strip()
    ] == []
