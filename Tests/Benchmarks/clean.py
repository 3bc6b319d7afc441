"""`leasehold clean` and `scan` with default settings, beside find, bfs, systemd-tmpfiles and du. `--only folder` runs it first."""

import collections
import hashlib
import os
import statistics
import subprocess
import time
import timeit

import goals

FILES, QUICK_FILES = 1_000_000, 100_000
UNUSED_SECONDS = 30 * 86_400
# The shapes other than the first have this part of the files, to keep the run short.
OTHER_SHARE = 5
# Leasehold enters at most 400 levels.
DEPTHS = (100, 400)


def digest(number):
    return hashlib.sha256(b"%d" % number).hexdigest()


def sharded(number):
    return f"{(name := digest(number))[:2]}/{name[2:]}"


def nested(number):
    return f"job{number // 200}/out/m{number // 50 % 4}/s{number // 10 % 5}/f{number % 10}.o"


def write(root, paths, unused_seconds=0):
    """The files are sparse. Freeing blocks costs every program the same, and on some disks it would hide all else."""
    for folder in {os.path.dirname(path) for path in paths}:
        os.makedirs(f"{root}/{folder}", exist_ok=True)
    then = time.time() - unused_seconds
    for path in paths:
        file = os.open(f"{root}/{path}", os.O_CREAT | os.O_WRONLY)
        os.ftruncate(file, 4_096)
        os.utime(file, (then, then))
        os.close(file)


def timed(*command):
    """Time, CPU time, and the peak of resident memory. GNU time starts the command, so this process's memory does not count."""
    begin = time.monotonic()
    done = subprocess.run(["/usr/bin/time", "-f", "%U %S %M", *command], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          check=True)
    user, system, kibibytes = map(float, done.stderr.split()[-3:])
    return time.monotonic() - begin, user + system, kibibytes * 1_024


def median(runs):
    return [statistics.median(figures) for figures in zip(*runs)]


def short_milliseconds(*command):
    """Without GNU time, whose own start would count."""
    runs = timeit.repeat(lambda: subprocess.run(command, capture_output=True, check=True), number=1, repeat=51)
    return 1_000 * statistics.median(runs)


def compare(context, title, count, path, is_cold=False, rounds=1):
    """Each program deletes the unused half. Prints a row, and returns the medians of Leasehold and of the peers."""
    root, rule = f"{context.folder}/clean", f"{context.folder}/clean.conf"
    with open(rule, "w") as file:
        file.write(f"e {root} - - - am:7d\n")
    old = ["-type", "f", "-atime", "+7", "-delete"]
    programs = {"find": ["find", root, *old], "bfs": ["bfs", root, *old], "tmpfiles": ["systemd-tmpfiles", "--clean", rule],
                "clean": [context.leasehold, "clean", root, "--ttl", "7d", "--yes"]}
    runs, unused = collections.defaultdict(list), sorted(map(path, range(1, count, 2)))
    write(root, sorted(map(path, range(0, count, 2))))
    for name in [*programs, *["find", "clean"] * (rounds - 1)]:
        write(root, unused, UNUSED_SECONDS)
        os.sync()
        runs["du"].append(timed("du", "-s", root))
        runs["scan"].append(timed(context.leasehold, "scan", root))
        if is_cold:
            with open("/proc/sys/vm/drop_caches", "w") as file:
                file.write("3")
        runs[name].append(timed(*programs[name]))
        if (left := sum(len(names) for _, _, names in os.walk(root))) != count // 2:
            raise SystemExit(f"{name} has left {left:,} files instead of {count // 2:,}")
    found = {name: median(figures) for name, figures in runs.items()}
    cells = [f"{found[name][0]:.2f}; {found[name][1]:.2f}" for name in programs]
    scan = "" if is_cold else f"{found['scan'][0] / found['du'][0]:.2f}"
    print(f"| {count:,} {title} |", " | ".join(cells), f"| {scan} |", flush=True)
    subprocess.run(["rm", "-r", root], check=True)
    return found


def bytes_per_ranked_file(context, count):
    """A size limit orders only the files that take space."""
    root, paths = f"{context.folder}/clean", sorted(map(sharded, range(count)))
    write(root, paths)
    for path in paths:
        with open(f"{root}/{path}", "r+b", buffering=0) as file:
            file.write(b"x")
    command = [context.leasehold, "clean", root, "--yes"]
    plain, limited = timed(*command)[2], timed(*command, "--max-size", str(count * 2_048))[2]
    subprocess.run(["rm", "-r", root], check=True)
    return (limited - plain) / count


def milliseconds_at_depth(context, depth):
    """A dry run over a chain of folders, each with one unused file."""
    root = f"{context.folder}/clean"
    write(root, ["d/" * level + "f" for level in range(1, depth + 1)], UNUSED_SECONDS)
    milliseconds = short_milliseconds(context.leasehold, "clean", root, "--dry-run")
    subprocess.run(["rm", "-r", root], check=True)
    return milliseconds


def run(context, count=None):
    count = count or context.entries or (QUICK_FILES if context.quick else FILES)
    fewer = count // OTHER_SHARE
    print("| files, half due | `find`: s; s of CPU | `bfs` | `systemd-tmpfiles` | `leasehold clean` | `scan` over `du -s` |")
    print("|---|---|---|---|---|---|")
    found = compare(context, "in 256 folders", count, sharded, rounds=3)
    flat = compare(context, "in one folder", fewer, digest, rounds=3)
    tree = compare(context, "in a tree of small folders", fewer, nested, rounds=3)
    if os.access("/proc/sys/vm/drop_caches", os.W_OK):
        compare(context, "in 256 folders, cold", fewer, sharded, is_cold=True)
    os.mkdir(empty := f"{context.folder}/empty")
    print("\n| what | measured | goal | reached |\n|---|---|---|---|")
    for title, limits, figures in [
        ("`clean`: time; CPU, over `find`'s", [(0.65, " ×"), (1.2, " ×")], [found["clean"][n] / found["find"][n] for n in (0, 1)]),
        ("`clean` of one folder: time, over `find`'s", [(1, " ×")], [flat["clean"][0] / flat["find"][0]]),
        ("`clean` of a tree of small folders: time, over `find`'s", [(1, " ×")], [tree["clean"][0] / tree["find"][0]]),
        (f"`clean` of {DEPTHS[1]} nested folders: time, over that of {DEPTHS[0]}", [(DEPTHS[1] / DEPTHS[0], " ×")],
         [milliseconds_at_depth(context, DEPTHS[1]) / milliseconds_at_depth(context, DEPTHS[0])]),
        ("`scan`, time over `du -s`", [(0.75, " ×")], [found["scan"][0] / found["du"][0]]),
        ("memory: by TTL; more for each file with a size limit", [(40, " MiB"), (64, " B")],
         [found["clean"][2] / (1 << 20), bytes_per_ranked_file(context, fewer)]),
        ("`clean` of an empty folder", [(30, " ms")], [short_milliseconds(context.leasehold, "clean", empty)]),
    ]:
        print(goals.Goal(title, *(goals.Limit("≤", *limit) for limit in limits)).row(goals.Found(*figures)), flush=True)
    print()
