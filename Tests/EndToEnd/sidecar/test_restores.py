"""After a restore of a node or of an etcd, no later event is lost, and no eviction of the backup takes a later upload."""

import http.client
import json
import shutil
import signal
import time
import unittest

from called_server import CalledServer, listing
from fleet import checked
from gateway_client import GatewayClient
from harness import Etcd, Node, Sidecar, Workspace, leasehold, run, wait_until
from subscriber_rows import names

SECONDS = 30


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.backup = self.space / "backup.db"

    def cache(self, name="s0", kinds=""):
        return f"c:ttl=1h,window=100ms,callback=unix:{self.space}/{name}.sock{kinds}"

    def serve(self, name="s0", **handlers):
        return CalledServer(self.space, self.space / f"{name}.sock", **handlers)

    def wait(self, condition, what):
        return wait_until(condition, what, SECONDS, log=self.sidecar.log)

    def ask(self, method, path, body=None, sidecar=None):
        """Repeats a request, like a client, while the sidecar is unavailable."""
        def answer():
            try:
                status, said = (sidecar or self.sidecar).call(method, path, body)
            except (OSError, http.client.HTTPException):
                return None
            return status != 503 and (status, said)

        status, said = self.wait(answer, f"an answer to {method} {path}")
        self.assertIn(status, (200, 201, 202), said)
        return said

    def expect_health(self, sidecar=None):
        def doctor():
            return run(leasehold(), "doctor", "--api", f"unix:{(sidecar or self.sidecar).api_path}")

        self.ask("POST", "/v1/caches/c/hits", ["used"], sidecar)
        self.wait(lambda: doctor().returncode == 0, lambda: f"health in {doctor().stdout}")

    def start_etcd(self):
        self.store = self.space.own(Etcd(self.space, None, tls=False).start())

    def start_sidecar(self, name, cache):
        return self.space.own(Sidecar(self.space, None, [self.store.endpoint], name, caches=[cache])).start()

    def save(self):
        self.assertEqual(0, self.store.etcdctl("snapshot", "save", self.backup).returncode)

    def restore(self):
        self.store.kill()
        shutil.rmtree(self.store.data)
        arguments = ["snapshot", "restore", self.backup, "--name", self.store.name, "--data-dir", self.store.data]
        if isinstance(self.store, Node):
            checked(leasehold(), *arguments)
        else:
            done = self.store.etcdctl(*arguments, "--initial-cluster", f"{self.store.name}=http://localhost:2380")
            self.assertEqual(0, done.returncode, done.stderr)
        self.store.start()


