"""Lists of interfaces on which programs rely: one item a line, followed by its promises, each after two spaces."""

from pathlib import Path

FOLDER = Path(__file__).resolve().parent
GAP = "  "
HELP = "CONTRIBUTING.md says how things change"


def last_release():
    """The one folder with lists."""
    (flags,) = FOLDER.glob("*/flags.txt")
    return flags.parent


def read(folder):
    """{name of a list: {item: [promises]}}"""
    return {path.stem: parse(path.read_text().splitlines()) for path in sorted(folder.glob("*.txt"))}


def parse(lines):
    items = {}
    for line in lines:
        item, *promises = line.split(GAP)
        items.setdefault(item, []).extend(promises)
    return items


def lines(items):
    return sorted(GAP.join([item, *promises]) for item, promises in items.items())


def broken(promised, present):
    """A line for each item of the current lists that was removed or whose promises have changed."""
    return [line for name in present for line in broken_in(name, promised.get(name, {}), present[name])]


def broken_in(name, promised, present):
    for item, promises in promised.items():
        if item not in present:
            yield f"{name}: {item} has left: bring it back, as an alias if it has a new name; {HELP}"
            continue
        lost = [promise for promise in promises if promise not in present[item]]
        if lost:
            instead = [promise for promise in present[item] if promise not in promises] or ["no more"]
            yield f"{name}: {item} was '{', '.join(lost)}' and is '{', '.join(instead)}': make it that again; {HELP}"
