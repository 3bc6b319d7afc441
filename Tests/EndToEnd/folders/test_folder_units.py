"""Directories as entries: they go whole, and never while a process works in them."""

import os
import sys
import unittest

from folder_site import ORDINARY, TRASH, Folder, names, needs_root
from harness import Background, leasehold, run, wait_until
from privileges import require_namespaces

# Each of them holds the file or the folder that it is given, and then says so.
HOLDERS = {
    "open": "file = open(path)",
    "locked": "file = open(path); fcntl.flock(file, fcntl.LOCK_EX)",
    "range": "file = open(path, 'r+'); fcntl.lockf(file, fcntl.LOCK_EX)",
    "mapped": "file = open(path); ctypes.CDLL(None).mmap(None, 5, 1, 1, file.fileno(), 0); file.close()",
    "cwd": "os.chdir(os.path.dirname(path))"}


class Units(Folder):
    def test_a_use_of_any_file_keeps_its_directory_and_others_go_whole(self):
        loose = self.write(["loose"])
        self.write(["early/a", "early/deep/b"])
        self.watch("--unit", "depth=1", delete_checkouts="true")
        self.write(["late/a", "late/.git/HEAD", "late/deep/b"])
        idle = self.write(["used/idle", "used/other/idle"])
        self.outlive(self.write(["used/deep/er/file"]), ["early", "late"])
        self.assertEqual(loose, self.present(loose))
        self.assert_kept(idle)
        self.wait(lambda: not self.trash(), "an empty trash")

    def test_a_directory_goes_by_one_rename_and_comes_back_whole(self):
        files = self.write(["team/job/a", "team/job/deep/b"], size=10_000)
        self.write(["team/other/a", "team/loose"])
        self.watch("--unit", "depth=2", ttl="1h", grace="1h")
        self.wait_known(["team/job", "team/other"])
        self.assertGreaterEqual(self.entry("team/job")["size"], 20_000)
        inner = os.stat(self.root / "team/job/deep")
        self.assertEqual(201, self.server.call("PUT", "/v1/caches/c/pins/team/other")[0])
        self.command("set", "--cache", "c", "ttl=1s", "--yes")
        self.wait_known(["team/other"])
        self.assertEqual([], self.present(["team/job"]))
        (moved,) = (self.root / TRASH).rglob("deep")
        self.assertEqual((inner.st_ino, inner.st_ctime_ns), (moved.stat().st_ino, moved.stat().st_ctime_ns))
        self.command("set", "--cache", "c", "ttl=1h")
        self.hit("team/job")
        self.wait(lambda: self.present(files) == files, "the directory's return")

    def test_only_directories_with_the_marker_go_also_inside_of_checkouts(self):
        sources = self.write(["one/.git/HEAD", "one/src/main.rs", "group/two/Cargo.toml", "plain/target/file"])
        self.write(["one/target/debug/app"])
        self.tag("one/target")
        self.watch("--unit", "marker=CACHEDIR.TAG")
        # The marker is not the first file.
        self.write(["group/two/target/debug/app"])
        self.tag("group/two/target", "used/target")
        self.assertIn(".venv", self.server.text())

        def use(key):
            self.read(sources[1])
            self.read(key)

        self.outlive(self.write(["used/target/debug/app"]), ["one/target", "group/two/target"], use)
        self.assertEqual(sources, self.present(sources))

    def test_a_directory_that_grows_makes_an_older_one_go(self):
        self.write(["old/file"], size=600_000)
        self.watch("--unit", "depth=1", "--max-size", "1MB", ttl="1h", adopt_every="1s")
        self.wait(lambda: self.entry("old").get("idle", 0) >= 2, "two seconds without a use")
        new = self.write(names("new/deep/", 6), size=100_000)
        self.wait_gone(["old"])
        self.assertEqual(new, self.present(new))

    def test_links_and_read_only_folders_in_a_directory_go_with_it_and_lead_nowhere(self):
        outside = self.space / "outside"
        self.write(["file"], root=outside)
        self.write(["job/modules/file"])
        (self.root / "job/link").symlink_to(outside)
        (self.root / "link").symlink_to(outside)
        # As in Go's module cache and in Bazel's output.
        (self.root / "job/modules").chmod(0o555)
        self.watch("--unit", "depth=1", ttl="1s")
        self.wait_gone(["job"])
        self.wait(lambda: not self.trash(), "an empty trash")
        self.assertEqual(["file"], os.listdir(outside))

    @needs_root
    def test_a_directory_that_contains_a_mount_or_an_excluded_name_stays(self):
        self.mount(at=self.root / "job/deep/volume")
        self.mount("bind", at=self.root / "bound/volume", source=[self.folder(self.space / "elsewhere")])
        kept = self.write(["job/file", "job/deep/volume/file", "bound/volume/file", "release/deep/a.keep"])
        self.watch("--unit", "depth=1", "--exclude", "*.keep", ttl="1s")
        self.wait_gone(self.write(["other/file"]))
        self.stay(kept, ttls=1)


