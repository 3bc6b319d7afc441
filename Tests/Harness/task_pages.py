"""Reads commands from the manual, so that tests run what a reader would type."""

import re

from harness import REPOSITORY

# The steps of the last release's manual that the present one does not show.
EARLIER = "Tests/EndToEnd/manual/earlier-manual.md"
FENCED = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def section(page, title):
    """Without a title, the whole page."""
    text = (REPOSITORY / page).read_text()
    return text.split(f"\n## {title}\n")[1].split("\n## ")[0] if title else text


def fenced(page, title, language):
    """The blocks in one language, from a section of a page."""
    return [block for kind, block in FENCED.findall(section(page, title)) if kind == language]


def blocks(page, title=""):
    """The commands to paste and their expected output."""
    return fenced(page, title, "bash"), fenced(page, title, "")


def quotes(page):
    """All code in the sentences and tables of a page."""
    prose = FENCED.sub("", (REPOSITORY / page).read_text())
    return {" ".join(code.split()) for code in re.findall(r"`([^`]+)`", prose)}


def quoted(page, pattern, values=None):
    """The only code in the sentences and tables of a page that has this pattern. `values`: see `filled`."""
    found = [code for code in quotes(page) if re.search(pattern, code)]
    if len(found) != 1:
        raise AssertionError(f"{page} should have one piece of code with `{pattern}`, but has {found}")
    return filled(found[0], values or {})


def filled(text, values):
    """Puts the test's own names and addresses in the place of the page's examples."""
    for example, value in values.items():
        if example not in text:
            raise AssertionError(f"`{example}` is not in `{text}`")
        text = text.replace(example, str(value))
    return text
