"""Power failures: the disk operations of a node under a mixed load are recorded. From the record, possible folders after a crash
are created, at many positions and with many seeds: synced data is complete, of the rest there is any part, torn at sectors.

A node is started on each of them, and must
 * start, without an error and without manual repair;
 * have a prefix of the recorded history, revision by revision, with every write that was acknowledged before the crash;
 * keep the leases, neither too short nor too long according to the lease oracle: acknowledged leases are owed, and the time
   between the crash and the start is an outage.

The record contains two kills of the process with their recoveries, segment changes, commits of the store and removals of
segments that the store covers. The control is a node that does not sync (--unsafe-no-fsync): its losses must be detected.

CRASH_IMAGES=500 is the long form; CRASH_SEED repeats a run.
"""

import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from collections import Counter
from pathlib import Path

from crash_images import CREATE, RENAME, SYNC, UNLINK, Disk, between_records, read_journal
from etcd_client import EtcdClient, rpc
from harness import Node, Workspace, one_line, run, wait_until
from lease_oracle import LeaseOracle
from ledger import DELETE, Ledger, Observer, State
from oracle_run import SHORT_LEASES, OracleRun
from preloads import FAULTS, compiled
from processes import CRASH_SIGNALS

IMAGES = int(os.environ.get("CRASH_IMAGES", "500" if "SOAK" in os.environ else "16"))
RECORDED_SECONDS = 6 if IMAGES < 100 else 14
NO_SYNC = "--unsafe-no-fsync"
CONTROL_IMAGES = 8
START_SECONDS = 120
# For a node that does not sync.
CONTROL_START_SECONDS = 10


def quick_folder():
    """Images need no real disk, so they are created in memory if there is enough, unless the whole run is there already."""
    memory, own = Path("/dev/shm"), Path(tempfile.gettempdir())
    if memory not in own.parents and os.access(memory, os.W_OK) and shutil.disk_usage(memory).free > 4 << 30:
        return memory
    return own


class Recording:
    """A node that ran under load while its disk operations were recorded."""

    def __init__(self, space, seed, seconds, extra=()):
        self.root, journal = space / "disk", space / "journal"
        self.root.mkdir()
        self.restarts = []      # (time of the kill, time when the next process began to work)
        self.run = OracleRun(
            space, seed, name="recorded", extra=extra, data=self.root / "data", environment={
                "LD_PRELOAD": str(compiled(space, "record_disk")), "RECORD_ROOT": str(self.root),
                "RECORD_JOURNAL": str(journal)})
        try:
            self._play(seconds, journal)
        finally:
            self.run.stop()
            self.run.node.kill()
        self.records = read_journal(journal)
        self.ledger, self.oracle = self.run.ledger, self.run.oracle
        self.acknowledged = sorted(
            (operation.end, operation.revision, operation.start) for operation in self.ledger.acknowledged.values())

    def _play(self, seconds, journal):
        run = self.run.start()
        first = min(self._segments(run))
        for part in range(3):
            time.sleep(seconds / 3)
            if part == 1:       # several segments, and the removal of the first one, which follows a commit of the store
                run.load.bulk.set()
                wait_until(lambda: self._segments(run) and min(self._segments(run)) > first, "a segment's removal", 300)
                run.load.bulk.clear()
            if part < 2:
                killed_at = time.monotonic()
                with between_records(journal):
                    run.node.kill()
                run.node.start()
                self.restarts.append((killed_at - 0.01, time.monotonic() + 0.05))
                run.observe()
            run.checkpoint(resume=part < 2)

    @staticmethod
    def _segments(run):
        return [path.name for path in (run.node.data / "member" / "wal").glob("*.wal")]

    def places(self, random, count):
        """Records before which to crash: random ones, ones near changes of names, near the process's kills and restarts, and in
        the middle of the store's commits."""
        everywhere = range(len(self.records))
        names = [index for index, record in enumerate(self.records) if record.kind in (CREATE, RENAME, UNLINK)]
        restarts = [index for index, record in enumerate(self.records)
                    if any(start <= record.seconds <= end for start, end in self.restarts)]
        stores = {record.inode for record in self.records if record.kind == CREATE and "/member/state/" in record.path}
        commits = [index for index, record in enumerate(self.records) if record.inode in stores]
        chosen = []
        for number in range(count):
            index = random.choice((everywhere, names, restarts, commits)[number % 4]) + random.randint(-3, 6)
            chosen.append(min(max(index, 1), len(self.records) - 1))
        return sorted(chosen)

    def acknowledged_before(self, moment):
        return max((revision for end, revision, _ in self.acknowledged if end <= moment), default=1)

    def clock_before(self, moment):
        """The time at which the lease clock was durable: when the last write that was acknowledged before `moment` had been
        sent."""
        return max((start for end, _, start in self.acknowledged if end <= moment), default=0.0)


