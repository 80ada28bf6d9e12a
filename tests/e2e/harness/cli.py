"""Runs the command line tool, for whatever has `world` and `command()`: a node, or a machine with its nodes."""

import json
import re


def check_refusal(result, expected):
    """Checks the result of a command that ran with `--format json`, and had to fail.

    `expected` has one or more names from docs/errors.md. Each must be the name of the error or one of its causes;
    "a|b" accepts either. After ": " comes a pattern for the values that the message has to mention, such as a
    table or an option. It never contains the message's wording.
    """
    __tracebackhide__ = True
    assert result.status > 0, f"not refused: {result.text}"
    names, _, values = expected.partition(": ")
    last_document = result.out[[0, *(start.start() for start in re.finditer(r"(?m)^\{", result.out))][-1] :]
    error = json.JSONDecoder().raw_decode(last_document)[0]["error"]
    for name in names.split():
        assert {error["name"], *error["causes"]} & set(name.split("|")), f"refused, but not with {name}: {error}"
    assert re.search(values, result.text), f"the refusal does not mention '{values}': {result.text}"
    return result


class Cli:
    def holdfast(self, *words, **options):
        """Runs a command that has to succeed. The options are those of World.run."""
        __tracebackhide__ = True
        return self.world.run(*self.command(*words), **options)

    def refused(self, expected, *words, **options):
        """Runs a command that has to fail with the error `expected`; see check_refusal."""
        __tracebackhide__ = True
        return check_refusal(self.holdfast("--format", "json", *words, check=False, **options), expected)

    def json(self, *words, **options):
        return json.loads(self.holdfast("--format", "json", *words, **{"quiet": True, **options}).out)
