"""Nothing stops a limit. Real processes write to real disks, and only `df`, `du`, the writer's errors and `doctor` judge."""

import contextlib
import fcntl
import itertools
import os
import shutil
import signal
import time
import unittest
import zipfile

import pypi
from folder_site import DAY, ORDINARY, names, needs_root
from harness import PATIENCE, Sidecar, free_port, leasehold, only_in_soak, run, total
from space_site import MIB, Site

MINIMUM = 24 * MIB
STEPS = 16
# The pace of the writers.
STEP_SECONDS = 0.3


class SetUps(Site):
    """Each of them keeps `size`, a value of that setting."""

    def under_watch(self, size):
        self.watch(ttl="7d", grace="2m", size=size)

    def under_root(self, size):
        self.node("7d", root=self.root, size=size)

    def under_attached_root(self, size):
        self.member = self.node("7d", subscriber="janitor-c@s0", size=size)
        self.server = self.space.own(Sidecar(self.space, None, [self.member.endpoint], caches=[f"c:root={self.root}"]))
        self.server.prefix = ORDINARY
        self.server.start()

    def under_janitor(self, size):
        """It adopts all files as just used. So it gets twice the minimum, and is judged by the hard mark."""
        self.member = self.node("7d", size=size.replace(f"free={MINIMUM}", f"free={2 * MINIMUM}"))
        self.cleaner = self.janitor("--adopt-every", "1h")
        self.hit(self.keys[-1])


@needs_root
class Disks(SetUps):
    """On each of these disks, the first deletions free far less than the size of their files."""

    def prepare(self, kind, options="relatime", content=None):
        self.top = self.disk(kind, options)
        self.root = self.folder(self.top / "c")
        self.keys = self.old_files(names("", 120), content or os.urandom(MIB))

    def leave_free(self, megabytes):
        self.as_root("sync", "-f", self.top)
        self.as_root("fallocate", "-l", self.free() - megabytes * MIB, self.top / "other")
        self.as_root("sync", "-f", self.top)

    def on_ext4_with_a_used_reserve(self):
        self.prepare("ext4")
        self.leave_free(-14)

    def on_xfs_with_clones(self):
        self.prepare("xfs")
        for key in self.keys[:30]:
            self.as_root("cp", "--reflink=always", self.root / key, self.folder(self.top / "workspace"))
            os.utime(self.root / key, ((self.root / key).stat().st_mtime,) * 2)
        self.leave_free(10)

    def on_btrfs_with_compression(self):
        self.prepare("btrfs", "relatime,compress-force=zstd:1", b"".join(os.urandom(800) + bytes(3_296) for _ in range(256)))
        self.leave_free(16)

    def on_btrfs_with_a_snapshot(self):
        self.prepare("btrfs")
        self.as_root("btrfs", "subvolume", "snapshot", self.top, self.top / "snapshot")
        self.as_root("rm", *(self.top / "snapshot/c" / key for key in self.keys[30:]))
        self.leave_free(10)


class SmallGains(Disks):
    def check(self, disk, setup):
        getattr(self, disk)()
        if setup == "under_clean":
            self.run_as_user(leasehold(), "clean", self.root, "--min-free", MINIMUM, "--yes")
        else:
            getattr(self, setup)(f"free={MINIMUM}")
            self.wait(lambda: self.free() >= MINIMUM, lambda: f"the minimum, with {self.free() // MIB} MiB", 40)
            self.wait_for_health()
        self.assertTrue(MINIMUM <= self.free() < MINIMUM + 16 * MIB, self.free())
        if setup != "under_janitor":  # it has adopted all files as just used
            left = self.present(self.keys)
            self.assertEqual(self.keys[-len(left):], left)


def add_pairs():
    """CI has each disk with `clean` and with one other set-up."""
    disks = [name for name in vars(Disks) if name.startswith("on_")]
    setups = ["under_janitor", "under_root", "under_attached_root", "under_watch"]
    for disk, in_ci in zip(disks, setups):
        for setup in [*setups, "under_clean"]:
            def test(self, disk=disk, setup=setup):
                self.check(disk, setup)
            setattr(SmallGains, f"test_{disk}_{setup}", test if setup in (in_ci, "under_clean") else only_in_soak(test))


add_pairs()


