"""A hook for MkDocs that makes the code blocks of the site fit for pasting.

In Markdown, a prompt such as "node1#" or "mysql>" says where a command runs, and output may follow the command. On
the site, the commands for each place get a block of their own, with the prompt as its caption. The theme gives a
copy button only to a <code> element, so output is put into a plain <pre>.
"""

import itertools
import re

PROMPT = re.compile(r"(\$|\w+(?:#|&gt;)) +")


def split_lines(block):
    """Yields each line without its prompt, and that prompt. The prompt of output is None."""
    prompt, continues = None, False
    for line in block.splitlines():
        found = PROMPT.match(line)
        if not continues:
            prompt = found and found[1]
            line = line[found.end() :] if found else line
        continues = prompt and line.endswith("\\")
        yield prompt, line


def rewrite(found):
    lines = list(split_lines(found[1]))
    if not any(prompt for prompt, _ in lines):
        return found[0]
    parts = []
    for prompt, group in itertools.groupby(lines, lambda line: line[0]):
        text = "\n".join(line for _, line in group).strip("\n")
        if prompt:
            caption = "" if prompt == "$" else f'<div class="prompt">{prompt}</div>'
            parts.append(f"{caption}<pre><code>{text}\n</code></pre>")
        elif text:
            parts.append(f'<pre class="output">{text}</pre>')
    return f'<div class="session">{"".join(parts)}</div>'


def on_page_content(html, **_):
    return re.sub(r"(?s)<pre><code>(.*?)</code></pre>", rewrite, html)