class Held(Folder):
    def hold(self, way, prefix=ORDINARY):
        (key,) = self.write([f"{way}/deep/file"])
        script = f"import ctypes, fcntl, os, signal, sys; path = sys.argv[1]; {HOLDERS[way]}; print('ready'); signal.pause()"
        holder = self.space.own(Background(self.space, way, [*prefix, sys.executable, "-Suc", script, self.root / key]))
        wait_until(lambda: "ready" in holder.text(), f"a process that holds {key}", log=holder.log)
        return holder

    def assert_held(self, holders):
        self.wait_gone(self.write(["idle/file"]))
        self.stay([f"{way}/deep/file" for way in holders], ttls=1)
        for holder in holders.values():
            holder.stop()
        self.wait_gone(list(holders))


class Busy(Held):
    def test_a_directory_stays_while_a_process_holds_it(self):
        holders = {way: self.hold(way) for way in HOLDERS}
        self.watch("--unit", "depth=1", ttl="1s")
        self.assert_held(holders)

    def test_a_separate_janitor_leaves_it_too(self):
        holders = {way: self.hold(way) for way in HOLDERS}
        self.node(ttl="1s")
        self.janitor("--unit", "depth=1", "--adopt-every", "1s")
        self.assert_held(holders)

    @needs_root
    def test_the_locks_of_another_user_are_seen(self):
        holders = {way: self.hold(way, prefix=()) for way in ("locked", "range")}
        self.watch("--unit", "depth=1", ttl="1s")
        self.assert_held(holders)

    @needs_root
    def test_root_sees_the_processes_of_all_users(self):
        self.space.path.chmod(0o755)
        colleague = ["setpriv", "--reuid=1", "--regid=1", "--clear-groups", "--pdeathsig", "KILL"]
        holders = {way: self.hold(way, prefix=colleague) for way in ("open", "cwd")}
        self.watch("--unit", "depth=1", ttl="1s", prefix=())
        self.assert_held(holders)


@needs_root
class BusyOnOtherDisks(Held):
    def assert_all_held(self):
        holders = {way: self.hold(way, prefix=() if way in ("locked", "range") else ORDINARY) for way in HOLDERS}
        self.watch("--unit", "depth=1", ttl="1s")
        self.assert_held(holders)

    def test_on_btrfs(self):
        self.disk("btrfs")
        self.assert_all_held()

    def test_on_an_overlay_over_two_file_systems_whose_lower_directories_go_too(self):
        self.write(["lower/deep/file"], root=self.space / "layer")
        self.overlay(self.space / "layer")
        self.assert_all_held()
        self.wait_gone(["lower"])


@needs_root
class BusyInOtherContainers(Held):
    def assert_seen_from(self, ways, *prefix):
        require_namespaces()
        holders = {way: self.hold(way, prefix=()) for way in ways}
        self.addCleanup(self.watch("--unit", "depth=1", ttl="1s", prefix=prefix).kill)
        self.assertIn("--pid=host", run(leasehold(), "doctor", "--api", f"unix:{self.server.api_path}").stdout)
        self.assert_held(holders)

    def test_locked_open_and_mapped_files_are_seen_from_another_pid_namespace(self):
        # On an overlay, the kernel tells of a mapping only in /proc. `doctor` says so.
        is_overlay = run("findmnt", "-no", "FSTYPE", "--target", self.root).stdout.strip() == "overlay"
        ways = ["locked", "range", "open"] + ([] if is_overlay else ["mapped"])
        self.assert_seen_from(ways, "unshare", "--pid", "--kill-child", "--mount-proc")

    def test_locks_on_files_of_others_are_seen_without_the_table_of_locks(self):
        for way in ("locked", "range"):
            self.folder(self.root / way / "deep")
            (self.root / way / "deep/file").touch()
            (self.root / way / "deep/file").chmod(0o666)
        script = 'mount -t proc -o subset=pid proc /proc; exec "$@"'
        self.assert_seen_from(["locked", "range"], "unshare", "--mount", "sh", "-ec", script, "sh", *ORDINARY)


if __name__ == "__main__":
    unittest.main()