class Together(Disks):
    """Work goes on through the trouble, and writes more than is free. Each step of it writes 2 MiB."""

    def with_a_fast_writer(self):
        return lambda number: self.run_as_user("sh", "-c", f"head -c 2M /dev/urandom >{self.root}/new{number}")

    def with_ccache(self):
        self.environment |= {"CCACHE_DIR": str(self.root / "ccache"), "CCACHE_MAXSIZE": "0", "CCACHE_NOCOMPRESS": "1"}
        script = "echo 'char a[2000000] = {{{0} + 1}};' >a.c; ccache gcc -c a.c; ccache --print-stats | grep 'internal_error.0'"
        return lambda number: self.run_as_user("sh", "-ec", script.format(number))

    def with_uv(self):
        uv = shutil.copy(pypi.installed(["uv==0.9.0"]) / "bin/uv", self.space / "uv")

        def install(number):
            path = self.space / f"p-{number}-py3-none-any.whl"
            files = {"METADATA": f"Metadata-Version: 2.1\nName: p\nVersion: {number}\n", "RECORD": "",
                     "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n", "data": os.urandom(2 * MIB)}
            with zipfile.ZipFile(path, "w") as wheel:
                for name, content in files.items():
                    wheel.writestr(f"p-{number}.dist-info/{name}", content)
            self.run_as_user(uv, "pip", "install", "--offline", "--python=/usr/bin/python3", f"--cache-dir={self.root}/uv",
                             f"--target=site{number}", path)
        return install

    def with_nginx(self):
        port = free_port()
        temporary = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.space / "nginx.conf").write_text(f"""
            daemon off; master_process off; pid pid; events {{ }}
            http {{ access_log off; client_max_body_size 0; {temporary}
                    server {{ listen 127.0.0.1:{port}; root {self.root}; dav_methods PUT; }} }}""")
        (self.space / "body").write_bytes(os.urandom(2 * MIB))
        self.background("nginx", "-e", "stderr", "-p", self.space.path, "-c", "nginx.conf")
        curl = ["curl", "-sS", "--noproxy", "*"]
        self.wait(lambda: run(*curl, f"127.0.0.1:{port}").returncode == 0, "nginx")
        return lambda number: self.run_as_user(*curl, "-f", "-T", "body", f"127.0.0.1:{port}/new{number}")

    def has_room(self):
        """When the old files are used up, the fresh ones go only for the hard mark."""
        has_old_files = self.cleaner or self.present(self.keys)
        return self.free() >= (MINIMUM if has_old_files else MINIMUM // 2)

    # Each trouble is given the number of the step that comes next.

    def after_a_restart(self, step):
        if step == 0:
            self.server.stop()
            if self.cleaner:
                self.cleaner.stop()
            self.run_as_user("sh", "-c", f"cat /dev/urandom >{self.root}/huge", check=False)
            self.server.start()
            if self.cleaner:
                self.janitor("--adopt-every", "1h")
            self.wait(self.has_room, "room after the restart", 40)

    def after_a_slow_store(self, step):
        self.member.process.send_signal(signal.SIGSTOP if step % 4 else signal.SIGCONT)

    def after_a_silent_store(self, step):
        self.member.process.send_signal(signal.SIGSTOP if step < STEPS else signal.SIGCONT)

    def after_a_dead_store(self, step):
        if step == 0:
            self.member.kill()
        if step == STEPS:
            self.member.start()

    def check(self, setup, disk, work, trouble):
        self.cleaner = None
        getattr(self, disk)()
        getattr(self, setup)(f"free={MINIMUM}")
        self.wait(lambda: self.free() >= MINIMUM, "the minimum", 40)
        write = getattr(self, work)()
        try:
            for step in range(STEPS):
                begun = time.monotonic()
                getattr(self, trouble)(step)
                write(step)
                if step == 0:
                    self.write(["used"])
                elif not self.cleaner:  # it learns of uses only from the store
                    self.read("used")
                time.sleep(max(0, begun + STEP_SECONDS * min(PATIENCE, 2) - time.monotonic()))
        finally:
            getattr(self, trouble)(STEPS)
        if self.cleaner:  # a node that is killed may forget the only hit so far
            self.hit(self.write(["last"])[0])
        self.wait(self.has_room, "room", 40)
        self.wait_for_health()
        # The file that has filled the disk for the restart may go as a whole.
        is_huge_gone = trouble == "after_a_restart" and not self.present(["huge"])
        self.assertLess(self.free(), MINIMUM + (48 if is_huge_gone else 16) * MIB)


def add_combinations():
    """CI has each value once, and the soak each pair. Only a store in another process can be slow or dead by itself."""
    values = [[name for name in dir(Together) if name.startswith(start)] for start in ("under_", "on_", "with_", "after_")]
    rows = [row for row in itertools.product(*values)
            if row[3] == "after_a_restart" or row[0] in ("under_attached_root", "under_janitor")]
    chosen = []
    for size in (1, 2):
        def parts(*some, size=size):
            return {part for row in some for part in itertools.combinations(row, size)}

        while missing := parts(*rows) - parts(*chosen):
            chosen.append(row := max(rows, key=lambda row: len(parts(row) & missing)))

            def test(self, row=row):
                self.check(*row)
            setattr(Together, "test_" + "_".join(row), test if size == 1 else only_in_soak(test))


add_combinations()


class WorkThatNeverPauses(SetUps):
    def test_the_size_limit_holds_while_ccache_builds(self):
        compile_next = 'n=$((n+1)); echo "char a[400000] = {$n % 99 + 1}; int b = $n;" >a.c; ccache gcc -c a.c'
        self.environment |= {"CCACHE_DIR": str(self.root), "CCACHE_MAXSIZE": "0", "CCACHE_NOCOMPRESS": "1"}
        self.run_as_user("sh", "-ec", compile_next)
        self.under_watch("high=4MiB")
        build = self.background("sh", "-ec", f"while sleep 0.2; do {compile_next}; echo; done")
        self.wait(lambda: len(build.text()) >= 30, "three times the limit", 60)
        self.wait(lambda: self.disk_usage() < 5 * MIB, lambda: f"the limit, with {self.disk_usage()} bytes", 5)
        self.assertIsNone(build.process.poll(), build.text())

    def test_the_size_limit_holds_while_new_files_are_linked_into_jobs(self):
        """So uv installs. The many files make a scan slow, so that no rescan can correct the sum in time."""
        self.write([f"{number % 256:02x}/{number:062x}" for number in range(8_000)], 0)
        self.under_watch("high=8MiB")
        self.wait_for_finding("folder", "at the last rescan")
        for number in range(12):
            self.run_as_user("sh", "-ec", f"head -c 2M /dev/urandom >job; ln job {self.root}/new{number}")
            self.wait(lambda number=number: self.entry(f"new{number}"), "the new entry")
            (self.space / "job").unlink()
        self.wait(lambda: len(list(self.root.glob("new*"))) <= 4, "the limit", 5)

    def test_files_expire_beside_a_lock_that_comes_and_goes(self):
        self.background("sh", "-c", f"while sleep 0.3; do : >{self.root}/a.lock; unlink {self.root}/a.lock; done")
        self.watch()
        self.wait_gone(self.write(names("", 5)))

    def test_a_tools_lock_keeps_the_order_of_use(self):
        crates = self.old_files([f"registry/cache/i/c{number}-1.0.0.crate" for number in range(35)], bytes(100 << 10))
        self.write([".package-cache", ".package-cache-mutate"], 0)
        self.under_attached_root("high=4MiB")
        self.wait(lambda: len(self.known()) == len(crates), "the adoption")
        with open(self.root / ".package-cache-mutate") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)
            for key in crates[:15]:
                self.read(key)
            new = self.write([f"registry/cache/i/n{number}-1.0.0.crate" for number in range(10)], 100 << 10)
            self.stay(crates)
        self.wait_gone(crates[15:22])
        self.stay(crates[:15] + new, ttls=0.5)


