"""What is used stays and what is unused goes, with real files, through weekends, restarts, changed TTLs and size limits; and
`ls`, `why`, `dry-run` and `doctor` tell the truth about it. A day has two seconds."""

import datetime
import os
import signal
import time
import unittest

import aging_site
from aging_site import DAY, LATE_DAYS
from harness import Workspace, only_in_soak, wait_until


def seconds(timestamp):
    return datetime.datetime.fromisoformat(timestamp).timestamp()


class Weekends(aging_site.Site):
    def test_unused_files_go_in_the_second_week(self):
        self.begin()
        uploaded = time.time()
        unused, used = self.upload("unused", 20), self.upload("used", 20)
        reported = time.time()
        # From Monday 9:00 to Friday 18:00. `why` names only gaps of two seconds or more, and this one has three.
        works = {"days": 14 + LATE_DAYS, "works": lambda day: day % 7 < 4 + 9 / 24}
        self.assertGreater(self.live(used, lambda: self.present(unused) != unused, "the first deletion", **works), 8)
        self.assertLess(self.live(used, lambda: not self.present(unused), "the last deletion", **works), 14 + LATE_DAYS)
        story = self.why("unused0")
        self.assertIn("kept because reports were missing", " ".join(story["text"]))
        self.assertTrue(uploaded - 2 <= seconds(story["hit"]["time"]) <= reported + 2, story)


class WeekendsOnEtcd(Weekends):
    is_on_etcd = True


class Maintenance(aging_site.Site):
    def test_a_weekly_restart_costs_only_its_own_time(self):
        self.begin()
        unused, used = self.upload("unused", 20), self.upload("used", 20)
        restarts = []

        def is_gone():
            if self.day > 3 + 7 * len(restarts):
                begun = self.day
                self.server.stop()
                self.server.start()
                restarts.append(self.day - begun)
            return not self.present(unused)

        day = self.live(used, is_gone, "the deletion", 30)
        # The time of a restart does not count, and as much is allowed again.
        self.assertTrue(7 < day < 8 + 2 * sum(restarts) + LATE_DAYS, (day, restarts))

    def test_a_log_that_is_read_after_the_downtime_leaves_no_gap(self):
        logs = Workspace()
        self.addCleanup(logs.close)
        log = logs / "access.log"
        log.touch()
        self.begin(["--sidecar-tail", f"c={log}"], ttl="1h", silence=None)
        self.upload("file", 2)
        wait_until(lambda: self.server.entry("c", "file0")["idle"] > 1, "a second without use")
        self.server.stop()
        log.write_text("GET 200 - /file1\n")
        self.server.start()
        wait_until(lambda: self.server.entry("c", "file1")["idle"] < self.server.entry("c", "file0")["idle"] - 1, "the late hit")
        self.assertLess(self.server.entry("c", "file0")["remaining"], 3_600 - 0.5)
        self.assertNotIn("kept", " ".join(self.why("file0")["text"]))


class LongerTTL(aging_site.Site):
    def test_it_saves_the_files_that_exist(self):
        self.begin()
        unused, used = self.upload("unused", 20), self.upload("used", 20)
        self.live(used, lambda: self.day > 2, "day 2", 3)
        self.assertEqual(200, self.server.call("PUT", "/v1/caches/c", {"ttl": "42s"})[0])
        self.assertGreater(self.server.entry("c", "unused0")["remaining"], 41 - self.day * DAY)
        self.assertGreater(self.live(used, lambda: self.present(unused) != unused, "the first deletion", 22 + LATE_DAYS), 21)
        self.assertLess(self.live(used, lambda: not self.present(unused), "the last deletion", 2), 22 + LATE_DAYS)


