"""A real engine that fails in one thing: all else goes on, `doctor` says what is wrong, and no other disk is taken for its own."""

import itertools
import json
import os
import queue
import shutil
import threading
import time

from container_engines import REGISTRY, Docker, OlderPodman, Podman
from engine_site import MEGABYTE, EngineSite, StandIn, relayed
from engine_variants import ALL, DOCKERS, PODMANS, AsksDoctor, with_engines
from folder_site import NOBODY, ORDINARY
from harness import Background, only_in_soak, patient, wait_until
from silent_server import with_silent_mount

UNKNOWN_DISK = "the disk of the images is not known"
# All images are fresh, so they go for the hard mark of 24 MiB.
MINIMUM = "--min-free=48MiB"


def fill(engine, folder):
    """Leaves so little free that the minimum needs the space of one image of 10 MiB."""
    with open(engine.outside(folder) / "other", "ab") as file:
        file.write(bytes(shutil.disk_usage(engine.outside(folder)).free - 20 * MEGABYTE))


class Relayed(AsksDoctor, EngineSite):
    """The watch talks to a relay, which answers with an error if `fails(method, path)`."""

    def watch_through_relay(self, *flags, **options):
        def answer(method, path):
            return (500, {"message": "input/output error"}) if self.fails(method, path) else relayed(self.engine, method, path)

        relay = self.space.own(StandIn(self.space / f"{self.cache}.sock", answer))
        self.watch(*flags, address=relay.address, **options)

    def heal(self):
        self.fails = lambda method, path: False


@with_engines(ALL, in_ci=[Docker])
class UnansweredCalls(Relayed):
    megabytes = 96

    def test_removals_go_on_although_the_engine_never_answers_about_a_container(self):
        engine, ended = self.engine, threading.Event()
        self.addCleanup(ended.set)
        container = engine.create(engine.make("held"))
        for name in ("first", "second"):
            engine.make(name, 10 * 1_024)
        self.fails = lambda method, path: path.endswith(f"/containers/{container}/json") and ended.wait()
        self.watch_through_relay(MINIMUM, "--set", "hold=0s", ttl="1h")
        for left in (2, 1):
            fill(engine, engine.disk)
            self.wait(lambda: len(engine.names()) <= left, "a removal")
        fill(engine, engine.disk)
        self.wait_for_finding("fault", "minimum free space")


@with_engines(DOCKERS, in_ci=[Docker])
class SilentFileServer(AsksDoctor, EngineSite):
    def test_the_mount_of_a_container_does_not_stop_the_removals(self):
        engine, server = self.engine, self.space / "server"
        (server / "data").mkdir(parents=True)
        engine("create", "--network=none", f"--volume={server}/data:/v", engine.make("held"), "/bin/sh")
        unused = engine.make("unused")
        watch = self.watcher("--yes", "--set", "hold=0s")
        watch.prefix = [*watch.prefix, *with_silent_mount(server)]
        watch.start()
        self.wait_gone(unused)
        self.assertEqual(1, len(engine.names()))
        self.assert_healthy()


@with_engines(PODMANS, in_ci=[Podman])
class UnreadLog(Relayed):
    def check_removals(self):
        names = [self.engine.make(f"localhost/image{number}:1") for number in range(3)]
        self.watch_through_relay("--set", "hold=0s")
        self.wait_gone(*names)
        self.wait_for_finding("note", "podman's log of events cannot be read")
        self.assertEqual(1, self.server.text().count("log of events cannot be read"), self.server.text())
        self.assert_healthy()

    def test_an_error_stops_no_removal_and_is_said_until_the_log_can_be_read_again(self):
        self.fails = lambda method, path: "stream=false" in path
        self.check_removals()
        self.heal()
        wait_until(lambda: "log of events" not in self.doctor().stdout, "the end of the note", 90, interval=3)
        self.assert_healthy()

    def test_an_error_during_a_question_does_not_keep_the_next_removal_from_reading_the_log(self):
        name = self.engine.make("localhost/image:1")
        calls = []
        self.fails = lambda method, path: "stream=false" in path
        self.watch_through_relay(ttl="1h")
        self.command("why", name)
        self.fails = lambda method, path: calls.append(path)
        self.command("evict", name)
        self.wait(lambda: not self.engine.names(), "the removal")
        self.assertIn("stream=false", str(calls))
        self.assertNotIn("log of events", self.server.text() + self.doctor().stdout)
        self.assert_healthy()

    def test_a_log_that_is_too_slow_delays_only_the_first_removal(self):
        ended, calls = threading.Event(), []
        self.addCleanup(ended.set)

        def fails(method, path):
            if "stream=false" not in path:
                return False
            calls.append(time.monotonic())
            return ended.wait()

        self.fails = fails
        self.check_removals()
        self.assertEqual(1, sum(moment < calls[0] + 55 for moment in calls), "the next try comes after a minute")


