"""Real builds of an ordinary user on a small disk under `noatime`: none fails, what is in use stays, and the rest goes in time.

Each test writes more than the disk holds. The size of the disk follows from the bound within which unused files must go."""

import os
import time
import unittest
from pathlib import Path

from folder_site import TRASH, TTL, WINDOW, Folder, Pace, as_user, needs_root
from harness import PATIENCE, only_in_soak, patient, tail, wait_until
from verdict import note_repeat

# For the commit of an eviction, its delivery and the janitor's work.
WORK_SECONDS = 2.0
BACKUPS = ['tar -cf - -C "$0" . | wc -c', 'cp -a "$0" "$0.copy"; rm -rf "$0.copy"']


@needs_root
class Building(Folder):
    """Subclasses have `use`, which builds what is in use, and `abandon`, which builds something that is never used again and
    returns its files."""

    COUNT = 17
    ABANDON_SECONDS = 0.9
    # The most that one build leaves.
    BYTES = 256 << 10

    def setUp(self):
        super().setUp()
        self.abandoned = {}     # the time of the last use, by key
        self.backup, self.backups, self.next_backup = None, 0, 0
        self.earliest_end = 0
        self.bound = TTL + WINDOW + WORK_SECONDS

    def back_up(self):
        """Starts a backup once in each TTL. It runs beside the builds."""
        if time.monotonic() > self.next_backup and not (self.backup and self.backup.process.poll() is None):
            self.next_backup = time.monotonic() + 0.9 * TTL
            self.backup = self.background("sh", "-c", BACKUPS[self.backups % 2], self.root)
            self.backups += 1

    def crash(self):
        """Kills the watch. One build runs while it is down. A gap stops the clock, and gives as much time back."""
        begun = time.monotonic()
        self.server.kill()
        self.build_one()
        self.server.spawn()
        self.server.wait_for(lambda: self.use_once() or self.server.has_begun(), "the new start")
        # The lease clock is stored once a second.
        delay = 2 * (time.monotonic() - begun + 1)
        self.abandoned = {key: used + delay for key, used in self.abandoned.items()}

    def use_once(self):
        with self.pace.round():
            self.use()

    def expect(self, holds, message):
        """A stall may cost what is in use. The builds then make it again, and go on until it has stayed for two TTLs."""
        if holds:
            return
        self.pace.look_for_stall()
        self.assertTrue(self.pace.stood_still and time.monotonic() < self.pace.stalled_at + 2 * TTL, message)
        note_repeat(f"a check has failed after a stall: {message}")
        self.earliest_end = time.monotonic() + 2 * TTL

    def build_one(self):
        self.built += 1
        keys = self.abandon(self.built)
        self.expect(keys, "a build leaves files")
        self.abandoned |= dict.fromkeys(keys, time.monotonic())

    def is_in_time(self):
        """Whether all that is overdue has gone. Where tests share the processors it may take longer, and new builds wait."""
        now = time.monotonic()
        self.abandoned = {key: used for key, used in self.abandoned.items() if self.present([key])}
        idle, key = max(((now - used, key) for key, used in self.abandoned.items()), default=(0, None))
        self.assertLess(idle, patient(self.bound), f"{key} is still there:\n{tail(self.server.log)}")
        disk = os.statvfs(self.root)
        self.assertGreater(disk.f_bavail, 0, "the disk is full")
        return PATIENCE == 1 or idle < self.bound and disk.f_bavail * disk.f_frsize > 3 * self.BYTES

    def work(self, crashes_at=(), has_backups=False):
        self.pace, self.built, next_build = Pace(self.longest_pause), 0, 0

        def is_done():
            nonlocal next_build
            begun = time.monotonic()
            has_ended = self.built == self.COUNT and not self.abandoned
            self.use_once()
            if has_backups:
                self.back_up()
            if self.is_in_time() and self.built < self.COUNT and time.monotonic() > next_build:
                next_build = time.monotonic() + self.ABANDON_SECONDS
                self.crash() if self.built in crashes_at else self.build_one()
            return has_ended and begun > self.earliest_end

        wait_until(is_done, lambda: f"the end after {self.built} builds", 90, interval=0.3, log=self.server.log)
        self.assertTrue(self.backups >= 4 or not has_backups)

    @only_in_soak
    def test_builds_run_and_the_disk_never_fills(self):
        self.begin()
        self.work()

    def test_the_same_with_kill_9_and_a_backup_in_each_ttl(self):
        self.begin()
        self.work(crashes_at=(4, 10), has_backups=True)


class Ccache(Building):
    USED = 8

    def begin(self):
        self.mount(f"noatime,size={15 * self.BYTES}")
        self.watch()
        self.sources = self.folder(self.space / "sources")
        self.environment |= {
            "CCACHE_DIR": str(self.space / "local"), "CCACHE_REMOTE_STORAGE": f"file:{self.root}", "CCACHE_REMOTE_ONLY": "1",
            "CCACHE_NOCOMPRESS": "1", "CCACHE_STATSLOG": str(self.space / "stats")}
        self.used = [self.source(f"used{number}", 8) for number in range(self.USED)]
        self.is_first = True

    def source(self, name, size):
        with as_user():
            (self.sources / f"{name}.c").write_text(f"char {name}[{size}] = {{1}};\n")
        # ccache distrusts a source that is newer than its own start.
        os.utime(self.sources / f"{name}.c", (0, 0))
        return name

    def compile(self, names):
        """Returns ccache's words about what it did."""
        (self.space / "stats").unlink(missing_ok=True)
        self.run_as_user("sh", "-ec", 'cd "$0"; for name; do ccache gcc -c $name.c; done', self.sources, *names)
        return (self.space / "stats").read_text().split()

    def files(self):
        found = set()
        for folder, folders, files in os.walk(self.root):
            folders[:] = [name for name in folders if name != TRASH]
            found |= {str(Path(folder, name).relative_to(self.root)) for name in files if name != "CACHEDIR.TAG"}
        return found

    def use(self):
        did = self.compile(self.used)
        self.expect(did.count("direct_cache_hit") == self.USED or self.is_first, f"{did}\n{tail(self.server.log)}")
        self.is_first = False

    def abandon(self, number):
        before = self.files()
        self.assertIn("cache_miss", self.compile([self.source(f"once{number}", self.BYTES - (16 << 10))]))
        return self.files() - before