class OldFiles(aging_site.Site):
    """An import of files of ten days, while no janitor runs."""

    def setUp(self):
        self.begin(has_janitor=False, ttl="7d", window=None, silence=None)
        self.used_at = time.time() - 10 * 86_400
        for key in ("old", "new"):
            (self.root / key).write_text("12345")
        os.utime(self.root / "old", (self.used_at, self.used_at))
        self.assertEqual(0, self.command("import", "--cache", "c", "--root", self.root).returncode)
        wait_until(lambda: self.server.entry("c", "old")["state"] == "evicting", "the eviction")

    def assert_taken_back(self):
        entry = self.server.entry("c", "old")
        self.assertEqual(("live", "30d"), (entry["state"], entry["ttl"]))
        self.assertEqual((10, 20), (round(entry["idle"] / 86_400), round(entry["remaining"] / 86_400)))
        self.start_janitor()
        wait_until(
            lambda: [one["acked"] for one in self.server.call("GET", "/v1/subscribers")[1]["subscribers"]] == [2],
            "the janitor's answers")
        self.assertEqual(["old", "new"], self.present(["old", "new"]))

    def test_previews_count_the_eviction_and_all_tell_the_true_last_use(self):
        said = self.command("dry-run", "--cache", "c").stdout.splitlines()
        self.assertIn("1 entry, 5 B are being evicted", said[0])
        self.assertIn("1 entry, 5 B would be evicted", said[-1])
        self.assertEqual({"entries": 1, "bytes": 5}, self.server.call("GET", "/v1/caches/c/future")[1]["evicting"])
        story = self.why("old")
        self.assertLess(abs(seconds(story["hit"]["time"]) - self.used_at), 60)
        self.assertIn("not been used for 10 days", " ".join(story["text"]))
        event = self.space.own(self.server.subscribe("janitor-c")).expect("evict")
        self.assertLess(abs(seconds(event["used"]) - self.used_at), 60)
        self.assertEqual(10, round(event["idle"] / 86_400))

    def test_a_longer_ttl_takes_the_eviction_back(self):
        self.assertEqual(0, self.command("set", "ttl=30d").returncode)
        self.assert_taken_back()

    def test_so_does_one_in_the_configuration(self):
        self.server.stop()
        self.server.caches = [self.server.caches[0].replace("ttl=7d", "ttl=30d")]
        self.server.start()
        self.assert_taken_back()


class OldFilesOnEtcd(OldFiles):
    is_on_etcd = True


class ShorterTTL(aging_site.Site):
    def test_it_reaches_the_files_that_exist_when_the_operator_asks(self):
        self.begin(ttl="120s")
        unused, used = self.upload("unused", 20), self.upload("used", 20)
        self.live(used, lambda: self.day > 2, "day 2", 3)
        self.assertEqual(200, self.server.call("PUT", "/v1/caches/c", {"ttl": "6s"})[0])
        self.live(used, lambda: self.server.entry("c", "unused0")["idle"] > 3 * DAY + 1, "day 3", 3)
        self.assertEqual(unused, self.present(unused), "nobody has asked")
        self.assertRegex(self.findings("aging"), r"note: an older TTL of up to 2m .* 20 entries .*`leasehold set ttl=6s")
        for answer in ("n\n", ""):
            self.use(used)
            refused = self.command("set", "ttl=6s", input=answer)
            self.assertEqual(1, refused.returncode, refused.stderr)
            self.assertIn("20 entries (100 B) get a shorter TTL", refused.stdout)
        self.assertGreater(self.server.entry("c", "unused0")["remaining"], 12)
        self.assertEqual(0, self.command("set", "ttl=6s", input="y\n").returncode)
        asked = self.day
        self.assertLess(self.live(used, lambda: not self.present(unused), "the deletion", 3), asked + 2 + LATE_DAYS)
        self.assertNotIn("older TTL", self.findings("aging"))


class ShorterTTLOnEtcd(ShorterTTL):
    is_on_etcd = True


