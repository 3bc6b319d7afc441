"""Another program fills a disk that has a million entries: the time until the minimum is free again, and the memory for an entry.

It needs root for the disk, and 5 GB of memory.
"""

import contextlib
import json
import os
import shutil
import statistics
import subprocess
import time
from pathlib import Path

import fleet
import folder
import servers

MIB = 1 << 20
FILE_BYTES = 4_096
MINIMUM_BYTES = 128 * MIB
# Each shortage takes this much of the minimum, so about 8,000 entries have to go.
TAKEN_BYTES = 16 * MIB
ROUNDS = 5
AGE_SECONDS = 3_600
# The allocator returns memory late, and the janitor falls asleep.
SETTLE_SECONDS = 30
CALM_SECONDS = 10.7
GOAL_SECONDS = 5


def make_disk(place, count, stack, kind="tmpfs"):
    disk = place / "disk"
    disk.mkdir(parents=True)
    size = count * FILE_BYTES + 2 * MINIMUM_BYTES
    source = ["-t", "tmpfs", "-o", f"relatime,size={size},nr_inodes={2 * count}", "benchmark"]
    if kind == "ext4":
        source = ["-o", "loop,relatime", place / "image"]
        subprocess.run(["mkfs.ext4", "-q", "-m0", f"-N{2 * count}", source[-1], f"{size * 5 // 4 >> 10}k"], check=True,
                       stdout=subprocess.DEVNULL)
    subprocess.run(["mount", *source, disk], check=True)
    stack.callback(subprocess.run, ["umount", "--lazy", disk], check=True)
    tree = folder.Tree(str(disk / "cache"))
    for number in range(count):
        path = Path(tree.root, folder.key(number))
        path.write_bytes(b"x")
        # What was used in the last ten minutes would not go for the minimum.
        os.utime(path, (time.time() - AGE_SECONDS,) * 2)
    os.sync()
    return disk


def seconds_of_shortage(disk):
    time.sleep(CALM_SECONDS)
    with open(disk / "other", "ab") as file:
        os.posix_fallocate(file.fileno(), file.tell(), shutil.disk_usage(disk).free - MINIMUM_BYTES + TAKEN_BYTES)
    begun = time.monotonic()
    fleet.wait_for(lambda: shutil.disk_usage(disk).free >= MINIMUM_BYTES, "the minimum free space")
    return time.monotonic() - begun


def anonymous_bytes(process):
    lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
    return sum(int(line.split()[1]) << 10 for line in lines if line.startswith("RssAnon"))


def start_watch(context, place, root, stack):
    with open(place / "watch.log", "wb") as log:
        process = subprocess.Popen(
            [context.leasehold, "watch", root, "--yes", "--data-dir", place / "data", f"--min-free={MINIMUM_BYTES}"],
            stdin=subprocess.DEVNULL, stdout=log, preexec_fn=servers.die_with_parent)
    stack.callback(process.wait)
    stack.callback(process.kill)
    folder.until(lambda: "watching /" in (place / "watch.log").read_text() or process.poll() is not None)
    return process


def start_attached(context, place, root, stack):
    place /= "cluster"
    ports = ",".join(str(servers.free_port()) for _ in range(3))
    for arguments in (["init", "127.0.0.2", "127.0.0.3", "127.0.0.4", "--cache", f"c:size=free={MINIMUM_BYTES}", "--ports", ports],
                      ["attach", "server", "--cache", f"c:root={root}"]):
        subprocess.run([context.leasehold, "cluster", *arguments, "--dir", place], check=True, stdout=subprocess.DEVNULL)
    for name in fleet.MEMBERS:
        stack.enter_context(context.own(fleet.Machine(context.leasehold, place / name, "node", "leasehold.yaml")))
    sidecar = stack.enter_context(context.own(fleet.Machine(context.leasehold, place / "server", "sidecar", "sidecar.yaml")))

    def has_scanned():
        status, text = sidecar.ask("GET", "/v1/doctor")
        return status == 200 and any("compared" in one for one in json.loads(text)["caches"][0]["folders"])

    folder.until(lambda: "as janitor-c" in sidecar.log() and has_scanned(), pause=2)
    return sidecar.process


def run(context):
    count = 100_000 if context.quick else 1_000_000
    print(f"| {count:,} entries | seconds until the minimum is free (goal: {GOAL_SECONDS}): median; longest "
          "| anonymous memory for an entry: before; after |\n|---|---|---|")
    place = Path(context.folder) / "shortage"
    for title, start in (("`watch`", start_watch), ("an attached root", start_attached)):
        with contextlib.ExitStack() as stack:
            stack.callback(shutil.rmtree, place)
            disk = make_disk(place, count, stack)
            process = start(context, place, disk / "cache", stack)
            time.sleep(SETTLE_SECONDS)
            before = anonymous_bytes(process)
            times = [seconds_of_shortage(disk) for _ in range(ROUNDS)]
            time.sleep(CALM_SECONDS)
            after = anonymous_bytes(process)
        print(f"| {title} | {statistics.median(times):.1f}; {max(times):.1f} | {before // count} B; {after // count} B |",
              flush=True)
