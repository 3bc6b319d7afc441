"""A restore by itself deletes nothing from a store that is within its limit."""

import http.client
import json
import shutil
import threading
import time
import unittest

from called_server import CalledServer, listing
from fleet import MEMBERS, Fleet, checked
from harness import Etcd, Node, Sidecar, UnixHTTP, Workspace, leasehold, run, wait_until
from subscriber_rows import names

SECONDS = 30
BLOB = 100
DAY = 86_400
LIMIT = {"high": "4000", "low": "3000", "hard": "9000"}
USED = names("used", 10)
OLD = names("old", 25)
NEW = names("new", 25)


class Store:
    """The blobs of a server, with the times of their uploads."""

    def __init__(self):
        self.blobs = {}
        self.deleted = []
        self.has_list = True
        # The second half of a list waits for it.
        self.goes_on = threading.Event()
        self.goes_on.set()

    def evict(self, event):
        if self.blobs.pop(event["key"], None):
            self.deleted.append(event["key"])
        return 204

    def lines(self):
        blobs = sorted(self.blobs.copy().items())
        for place, (key, written) in enumerate(blobs):
            if place == len(blobs) - len(USED):
                self.goes_on.wait()
            yield json.dumps({"key": key, "size": BLOB, "written": written}).encode() + b"\n"

    def list(self, _):
        return listing(self.lines()) if self.has_list else 404


class Site(unittest.TestCase):
    """`start` sets `api_path` and `log`, and calls back at the sockets `REPLICAS`."""

    REPLICAS = ["s0"]

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.backup = self.space / "backup.db"
        self.store = Store()
        self.addCleanup(self.store.goes_on.set)
        self.servers = []

    def cache(self, name):
        return f"c:ttl=30d,window=100ms,callback=unix:{self.space}/{name}.sock"

    def serve(self, name, store):
        self.servers.append(CalledServer(self.space, self.space / f"{name}.sock", store.evict, store.list))

    def serve_all(self):
        for name in self.REPLICAS:
            self.serve(name, self.store)

    def stop_servers(self):
        while self.servers:
            self.servers.pop().stop()

    def wait(self, condition, what):
        return wait_until(condition, what, SECONDS, log=self.log)

    def ask(self, method, path, body=None):
        """Repeats a request, like a client, while the sidecar is unavailable."""
        def answer():
            api = UnixHTTP(self.api_path)
            try:
                status, said = api.call(method, path, body)
            except (OSError, http.client.HTTPException):
                return None
            finally:
                api.close()
            return status != 503 and (status, said)

        status, said = self.wait(answer, f"an answer to {method} {path}")
        self.assertIn(status, (200, 201, 202), said)
        return said

    def entries(self):
        return {entry["key"]: entry for entry in self.ask("GET", "/v1/caches/c/entries?limit=1000")["entries"]}

    def counted(self):
        return {key for key, entry in self.entries().items() if entry["size"] or entry["state"] != "live"}

    def upload(self, keys, store=None, age=0):
        (store or self.store).blobs.update(dict.fromkeys(keys, time.time() - age))
        self.ask("POST", "/v1/caches/c/entries", [{"key": key, "size": BLOB, **({"idle": age} if age else {})} for key in keys])

    def limit(self, marks):
        self.ask("PUT", "/v1/caches/c", {"size": marks})

    def replace_old_blobs(self, store=None):
        for key in OLD:
            self.ask("DELETE", f"/v1/caches/c/entries/{key}")
        self.wait(lambda: not set(OLD) & set(self.entries()), "the end of the old blobs")
        self.upload(NEW, store)

    def expect_subscribers(self):
        self.wait(lambda: len(self.ask("GET", "/v1/subscribers")["subscribers"]) == len(self.REPLICAS), "the callbacks' names")

    def expect_counted(self, keys):
        self.wait(lambda: self.counted() == set(keys), lambda: f"no difference, but {self.counted() ^ set(keys)}")

    def expect_health(self):
        def doctor():
            return run(leasehold(), "doctor", "--api", f"unix:{self.api_path}")

        # An upload with an age is no report of use.
        self.ask("POST", "/v1/caches/c/hits", [min(self.counted())])
        self.wait(lambda: doctor().returncode == 0, lambda: f"health in {doctor().stdout}")


