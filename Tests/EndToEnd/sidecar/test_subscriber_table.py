"""One table for every subscriber that Leasehold ships or prints. The rows are in Tests/Harness/subscriber_rows.py."""

import time
import unittest

from harness import Background, run
from privileges import needs_namespaces
from subscriber_kinds import DISK_BYTES, OLD_SECONDS, ExecJanitor, FileServer, Guide, RedisConsumer
from subscriber_rows import Rows, names
from task_pages import fenced, filled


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
        (reports,) = fenced(Guide.PAGE, "Report uploads and hits", "bash")
        done = run("env", "-C", self.server.folder, *Guide.pasted(filled(reports, {"ab/cd": "..", "4096": 12}), self.node))
        self.expect([*keys, ".."])
        self.assertEqual(0, done.returncode, done.stderr)

    def test_the_pages_disk_report_counts_the_free_pages_of_the_database(self):
        self.begin()
        self.seed(names("k", 100), size=80_000)
        (report,) = fenced(Guide.PAGE, "Report your disk", "bash")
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


class OfTheExecJanitor(Rows, unittest.TestCase):
    kind = ExecJanitor


if __name__ == "__main__":
    unittest.main()
