"""A node at its quota, or on a disk that its cache has filled, goes on renewing what is used and evicting what is not, and
recovers by itself. `--soak`: also with the default quota filled."""

import contextlib
import errno
import hashlib
import json
import os
import subprocess
import unittest

import aging_site
from harness import Workspace, only_in_soak, run, total, wait_until
from privileges import require_namespaces

SMALL_QUOTA = ["--quota-backend-bytes", str(16 << 20)]


def digests(first, count):
    return [hashlib.sha1(str(number).encode()).hexdigest() for number in range(first, first + count)]


class Quota(aging_site.Site):
    def fill(self):
        """Registers batches of new digests until one is refused, and returns the number of entries."""
        for first in range(0, 20_000_000, 10_000):
            status = self.register(digests(first, 10_000), size=5)
            if status != 200:
                self.assertEqual(507, status)
                return self.server.totals("c")["live"]
        self.fail("the quota takes 20 million entries")

    def check_recovery(self, extra, seconds):
        """The TTL is long while the quota fills, however long that takes. The janitor is away until all are evicted."""
        self.begin(extra, has_janitor=False, ttl="1h", silence=None)
        unused, used = self.upload("unused", 20), self.upload("used", 20)
        self.assertEqual(0, self.command("pin", "--cache", "c", "used*").returncode)
        count = self.fill()
        self.wait_for_finding("quota", "fault: new entries are refused", "quota-backend-bytes")
        self.assertIn("NOSPACE", self.server.etcdctl("alarm", "list").stdout)
        self.assertIn("database space exceeded", self.server.etcdctl("put", "k", "v").stderr)
        renewals = total(self.server.sidecar_metrics(), "leasehold_renewals_total")
        self.live(used, lambda: total(self.server.sidecar_metrics(), "leasehold_renewals_total") > renewals, "a renewal", 5)
        # An alarm outlasts a restart, and refuses the sidecar's own session unless that is exempt, too.
        self.server.kill()
        self.server.spawn()
        wait_until(self.server.serves, "the start at the quota", seconds, log=self.server.log)
        self.assertEqual(507, self.register(["refused"]))
        shortened = self.command("set", "ttl=20s", "--yes", timeout=seconds)
        self.assertEqual(0, shortened.returncode, shortened.stderr + self.server.log.read_text()[-2_000:])
        self.live(used, lambda: self.server.totals("c") == {"live": 20, "evicting": count - 20}, "the evictions", seconds / 2)
        self.start_janitor()
        self.live(used, lambda: self.server.totals("c")["evicting"] == 0, "the acknowledgements", seconds / 2)
        self.assertEqual([], self.present(unused))
        wait_until(lambda: self.server.etcdctl("alarm", "list").stdout == "", "the alarm's end", seconds)
        self.upload("new", 20)
        self.wait_for_finding("quota", "note", "were refused", "leasehold import")
        self.assertNotIn("failed", self.server.log.read_text())
        return count

    def test_entries_expire_and_the_alarm_clears(self):
        self.assertGreater(self.check_recovery([*SMALL_QUOTA, "--auto-compaction-retention", "3s"], 60), 40_000)

    @only_in_soak
    def test_with_the_default_quota(self):
        self.assertGreater(self.check_recovery([], 1_800), 8_000_000)


class WithoutCompaction(aging_site.Site):
    @only_in_soak
    def test_old_versions_do_not_stop_the_node(self):
        self.begin(SMALL_QUOTA, ttl="1s", silence=None)
        for first in range(0, 80_000, 2_000):
            # The janitor needs a file as proof that it has the right folder, and a proof lasts a minute.
            (self.root / digests(first, 1)[0]).write_text("proof")
            # A slow machine must not fill the quota with live entries.
            wait_until(lambda: sum(self.server.totals("c").values()) <= 8_000, "the end of earlier entries")
            wait_until(lambda: self.register(digests(first, 2_000)) == 200, "the registration", 2)
        self.assertEqual("", self.server.etcdctl("alarm", "list").stdout)

    def test_doctor_warns_at_80_percent_and_the_history_of_others_stays_while_there_is_room(self):
        self.begin(["--quota-backend-bytes", str(4 << 20)], ttl="1h", silence=None)
        revision = json.loads(self.server.etcdctl("put", "k", "old", "-w", "json").stdout)["header"]["revision"]
        self.server.etcdctl("put", "k", "new")
        self.upload("file", 1_000)
        self.assertEqual("k\nold\n", self.server.etcdctl("get", "k", "--rev", str(revision)).stdout)
        batches = iter(range(0, 100_000, 500))
        wait_until(lambda: self.register(digests(next(batches), 500)) == 200 and self.findings("quota"), "the warning", 60, 0)
        self.assertRegex(self.findings("quota"), r"note: .* \(8\d %\) → raise quota-backend-bytes")


