"""One minimum of free space over a real engine's images and a folder of workspaces on the same disk.

All entries are fresh, so these tests judge by the hard mark, which is half of the minimum."""

import os
import pty
import random
import re
import threading
import time

from container_engines import REGISTRY, Docker
from engine_site import MEGABYTE, EngineSite, environment
from engine_variants import ALL, with_engines
from fleet import MEMBERS, Fleet
from harness import Background, leasehold, only_in_soak, tail, wait_until
from preloads import WrongClock


@with_engines(ALL, in_ci=[Docker])
class FreeSpace(EngineSite):
    megabytes = 200

    def fill(self, free_megabytes):
        """Something else takes the disk, up to this rest."""
        with open(self.engine.outside(self.engine.disk / "other"), "ab") as file:
            file.write(bytes(self.engine.free_bytes() - free_megabytes * MEGABYTE))

    def workspace(self, name):
        folder = self.engine.outside(self.engine.disk / "builds" / name)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "output").write_bytes(bytes(10 * MEGABYTE))

    def present(self):
        folders = os.listdir(self.engine.outside(self.engine.disk / "builds"))
        return self.engine.names() | {name for name in folders if not name.startswith(".")}

    def test_the_least_recently_used_goes_first_whatever_it_is(self):
        engine = self.engine
        order = ["image-1", "work-2", "image-3", "work-4"]
        for name in order:
            engine.make(name, kilobytes=10 << 10) if "image" in name else self.workspace(name)
        self.watch(engine.disk / "builds", "--unit=depth=1", "--min-free=48MiB", "--grace=0s", ttl="1h", hold="0s")
        self.wait(lambda: "watching /" in self.server.text(), "the watch of the folder")
        for name in order:
            # The store knows the time of a use to about a second.
            begun = time.monotonic()
            self.wait(lambda: time.monotonic() > begun + 1.5, "a later time")
            engine.touch(name) if "image" in name else self.workspace(name)
        for count, name in enumerate(order[:3], 1):
            self.fill(free_megabytes=20)
            self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the hard mark")
            self.wait(lambda: name not in self.present(), f"the removal of {name}")
            self.assertEqual(set(order[count:]), self.present(), tail(self.server.log))

    def test_an_image_from_before_the_clock_was_set_back_goes_first(self):
        clock = WrongClock(self.space)
        watch = self.watcher("--yes", "--min-free=48MiB", ttl="7d", hold="0s")
        watch.prefix = [*watch.prefix, *clock.prefix]
        watch.start()
        clock.step(3 * 3_600)
        self.engine.make("wrong", kilobytes=10 << 10)
        self.wait(lambda: any("wrong" in key for key in self.keys()), "its entry")
        clock.correct()
        self.wait(lambda: all(one["idle"] >= 2 for one in watch.entries(self.cache).values()), "a later time")
        self.engine.make("new", kilobytes=10 << 10)
        self.wait(lambda: any("new" in key for key in self.keys()), "its entry")
        self.fill(free_megabytes=20)
        self.wait(lambda: len(self.engine.names()) < 2, "a removal")
        self.assertEqual({"new"}, self.engine.names(), tail(watch.log))

    def test_the_first_start_asks_once_and_takes_unused_images_before_a_newer_workspace(self):
        engine = self.engine
        for name in ("image-1", "image-2", "image-3"):
            engine.make(name, kilobytes=10 << 10)
        made = time.monotonic()
        wait_until(lambda: time.monotonic() > made + 2.5, "a later time")
        self.workspace("work")
        self.fill(free_megabytes=12)
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.watcher(engine.disk / "builds", "--unit=depth=1", "--min-free=48MiB", ttl="1h", hold="0s").spawn(stdin=terminal)
        os.close(terminal)
        self.server.wait_for(lambda: "[y/N]" in self.server.text(), "the question")
        self.assertRegex(self.server.text(), r"(?s)builds: 1 .*image-1.*\[y/N\]")
        self.assertIn("Nothing would be deleted at once.", self.server.text())
        named = set(re.search(r"removed at once, because space is short: (.*)", self.server.text())[1].split(", "))
        before = self.present()
        self.assertEqual(4, len(before))
        os.write(keyboard, b"y\n")
        self.wait(lambda: len(self.present()) <= len(before) - len(named), "the removals")
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the hard mark")
        self.assertEqual({re.search(r"image-\d", name)[0] for name in named}, before - self.present(), tail(self.server.log))
        line = f"deleted .* for space: ({'|'.join(map(re.escape, named))})"
        self.wait(lambda: re.search(line, self.server.text()), "the line in the log")
        self.assertEqual(1, self.server.text().count("[y/N]"))

    def test_the_first_start_makes_room_on_a_disk_without_a_free_byte(self):
        engine = self.engine
        for name in ("image-1", "image-2", "image-3"):
            engine.make(name, kilobytes=10 << 10)
            # The order of use knows only whole seconds.
            made = time.monotonic()
            wait_until(lambda: time.monotonic() > made + 1.2, "a later second")
        wait_until(lambda: time.monotonic() > made + 2.5, "a later time")
        self.workspace("work")
        self.fill(free_megabytes=0)
        data = engine.disk / "data"
        self.watcher(engine.disk / "builds", "--unit=depth=1", "--min-free=30MiB", f"--data-dir={data}", "--yes", ttl="1h",
                     hold="0s").spawn()
        if engine.name == "podman":
            self.wait(lambda: "podman needs a little free space" in self.server.text(), "the request for space")
            self.assertEqual(4, len(self.present()))
            other = engine.outside(engine.disk / "other")
            os.truncate(other, other.stat().st_size - MEGABYTE)
        self.wait(lambda: f"Data and sockets: {data}/{self.cache}" in self.server.text(), "the start with the real data")
        self.wait(lambda: engine.free_bytes() >= 15 * MEGABYTE, "the hard mark")
        self.assertEqual({"image-3", "work"}, self.present(), tail(self.server.log))
        self.assertFalse(os.path.exists(re.search(r"keeps its data in (\S+) until", self.server.text())[1]))
        self.assertEqual(0, self.server.stop())

    def test_doctor_names_what_holds_the_space_the_largest_first(self):
        engine = self.engine
        engine.make("base", kilobytes=10 << 10, runs=True)
        engine("run", "--name=forgotten", "--network=none", "--volume=results:/v", "base", "/bin/sh", "-c",
               "dd if=/dev/zero of=/v/big bs=1M count=70 && dd if=/dev/zero of=/big bs=1M count=40")
        self.watch("--min-free=96%", ttl="1h", hold="0s")
        self.wait_for_doctor("the minimum free space of 96% is not kept", "volumes")
        self.assertRegex(
            self.command("doctor", check=False),
            r"✗.* held by 70.0 MiB volumes \(largest: results\); 40.0 MiB files of containers \(largest: forgotten\); "
            r".*in use or cannot be deleted.*\n.*--volumes")
        engine("rm", "forgotten")
        engine("volume", "rm", "results")
        self.wait(lambda: "✗" not in self.command("doctor", check=False), "the end of the fault")

    def test_a_workspace_stays_while_a_container_mounts_a_part_of_it(self):
        engine, builds = self.engine, self.engine.disk / "builds"
        engine.make("base", runs=True)
        for name in ("job", "job-2"):
            self.workspace(name)
        for name, mount in (("step", builds / "job/output"), ("agent", builds)):
            engine("run", "--detach", f"--name={name}", "--network=none", f"--volume={mount}:/w", "base", "/bin/sh", "-c",
                   "sleep 600")
        self.watch(builds, "--unit=depth=1", "--grace=0s", hold="0s")
        self.wait(lambda: "job-2" not in self.present(), "the end of the unused workspace")
        self.assertIn("stays because a container mounts it", self.command("why", builds / "job"))
        self.outlive([], until=lambda: True)
        self.assertIn("job", self.present())
        engine("rm", "--force", "step")
        self.wait(lambda: "job" not in self.present(), "the end of the job's workspace")

    def test_a_workspace_is_held_between_two_steps_and_doctor_says_so(self):
        self.workspace("old")
        for path in ("builds/old/output", "builds/old"):
            os.utime(self.engine.outside(self.engine.disk / path), (time.time() - 7200,) * 2)
        self.workspace("job")
        self.fill(free_megabytes=8)
        self.watch(self.engine.disk / "builds", "--unit=depth=1", "--min-free=48MiB", "--grace=0s", ttl="7d", hold="1h")
        self.wait(lambda: "old" not in self.present(), "the end of the old workspace")
        self.wait_for_doctor("is not kept", "builds that are in use")
        self.assertEqual({"job"}, self.present(), tail(self.server.log))

    def test_older_build_cache_goes_before_a_workspace(self):
        engine = self.engine
        if engine.name == "podman":
            self.skipTest("podman's build cache consists of images")
        engine.build("built", "FROM scratch\nCOPY file /f\n", buildkit=True, kilobytes=20 << 10)
        engine("rmi", "built")
        built = time.monotonic()
        self.workspace("work")
        self.watch(engine.disk / "builds", "--unit=depth=1", "--min-free=48MiB", "--grace=0s", ttl="7d", hold="0s")
        self.wait(lambda: "watching /" in self.server.text() and time.monotonic() > built + 3, "the watch of the folder")
        self.workspace("work")
        self.fill(free_megabytes=20)
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the hard mark")
        self.assertEqual({"work"}, self.present(), tail(self.server.log))

    @only_in_soak
    def test_a_shared_base_goes_with_its_images_and_a_new_image_is_held(self):
        engine = self.engine
        engine.make("base", kilobytes=20 << 10)
        engine.build("one", "FROM base\nCOPY file /f\n", buildkit=True)
        engine.build("two", "FROM base\nCOPY file /f\n")
        begun = time.monotonic()
        self.watch("--min-free=48MiB", ttl="1h", hold="6s")
        self.wait(lambda: time.monotonic() > begun + 6, "the end of the hold")
        engine.make("new", kilobytes=10 << 10)
        made = time.monotonic()
        self.fill(free_megabytes=12)
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the hard mark")
        self.assertEqual({"new"}, engine.names())
        self.fill(free_megabytes=20)
        self.wait_gone("new")
        self.assertGreater(time.monotonic() - made, 5.5)


