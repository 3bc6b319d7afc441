"""What users copy keeps each upload that it has accepted, and deletes each unused blob, also when the node is killed."""

import contextlib
import http.client
import json
import re
import signal
import sqlite3
import sys
import time
import unittest

from cache_clients import Ccache
from gateway_client import GatewayClient
from harness import REPOSITORY, Background, Node, Workspace, free_port, leasehold, listens, run, wait_until
from steady_use import again_after_a_stall, keep_using

KEYS = [f"k{number}" for number in range(300)]


class Shipped:
    """A subclass has `command`, `store` and `stored`."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.port = free_port()
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["blobs:ttl=1h,window=100ms,jitter=0"]).start())

    def spawn(self, cache):
        self.subscriber = self.space.own(Background(
            self.space, "subscriber", ["env", f"XDG_STATE_HOME={self.space}/state", sys.executable, "-u", *self.command(cache)]))

    def start(self):
        self.spawn("blobs")
        self.wait(lambda: self.position().get("connected"), "the subscription")

    def wait(self, condition, what):
        wait_until(condition, what, 60, log=self.subscriber.log)

    def position(self):
        return next(iter(self.node.call("GET", "/v1/subscribers")[1]["subscribers"]), {})

    def upload(self, keys):
        self.store(keys)
        if self.node.is_alive:
            self.assertEqual(200, self.node.call("POST", "/v1/caches/blobs/entries", [{"key": key} for key in keys])[0])

    def overtake(self, keys):
        """Uploads these keys while their evictions are on their way."""
        self.upload(keys)
        self.node.kill()
        self.upload(["unreported"])
        self.subscriber.signal(signal.SIGCONT)

    def test_no_upload_is_lost_and_each_unused_blob_goes(self):
        self.start()
        self.upload(KEYS)
        self.wait(lambda: len(self.node.entries("blobs")) == len(KEYS), "the registrations")
        self.subscriber.signal(signal.SIGSTOP)
        self.addCleanup(self.subscriber.signal, signal.SIGCONT)
        # The TTL stays long, so that a slow machine cannot lose an upload with good reason. Instead, the leases are revoked,
        # when the uploads are old enough to be told from later ones.
        later = time.monotonic() + 3
        self.wait(lambda: time.monotonic() > later, "a later second")
        self.end_all_leases()
        self.wait(lambda: len(self.node.entries("blobs", "evicting")) == len(KEYS), "the evictions")
        self.overtake(KEYS[::15])
        self.upload(KEYS[1::15])
        self.node.start()
        accepted = {*KEYS[::15], *KEYS[1::15], "unreported"}
        self.wait(lambda: self.node.totals("blobs")["evicting"] == 0 and set(self.node.entries("blobs")) >= accepted,
                  lambda: f"the answers and the leases of {accepted - set(self.node.entries('blobs'))}")
        self.assertEqual(accepted, self.stored())
        self.assertEqual(200, self.node.call("PUT", "/v1/caches/blobs?apply=now", {"ttl": "2s"})[0])
        self.wait(lambda: not self.stored() and not self.node.entries("blobs"), lambda: f"the deletion of {self.stored()}")
        self.wait(lambda: run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}").returncode == 0, "no fault")

    def end_all_leases(self):
        gateway = GatewayClient(self.node)
        for record in json.loads(self.node.etcdctl("get", "--prefix", "/leasehold/r/blobs/", "-w", "json").stdout)["kvs"]:
            gateway.ask("/v3/lease/revoke", {"ID": str(record["lease"])})

    def test_a_mistyped_cache_is_named(self):
        self.spawn("blbos")
        self.wait(lambda: re.search("blbos.*blobs", self.subscriber.text()), "the warning")


class OfTheGuide(Shipped, unittest.TestCase):
    def command(self, cache):
        (script,) = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/reference/events.md").read_text(), re.DOTALL)
        return ["-c", script, self.node.events_path, cache, self.space / "blobs.db"]

    def database(self):
        return contextlib.closing(sqlite3.connect(self.space / "blobs.db", timeout=60))

    def store(self, keys):
        with self.database() as database, database:
            database.executemany("REPLACE INTO blobs (key, data) VALUES (?, 'x')", [[key] for key in keys])

    def stored(self):
        with self.database() as database:
            return {key for key, in database.execute("SELECT key FROM blobs")}


class OfRedis(Shipped, unittest.TestCase):
    def command(self, cache):
        self.space.own(Background(self.space, "redis", ["redis-server", "--port", self.port, "--bind", "127.0.0.1", "--save", ""]))
        wait_until(lambda: listens(self.port), "the start of Redis")
        return [REPOSITORY / "Examples/redis-consumer", "--events", self.node.events_path, "--api", self.node.api_path,
                "--cache", cache, "--redis", f"127.0.0.1:{self.port}"]

    def store(self, keys):
        pairs = [word for key in keys for word in (f"blob:{key}", "x")]
        self.assertEqual("OK\n", run("redis-cli", "-p", self.port, "MSET", *pairs).stdout)

    def stored(self):
        return {name.removeprefix("blob:") for name in run("redis-cli", "-p", self.port, "KEYS", "blob:*").stdout.split()}


class RedisWithoutReports(unittest.TestCase):
    """ccache and sccache cannot report their hits."""

    def begin(self, policy, *redis_flags):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.port = free_port()
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"ccache:{policy}"]).start())
        self.space.own(Background(
            self.space, "redis", ["redis-server", "--port", self.port, "--bind", "127.0.0.1", "--save", "", *redis_flags]))
        wait_until(lambda: listens(self.port), "the start of Redis")

    def start(self, *flags):
        self.consumer = self.space.own(Background(self.space, "consumer", [
            "env", f"XDG_STATE_HOME={self.space}/state",
            sys.executable, REPOSITORY / "Examples/redis-consumer", "--events", self.node.events_path, "--api", self.node.api_path,
            "--cache", "ccache", "--prefix", "ccache:", "--redis", f"127.0.0.1:{self.port}", *flags]))

    def redis(self, *arguments):
        return run("redis-cli", "-p", self.port, *arguments).stdout.split()

    def doctor(self):
        return run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")

    @again_after_a_stall
    def test_ccache_keeps_what_it_uses_under_silence_and_doctor_is_content(self):
        self.begin("ttl=6s,window=250ms,jitter=0,silence=3s")
        ccache = Ccache(self.space, f"redis://127.0.0.1:{self.port}")
        ccache.build("used")
        since, kept = time.monotonic(), dict.fromkeys(self.redis("KEYS", "ccache:*"))
        ccache.build("idle")
        self.start()
        keep_using(lambda: ccache.fetch("used"), lambda: dict.fromkeys(self.redis("KEYS", "ccache:*")), kept, 6, since,
                   self.consumer.log)
        self.assertEqual(0, self.doctor().returncode, self.doctor().stdout)

    def test_a_keep_is_evidence_of_use(self):
        self.begin("ttl=1s,jitter=0")
        subscriber = self.node.subscribe("mine")
        self.addCleanup(subscriber.close)
        self.node.call("POST", "/v1/caches/ccache/entries", [{"key": "k", "idle": 0}])
        wait_until(lambda: self.node.entries("ccache", "evicting"), "the eviction")
        self.assertIn("has ever been reported", self.doctor().stdout)
        subscriber.send("keep 1")
        wait_until(lambda: self.doctor().returncode == 0, lambda: f"no fault in {self.doctor().stdout}")

    def test_deleted_keys_do_not_come_back_after_a_restart(self):
        self.begin("ttl=1h,size=1MB")
        keys = [f"k{number}" for number in range(3_000)]
        self.redis("EVAL", "for n = 0, 2999 do redis.call('SET', 'ccache:k' .. n, string.rep('x', 2000)) end", 0)
        self.node.call("POST", "/v1/caches/ccache/entries", [{"key": key, "size": 2_000} for key in keys])
        wait_until(lambda: self.node.totals("ccache")["evicting"] > 2_000, "the evictions that wait")
        self.start()
        wait_until(lambda: self.node.totals("ccache")["evicting"] == 0, "the deletions", log=self.consumer.log)
        stored = {name.removeprefix("ccache:") for name in self.redis("KEYS", "ccache:*")}
        self.assertEqual(set(), stored ^ set(self.node.entries("ccache")))
        self.assertGreater(len(stored), 400)
        self.assertEqual(0, self.doctor().returncode, self.doctor().stdout)

    def test_the_name_belongs_to_the_store(self):
        def names():
            return sorted(one["name"] for one in self.node.call("GET", "/v1/subscribers")[1]["subscribers"] if one["connected"])

        for blobs in ([], ["ccache:k"]):
            self.begin("ttl=1h")
            for name in blobs:
                self.redis("SET", name, "x")
            self.start()
            (first,) = wait_until(names, "the subscription")
            self.assertRegex(first, "^redis-[0-9a-f]{8}$")
            wait_until(lambda blobs=blobs: len(self.node.entries("ccache")) == len(blobs), "the adoption")
            self.consumer.stop()
            wait_until(lambda: not names(), "the end of the subscription")
            self.start()
            self.assertEqual([first], wait_until(names, "the subscription"))

    def test_the_name_outlives_the_data_of_redis(self):
        def subscribers():
            return {one["name"]: one["connected"] for one in self.node.call("GET", "/v1/subscribers")[1]["subscribers"]}

        for first in ("other", "ccache:k", "leasehold-subscriber:ccache"):
            self.begin("ttl=1h")
            self.redis("SET", first, "redis-0123abcd")
            self.start()
            (name,) = wait_until(subscribers, "the subscription")
            self.assertEqual("subscriber" in first, name == "redis-0123abcd")
            for left in ("other", "ccache:k"):
                self.consumer.stop()
                wait_until(lambda: not any(subscribers().values()), "the end of the subscription")
                self.redis("FLUSHALL")
                self.redis("SET", left, "x")
                self.start()
                wait_until(lambda: any(subscribers().values()), "the subscription", log=self.consumer.log)
                self.assertEqual({name: True}, subscribers())
            # A consumer that is stopped between the adoption of a blob and the report of its use has reported no use.
            self.node.call("POST", "/v1/caches/ccache/hit/k")
            wait_until(lambda: self.doctor().returncode == 0, lambda: self.doctor().stdout)

    def test_it_objects_to_each_policy_without_lasting_idle_times(self):
        for policy, said in (("allkeys-lfu", "cannot tell idle times"), ("noeviction", "forgets the idle times"),
                             ("volatile-lru", r"\A\Z")):
            self.begin("ttl=1h", "--maxmemory-policy", policy)
            self.redis("SET", "ccache:k", "x")
            self.start()
            wait_until(lambda: self.node.entries("ccache"), "the adoption", log=self.consumer.log)
            self.assertRegex(self.consumer.text(), said)

    def test_a_url_gives_the_password_and_the_database_and_each_database_has_its_own_name(self):
        self.begin("ttl=1h", "--requirepass", "se@cret")
        for database in range(4):
            self.redis("-a", "se@cret", "-n", database, "SET", f"ccache:k{database}", "x")
        self.start()
        wait_until(lambda: "needs a password" in self.consumer.text(), "the advice", log=self.consumer.log)
        for database, login in enumerate((":se%40cret", "default:se%40cret", "se%40cret"), 1):
            self.start("--redis", f"redis://{login}@127.0.0.1:{self.port}/{database}")
        wait_until(lambda: set(self.node.entries("ccache")) == {"k1", "k2", "k3"}, "the adoptions", log=self.consumer.log)
        wait_until(lambda: len(self.node.call("GET", "/v1/subscribers")[1]["subscribers"]) == 3, "three names")
        self.node.call("DELETE", "/v1/caches/ccache/entries/k2")
        wait_until(lambda: self.redis("-a", "se@cret", "-n", 2, "EXISTS", "ccache:k2") == ["0"], "the deletion")
        self.start("--redis", f"rediss://:se%40cret@127.0.0.1:{self.port}")
        self.assertEqual(2, self.consumer.process.wait(20))
        self.assertNotIn("cret", self.consumer.text())


class OfTheCacheServer(Shipped, unittest.TestCase):
    def command(self, cache):
        return [REPOSITORY / "Examples/cache-server", "--sidecar", self.node.api_path, "--cache", cache, "--port", self.port,
                "--root", self.space / "blobs"]

    def request(self, method, key, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, f"/{key}", body)
            return connection.getresponse().status

    def upload(self, keys):
        self.assertEqual({201}, {self.request("PUT", key, b"x") for key in keys})

    def overtake(self, keys):
        """The server is killed before it could report these uploads."""
        self.node.kill()
        self.subscriber.signal(signal.SIGCONT)
        self.upload([*keys, "unreported"])
        self.assertEqual(200, self.request("GET", keys[0]))
        self.subscriber.process.kill()
        self.subscriber.process.wait()
        self.subscriber = self.space.own(Background(self.space, "again", [sys.executable, *self.command("blobs")]))
        self.wait(lambda: listens(self.port), "the server's next start")

    def stored(self):
        return {path.stem for path in (self.space / "blobs").iterdir() if path.name != ".subscriber"}


if __name__ == "__main__":
    unittest.main()
