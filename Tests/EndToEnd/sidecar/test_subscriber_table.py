"""One table for every subscriber that Leasehold ships or prints. The rows are in Tests/Harness/subscriber_rows.py."""

import os
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import Background, free_port, listens, run
from privileges import needs_namespaces
from subscriber_kinds import DISK_BYTES, OLD_SECONDS, ExecJanitor, FileServer, Guide, Handler, Kind, RedisConsumer
from subscriber_rows import POLICY, Rows, SideBySideRows, names
from task_pages import EARLIER, fenced, filled


class OfTheGuide(Rows, unittest.TestCase):
    kind = Guide

    def test_entries_that_are_rescued_while_the_database_is_busy_keep_their_blobs(self):
        self.begin()
        keys = self.seed(names("k", 50))
        with self.server.database() as database:
            database.execute("BEGIN EXCLUSIVE")
            self.expire(keys)
            self.server.report("hits", keys[:40])
            self.command("pin", keys[40])
        self.expect(keys[:41])

    def test_the_pages_report_of_an_upload_named_dot_dot_changes_no_policy(self):
        self.begin()
        keys = self.seed(names("k", 20))
        (reports,) = fenced(EARLIER, "Report uploads and hits", "bash")
        done = run("env", "-C", self.server.folder, *Guide.pasted(filled(reports, {"ab/cd": "..", "4096": 12}), self.node))
        self.expect([*keys, ".."])
        self.assertEqual(0, done.returncode, done.stderr)

    def test_the_pages_disk_report_counts_the_free_pages_of_the_database(self):
        self.begin()
        self.seed(names("k", 100), size=80_000)
        (report,) = fenced(EARLIER, "Report your disk", "bash")
        # The file does not shrink, so the disk stays as it is.
        commands = f"df() {{ echo 1300000 10000000; }}; while sleep 0.5; do {report} done"
        self.space.own(Background(self.space, "reports", Guide.pasted(commands, self.node), cwd=self.server.folder))
        self.command("set", "size=free=15%", "--yes")
        self.wait(lambda: len(self.server.stored()) < 99, "the evictions")
        self.expect_health()
        self.assertGreater(len(self.expect_agreement()), 88)

    def test_a_key_that_is_too_long_does_not_stop_the_adoption(self):
        self.begin()
        self.server.kill()
        self.server.write(["a", "k" * 1_100, "z"], 10)
        self.server.start()
        self.wait(lambda: {"a", "z"} <= set(self.node.entries("blobs")), "the adoption")
        self.wait(lambda: "longer" in self.server.program.text(), "the complaint")


