"""With default settings, a holiday, lost reports, a late listing and `leasehold set` cost no blob that is in use."""

import json
import time
import unittest

from called_server import listing
from harness import leasehold, run
from preloads import MovedClocks
from subscriber_rows import names
from test_callbacks import Site

HOUR = 3_600
DAY = 24 * HOUR


class Cache(Site):
    """A node whose only cache has a callback. Its server keeps `blobs`: the times of their uploads, by key."""

    def caches(self, callback):
        return {"caches": {"c": self.policy | {"callback": callback}}}

    def begin(self, prefix=(), **policy):
        self.policy = policy
        self.blobs = {"used": time.time()}
        self.list_anew()
        self.start(self.address, prefix)
        self.expect_subscribers(1)

    def list_anew(self):
        """A server that has made its socket anew is asked for its blobs."""
        def delete(event):
            self.blobs.pop(event["key"], None)
            return 204

        def blobs(_):
            return listing([json.dumps(
                [{"key": key, "size": 1_000, "written": written} for key, written in dict(self.blobs).items()]).encode()])

        self.server = self.serve(on_event=delete, on_list=blobs)

    def upload(self, keys):
        self.blobs |= dict.fromkeys(keys, time.time())
        self.post("entries", [{"key": key, "size": 1_000} for key in keys])

    def upload_unreported(self, ages):
        self.blobs |= {key: time.time() - age for key, age in ages.items()}
        self.list_anew()

    def cache(self):
        return self.call("GET", "/v1/caches/c")[1]

    def heard_seconds(self):
        return self.sidecar_metrics()['leasehold_cache_heard_seconds{cache="c"}']

    def expect_hearing(self, state):
        self.wait(lambda: self.cache()["hearing"]["state"] == state, lambda: f"{state} in {self.cache()}")

    def set(self, *arguments):
        return run(leasehold(), "set", "--cache", "c", "--api", f"unix:{self.api_path}", *arguments, input="")