class Events(Site):
    def setUp(self):
        super().setUp()
        self.start_etcd()
        self.servers = {}
        self.sidecar = self.add("s0")

    def add(self, name):
        self.servers[name] = self.serve(name)
        sidecar = self.start_sidecar(name, self.cache(name, ";kinds=pipeline-cancel"))
        wait_until(lambda: sum(one["name"].endswith(f"@{name}") for one in sidecar.call(
            "GET", "/v1/subscribers")[1]["subscribers"]) == 2, "the callback's names", SECONDS, log=sidecar.log)
        return sidecar

    def cancel(self, pipelines, sidecar=None, servers=None):
        for pipeline in pipelines:
            self.ask("POST", f"/v1/pipelines/{pipeline}/cancel", {"by": "ada"}, sidecar)
        self.expect_cancels(pipelines, servers or self.servers)

    def expect_cancels(self, pipelines, servers):
        for name in servers:
            def missing(server=self.servers[name]):
                return set(pipelines) - {event["id"] for event in server.events("/pipeline-cancel")}

            self.wait(lambda: not missing(), lambda name=name: f"the cancels {missing()} at {name}")

    def expect_work(self, *sidecars):
        for sidecar in sidecars:
            self.cancel(names(f"after-{sidecar.name}-", 3), sidecar)
        self.ask("POST", "/v1/caches/c/hits", ["bad"])
        self.ask("DELETE", "/v1/caches/c/entries/bad")
        self.wait(lambda: all("bad" in server.keys() for server in self.servers.values()), "the eviction")
        for sidecar in sidecars:
            self.expect_health(sidecar)
            self.assertIsNone(sidecar.process.poll())

    def restore_unseen(self):
        """The sidecar wakes up when the revision is beyond any that it has seen."""
        self.sidecar.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.sidecar.process.send_signal, signal.SIGCONT)
        revision = self.store.status()["header"]["revision"]
        self.restore()
        client = GatewayClient(self.store)
        for _ in range(revision + 10):
            client.put("other", "program")

    def test_cancels_arrive_in_a_new_epoch_and_doctor_ends_no_sidecar(self):
        # A listener that is away keeps the journal from being trimmed.
        away = self.space.own(self.sidecar.subscribe("away", kinds="pipeline-cancel"))
        epoch = away.expect("hello")["epoch"]
        away.close()
        self.cancel(names("early", 3))
        self.save()
        self.cancel(names("lost", 30))
        self.restore()
        run(leasehold(), "doctor", "--api", f"unix:{self.sidecar.api_path}")
        self.expect_work(self.sidecar)
        self.assertNotEqual(epoch, self.space.own(self.sidecar.subscribe("away", kinds="pipeline-cancel")).expect("hello")["epoch"])

    def test_two_sidecars_both_start_afresh(self):
        second = self.add("s1")
        self.save()
        self.cancel(names("lost", 20))
        self.restore()
        self.expect_work(second, self.sidecar)

    def test_the_revision_has_overtaken_the_remembered_one(self):
        self.save()
        self.cancel(names("lost", 20))
        self.restore_unseen()
        self.sidecar.process.send_signal(signal.SIGCONT)
        self.expect_work(self.sidecar)

    def test_a_new_sidecar_has_written_more_events_than_were_lost(self):
        self.save()
        # The sidecar gets the answers for the lost events only after the restore, when their numbers belong to others.
        server = self.servers["s0"]
        server.on_event = lambda event: server.released.wait() and 204
        self.cancel(names("lost", 3))
        self.restore_unseen()
        server.released.set()
        second = self.add("s1")
        unseen = names("unseen", 10)
        self.cancel(unseen, second, servers=["s1"])
        self.sidecar.process.send_signal(signal.SIGCONT)
        self.expect_cancels(unseen, ["s0"])
        self.expect_work(self.sidecar, second)

    def test_a_reloaded_setting_outlasts_the_restore(self):
        self.sidecar.stop()
        config = self.space / "config.yaml"
        text = f"""
            endpoints: {self.store.endpoint}
            name: s0
            data-dir: {self.space}/sidecar-s0
            sidecar:
              api: unix:{self.sidecar.api_path}
              events: {self.sidecar.events_path}
              caches:
                c: {{ttl: TTL, callback: "unix:{self.space}/s0.sock;kinds=pipeline-cancel"}}"""
        self.sidecar.command = lambda: [leasehold(), "sidecar", "--config-file", config]

        def ttl():
            return self.ask("GET", "/v1/caches/c")["policy"]["ttl"]

        def reload(wanted):
            former = ttl()
            config.write_text(text.replace("TTL", wanted))
            self.sidecar.process.send_signal(signal.SIGHUP)
            self.wait(lambda: ttl() != former, "the reload")
            return ttl()

        config.write_text(text.replace("TTL", "1h"))
        self.sidecar.start()
        self.save()
        reloaded = reload("2h")
        self.cancel(names("lost", 5))
        self.restore()
        self.expect_work(self.sidecar)
        self.assertEqual(reloaded, ttl())
        reload("3h")

    def test_a_restart_or_a_compaction_is_not_taken_for_a_restore(self):
        second = self.add("s1")
        epoch = self.space.own(self.sidecar.subscribe("me", kinds="pipeline-cancel")).expect("hello")["epoch"]
        self.sidecar.stop()
        self.cancel(names("meanwhile", 3), second, servers=["s1"])
        self.assertEqual(0, self.store.etcdctl("compact", str(self.store.status()["header"]["revision"])).returncode)
        self.sidecar.start()
        self.store.kill()
        self.store.start()
        self.expect_work(self.sidecar, second)
        self.assertEqual(epoch, self.space.own(second.subscribe("me", kinds="pipeline-cancel")).expect("hello")["epoch"])


class Folders(Site):
    def test_the_janitor_of_a_root_works_again(self):
        root = self.space / "root"
        root.mkdir()
        self.start_etcd()
        self.sidecar = self.start_sidecar("s0", f"c:ttl=1h,root={root}")
        self.save()
        for name in ("used", "bad"):
            (root / name).write_text(name)
        self.wait(lambda: len(self.sidecar.entries("c")) == 2, "the entries of the files")
        self.ask("POST", "/v1/pipelines/lost/cancel", {"by": "ada"})
        self.restore()
        self.wait(lambda: len(self.ask("GET", "/v1/caches/c/entries")["entries"]) == 2, "the adoption of the files")
        self.ask("DELETE", "/v1/caches/c/entries/bad")
        self.wait(lambda: not (root / "bad").exists(), "the deletion")
        self.expect_health()


