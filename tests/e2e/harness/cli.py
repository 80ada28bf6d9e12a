"""Runs the command line tool, for whatever has `world` and `command()`: a node, or a machine with its nodes."""
import json
import re


class Cli:
    def holdfast(self, *words, **options):
        """Runs a command that has to succeed. The options are those of World.run."""
        __tracebackhide__ = True
        return self.world.run(*self.command(*words), **options)

    def refused(self, reason, *words, **options):
        """Runs a command that has to fail. Its output has to match the regular expression `reason`."""
        __tracebackhide__ = True
        result = self.holdfast(*words, check=False, **options)
        assert result.status > 0, f"not refused: {result.text}"
        assert re.search(reason, result.text), f"refused, but not with '{reason}': {result.text}"
        return result

    def json(self, *words, **options):
        return json.loads(self.holdfast("--format", "json", *words, **{"quiet": True, **options}).out)
