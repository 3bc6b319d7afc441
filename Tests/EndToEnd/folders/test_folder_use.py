"""The kernel reports the use of a watched folder, and nothing in use is lost when it cannot."""

import os
import shutil
import signal
import time
import unittest
from pathlib import Path

from folder_site import ORDINARY, Folder, names, needs_root
from harness import Background, leasehold, run, wait_until
from preloads import compiled


class Uses(Folder):
    @needs_root
    def test_every_kind_of_use_keeps_a_file_under_noatime(self):
        self.mount("noatime")
        self.mount("bind", at=self.space / "container", source=[self.root])
        self.watch()
        ways = {
            "read": Path.read_bytes,
            "opened": lambda path: path.open().close(),
            "written": lambda path: os.truncate(path, 5),
            "touched": os.utime,
            "atime": lambda path: run("touch", "-a", "-c", "-h", path),
            "mtime": lambda path: run("touch", "-m", "-c", "-h", path),
            "bound": lambda path: (self.space / "container" / "a" / "bound").read_bytes()}
        used = self.write([f"a/{way}" for way in ways])
        self.outlive(used, self.write(["a/unused"]), use=lambda key: ways[key[2:]](self.root / key), ttls=2.5)

    @needs_root
    def test_what_is_read_stays_and_neither_du_nor_its_own_looks_keep_the_rest(self):
        self.mount("noatime")
        keys = self.write(names("a/f", 10))
        self.watch(adopt_every="1s")

        def use(key):
            self.read(key)
            if key == keys[0]:
                self.run_as_user("sh", "-c", 'du -a "$0"; find "$0" -ls', self.root, check=False)

        self.outlive(keys[:5], keys[5:], use)
        self.wait_gone(keys)
        self.wait(lambda: not (self.root / "a").exists(), "the removal of the empty folder")

    def test_its_own_steps_are_not_listings_on_a_kernel_that_reports_them(self):
        self.environment["LD_PRELOAD"] = str(compiled(self.space, "reported_passing"))
        keys = self.write(["a/first", "a/second"])
        self.watch(ttl="1h", window="0s")
        self.wait(lambda: self.entry(keys[1]).get("idle", 0) >= 2, "two seconds without a use")
        # After this listing, reads in listed folders are held back. Only the watch itself goes through `a`.
        os.listdir(self.root)
        self.assertEqual(200, self.server.call("GET", f"/v1/caches/c/why/{keys[0]}")[0])
        self.read(keys[1])
        self.assertNotIn("a backup is reading", self.server.call("GET", f"/v1/caches/c/why/{keys[1]}")[1]["text"][-1])

    def test_a_file_stays_while_it_is_open(self):
        self.watch(ttl="1h")
        held = self.write(["open"])
        holder = self.background("sh", "-c", 'exec 3<"$0"; echo ready; exec sleep infinity', self.root / "open")
        wait_until(lambda: "ready" in holder.text(), "the opening", log=holder.log)
        self.command("set", "--cache", "c", "ttl=1s", "--yes")
        self.wait_gone(self.write(["unused"]))
        self.stay(held, ttls=1)
        holder.stop()
        self.wait_gone(held)

    def test_new_folders_moves_and_deletions_are_heard(self):
        # The next comparison is half an hour away.
        self.watch(ttl="1h")
        self.wait_known(self.write(["a/b/c/d/1", "a/b/2", "3"]))
        (self.root / "3").rename(self.root / "a/4")
        self.wait_known(["a/b/c/d/1", "a/b/2", "a/4"])
        (self.root / "a/b").rename(self.root / "moved")
        self.wait_known(["moved/c/d/1", "moved/2", "a/4"])
        self.wait_known(["moved/c/d/1", "moved/2", "a/4", *self.write(["moved/c/5"])])
        self.write(["deep/6"], root=self.space / "arrival")
        (self.space / "arrival").rename(self.root / "arrived")
        (self.root / "moved").rename(self.space / "left")
        self.write(["c/7"], root=self.space / "left")
        self.wait_known(["arrived/deep/6", "a/4"])
        self.write(["arrived/deep/6"], size=1234)
        self.wait(lambda: self.entry("arrived/deep/6")["size"] == 1234, "the new size")
        (self.root / "a/4").unlink()
        shutil.rmtree(self.root / "arrived")
        self.wait_known([])

    def test_a_folder_that_is_replaced_is_followed(self):
        self.watch(ttl="1h")
        self.wait_known(self.write(["before"]))
        self.root.rename(self.space / "former")
        self.wait_known(self.write(["after"]))
        self.wait_known(["after", *self.write(["later"])])
        self.assertTrue((self.space / "former/before").exists())

    def test_a_layout_turns_paths_into_keys_and_its_folders_may_stay(self):
        digest = "ab" * 32
        self.write([f"cas/ab/{digest}", "notes"])
        self.watch(ttl="1h", layout="bazel-disk", keep_folders="true")
        self.write([f"ac/ab/{digest}"])
        self.wait_known([f"cas/{digest}", f"ac/{digest}"])
        self.command("set", "--cache", "c", "ttl=1s", "--yes")
        self.wait_gone([f"cas/ab/{digest}", f"ac/ab/{digest}"])
        self.stay(["notes", "cas/ab"], ttls=0.5)

    def test_with_silence_a_folder_that_nobody_uses_does_not_age(self):
        self.watch(ttl="1h", silence="1s")
        unused = self.write(["unused"])
        self.wait_known(unused)
        self.wait(lambda: self.server.call("GET", "/v1/caches/c")[1]["hearing"]["state"] == "silent", "the silence")
        self.command("set", "--cache", "c", "ttl=3s", "--yes")
        self.stay(unused)
        self.outlive(self.write(["used"]), unused, ttls=0)

    def test_the_pause_has_an_end_so_that_an_abandoned_folder_empties(self):
        self.assertIn("age by at most 1d, unless that lasts for more than 30d", self.watch(ttl="7d").text())
        self.server.stop()
        self.watch(silence="1s", max_silence="3s")
        begun = time.monotonic()
        self.wait_gone(self.write(["unused"]))
        self.assertGreater(time.monotonic() - begun, self.ttl + 3)


