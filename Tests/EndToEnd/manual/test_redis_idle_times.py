"""`redis-consumer` serves clients that report nothing: through holidays, failovers and restarts of Redis, and as a limited user.
The manual's `janitor --exec` for Redis outlasts a refusal."""

import contextlib
import json
import sqlite3
import sys
import time
import unittest

from harness import Background, Node, Workspace, free_port, leasehold, run, wait_until
from steady_use import again_after_a_stall, keep_using
from subscriber_kinds import SOURCE
from subscriber_rows import Oracle
from task_pages import fenced

# Under it, the consumer looks at the keys only when it connects, and leases end only when a test revokes them.
LONG = "ttl=7d,window=100ms,jitter=0"
# Whole seconds of Redis and of the events must not blur the order of two steps.
DISTINCT_SECONDS = 4


class WithRedis(unittest.TestCase):
    wait_for_evictions = Oracle.expire

    def begin(self, policy, *redis_flags):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.port = free_port()
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"ccache:{policy}"]).start())
        self.server = self.start_redis(self.port, *redis_flags)

    def start_redis(self, port, *flags):
        (self.space / str(port)).mkdir(exist_ok=True)
        server = self.space.own(Background(self.space, f"redis-{port}", [
            "redis-server", "--port", port, "--bind", "127.0.0.1", "--dir", self.space / str(port), "--save", "",
            "--maxmemory-policy", "allkeys-lru", "--repl-diskless-sync-delay", "0", *flags]))
        wait_until(lambda: "PONG" in run("redis-cli", "-p", port, "PING").stdout, "the start of Redis", log=server.log)
        return server

    def start(self, login="", state="state"):
        self.consumer = self.space.own(Background(self.space, "consumer", [
            "env", f"XDG_STATE_HOME={self.space / state}", sys.executable, SOURCE / "Examples/redis-consumer",
            "--events", self.node.events_path, "--api", self.node.api_path, "--cache", "ccache", "--prefix", "ccache:",
            "--redis", f"redis://{login}127.0.0.1:{self.port}"]))

    def redis(self, *words, port=None):
        done = run("redis-cli", "-e", "-p", port or self.port, *words)
        self.assertEqual(0, done.returncode, done)
        return done.stdout

    def upload(self, *keys):
        self.redis("MSET", *(word for key in keys for word in (f"ccache:{key}", "x")))

    def read(self, *keys):
        self.redis("MGET", *(f"ccache:{key}" for key in keys))

    def stored(self):
        return {name.removeprefix("ccache:") for name in self.redis("KEYS", "ccache:*").split()}

    def wait(self, condition, what):
        return wait_until(condition, what, 60, log=self.consumer.log)

    def pass_time(self, seconds, check=lambda: None):
        end = time.monotonic() + seconds

        def is_over():
            check()
            return time.monotonic() > end

        wait_until(is_over, "the end of the time", seconds + 60, interval=0.2, log=self.consumer.log)

    def adopt(self, *keys, **options):
        self.upload(*keys)
        self.start(**options)
        self.wait(lambda: set(self.node.entries("ccache")) == set(keys), "the adoption")

    def expire(self, *keys):
        """Ends the leases, and returns the keys that are stored after the consumer's answers."""
        self.wait_for_evictions(keys, "ccache")
        self.wait(lambda: self.node.totals("ccache")["evicting"] == 0, "the answers")
        return self.stored()

    def doctor(self):
        return run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")

    def expect_health(self):
        self.wait(lambda: self.doctor().returncode == 0, lambda: f"no fault in {self.doctor().stdout}")