class OfTheCacheServer(Rows, unittest.TestCase):
    kind = FileServer

    @needs_namespaces
    def test_the_entries_of_a_lost_volume_do_not_keep_the_disk_full(self):
        self.begin(has_small_disk=True)
        self.server.report("entries", [{"key": key, "size": 80_000, "idle": 2 * OLD_SECONDS // 3} for key in names("lost", 60)])
        keys = self.seed(names("k", 90), size=80_000)
        self.server.leave_free(0.05)
        self.command("set", "size=free=15%", "--yes")
        self.wait(lambda: self.server.free_bytes() >= 0.15 * DISK_BYTES, "enough free space")
        self.assertGreater(len(self.expect_agreement()), len(keys) - 25)
        self.expect_health()

    def fill_beside_other_files(self):
        self.begin(f"{POLICY},size=free=15%", has_small_disk=True)
        self.server.leave_free(0.6)
        return self.put(names("old", 50))

    def put(self, keys):
        for key in keys:
            self.assertEqual(201, self.server.request("PUT", key, bytes(80_000)), key)
        self.wait(lambda: keys[-1] in self.node.entries("blobs"), "the reports")
        return keys

    def check_uploads(self):
        keys = self.put(names("new", 90))
        self.assertLessEqual(set(keys[-40:]), set(self.server.stored()))

    @needs_namespaces
    def test_no_upload_fails_after_blobs_were_removed_by_hand(self):
        for key in self.fill_beside_other_files()[:13]:
            self.server.file(key).unlink()
        self.check_uploads()
        self.expect_health()

    @needs_namespaces
    def test_no_upload_fails_after_the_volume_was_replaced(self):
        self.fill_beside_other_files()
        self.server.kill()
        self.node.kill()
        self.node.start()
        self.server = self.add_server("new", has_small_disk=True)
        self.server.leave_free(0.6)
        self.wait(lambda: "`leasehold forget mine`" in self.ask("doctor").stdout, lambda: self.ask("doctor").stdout)
        self.check_uploads()
        self.assertEqual(0, self.ask("forget", "mine").returncode)
        self.expect_health()

    @needs_namespaces
    def test_an_upload_waits_for_room_before_the_sidecar_has_answered(self):
        self.begin(f"{POLICY},size=free=15%")
        server = self.kind(self.space, self.node, "blobs", "new")
        server.use_small_disk()
        self.node.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.node.process.send_signal, signal.SIGCONT)
        server.spawn()
        server.leave_free(0)
        with ThreadPoolExecutor() as pool:
            upload = pool.submit(server.request, "PUT", "first", bytes(80_000))
            self.keep_checking(lambda: self.assertFalse(upload.done()), 1)
            (server.root / "other").unlink()
            self.assertEqual(201, upload.result())

    @needs_namespaces
    def test_it_serves_the_blobs_of_another_owner(self):
        self.begin()
        self.server.kill()
        self.seed(["k"])
        os.chown(self.server.file("k"), 12_345, -1)
        self.server.prefix = ["setpriv", "--bounding-set=-fowner"]
        self.server.start()
        self.assertEqual(200, self.server.request("GET", "k"))
        self.expect(["k"])

    def test_a_name_that_was_stored_for_all_caches_keeps_its_position(self):
        self.begin()
        keys = self.seed(["idle"])
        self.server.kill()
        self.server.name = "former"
        former = self.node.subscribe("former")
        former.expect("hello")
        former.close()
        self.expire(keys)
        self.node.call("POST", "/v1/pipelines/build/cancel", {"by": "ada"})
        self.server.start()
        self.wait(lambda: "idle" not in self.server.stored() and "pipeline-cancel" in self.server.program.text(), "both events")

    def test_a_read_that_was_never_reported_keeps_its_blob_but_a_backup_does_not(self):
        self.begin()
        self.server.upload(["read", "copied"])
        later = time.monotonic() + 2
        self.server.kill()
        self.expire(["read", "copied"])
        self.node.kill()
        self.server.spawn()
        self.wait(lambda: time.monotonic() > later, "a later second")
        self.server.read(["read"])
        self.server.file("copied").read_bytes()
        self.server.kill()
        self.node.start()
        self.server.start()
        self.expect(["read"])


class OfRedis(Rows, unittest.TestCase):
    kind = RedisConsumer

    def test_it_follows_a_failover(self):
        self.begin()
        former = self.server
        primary = RedisConsumer(self.space, self.node, "blobs", "promoted")
        former.kill()
        port = free_port()
        settings = self.space / "haproxy.cfg"
        # Like a host name, the proxy leads only new connections to the new primary: the first server that is up gets them.
        settings.write_text(f"""listen redis
            bind 127.0.0.1:{port}
            option tcp-check
            tcp-check send ROLE\\r\\n
            tcp-check expect min-recv 12 ! string slave
            server former 127.0.0.1:{former.port} check inter 500 fall 1
            server promoted 127.0.0.1:{primary.port} backup
            timeout check 60s
            timeout connect 60s\n""")
        self.space.own(Background(self.space, "address", ["haproxy", "-db", "-f", settings]))
        self.wait(lambda: listens(port), "the address")
        former.port = port
        self.wait(lambda: not former.position()["connected"], "the end of the connection")
        former.start()
        self.seed(["idle", "used"], server=primary)
        former.redis("REPLICAOF", "127.0.0.1", free_port())
        self.expire(["idle"])
        self.wait(lambda: set(primary.stored()) == {"used"}, "the deletion")
        self.expect_health()


class OfAHandler(SideBySideRows, unittest.TestCase):
    kind = Handler

    def test_a_server_that_stands_still_loses_only_the_blobs_of_its_open_calls(self):
        self.begin()
        keys = self.seed(names("k", 60))
        with Kind.stopped(self.server):
            self.expire(keys)
            self.server.report("hits", keys)
        self.assertGreaterEqual(len(self.expect_agreement()), len(keys) - Handler.keys_at_once)
        self.expect_health()


class OfTheExecJanitor(Rows, unittest.TestCase):
    kind = ExecJanitor


if __name__ == "__main__":
    unittest.main()