class FullCache:
    def test_the_blobs_stay_and_a_lost_upload_keeps_its_rank(self):
        self.start()
        self.serve_all()
        self.expect_subscribers()
        self.limit(LIMIT)
        # Days, so that the leases too would date these uses before the later uploads.
        self.upload(USED[:5], age=5 * DAY)
        self.upload(USED[5:], age=4 * DAY)
        self.upload(OLD, age=DAY)
        self.save()
        self.replace_old_blobs()
        self.upload(USED[:5])
        self.store.deleted.clear()
        self.store.goes_on.clear()
        self.restore()
        # The entries are far above the limit now, and the list has not reached the blobs in use.
        self.wait(lambda: set(NEW) <= set(self.entries()), "the first half of the list")
        self.store.goes_on.set()
        self.expect_counted(USED + NEW)
        self.expect_health()
        self.assertEqual([], self.store.deleted)

        self.limit({"high": "3400", "low": "3000"})
        self.expect_counted(USED[:5] + NEW)
        self.assertCountEqual(USED[5:], self.store.deleted)
        self.expect_health()


class OneMachine(Site):
    def save(self):
        self.assertEqual(0, self.database.etcdctl("snapshot", "save", self.backup).returncode)

    def restore(self):
        database = self.database
        database.kill()
        shutil.rmtree(database.data)
        arguments = ["snapshot", "restore", self.backup, "--name", database.name, "--data-dir", database.data]
        if isinstance(database, Node):
            checked(leasehold(), *arguments)
        else:
            done = database.etcdctl(*arguments, "--initial-cluster", f"{database.name}=http://localhost:2380")
            self.assertEqual(0, done.returncode, done.stderr)
        database.start()

    def start_etcd(self, name="default"):
        return self.space.own(Etcd(self.space, None, name, tls=False).start())

    def start_sidecar(self, name, database):
        return self.space.own(Sidecar(self.space, None, [database.endpoint], name, [self.cache(name)])).start()

    def use(self, sidecar):
        self.api_path = sidecar.api_path
        self.log = sidecar.log


class OnANode(FullCache, OneMachine):
    def start(self):
        self.database = self.space.own(Node(self.space, None, tls=False, caches=[self.cache("s0")])).start()
        self.use(self.database)

    def test_a_later_list_neither_raises_a_rank_nor_ends_a_count(self):
        self.start()
        self.upload(USED, age=2 * DAY)
        self.upload(NEW, age=DAY)
        self.upload(["gone"])
        self.save()
        del self.store.blobs["gone"]
        self.restore()
        self.serve_all()
        self.expect_counted(USED + NEW)

        self.stop_servers()
        self.store.blobs = dict.fromkeys(USED + NEW[1:] + ["later"], time.time()) | dict.fromkeys(NEW[1:], 1)
        self.serve_all()
        self.expect_counted(USED + NEW + ["later"])
        self.limit({"high": "3000", "low": "2600"})
        self.expect_counted(NEW + ["later"])
        self.expect_health()

    def test_an_exceeded_limit_leaves_time_for_the_queued_hits(self):
        self.start()
        self.limit(LIMIT)
        self.upload(USED, age=2 * DAY)
        self.upload(OLD, age=DAY)
        self.save()
        self.restore()
        self.store.blobs.update(dict.fromkeys(NEW, time.time()))
        begun = time.monotonic()
        self.serve_all()
        self.wait(lambda: self.store.deleted, "the first deletion")
        self.assertGreater(time.monotonic() - begun, 5)
        self.wait(lambda: len(self.store.blobs) * BLOB <= int(LIMIT["high"]), "the limit")
        self.expect_health()

    def test_without_a_list_all_entries_count(self):
        self.store.has_list = False
        self.start()
        self.serve_all()
        self.expect_subscribers()
        self.stop_servers()
        self.upload(OLD, age=2 * DAY)
        self.upload(USED, age=DAY)
        self.limit({"high": "1100", "low": "1000"})
        self.wait(lambda: sum(entry["state"] == "evicting" for entry in self.entries().values()) == len(OLD), "the evictions")
        self.save()
        self.restore()
        self.serve_all()
        self.expect_counted(USED)
        self.assertCountEqual(OLD, self.store.deleted)
        self.expect_health()


