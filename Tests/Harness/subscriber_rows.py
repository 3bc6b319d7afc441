"""What every subscriber must get right, beside a real node. The oracle, `expect`, knows only the blobs and the API."""

import base64
import time

from gateway_client import GatewayClient
from harness import SOAK, Node, Workspace, leasehold, run, wait_until
from privileges import needs_namespaces
from subscriber_kinds import DISK_BYTES, OLD_SECONDS

POLICY = "ttl=7d,window=100ms,jitter=0"
# The long form has more than a subscriber's default of unanswered events.
BACKLOG = 270 if SOAK else 30
FAILING_SECONDS = 25 if SOAK else 8
WEEK_SECONDS = 6
AWKWARD_KEYS = ["..", ".", "./dot", "a/../..", "dot", "/root", "a b", "ü", "a%2Fb", "a/b", "?size=1#", "{uuid}", '"', "-rf", "*",
                "$(false);'", "first\nsecond", "null"]


def names(prefix, count):
    return [f"{prefix}{number:03}" for number in range(count)]


class Oracle:
    """A subclass has `kind`, from subscriber_kinds.py."""

    def begin(self, policy=POLICY, other_caches=(), has_small_disk=False):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        policy += self.kind.settings.format(space=self.space)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"blobs:{policy}", *other_caches]).start())
        self.server = self.add_server("mine", has_small_disk=has_small_disk)

    def add_server(self, name, cache="blobs", has_small_disk=False):
        server = self.kind(self.space, self.node, cache, name)
        if has_small_disk:
            server.use_small_disk()
        server.start()
        server.upload([f"used-at-{name}"])
        server.report("hits", [f"used-at-{name}"])
        return server

    def wait(self, condition, what):
        return wait_until(condition, what, 40, log=self.server.program.log)

    def keep_checking(self, check, seconds):
        end = time.monotonic() + seconds

        def is_over():
            check()
            return time.monotonic() > end

        wait_until(is_over, "the end of the observation", seconds + 10, interval=0.2)

    def ask(self, *words):
        return run(leasehold(), *words, "--api", f"unix:{self.node.api_path}")

    def command(self, *words, cache="blobs"):
        done = self.ask(*words, "--cache", cache)
        self.assertEqual(0, done.returncode, done.stderr)

    def seed(self, keys, size=10, server=None):
        """Blobs that were last used hours ago. Their entries come first, so that no adoption takes them for new ones."""
        server = server or self.server
        server.report("entries", [{"key": key, "idle": OLD_SECONDS // 2} for key in keys])
        server.write(keys, size)
        server.age(keys)
        server.register(keys, idle=OLD_SECONDS // 2)
        return keys

    def expire(self, keys, cache="blobs"):
        """Revokes the leases. The TTL stays long, so that a slow machine cannot lose a blob with good reason."""
        gateway = GatewayClient(self.node)
        before = self.node.entries(cache)
        for key in keys:
            place = base64.b64encode(f"/leasehold/r/{cache}/{key}".encode()).decode()
            (record,) = gateway.ask("/v3/kv/range", {"key": place})["kvs"]
            gateway.ask("/v3/lease/revoke", {"ID": record["lease"]})

        def are_evicted():
            live = self.node.entries(cache, "live")
            return all(key not in live or live[key]["gen"] > before[key]["gen"] for key in keys)

        self.wait(are_evicted, "the evictions")

    def expect_agreement(self, *servers):
        """Waits until all events are answered, and the entries and their totals equal the stores. Returns the keys."""
        servers = servers or [self.server]
        cache = servers[0].cache

        def stored():
            return {key: size for server in servers for key, size in server.stored().items()}

        def difference():
            if not all(server.has_answered_all() for server in servers):
                return f"unanswered events: {[server.position() for server in servers]}"
            blobs = stored()
            entries = {key: entry["size"] for key, entry in self.node.entries(cache).items()}
            if entries != blobs:
                return f"entries without blobs: {entries.items() - blobs.items()}; the reverse: {blobs.items() - entries.items()}"
            totals = self.node.call("GET", f"/v1/caches/{cache}")[1]
            are_right = totals["entries"] == {"live": len(blobs), "evicting": 0} and totals["bytes"]["live"] == sum(blobs.values())
            return None if are_right else f"wrong totals: {totals}"

        self.wait(lambda: not difference(), lambda: f"the agreement ({difference()})")
        controls = {f"used-at-{server.name}" for server in servers}
        self.assertLessEqual(controls, set(stored()))
        return set(stored()) - controls

    def expect_health(self):
        self.wait(lambda: self.ask("doctor").returncode == 0, lambda: f"no fault in {self.ask('doctor').stdout}")

    def expect(self, keys, *servers):
        self.assertEqual(set(keys), self.expect_agreement(*servers))
        self.expect_health()


class Rows(Oracle):
    def test_hits_and_pins_during_a_backlog_keep_their_blobs(self):
        self.begin()
        keys = self.seed(names("k", BACKLOG))
        with self.server.stopped():
            self.expire(keys)
            self.assertEqual(BACKLOG - 10, self.server.report("hits", keys[1:-9])["renewed"])
            self.command("pin", keys[0])
        self.expect(keys[:-9])

    def test_a_deletion_under_way_takes_its_entry_along_and_no_further_blob(self):
        self.begin()
        first, *others = self.seed(names("k", 10))
        with self.server.slow_deletions() as is_waiting:
            self.expire([first])
            self.wait(is_waiting, "the deletion's start")
            self.expire(others)
            self.server.report("hits", [first, *others[:5]])
            # Long enough for the node to trim its journal.
            self.keep_checking(lambda: self.assertTrue(is_waiting()), 7 if SOAK else 0)
        self.expect(others[:5])

    def test_after_a_slow_deletion_the_rest_of_a_batch_is_confirmed_again(self):
        self.begin()
        keys = self.seed(names("k", 20))
        self.server.kill()
        self.expire(keys)
        with self.server.slow_deletions() as is_waiting:
            self.server.start()
            self.wait(is_waiting, "the deletion's start")
            self.server.report("hits", keys)
            self.keep_checking(lambda: self.assertTrue(is_waiting()), 0.5)
        self.assertGreaterEqual(len(self.expect_agreement()), len(keys) - self.kind.keys_at_once)
        self.expect_health()

    def test_a_failing_deletion_is_tried_again_unless_its_entry_is_used(self):
        self.begin()
        keys = self.seed(names("k", 4))
        self.server.refuse_deletions(True)
        self.expire(keys)
        self.keep_checking(lambda: self.assertEqual(set(keys), set(self.node.entries("blobs", "evicting"))), 1)
        self.server.read(keys[:2])
        # A deletion that was confirmed before the hits has to fail too.
        self.wait(lambda: self.server.position()["unacked"] == 2, "the answers to the cancels")
        self.server.refuse_deletions(False)
        self.expect(keys[:2])

    def test_an_upload_that_overtakes_its_eviction_stays(self):
        self.begin()
        self.seed(["idle", "expired", "evicted", "evicted-and-hit", "unreported"])
        uploads = ["expired", "evicted", "evicted-and-hit"]
        with self.server.stopped():
            self.expire(["expired", "idle", "unreported"])
            self.command("evict", "evicted", "evicted-and-hit")
            self.server.report("hits", ["evicted-and-hit"])
            self.server.write(uploads, 10)
            self.server.register(uploads)
            if self.kind.compares_times:
                self.server.write(["unreported"], 10)
                uploads.append("unreported")
        self.expect(uploads)

    def test_evict_removes_a_blob_that_is_being_read(self):
        # Otherwise the test's own last hit could register an entry again.
        self.begin(f"{POLICY},register=explicit")
        for key in self.server.upload(names("bad", 30 if SOAK else 5)):
            self.server.read([key])
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/blobs/entries/{key}")[0])
            self.wait(lambda key=key: self.server.read([key]) or key not in self.server.stored(), f"the deletion of {key}")
        self.expect([])

    def test_a_subscriber_that_was_killed_catches_up(self):
        self.begin()
        self.seed(["idle", "used", "bad"])
        self.server.kill()
        self.expire(["idle", "used"])
        self.command("evict", "bad")
        self.server.report("hits", ["used", "bad"])
        unreported = ["unreported"] if self.kind.sees_its_store else []
        self.server.write(unreported, 10)
        self.server.start()
        self.expect(["used", *unreported])

    def test_the_node_is_killed_between_a_delivery_and_its_answer(self):
        self.begin()
        keys = self.seed(names("k", 10))
        with self.server.stopped():
            self.expire(keys)
            self.node.kill()
            self.node.start()
            self.server.report("hits", keys[1::2])
        self.expect(keys[1::2])

    def test_the_evictions_of_a_second_cache_wait_for_its_own_subscriber(self):
        self.begin(other_caches=[f"other:{POLICY}"])
        self.seed(["same", "idle"])
        self.node.call("POST", "/v1/caches/other/entries", [{"key": "same", "size": 10}])
        self.expire(["same"], "other")
        self.expire(["idle"])
        self.assertEqual({"same"}, self.expect_agreement())
        self.assertEqual({"same"}, set(self.node.entries("other", "evicting")))
        self.assertRegex(self.ask("doctor").stdout, "✗ +other +subscriber")
        self.expect([], self.add_server("second", "other"))
        self.expect(["same"])

    def test_two_servers_each_delete_their_own_blobs(self):
        self.begin()
        second = self.add_server("second")
        keys = self.seed(["used-1", "idle-1", "both"]) + self.seed(["used-2", "idle-2", "both"], server=second)[:2]
        with self.server.stopped(), second.stopped():
            self.expire(keys)
            self.server.report("hits", ["used-1", "used-2"])
        self.expect(["used-1", "used-2"], self.server, second)

    def test_nothing_goes_during_a_holiday_and_idle_blobs_go_afterwards(self):
        self.begin(f"{POLICY},silence=1s")
        keys = ["used-at-mine", *self.server.upload(["used", "idle"])]

        def is_silent():
            # The server's hourly registration.
            self.server.register(keys, idle=0)
            return "silent: the last report" in self.ask("doctor").stdout

        self.wait(is_silent, "the silence")
        # The entries that stay get enough time for the end of the test, however slow the machine is.
        self.command("set", f"ttl={WEEK_SECONDS}s", "rules=used;ttl=1h", "--yes")
        self.keep_checking(lambda: self.server.register(keys, idle=0), 2 * WEEK_SECONDS)
        self.assertEqual(set(keys), set(self.node.entries("blobs", "live")))
        self.wait(lambda: "silent for longer than its TTL" in self.node.log.read_text(), "the warning")
        metrics = run("curl", "-s", "--unix-socket", self.node.api_path, "http://s/metrics").stdout
        self.assertIn('leasehold_cache_quiet{cache="blobs"} 1', metrics)
        self.expect(["used", "idle"])
        self.wait(lambda: self.server.read(["used"]) or "idle" not in self.server.stored(), "the end of the idle blob")
        self.expect(["used"])

    def test_a_key_is_only_a_key(self):
        self.begin()
        policy = self.node.call("GET", "/v1/caches/blobs")[1]["policy"]
        keys = self.server.upload(AWKWARD_KEYS)
        self.assertIn("a/b", keys)
        self.expect(keys)
        with self.server.stopped():
            self.expire(keys)
            self.server.report("hits", keys[::2])
        self.expect(keys[::2])
        self.expire(keys[::2])
        self.expect([])
        self.assertEqual(policy, self.node.call("GET", "/v1/caches/blobs")[1]["policy"])

    @needs_namespaces
    def test_postponed_evictions_on_a_short_disk_cost_no_further_blobs(self):
        self.begin(has_small_disk=True)
        keys = self.seed(names("k", 90), size=80_000)
        self.server.leave_free(0.12)
        self.server.refuse_deletions(True)
        self.command("set", "size=free=15%", "--yes")
        self.wait(lambda: self.server.free_bytes() and self.node.totals("blobs")["evicting"], "the first evictions")
        self.keep_checking(self.server.free_bytes, FAILING_SECONDS)
        self.server.refuse_deletions(False)
        self.wait(lambda: self.server.free_bytes() >= 0.15 * DISK_BYTES, "enough free space")
        self.assertGreaterEqual(len(self.expect_agreement()), len(keys) - 12)
        self.wait(lambda: self.server.free_bytes() and self.ask("doctor").returncode == 0, lambda: self.ask("doctor").stdout)

    @needs_namespaces
    def test_a_full_disk_does_not_empty_another_server(self):
        self.begin(has_small_disk=True)
        second = self.add_server("second", has_small_disk=True)
        keys = self.seed(names("k", 200), size=2_000, server=second)
        self.server.leave_free(0.05)
        self.command("set", "size=free=15%", "--yes")

        def is_named():
            self.assertLess(self.server.free_bytes(), second.free_bytes())
            self.assertGreater(len(second.stored()), 0.9 * len(keys))
            doctor = self.ask("doctor")
            return doctor.returncode == 1 and "freed next to nothing" in doctor.stdout

        wait_until(is_named, lambda: f"the fault in {self.ask('doctor').stdout}", 40, interval=1)
        self.expect_agreement(self.server, second)


class SideBySideRows(Rows):
    """For subscribers that delete several blobs at a time."""

    def test_a_deletion_under_way_takes_its_entry_along_and_no_further_blob(self):
        """Other keys do not wait for the slow deletion here, so the server stands still until their hits have come."""
        self.begin()
        first, *others = self.seed(names("k", 10))
        with self.server.slow_deletions() as is_waiting:
            self.expire([first])
            self.wait(is_waiting, "the deletion's start")
            with self.server.stopped():
                self.expire(others)
                self.server.report("hits", [first, *others[:5]])
            # Long enough for the node to trim its journal.
            self.keep_checking(lambda: self.assertTrue(is_waiting()), 7 if SOAK else 0)
        self.expect(others[:5])
