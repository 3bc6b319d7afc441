"""The folders of a server: no upload fails because one has gone, those of uploads do not pile up, and `doctor` mends the rights."""

import os
import re
import time
import unittest

from cache_servers import Apache, ShippedNginx, ShippedNode
from folder_site import NOBODY, ORDINARY, needs_root
from harness import Background, Workspace, leasehold, run, total, wait_until
from live_paths import live_paths

MAX_EMPTY_FOLDERS = 10_000
SERVER = 12_345


class Served(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.root = self.space / "ccache"
        self.root.mkdir()

    def start(self, **changes):
        self.node = ShippedNode(self.space, self.root, **{"ttl": "2s", "jitter": 0, "grace": "0s"} | changes)
        return self.node

    def wait(self, condition, what, seconds=20):
        return wait_until(condition, what, seconds, log=self.node.log)

    def folders(self):
        return {str(path.relative_to(self.root)) for path in live_paths(self.root) if path.is_dir()}


class Folders(Served):
    def upload_and_expire(self, server, keys):
        for key in keys:
            server.put(key)
        self.wait(lambda: not server.files(), "the expiry of the uploads")
        # A later round of the janitor has then seen to the folders.
        server.put("last")
        self.wait(lambda: not server.files(), "the expiry of a later upload")

    def test_behind_apache_the_folders_of_the_administrator_stay(self):
        server = Apache(self.space, self.root)
        server.make_folders("vcpkg", "team/bazel/ac")
        server.put("vcpkg/old")
        self.start().start().wait_for_janitor()
        server.make_folders("later/ac")
        self.assertEqual(201, server.request("MKCOL", "by-hand/")[0])
        self.wait(lambda: not server.files(), "the expiry of the first file")
        keys = ["vcpkg/a", "team/bazel/ac/a", "later/ac/a", "by-hand/a"]
        self.upload_and_expire(server, keys)
        self.node.process.stop()
        self.node.start()
        self.upload_and_expire(server, keys)
        self.assertEqual([], self.node.faults())

    def test_nginx_keeps_its_temporary_folder_and_the_folders_of_uploads_go(self):
        self.start().start().wait_for_janitor()
        server = ShippedNginx(self.space, self.root, temporary=self.root / "body")
        self.wait(lambda: time.time() > (self.root / "body").stat().st_ctime + 0.1, "a later tick of the file system's clock")
        (self.root / "body/0000000007").write_bytes(b"the rest of a broken upload")
        keys = [f"job-{number}/{part}/{name}" for number in range(30) for part in ("out/a", "logs") for name in "xy"]
        self.upload_and_expire(server, ["CACHEDIR.TAG", *keys])
        self.assertEqual({"body"}, self.folders())
        server.put("job-1/out/a/x")
        self.assertEqual([], self.node.faults())

    def test_other_empty_folders_have_a_bound_and_the_short_names_stay(self):
        first = ["there-at-the-first-start-with-a-long-name"]
        (self.root / first[0]).mkdir()
        self.start().start().wait_for_janitor()
        short = ["vcpkg", *(f"{number:05}" for number in range(MAX_EMPTY_FOLDERS - 1))]
        for name in [*short, *(f"{number:016x}" for number in range(500))]:
            (self.root / name).mkdir()
        self.wait(lambda: len(os.listdir(self.root)) <= MAX_EMPTY_FOLDERS + 2, "the bound", 60)
        self.assertEqual(set(), self.folders() ^ {*first, *short})

    def test_a_first_pass_and_clean_remove_no_folder(self):
        for command in ("clean", "watch"):
            for key in ("a/b/old", "c/old"):
                (self.root / key).parent.mkdir(parents=True, exist_ok=True)
                (self.root / key).write_bytes(b"x")
                os.utime(self.root / key, (time.time() - 1e7,) * 2)
            if command == "clean":
                self.assertEqual(0, run(leasehold(), "clean", self.root, "--unit", "uploads", "--ttl", "7d", "--yes").returncode)
            else:
                watch = self.space.own(Background(self.space, "watch", [
                    leasehold(), "watch", self.root, "--unit", "uploads", "--yes", "--data-dir", self.space / "data"]))
                wait_until(lambda: "watching" in watch.text(), "the end of the first pass", log=watch.log)
            self.assertEqual(({"a", "a/b", "c"}, []), (self.folders(), list(self.root.rglob("old"))))


@needs_root
class Rights(Served):
    """The node is an ordinary user, and the server another one."""

    def start(self, **changes):
        os.chown(self.space.path, NOBODY, NOBODY)
        super().start(**changes).prefix = ORDINARY
        return self.node.start()

    def upload(self, folder, mode, count=0):
        """As a server with this `dav_access` makes a folder: at once with its owner and its rights."""
        keys = [f"{folder}/{number}" for number in range(count)]
        script = f"umask 0; mkdir -m {mode} {folder}; umask 022; for key in {' '.join(keys)}; do echo x >$key; done"
        as_server = ["setpriv", f"--reuid={SERVER}", f"--regid={SERVER}", "--clear-groups"]
        done = run(*as_server, "env", "-C", self.root, "sh", "-ec", script)
        self.assertEqual(0, done.returncode, done.stderr)
        return keys

    def open_root(self):
        self.space.path.chmod(0o755)
        os.chown(self.root, SERVER, NOBODY)
        self.root.chmod(0o775)

    def follow_remedy(self, words):
        (fault,) = self.wait(
            lambda: [one for one in self.node.faults() if words in one], lambda: f"{words} in {self.node.faults()}")
        done = run("sh", "-ec", re.search("`(sudo chgrp.*?)`", fault)[1].replace("sudo ", ""))
        self.assertEqual(0, done.returncode, done.stderr)

    def metric(self, name):
        return total(self.node.sidecar_metrics(), name)

    def wait_until_mended(self):
        self.wait(lambda: not self.node.faults(), lambda: f"the end of {self.node.faults()}")
        self.assertNotIn("bulk read", str(self.node.findings()))

    def test_a_new_folder_is_noticed_at_once_and_the_printed_commands_mend_it(self):
        self.open_root()
        self.start(ttl="7d").wait_for_janitor()
        for folder, mode, words in (("ab", 700, "cannot be read"), ("cd", 755, "cannot be deleted")):
            keys = self.upload(folder, mode, count=20)
            self.wait(lambda: self.metric("leasehold_janitor_undeletable") > 0, "the metric of the alert")
            self.follow_remedy(words)
            self.wait_until_mended()
            self.wait(lambda: set(keys) <= set(self.node.entries("ccache")), "the entries")
            self.wait(lambda: self.metric("leasehold_janitor_undeletable") == 0, "the end of the alert")
        self.upload("ef", 775, count=1)
        self.wait(lambda: self.node.entry("ccache", "ef/0"), "the entry in a folder with the group's rights")
        self.assertEqual([], self.node.faults())
        self.assertEqual(0, self.node.command("evict", "*").returncode)
        self.wait(lambda: not list(self.root.glob("??/*")), "the deletions")

    def test_a_failing_deletion_is_logged_once_and_counted_once(self):
        self.open_root()
        self.start(ttl="3s").wait_for_janitor()
        keys = self.upload("ab", 755, count=8)
        self.wait(lambda: self.metric("leasehold_janitor_found_total") == len(keys), "the failures")
        end = time.monotonic() + 7
        self.wait(lambda: time.monotonic() > end, "two more TTLs")
        self.assertEqual(len(keys), self.metric("leasehold_janitor_found_total"))
        self.assertEqual(len(keys), self.metric("leasehold_janitor_undeletable"))
        self.assertLess(self.metric("leasehold_evictions_total"), 3 * len(keys), "only a stall may add a round")
        self.assertEqual(1, self.node.process.text().count("Permission denied"), self.node.process.text())
        self.follow_remedy("cannot be deleted")
        self.wait(lambda: not list(self.root.glob("ab/*")), "the deletions")

    def test_a_closed_root_is_a_fault_in_a_dry_run_too_and_is_logged_once(self):
        self.open_root()
        self.upload("ab", 755, count=20)
        self.root.chmod(0o755)
        self.start(ttl="7d", **{"dry-run": True})
        self.wait(lambda: "nothing in it can be deleted" in str(self.node.faults()), "the fault of the dry run")
        self.node.process.stop()
        self.node.log.unlink()
        self.start(ttl="7d")
        end = time.monotonic() + 5
        self.wait(lambda: time.monotonic() > end, "two more attempts")
        self.assertEqual(1, self.node.process.text().count("Permission denied"), self.node.process.text())
        self.follow_remedy("nothing in it can be deleted")
        self.node.wait_for_janitor()
        self.wait_until_mended()


if __name__ == "__main__":
    unittest.main()