class CrashedNode:
    """A node started on an image, with its content."""

    def __init__(self, space, recording, folder, moment, extra=(), is_control=False):
        self.recording, self.moment, self.is_control = recording, moment, is_control
        self.node = Node(space, None, "recorded", tls=False, extra=[*SHORT_LEASES, *extra])
        self.node.data = folder / "data"
        self.client = None
        self.problems = []

    def check(self):
        """Returns the problem found; nothing if everything is correct."""
        self.node.log.unlink(missing_ok=True)
        self.started = time.monotonic()
        try:
            self._start()
        except AssertionError as problem:
            return [f"it does not start: {problem}"]
        try:
            self.client = EtcdClient(self.node.port)
            ready = time.monotonic()
            oracle = self.recording.oracle.as_of(self.moment)
            oracle.outage(self.recording.clock_before(self.moment), self.at(ready))
            self._check_leases(oracle)
            self._check_history(oracle)
            return self.problems + oracle.check()
        finally:
            if self.client:
                self.client.close()
            self.node.kill()

    def _start(self):
        if not self.is_control:
            self.node.start(START_SECONDS)
            return
        # It may wait for ever for what it has lost.
        limit = time.monotonic() + CONTROL_START_SECONDS
        # It may also crash on its torn files.
        self.node.environment = {"SWIFT_BACKTRACE": "enable=no"}
        self.node.spawn()
        self.node.process.expect_signals(*CRASH_SIGNALS)
        if not wait_until(lambda: self.node.is_healthy() or time.monotonic() > limit and "late", "a start or none") is True:
            raise AssertionError(f"not within {CONTROL_START_SECONDS} s")

    def at(self, moment):
        """Converts a time after the restart to the clock of the recording: the start follows directly after the crash."""
        return self.moment + moment - self.started

    def _ask(self, name, request):
        call = self.client.call(name, request)
        if call.answer is None:
            raise AssertionError(f"{name}: {call.error}")
        return call.answer, self.at(call.start), self.at(call.end)

    def _check_leases(self, oracle):
        answer, start, end = self._ask("LeaseLeases", rpc.LeaseLeasesRequest())
        leases = [status.ID for status in answer.leases]
        oracle.listed(leases, start, end)
        for lease in leases[:40]:
            answer, start, end = self._ask("LeaseTimeToLive", rpc.LeaseTimeToLiveRequest(ID=lease))
            oracle.remaining(lease, answer.TTL, start, end)

    def _check_history(self, oracle):
        truth = self.recording.ledger
        revision, pairs = self.client.everything()
        found = Ledger(oracle)
        compacted = self._read_history(found, revision)
        demanded = max((at for end, at in truth.compactions if end <= self.moment), default=0)
        if not demanded <= compacted <= truth.compacted_at_most:
            self.problems.append(f"compacted at {compacted}, {demanded} was acknowledged")
        # The node's own additions, from leases that ended, come after the recorded prefix.
        prefix = compacted
        while prefix < revision and found.events.get(prefix + 1) == truth.events.get(prefix + 1):
            prefix += 1
        owed = self.recording.acknowledged_before(self.moment)
        if prefix < owed:
            self.problems.append(
                f"revision {owed} was acknowledged before the crash; history is the recorded one up to {prefix}: then "
                f"{found.events.get(prefix + 1)} instead of {truth.events.get(prefix + 1)}")
            return
        found.state, found.replayed = self._state_at(prefix), prefix
        for later in range(prefix + 1, revision + 1):
            events = found.events.get(later, [])
            if any(kind != DELETE for kind, _, _ in events):
                self.problems.append(f"revision {later} was never written: {events}")
        found.seen = {at: self.at(received) for at, received in found.seen.items()}
        found.check_state(revision, pairs)
        self.problems += found.violations

    def _read_history(self, found, revision):
        """Reads all events from the oldest available revision. Returns the compacted revision, 0 if the store was never
        compacted. A watch reports that only if it starts earlier: the first events have revision 2, so compactions at 1 and at 2
        remove nothing."""
        compacted = max(self._ask("HashKV", rpc.HashKVRequest())[0].compact_revision, 0)
        told = self._watch_from(2, found, revision)
        if told:
            self._watch_from(told + 1, found, revision)
        if (told or 0) != (compacted if compacted > 2 else 0):
            self.problems.append(f"compacted at {compacted}, and a watch from revision 2 is told {told}")
        return compacted

    def _watch_from(self, start, found, revision):
        """Reads events up to `revision`. Returns the revision of a compaction that has removed `start`."""
        found.last = start - 1
        observer = Observer(self.client, found, start)
        wait_until(lambda: observer.caught_up_to >= revision or not observer.is_alive(), "all history", 120)
        observer.stop()
        if observer.problem:
            raise observer.problem
        return observer.compacted

    def _state_at(self, revision):
        state = State()
        for at in range(2, revision + 1):
            state.apply(self.recording.ledger.events[at])
        return state