class OnePlan(SetUps):
    @needs_root
    def test_what_a_size_limit_frees_counts_for_the_disk(self):
        self.mount("relatime,size=20M", at=self.space / "disk")
        self.root, other = self.folder(self.space / "disk/c"), self.folder(self.space / "disk/b")
        older = self.write(names("", 50), 100 << 10, age=3 * DAY, root=other)
        keys = self.old_files(names("", 120), bytes(100 << 10))
        self.watch(other, "--max-size", "8MiB", "--min-free", "30%", ttl="7d", grace="2m")
        self.wait_gone(keys[:40])
        self.stay([other / key for key in older])

    def test_a_plan_of_many_rounds_spares_hits_and_pins(self):
        keys = [f"{number % 16:02x}/{number:062x}" for number in range(7_000)]
        self.write(keys, 1, age=2 * DAY)
        self.under_watch("high=1GiB")
        self.stay(keys[:1])
        wanted = keys[::701]
        self.command("pin", wanted[0])
        for key in wanted[1:]:
            self.hit(key)
        self.command("set", "size=high=4MiB")
        self.wait(lambda: len(self.present(keys)) <= 896 + len(wanted), "the low mark")
        self.assertEqual(wanted, self.present(wanted))
        self.assertGreater(len(self.present(keys)), 850)
        self.wait_for_health()

    def test_a_hit_restores_what_went_for_space(self):
        keys = self.old_files(names("", 10), bytes(100 << 10))
        self.under_watch("high=1MiB;low=600KiB;hard=9MiB")
        subscriber = self.space.own(self.server.subscribe("me"))
        subscriber.expect("hello")
        self.write(["new"], 100 << 10)
        eviction = subscriber.expect("evict", key=keys[0], why="size")
        # A hit gets 410 while only some of the subscribers have acknowledged.
        subscriber.send(f"ack {eviction['seq']}")
        self.wait(lambda: keys[0] not in self.known(), "the end of the entry")
        self.hit(keys[0])
        self.wait(lambda: self.present(keys[:1]), "the return after a hit")

    def test_after_a_backup_and_a_restart_the_used_entries_still_outlive_the_others(self):
        keys = self.old_files([f"{number:02}" for number in range(40)], bytes(100 << 10))
        self.under_watch("high=4MiB")
        self.stay(keys)
        for key in keys[:3]:
            self.read(key)
            self.wait(lambda: self.entry(key)["idle"] < DAY, "the report of the use")
        self.hit(keys[3])
        self.server.stop()
        self.run_as_user("tar", "--sort=name", "-cf", "backup.tar", "c")
        self.server.start()
        self.write(["new"], 500 << 10)
        self.wait_gone(keys[4:9])
        self.assertEqual(keys[:4], self.present(keys[:4]))

    def test_the_alarm_follows_the_folder(self):
        self.under_attached_root("high=1MiB;hard=2MiB")
        self.command("pin", "kept*")
        self.write(names("kept", 3), MIB)
        self.wait(lambda: total(self.member.sidecar_metrics(), "leasehold_cache_size_alarm") == 1, "the alarm")
        self.command("unpin", "kept*")
        self.wait(lambda: total(self.member.sidecar_metrics(), "leasehold_cache_size_alarm") == 0, "the end of the alarm")

    def test_clean_fails_if_a_profile_keeps_the_folder_above_its_limit(self):
        self.root = self.folder(self.home / "app/.turbo")
        self.write(["../package.json", "../turbo.json", "cookies/1.cookie"])
        self.write([f"{number:016x}.tar.zst" for number in range(5)], MIB, age=DAY)
        done = self.run_as_user(leasehold(), "clean", self.root, "--max-size", "3MB", "--yes", "--quiet", check=False)
        self.assertEqual(5 if self.disk_usage() > 3_000_000 else 0, done.returncode, done.stderr)