class OnEtcd(FullCache, OneMachine):
    REPLICAS = ["s0", "s1"]

    def start(self):
        self.database = self.start_etcd()
        self.use([self.start_sidecar(name, self.database) for name in self.REPLICAS][0])

    def test_a_replica_with_a_store_of_its_own_lists_later(self):
        other = Store()
        self.start()
        self.serve("s0", self.store)
        self.serve("s1", other)
        self.expect_subscribers()
        self.upload(USED[:5], other, age=3 * DAY)
        self.upload(USED[5:], other, age=2 * DAY)
        self.upload(OLD, age=DAY)
        self.save()
        self.replace_old_blobs()
        self.upload(USED[:5], other)
        self.servers.pop().stop()
        self.restore()
        self.expect_counted(NEW)
        self.serve("s1", other)
        self.expect_counted(NEW + USED)
        self.limit({"high": "3400", "low": "3000"})
        self.expect_counted(NEW + USED[:5])
        self.assertCountEqual(USED[5:], other.deleted)
        self.expect_health()


class OnACluster(FullCache, Site):
    """One replica is at a member, and one at an attached sidecar."""

    REPLICAS = ["m2", "server"]

    def start(self):
        self.fleet = Fleet(self.space, [self.cache("MACHINE")])
        self.fleet.cluster("attach", "server")
        for name in MEMBERS:
            config = self.fleet.folder / name / "leasehold.yaml"
            config.write_text(config.read_text().replace("MACHINE", name))
        with open(self.fleet.folder / "server/sidecar.yaml", "a") as config:
            config.write(f'  caches: {{c: {{callback: "unix:{self.space}/server.sock"}}}}\n')
        self.fleet.start(*MEMBERS)
        self.fleet.start("server")
        self.api_path = self.fleet.folder / "server/api.sock"
        self.log = self.fleet.processes["server"].log

    def save(self):
        checked(leasehold(), "snapshot", "save", self.backup, "--endpoints", self.fleet.url("m1", port=0), *self.fleet.tls())

    def restore(self):
        for name in MEMBERS:
            self.fleet.kill(name)
        for name in MEMBERS:
            shutil.rmtree(self.fleet.folder / name / "data")
            checked(leasehold(), "snapshot", "restore", self.backup, "--config-file", self.fleet.folder / name / "leasehold.yaml")
        self.fleet.start(*MEMBERS)


class AtAnAttachedSidecar(OnACluster):
    REPLICAS = ["server"]


class OtherStores(OneMachine):
    """A sidecar keeps its data directory, and comes to a store whose evictions wait for their server."""

    def test_another_etcd_is_not_taken_for_a_restored_one(self):
        self.database = self.start_etcd()
        traveller = self.start_sidecar("s1", self.start_etcd("test"))
        self.use(traveller)
        for key in NEW:
            self.upload([key], Store())
            self.ask("DELETE", f"/v1/caches/c/entries/{key}")
        traveller.stop()

        self.use(self.start_sidecar("s0", self.database))
        self.serve_all()
        self.expect_subscribers()
        self.stop_servers()
        self.upload(OLD, age=2 * DAY)
        self.upload(USED, age=DAY)
        self.limit({"high": "1100", "low": "1000"})
        self.wait(lambda: sum(entry["state"] == "evicting" for entry in self.entries().values()) == len(OLD), "the evictions")

        self.start_sidecar("s1", self.database)
        self.assertEqual(["evicting"], list({self.entries()[key]["state"] for key in OLD}))
        self.assertNotIn("restored", traveller.log.read_text())
        self.serve_all()
        self.expect_counted(USED)
        self.expect_health()


if __name__ == "__main__":
    unittest.main()