class Limits(Folder):
    def test_above_the_size_the_least_recently_used_files_go(self):
        self.watch("--max-size", "1MB", ttl="1h", window="0s")
        first = self.write(names("first/", 8), size=100_000)
        self.wait_known(first)
        self.wait(lambda: all(self.entry(key)["idle"] >= 2 for key in first), "two seconds without a use")
        for key in first[:4]:
            self.read(key)
        second = self.write(names("second/", 3), size=100_000)
        self.wait(lambda: len(self.present(first)) <= 6, "the size limit's work")
        self.assertEqual(first[:4] + second, self.present(first[:4] + second))

    def assert_floor(self, flag, size, free_share):
        """The files are fresh, so they go only for the hard mark."""
        self.watch(flag, "80%", ttl="1h", grace="1h")
        keys = self.write(names("", 80), size=size)
        self.wait(lambda: free_share(os.statvfs(self.root)) >= 0.4, "free room, in spite of the grace", 60)
        self.assertGreater(len(self.present(keys)), 20, "not much more goes than needed")

    @needs_root
    def test_a_floor_of_bytes_is_kept(self):
        self.mount("noatime,size=4000k")
        self.assert_floor("--min-free", 40 << 10, lambda disk: disk.f_bavail / disk.f_blocks)

    @needs_root
    def test_a_floor_of_inodes_is_kept(self):
        self.mount("noatime,nr_inodes=100")
        self.assert_floor("--min-free-inodes", 0, lambda disk: disk.f_favail / disk.f_files)