class Uploads:
    """The server is away while evictions come due and the backup is made."""

    def states(self):
        return {entry["key"]: entry["state"] for entry in self.ask("GET", "/v1/caches/c/entries")["entries"]}

    def upload(self, *keys, **fields):
        self.ask("POST", "/v1/caches/c/entries", [{"key": key, **fields} for key in keys])

    def expect_evicting(self, *keys):
        self.wait(lambda: all(self.states()[key] == "evicting" for key in keys), lambda: f"{keys} in {self.states()}")

    def restore_after_upload(self, *keys, **fields):
        self.upload("bad")
        self.ask("DELETE", "/v1/caches/c/entries/bad")
        self.save()
        self.upload(*keys, **fields)
        self.ask("POST", "/v1/pipelines/lost/cancel", {"by": "ada"})
        self.restore()
        # The store answers this only after the sidecar has dealt with the restore.
        self.ask("POST", "/v1/pipelines/later/cancel", {"by": "ada"})

    def set(self, **settings):
        self.ask("PUT", "/v1/caches/c", settings)

    def test_an_expired_blob_that_was_uploaded_again_stays_and_an_unused_one_goes_later(self):
        self.start(self.cache())
        self.upload("again", "unused", ttl="10s")
        self.expect_evicting("again", "unused")
        self.restore_after_upload("again")
        server = self.serve(on_list=lambda cache: listing([b'["again", "unused"]']))
        self.wait(lambda: "bad" not in self.states(), "the explicit deletion")
        self.assertEqual(["bad"], server.keys())

        def has_lost_unused():
            self.ask("POST", "/v1/caches/c/hits", ["again"])
            return "unused" not in self.states()

        self.wait(has_lost_unused, "the end of the unused blob")
        self.assertEqual(["bad", "unused"], server.keys())
        self.expect_health()

    def test_in_a_full_cache_the_cancelled_evictions_push_out_no_blob_in_use(self):
        self.start(self.cache())
        cold = names("cold", 20)
        used = ["used", *names("used", 3)]
        self.upload(*cold, size=100, idle=2_000)
        self.upload(*used, size=100, idle=1_000)
        self.set(size={"high": "1000", "low": "400"})
        self.expect_evicting(*cold)
        self.set(size={"high": "1000", "low": "500"})
        again = cold[7]
        written = dict.fromkeys(cold + used, time.time() - 3_000) | {again: time.time()}
        self.restore_after_upload(again, size=100)
        blobs = [{"key": key, "size": 100, "written": at} for key, at in written.items()]
        server = self.serve(on_list=lambda cache: listing([json.dumps(blobs).encode()]))
        self.wait(lambda: self.states() == dict.fromkeys(used + [again], "live"), self.states)
        self.assertEqual({"bad", *cold} - {again}, set(server.keys()))
        self.expect_health()

    def test_a_subscriber_is_not_told_to_delete_what_a_limit_took_with_its_referrer(self):
        self.start("c:ttl=1h,window=100ms")
        for name in ("fast", "slow"):
            self.space.own(self.sidecar.subscribe(name, cache="c")).expect("hello")
        self.upload("blob", size=900, idle=2_000)
        self.upload("action", size=10, idle=1_000, refs=["blob"])
        self.upload("used", size=200)
        self.set(size={"high": "1000", "low": "500"})
        self.expect_evicting("blob", "action")
        self.set(size="1GB")
        self.ask("POST", "/v1/ack?name=fast", {"op": "ack", "to": 2})
        self.restore_after_upload("blob", "action")
        for name in ("fast", "slow"):
            lines = self.space.own(self.sidecar.subscribe(name, cache="c"))
            self.assertEqual("bad", lines.expect("evict")["key"])
            lines.send(f"ack to {lines.expect('hello')['head']}")
        self.wait(lambda: self.states() == dict.fromkeys(["action", "blob", "used"], "live"), self.states)
        self.expect_health()


class UploadsOnANode(Uploads, Site):
    def start(self, cache):
        self.store = self.sidecar = self.space.own(Node(self.space, None, tls=False, caches=[cache])).start()


class UploadsOnEtcd(Uploads, Site):
    def start(self, cache):
        self.start_etcd()
        self.sidecar = self.start_sidecar("s0", cache)


class UploadsOnEtcdWithAStoppedSidecar(UploadsOnEtcd):
    def restore(self):
        self.sidecar.stop()
        super().restore()
        self.sidecar.start()


if __name__ == "__main__":
    unittest.main()