@with_engines(ALL, in_ci=[Docker, Podman])
class LatePulls(AsksDoctor, EngineSite):
    def watch_with_pulls(self, name):
        """The relay pulls the image while the call `self.number` of the janitor waits, unless that call ends the removal."""
        last_call = f"/images/sha256:{self.engine.id(name).removeprefix('sha256:')}"
        self.number, self.calls, self.has_pulled = None, 0, queue.Queue()
        has_event = threading.Event()

        def events(body):
            for part in body:
                yield part
                if b'"pull"' in part:
                    has_event.set()

        def answer(method, path):
            # A pull before the eviction would keep nothing.
            is_counted = self.number and self.server.entries(self.cache, "evicting")
            self.calls += bool(is_counted)
            is_last = method == "DELETE" and path.endswith(last_call)
            if is_counted and (is_last or self.calls == self.number):
                self.number = None
                if not is_last:
                    has_event.clear()
                    self.engine("pull", name)
                    # podman's stream is late, so the janitor must not rely on it.
                    if self.engine.name == "docker":
                        has_event.wait(patient(10))
                self.has_pulled.put(not is_last)
            status, body = relayed(self.engine, method, path)
            return status, events(body) if "/events" in path else body

        self.watch(address=self.space.own(StandIn(self.space / f"{self.cache}.sock", answer)).address, ttl="1h")

    def test_a_pull_keeps_its_image_until_the_last_call_of_a_removal(self):
        engine = self.engine
        engine.start_registry()
        name = engine.make(f"{REGISTRY}/base:1")
        engine("push", name)
        engine("rmi", name)
        engine("pull", name)
        self.watch_with_pulls(name)
        for number in itertools.count(1):
            self.calls = 0
            self.number = number
            self.command("evict", name)
            if not self.has_pulled.get(timeout=patient(40)):
                break
            # The janitor answers this between two removals.
            self.command("why", name, check=False)
            self.assertEqual({name}, engine.names(), f"after a pull during call {number}")
            self.wait(lambda: name in self.server.entries(self.cache, "live"), "the living entry")
        self.assertGreater(number, 1)
        self.wait_gone(name)
        self.assert_healthy()


@with_engines(ALL, in_ci=[Docker, Podman])
class EarlierUses(AsksDoctor, EngineSite):
    def check_evict_after(self, use):
        """The janitor reads its lists only now and then, so the later rounds meet it in such a pause."""
        names = [self.engine.make(f"localhost/image{number}:1") for number in range(4)]
        self.watch(ttl="1h")
        for name in names:
            use(name)
            self.command("evict", name)
            self.wait(lambda: not self.server.entries(self.cache, "evicting"), "the janitor's answer")
            self.assertNotIn(name, self.keys(), self.command("why", name))
        self.assertEqual(set(), self.engine.names())
        self.assert_healthy()

    def test_a_container_that_has_just_ended_does_not_undo_evict(self):
        self.check_evict_after(self.engine.touch)

    def test_a_name_that_has_just_moved_does_not_undo_evict(self):
        self.check_evict_after(self.engine.make)


@with_engines(ALL, in_ci=[Docker])
class NewVolumes(EngineSite):
    megabytes = 96

    def test_a_shortage_takes_no_more_new_volumes_than_it_needs(self):
        engine = self.engine
        engine.create(engine.make("held"))
        self.watch(MINIMUM, "--volumes", "cache-*", "--set", "hold=0s", ttl="1h")
        for name in ("cache-1", "cache-2", "cache-3"):
            engine.make_volume(name)
            (engine.outside(engine.get(f"/volumes/{name}")["Mountpoint"]) / "file").write_bytes(bytes(10 * MEGABYTE))
            self.wait(lambda: f"volume/{name}" in self.keys(), "the entry")
        fill(engine, engine.disk)
        self.wait(lambda: engine.free_bytes() >= 24 * MEGABYTE, "the hard mark")
        self.outlive({"held"}, lambda: True)
        self.assertEqual({"cache-2", "cache-3"}, engine.volumes())


