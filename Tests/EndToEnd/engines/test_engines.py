"""`watch --engine` with a real dockerd and podman: used images stay, unused ones go, and the engine has the last word."""

import os
import pty
import time

from container_engines import REGISTRY, Docker, OlderDocker
from engine_site import TTL, EngineSite, StandIn, relayed
from engine_variants import ALL, DOCKERS, AsksDoctor, with_engines
from folder_site import Pace
from harness import Node, only_in_soak, tail, total


@with_engines(ALL, in_ci=[Docker])
class ByAge(EngineSite):
    def test_what_is_used_or_held_stays_and_the_rest_goes(self):
        engine = self.engine
        for name in ("used", "base", "old-base", "unused:1", "stopped", "pinned", "keep/me:1"):
            engine.make(name, runs=name == "used")
        engine("tag", "unused:1", "other:2")
        engine("tag", "stopped", "stopped-too")
        engine("tag", "pinned", "z-pinned")
        engine.build("child", "FROM base\nCOPY file /f\n", buildkit=True)
        engine.build("old-child", "FROM old-base AS a\nCOPY file /f\nFROM old-base\nCOPY --from=a /f /g\nENV A=1\n")
        engine.use("used")
        engine.create("stopped")
        for name in ("cache-used", "cache-old", "database"):
            engine.make_volume(name)
        # podman reports no mount, so with it, each short container counts as a use of every volume.
        volumes = {"cache-used", "database"} | ({"cache-old"} if engine.name == "podman" else set())

        def use():
            engine.use_volume("used", "cache-used")
            engine.touch("child")

        # The pin has to be there before the first lease ends.
        self.watch("--exclude", "keep/*", "--volumes", "cache-*", ttl="1h")
        self.command("pin", "z-pinned")
        staying = {"used", "base", "child", "stopped", "stopped-too", "pinned", "z-pinned", "keep/me:1"}

        def has_fresh_uses():
            entries = {key.removeprefix("localhost/"): entry for key, entry in self.server.entries(self.cache).items()}
            return all(entries[key]["idle"] < TTL / 2 for key in ("child:latest", "used:latest", "volume/cache-used"))

        with self.using(use):
            # `set` counts from the last use that the sidecar knows, and a busy machine has built `child` more than a TTL ago.
            self.wait(has_fresh_uses, lambda: f"the first uses ({self.command('ls')})")
            self.command("set", f"ttl={TTL}s", "--yes")
            self.outlive(staying, lambda: engine.names() == staying and engine.volumes() <= volumes and not self.leftovers())
            self.assertLessEqual({"cache-used", "database"}, engine.original_volumes())
            # A scan that meets one of the short containers reports a use too, and may be the last to do so.
            self.wait(lambda: "by the container engine" in self.command("why", "used:latest"), "a use that the engine has reported")
            self.assertIn("child:latest", self.command("ls"))
        self.assertEqual(1, len(engine.get("/containers/json?all=1")))
        self.assertRegex(self.command("why", "stopped"), "(?s)stopped(-too)?:latest.*the stopped container")
        self.assertIn("excluded by keep/*", self.command("why", "keep/me:1", check=False))
        self.assertNotIn("matches nothing", self.server.text())

    def leftovers(self):
        """Images without a name, and build cache."""
        unnamed = [image for image in self.engine.get("/images/json?all=1") if image["RepoTags"] in (None, [], ["<none>:<none>"])]
        return unnamed + (self.engine.get("/system/df").get("BuildCache") or [])


