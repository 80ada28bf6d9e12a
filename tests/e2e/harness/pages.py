"""The commands of the documents, and a person who types them.

A test takes commands from a page with printed() or printed_line(). test_docs.py finds these calls, and fails for
each command that none of them takes. So their arguments have to be literal strings.
"""

import contextlib
import os
import pty
import re
import shlex
import textwrap
from collections import namedtuple

from .programs import SOURCES
from .server import PASSWORD

Command = namedtuple("Command", "prompt line")  # the prompt is "", "$", or such as "node1#" and "mysql>"

# In a code block without prompts, a line is a command if it begins with one of these.
PROGRAMS = (
    r"holdfastd?|tools/\S+|\.\./configure|make|mkdir|apt-get|systemctl|journalctl|install|\(umask|echo|cat|curl|"
    r"for|kill|rm|zstd|mysql\w*|mariadb[\w-]*|ALTER|CHANGE|CREATE|DROP|GRANT|SELECT|SET|SHOW|START|STOP"
)
ANSWERS = {r"(?i)password[^\n]*: \Z": PASSWORD, r"\[y/N\] \Z": "y", r"Type yes to continue: \Z": "yes"}


def answer_at(world, screen):
    """What a person types if the screen ends with a question. A token is the last that any terminal has shown."""
    if tokens := re.findall(r"this token: ([0-9a-f]{32})\n", screen):
        world.token = tokens[-1]
    answers = {**ANSWERS, r"Token: \Z": world.token}
    return "".join(f"{answer}\n" for question, answer in answers.items() if re.search(question, screen[-200:])).encode()


def commands_in(text):
    """The commands in the code blocks of Markdown, without their comments. Output and syntax are left out."""
    commands = []
    for block in re.findall(r"(?<=\n\n)(?: {4}.*\n)+", text):
        block = re.sub(r" *\\\n *", " ", textwrap.dedent(block))
        found = re.findall(r"(?m)^(\$|\w+[#>]) +(.*)", block) or re.findall(
            rf"(?m)^()(for (?s:.*?)^done|(?:{PROGRAMS})(?: .*)?)$", block
        )
        commands += [
            Command(prompt, re.sub(r"  +(#|--) .*", "", line))
            for prompt, line in found
            if not re.search(r" \[(--|[A-Z])", line)
        ]
    return commands


def printed(page, *parts):
    """Commands of a page in docs/, in the order of `parts`.

    A part is a heading, such as "## Install", for all commands up to the next heading. Any other part is the
    beginning of commands. A command that the page repeats is then taken once.
    """
    text, commands = (SOURCES / "docs" / page).read_text(), []
    for part in parts:
        if part.startswith("#"):
            found = commands_in(re.search(rf"(?ms)^{re.escape(part)}$(.*?)(^#|\Z)", text)[1])
        else:
            found = {each.line: each for each in commands_in(text) if each.line.startswith(part)}.values()
        assert found, f"{page} has no command for '{part}'"
        commands += found
    return commands


def printed_line(page, beginning):
    [command] = printed(page, beginning)
    return command.line


def printed_file(page, first_line, heading="# "):
    """The first code block after the heading that begins with this line, such as a part of a configuration file."""
    text = (SOURCES / "docs" / page).read_text().split(heading, 1)[1]
    return textwrap.dedent(re.search(rf"\n\n( {{4,}}{re.escape(first_line)}\n(?: {{4}}.*\n)*)", text)[1])


def substitute(line, values):
    """Replaces whole words, the longest first. A server or a node stands for its address."""
    names = "|".join(map(re.escape, sorted(values, key=len, reverse=True))) or "^\n"
    return re.sub(
        rf"(?<![\w-])({names})(?![\w-])", lambda name: str(getattr(values[name[0]], "address", values[name[0]])), line
    )


def type_at_terminal(world, *argv, line):
    """Lets the shell `argv` run a line at a terminal, and answers its questions. Returns its status and the screen."""
    terminal, other_end = pty.openpty()
    process = world.start(*argv, "-c", f"exec >&0 2>&0; {line}", log="terminal.log", stdin=other_end)
    os.close(other_end)
    screen = ""
    with open(terminal, "r+b", buffering=0) as keys, contextlib.suppress(OSError):  # the command has ended
        while data := keys.read(65536):
            screen += data.decode(errors="replace").replace("\r", "")
            keys.write(answer_at(world, screen))
    print(screen[-4000:])
    return process.wait(), screen


class Reader:
    """Follows a page on the machine of a node. `values` are the real servers, ports, paths and GTIDs."""

    def __init__(self, node, values=()):
        self.world, self.node, self.values = node.world, node, dict(values)

    def follow(self, commands, server=None, **values):
        """Each command has to succeed. Returns the output of the last one.

        A statement goes to the server that its prompt names. After mysql> and mariadb>, or without a prompt, it
        goes to `server`, unless it is for the other kind.
        """
        __tracebackhide__ = True
        values, output = {**self.values, **values}, None
        for prompt, line in commands:
            if prompt.endswith(">") or line[0].isupper():
                at = values.get(prompt[:-1], server)
                if prompt == ("mysql>" if at.is_mariadb else "mariadb>"):
                    continue
                self.world.note(f"{at}> {line}")
                output = at.restart() if line == "RESTART;" else at.sql(substitute(line, values), timeout=20)
            else:
                output = self.type(line, values)
        return output

    def type(self, line, values):
        __tracebackhide__ = True
        logins = {
            f"-h {name}": f"--no-defaults -u root -S {values[name].socket}" for name in re.findall(r"-h (db\d)", line)
        }
        line = substitute(line, {**values, **logins})
        self.world.note("$", line)
        status, screen = type_at_terminal(
            self.world,
            "bash",
            "-o",
            "pipefail",
            line=(f'cd {self.world.dir}; holdfast() {{ {shlex.join(map(str, self.node.command()))} "$@"; }}; {line}'),
        )
        assert status == 0, f"{line} ended with status {status}:\n{screen}"
        return screen