class TwentyFolders(Building):
    USED = ["main", "release", "feature"]
    MAKEFILE = "app: main.o data.o\n\t$(CC) -o $@ $^\n"

    def begin(self):
        self.mount(f"noatime,size={18 * self.BYTES}")
        self.watch("--unit", "depth=1")
        self.rounds, self.made = 0, set()

    def make(self, name):
        with as_user():
            folder = self.root / name
            if name not in self.made:
                folder.mkdir(exist_ok=True)
                (folder / "Makefile").write_text(self.MAKEFILE)
                (folder / "main.c").write_text("extern char data[];\nint main(void) { return data[0] - 1; }\n")
                (folder / "data.c").write_text(f"char data[{(self.BYTES - (40 << 10)) // 2}] = {{1}};\n")
                self.made.add(name)
        return self.run_as_user("sh", "-ec", 'cd "$0"; make; ./app', folder, check=False)

    def use(self):
        """One of the builds links its program again, and the others find that nothing is to do."""
        self.rounds += 1
        for name in self.USED:
            if self.rounds % 9 == 3 * self.USED.index(name):
                (self.root / name / "app").unlink(missing_ok=True)
            done = self.make(name)
            self.expect(done.returncode == 0, f"{name}: {done.stdout}{done.stderr}\n{tail(self.server.log)}")
            if done.returncode != 0:
                self.made.remove(name)

    def abandon(self, number):
        done = self.make(f"job{number}")
        self.expect(done.returncode == 0, f"{done.stdout}{done.stderr}")
        return [f"job{number}"]


del Building


@needs_root
@unittest.skipUnless("SOAK" in os.environ, "takes minutes and gigabytes of memory: --soak")
class Million(Folder):
    """FOLDER_SCALE=20 runs it with a twentieth."""

    SCALE = int(os.environ.get("FOLDER_SCALE", "1"))
    FOLDERS = 65_536 // SCALE
    FILES = 1_000_000 // SCALE

    def key(self, number):
        folder = number % self.FOLDERS
        return f"{folder >> 8:02x}/{folder & 255:02x}/{number:032x}"

    def step(self, what):
        memory = [line for line in Path(f"/proc/{self.server.process.pid}/status").read_text().splitlines() if "VmHWM" in line]
        print(f"    {time.monotonic() - self.begun:6.1f} s, at most {int(memory[0].split()[1]) >> 10} MiB: {what}", flush=True)

    def test_a_million_files_are_adopted_some_are_used_and_the_rest_goes(self):
        most = int(Path("/proc/sys/user/max_inotify_watches").read_text())
        if most < 1.1 * self.FOLDERS:
            self.skipTest(f"fs.inotify.max_user_watches is {most}, too few for {self.FOLDERS} folders")
        self.mount(f"noatime,nr_inodes={2 * self.FILES}")
        with as_user():
            for number in range(self.FILES):
                if number < self.FOLDERS:
                    os.makedirs(f"{self.root}/{os.path.dirname(self.key(number))}")
                os.mknod(f"{self.root}/{self.key(number)}")
        self.begun = time.monotonic()
        self.server = self.watcher("--yes", ttl="1h").start(600)
        self.step("it watches")
        self.wait(lambda: self.server.totals("c")["live"] == self.FILES, "the adoption of all", 600)
        self.step("all files are known")
        self.server.kill()
        self.server.start(600)
        self.step("it watches again after kill -9")
        used = [self.key(number) for number in range(0, self.FILES, 997)]

        def use_until(condition, what):
            def holds():
                for key in used:
                    self.read(key)
                return condition()

            wait_until(holds, what, 1200, interval=1, log=self.server.log)

        use_until(lambda: all(self.entry(key)["idle"] < 5 for key in used[::50]), "the report of the uses")
        shortening = self.background(
            self.server.program, "set", "--api", f"unix:{self.server.api_path}", "--cache", "c", "ttl=60s", "--yes")
        use_until(lambda: shortening.process.poll() is not None, "the shorter TTL")
        self.assertEqual(0, shortening.process.returncode, shortening.text())
        use_until(lambda: self.server.totals("c") == {"live": len(used), "evicting": 0}, "the end of the unused entries")
        self.step("the unused entries have gone")

        def inodes():
            disk = os.statvfs(self.root)
            return disk.f_files - disk.f_ffree

        # Each file that is left has its folder.
        use_until(lambda: inodes() <= 2 * len(used) + 300, lambda: f"the deletion of files and folders ({inodes()} are left)")
        self.step("their files and folders have gone")
        self.assertEqual(used, self.present(used))
        self.assertNotIn("fault", self.findings("hearing") + self.findings("folder"))


if __name__ == "__main__":
    unittest.main()