@with_engines(ALL, in_ci=[])
class Uses(EngineSite):
    def test_a_volume_of_short_lived_containers_stays_also_if_the_engine_reports_no_mount(self):
        engine = self.engine
        engine.make("used", runs=True)
        for name in ("cache-used", "database"):
            engine.make_volume(name)
        with self.using(lambda: engine.use_volume("used", "cache-used")):
            self.watch("--volumes", "cache-*")
            self.outlive({"used"}, lambda: True)
            self.assertEqual({"cache-used", "database"}, engine.original_volumes())
        self.wait(lambda: engine.volumes() == {"database"} and not engine.names(), "the removal of the volume and the image")

    def test_pulls_pushes_tags_and_builds_are_uses(self):
        engine = self.engine
        engine.start_registry()
        pulled, pushed = f"{REGISTRY}/pulled:1", f"{REGISTRY}/pushed:1"
        for name in (pulled, pushed, "tagged", "classic-base", "kit-base", "stage", "unused"):
            engine.make(name)
        engine("push", pulled)
        self.watch(ttl="45s")

        def use():
            engine("pull", pulled)
            engine("push", pushed)
            engine("tag", "tagged", "tagged")
            self.build("classic", "FROM stage AS a\nCOPY file /f\nFROM classic-base\nCOPY --from=a /f /f\n", buildkit=False)
            engine.build("kit", "FROM kit-base AS a\nCOPY file /f\nFROM kit-base\nCOPY --from=a /f /g\n", buildkit=True)

        def has_ended():
            with self.pace.round():
                use()
                names = engine.names()
            self.assertLessEqual({pulled, pushed, "tagged", "classic-base", "kit-base", "stage"}, names, tail(self.server.log))
            return time.monotonic() > end and "unused" not in names

        self.pace = Pace(longest_pause=40)
        end = time.monotonic() + 60
        self.wait(has_ended, "the removal of `unused`", 120)


@with_engines(ALL, in_ci=[Docker])
class LastWord(AsksDoctor, EngineSite):
    """The watch talks to a relay, which lets the test act just before a call reaches the engine."""

    def evict_with(self, key, is_moment, act):
        def answer(method, path):
            if pending and is_moment(method, path):
                pending.pop()()
            return relayed(self.engine, method, path)

        pending = []
        relay = self.space.own(StandIn(self.space / f"{self.cache}.sock", answer))
        self.watch(address=relay.address, ttl="1h")
        pending.append(act)
        self.command("evict", *(known for known in self.keys() if known.endswith(key)))
        self.wait(lambda: not pending and not self.server.entries(self.cache, "evicting"), "the janitor's answer")
        self.assertNotIn("force", str(relay.requests))

    def test_an_image_that_gets_a_container_at_the_last_moment_keeps_all_names(self):
        self.engine.make("a")
        for name in ("b", "c:1"):
            self.engine("tag", "a", name)
        self.evict_with("a:latest", lambda method, path: method == "DELETE" and "sha256" in path, lambda: self.engine.create("a"))
        self.assertEqual({"a", "b", "c:1"}, self.engine.names())
        self.wait_for_finding("note", "a:latest stays, because the container engine answers 409")
        self.assertNotIn("lost its name", self.server.text())
        self.assert_healthy()

    def test_a_tag_that_moves_at_the_last_moment_stays_on_its_new_image(self):
        self.engine.make("app")
        self.evict_with("app:latest", lambda method, path: method == "DELETE", lambda: self.engine.make("app"))
        self.assertEqual({self.engine.id("app")}, self.engine.ids())
        self.wait(lambda: {key.removeprefix("localhost/") for key in self.keys()} == {"app:latest"}, "an entry for the new image")

    @only_in_soak
    def test_a_second_tag_that_moves_during_the_removal_stays(self):
        self.engine.make("a")
        self.engine("tag", "a", "b")
        self.evict_with("a:latest", lambda method, path: path.endswith("/b:latest/json"), lambda: self.engine.make("b"))
        self.assertEqual({"a", "b"}, self.engine.names())


@with_engines(ALL, in_ci=[])
class Gaps(EngineSite):
    def test_a_stopped_engine_is_a_gap(self):
        engine = self.engine
        engine.make("a")
        self.watch(ttl=f"{TTL}s")
        engine.touch("a")
        engine.stop_daemon()
        self.wait_for_doctor("the container engine cannot be reached")
        end = time.monotonic() + TTL + 1
        self.wait(lambda: self.server.entries(self.cache, "evicting") or time.monotonic() > end, "the end of the TTL")
        self.assertEqual(1, len(self.server.entries(self.cache, "live")))
        engine.start()
        engine.make("b")
        self.wait(lambda: any("b:latest" in key for key in self.keys()), "the adoption of the new image")
        self.wait_gone("a", "b")


