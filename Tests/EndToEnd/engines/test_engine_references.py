"""Everything that refers to an image keeps it, and every spelling of a name means the same image. The engines are real."""

import json
import os
import time

from container_engines import REGISTRY, Docker, OlderPodman, Podman
from engine_site import EngineSite
from engine_variants import ALL, PODMANS, AsksDoctor, with_engines
from harness import only_in_soak, wait_until

PLATFORMS = "--platform=linux/amd64,linux/arm64"


def mount(image):
    return f"--mount=type=image,src={image},dst=/m"


@with_engines([Docker, Podman, OlderPodman], in_ci=[Docker, Podman])
class Mounts(AsksDoctor, EngineSite):
    def start_container(self, name, image):
        self.engine("run", "--detach", f"--name={name}", "--network=none", mount(image), "app", "/bin/sh", "-c", "sleep 600")

    def test_a_mounted_image_stays_also_if_its_name_moves_on(self):
        engine = self.engine
        engine.make("app", runs=True)
        mounted = {name: engine.id(engine.make(name)) for name in ("data:1", "moved-before:1", "moved-later:1")}
        for number, name in enumerate(mounted):
            self.start_container(f"job-{number}", name)
        # The engines tell the time of a container's creation in seconds.
        started = time.monotonic()
        wait_until(lambda: time.monotonic() > started + 1.1, "the next second")
        engine.make("moved-before:1")
        engine.make("unused")
        self.watch(ttl="1h")
        engine.make("moved-later:1")
        self.command("set", "ttl=1s", "--yes")
        self.wait_gone("unused")
        self.assertLessEqual(set(mounted.values()), engine.ids())
        self.assertIn("the running container job-0 uses it", self.command("why", "data:1"))
        self.assertIn("job-1 may have mounted it as moved-before:1", self.command("why", mounted["moved-before:1"]))
        self.assert_healthy()
        engine("rm", "--force", *(["--time=0"] if engine.name == "podman" else []), "job-0", "job-1", "job-2")
        self.wait(lambda: not engine.ids(), lambda: f"the removal of {engine.ids()}")

    @only_in_soak
    def test_an_image_that_short_containers_mount_stays(self):
        engine = self.engine
        engine.make("app", runs=True)
        for name in ("data:1", "unused"):
            engine.make(name)
        with self.using(lambda: engine("run", "--rm", "--network=none", mount("data:1"), "app", "/bin/sh", "-c", ":")):
            self.watch()
            self.outlive({"app", "data:1"}, lambda: "unused" not in engine.names())
            self.assert_healthy()
        self.wait_gone("app", "data:1")


@with_engines(ALL, in_ci=[Docker])
class Uses(AsksDoctor, EngineSite):
    def test_a_use_counts_in_any_spelling_and_for_a_base_without_a_further_layer_or_of_another_platform(self):
        engine = self.engine
        for name in ("base", "unused", "docker.io/library/x:1", "docker.io/library/y:1"):
            engine.make(name)
        engine.build("child", "FROM base\nENV A=1\n", buildkit=True)
        used = ["child", "library/x:1", "index.docker.io/library/y:1"]
        staying = {"base", "child", "x:1", "y:1"}
        if self.kind is Docker:
            engine.build("platforms", "FROM scratch\nARG TARGETARCH\nCOPY file /$TARGETARCH\n", buildkit=True, flags=[PLATFORMS])
            for platform in ("amd64", "arm64"):
                engine.build(platform, "FROM platforms\nCOPY file /f\n", buildkit=True, flags=[f"--platform=linux/{platform}"])
            used.append("arm64" if os.uname().machine == "x86_64" else "amd64")
            staying |= {"platforms", used[-1]}

        def use():
            for name in used:
                engine.touch(name)

        with self.using(use):
            self.watch()
            self.outlive(staying, lambda: engine.names() == staying)
            self.assert_healthy()


