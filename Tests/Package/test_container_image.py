"""Config/Containerfile on a fresh Debian 12: step by step without a container engine, and with podman as the manual says."""

import os
import re
import shlex
import unittest

import yaml
from container_engines import Podman
from debian_package import built, fresh_debian, output
from harness import REPOSITORY, Background, Workspace, leasehold, run, wait_until
from privileges import needs_namespaces
from task_pages import blocks

INSTALL_SECONDS = 300
UNKNOWN_USER = "4321:4321"


def instructions():
    """The instructions of the file, as pairs of a word and its text."""
    text = (REPOSITORY / "Config" / "Containerfile").read_text().replace("\\\n", " ")
    return [tuple(line.split(maxsplit=1)) for line in text.splitlines() if line and not line.startswith("#")]


@needs_namespaces
class ContainerImage(unittest.TestCase):
    def test_the_commands_of_the_manual_build_it(self):
        (commands,), _ = blocks("docs/install.md", "Containers")
        space = Workspace()
        self.addCleanup(space.close)
        podman = Podman(space, megabytes=2_048).start()
        # By default, a build asks for higher limits than some machines grant.
        settings = podman.outside("/etc/containers/containers.conf")
        settings.write_text(settings.read_text().replace("ulimits = []", 'ulimits = ["nproc=4096:4096", "nofile=1024:1024"]'))
        # The engine has no network. This Debian has the downloads of the build, and stands in for the base image.
        podman.shell("sh", "-c", f"tar -c -C {fresh_debian()} . | podman import - {dict(instructions())['ARG'].split('=')[1]}")
        output("cp", "-r", REPOSITORY / "Config", REPOSITORY / "Examples", space.path)
        shell = ["env", f"--chdir={space.path}", f"LEASEHOLD={os.path.abspath(leasehold())}", "DPKG_DEB_COMPRESSOR_TYPE=none",
                 "BUILDAH_ISOLATION=chroot", "bash", "-ec"]
        package, build = commands.splitlines()
        # The engine's namespaces hide the list of installed packages.
        output(*shell, package, seconds=INSTALL_SECONDS)
        podman.shell(*shell, build)
        self.assertEqual(output(leasehold(), "--version").strip(), podman("run", "--rm", "leasehold", "--version"))

    def test_its_steps_make_an_image_that_any_user_can_run(self):
        space = Workspace()
        self.addCleanup(space.close)
        steps = instructions()
        self.assertEqual(["ARG", "FROM", "COPY", "RUN", "ENV", "USER", "VOLUME", "ENTRYPOINT", "CMD"], [word for word, _ in steps])
        values = dict(steps)
        self.assertEqual(("BASE=debian:12-slim", "$BASE"), (values["ARG"], values["FROM"]))
        pattern, folder = values["COPY"].split()
        self.assertTrue(built().match(pattern))

        # The namespace lives as long as the process, and with it the image.
        image, debian = space / "image", fresh_debian()
        image.mkdir()
        holder = space.own(Background(space, "namespace", ["unshare", "--mount", "sleep", "infinity"]))
        inside = ["nsenter", "--target", holder.process.pid, "--mount", "bash", "-ec"]
        outside, namespace = os.readlink("/proc/self/ns/mnt"), f"/proc/{holder.process.pid}/ns/mnt"
        wait_until(lambda: os.readlink(namespace) != outside, "a namespace of its own")
        output(*inside, f"""
            mount -t tmpfs tmpfs {image}
            mkdir {image}/upper {image}/work {image}/root
            mount -t overlay overlay -o lowerdir={debian},upperdir={image}/upper,workdir={image}/work {image}/root
            mount -t proc proc {image}/root/proc
            cp {built()} {image}/root{folder}
        """)
        output(*inside, f"chroot {image}/root sh -c {shlex.quote(values['RUN'])}", seconds=INSTALL_SECONDS)
        left = output(*inside, f"ls {image}/root{folder} {image}/root/var/lib/apt/lists")
        self.assertNotIn("leasehold", left)
        settings = output(*inside, f"cat {image}/root/etc/leasehold/leasehold.yaml")
        self.assertIn("listen-client-urls: http://127.0.0.1:2379", settings)
        for name in ("leasehold.yaml", "sidecar.yaml"):
            sidecar = yaml.safe_load(output(*inside, f"cat {image}/root/etc/leasehold/{name}"))["sidecar"]
            self.assertNotIn("root", sidecar["caches"]["ccache"], "a new image brings no new way to delete")
            self.assertEqual("/run/leasehold/hits.sock", sidecar["syslog"])

        words = [word for name in ("ENTRYPOINT", "CMD") for word in re.findall(r'"([^"]*)"', values[name])]
        volumes = " ".join(f"{image}/root{path}" for path in values["VOLUME"].split())

        def assert_serves(user, command, flags):
            output(*inside, f"find {volumes} -mindepth 1 -delete")
            chroot = f"env HOME=/ {values['ENV']} chroot --userspec={user} {image}/root"
            # With a network of its own, as in a container.
            start = f"ip link set lo up; exec {chroot} {command}"
            server = space.own(Background(space, "server", [*inside, f"exec unshare --net bash -c {shlex.quote(start)}"]))
            shown = f"unshare --net {chroot} leasehold show {flags} --json"
            wait_until(lambda: '"ttl":"7d"' in run(*inside, shown).stdout, f"`{command}` as {user}", log=server.log)
            server.stop()

        for user in (values["USER"], UNKNOWN_USER):
            assert_serves(user, shlex.join(words), "--api unix:/run/leasehold/api.sock --cache ccache")
        output(*inside, f"mkdir {image}/root/srv/blobs; chown {UNKNOWN_USER} {image}/root/srv/blobs")
        assert_serves(UNKNOWN_USER, "leasehold watch /srv/blobs --ttl 7d --yes", "--cache blobs")


if __name__ == "__main__":
    unittest.main()
