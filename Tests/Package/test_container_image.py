"""Config/Containerfile and Config/compose.yaml in a real Docker, by the commands of docs/containers.md."""

import json
import re
import unittest

import cache_traffic
from container_engines import Podman
from container_images import BASE, build_own_image, docker_with_images, in_checkout, own_image
from debian_package import output
from harness import Background, Workspace, leasehold, wait_until
from privileges import needs_namespaces
from task_pages import blocks, quoted

VOLUMES = ["--volume", "leases:/var/lib/leasehold", "--volume", "sockets:/run/leasehold"]
URL = "http://127.0.0.1:8090"
SIDECAR = "build-cache-leasehold-1"
UNKNOWN_USER = "4321:4321"
# What differs in the Compose file of 0.12.
FORMER_SERVICES = {
    "leasehold": {"environment": {"LEASEHOLD_CACHE": "blobs:ttl=7d,size=high=100GB;free=25MB;free-inodes=1%"}},
    "server": {
        "command": ["python3", "/cache-server", "--root=/var/tmp/blobs", "--sidecar=/run/leasehold/api.sock", "--host=0.0.0.0"],
        "volumes": ["../Examples/cache-server:/cache-server:ro"]}}
USUAL_FILE = "/etc/leasehold/leasehold.yaml"


@needs_namespaces
class WithPodman(unittest.TestCase):
    def test_the_commands_of_the_manual_build_it(self):
        space = Workspace()
        self.addCleanup(space.close)
        podman = Podman(space, megabytes=2_048).start()
        # By default, a build asks for higher limits than some machines grant.
        settings = podman.outside("/etc/containers/containers.conf")
        settings.write_text(settings.read_text().replace("ulimits = []", 'ulimits = ["nproc=4096:4096", "nofile=1024:1024"]'))
        build_own_image(podman)
        self.assertEqual(output(leasehold(), "--version").strip(), podman("run", "--rm", own_image(), "--version"))
        self.assertIn("ls --subscribers", podman("inspect", "--format", "{{json .HealthCheck}}", own_image()))