class CompactedHistory(unittest.TestCase):
    def test_where_it_was_compacted_is_known_from_the_first_revision_on(self):
        space = Workspace()
        self.addCleanup(space.close)
        crashed = CrashedNode(space, None, space, 0.0)
        node = space.own(crashed.node)
        node.start()
        client = crashed.client = EtcdClient(node.port)
        self.addCleanup(client.close)
        crashed.started = 0.0
        for compacted in range(5):
            if compacted:
                client.ask("Compact", rpc.CompactionRequest(revision=compacted))
            revision = client.ask("Put", rpc.PutRequest(key=b"k")).header.revision
            with self.subTest(compacted=compacted):
                found = Ledger(LeaseOracle())
                self.assertEqual(crashed._read_history(found, revision), compacted)
                # A compaction at the revision of the first event removes nothing.
                first = compacted + 1 if compacted > 2 else 2
                self.assertEqual(list(found.events), list(range(first, revision + 1)))
                self.assertEqual(crashed.problems + found.violations, [])


class CrashImages(unittest.TestCase):
    def setUp(self):
        self.seed = int(os.environ.get("CRASH_SEED", random.SystemRandom().randrange(1 << 32)))
        self.random = random.Random(self.seed)
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.quick = Path(tempfile.mkdtemp(prefix="lh-images-", dir=quick_folder()))
        self.addCleanup(shutil.rmtree, self.quick, ignore_errors=True)

    def examine(self, recording, count, control=False):
        """Simulates crashes at `count` positions. Returns {(position, seed): problem}. `control`: of a node that does not sync;
        the first problem will do."""
        options = {"extra": [NO_SYNC], "is_control": True} if control else {}
        disk = Disk(self.quick / "durable", recording.root)
        advanced, found = 0, {}
        for number, place in enumerate(recording.places(self.random, count)):
            while advanced < place:
                disk.advance(recording.records[advanced])
                advanced += 1
            if number % 100 == 99:
                print(f"  … {number + 1} images", flush=True)
            image, seed = self.quick / "image", self.seed + number
            disk.image(image, seed, recording.records[place])
            node = CrashedNode(self.space, recording, image, recording.records[place].seconds, **options)
            problems = node.check()
            if problems:
                found[place, seed] = problems
                if control or len(found) >= 5:
                    break
        return found

    def test_every_image_is_recovered(self):
        recording = Recording(self.space, self.seed, RECORDED_SECONDS)
        kinds = Counter(record.kind for record in recording.records)
        print(f"  crash images: {IMAGES} of {len(recording.records)} operations on the disk ({kinds[SYNC]} syncs, "
              f"{kinds[RENAME]} renames, {kinds[UNLINK]} removals), {len(recording.acknowledged)} acknowledged writes, "
              f"CRASH_SEED={self.seed}", flush=True)
        started = time.monotonic()
        found = self.examine(recording, IMAGES)
        print(f"  {(time.monotonic() - started) / IMAGES:.2f} s an image", flush=True)
        for (place, seed), problems in found.items():
            self.fail(f"crash before operation {place} with seed {seed} (CRASH_SEED={self.seed}), "
                      f"{len(found)} such:\n" + "\n".join(problems[:8]))

    def test_control_a_node_that_does_not_sync_is_found_out(self):
        recording = Recording(self.space, self.seed, 3, extra=[NO_SYNC])
        found = self.examine(recording, CONTROL_IMAGES, control=True)
        self.assertTrue(found, f"{CONTROL_IMAGES} crashes of a node that does not sync lost nothing: CRASH_SEED={self.seed}")


WRITER = """
import os
os.chdir("disk")
root = os.getcwd()
def directory(path):
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    os.fsync(descriptor)
    os.close(descriptor)
a = os.open(root + "/a", os.O_RDWR | os.O_CREAT)
os.pwrite(a, b"1" * 4096, 0)
os.fdatasync(a)
directory(root)
os.pwrite(a, b"2" * 4096, 0)
direct = os.open(root + "/a", os.O_WRONLY | os.O_DSYNC)
os.pwritev(direct, [b"3" * 512, b"4" * 512], 1024)
b = os.open(root + "/b.tmp", os.O_WRONLY | os.O_CREAT)
os.write(b, b"b" * 1000)
os.write(b, b"c" * 1000)
os.fsync(b)
os.rename(root + "/b.tmp", root + "/b")
os.mkdir(root + "/folder")
os.unlink(root + "/b")
"""

RENAMER = """
import os
root = os.environ["RECORD_ROOT"]
if not os.listdir(root):
    open(root + "/0", "w").close()
print(flush=True)
while True:
    name, = os.listdir(root)
    os.rename(f"{root}/{name}", f"{root}/{int(name) + 1}")
"""