@needs_root
class Trouble(SetUps):
    def test_room_is_made_while_the_store_does_not_answer(self):
        self.mount("relatime,size=64M")
        keys = self.old_files(names("", 36), bytes(MIB))
        self.under_attached_root(f"free={MINIMUM}")
        self.wait_for_finding("folder", "at the last rescan")
        self.member.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.member.process.send_signal, signal.SIGCONT)
        for key in names("new", 3):
            self.write([key], 8 * MIB)
            self.wait(lambda: self.free() >= MINIMUM, "the minimum", 4)
        self.member.process.send_signal(signal.SIGCONT)
        # The janitor goes on deleting a little beyond the minimum.
        self.wait(lambda: self.known() == {*self.present(keys), *names("new", 3)}, "the report of the deletions")
        self.wait_for_health()

    def test_a_watch_starts_again_on_a_full_xfs_with_its_pins(self):
        top = self.disk("xfs", at=self.space / "s")
        self.root = self.folder(top / "c")
        keys = self.old_files(names("", 90), bytes(MIB))
        self.under_watch(f"free={MINIMUM}")
        self.command("pin", keys[0])
        for name in ("first", "second"):
            self.server.stop()
            run("sh", "-c", f"fallocate -l {self.free() - MIB} {top}/{name}; cat /dev/zero >>{top}/{name}")
            with contextlib.suppress(OSError):
                for number in range(10_000):
                    (top / f"{name}{number}").write_bytes(b"x")
            self.server.start()
            self.wait(lambda: self.free() >= MINIMUM, "the minimum")
        self.assertEqual([keys[0], keys[-1]], self.present([keys[0], keys[1], keys[-1]]))

    @only_in_soak
    def test_no_write_fails_beside_a_cache_of_small_files(self):
        self.mount("relatime,size=1500M", at=self.space / "disk")
        self.root = self.folder(self.space / "disk/c")
        self.write([f"{number % 256:02x}/{number:062x}" for number in range(18_720)], 64 << 10, age=DAY)
        self.under_watch("free=20%")
        self.run_as_user("bash", "-ec", "for n in {1..20}; do head -c 50M /dev/zero >disk/$n; sleep 0.5; done")
        self.wait_for_health()

    @only_in_soak
    def test_a_janitor_that_has_stopped_is_a_fault(self):
        self.node("7d", size="free=1MiB")
        janitor = self.janitor("--adopt-every", "1h")
        self.wait_for_finding("disk", "free")
        janitor.signal(signal.SIGSTOP)
        self.addCleanup(janitor.signal, signal.SIGCONT)
        self.wait(lambda: "has not measured the disk" in self.findings("disk"), "the fault", 90)


if __name__ == "__main__":
    unittest.main()