@needs_namespaces
class WithDocker(unittest.TestCase):
    files = "Config/compose.yaml"

    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.docker = docker_with_images(cls.space, ["python:3-slim"])

    def tearDown(self):
        self.docker.shell("sh", "-c", "docker ps -aq | xargs -r docker rm -f; docker volume ls -q | xargs -r docker volume rm")

    def start(self, *options, arguments=()):
        self.docker("rm", "--force", "node", check=False)
        self.docker("run", "--detach", "--name", "node", "--network", "none", "--read-only", *VOLUMES, *options, own_image(),
                    *arguments)
        wait_until(lambda: self.docker("inspect", "--format", "{{.State.Health.Status}}", "node") == "healthy",
                   lambda: f"a healthy container: {self.log()}", 30, 0.3)

    def log(self):
        return self.docker.shell("sh", "-c", "docker logs node 2>&1")

    def ask(self, *arguments, check=True):
        return self.docker("exec", "node", "leasehold", *arguments, check=check)

    def policy(self, *arguments):
        return json.loads(self.ask("show", "--json", *arguments))["policy"]

    def test_the_base_lacks_what_the_public_one_lacks_and_the_image_has_authorities(self):
        def has(image, path):
            return self.docker("run", "--rm", "--network", "none", "--entrypoint", "ls", image, path, check=False)

        for path in ("/etc/ssl/certs/ca-certificates.crt", "/usr/bin/curl", "/usr/bin/systemctl"):
            self.assertEqual("", has(BASE, path))
        self.assertTrue(has(own_image(), "/etc/ssl/certs/ca-certificates.crt"))

    def test_a_variable_or_an_argument_is_a_whole_set_up_for_any_user(self):
        for options, arguments in ((["-e", "LEASEHOLD_CACHE=blobs:ttl=3d"], []),
                                   (["--user", UNKNOWN_USER], ["node", "--cache", "blobs:ttl=3d"])):
            self.start(*options, arguments=arguments)
            self.assertEqual(("3d", []), (self.policy()["ttl"], self.policy()["subscribers"]))
            self.assertNotIn(" warning ", self.log())
            self.tearDown()

    def test_the_command_of_the_manual_starts_a_node(self):
        (command,), _ = blocks("docs/containers.md", "How the image is configured")
        self.docker("run", "--detach", "--name", "node", "--network", "none", *command.split()[2:])
        wait_until(lambda: "7d" in self.ask("show", "--cache", "blobs", check=False), lambda: f"the cache: {self.log()}", 30, 0.3)

    def test_the_set_up_of_earlier_releases_keeps_its_cache_its_data_and_its_janitor(self):
        self.start(arguments=["node", "--config-file", USUAL_FILE])
        self.ask("hit", "ab/cd", "--cache", "ccache")
        self.start("-e", "LEASEHOLD_CACHE=ccache")
        self.assertEqual(["janitor-ccache"], self.policy()["subscribers"])
        self.assertNotIn("size", self.policy(), "a new image brings no new way to delete")
        self.assertIn("ab/cd", self.ask("ls"))
        self.assertIn("hits.sock", self.docker("exec", "node", "ls", "/run/leasehold"))
        self.assertNotIn("is ignored", self.log())
        self.assertIn("remove it from the cache's setting `subscribers`", self.ask("doctor", check=False))
        self.start("-e", "LEASEHOLD_CACHE=ccache:ttl=1d")
        self.assertIn("ab/cd", self.ask("ls"))

    def test_a_mounted_file_wins_and_is_followed(self):
        file = self.space / "own.yaml"
        file.write_text("data-dir: /var/lib/leasehold\nsidecar: {api: 'unix:/run/leasehold/own.sock', caches: {own: {ttl: 2d}}}\n")
        file.chmod(0o644)
        self.start("-e", "LEASEHOLD_CACHE=blobs:ttl=3d", "--volume", f"{file}:{USUAL_FILE}:ro")
        own = ["--cache", "own", "--api", "unix:/run/leasehold/own.sock"]
        self.assertEqual("2d", self.policy(*own)["ttl"])
        self.assertIn("LEASEHOLD_CACHE is ignored", self.log())
        file.write_text(file.read_text().replace("2d", "4d"))
        wait_until(lambda: self.policy(*own)["ttl"] == "4d", "the new TTL")

    def test_a_folder_in_a_new_volume_is_cleaned(self):
        folder = ["--volume", "files:/var/cache/leasehold/ccache", "--user", UNKNOWN_USER]
        self.start(*folder, arguments=["node", "--config-file", "/usr/share/leasehold/leasehold.yaml"])
        self.docker("exec", "node", "touch", "/var/cache/leasehold/ccache/object")
        wait_until(lambda: self.ask("evict", "object", check=False), "the entry")
        wait_until(lambda: not self.docker("exec", "node", "ls", "/var/cache/leasehold/ccache"), "the deletion")
        self.start(*folder, arguments=["watch", "/var/cache/leasehold/ccache", "--ttl", "2d", "--yes"])
        wait_until(lambda: '"ttl":"2d"' in self.ask("show", "--json", check=False), lambda: f"the watch: {self.log()}")

    def test_compose_as_it_is_shipped(self):
        def paste(commands, **variables):
            return in_checkout(self.docker, commands, COMPOSE_FILE="Config/compose.yaml", **variables)

        def ask(words):
            return paste(f"docker compose exec -T leasehold leasehold {words}")

        def blobs():
            return set(paste("docker compose exec -T server ls /var/tmp/blobs").split())

        (start,), _ = blocks("docs/containers.md", "With Compose")
        (save, restore, *_), _ = blocks("docs/containers.md", "Back up and restore")
        own = {"CCACHE_DIR": self.space / "ccache", "CCACHE_REMOTE_STORAGE": "http://127.0.0.1:8090", "CCACHE_RESHARE": 1}
        printed = paste(start.replace("/tmp/hello", f"{self.space}/hello"), TTL="20s", CCACHE_DIR=own["CCACHE_DIR"])
        self.assertEqual({"✓"}, set(re.findall(r"(?m)^([✓✗!])  ", printed)), printed)
        used = blobs()
        paste("echo 'int idle;' >idle.c; ccache gcc -c idle.c", **own)
        self.assertLess(used, blobs())

        def has_lost_only_the_idle():
            paste(f"ccache gcc -c {self.space}/hello.c -o {self.space}/hello.o", **own)
            self.assertLessEqual(used, blobs())
            return blobs() == used

        wait_until(has_lost_only_the_idle, "the callback", 60, 1)
        ask("pin '*'")
        socket = self.docker("volume", "inspect", "--format", "{{.Mountpoint}}/api.sock", "build-cache_sockets")
        paste(f"curl -fsS --unix-socket {socket} -X POST http://s/v1/pipelines/build-7/cancel")
        wait_until(lambda: "build-7" in paste(quoted("docs/containers.md", "compose logs")), "the cancel")
        self.assertEqual({"✓"}, set(re.findall(r"(?m)^([✓✗!])  ", ask("doctor"))))
        paste(save)
        ask("unpin '*'")
        ask("pin later")
        paste(f"docker compose stop leasehold\n{save}mv backup.db whole.db; head -c 9000 whole.db >backup.db")
        paste(f"set +e\n{restore}mv whole.db backup.db")
        self.assertIn("later", ask("pin"))
        self.assertIn("restored", paste(restore))
        self.assertIn("*", ask("pin"))
        self.assertEqual(len(used), ask("ls").count("live"))
        self.assertNotIn("later", ask("pin"))
        self.wait_until_well()

    def compose(self, words, **changes):
        """`changes` are those of an override file, and stay for the later calls."""
        if changes:
            (self.space / "override.json").write_text(json.dumps(changes))
            self.files = "Config/compose.yaml:override.json"
        return in_checkout(self.docker, f"docker compose {words}", COMPOSE_FILE=self.files)

    def doctor(self):
        return self.compose("exec -T leasehold leasehold doctor 2>&1 || true")

    def wait_until_well(self):
        wait_until(lambda: re.fullmatch(r"(✓.*\n?)+", self.doctor()), self.doctor, 20, 1)

    def evict_the_blob(self):
        """Asks again, because the server keeps a blob until a second after it has reported the upload."""
        def is_deleted():
            self.compose("exec -T leasehold leasehold evict blob 2>&1 || true")
            return "cached-blob" not in self.compose("exec -T server ls /var/tmp/blobs")

        self.assertIn("cached-blob", self.compose("exec -T server ls /var/tmp/blobs"))
        wait_until(is_deleted, "the deletion", 20, 1)

    def request(self, *options):
        return self.docker.shell("curl", "-fsS", "--retry", 30, "--retry-all-errors", "--retry-delay", 1, *options, f"{URL}/blob")

    def test_the_server_serves_through_kills_and_starts_beside_a_wrong_setting(self):
        self.compose("up --detach --wait")
        self.request("-X", "PUT", "-d", "x")
        asking = cache_traffic.command("ask", f"{URL}/blob", self.space / "stop")
        client = self.space.own(Background(self.space, "client", [*self.docker.inside, *asking]))
        for _ in range(3):
            self.wait_until_well()
            self.docker.shell("kill", "-KILL", self.docker("inspect", "--format", "{{.State.Pid}}", SIDECAR))
        self.wait_until_well()
        self.assertEqual("3", self.docker("inspect", "--format", "{{.RestartCount}}", SIDECAR))
        (self.space / "stop").touch()
        client.process.wait(60)
        self.assertEqual({"GET 200"}, set(json.loads(client.text())))
        self.compose("down")
        self.compose("up --detach", services={"leasehold": {"environment": {"LEASEHOLD_CACHE": "blobs:size=80Gi0"}}})
        self.assertEqual("x", self.request())
        self.assertNotEqual("healthy", self.docker("inspect", "--format", "{{.State.Health.Status}}", SIDECAR))
        self.compose("up --detach --wait", services={})
        self.wait_until_well()

    def test_all_volumes_on_one_small_disk(self):
        disk, names = self.space / "small", ("leases", "blobs", "sockets")
        in_checkout(self.docker, f"mkdir {disk}; mkfs.ext4 -q {disk}.image 200M; mount -o loop {disk}.image {disk}")
        self.docker.shell("mkdir", *(disk / name for name in names))
        self.compose("up --detach --wait", volumes={
            name: {"driver_opts": {"type": "none", "o": "bind", "device": f"{disk}/{name}"}} for name in names})
        self.request("-X", "PUT", "-d", "x")
        statuses = self.docker.shell(*cache_traffic.command("upload", URL, 600))
        self.assertEqual(cache_traffic.without_failures(600), json.loads(statuses))
        # The last uploads may be ahead of the evictions, and `doctor` is right that the node's disk is then nearly full.
        wait_until(lambda: "✗" not in self.doctor(), self.doctor, 3, 1)
        self.assertRegex(self.compose("exec -T leasehold leasehold doctor"), "/var/tmp/blobs: .* less than size=free=25MB")
        self.compose("down")
        self.docker.shell("dd", "if=/dev/zero", f"of={disk}/of-root", "bs=1k", check=False)
        self.compose("up --detach --wait")
        self.request("-X", "PUT", "-d", "x")

    def test_a_project_that_ran_the_former_file_keeps_its_blobs_and_is_told_to_forget_the_subscriber(self):
        self.compose("up --detach --wait", services=FORMER_SERVICES)
        self.request("-X", "PUT", "-d", "x")
        wait_until(lambda: re.search("engine-.* is connected", self.doctor()), self.doctor, 20, 1)
        self.compose("up --detach --wait", services={})
        self.assertEqual("x", self.request())
        step = wait_until(lambda: re.search("`(leasehold forget engine-.*?)`", " ".join(self.doctor().split())), self.doctor, 20, 1)
        self.compose(f"exec -T leasehold {step[1]}")
        self.wait_until_well()
        self.assertEqual("x", self.request())
        self.evict_the_blob()
        self.wait_until_well()

    def test_another_user_and_a_new_installation_on_the_old_leases(self):
        self.compose("up --detach --wait", services={"leasehold": {"user": UNKNOWN_USER}})
        self.request("-X", "PUT", "-d", "x")
        self.wait_until_well()
        self.evict_the_blob()
        self.request("-X", "PUT", "-d", "x")
        wait_until(lambda: "live" in self.compose("exec -T leasehold leasehold ls"), "the report", 20, 1)
        self.compose("down")
        self.docker("volume", "rm", "build-cache_blobs")
        self.compose("up --detach --wait")
        wait_until(lambda: "is empty, although the cache had entries" in self.doctor(), self.doctor, 20, 1)
        self.request("-X", "PUT", "-d", "x")
        self.evict_the_blob()
        self.assertNotIn("✗", self.doctor())
        self.compose("exec -T leasehold curl -fsS --unix-socket /run/leasehold/api.sock http://s/health")


if __name__ == "__main__":
    unittest.main()
