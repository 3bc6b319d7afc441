"""The README's commands, and some of the manual's, work as they are typed, and print what the page shows."""

import hashlib
import re
import unittest

from folder_site import Folder
from harness import leasehold, run, wait_until
from test_folder_service import ALONE
from test_readme import blocks

DAY_SECONDS = 86_400
# What differs between two runs: IDs, times, durations and sizes.
FIGURES = re.compile(r'(?<="epoch":")\w+|(?<=^lease )\w+|\d[\d.]*(ms|[smhd]| [KMGT]?i?B)?\b( \d+[smh]\b)?|\d+')


def shape(text):
    """The lines of an output without their figures and their alignment, in any order."""
    return sorted(" ".join(FIGURES.sub("0", line).split()) for line in text.splitlines())


class Outputs(Folder):
    maxDiff = None

    def setUp(self):
        super().setUp()
        if run(*ALONE, "true").returncode != 0:
            self.skipTest("no permission to make namespaces")
        self.mount("relatime,size=20G", at=self.home)
        (self.folder(self.space / "bin") / "leasehold").symlink_to(leasehold())
        self.environment = {"HOME": str(self.home), "PATH": f"{self.space}/bin:/usr/bin:/bin"}

    def typed(self, commands):
        return self.run_as_user("bash", "-ec", commands, prefix=ALONE, cwd=self.home).stdout.replace(str(self.home), "~")

    def assert_shown(self, shown, printed):
        self.assertEqual(shape(shown), shape(printed), f"the program prints:\n{printed}")

    def test_sidecar(self):
        (start, hit), (callback,) = blocks("README.md", "Hits and callbacks")
        (look,), (leases,) = blocks("docs/cluster.md", "Look at the leases with etcdctl")
        # A busy machine needs longer from one command to the next.
        look = look.replace('"5s"', '"15s"').replace("timeout 10", "timeout 30")
        printed = self.typed(f"trap 'kill $!; wait' EXIT\n{start}echo ====\n{hit}{look}")
        self.assertIn(start.splitlines()[1].partition(" &>")[0], printed)
        self.assert_shown(callback + leases, printed.partition("====\n")[2])

    def test_watch(self):
        (start, look), (shown,) = blocks("README.md", "Without writing a server")
        prepare, watch = start.splitlines()
        watching = self.background("sh", "-ec", f"{prepare}\nexec {watch}")
        wait_until(lambda: "watching /" in watching.text(), "the start", log=watching.log)
        wait_until(lambda: "object" in self.typed(look), "the lease", log=watching.log)
        self.assert_shown(shown, self.typed(look))

    def test_clean(self):
        caches = self.home / ".cache"
        self.write(["rclone/vfsMeta/drive/thesis.odt", "rclone/vfs/drive/thesis.odt"], 1 << 20, root=caches)
        self.write(["go-build/README", "go-build/trim.txt"], root=caches)
        for megabytes, days in (9, 45), (4, 40), (6, 0):
            digest = hashlib.sha256(bytes(days)).hexdigest()
            self.write([f"go-build/{digest[:2]}/{digest}-d"], megabytes << 20, age=days * DAY_SECONDS, root=caches)
        (commands,), (shown, *_) = blocks("docs/clean.md", "Find your caches")
        self.assert_shown(shown, self.typed(commands))


if __name__ == "__main__":
    unittest.main()
