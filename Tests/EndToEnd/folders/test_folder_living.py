"""Living with `leasehold watch`: several folders, a moved one, idle hours, and a machine that is often off."""

import json
import re
import shutil
import time
import unittest
from pathlib import Path

from folder_site import DAY, ORDINARY, TRASH, Folder, names, needs_root
from harness import leasehold, run


class Several(Folder):
    def watch_all(self, roots, *flags, **options):
        self.server = self.watcher("--yes", *roots[1:], *flags, root=roots[0], **options).spawn()
        self.server.wait_for(lambda: self.server.text().count("watching /") == len(roots), "the start of all")

    def test_folders_with_equal_names_keep_their_pins_in_any_company_and_one_doctor_checks_all(self):
        roots = [self.folder(self.root / name) for name in ("p1/out", "p2/out", "x/p2/out")]
        pinned = self.write(["p2/out/pinned"])
        self.watch_all(roots, ttl="1h")
        self.run_as_user(leasehold(), "pin", self.root / pinned[0])
        findings = json.loads(self.run_as_user(leasehold(), "doctor", "--json", check=False).stdout)["findings"]
        self.assertEqual({"out", "p2-out", "out-2"}, {one["cache"] for one in findings})
        self.assertEqual(0, self.server.stop())
        self.watch_all(roots[::-1])
        self.read(pinned[0])
        self.outlive(self.write(["p1/out/a", "x/p2/out/b"]), self.write(["p1/out/b", "p2/out/a", "x/p2/out/pinned"]))
        self.assertEqual(pinned, self.present(pinned))

    def test_a_folder_inside_another_is_refused(self):
        self.assertEqual(64, self.watcher(self.folder(self.root / "inner")).spawn().refusal())

    @needs_root
    def test_a_shortage_takes_the_oldest_files_of_all_folders_once(self):
        self.mount("size=40m")
        old, new = self.write(names("a/", 16), size=1 << 20, age=DAY), self.write(names("b/", 8), size=1 << 20)
        self.watch_all([self.root / "b", self.root / "a"], "--min-free", "25%", ttl="7d")
        self.write(["other"], size=10 << 20)
        self.wait(lambda: shutil.disk_usage(self.root).free >= 10 << 20, "the free space")
        self.stay(new, ttls=1)
        self.assertGreaterEqual(len(self.present(old)), 9)

    def test_a_moved_folder_keeps_its_leases_and_pins_until_it_is_uninstalled(self):
        keys = self.write(["old", "pinned"], age=3 * DAY)
        data = self.watch(ttl="7d").data
        self.command("pin", "pinned")
        before = self.entry("old")
        self.wait((self.root / TRASH).exists, "the trash")
        for place in ("x/c", "x/renamed"):
            self.server.stop()
            self.root = self.root.rename(self.folder(self.space / "x").parent / place)
            self.server.arguments[0] = self.root
            self.assertIn("keeps its leases and pins", self.server.start().text())
            self.assertTrue(self.entry("pinned")["pinned"])
            self.assertLessEqual(self.entry("old")["remaining"], before["remaining"] + 10)
        uninstall = (leasehold(), "watch", "--uninstall", self.root)
        self.assertIn("stop that process", self.run_as_user(*uninstall, check=False).stderr)
        self.server.stop()
        self.run_as_user(*uninstall)
        self.assertEqual((keys, False), (sorted(path.name for path in self.root.iterdir()), data.exists()))