class SizeLimit(aging_site.Site):
    def check_order(self, **settings):
        self.begin(jitter=None, silence=None, size="high=290;low=225", **settings)
        idle, used = self.upload("idle", 20), self.upload("used", 20)
        self.live(used, lambda: self.day > 1, "day 1", 2)
        new = self.upload("new", 20)
        self.live(used + new, lambda: len(self.present(idle)) == 5, "the deletion of 15 idle files", 5)

    def test_only_idle_files_go(self):
        self.check_order(ttl="560s")

    def test_also_when_all_uses_lie_within_the_shipped_window(self):
        self.check_order(ttl="7d", window=None)

    def test_min_age_counts_from_the_last_use(self):
        self.begin(ttl="7d", silence=None, size="high=40;low=5;hard=1000;min-age=1h")
        for key in ("old", "used"):
            (self.root / key).write_bytes(bytes(20))
            os.utime(self.root / key, (time.time() - 7_200,) * 2)
        self.assertEqual(200, self.register(["old", "used"], size=20, idle=7_200))
        self.use(["used"])
        self.upload("new", 1)
        wait_until(lambda: "old" not in self.server.entries("c", "live"), "the eviction")
        self.assertEqual({"used", "new0"}, set(self.server.entries("c", "live")))

    def test_a_limit_that_cannot_work_is_a_fault(self):
        self.begin(has_janitor=False, ttl="7d", size="high=100")
        self.use(["a", "b"])
        self.wait_for_finding("size", "fault: the size limit of 100B cannot work: 2 of 2 entries have no size")
        self.assertEqual(0, self.command("pin", "--cache", "c", "*").returncode)
        self.assertEqual(200, self.register(["a", "b"], size=80))
        self.wait_for_finding("size", "fault", "pins keep 2 entries (160 B)")

    def test_a_janitor_needs_no_reported_sizes(self):
        self.begin(ttl="7d", size="high=100")
        for key in "ab":
            (self.root / key).write_bytes(bytes(80))
        self.use(["a", "b"])
        wait_until(lambda: len(self.present("ab")) == 1, "the size limit")
        self.assertNotIn("fault", self.findings("size"))


class EndOfHolds(aging_site.Site):
    # There, the moment between the end of a lease and the eviction is long enough to be met.
    is_on_etcd = True

    @only_in_soak
    def test_blobs_that_referrers_have_kept_beyond_their_ttl_are_not_overdue_while_they_go(self):
        """It needs an evictor that does not stand still."""
        self.begin(ttl="2s", window="100ms", silence=None)
        blobs = self.upload("blob", 100)
        self.assertEqual(200, self.register(["result"], refs=blobs, ttl="14s"))

        def is_held():
            return (self.server.entry("c", blobs[0]) or {}).get("held")

        wait_until(is_held, "the hold")
        wait_until(lambda: not is_held(), "the end of the hold", 30, interval=0.001)
        # The command would come too late.
        (cache,) = self.server.call("GET", "/v1/doctor")[1]["caches"]
        self.assertEqual(0, cache["ages"]["overdue"]["entries"])
        wait_until(lambda: not self.present(blobs), "the deletions")
        self.assertNotIn("fault", self.findings("aging"))


class Outcome(aging_site.Site):
    def test_entries_that_stay_far_beyond_their_time_are_a_fault(self):
        self.begin(ttl="1s", silence=None, **{"emit-rate": 1})
        self.upload("file", 300)
        self.wait_for_finding("aging", "fault", "should have expired long ago", "emit-rate")
        self.assertEqual(0, self.command("set", "emit-rate=1000000").returncode)
        wait_until(lambda: "fault" not in self.findings("aging"), "the recovery")


class HangingJanitor(aging_site.Site):
    def test_evictions_that_nobody_carries_out_are_a_fault(self):
        self.begin(has_janitor=False, ttl="1s", silence=None)
        self.start_janitor()
        wait_until(lambda: self.server.call("GET", "/v1/caches/c")[1]["janitors"], "the janitor's report")
        self.janitor.signal(signal.SIGSTOP)
        self.addCleanup(self.janitor.signal, signal.SIGCONT)
        self.upload("file", 1)
        self.wait_for_finding("aging", "fault", "is still not deleted")


if __name__ == "__main__":
    unittest.main()
