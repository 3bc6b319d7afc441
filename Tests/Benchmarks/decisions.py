"""How good the evictions and `advise` are, on a trace of builds that is derived from a git history.

Each commit of the last year, on any branch or pull request, is one build at the time of the commit. A build looks up one entry
for each C or C++ source, whose key covers the headers that it includes, and one for each folder of sources in another language.
An entry is as large as its sources.

The program in Decisions/ replays the trace; it has no clock, so the figures are the same on every machine."""

import collections
import os
import posixpath
import re
import subprocess
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
YEAR_SECONDS = 365 * 86_400
SOURCES = (".c", ".cc", ".cpp", ".cxx")
HEADERS = (".h", ".hh", ".hpp")
MODULES = (".go", ".rs", ".swift", ".java", ".kt", ".scala", ".cs", ".ts", ".py")
INCLUDE = re.compile(rb'^\s*#\s*include\s*["<](?:[^">\n]*/)?([^">/\n]+)[">]', re.MULTILINE)

File = collections.namedtuple("File", "blob size")


class History:
    def __init__(self, folder):
        self.git = ["git", "-C", str(folder)]
        self.includes = {}
        self.blobs = subprocess.Popen([*self.git, "cat-file", "--batch"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def stop(self):
        self.blobs.communicate()

    def output(self, *arguments):
        done = subprocess.run([*self.git, *arguments], capture_output=True, encoding="utf-8", errors="replace")
        if done.returncode != 0:
            raise SystemExit(f"git cannot read the history of {self.git[-1]}: {done.stderr.strip()}")
        return done.stdout

    def commits(self):
        """The time and the name of each commit of the last year, the oldest first."""
        lines = self.output("log", "--all", "--format=%ct %H").splitlines()
        commits = sorted((int(time), name) for time, name in map(str.split, lines))
        return [(time, name) for time, name in commits if time >= commits[-1][0] - YEAR_SECONDS]

    def files(self, commit):
        files = {}
        for line in self.output("ls-tree", "-r", "-l", "-z", commit).split("\0"):
            if line.endswith(SOURCES + HEADERS + MODULES):
                facts, path = line.split("\t", 1)
                _, _, blob, size = facts.split()
                if size.isdigit():
                    files[path] = File(blob, int(size))
        return files

    def included(self, blob):
        """The names of the headers that a file includes, without their folders."""
        if blob not in self.includes:
            self.blobs.stdin.write(f"{blob}\n".encode())
            self.blobs.stdin.flush()
            size = int(self.blobs.stdout.readline().split()[2])
            self.includes[blob] = [name.decode(errors="replace") for name in INCLUDE.findall(self.blobs.stdout.read(size + 1))]
        return self.includes[blob]


class Headers:
    """The headers of one commit."""

    def __init__(self, history, files):
        self.history = history
        self.by_name = collections.defaultdict(list)
        self.reached = {}
        for path, file in files.items():
            self.by_name[posixpath.basename(path)].append(file.blob)

    def of(self, blob):
        """All headers that a source includes, also through others."""
        return frozenset().union(*map(self.through, self.history.included(blob)))

    def through(self, name):
        if name not in self.reached:
            found = set()
            names = [name]
            while names:
                fresh = set(self.by_name.get(names.pop(), [])) - found
                found |= fresh
                names += [inner for blob in fresh for inner in self.history.included(blob)]
            self.reached[name] = frozenset(found)
        return self.reached[name]


def trace(history):
    """Returns the size of each key, and the builds, each as its time in milliseconds and its keys."""
    numbers = {}
    sizes = []
    builds = []
    header_files = None

    def number(name, size):
        if name not in numbers:
            numbers[name] = len(sizes)
            sizes.append(size)
        return numbers[name]

    for time, commit in history.commits():
        files = history.files(commit)
        present = {path: file for path, file in files.items() if path.endswith(HEADERS)}
        if present != header_files:
            header_files = present
            headers = Headers(history, present)
            compiled = {}
        keys = []
        modules = collections.defaultdict(list)
        for path, file in files.items():
            if path.endswith(MODULES):
                modules[posixpath.dirname(path)].append(file)
            elif path.endswith(SOURCES):
                if file not in compiled:
                    compiled[file] = number((file, hash(headers.of(file.blob))), file.size)
                keys.append(compiled[file])
        keys += [number(hash(tuple(module)), sum(file.size for file in module)) for module in modules.values()]
        # A rebase gives many commits the same time.
        earliest = builds[-1][0] + 1000 if builds else 0
        builds.append([max(time * 1000, earliest), *sorted(set(keys))])
    return sizes, builds


def program():
    """It has a build folder of its own, because its target changes the manifest."""
    command = [REPOSITORY / "Config" / "compile", "--scratch-path", REPOSITORY / ".build-decisions"]
    variables = {**os.environ, "LEASEHOLD_DECISIONS": "1"}
    subprocess.run([*command, "--product", "Decisions"], env=variables, check=True, stdout=subprocess.DEVNULL)
    return REPOSITORY / ".build-decisions/release/Decisions"


def run(context):
    with context.own(History(context.history or REPOSITORY)) as history:
        sizes, builds = trace(history)
    if not sizes:
        raise SystemExit(f"the history of {history.git[-1]} has no source files: name another folder with --history")
    days = (builds[-1][0] - builds[0][0]) / 86_400_000
    look_ups = sum(map(len, builds)) - len(builds)
    print(f"{len(builds):,} builds in {days:.0f} days, with {look_ups:,} look-ups of {len(sizes):,} keys\n", flush=True)
    lines = "".join(" ".join(map(str, line)) + "\n" for line in [sizes, *builds])
    subprocess.run([program()], input=lines, text=True, check=True)