class Idle(Folder):
    def wait_asleep(self):
        """Waits for five seconds with at most two wake-ups each, and no entry in the log."""
        def sample():
            texts = run("sh", "-c", f"cat /proc/{self.server.process.pid}/task/*/status").stdout
            wakes = dict(re.findall(r"(?ms)^Pid:\s+(\d+).*?^voluntary_ctxt_switches:\s+(\d+)", texts))
            return time.monotonic(), wakes, [path.stat().st_mtime_ns for path in Path(self.server.data).glob("member/wal/*")]

        def is_asleep():
            samples.append(now := sample())
            then = next((one for one in reversed(samples) if one[0] < now[0] - 5), None)
            return then and then[2] == now[2] and sum(int(now[1][one]) - int(then[1].get(one, 0)) for one in now[1]) <= 10

        samples = []
        self.wait(is_asleep, "the sleep", 60)

    def test_a_watch_sleeps_and_a_file_above_its_limit_wakes_it(self):
        """It needs a disk of its own: while the disk changes by a sixteenth of the limit, the janitor looks for what has grown."""
        self.mount("relatime")
        keys = self.write(names("a/", 6))
        self.watch("--max-size", "1MB", ttl="7d")
        self.wait_asleep()
        self.wait_gone(self.write(["large"], size=2 << 20), 8)
        self.assertEqual(keys, self.present(keys))

    def test_a_node_sleeps_until_a_deadline_and_stores_its_clock_at_a_stop(self):
        self.node(ttl="7d", subscriber="nobody")
        self.register(["long"])
        self.wait_asleep()
        before = self.entry("long")["remaining"]
        self.server.stop()
        self.server.start()
        self.assertLessEqual(self.entry("long")["remaining"], before + 2)
        self.register(["short"], ttl="6s")
        self.wait(lambda: self.entry("short")["state"] == "evicting", "the deadline", 10)


@needs_root
class Downtime(Folder):
    """The ages are read, so a TTL of an hour leaves room for a slow machine."""

    def age_after_downtime(self, *flags, meanwhile=lambda: None, **options):
        """The part of four seconds of downtime that is missing in the age of `unused`."""
        self.server.stop()
        self.stay(["unused"], ttls=4 / self.ttl)
        meanwhile()
        self.watch(*flags, ttl="1h", **options)
        # The sidecar has judged the downtime when something expires again.
        self.register(["probe"], ttl="2s")
        self.wait(lambda: self.hit("other") or self.entry("probe").get("state") != "live", "an expiry")
        entry = self.entry("unused")
        return entry["idle"] - entry["age"]

    def begin(self, options="relatime", **settings):
        self.mount(options)
        self.write(["unused", "read", "read-before"])
        self.watch(ttl="1h", **settings)

    def test_it_counts_for_what_was_not_read_and_cannot_have_been(self):
        self.begin()
        self.read("read-before")
        self.assertLess(self.age_after_downtime(meanwhile=lambda: self.read("read")), 1)
        for key in ("read", "read-before"):
            self.assertLess(self.entry(key)["age"], self.entry("unused")["age"] - 3, key)

    def test_a_holiday_counts_only_up_to_the_silence(self):
        self.begin(silence="1s")
        self.assertGreater(self.age_after_downtime(silence="1s"), 2.5)

    def test_an_existing_set_up_has_to_choose_it(self):
        self.begin()
        (self.server.data / "downtime").unlink()
        paused = self.age_after_downtime()
        self.assertGreater(paused, 3.5)
        self.assertLess(self.age_after_downtime("--downtime", "count"), paused + 1)

    def test_under_noatime_only_a_reboot_proves_it(self):
        systemctl = self.folder(self.space / "bin") / "systemctl"
        systemctl.write_text("#!/bin/sh\necho stopping\n")
        systemctl.chmod(0o755)
        self.environment["PATH"] = f"{systemctl.parent}:{self.environment['PATH']}"
        self.begin("noatime")
        paused = self.age_after_downtime()
        self.assertGreater(paused, 3.5)
        if run("unshare", "--time", "true").returncode != 0:
            self.skipTest("no time namespace")
        just_booted = ["sh", "-c", 'exec unshare --time --boottime "-$(cut -d. -f1 /proc/uptime)" "$@"', "sh", *ORDINARY]
        self.assertLess(self.age_after_downtime(prefix=just_booted), paused + 1)


@needs_root
class HalfUptime(Folder):
    def test_an_unused_file_goes_within_one_and_a_half_ttls_and_one_that_is_read_only_in_the_downtime_stays(self):
        self.mount("relatime")
        self.ttl = 14
        self.write(["unused", "used"])
        begin = time.monotonic()
        self.watch()
        while time.monotonic() < begin + self.ttl:
            self.stay(["used"], ttls=1 / 7)
            self.server.stop()
            self.stay(["used"], ttls=1 / 7)
            self.read("used")
            self.server.start()
        self.assertLess(self.entry("unused").get("remaining", 0), self.ttl / 8)
        self.outlive(self.write(["other"]), ["unused"], ttls=0)
        self.assertEqual(["used"], self.present(["used"]))


if __name__ == "__main__":
    unittest.main()
