"""One minimum of free space over a real engine's images and a folder of workspaces on the same disk."""

import os
import pty
import random
import threading
import time

from container_engines import REGISTRY, Podman
from engine_site import MEGABYTE, EngineSite, only_in_soak
from harness import tail, wait_until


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
        self.watch(engine.disk / "builds", "--unit=depth=1", "--min-free=24MiB", "--grace=0s", ttl="1h", hold="0s")
        self.wait(lambda: "watching /" in self.server.text(), "the watch of the folder")
        for name in order:
            # The store knows the time of a use to about a second.
            begun = time.monotonic()
            self.wait(lambda: time.monotonic() > begun + 1.5, "a later time")
            engine.touch(name) if "image" in name else self.workspace(name)
        for count, name in enumerate(order[:3], 1):
            self.fill(free_megabytes=20)
            self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the minimum of free space")
            self.wait(lambda: name not in self.present(), f"the removal of {name}")
            self.assertEqual(set(order[count:]), self.present(), tail(self.server.log))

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
        self.watcher(engine.disk / "builds", "--unit=depth=1", "--min-free=24MiB", ttl="1h", hold="0s").spawn(stdin=terminal)
        os.close(terminal)
        self.server.wait_for(lambda: "[y/N]" in self.server.text(), "the question")
        self.assertRegex(self.server.text(), r"(?s)builds: 1 .*image-1.*\[y/N\]")
        self.assertEqual(4, len(self.present()))
        os.write(keyboard, b"y\n")
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the minimum of free space")
        self.assertIn("work", self.present(), tail(self.server.log))
        self.assertEqual(1, self.server.text().count("[y/N]"))

    def test_older_build_cache_goes_before_a_workspace(self):
        engine = self.engine
        if self.kind is Podman:
            self.skipTest("podman's build cache consists of images")
        engine.build("built", "FROM scratch\nCOPY file /f\n", buildkit=True, kilobytes=20 << 10)
        engine("rmi", "built")
        built = time.monotonic()
        self.workspace("work")
        self.watch(engine.disk / "builds", "--unit=depth=1", "--min-free=24MiB", "--grace=0s", ttl="7d", hold="0s")
        self.wait(lambda: "watching /" in self.server.text() and time.monotonic() > built + 3, "the watch of the folder")
        self.workspace("work")
        self.fill(free_megabytes=20)
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the minimum of free space")
        self.assertEqual({"work"}, self.present(), tail(self.server.log))

    def test_a_shared_base_goes_with_its_images_and_a_new_image_is_held(self):
        engine = self.engine
        engine.make("base", kilobytes=20 << 10)
        engine.build("one", "FROM base\nCOPY file /f\n", buildkit=True)
        engine.build("two", "FROM base\nCOPY file /f\n")
        begun = time.monotonic()
        self.watch("--min-free=24MiB", ttl="1h", hold="6s")
        self.wait(lambda: time.monotonic() > begun + 6, "the end of the hold")
        engine.make("new", kilobytes=10 << 10)
        made = time.monotonic()
        self.fill(free_megabytes=12)
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the minimum of free space")
        self.assertEqual({"new"}, engine.names())
        self.fill(free_megabytes=20)
        self.wait_gone("new")
        self.assertGreater(time.monotonic() - made, 5.5)


@only_in_soak
class FreeSpaceWithPodman(FreeSpace):
    kind = Podman


@only_in_soak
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
        self.watch("--min-free=60%", ttl="1h", hold="20s")
        end, failures, done, lowest = time.monotonic() + self.seconds, [], [], []

        def work(worker):
            chance = random.Random(worker)
            while time.monotonic() < end and not failures:
                base = chance.choice(bases)
                try:
                    engine("pull", base)
                    # Unlike `run`, this fails if the image has gone.
                    engine.touch(base)
                    engine.use(engine.build(f"job-{worker}", f"FROM {base}\nCOPY file /f\n", buildkit=chance.random() < 0.5))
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
        self.wait(lambda: engine.free_bytes() >= 0.6 * self.megabytes * MEGABYTE, "the minimum of free space", 90)
        self.assertLess(len(engine.names() & set(bases)), len(set(done)), "the limit has removed nothing")
        self.server.stop()
        print(f"{len(done)} jobs; at least {min(lowest) // MEGABYTE} MiB free; {self.server.text().splitlines()[-1]}")
