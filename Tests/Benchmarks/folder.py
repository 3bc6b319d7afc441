"""The main job: `leasehold watch` beside find, tmpreaper and systemd-tmpfiles, on one tree of files with digests as names."""

import contextlib
import hashlib
import http.client
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import threading
import time

import goals
import servers
import tools

FILES, QUICK_FILES, IDLE_FILES = 1_000_000, 100_000, 10_000
# The files are sparse. Freeing blocks costs every program the same, and on some disks it would hide all else.
FILE_BYTES = 4_096
UNUSED_SECONDS = 30 * 86_400
PATIENCE_SECONDS = 3_600
# The CPU time of an idle day is that of so many seconds, multiplied.
IDLE_SECONDS, QUICK_IDLE_SECONDS = 300, 60
# A watch has done all that follows from its last work.
SETTLE_SECONDS = 20
# It stores its state once more a minute after the start. The idle sample must not multiply that.
START_SECONDS = 65
# Begins the name of a file that stays in the trash.
RELEASE_MARK = "rules-"
READ_FILES = 20_000
MIB = 1 << 20


def key(number):
    digest = hashlib.sha256(b"%d" % number).hexdigest()
    return f"{digest[:2]}/{digest[2:]}"


class Tree:
    """Files in 256 folders."""

    def __init__(self, root):
        self.root = root
        for folder in range(256):
            os.makedirs(f"{root}/{folder:02x}")

    def write(self, numbers, unused_seconds=0):
        then = time.time() - unused_seconds
        for name in sorted(map(key, numbers)):
            with open(f"{self.root}/{name}", "wb", buffering=0) as file:
                file.truncate(FILE_BYTES)
                if unused_seconds:
                    os.utime(file.fileno(), (then, then))

    def count(self):
        return sum(not name.startswith(RELEASE_MARK) for _, _, names in os.walk(self.root) for name in names)

    def read(self, names):
        """Returns the time and CPU time of a program that reads these files."""
        return timed(["xargs", "cat"], cwd=self.root, text="\n".join(names))

    def scan(self):
        return timed(["find", self.root, "-type", "f", "-atime", "+7", "-delete"])


def timed(command, cwd=None, text=""):
    before, begin = os.times(), time.monotonic()
    subprocess.run(command, input=text, cwd=cwd, text=True, stdout=subprocess.DEVNULL, check=True)
    after = os.times()
    return time.monotonic() - begin, after.children_user + after.children_system - before.children_user - before.children_system


class Watch:
    """A running `leasehold watch`. Memory is anonymous memory: the pages of its state file belong to the page cache."""

    def __init__(self, context, tree, *flags):
        self.data, self.trash, self.peak_bytes = f"{tree.root}.data", f"{tree.root}/.leasehold-trash", 0
        self.process = subprocess.Popen(
            [context.leasehold, "watch", tree.root, "--yes", "--cache", "c", "--data-dir", self.data, *flags],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, preexec_fn=servers.die_with_parent)
        self.sampler = threading.Thread(target=self.sample)
        self.is_stopped = threading.Event()
        self.sampler.start()

    def sample(self):
        while not self.is_stopped.wait(0.05):
            self.peak_bytes = max(self.peak_bytes, self.memory())

    def await_adoption(self):
        self.await_line("watching /")

    def await_line(self, text):
        if not any(text in line for line in self.process.stdout):
            raise SystemExit(f"leasehold watch has ended with code {self.process.wait()}")

    def memory(self):
        with open(f"/proc/{self.process.pid}/status") as status:
            return sum(int(line.split()[1]) << 10 for line in status if line.startswith("RssAnon"))

    def cpu_seconds(self):
        # The process's own CPU clock, as clock_getcpuclockid makes it.
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def idle(self, seconds):
        """Its CPU seconds, wake-ups and written bytes in one idle second. Threads come and go, so each is followed."""
        def wakes():
            found = {}
            for thread in os.listdir(f"/proc/{self.process.pid}/task"):
                with contextlib.suppress(OSError), open(f"/proc/{self.process.pid}/task/{thread}/status") as status:
                    found[thread] = int(re.search(r"(?m)^voluntary_ctxt_switches:\s+(\d+)", status.read())[1])
            return found

        def figures():
            seen.update(wakes())
            with open(f"/proc/{self.process.pid}/io") as io:
                return self.cpu_seconds(), sum(seen.values()), int(re.search(r"(?m)^write_bytes: (\d+)", io.read())[1])

        seen = {}
        before = figures()
        for _ in range(seconds):
            time.sleep(1)
            after = figures()
        return [(late - early) / seconds for early, late in zip(before, after)]

    def data_bytes(self):
        return int(subprocess.check_output(["du", "-sB1", self.data]).split()[0])

    def ask(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = servers.connect(f"unix:{self.data}/api.sock")
            connection.request(method, path, body)
            answer = connection.getresponse()
            if answer.status >= 300:
                raise SystemExit(f"{method} {path}: {answer.status} {answer.read()}")
            return json.load(answer)

    def is_trash_empty(self):
        return all(name.startswith(RELEASE_MARK) for name in os.listdir(self.trash))

    def await_entries(self, live):
        wanted = {"live": live, "evicting": 0}
        until(lambda: self.ask("GET", "/v1/caches/c")["entries"] == wanted and self.is_trash_empty())

    def compared_at(self):
        return self.ask("GET", "/v1/doctor")["caches"][0]["folders"][0].get("compared")

    def stop(self):
        self.is_stopped.set()
        self.sampler.join()
        self.process.terminate()
        self.process.communicate()


def until(condition, pause=0.2):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"leasehold watch has not done its work within {PATIENCE_SECONDS} s")
        time.sleep(pause)