@with_engines(PODMANS, in_ci=[Podman])
class PodmansOwn(AsksDoctor, EngineSite):
    def make_list(self, name):
        """Returns the IDs of its two images, which have no names. podman 4 loses one if it builds both at once."""
        before = self.engine.ids()
        for platform in ("amd64", "arm64"):
            self.engine.build(None, "FROM scratch\nCOPY file /f\n", flags=[f"--platform=linux/{platform}", f"--manifest={name}"])
        parts = self.engine.ids() - before
        self.assertEqual(2, len(parts))
        return parts

    def test_manifest_lists_external_containers_and_mounts_keep_their_images(self):
        engine = self.engine
        kept = self.make_list("kept:1")
        unused = self.make_list("unused:1")
        engine("tag", "unused:1", "unused:2")
        engine.build("child", f"FROM {min(kept)}\nCOPY file /g\n")
        for name in ("of-buildah", "of-volume", "mounted"):
            engine.make(name)
        # A build that fails leaves Buildah's container behind.
        engine.build(None, "FROM of-buildah\nRUN /absent\n", flags=["--force-rm=false"], check=False)
        engine("volume", "create", "--driver=image", "--opt=image=of-volume", "files")
        engine("image", "mount", "mounted")
        self.watch("--exclude=kept", ttl="1s")
        self.wait(lambda: not unused & engine.ids(), "the removal of the unused list")
        for veto in ("it is mounted", "its removal could take a part of a manifest list along"):
            self.wait(lambda: f"left alone, {veto}" in self.server.text(), "the veto")
        self.assertEqual({"kept:1"}, engine.manifest_lists())
        self.assertLessEqual(kept, engine.ids())
        self.assertEqual({"child", "of-buildah", "of-volume", "mounted"}, engine.names())
        self.assertIn("the manifest list localhost/kept:1 needs it", self.command("why", max(kept)))
        self.assertIn("the external container of-buildah-working-container uses it", self.command("why", "of-buildah"))
        self.assertNotIn("matches nothing", self.server.text())
        self.assertIn(f"{min(unused)[:19]} in localhost/unused:1", self.server.text())
        self.assert_healthy()

    def test_an_image_that_has_just_been_added_to_a_list_stays(self):
        engine = self.engine
        engine.make("part")
        engine("manifest", "create", "list:1")
        self.watch(ttl="1h")
        engine("manifest", "add", "list:1", "containers-storage:localhost/part:latest")
        self.command("evict", "localhost/part:latest")
        self.wait(lambda: not self.server.entries(self.cache, "evicting"), "the janitor's answer")
        self.assertEqual({"part"}, engine.names())

    @only_in_soak
    def test_a_push_of_a_list_is_a_use_of_its_images(self):
        engine = self.engine
        engine.start_registry()
        parts = self.make_list("app:1")
        engine.make("unused")
        with self.using(lambda: engine("manifest", "push", "--all", "app:1", f"docker://{REGISTRY}/app:1")):
            self.watch()
            self.outlive(set(), lambda: "unused" not in engine.names())
            self.assertEqual(parts, engine.ids())
        self.wait(lambda: not engine.ids() and not engine.manifest_lists(), "the removal of the list with its images")


@with_engines(ALL, in_ci=[Docker])
class Names(AsksDoctor, EngineSite):
    def test_pins_exclusions_and_why_take_every_spelling(self):
        engine = self.engine
        for name in ("a:1", "b:1", "c:1", "d:1"):
            engine.make(f"docker.io/library/{name}")
        engine.make("registry.example/postgres:16")
        engine.make("docker.io/library/unused:1")
        self.watch("--exclude=library/a", "--exclude=index.docker.io/library/b:*", ttl="1h")
        pins = ("index.docker.io/c:1", "library/d*", "postgres:16")
        for pin in pins:
            self.assertIn(f"{pin} covers 1 entry now\n", self.command("pin", pin))
        for pin in ("typo:1", "i*"):
            self.assertIn(f"Warning: {pin} covers 0 entries now", self.command("pin", pin))
        self.assertIn("it is pinned as postgres:16", self.command("why", "postgres:16"))
        self.assertEqual("live", json.loads(self.command("why", "--json", "library/unused:1"))["state"])
        self.command("set", "ttl=1s", "--yes")
        self.wait_gone("unused:1")
        self.wait(lambda: all(f"left alone, it is pinned as {pin}" in self.server.text() for pin in pins), "the vetoes")
        self.assertEqual({"a:1", "b:1", "c:1", "d:1", "registry.example/postgres:16"}, engine.names())
        self.assertIn("went", json.loads(self.command("why", "--json", "index.docker.io/library/unused:1")))
        self.assertNotIn("matches nothing", self.server.text())
        self.assert_healthy()

    def test_an_image_that_was_also_pulled_by_its_digest_goes_with_all_names_at_once(self):
        engine = self.engine
        engine.start_registry()
        name = engine.make(f"{REGISTRY}/b:1")
        engine("push", name)
        engine("rmi", name)
        engine("pull", name)
        engine("pull", engine.get(f"/images/{name}/json")["RepoDigests"][0])
        engine("tag", name, "0/first:1")
        self.watch(ttl="1h")
        self.command("evict", *self.keys())
        self.wait(lambda: not engine.ids(), "the removal")
        self.assert_healthy()