@with_engines(DOCKERS, in_ci=[])
class ForgottenEvents(EngineSite):
    def test_a_use_among_events_that_the_engine_has_forgotten_counts(self):
        engine = self.engine
        for name in ("used", "noisy", "removed"):
            engine.make(name)
        self.watch(ttl="1h")
        self.server.stop()
        engine.touch("used")
        used_at = time.time()
        engine("rmi", "removed")
        for _ in range(300):
            engine.call("POST", "/images/noisy/tag?repo=noisy")
        self.watch(ttl="1h")
        self.assertIn("has forgotten some of its events", self.server.text())
        self.wait(lambda: self.keys() == {"used:latest", "noisy:latest"}, "the comparison")
        idle = self.server.entry(self.cache, "used:latest")["idle"]
        self.assertLessEqual(idle, time.time() - used_at + 1)
        self.command("set", "ttl=1s", "--yes")
        self.wait_gone("used", "noisy")


@with_engines(ALL, in_ci=[Docker])
class FirstUse(EngineSite):
    def test_the_question_marks_local_images_and_nothing_goes_without_a_yes(self):
        engine = self.engine
        engine.start_registry()
        engine.make("local", kilobytes=3_000)
        engine("push", engine.make(f"{REGISTRY}/pushed:1"))
        scan = self.command("scan", "--engine", engine.name)
        self.assertRegex(scan, rf"images +2 +(2\.9|3\.0) MiB.*leasehold watch --engine {engine.name}")
        self.assertIn(f"scan --engine {engine.name}", self.command("scan", engine.disk / engine.name))

        self.assertEqual(1, self.watcher(ttl="1s").spawn().refusal())
        if self.kind is OlderDocker:
            self.assertRegex(self.server.text(), r"\n  local:latest  2.*\(no registry has it\)\n  .*/pushed:1  [\d.]+ KiB\n")
        else:
            self.assertRegex(
                self.server.text(), r"local:latest  .*\n  .*/pushed:1  [\d.]+ KiB\nThis container engine does not say")

        self.watcher("--dry-run", ttl="1s").start()
        self.wait(lambda: "local:latest" in self.command("dry-run"), "the list of the dry run")
        self.wait(lambda: len(self.server.entries(self.cache, "evicting")) == 2, "both evictions")
        self.server.stop()
        self.assertEqual(2, len(engine.names()))

        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.watcher(ttl="1s").spawn(stdin=terminal).wait_for(lambda: "[y/N]" in self.server.text(), "the question")
        os.close(terminal)
        self.assertEqual(2, len(engine.names()))
        os.write(keyboard, b"y\n")
        self.wait(lambda: not engine.names(), "the removal of both")
        self.server.stop()
        self.assertIn("its images are kept", self.command("watch", "--engine", engine.name, "--uninstall"))

    def test_a_node_keeps_the_engine_that_its_settings_name(self):
        engine = self.engine
        for name in ("unused", "kept"):
            engine.make(name)
        engine.create(engine.make("large", kilobytes=4_000))
        settings = f"engine={engine.address},ttl=1s,exclude=kept,engine-disk={engine.outside(engine.disk)}"
        self.server = Node(self.space, None, tls=False, caches=[f"images:{settings}"])
        self.space.own(self.server).start()
        self.wait_gone("unused")
        self.assertEqual({"kept", "large"}, engine.names())
        self.wait(lambda: "old stopped containers" in self.command("doctor", "--api", f"unix:{self.server.api_path}", check=False),
                  "a note on the container")
        self.assertGreater(total(self.server.sidecar_metrics(), "leasehold_evictions_total", cache="images"), 0)
