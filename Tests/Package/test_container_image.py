"""The steps of Config/Containerfile, on a fresh Debian 12 and without a container engine."""

import os
import re
import shlex
import unittest

import yaml
from debian_package import built, fresh_debian, output
from harness import REPOSITORY, Background, Workspace, run, wait_until

INSTALL_SECONDS = 300


def instructions():
    """The instructions of the file, as pairs of a word and its text."""
    text = (REPOSITORY / "Config" / "Containerfile").read_text().replace("\\\n", " ")
    return [tuple(line.split(maxsplit=1)) for line in text.splitlines() if line and not line.startswith("#")]


@unittest.skipUnless(os.geteuid() == 0, "only root can start a system in a container")
class ContainerImage(unittest.TestCase):
    def test_its_steps_make_a_node(self):
        space = Workspace()
        self.addCleanup(space.close)
        steps = instructions()
        self.assertEqual(["FROM", "COPY", "RUN", "USER", "VOLUME", "ENTRYPOINT", "CMD"], [word for word, _ in steps])
        values = dict(steps)
        self.assertEqual("debian:12-slim", values["FROM"])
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
        chroot = f"chroot --userspec={values['USER']} {image}/root"
        # With a network of its own, as in a container.
        start = f"ip link set lo up; exec {chroot} {shlex.join(words)}"
        space.own(Background(space, "node", [*inside, f"exec unshare --net bash -c {shlex.quote(start)}"]))
        shown = f"{chroot} leasehold show --api unix:/run/leasehold/api.sock --cache ccache --json"
        wait_until(lambda: '"ttl":"7d"' in run(*inside, shown).stdout, "the node's start", log=space / "node.log")


if __name__ == "__main__":
    unittest.main()