class Holiday(Cache, unittest.TestCase):
    def begin_at_work(self, **policy):
        self.clocks = MovedClocks(self.space)
        self.doctor_prefix = self.clocks.prefix
        self.begin(self.clocks.prefix, **policy)
        self.wait(lambda: self.heard_seconds() < HOUR, "the first report")
        begun = time.monotonic()
        self.upload(names("k", 24))
        self.wait(lambda: time.monotonic() - begun >= self.heard_seconds(), "the report of the uploads")

    def rest(self, days):
        for _ in range(days):
            self.pass_time(DAY)

    def pass_time(self, seconds):
        """Returns when the node has decided about each lease that has ended."""
        self.clocks.advance(seconds)
        # An idle node sleeps until its next deadline, which the moved clocks do not shorten.
        self.assertLess(self.call("PUT", "/v1/caches/c/pins/wake-up")[0], 300)
        self.wait(lambda: all(entry.get("remaining", 0) > 0 for entry in self.entries("c").values()),
                  lambda: f"the decisions about {self.entries('c')}")

    def test_a_cache_with_only_a_ttl_keeps_its_blobs_and_loses_the_idle_ones_afterwards(self):
        self.begin_at_work(ttl="7d")
        self.rest(11)
        self.expect_hearing("silent")
        self.expect_doctor(0, "silent: the last report came 11d")
        self.assertEqual(25, len(self.blobs))

        for _ in range(2 * 11):
            self.post("hits", ["used"])
            self.wait(lambda: self.heard_seconds() < HOUR, "the report")
            self.pass_time(DAY // 2)
        self.wait(lambda: list(self.blobs) == ["used"], lambda: f"the end of {list(self.blobs)}")
        self.expect()

    def test_an_abandoned_cache_empties(self):
        self.begin_at_work(ttl="7d")
        self.rest(30)
        self.assertEqual(25, len(self.blobs))
        self.rest(2)
        self.expect_doctor(0, "max-silence has ended the pause")
        self.rest(10)
        self.wait(lambda: not self.blobs, lambda: f"the end of {list(self.blobs)}")

    def test_set_turns_the_pause_off(self):
        self.begin_at_work(ttl="7d")
        self.assertEqual(0, self.set("silence=off").returncode)
        self.rest(11)
        self.wait(lambda: not self.blobs, lambda: f"the end of {list(self.blobs)}")

    def test_a_ttl_of_a_day_outlasts_a_weekend(self):
        self.begin_at_work(ttl="1d")
        self.rest(3)
        self.assertEqual(25, len(self.blobs))
        self.expect_doctor(0, "silent: the last report came 3d")
        self.assertEqual({"live"}, {entry["state"] for entry in self.entries("c").values()})

    def test_leases_that_end_within_a_day_expire_without_reports(self):
        self.begin_at_work(ttl="18h")
        self.rest(2)
        self.wait(lambda: not self.blobs, lambda: f"the end of {list(self.blobs)}")

    def test_a_policy_that_is_sent_back_keeps_the_limit_of_the_pause(self):
        self.begin(ttl="7d")
        policy = self.cache()["policy"]
        self.assertEqual(("1d", "30d"), (policy["silence"], policy["max-silence"]))
        self.assertEqual(policy, self.call("PUT", "/v1/caches/c", policy)[1]["policy"])

    def test_it_can_be_sent_back_if_an_override_has_brought_the_pause(self):
        self.begin(ttl="12h")
        self.assertEqual(0, self.set("ttl=7d").returncode)
        policy = self.cache()["policy"]
        self.assertEqual(("1d", "30d"), (policy["silence"], policy["max-silence"]))
        self.assertEqual(policy, self.call("PUT", "/v1/caches/c", policy)[1]["policy"])


class LostReports(Cache, unittest.TestCase):
    def test_listings_of_new_blobs_do_not_end_a_silence_and_are_a_fault(self):
        self.begin(ttl="1h", silence="2s")
        self.expect_hearing("silent")

        def build():
            key = f"new-{len(self.blobs)}"
            self.upload_unreported({key: 0})
            self.wait(lambda: self.entry("c", key), "the listing")

        self.expect_doctor(1, "listings keep bringing new blobs", before=build)
        self.assertEqual("silent", self.cache()["hearing"]["state"])
        self.post("hits", ["used"])
        self.expect_doctor(0, "the last report came")

    def test_they_are_a_fault_with_silence_off_too(self):
        self.begin(ttl="6s", silence="off")

        def build():
            self.upload_unreported({f"new-{time.monotonic_ns()}": 0})
            self.wait(lambda: self.server.listings, "the listing")

        self.expect_doctor(1, "listings keep bringing new blobs", before=build)

    def test_neither_a_registration_with_idle_nor_a_deletion_is_a_report(self):
        self.begin(ttl="1h", silence="2s")
        self.upload(["bad"])
        self.expect_hearing("silent")
        self.wait(lambda: self.entry("c", "bad")["idle"] > 8, "some seconds")
        self.assertEqual(201, self.call("PUT", "/v1/caches/c/entries/one", {"idle": 0})[0])
        self.post("entries", [{"key": "two", "idle": 0}])
        self.post("hits", [{"key": "three", "idle": 0}])
        self.assertEqual(202, self.call("DELETE", "/v1/caches/c/entries/bad")[0])
        self.wait(lambda: self.entry("c", "three")["idle"] > 3, "some seconds")
        self.assertGreater(self.heard_seconds(), 8)
        self.expect_doctor(0, "silent")


class LateListing(Cache, unittest.TestCase):
    def test_a_limit_takes_old_listed_blobs_before_those_that_were_used(self):
        self.begin(ttl="1h", window="1s", size={"high": "50kB", "low": "45kB"})
        used = names("used-", 30)
        self.upload(used)
        self.wait(lambda: self.entry("c", used[-1])["idle"] > 5, "several windows")
        old = {f"old-{number}": 365 * DAY + number * HOUR for number in range(40)}
        self.upload_unreported(old)
        self.wait(lambda: len(self.blobs) <= 45, lambda: f"the limit, with {len(self.blobs)} blobs")
        kept = [*used, *list(old)[:14]]
        self.expect(*kept)
        self.assertEqual({"used", *kept}, set(self.blobs))
        self.assertGreater(self.entry("c", "old-0")["remaining"], 0.9 * HOUR)

    def test_the_first_hit_gives_a_listed_blob_its_rank(self):
        self.begin(ttl="7d")
        self.upload_unreported({"oldest": 300 * DAY, "old": 200 * DAY})
        self.expect("oldest", "old")
        self.post("hits", ["oldest"])
        self.assertEqual(0, self.set("size=high=2900;low=2500").returncode)
        self.expect("oldest")


class Replacements(Cache, unittest.TestCase):
    def setUp(self):
        super().setUp()
        size = {"high": "80GiB", "min-age": "6h", "free-inodes": "5%"}
        self.begin(ttl="7d", rules=[{"prefix": "release/", "pin": True}], size=size)

    def expect_question(self, setting, *words):
        before = self.cache()["policy"]
        done = self.set(setting)
        self.assertEqual(1, done.returncode, done.stdout)
        for word in ("nothing was changed", *words):
            self.assertIn(word, done.stdout + done.stderr)
        self.assertEqual(before, self.cache()["policy"])

    def test_set_asks_before_a_pin_rule_is_lost(self):
        self.expect_question("rules=pr/;ttl=2d|nightly/;ttl=30d", "drop release/;pin")
        self.upload(["release/1.0", "release/rc/1"])
        self.expect_question("rules=none", "drop release/;pin", "Pins end for 2 entries")
        self.expect_question("rules=release/rc/;ttl=30d|release/;pin", "drop release/rc/;pin", "Pins end for 1 entry")
        self.assertEqual(0, self.set("rules=pr/;ttl=2d|rel;pin|tags/;pin").returncode)
        self.expect_question("rules=", "drop rel;pin|tags/;pin")
        self.assertEqual(0, self.set("rules=none", "--yes").returncode)
        self.assertEqual([], self.cache()["policy"]["rules"])
        self.expect("release/1.0", "release/rc/1")

    def expect_size(self, change, size):
        """Returns what `set` has printed."""
        done = self.set(f"size={change}")
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertEqual(size, self.cache()["policy"].get("size"))
        return done.stdout

    def test_set_changes_only_the_limits_that_it_names(self):
        configured = self.cache()["policy"]["size"]
        self.assertNotIn("drops", self.expect_size("free=20%", configured | {"free": "20%"}))
        others = {"free": "20%", "free-inodes": "5%", "min-age": "6h"}
        self.expect_size("high=8GiB;low=1GiB", others | {"high": "8GiB", "low": "1GiB", "hard": "9GiB"})
        self.expect_size("min-age=6h", others | {"high": "8GiB", "low": "1GiB", "hard": "9GiB"})
        self.assertIn("drops low=1GiB.", self.expect_size("16GiB", others | {"high": "16GiB", "low": "14GiB", "hard": "18GiB"}))
        self.assertIn("drops high=16GiB.", self.expect_size("high=off", others))
        self.expect_size("free=off;free-inodes=off", None)
        self.expect_size("", configured)
        for wrong in ("low=1GiB", "hard=off", "frei=off", "free="):
            self.assertNotEqual(0, self.set(f"size={wrong}").returncode, wrong)
        self.expect_size("no limit", None)
        self.expect_size("", configured)
        answer = self.call("PUT", "/v1/caches/c", {"size": {"free": "1%"}})[1]
        self.assertEqual({"free": "1%", "min-age": "0s"}, answer["policy"]["size"])
        self.expect_size("8GiB;free=off", {"high": "8GiB", "low": "7GiB", "hard": "9GiB", "min-age": "0s"})
        self.expect()

    def test_set_warns_while_nothing_measures_the_disk(self):
        done = self.set("size=free=1MB")
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertRegex(" ".join(done.stderr.split()), "nothing measures the disk of c.*size=100GB.*`disk: FOLDER`")
        self.assertEqual("", self.set("size=100GB").stderr)
        self.reload({"socket": self.address, "disk": str(self.space)})
        self.expect_doctor(0, r"free \(")
        self.assertEqual("", self.set("size=free=2MB").stderr)

    def test_a_percentage_with_a_fraction_is_asked_for_as_a_whole_number(self):
        refusals = [self.set(setting) for setting in ("size=free=2.5%", "size=free-inodes=2.5%", "jitter=12.5%")]
        folder = self.space / "folder"
        folder.mkdir()
        for command in ("clean", "watch"):
            for flag in ("--min-free", "--min-free-inodes"):
                refusals.append(run(leasehold(), command, folder, "--dry-run", flag, "2.5%"))
        for done in refusals:
            self.assertNotEqual(0, done.returncode, done.args)
            self.assertIn("whole number", " ".join(done.stderr.split()))
        self.expect()


if __name__ == "__main__":
    unittest.main()