class Recorder(unittest.TestCase):
    """Tests the recorder and the images with a program of a few lines."""

    def test_images_of_a_small_program(self):
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "disk").mkdir()
            result = run("env", "-C", name, f"LD_PRELOAD={compiled(folder, 'record_disk')}",
                         f"RECORD_ROOT={folder}/disk", f"RECORD_JOURNAL={folder}/journal", sys.executable, "-c", WRITER)
            self.assertEqual(result.returncode, 0, result.stderr)
            disk = Disk(folder / "durable", folder / "disk")
            for record in read_journal(folder / "journal"):
                disk.advance(record)
            seen, names = Counter(), Counter()
            for seed in range(400):
                disk.image(folder / "image", seed)
                content = (folder / "image" / "a").read_bytes()
                self.assertEqual(len(content), 4096)
                self.assertEqual(content[1024:2048], b"3" * 512 + b"4" * 512, "O_DSYNC is durable at its return")
                sectors = {content[at:at + 512] for at in [*range(0, 1024, 512), *range(2048, 4096, 512)]}
                self.assertLessEqual(sectors, {b"1" * 512, b"2" * 512}, "a sector is old or new")
                seen["torn" if len(sectors) == 2 else "old" if b"1" * 512 in sectors else "new"] += 1
                there = tuple(sorted(path.name for path in (folder / "image").iterdir()))
                names[there] += 1
                for file in ("b", "b.tmp"):
                    if file in there:
                        self.assertEqual((folder / "image" / file).read_bytes(), b"b" * 1000 + b"c" * 1000)
            self.assertEqual(set(seen), {"torn", "old", "new"})
            self.assertEqual(set(names), {("a",), ("a", "b.tmp"), ("a", "b"), ("a", "b", "folder"), ("a", "folder")})

    def test_a_kill_leaves_no_change_without_its_record(self):
        with tempfile.TemporaryDirectory() as name:
            root, journal = Path(name, "disk"), Path(name, "journal")
            root.mkdir()
            variables = {"LD_PRELOAD": compiled(Path(name), "record_disk"), "RECORD_ROOT": root, "RECORD_JOURNAL": journal}
            for _ in range(20):
                with subprocess.Popen([sys.executable, "-Sc", RENAMER], env=variables, stdout=subprocess.PIPE) as process:
                    process.stdout.readline()
                    size = journal.stat().st_size
                    wait_until(lambda: journal.stat().st_size > size, "a rename")
                    with between_records(journal):
                        process.kill()
                        process.wait()
            renames = sum(record.kind == RENAME for record in read_journal(journal))
            self.assertEqual(os.listdir(root), [str(renames)])

    def test_images_of_a_storage_engine(self):
        """LMDB alone: data through one descriptor with fdatasync, its meta page through O_DSYNC."""
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "disk").mkdir()
            program = folder / "counter"
            made = run("cc", "-O2", "-o", program, FAULTS / "lmdb_counter.c", "-llmdb")
            if made.returncode != 0:
                print(f"  skipped: {one_line(made.stderr.splitlines()[0])}", flush=True)
                self.skipTest("liblmdb-dev is not installed")
            result = run(
                program, "write", folder / "disk", 120, folder / "journal", timeout=300, environment={
                    "LD_PRELOAD": str(compiled(folder, "record_disk")), "RECORD_ROOT": f"{folder}/disk",
                    "RECORD_JOURNAL": f"{folder}/journal"})
            self.assertEqual(result.returncode, 0, result.stderr)
            promises = [tuple(map(int, line.split())) for line in result.stdout.splitlines()]
            records = read_journal(folder / "journal")
            # LMDB does not sync the folder in which it creates its file; its user must do that.
            made = next(index for index, record in enumerate(records) if record.kind == SYNC)
            disk, advanced, choices = Disk(folder / "durable", folder / "disk"), 0, random.Random(7)
            counts = set()
            for place in sorted(choices.randrange(made, len(records)) for _ in range(150)):
                while advanced < place:
                    disk.advance(records[advanced])
                    advanced += 1
                disk.root.sync(records[place].at)
                disk.image(folder / "image", choices.random(), records[place])
                promised = max((count for count, size in promises if size <= records[place].at), default=0)
                result = run(program, "read", folder / "image")
                self.assertEqual(result.returncode, 0, f"before operation {place}: {result.stderr}")
                self.assertGreaterEqual(int(result.stdout), promised, f"before operation {place}")
                self.assertLessEqual(int(result.stdout), promised + 1)
                counts.add(int(result.stdout) - promised)
            self.assertEqual(counts, {0, 1}, "the transaction under way is there or not")


if __name__ == "__main__":
    unittest.main()
