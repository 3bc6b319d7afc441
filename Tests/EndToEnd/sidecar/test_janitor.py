"""The janitor and the importer in folders of real programs: wrong flags, ccache's settings, a disk that fills up."""

import json
import os
import time
import unittest

from harness import PKI, Background, Node, Workspace, leasehold, run, tail, total, wait_until
from privileges import require_namespaces


class Janitors(unittest.TestCase):
    caches = [
        "wrong:ttl=2s,window=500ms,jitter=0", "late:ttl=2s,window=500ms,jitter=0,register=explicit",
        "ccache:ttl=4s,window=1s,jitter=0,register=explicit", "deleted:ttl=1h,jitter=0",
        "sizes:ttl=1h,jitter=0,size=high=20KiB", "disk:ttl=1h,jitter=0,size=free=60%",
        "unsized:ttl=1h,jitter=0,size=free=60%"]

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.log = cls.space / "access.log"
        cls.log.touch()
        hook = ["--sidecar-tail", f"deleted={cls.log}"]
        cls.node = cls.space.own(Node(cls.space, PKI(cls.space / "pki"), caches=cls.caches, extra=hook).start(120))

    def folder(self, name, files, size=5):
        root = self.space / name
        root.mkdir()
        for path in files:
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_bytes(b"x" * size)
        return root

    def janitor(self, cache, root, *flags, prefix=()):
        janitor = Background(self.space, f"janitor-{time.monotonic_ns()}", [
            *prefix, leasehold(), "janitor", "--cache", cache, "--root", root, "--events", self.node.events_path,
            "--grace", "0s", *flags])
        self.addCleanup(janitor.stop)
        return janitor

    def adopt(self, cache, root, *flags):
        result = run(
            leasehold(), "import", "--api", f"unix:{self.node.api_path}", "--cache", cache, "--root", root, *flags)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def status(self, cache):
        return self.node.call("GET", f"/v1/caches/{cache}")[1]

    def standing(self, cache):
        """The janitor's report on its folder; empty when there is none, for example while it connects again."""
        return next(iter(self.status(cache)["janitors"]), {})

    def doctor(self, cache, topic):
        """The findings of `leasehold doctor` on this topic: marks and texts."""
        done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}", "--cache", cache)
        findings = json.loads(done.stdout)["findings"]
        return [(finding["mark"], finding["text"]) for finding in findings if finding["topic"] == topic]

    def test_a_wrong_root_costs_no_eviction(self):
        keys = [f"{number:02}/blob" for number in range(20)]
        root = self.folder("wrong", [f"cache/{key}" for key in keys])
        self.node.call("POST", "/v1/caches/wrong/hits", "".join(f"{key}\n" for key in keys))
        janitor = self.janitor("wrong", root)
        wait_until(lambda: "--emptied" in janitor.text(), "the explanation", log=janitor.log)
        said = next(line for line in janitor.text().splitlines() if "--emptied" in line)
        for part in (f"--root '{root}'", "--layout '{key}'", f"should be {root}/", f"there: {root}/cache/00/blob"):
            self.assertIn(part, said)
        wait_until(lambda: self.node.totals("wrong")["evicting"] == len(keys), "the end of all entries")
        wait_until(lambda: self.standing("wrong").get("waiting") == len(keys), "all evictions at the janitor")
        wait_until(lambda: self.standing("wrong").get("fits") is False, "the janitor's verdict")
        self.assertEqual(total(self.node.sidecar_metrics(), "leasehold_janitor_waiting", cache="wrong"), len(keys))
        (mark, text), = self.doctor("wrong", "janitor")
        self.assertEqual("fault", mark)
        self.assertIn(f"janitor-wrong finds no file of the cache in {root} (layout {{key}}); 20 evictions wait", text)
        # One more, from a manual deletion.
        self.node.call("PUT", "/v1/caches/wrong/entries/by-hand", {"ttl": "1h"})
        self.node.call("DELETE", "/v1/caches/wrong/entries/by-hand")
        wait_until(lambda: self.standing("wrong").get("waiting") == len(keys) + 1, "the deletion at the janitor")
        self.assertEqual(self.node.totals("wrong")["evicting"], len(keys) + 1, "nothing is acknowledged")
        janitor.process.terminate()
        janitor.process.wait(60)
        self.assertIn("21 not acknowledged", janitor.text())

        # With the correct folder everything continues: files, folders and entries.
        second = self.janitor("wrong", root / "cache")
        wait_until(lambda: self.node.totals("wrong")["evicting"] == 0, "the acknowledgement of all", log=second.log)
        wait_until(lambda: not [path for path in (root / "cache").iterdir() if path.name != ".leasehold-trash"],
                   "the end of files and folders")
        figures = {"found": 20, "absent": 1, "waiting": 0, "fits": True}
        wait_until(lambda: figures.items() <= self.standing("wrong").items(), "the janitor's last report")
        self.assertEqual(
            self.doctor("wrong", "janitor"),
            [("well", "janitor-wrong is connected; no event waits; 20 files found, 1 absent")])

    def test_a_disk_that_is_mounted_later(self):
        root = self.folder("late", [])
        janitor = self.janitor("late", root)
        self.folder("late-disk", ["a/1", "b/2"])
        self.adopt("late", self.space / "late-disk")
        wait_until(lambda: "the folder is empty" in janitor.text(), "the explanation", log=janitor.log)
        root.rename(self.space / "late-before")
        (self.space / "late-disk").rename(root)
        wait_until(lambda: self.node.totals("late")["evicting"] == 0, "the acknowledgements", log=janitor.log)
        wait_until(lambda: not (root / "a").exists() and not (root / "b").exists(), "the end of the folders")
        self.assertIn("found again", janitor.text())

    def test_what_the_log_has_reported_deleted_is_done(self):
        janitor = self.janitor("deleted", self.folder("deleted", []))
        with open(self.log, "a") as log:
            log.write("PUT 201 5 /gone\n")
        wait_until(lambda: self.node.entry("deleted", "gone"), "the registration")
        with open(self.log, "a") as log:
            log.write("DELETE 204 - /gone\n")
        wait_until(lambda: self.node.entry("deleted", "gone") is None, "the acknowledgement", log=janitor.log)
        self.assertNotIn("--emptied", janitor.text())

    def test_a_wrong_report_of_a_deletion_costs_no_file_even_over_a_restart(self):
        root, log = self.folder("mistaken", ["reported", "requested"]), self.space / "mistaken.log"
        log.write_text("")
        node = Node(self.space, None, "n1", tls=False, caches=["c:ttl=1h"], extra=["--sidecar-tail", f"c={log}"]).start()
        self.addCleanup(node.stop)
        log.write_text("PUT 201 5 /requested\nPUT 201 5 /reported\nDELETE 204 - /reported\n")
        wait_until(lambda: node.totals("c") == {"live": 1, "evicting": 1}, "the report")
        node.call("DELETE", "/v1/caches/c/entries/requested")
        node.stop()
        janitor = Background(self.space, "janitor-mistaken", [
            leasehold(), "janitor", "--cache", "c", "--root", root, "--events", node.start().events_path])
        self.addCleanup(janitor.stop)
        wait_until(lambda: node.totals("c") == {"live": 1, "evicting": 0}, "both answers", log=janitor.log)
        self.assertEqual([path.name for path in root.glob("re*")], ["reported"])

    def test_ccaches_settings_outlive_its_files(self):
        """In ccache's own folder, with files of the real program."""
        root = self.space / "ccache"
        environment = {"CCACHE_DIR": str(root), "CCACHE_NODISABLE": "1"}

        def ccache(*arguments):
            result = run("ccache", *arguments, environment=environment)
            self.assertEqual(result.returncode, 0, result.stderr)
            return result.stdout

        ccache("-M", "20G")
        source = self.space / "one.c"
        source.write_text("int one(void) { return 1; }\n")
        ccache("gcc", "-c", source, "-o", self.space / "one.o")
        files = {path for path in root.rglob("*") if path.is_file()}
        names = ("ccache.conf", "CACHEDIR.TAG", "stats")
        own = {path for path in files if path.name in names or path.parent == root / "tmp"}
        blobs = files - own
        self.assertTrue(own and blobs)
        self.assertRegex(self.adopt("ccache", root), rf"{len(blobs)} files registered.* {len(own)} left out, not blobs")
        self.assertEqual(set(self.node.entries("ccache")), {str(path.relative_to(root)) for path in blobs})
        janitor = self.janitor("ccache", root)
        wait_until(lambda: not any(path.exists() for path in blobs), "the deletion of the blobs", log=janitor.log)
        self.assertIn("20.0", next(line for line in ccache("-p").splitlines() if "max_size" in line))
        self.assertTrue(all(path.exists() for path in own))
        # An earlier import has registered the settings as a blob.
        self.node.call("PUT", "/v1/caches/ccache/entries/ccache.conf", {"ttl": "1s"})
        wait_until(lambda: self.node.entry("ccache", "ccache.conf") is None, "the end of that entry", log=janitor.log)
        self.assertTrue((root / "ccache.conf").exists())
        self.assertEqual(ccache("gcc", "-c", source, "-o", self.space / "one.o"), "", "and it works")

    def test_bazel_remotes_folder_is_not_touched(self):
        root = self.folder("bazel-remote", [f"cas.v2/34/{'34' * 32}-5-987654", f"ac.v2/ab/{'ab' * 32}-12"])
        api = f"unix:{self.node.api_path}"
        for command in (["janitor", "--events", self.node.events_path], ["import", "--api", api]):
            result = run(leasehold(), *command, "--cache", "deleted", "--root", root)
            self.assertNotEqual(result.returncode, 0)
            self.assertIn("only listen to its log", result.stderr)
        self.assertEqual(sorted(path.name for path in root.iterdir()), ["ac.v2", "cas.v2"], "it starts beside no other")

    def test_a_limit_over_entries_without_sizes_says_so(self):
        root = self.folder("sizes", [f"{number}" for number in range(40)], size=1_000)
        self.node.call("POST", "/v1/caches/sizes/hits", "".join(f"{number}\n" for number in range(40)))
        wait_until(lambda: "the size limit of a cache cannot work" in tail(self.node.log, 50), "the warning", 30)
        status = self.status("sizes")
        self.assertEqual((status["bytes"]["live"], status["exact"], status["without_size"]), (0, False, 40))
        # The remedy that the message recommends.
        self.adopt("sizes", root)
        wait_until(lambda: self.node.totals("sizes")["live"] <= 20, "the evictions", 30)
        wait_until(lambda: self.status("sizes")["exact"], "a sum that is right")

    def test_a_floor_of_free_space_is_kept_and_no_more_goes(self):
        self.fill("disk", by_import=True)

    def test_a_floor_of_free_space_needs_no_sizes(self):
        self.fill("unsized", by_import=False)

    def fill(self, cache, by_import):
        """A disk of 64 MiB, visible only to the janitor, fills up with blobs of 1 MiB. The entries with the earliest deadlines
        are evicted."""
        root = self.folder(f"{cache}-root", [])
        mount = f"mount -t tmpfs -o size=64m none '{root}'"
        require_namespaces()
        janitor = self.janitor(cache, root, prefix=["unshare", "--mount", "sh", "-c", f'{mount} && exec "$@"', "sh"])
        wait_until(
            lambda: self.standing(cache).get("total") == 64 << 20, "the first measurement", log=janitor.log)
        disk = f"/proc/{janitor.process.pid}/root{root}"

        def share_free():
            space = os.statvfs(disk)
            return space.f_bavail / space.f_blocks

        for number in range(56):
            with open(f"{disk}/{number:02}", "wb") as file:
                file.write(os.urandom(1 << 20))
            fields = {"ttl": f"{number + 1}h"}
            if by_import:
                fields["size"] = 1 << 20
            self.assertEqual(self.node.call("PUT", f"/v1/caches/{cache}/entries/{number:02}", fields)[0], 201)
        wait_until(lambda: share_free() >= 0.3, lambda: f"enough free space ({share_free():.2f})", 60, log=janitor.log)
        wait_until(lambda: self.node.totals(cache)["evicting"] == 0, "the acknowledgements", log=janitor.log)
        # Evicted entries whose files still exist count, so that nothing is evicted twice.
        settled = time.monotonic()
        wait_until(lambda: time.monotonic() > settled + 5, "some more measurements")
        left = sorted(int(key) for key in self.node.entries(cache))
        self.assertEqual(left, list(range(56 - len(left), 56)), "the earliest deadlines have gone")
        # Fresh entries go for the hard mark of 30 %, plus an eighth of it; without sizes one round may evict more than necessary.
        self.assertGreaterEqual(len(left), 41 if by_import else 30)
        self.assertLess(len(left), 46)
        self.assertEqual(self.status(cache)["policy"]["size"]["free"], "60%")


if __name__ == "__main__":
    unittest.main()