@with_engines(ALL, in_ci=[Docker])
class Attached(EngineSite):
    megabytes = 200
    fill = FreeSpace.fill

    def test_an_attached_engine_keeps_its_minimum_with_and_without_the_cluster(self):
        engine = self.engine
        fleet = Fleet(self.space, ["images:ttl=7d,size=free=48MiB"])
        fleet.start(*MEMBERS)
        fleet.cluster("attach", "a", f"--cache=images:engine={engine.address},hold=0s,engine-disk={engine.outside(engine.disk)}")
        images = []
        for number in range(4):
            images.append(engine.make(f"image-{number}", kilobytes=10 << 10))
            # podman tells the age of an image only in seconds.
            made = int(time.time())
            wait_until(lambda: engine.name == "docker" or int(time.time()) > made, "the next second")
        command = [leasehold(), "sidecar", "--config-file", fleet.folder / "a/sidecar.yaml"]

        def start(name):
            self.server = self.space.own(Background(self.space, name, command, env=environment(self.space)))

        def check_next_goes(name):
            self.fill(free_megabytes=20)
            self.wait_gone(name)
            images.remove(name)
            self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the hard mark")
            self.assertEqual(set(images), engine.names(), tail(self.server.log))

        start("first")
        self.wait(lambda: "as janitor-images@" in self.server.text(), "the janitor")
        engine.touch("image-0")
        check_next_goes("image-1")
        self.wait(lambda: "image-1" not in fleet.curl("m1", "GET", "/v1/caches/images/entries")[1], "the end of its entry")
        for name in MEMBERS:
            fleet.kill(name)
        check_next_goes("image-2")
        self.server.stop()
        start("second")
        check_next_goes("image-3")


