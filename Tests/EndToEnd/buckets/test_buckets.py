"""Caches in S3 buckets, on a real S3 server: import, expiry by last use, deletion in batches, wrong places and credentials.
`--soak`: a bucket with 100,000 objects."""

import json
import os
import random
import signal
import time
import unittest

from harness import PKI, Background, Node, Workspace, leasehold, run, wait_until
from object_store import ObjectStore

SOAK = "SOAK" in os.environ


class BucketCase(unittest.TestCase):
    buckets = caches = ()
    flags = ()

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.store = ObjectStore(cls.space, *cls.buckets, flags=cls.flags)
        cls.node = cls.space.own(Node(cls.space, PKI(cls.space / "pki"), caches=cls.caches).start(120))

    def environment(self, **variables):
        """Without the variables and files of the user who runs the tests."""
        own = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        return {**own, "HOME": str(self.space), **(variables or self.store.environment)}

    def janitor(self, cache, bucket, *flags, environment=None):
        janitor = Background(self.space, f"janitor-{time.monotonic_ns()}", [
            leasehold(), "janitor", "--cache", cache, "--s3", bucket, "--endpoint", self.store.url, "--events",
            self.node.events_path, *flags], env=environment or self.environment())
        self.addCleanup(janitor.stop)
        return janitor

    def import_command(self, cache, bucket, *flags):
        return [
            leasehold(), "import", "--api", f"unix:{self.node.api_path}", "--cache", cache, "--s3", bucket, "--endpoint",
            self.store.url, *flags]

    def adopt(self, cache, bucket, *flags):
        done = run(*self.import_command(cache, bucket, *flags), timeout=300, environment=self.environment())
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def hit(self, cache, keys):
        status, answer = self.node.call("POST", f"/v1/caches/{cache}/hits", "".join(f"{key}\n" for key in keys))
        self.assertEqual(status // 100, 2, answer)

    def is_settled(self, cache):
        return self.node.totals(cache)["evicting"] == 0


class Buckets(BucketCase):
    buckets = ["adopted", "many", "used", "wrong", "both", "keys", "old"]
    caches = [
        "adopted:ttl=1h,jitter=0", "many:ttl=1h,jitter=0", "used:ttl=5s,window=500ms,jitter=0", "wrong:ttl=1h,jitter=0",
        "both:ttl=5s,window=500ms,jitter=0", "keys:ttl=1h,jitter=0", "old:ttl=1h,jitter=0"]

    def put(self, bucket, *keys, **options):
        with self.store.client() as client:
            for key in keys:
                client.put(bucket, key, **options)

    def test_objects_become_entries_with_their_idle_time(self):
        odd = "odd/a b+%2F&<ü>.o"
        self.put("adopted", "cc/ab/abcd", "cc/.sccache_check", "other/ab", content=b"1234567", age=600)
        self.put("adopted", f"cc/{odd}")
        shown = json.loads(self.adopt("adopted", "adopted/cc", "--dry-run").splitlines()[0])
        self.assertEqual((shown["key"], shown["size"]), ("ab/abcd", 7))
        said = self.adopt("adopted", "s3://adopted/cc/", "--ignore-times")
        self.assertRegex(said, r"2 files registered of 2, .*1 left out, not blobs \(such as cc/.sccache_check\)")
        entries = self.node.entries("adopted")
        self.assertEqual(set(entries), {"ab/abcd", odd})
        self.assertEqual(entries["ab/abcd"]["size"], 7)
        self.assertIn("2 known already", self.adopt("adopted", "adopted/cc"))
        # The first lease is shorter by the idle time.
        table = run(leasehold(), "ls", "--api", f"unix:{self.node.api_path}", "--cache", "adopted").stdout
        self.assertRegex(table, r"(?m)^live +1 +5\dm .* 10m .* 7 B +ab/abcd$")

    def test_old_objects_get_a_whole_ttl_unless_the_last_write_is_to_count(self):
        self.put("old", "read/daily", "written/long-ago", age=86_400)
        self.assertNotIn("evicted at once", self.adopt("old", "old/read"))
        self.assertGreater(self.node.entries("old")["daily"]["remaining"], 3_000)
        self.assertIn(
            "up to 1 have been unused for their TTL, and are evicted at once", self.adopt("old", "old/written", "--ignore-times"))
        self.assertLess(self.node.entries("old")["long-ago"].get("remaining", 0), 60)

    def test_an_interrupted_import_goes_on_where_it_stopped(self):
        for number in range(900):
            (self.store.folder / "many" / f"k{number:04}").write_text("x")
        state = self.space / "import.state"
        # Slow, so that this test may stand still before it interrupts.
        flags = ["--state", state, "--rate", "100"]
        first = Background(
            self.space, "import", self.import_command("many", "many", *flags), env=self.environment())
        wait_until(state.exists, "the first position", log=first.log)
        first.signal(signal.SIGINT)
        self.assertEqual(first.process.wait(60), 130, first.text())
        before = self.node.totals("many")["live"]
        self.assertIn(before, range(1, 900))
        said = self.adopt("many", "many", *flags[:2], "--rate", "0")
        self.assertRegex(said, rf"resuming after k\d+\n{900 - before} files registered of {900 - before},")
        self.assertEqual(self.node.totals("many")["live"], 900)
        self.assertFalse(state.exists())

    def test_unused_objects_go_and_used_and_rewritten_ones_stay(self):
        used, unused = [f"used/{number}" for number in range(5)], [f"unused/{number}" for number in range(40)]
        self.put("used", *used, *unused, "rewritten", "control/\x01")
        self.hit("used", [*used, *unused, "rewritten", "control/\x01"])
        begun = time.monotonic()
        janitor = self.janitor("used", "used")
        is_written_again = was_killed = False

        def are_gone():
            nonlocal janitor, is_written_again, was_killed
            self.hit("used", used)
            # Nobody reports this. The entry's last reported use is several seconds old then.
            if not is_written_again and time.monotonic() > begun + 3:
                self.put("used", "rewritten", content=b"new")
                is_written_again = True
            if not was_killed and self.node.totals("used")["evicting"] > 0:
                janitor.process.kill()
                janitor.process.wait()
                janitor = self.janitor("used", "used")
                was_killed = True
            return len(self.store.keys("used")) <= len(used) + 1 and self.is_settled("used")

        wait_until(are_gone, "the end of the unused objects", 60, log=janitor.log)
        self.assertEqual(self.store.keys("used"), {*used, "rewritten"})
        self.assertTrue(was_killed)

    def test_a_wrong_prefix_costs_no_eviction(self):
        keys = [f"ab/{number}" for number in range(6)]
        self.put("wrong", *(f"cc/{key}" for key in keys))
        self.hit("wrong", keys)
        for key in keys[:5]:
            self.node.call("DELETE", f"/v1/caches/wrong/entries/{key}")
        janitor = self.janitor("wrong", "wrong/c")
        wait_until(lambda: "--emptied" in janitor.text(), "the explanation", log=janitor.log)
        self.assertRegex(janitor.text(), r"--s3 's3://wrong/c/' .*: the entry ab/0 should be s3://wrong/c/ab/0; there is no")
        self.assertEqual(self.node.totals("wrong")["evicting"], 5)
        janitor.stop()

        def shown():
            """A dry run ends after two quiet seconds, which may be a standstill."""
            said = run(
                leasehold(), "janitor", "--cache", "wrong", "--s3", "wrong/cc", "--endpoint", self.store.url, "--events",
                self.node.events_path, "--dry-run", environment=self.environment()).stdout
            return said if "would delete 5 objects, 5 B" in said else None

        self.assertIn("would delete ab/4 (1 bytes, deleted)", wait_until(shown, "a dry run over all objects"))
        self.assertEqual(len(self.store.keys("wrong")), 6)
        second = self.janitor("wrong", "wrong/cc")
        wait_until(lambda: self.is_settled("wrong"), "the acknowledgements", log=second.log)
        self.assertEqual(self.store.keys("wrong"), {"cc/ab/5"})

    def test_a_hit_in_one_place_counts_in_all(self):
        folder = self.space / "folder"
        for key in ("used", "unused"):
            folder.mkdir(exist_ok=True)
            (folder / key).write_text("x")
        self.put("both", "used", "unused")
        self.hit("both", ["used", "unused"])
        janitor = self.janitor("both", "both")
        local = Background(self.space, "local", [
            leasehold(), "janitor", "--cache", "both", "--root", folder, "--events", self.node.events_path, "--grace", "0s"])
        self.addCleanup(local.stop)

        def is_gone():
            self.hit("both", ["used"])
            return self.is_settled("both") and not (folder / "unused").exists() and len(self.store.keys("both")) == 1

        wait_until(is_gone, "the end of the unused entry in both places", log=janitor.log)
        self.assertEqual(self.store.keys("both"), {"used"})
        self.assertTrue((folder / "used").exists())

    def test_keys_come_from_a_saved_profile_and_may_be_corrected(self):
        file = self.space / "credentials"

        def save(secret):
            file.write_bytes(
                f"\ufeff[ci]\r\naws_access_key_id = {self.store.key}\r\naws_secret_access_key = {secret}\r\n".encode())

        self.put("keys", "a", "b")
        self.hit("keys", ["a", "b"])
        self.node.call("DELETE", "/v1/caches/keys/entries/a")
        save("wrong")
        janitor = self.janitor("keys", "keys", environment=self.environment(
            AWS_PROFILE="ci", AWS_SHARED_CREDENTIALS_FILE=str(file)))
        wait_until(lambda: "evictions wait" in janitor.text(), "the complaint", log=janitor.log)
        self.assertIn("the store answers 403", janitor.text())
        self.assertEqual(self.node.totals("keys")["evicting"], 1)
        save(self.store.secret)
        wait_until(lambda: self.is_settled("keys"), "the deletion", 60, log=janitor.log)
        self.assertEqual(self.store.keys("keys"), {"b"})

    def test_flags_that_cannot_work_are_refused(self):
        def refusal(*flags, **variables):
            done = run(
                leasehold(), "janitor", "--cache", "keys", "--events", self.node.events_path, *flags,
                environment=self.environment(**variables))
            self.assertEqual(done.returncode, 64, done.stderr)
            return done.stderr

        self.assertIn("either the cache's directory with --root or its bucket with --s3", refusal())
        self.assertIn("neither a trash nor folders", refusal("--s3", "b", "--grace", "1m"))
        self.assertIn("must start with http:// or https://", refusal("--s3", "b", "--endpoint", "host:9000"))
        self.assertIn("set AWS_ACCESS_KEY_ID", refusal("--s3", "b", AWS_REGION="x"))


@unittest.skipUnless(SOAK, "takes minutes: --soak")
class LargeBucket(BucketCase):
    """Acceptance: a bucket with 100,000 objects is imported, a tenth is kept in use, and the rest is deleted on time while the
    janitor is killed again and again. No object that was used or written again is lost."""

    buckets = ["large"]
    ttl = 240
    caches = [f"large:ttl={ttl}s,window=20s,jitter=0"]
    objects, used_share, rewritten = 100_000, 10, 200
    # The server would otherwise read every object for its tag, and each folder again for each listing.
    flags = ["--etag-hash", "", "--dir-cache-time", "1h"]

    def fill(self):
        """The keys, in a random order. The objects are there before the server first looks."""
        choice = random.Random(7)
        keys = [f"{number % 256:02x}/{choice.getrandbits(256):064x}" for number in range(self.objects)]
        for folder in range(256):
            (self.store.folder / "large" / f"{folder:02x}").mkdir()
        for key in keys:
            (self.store.folder / "large" / key).write_bytes(b"x" * 100)
        choice.shuffle(keys)
        return keys

    def test_a_large_bucket_expires_by_last_use(self):
        keys = self.fill()
        begun = time.monotonic()
        self.adopt("large", "large", "--rate", "0")
        imported = time.monotonic()
        # On a slow machine, the first of them are due already.
        totals = self.node.totals("large")
        self.assertEqual(totals["live"] + totals["evicting"], self.objects)
        print(f"{self.objects:,} objects imported in {imported - begun:.0f} s", flush=True)

        used = keys[:self.objects // self.used_share]
        rewritten = keys[len(used):len(used) + self.rewritten]
        self.hit("large", used)
        janitor = self.janitor("large", "large")
        reported, first_eviction = time.monotonic(), None
        is_written_again = False
        kills = 0
        while True:
            now = time.monotonic()
            self.assertLess(now - imported, 3 * self.ttl + 600, janitor.text())
            if now - reported > self.ttl / 8:
                self.hit("large", used)
                reported = now
            if not is_written_again and now - imported > self.ttl / 3:
                with self.store.client() as client:
                    for key in rewritten:
                        client.put("large", key, b"again")
                is_written_again = True
            totals = self.node.totals("large")
            if totals["evicting"] > 0:
                first_eviction = first_eviction or now
                if kills < 8 and random.random() < 0.2:
                    janitor.process.kill()
                    janitor.process.wait()
                    janitor = self.janitor("large", "large")
                    kills += 1
            elif first_eviction and totals["live"] <= len(used) + len(rewritten):
                break
            time.sleep(1)
        ended = time.monotonic()
        print(f"{self.objects - totals['live']:,} deleted within {ended - first_eviction:.0f} s of the first eviction, which "
              f"came {first_eviction - imported:.0f} s after the import; the janitor was killed {kills} times", flush=True)
        self.assertEqual(self.store.keys("large"), {*used, *rewritten})
        self.assertGreaterEqual(kills, 3)
