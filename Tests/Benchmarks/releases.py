"""`clean` and the first pass of `watch` beside those of other builds, and beside find. The programs take turns in each round."""

import collections
import glob
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import clean
import folder
import servers

sys.path.append(str(Path(__file__).resolve().parents[1] / "Harness"))
from bazel_client import Action

RESULTS = (30_000, 300_000)
FILES, QUICK_FILES = 200_000, 20_000
POLL_SECONDS = 0.005
# A watch makes a few files of its own on the same disk.
OWN_FILES = 50


def first_pass(program, root, due_count):
    """The time and the CPU time until the due files are gone. The free inodes show that for every release."""
    data = f"{root}.data"
    wanted = os.statvfs(root).f_ffree + due_count - OWN_FILES
    begin = time.monotonic()
    with subprocess.Popen([program, "watch", root, "--yes", "--data-dir", data], stdin=subprocess.DEVNULL,
                          stdout=subprocess.DEVNULL, preexec_fn=servers.die_with_parent) as watch:
        folder.until(lambda: os.statvfs(root).f_ffree >= wanted or watch.poll() is not None, POLL_SECONDS)
        seconds = time.monotonic() - begin
        if watch.returncode is not None:
            raise SystemExit(f"{program} watch has ended with code {watch.returncode}")
        watch.kill()
        usage = os.wait4(watch.pid, 0)[2]
    subprocess.run(["rm", "-rf", data, *glob.glob(f"{root}/.leasehold-*")], check=True)
    return seconds, usage.ru_utime + usage.ru_stime


def write_results(root, numbers, unused_seconds):
    """Each result has one output, which looks unused."""
    actions = [Action(str(number), [b"%d" % number]) for number in numbers]
    clean.write(root, [key for action in actions for key in action.blobs], clean.UNUSED_SECONDS)
    os.makedirs(f"{root}/ac", exist_ok=True)
    for action in actions:
        Path(root, action.key).write_bytes(action.result)
        os.utime(f"{root}/{action.key}", (time.time() - unused_seconds,) * 2)


def compare_results(context):
    """`find` only deletes the old files, and so all outputs."""
    root = f"{context.folder}/results"
    print("| results of Bazel, half of them due | `clean`: s; s of CPU; MiB | `find`: s; s of CPU |\n|---|---|---|")
    for count in RESULTS[:1] if context.quick else RESULTS:
        write_results(root, range(0, count, 2), 0)
        write_results(root, range(1, count, 2), clean.UNUSED_SECONDS)
        os.sync()
        seconds, cpu, memory = clean.timed(context.leasehold, "clean", root, "--unit", "uploads", "--yes")
        if (left := len(os.listdir(f"{root}/cas"))) != count // 2:
            raise SystemExit(f"clean has left {left:,} outputs instead of {count // 2:,}")
        write_results(root, range(1, count, 2), clean.UNUSED_SECONDS)
        os.sync()
        peer = clean.timed("find", root, "-type", "f", "-atime", "+7", "-delete")
        print(f"| {count:,} | {seconds:.2f}; {cpu:.2f}; {memory / (1 << 20):.0f} | {peer[0]:.2f}; {peer[1]:.2f} |", flush=True)
        shutil.rmtree(root)
    print()


def run(context):
    if not os.statvfs(context.folder).f_files:
        raise SystemExit(f"the disk of {context.folder} does not count its inodes: name a folder on ext4 with --dir")
    count = context.entries or (QUICK_FILES if context.quick else FILES)
    root = f"{context.folder}/releases"
    unused = sorted(map(clean.sharded, range(1, count, 2)))
    clean.write(root, sorted(map(clean.sharded, range(0, count, 2))))
    jobs = {
        "find": lambda program: clean.timed(program, root, "-type", "f", "-atime", "+7", "-delete")[:2],
        "clean": lambda program: clean.timed(program, "clean", root, "--ttl", "7d", "--yes")[:2],
        "watch": lambda program: first_pass(program, root, len(unused))}
    programs = [*context.other_builds, context.leasehold]
    turns = [("find", "find"), *((job, program) for job in ("clean", "watch") for program in programs)]
    runs = collections.defaultdict(list)
    for _ in range(context.rounds):
        for job, program in turns:
            clean.write(root, unused, clean.UNUSED_SECONDS)
            os.sync()
            runs[job, program].append(jobs[job](program))
        # The order matters, because ext4 avoids inodes that it has just freed.
        turns.append(turns.pop(0))
    shutil.rmtree(root)

    peer = clean.median(runs["find", "find"])
    print(f"{count:,} files, half of them due. `find` takes {peer[0]:.2f} s, and {peer[1]:.2f} s of CPU.\n")
    print("| build | `clean`: time; CPU, over `find`'s | the first pass of `watch` |\n|---|---|---|")
    for program in programs:
        medians = [clean.median(runs[job, program]) for job in ("clean", "watch")]
        print(f"| {program} |", " | ".join(f"{seconds / peer[0]:.2f}; {cpu / peer[1]:.2f}" for seconds, cpu in medians), "|")
    print()
    compare_results(context)