class Backlog(aging_site.Site):
    def test_a_new_janitor_finds_its_files_behind_many_evicted_entries_without_files(self):
        self.begin(has_janitor=False, ttl="1h", silence=None)
        self.assertEqual(200, self.register(digests(0, 2_000), ttl="1s"))
        used = self.upload("used", 1)
        wait_until(lambda: self.server.totals("c")["evicting"] == 2_000, "the evictions")
        self.start_janitor()
        self.live(used, lambda: self.server.totals("c")["evicting"] == 0, "the acknowledgements", 5)


class LongBacklog(aging_site.Site):
    def test_a_janitor_gets_live_entries_again_without_a_search_through_all_evicted_ones(self):
        self.begin(has_janitor=False, ttl="1h", silence=None)
        # One search reads 65,536 records. These keys come before all digests.
        used = self.upload("-used", 16)
        for first in range(0, 70_000, 10_000):
            self.assertEqual(200, self.register(digests(first, 10_000), ttl="1s"))
        wait_until(lambda: self.server.totals("c")["evicting"] == 70_000, "the evictions", 60)
        janitor = self.server.subscribe("janitor-c", inflight=1)
        self.addCleanup(janitor.close)
        report = {"cache": "c", "root": str(self.root), "layout": "{key}", "found": 0, "absent": 0, "waiting": 0}
        for _ in range(2):
            janitor.send({"op": "stat", "janitor": report, "live": 16})
            answer = json.dumps(janitor.expect("ok", op="stat"))
            self.assertEqual(used, [key for key in used if f'"{key}"' in answer], answer)


class FullDisk(aging_site.Site):
    def setUp(self):
        disk = Workspace()
        self.addCleanup(disk.close)
        require_namespaces()
        mounted = run("mount", "-t", "tmpfs", "-o", "size=64m", "leasehold-test", disk.path)
        self.assertEqual(0, mounted.returncode, mounted.stderr)
        self.addCleanup(subprocess.run, ["umount", "-l", str(disk.path)])
        self.disk = disk.path

    def fill(self):
        """Uploads until the disk has no byte left."""
        keys = []
        for size in (1 << 16, 1):
            try:
                while True:
                    keys.append(f"blob{len(keys)}")
                    (self.root / keys[-1]).write_bytes(bytes(size))
                    self.assertEqual(200, self.register(keys[-1:], size=size))
            except OSError as error:
                self.assertEqual(errno.ENOSPC, error.errno)
                (self.root / keys.pop()).unlink(missing_ok=True)
        return keys

    def free(self):
        status = os.statvfs(self.disk)
        return status.f_bavail / status.f_blocks

    def commits(self):
        return total(self.server.metrics(), "etcd_disk_backend_commit_duration_seconds_count")

    def segments(self):
        return sorted(path.name for path in (self.server.data / "member" / "wal").glob("*.wal"))

    def test_the_node_goes_on_starts_again_and_cleans(self):
        self.begin(folder=self.disk, ttl="1h", silence=None)
        wait_until((self.server.data / "member" / "wal" / "reserve").exists, "the reserve")
        keys = self.fill()
        # Each of these is written to the log, which soon needs one new file after another.
        labels = iter(range(10**6))
        filler = os.open(self.disk / "filler", os.O_WRONLY | os.O_CREAT)
        self.addCleanup(os.close, filler)

        def has_rolled():
            # Together the old versions are larger than the reserve, and no flag asks for compaction.
            commits = self.commits()
            for _ in range(10):
                self.assertEqual(200, self.register(keys[:500], labels={"build": f"{next(labels):0200}"}))
            wait_until(lambda: self.commits() > commits, "the stored state", log=self.server.log)
            # Uploads take whatever becomes free.
            with contextlib.suppress(OSError):
                while os.write(filler, bytes(1 << 16)):
                    pass
            return int(self.segments()[-1].split("-")[0], 16) >= 4

        wait_until(has_rolled, "three new files of the log", 120, 0, log=self.server.log)
        wait_until(lambda: "compacted" in self.server.etcdctl("get", "k", "--rev", "1").stderr, "a compaction", log=self.server.log)
        self.server.kill()
        self.server.start()
        self.assertEqual(0, self.command("set", "ttl=1s", "--yes").returncode)
        wait_until(lambda: not self.present(keys), "the deletion")

    def test_the_trash_gives_way_below_the_floor(self):
        self.begin(folder=self.disk, has_janitor=False, ttl="1h", silence=None, size="free=30%")
        keys = self.fill()
        self.start_janitor(grace="1h")
        wait_until(lambda: self.free() >= 0.15, "the hard mark, as the files are fresh", 30, log=self.janitor.log)
        self.assertEqual(keys[-100:], self.present(keys[-100:]))
        self.assertEqual([], self.present(keys[:100]))


if __name__ == "__main__":
    unittest.main()