@with_engines(ALL, in_ci=[Podman])
class FailedRemovals(Relayed):
    def test_a_removal_that_fails_keeps_all_names_is_a_fault_and_is_tried_again_before_the_next_ttl(self):
        engine = self.engine
        stuck = engine.id(engine.make("a"))
        engine("tag", "a", "b")
        engine.make("other")
        self.fails = lambda method, path: method == "DELETE" and stuck in path
        self.watch_through_relay(ttl="1h")
        self.command("evict", *sorted(self.keys()))
        self.wait_for_finding("fault", "a:latest cannot be removed, because the container engine answers 500: input/output error")
        self.wait(lambda: engine.names() == {"a", "b"}, "the names of the image that stays")
        self.assertNotIn("lost its name", self.server.text())
        self.heal()
        self.wait_gone("a", "b")
        self.assert_healthy()

    @only_in_soak
    def test_a_limit_takes_another_image_while_one_cannot_be_removed(self):
        engine = self.engine
        stuck = engine.id(engine.make("a", kilobytes=10 << 10))
        made = time.monotonic()
        wait_until(lambda: time.monotonic() > made + 1.5, "a later time")
        engine.make("b", kilobytes=10 << 10)
        self.fails = lambda method, path: method == "DELETE" and stuck in path
        fill(engine, engine.disk)
        self.watch_through_relay(MINIMUM, ttl="1h", hold="0s")
        self.wait_gone("b")
        self.wait_for_finding("fault", "a:latest cannot be removed")
        self.heal()
        fill(engine, engine.disk)
        self.wait_gone("a")
        self.assert_healthy()

    @only_in_soak
    def test_an_image_that_cannot_be_inspected_stays_and_the_others_go(self):
        engine = self.engine
        broken = engine.id(engine.make("broken"))
        engine.make("unused")
        self.fails = lambda method, path: broken in path and path.endswith("/json")
        self.watch_through_relay(ttl="1s")
        self.wait_gone("unused")
        self.wait_for_finding("fault", "broken:latest cannot be inspected")
        self.assertEqual({"broken"}, engine.names())
        self.heal()
        self.wait_gone("broken")
        self.assert_healthy()


@with_engines([Docker, Podman, OlderPodman], in_ci=[Docker, Podman])
class BrokenContainer(AsksDoctor, EngineSite):
    def lose_files_of(self, container):
        engine = self.engine
        if engine.name == "docker":
            socket = "/run/docker/containerd/containerd.sock"
            engine.shell("ctr", f"--address={socket}", "--namespace=moby", "snapshots", "rm", container)
            return
        engine.stop_daemon()
        records = engine.outside(engine.disk / "podman/overlay-containers/containers.json")
        records.write_text(json.dumps([record for record in json.loads(records.read_text()) if record["id"] != container]))
        engine.start()

    def test_a_container_without_its_files_stops_nothing(self):
        engine = self.engine
        for name in ("of-broken", "of-sound", "unused"):
            engine.make(name)
        engine("volume", "create", "cache-1")
        engine.create("of-sound")
        self.lose_files_of(engine.create("of-broken"))
        self.assertRegex(self.command("scan", "--engine", engine.name), r"images +3 ")
        self.watch("--volumes=cache-*", ttl="1s")
        self.wait(lambda: "unused" not in engine.names() and not engine.volumes(), "the removal of the image and the volume")
        self.assertEqual({"of-broken", "of-sound"}, engine.names())
        self.wait_for_finding("note", "if one container is broken")
        self.assert_healthy()