@needs_root
class Deafness(Folder):
    def freeze(self):
        self.server.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.server.process.send_signal, signal.SIGCONT)
        stat = Path(f"/proc/{self.server.process.pid}/stat")
        self.wait(lambda: stat.read_text().rpartition(")")[2].split()[0] == "T", "the stop")

    def overflow(self):
        """The kernel merges equal events that follow each other, so two files take turns."""
        pair = [self.root / key for key in self.write(["noise/1", "noise/2"])]
        for number in range(int(Path("/proc/sys/fs/inotify/max_queued_events").read_text()) + 100):
            os.close(os.open(pair[number % 2], os.O_RDONLY))

    def use_while_frozen(self, overflows):
        self.mount("noatime")
        self.watch()
        used, unused = self.write(["a/used"]), self.write(["a/unused"])
        self.live(used, lambda: self.entry(used[0]), "the registration")
        self.freeze()
        if overflows:
            self.overflow()
        self.outlive(used, [])
        self.server.process.send_signal(signal.SIGCONT)
        self.rest(used, ttls=0.5)
        return used, unused

    def test_uses_count_that_wait_in_the_kernels_queue(self):
        self.outlive(*self.use_while_frozen(overflows=False), ttls=0)

    def test_a_file_whose_uses_were_lost_in_an_overflow_stays(self):
        self.outlive(*self.use_while_frozen(overflows=True), ttls=0)

    def test_an_overflow_is_made_good_by_a_comparison(self):
        self.watch(ttl="1h")
        self.wait_known(self.write(["deleted", "grown"]))
        self.freeze()
        self.overflow()
        (self.root / "deleted").unlink()
        keys = self.write(["grown", "new/folder/file"], size=99)
        self.server.process.send_signal(signal.SIGCONT)
        self.wait_known([*keys, "noise/1", "noise/2"])
        self.wait(lambda: self.entry("grown")["size"] == 99, "the new size")
        self.wait_known([*keys, "noise/1", "noise/2", *self.write(["new/folder/later"])])
        self.wait_for_finding("hearing", "well")

    def test_with_too_few_watches_nothing_expires_until_there_are_enough(self):
        self.mount("noatime")
        # This limit belongs to the namespace. The ordinary user may not be able to reach the program by its path.
        limit = "echo {} >/proc/sys/user/max_inotify_watches"
        namespace = [*ORDINARY, "unshare", "--map-root-user", "sh", "-ec", f'{limit.format(5)}; exec "$@"', "sh"]
        if run(*namespace, "true").returncode != 0:
            self.skipTest("no permission to make a user namespace")
        program = self.space / self.write(["leasehold"], root=self.space.path)[0]
        self.assertEqual(0, run("mount", "--bind", leasehold(), program).returncode)
        self.addCleanup(run, "umount", "--lazy", program)
        keys = self.write([f"{number}/file" for number in range(12)])
        self.server = self.watcher("--yes", prefix=namespace)
        self.server.program = program
        self.server.start()
        self.wait_for_finding("hearing", "fault", "max_user_watches")
        self.wait(lambda: "max_user_watches" in self.server.text(), "the remedy in the log")
        self.stay(keys, ttls=2)
        self.run_as_user("nsenter", f"--user=/proc/{self.server.process.pid}/ns/user", "--preserve-credentials",
                         "sh", "-c", limit.format(1000))
        self.wait_gone(keys, 60)
        self.assertNotIn("fault", self.findings("hearing"))

    def test_on_fuse_nothing_expires_until_the_kernel_is_trusted(self):
        if not shutil.which("bindfs") or not os.access("/dev/fuse", os.W_OK):
            self.skipTest("there is no bindfs, or no /dev/fuse")
        server = self.space.own(Background(self.space, "bindfs", ["bindfs", "-f", self.folder(self.space / "real"), self.root]))
        self.addCleanup(run, "umount", "--lazy", self.root)
        wait_until(lambda: os.path.ismount(self.root), "the mount", log=server.log)
        unused = self.write(["unused"])
        self.watch()
        self.wait_for_finding("hearing", "fault", "FUSE", "kernel=", "report uses")
        self.stay(unused, ttls=2)
        self.server.stop()
        self.watch(kernel="on")
        self.outlive(self.write(["used"]), unused)
        self.assertNotIn("fault", self.findings("hearing"))

    def test_without_the_kernel_only_reports_and_times_count(self):
        self.mount("noatime")
        self.rely_on_times()
        self.watch(kernel="off")
        unheard = self.write(["read"])

        def use(key):
            self.hit(key) if key == "reported" else os.utime(self.root / key)
            self.run_as_user("cat", self.root / "read", check=False)

        self.outlive(self.write(["reported", "touched"]), unheard, use, ttls=1.3)


if __name__ == "__main__":
    unittest.main()