class InUse(WithRedis):
    @again_after_a_stall
    def test_idle_keys_go_while_others_are_read_and_uploaded(self):
        self.begin("ttl=5s,window=250ms,jitter=0,silence=2s")
        since = time.monotonic()
        self.adopt("used", "idle")
        uploads = iter(range(5))

        def use():
            self.read("used")
            if (number := next(uploads, None)) is not None:
                self.upload(f"new{number}")

        keep_using(use, lambda: dict.fromkeys(self.stored()), {"used": None}, 5, since, self.consumer.log)
        self.wait(lambda: use() or self.doctor().returncode == 0, lambda: f"no fault in {self.doctor().stdout}")

    def test_each_read_is_reported_and_no_idle_key(self):
        self.begin("ttl=1h,window=100ms,jitter=0,silence=2s")
        self.adopt("first", "second", "idle")
        self.wait(lambda: min(self.idle_seconds().values()) > DISTINCT_SECONDS, "old uploads")
        self.read("first", "second")
        read_at = time.monotonic()

        def renewed():
            return {key for key, idle in self.idle_seconds().items() if idle <= time.monotonic() - read_at + 1}

        self.wait(lambda: renewed() == {"first", "second"}, lambda: f"two hits in {self.idle_seconds()}")
        self.expect_health()

    def idle_seconds(self):
        return {key: self.node.entry("ccache", key)["idle"] for key in self.node.entries("ccache")}

    def test_a_holiday_costs_no_blob_and_the_idle_ones_go_afterwards(self):
        self.begin("ttl=1h,window=100ms,jitter=0,silence=2s")
        keys = {f"k{number}" for number in range(20)}
        self.adopt(*keys)
        self.pass_time(DISTINCT_SECONDS, lambda: self.read(*keys))
        self.wait(lambda: "silent: the last report" in self.doctor().stdout, "the silence")
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/ccache?apply=now", {"ttl": "6s", "rules": "k0;ttl=1h"})[0])
        self.pass_time(12, lambda: self.assertEqual(keys, self.stored()))
        self.assertEqual({1}, {entry["gen"] for entry in self.node.entries("ccache").values()})
        self.expect_health()
        self.wait(lambda: self.read("k0") or self.stored() == {"k0"}, lambda: f"the end of {self.stored()}")
        self.expect_health()


class LostIdleTimes(WithRedis):
    def read_after_the_adoption(self):
        self.adopt("used", "idle")
        self.pass_time(DISTINCT_SECONDS)
        self.read("used")

    def expect_one_more_ttl(self):
        self.assertEqual({"used", "idle"}, self.expire("used", "idle"))
        self.expect_only_the_idle_one_to_go()

    def expect_only_the_idle_one_to_go(self):
        self.pass_time(DISTINCT_SECONDS)
        self.read("used")
        self.assertEqual({"used"}, self.expire("used", "idle"))
        self.expect_health()

    def age_uploads(self):
        self.redis("EVAL", "for _, key in ipairs(KEYS) do redis.call('RESTORE', key, 0, redis.call('DUMP', key), 'REPLACE', "
                   "'IDLETIME', 86400) end", 2, "ccache:used", "ccache:idle")

    def fail_over(self, while_down=lambda: None):
        """The replica takes the address of the primary, as with a name or a floating address."""
        # A consumer without its state would report a recent upload as a use.
        self.age_uploads()
        port = free_port()
        self.start_redis(port, "--replicaof", "127.0.0.1", self.port)
        self.wait(lambda: "master_link_status:up" in self.redis("INFO", port=port), "the replica")
        self.pass_time(DISTINCT_SECONDS)
        self.read("used")
        self.server.process.kill()
        self.server.process.wait()
        while_down()
        self.redis("REPLICAOF", "NO", "ONE", port=port)
        self.redis("CONFIG", "SET", "port", self.port, port=port)

    def restart(self, *flags):
        self.server.process.kill()
        self.server.process.wait()
        self.server = self.start_redis(self.port, *flags)

    def test_a_failover(self):
        self.begin(LONG)
        self.adopt("used", "idle")
        self.fail_over()
        self.expect_one_more_ttl()

    def test_a_failover_while_the_consumer_is_down(self):
        for state in ("state", "new container"):
            with self.subTest(state):
                self.begin(LONG)
                self.adopt("used", "idle")
                self.fail_over(while_down=self.consumer.stop)
                self.start(state=state)
                self.expect_one_more_ttl()

    def test_a_restart_from_a_file_that_is_older_than_the_reads(self):
        self.begin(LONG)
        self.adopt("used", "idle")
        self.pass_time(DISTINCT_SECONDS)
        self.age_uploads()
        self.redis("SAVE")
        self.read("used")
        self.pass_time(DISTINCT_SECONDS)
        self.restart()
        self.expect_one_more_ttl()

    def read_and_restart(self, *flags):
        """The read lies between the consumer's last look and the restart, and Redis saves its data."""
        self.pass_time(DISTINCT_SECONDS)
        self.read("used")
        self.redis("SAVE")
        self.restart(*flags)

    def test_repeated_restarts_cost_no_blob_in_use_and_keep_no_idle_one(self):
        self.begin(LONG)
        self.adopt("used", "idle")
        self.read_and_restart()
        self.assertEqual({"used", "idle"}, self.expire("used", "idle"))
        self.read_and_restart()
        self.assertEqual({"used"}, self.expire("used", "idle"))
        self.expect_health()

    def test_without_saved_idle_times_the_idle_blob_goes_when_the_restarts_end(self):
        flags = ("--maxmemory-policy", "noeviction")
        self.begin(LONG, *flags)
        self.adopt("used", "idle")
        for _ in range(2):
            self.read_and_restart(*flags)
            self.assertEqual({"used", "idle"}, self.expire("used", "idle"))
        self.expect_only_the_idle_one_to_go()

    def age_doubts(self, days):
        (file,) = self.space.path.glob("state/*/*.sqlite")
        with contextlib.closing(sqlite3.connect(file, isolation_level=None)) as notes:
            changed = notes.execute("UPDATE notes SET value = ? WHERE key IN (?, ?)", [
                json.dumps(time.time() - days * 86_400), b"doubted ccache:used", b"doubted ccache:idle"])
            self.assertEqual(2, changed.rowcount)

    def test_restarts_with_an_append_only_file_keep_a_blob_for_30_days_and_no_longer(self):
        flags = ("--appendonly", "yes", "--appendfsync", "always")
        self.begin(LONG, *flags)
        self.read_after_the_adoption()
        self.restart(*flags)
        self.assertEqual({"used", "idle"}, self.expire("used", "idle"))
        self.read_and_restart(*flags)
        self.assertEqual({"used", "idle"}, self.expire("used", "idle"))
        self.pass_time(DISTINCT_SECONDS)
        self.consumer.stop()
        self.age_doubts(days=31)
        self.restart(*flags)
        self.start()
        self.wait(lambda: self.node.call("GET", "/v1/subscribers")[1]["subscribers"][0]["connected"], "the consumer")
        self.expect_only_the_idle_one_to_go()
        self.assertIn("Redis has restarted", self.consumer.text())