def first_clean_up(context, tree, count):
    """Each program deletes the unused half of the tree. Returns its time and CPU time, by its name, and the size of
    the data of `watch`. Its time ends when the space is free, and its CPU time when all other files are registered and stored."""
    rule = f"{context.folder}/tmpfiles.conf"
    with open(rule, "w") as file:
        # Without `am:`, the files would be new by their change times.
        file.write(f"e {tree.root} - - - am:7d\n")

    def watch():
        begin = time.monotonic()
        with context.own(Watch(context, tree)) as own:
            own.await_line("had to be deleted at once")
            seconds = time.monotonic() - begin
            own.await_adoption()
            time.sleep(SETTLE_SECONDS)
            own.await_entries(count // 2)
            sizes.append(own.data_bytes())
            return seconds, own.cpu_seconds()

    sizes = []
    programs = {
        "find": tree.scan, "tmpreaper": lambda: timed(["/usr/sbin/tmpreaper", "--runtime=0", "--mtime-dir", "7d", tree.root]),
        "systemd-tmpfiles": lambda: timed(["systemd-tmpfiles", "--clean", rule]), "leasehold watch": watch}
    tree.write(range(count // 2))
    results = {}
    for name, program in programs.items():
        tree.write(range(count // 2, count), UNUSED_SECONDS)
        os.sync()
        results[name] = program()
        tools.say(f"folder: {name}: {results[name][0]:.1f} s, {results[name][1]:.1f} s of CPU")
        if (left := tree.count()) != count // 2:
            raise SystemExit(f"{name} has left {left:,} files instead of {count // 2:,}")
    shutil.rmtree(f"{tree.root}.data")
    shutil.rmtree(f"{tree.root}/.leasehold-trash")
    return results, sizes[0]


def busy_seconds(watch, tree, count):
    """The CPU time for a day's changes: a tenth of the files is used, a hundredth is new, and a hundredth is due."""
    before, share = watch.cpu_seconds(), count // 100
    used = [key(number) for number in random.Random(44).sample(range(share, count), count // 10)]
    # In bursts, as builds read them. The kernel's queue has room for each.
    for first in range(0, len(used), 1_000):
        tree.read(used[first:first + 1_000])
        time.sleep(0.25)
    tree.write(range(count, count + share))
    watch.ask("POST", "/v1/caches/c/entries", "".join(json.dumps({"key": key(n), "ttl": "1s"}) + "\n" for n in range(share)))
    until(lambda: not os.path.exists(f"{tree.root}/{key(0)}"))
    watch.await_entries(count)
    return watch.cpu_seconds() - before


def reading_ratio(context, tree, count):
    """How much longer it takes to read watched files than the same files in a tree that is not watched."""
    numbers = random.Random(45).sample(range(count // 100, count), READ_FILES)
    twin = Tree(f"{context.folder}/twin")
    twin.write(numbers)
    os.sync()
    names, ratios = [key(number) for number in numbers], []
    for _ in range(1 + 3 * context.rounds):
        unwatched = twin.read(names)[0]
        ratios.append(tree.read(names)[0] / unwatched)
        time.sleep(1)
    return statistics.median(ratios[1:])


def comparison_seconds(context, tree):
    """The CPU time from the end of one comparison to that of the next."""
    with context.own(Watch(context, tree, "--set", "adopt-every=1s")) as watch:
        watch.await_adoption()
        for _ in range(2):
            until(watch.compared_at)
            before, last = watch.cpu_seconds(), watch.compared_at()
            until(lambda: watch.compared_at() != last, pause=0.5)
        return watch.cpu_seconds() - before


def small_data_bytes(context):
    tree = Tree(f"{context.folder}/six")
    tree.write(range(6))
    with context.own(Watch(context, tree)) as watch:
        watch.await_adoption()
        time.sleep(2)
        return watch.data_bytes()


def idle_bytes(context):
    tree = Tree(f"{context.folder}/small")
    tree.write(range(IDLE_FILES))
    with context.own(Watch(context, tree)) as watch:
        watch.await_adoption()
        time.sleep(SETTLE_SECONDS)
        return watch.memory()


def kept_folder(context, tree, count):
    """The rows about a folder whose files are all in use."""
    tree.write(range(count // 2, count))
    os.sync()
    scan = statistics.median(tree.scan()[1] for _ in range(3))
    # With the default window, uses so soon after the adoption would write nothing. The grace would only be waited for.
    with context.own(Watch(context, tree, "--set", "window=1s", "--grace", "0s")) as watch:
        watch.await_adoption()
        time.sleep(START_SECONDS)
        cpu, wakes, written = watch.idle(QUICK_IDLE_SECONDS if context.quick else IDLE_SECONDS)
        idle = cpu * 86_400
        peak, later = watch.peak_bytes / MIB, watch.memory() / MIB
        busy, reading = busy_seconds(watch, tree, count), reading_ratio(context, tree, count)
    comparison = comparison_seconds(context, tree)
    # By default there is one comparison a day.
    day = busy + comparison + idle
    parts = f"changes {busy:.3g} s, comparisons {day - busy - idle:.3g} s, waiting {idle:.0f} s"
    return [
        (goals.Goal("while idle: wake-ups a second; written in a day", goals.Limit("≤", 2, ""), goals.Limit("≤", 10, " MB")),
         goals.Found(wakes, written * 86_400 / 1e6)),
        (goals.Goal("comparing folder and entries, CPU over a scan by `find`", goals.Limit("≤", 1.5, " ×")),
         goals.Found(comparison / scan, note=f"{comparison:.3g} s, `find` {scan:.3g} s")),
        (goals.Goal("a day of the cache, CPU over hourly `find`", goals.Limit("≤", 0.5, " ×")),
         goals.Found(day / (24 * scan), note=parts)),
        (goals.Goal("`cat` of files, time when watched over time when not", goals.Limit("≤", 1.02, " ×")), goals.Found(reading)),
        (goals.Goal("memory: peak during adoption; afterwards", goals.Limit("≤", 450, " MiB"), goals.Limit("≤", 150, " MiB")),
         goals.Found(peak, later))]


def run(context):
    count = context.entries or (QUICK_FILES if context.quick else FILES)
    tree = Tree(f"{context.folder}/cache")
    results, data_bytes = first_clean_up(context, tree, count)
    print(f"| first clean-up of {count:,} files, half of them unused | time | CPU time |\n|---|---|---|")
    for name, (seconds, cpu) in results.items():
        print(f"| {name} | {seconds:.1f} s | {cpu:.1f} s |", flush=True)
    rows = [(
        goals.Goal("first clean-up: time; CPU, over `find`'s", goals.Limit("≤", 1, " ×"), goals.Limit("≤", 3, " ×")),
        goals.Found(*(own / theirs for own, theirs in zip(results["leasehold watch"], results["find"]))))]
    small = small_data_bytes(context)
    rows.append((
        goals.Goal("data on disk: for 6 files; for each further entry", goals.Limit("≤", 2, " MB"), goals.Limit("≤", 400, " B")),
        goals.Found(small / 1e6, (data_bytes - small) / (count // 2))))
    rows += kept_folder(context, tree, count)
    rows.append((
        goals.Goal(f"memory when idle with {IDLE_FILES:,} files", goals.Limit("≤", 30, " MiB")),
        goals.Found(idle_bytes(context) / MIB)))
    life = goals.whole_life(context, "embedded", count, goals.LEAST_REGISTERED_PER_SECOND)["cpu_us"]
    rows.append((
        goals.Goal("CPU for registering an entry; for its end", goals.Limit("≤", 10, " µs"), goals.Limit("≤", 15, " µs")),
        goals.Found(life["register"]["sidecar"], life["expire, acknowledge"]["sidecar"])))
    print("\n| what | measured | goal | reached |\n|---|---|---|---|")
    for goal, found in rows:
        print(goal.row(found))