class ShortDisk(AsksDoctor, EngineSite):
    megabytes = 64

    def watch_for_space(self, *flags):
        self.cache = "engine"
        self.watch(MINIMUM, *flags, address=self.engine.address, ttl="1h", hold="0s")

    def assert_disk_is_unknown(self):
        self.assertIn("engine-disk", self.wait_for_finding("fault", UNKNOWN_DISK))
        self.assertNotIn("removed at once", self.server.text())
        self.assertEqual({"unused"}, self.engine.names())
        self.server.stop()

    def become_ordinary_user(self):
        """Such a user may use the socket, but not look into the engine's folders."""
        self.space.path.chmod(0o755)
        for folder in ("home", "state"):
            shutil.rmtree(self.space / folder, ignore_errors=True)
            (self.space / folder).mkdir()
            os.chown(self.space / folder, NOBODY, NOBODY)
        self.engine.socket.chmod(0o666)
        self.engine.beside = [*self.engine.beside, *ORDINARY]


@with_engines(ALL, in_ci=[Docker])
class OtherFolder(ShortDisk):
    def test_a_folder_at_the_same_path_counts_only_if_it_is_the_engines(self):
        engine = self.engine
        engine.make("unused", kilobytes=10 << 10)
        fill(engine, engine.disk)
        beside = engine.beside
        # As on the host of an engine that runs in a container.
        cover = 'mount -t tmpfs -o size=20M,mode=700 none "$0" && exec "$@"'
        engine.beside = [*beside, "sh", "-c", cover, engine.disk / engine.name]
        self.watch_for_space()
        self.assert_disk_is_unknown()
        self.become_ordinary_user()
        self.watch_for_space()
        self.assert_disk_is_unknown()

        engine.beside = beside
        self.become_ordinary_user()
        self.watch_for_space()
        self.wait_gone("unused")
        self.assert_healthy()


@with_engines([Docker], in_ci=[Docker])
class MachinesContainerd(ShortDisk):
    def restart_with_containerd(self, root):
        """dockerd uses the machine's containerd if that runs. Former stores stay behind on the disk of the data folder."""
        engine = self.engine
        engine.stop_daemon()
        engine.shell("mkdir", "-p", "/etc/containerd", engine.disk / "former/containerd")
        engine.shell("mount", "--bind", engine.disk / "former", "/var/lib")
        engine.outside("/etc/containerd/config.toml").write_text(
            f'version = 2\nroot = "{root}"\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n')
        containerd = self.space.own(Background(self.space, "containerd", [*engine.inside, "containerd"]))
        wait_until(lambda: "successfully booted" in containerd.text(), "containerd", 60, log=containerd.log)
        engine.start()
        engine.make("unused", kilobytes=10 << 10)
        fill(engine, engine.disk)

    def start_containerd_of_container(self):
        """As with Docker in Docker, its socket and its settings are on a disk that only it can see."""
        script = """mkdir -p /run/containerd; mount -t tmpfs none /run/containerd; cd /run/containerd
            printf 'version = 2\\nroot = "%s/root"\\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\\n' "$PWD" >own.toml
            exec containerd --config "$PWD/own.toml"
            """
        inner = self.space.own(Background(self.space, "inner", [*self.engine.inside, "unshare", "--mount", "sh", "-ec", script]))
        wait_until(lambda: "successfully booted" in inner.text(), "the other containerd", 60, log=inner.log)

    def test_no_image_goes_for_the_disk_of_the_data_folder_if_containerd_has_another(self):
        self.engine.shell("sh", "-c", "mkdir /run/large && mount -t tmpfs -o size=64M none /run/large")
        self.restart_with_containerd("/run/large/containerd")
        self.watch_for_space()
        self.assert_disk_is_unknown()
        self.become_ordinary_user()
        self.watch_for_space()
        self.assert_disk_is_unknown()
        fill(self.engine, "/run/large")
        self.watch_for_space("--set=engine-disk=/run/large")
        self.wait_gone("unused")
        self.assert_healthy()

    @only_in_soak
    def test_another_root_on_the_same_disk_is_found(self):
        self.start_containerd_of_container()
        self.restart_with_containerd(self.engine.disk / "containerd")
        self.watch_for_space()
        self.wait_gone("unused")
        self.server.stop()
        self.engine.make("unused", kilobytes=10 << 10)
        self.become_ordinary_user()
        self.watch_for_space()
        self.wait_gone("unused")
        self.assert_healthy()