class PrintedCommand(WithRedis):
    def test_a_refusal_of_redis_acknowledges_nothing(self):
        self.begin(LONG)
        (line,) = fenced("docs/reference/logs-and-janitor.md", "Any other store", "")
        line = line.replace("leasehold", f"exec {leasehold()}").replace("blobs", f"ccache --events {self.node.events_path}")
        self.consumer = self.space.own(Background(self.space, "janitor", [
            "sh", "-c", line.replace("redis-cli", f"redis-cli -p {self.port}")]))
        self.wait(lambda: self.node.call("GET", "/v1/subscribers")[1]["subscribers"], "the janitor")
        self.upload("idle")
        self.node.call("POST", "/v1/caches/ccache/hit/ccache:idle")
        self.redis("CONFIG", "SET", "requirepass", "secret")
        self.node.call("DELETE", "/v1/caches/ccache/entries/ccache:idle")
        self.wait(lambda: "NOAUTH" in self.consumer.text(), "the refusal")
        self.redis("-a", "secret", "CONFIG", "SET", "requirepass", "")
        self.wait(lambda: self.node.totals("ccache")["evicting"] == 0, "the acknowledgement")
        self.assertEqual(set(), self.stored())
        self.expect_health()


class LimitedUser(WithRedis):
    def start_as(self, *rights):
        self.begin(LONG)
        self.redis("ACL", "SETUSER", "ci", "on", ">secret", "~ccache:*", *rights)
        self.upload("used", "idle")
        self.start(login="ci:secret@")

    def test_the_keys_below_the_prefix_are_enough(self):
        self.start_as("+@all")
        self.wait(lambda: len(self.node.entries("ccache")) == 2, "the adoption")
        self.pass_time(DISTINCT_SECONDS)
        self.read("used")
        self.assertEqual({"used"}, self.expire("used", "idle"))
        self.expect_health()

    def test_a_missing_right_deletes_nothing_and_the_message_names_rights_that_are_enough(self):
        for missing in ("-time", "-object"):
            with self.subTest(missing):
                self.start_as("+@all")
                self.wait(lambda: len(self.node.entries("ccache")) == 2, "the adoption")
                self.pass_time(DISTINCT_SECONDS)
                self.read("used")
                self.redis("ACL", "SETUSER", "ci", missing)
                self.wait_for_evictions(["used", "idle"], "ccache")
                self.wait(lambda: "its user needs" in self.consumer.text(), "the advice")
                self.assertEqual({"used", "idle"}, self.stored())
                advice = self.consumer.text().split("its user needs")[1].split(";")[0]
                self.redis("ACL", "SETUSER", "ci", "-@all", *(word for word in advice.split() if word.startswith("+")))
                self.wait(lambda: self.node.totals("ccache")["evicting"] == 0, "the answers")
                self.assertEqual({"used"}, self.stored())
                self.expect_health()


if __name__ == "__main__":
    unittest.main()
