"""Set-ups in which a limit needs more than a plan: programs in the root, several processes on one disk, and a slow link."""

import os
import time
import unittest

from fleet import MEMBERS, Fleet, Namespaces
from folder_site import DAY, ORDINARY, names, needs_root
from harness import Node, leasehold, wait_until
from space_site import MIB, Site


class RootOfPrograms(Site):
    def setUp(self):
        super().setUp()
        self.programs = self.install("node-v20")
        self.first = self.write(["node-v20.tar.gz"], 100 << 10, age=DAY)

    def install(self, name):
        files = self.write([f"{name}/bin/node"], 5 * MIB, age=DAY) + self.write(
            [f"{name}/lib/node_modules/npm/{file}" for file in ("package.json", "index.js", "lib/cli.js")], age=DAY)
        (self.root / files[0]).chmod(0o755)
        return files

    def check_limit(self, archives):
        self.wait(lambda: len(self.present(archives)) <= 16, lambda: f"the limit: {self.findings('folder')}")
        self.assertEqual(self.programs + self.first, self.present(self.programs + self.first))
        self.wait_for_health()

    def test_with_a_limit_later_files_go_and_the_programs_stay(self):
        self.watch("--max-size=16MiB", ttl="7d")
        self.programs += self.install("node-v22")
        self.check_limit(self.write([f"build-{number}.tar.gz" for number in range(30)], MIB))

    def test_a_loose_program_that_arrives_later_stays_too(self):
        self.watch("--max-size=16MiB", ttl="7d")
        loose = self.write(["kubectl", "nvim.AppImage", "libz.so.1"], MIB)
        archive = self.write(["from-a-share.tar.gz"], MIB)
        for name in ("kubectl", "nvim.AppImage", *archive):
            (self.root / name).chmod(0o755)
        self.programs += loose
        self.wait_for_finding("folder", "note: ", "it is a program or a shared library")
        self.check_limit(self.write([f"build-{number}.tar.gz" for number in range(30)], MIB))
        self.assertEqual([], self.present(archive))

    def test_doctor_names_later_libraries_that_fill_the_limit(self):
        self.watch("--max-size=16MiB", ttl="7d")
        libraries = self.write([f"lib{number}.so" for number in range(30)], MIB)
        self.wait_for_finding("folder", "fault: ", "size limit of 16MiB", "lib0.so", "it is a program or a shared library")
        self.assertNotIn("nothing is cleaned", self.findings("folder"))
        self.assertEqual({}, self.server.entries("c"))
        self.assertEqual(libraries, self.present(libraries))

    def test_an_existing_watch_needs_one_agreement(self):
        self.watch(ttl="7d").stop()
        archives = self.write([f"build-{number}.tar.gz" for number in range(30)], MIB)
        self.watch("--max-size=16MiB", ttl="7d")
        self.wait_for_finding("folder", "fault: ", f"`leasehold watch {self.root} --agree`")
        self.assertEqual(archives, self.present(archives))
        self.run_as_user(leasehold(), "watch", self.root, "--agree", "--yes")
        self.check_limit(archives)

    def test_beside_sources_nothing_goes_and_the_start_says_so(self):
        for project in names("project", 3):
            self.write([f"{project}/{file}" for file in ("Makefile", "main.c", "util.c", "README.md")], 2 * MIB)
        self.watch("--max-size=1MiB", ttl="7d")
        self.assertIn("Warning: no limit on space can be kept here", self.server.text())
        self.stay(self.first + self.write(["notes.tar.gz"], 2 * MIB), ttls=0.5)


class SeveralProcesses(Site):
    def test_doctor_suggests_one_watch_for_two_on_one_disk(self):
        other = self.folder(self.space / "d")
        watches = [self.watch("--min-free=1%", root=root, ttl="7d") for root in (self.root, other)]

        def doctor():
            return self.run_as_user(leasehold(), "doctor").stdout

        self.wait(lambda: f"`leasehold watch {self.root} {other} --min-free 1%`" in doctor(), doctor)
        for watch in watches:
            watch.stop()
        self.watch(other, "--min-free=1%", ttl="7d")
        self.wait(lambda: doctor().count("is watched") == 2 and "free (" in doctor(), doctor)
        self.assertNotIn("separate processes", doctor())

    def test_doctor_suggests_roots_for_two_janitors_on_one_disk(self):
        other = self.folder(self.space / "d")
        self.server = Node(self.space, None, tls=False, caches=[f"{name}:ttl=7d,size=free=1MiB" for name in "cd"])
        self.server.prefix = ORDINARY
        self.space.own(self.server).start()
        self.janitor()
        self.background(leasehold(), "janitor", "--cache", "d", "--events", self.server.events_path, "--root", other)
        self.wait_for_finding("folder", "note: ", "separate processes", f"root={self.root} for c and root={other} for d")

    def test_a_separate_janitor_keeps_files_that_were_read_without_a_report(self):
        self.node("7d", size="high=3MiB")
        keys = [self.register(self.write([key], 100 << 10), size=100 << 10)[0] for key in names("", 25)]
        self.janitor()
        written = time.monotonic()
        self.wait(lambda: time.monotonic() > written + 4, "a time that the janitor can tell from the upload")
        for key in keys[:3]:
            self.read(key)
        new = self.register(self.write(names("new", 12), 100 << 10), size=100 << 10)
        self.wait(lambda: len(self.present(keys + new)) <= 30, "the limit")
        self.assertEqual(keys[:3] + new, self.present(keys[:3] + new))
        self.wait_for_health()


@needs_root
@unittest.skipUnless(Namespaces.is_possible(), "only root can make network namespaces")
class SlowLink(Site):
    def restart(self, size, settings):
        """Returns the log of the attached sidecar."""
        self.mount("relatime,size=100M")
        network = Namespaces(self.space)
        fleet = Fleet(self.space, [f"c:ttl=7d,size={size}"], network)
        fleet.start(*MEMBERS)
        fleet.attach("far", f"--cache=c:root={self.root}{settings}")
        wait_until(lambda: "as janitor-c@" in fleet.processes["far"].text(), "the janitor")
        fleet.processes["far"].stop()
        self.write([f"{number % 16:02x}/{os.urandom(31).hex()}" for number in range(12_000)], 1, age=DAY)
        if not network.slow_down("far", 80):
            self.skipTest("this kernel cannot limit the rate of a link")
        fleet.start("far")
        return fleet.processes["far"].log

    def check_restart(self, settings):
        log = self.restart("free=40MiB", settings)
        for key in names("new", 10):
            self.write([key], 4 * MIB)
            wait_until(lambda: self.free() >= 40 * MIB, "the minimum", 10, log=log)
            time.sleep(0.5)  # the pace of the writer

    def test_the_minimum_holds_after_a_restart(self):
        self.check_restart("")

    def test_the_same_without_the_kernel(self):
        self.check_restart(",kernel=off")

    def test_the_hard_mark_of_a_size_limit_holds_before_the_first_scan_has_ended(self):
        log = self.restart("hard=50MiB", "")
        new = self.write(names("new", 3), 4 * MIB)
        wait_until(lambda: self.free() >= 49 * MIB, "the hard mark", 15, log=log)
        self.assertEqual(new, self.present(new))


if __name__ == "__main__":
    unittest.main()
