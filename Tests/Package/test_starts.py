"""All that we ship starts and answers: the image with Compose, the pods of each manifest, and the installed package.

This is the short form of test_container_image, test_kubernetes and test_fresh_debian. Nothing here depends on a TTL."""

import os
import re
import unittest

from booted_machine import Machine
from container_images import STAND_INS, docker_with_images, in_checkout, wait_for_success
from debian_package import built, output
from docker_pods import started_pods
from harness import REPOSITORY, Workspace, leasehold, wait_until
from privileges import needs_namespaces
from shipped import CONFIG
from task_pages import EARLIER, blocks, fenced, filled

SERVER_URL = "http://127.0.0.1:8090"
SIDECAR = "build-cache-leasehold-1"
INSTALL_SECONDS = 120


@needs_namespaces
class Containers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        space = Workspace()
        cls.addClassCleanup(space.close)
        cls.docker = docker_with_images(space, STAND_INS)

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.addCleanup(self.remove_containers)

    def remove_containers(self):
        """Their logs go to the workspace, which keeps them after a failure."""
        for name in self.docker("ps", "--all", "--format", "{{.Names}}").split():
            (self.space / f"{name}.log").write_text(self.docker.shell("sh", "-c", f"docker logs {name} 2>&1"))
            self.docker("rm", "--force", "--volumes", name)
        self.docker("network", "prune", "--force")

    def test_the_compose_block_of_the_manual_stores_a_blob_and_the_doctor_finds_no_fault(self):
        (block,), _ = blocks("docs/containers.md", "With Compose")
        export, start, *build, doctor = filled(block, {"/tmp/hello": self.space / "hello"}).splitlines()

        def paste(*lines):
            return in_checkout(self.docker, "\n".join([export, *lines]), CCACHE_DIR=self.space / "ccache")

        def wait_for_line(words, pattern):
            wait_for_success(self.docker, ["sh", "-c", f"docker exec {SIDECAR} leasehold {words} | grep '{pattern}'"])

        paste(start)
        # Compose waits only for Leasehold, and on a busy machine the server may be later.
        wait_for_success(self.docker, ["curl", "-sS", f"{SERVER_URL}/absent"])
        wait_for_line("ls --subscribers", "callback-blobs@.* true ")
        paste(*build)
        wait_for_line("ls", "^live ")
        # A stall of the machine is a fault while it lasts.
        wait_for_success(self.docker, ["env", f"--chdir={self.docker.space}", "bash", "-ec", f"{export}\n{doctor}"])
        self.assertEqual("0", self.docker("inspect", "--format", "{{.RestartCount}}", SIDECAR))

    def test_leasehold_calls_a_server_in_another_container_also_after_both_were_replaced(self):
        (file,) = fenced(EARLIER, "Between two containers", "yaml")
        self.docker.space.path.joinpath("called.yaml").write_text(file)
        compose = "docker compose --file called.yaml"
        ask = "docker exec called-cache-leasehold-1 leasehold"

        def wait_for(command):
            wait_for_success(self.docker, ["sh", "-c", command])

        in_checkout(self.docker, f"{compose} up --detach --wait")
        wait_for(f"curl -fsS -X PUT -d 1 {SERVER_URL}/used {SERVER_URL}/bad")
        wait_for(f"{ask} ls | grep '^live .* bad$'")
        in_checkout(self.docker, f"{compose} up --detach --wait --force-recreate --timeout 1")
        wait_for(f"curl -fsS {SERVER_URL}/used && {ask} evict bad")
        wait_for(f"curl -sS -w '%{{http_code}}' {SERVER_URL}/bad | grep 404")
        wait_for(f"{ask} doctor && {ask} doctor | grep 'callback.sock; no event waits'")
        wait_for(f"[ $({ask} ls --subscribers | grep -c callback-) = 1 ]")

    def secrets(self, section, certificates):
        """Issues the certificates as this section of the manual does. `certificates` has the name of each Secret's one."""
        (commands,), _ = blocks("docs/containers.md", section)
        issuing = "\n".join(line for line in commands.splitlines() if "leasehold pki" in line)
        authority = self.space / "ca"
        output("bash", "-ec", f'leasehold() {{ "$program" "$@"; }}\n{issuing}',
               environment={"program": os.path.abspath(leasehold()), "ca": str(authority)})
        secrets = {}
        for secret, name in certificates.items():
            files = {"ca.crt": "ca.crt", "tls.crt": f"{name}.crt", "tls.key": f"{name}.key"}
            secrets[secret] = {key: (authority / file).read_text() for key, file in files.items()}
        return secrets

    def check_pods(self, file, secrets, names):
        server = {"callback-server": (REPOSITORY / "Examples/callback-server").read_text()}
        pods = started_pods(self.docker, file, secrets | {"callback-server": server})
        self.assertEqual(names, [pod.name for pod in pods])
        for pod in pods:
            pod.wait_until_ready()
            wait_for_success(self.docker, ["docker", "exec", f"{pod.name}-leasehold", "leasehold", "ls"])

    def test_the_pod_with_tls_passes_its_probes(self):
        self.check_pods("pod.yaml", self.secrets("In a pod, with TLS", {"cache-tls": "cache"}), ["cache-0"])

    def test_three_members_and_the_pod_of_their_server_pass_their_probes(self):
        secrets = self.secrets("Three members", {"leasehold-member": "member", "leasehold-client": "client"})
        self.check_pods("cluster.yaml", secrets, ["leasehold-0", "leasehold-1", "leasehold-2", "blobs-0"])

    def test_the_pod_with_nginx_passes_its_probes(self):
        self.check_pods("kubernetes.yaml", {}, ["build-cache-0"])

    def test_no_other_file_names_the_image(self):
        files = {path.name for path in CONFIG.glob("*.yaml") if re.search(r"image: leasehold\b", path.read_text())}
        self.assertEqual({"compose.yaml", "pod.yaml", "cluster.yaml", "kubernetes.yaml"}, files)


@needs_namespaces
class InstalledPackage(unittest.TestCase):
    """On a copy of this machine. The build of the image shows that a minimal Debian gets all that the package needs."""

    def test_its_service_starts_and_gives_a_new_file_a_lease(self):
        space = Workspace()
        self.addCleanup(space.close)
        machine = Machine(space, options=[f"--bind-ro={built()}:/packages/{built().name}"])
        (install,), _ = blocks("docs/install.md", "Install the package")
        machine.check(f"cd /packages && {install}", INSTALL_SECONDS)
        self.assertEqual("active\n", machine.check("systemctl is-active leasehold-node"))
        machine.check("install -o leasehold /etc/hosts /var/cache/leasehold/ccache/object")
        wait_until(lambda: re.search(r"(?m)^live .* object$", machine.run("leasehold ls").stdout),
                   lambda: f"the entry ({machine.run('journalctl --unit leasehold-node').stdout})")
        wait_until(lambda: machine.run("leasehold doctor").returncode == 0,
                   lambda: f"no fault ({machine.run('leasehold doctor').stdout})")


if __name__ == "__main__":
    unittest.main()
