"""The engines' part of test_space_outcomes: images keep arriving on real disks, through each trouble."""

import signal
import time

from engine_site import MEGABYTE, EngineSite, StandIn, environment, relayed
from fleet import MEMBERS, Fleet
from harness import Background, leasehold, only_in_soak, tail

# All images are fresh, so they go only below half of the minimum.
HARD_MARK = 48 * MEGABYTE
IMAGE_KILOBYTES = 4 << 10
STEPS = 14
# The pace of the imports.
STEP_SECONDS = 1


@only_in_soak
class OnExt4(EngineSite):
    megabytes = 400
    file_system = "ext4"

    def setUp(self):
        super().setUp()
        engine = self.engine
        self.fleet = Fleet(self.space, [f"images:ttl=7d,size=free={2 * HARD_MARK}"])
        self.fleet.start(*MEMBERS)
        disk = engine.outside(engine.disk)
        self.fleet.cluster("attach", "a", f"--cache=images:engine={engine.address},hold=0s,engine-disk={disk}")
        engine.make("used")
        self.images = [engine.make(f"old-{number}", IMAGE_KILOBYTES) for number in range(24)]
        self.leave_free(HARD_MARK + 2 * MEGABYTE, "other")
        self.start("first")
        engine.touch("used")

    def leave_free(self, wanted_bytes, name):
        self.engine.shell("sync", "-f", self.engine.disk)
        self.engine.shell("fallocate", "-l", self.engine.free_bytes() - wanted_bytes, self.engine.disk / name)

    def start(self, name):
        command = [leasehold(), "sidecar", "--config-file", self.fleet.folder / "a/sidecar.yaml"]
        self.server = self.space.own(Background(self.space, name, command, env=environment(self.space)))
        self.wait(lambda: "as janitor-images@" in self.server.text(), "the janitor")

    def signal_members(self, number):
        for name in MEMBERS:
            self.fleet.processes[name].process.send_signal(number)

    def work(self, before_step=lambda step: None):
        """It writes more than is free."""
        for step in range(STEPS):
            end = time.monotonic() + STEP_SECONDS
            before_step(step)
            self.images.append(self.engine.make(f"new-{step}", IMAGE_KILOBYTES))
            self.engine.touch("used")
            time.sleep(max(0, end - time.monotonic()))
        self.wait_for_minimum()

    def wait_for_minimum(self):
        self.wait(lambda: self.engine.free_bytes() >= HARD_MARK, "the hard mark")

    def check_outcome(self):
        self.wait(lambda: "✗" not in self.fleet.doctor("a"), lambda: self.fleet.doctor("a"))
        self.assertLessEqual({"used", *self.images[-4:]}, self.engine.names(), tail(self.server.log))
        self.engine.shell("sync", "-f", self.engine.disk)
        self.assertLess(self.engine.free_bytes(), HARD_MARK + 24 * MEGABYTE, tail(self.server.log))

    def test_a_restart_on_a_full_disk(self):
        self.wait(lambda: "✗" not in self.fleet.doctor("a"), lambda: self.fleet.doctor("a"))
        self.server.stop()
        self.leave_free(MEGABYTE, "more")
        self.start("second")
        self.wait_for_minimum()
        self.assertIn("used", self.engine.names(), tail(self.server.log))
        self.work()
        self.check_outcome()

    def test_a_slow_store_that_then_falls_silent(self):
        self.addCleanup(self.signal_members, signal.SIGCONT)
        self.work(lambda step: self.signal_members(signal.SIGCONT if step in (2, 5) else signal.SIGSTOP))
        self.signal_members(signal.SIGCONT)
        self.check_outcome()

    def test_a_dead_store(self):
        for name in MEMBERS:
            self.fleet.kill(name)
        self.work()
        self.fleet.start(*MEMBERS)
        self.check_outcome()


@only_in_soak
class SilentEngine(EngineSite):
    def test_a_measurement_that_never_ends_stops_no_removal(self):
        engine = self.engine
        engine.create(engine.make("held"))
        engine.make("old", kilobytes=20 << 10)

        def answer(method, path):
            measures_containers = "size=" in path or "/system/df" in path and "type=" not in path
            return None if measures_containers else relayed(engine, method, path)

        relay = self.space.own(StandIn(self.space / "relay.sock", answer))
        self.watcher("--yes", f"--min-free={2 * HARD_MARK}", address=relay.address, ttl="7d", hold="0s",
                     engine_disk=engine.disk).spawn()
        self.wait(lambda: any("size=" in path for _, path in relay.requests), "the measurement")
        engine.shell("fallocate", "-l", engine.free_bytes() - HARD_MARK + MEGABYTE, engine.disk / "other")
        self.wait(lambda: engine.free_bytes() >= HARD_MARK, lambda: f"the hard mark, after {relay.requests[-3:]}", 70)
        self.assertEqual({"held"}, engine.names())


class OnXFS(OnExt4):
    file_system = "xfs"


class OnBtrfs(OnExt4):
    file_system = "btrfs"