@with_engines(ALL, in_ci=[])
class Jobs(EngineSite):
    megabytes = 400
    seconds = int(os.environ.get("ENGINE_JOB_SECONDS", "600"))

    def test_jobs_that_pull_build_and_run_under_a_limit_never_fail(self):
        engine = self.engine
        engine.start_registry()
        bases = [f"{REGISTRY}/base:{number}" for number in range(30)]
        for base in bases:
            engine("push", engine.make(base, kilobytes=8 << 10, runs=True))
            engine("rmi", base)
        self.watch("--min-free=96%", ttl="1h", hold="20s")
        end, failures, done, lowest = time.monotonic() + self.seconds, [], [], []

        def work(worker):
            chance = random.Random(worker)
            while time.monotonic() < end and not failures:
                base = chance.choice(bases)
                try:
                    engine("pull", base)
                    # Unlike `run`, this fails if the image has gone.
                    engine.touch(base)
                    engine.use(self.build(f"job-{worker}", f"FROM {base}\nCOPY file /f\n", buildkit=chance.random() < 0.5))
                    engine.touch(base)
                except AssertionError as failure:
                    failures.append(failure)
                done.append(base)
                lowest.append(engine.free_bytes())
                time.sleep(chance.uniform(0, 3))

        workers = [threading.Thread(target=work, args=[number]) for number in range(2)]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
        self.assertEqual([], failures, tail(self.server.log))
        self.wait(lambda: engine.free_bytes() >= 0.48 * self.megabytes * MEGABYTE, "the hard mark", 90)
        self.assertLess(len(engine.names() & set(bases)), len(set(done)), "the limit has removed nothing")
        self.server.stop()
        print(f"{len(done)} jobs; at least {min(lowest) // MEGABYTE} MiB free; {self.server.text().splitlines()[-1]}")
