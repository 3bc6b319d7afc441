"""The manual's server and the examples with a callback pass the same tests. test_swift_cache has the example in Swift."""

import unittest

import page_handlers
import pypi
from full_caches import DISK_BYTES, volume
from harness import REPOSITORY, Workspace
from privileges import require_namespaces
from shipped_servers import CACHE, Calls, Files, Reports, Site


def flags(test, replica):
    return ["--root", test.root, "--cache", CACHE, "--callback", replica.socket, "--sidecar", replica.sidecar.api_path,
            "--port", replica.port]


class OfTheManual(Reports, Calls, unittest.TestCase):
    """The page leaves the store to its reader."""

    def command(self, replica):
        return page_handlers.server_command(self.root, replica.socket, replica.sidecar.api_path, CACHE, replica.port)


class Python:
    def command(self, replica):
        return [pypi.PYTHON, REPOSITORY / "Examples/callback-server", *flags(self, replica)]


class InPython(Python, Reports, Calls, Files, unittest.TestCase):
    pass


class InGo(Reports, Calls, Files, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        tools = Workspace()
        cls.addClassCleanup(tools.close)
        cls.program = page_handlers.built_with_go(tools / "example", (REPOSITORY / "Examples/callback-server.go").read_text())

    def command(self, replica):
        return [self.program, *flags(self, replica)]


class InNode(Reports, Calls, Files, unittest.TestCase):
    has_drafts_during_uploads = False

    def command(self, replica):
        return ["node", REPOSITORY / "Examples/callback-server.js", *flags(self, replica)]


class OnASmallDisk(Python, Site, unittest.TestCase):
    """As in the container files."""

    def setUp(self):
        require_namespaces()
        super().setUp()
        self.root = volume(self.space, "small")

    def setting(self, name):
        return [f"{setting};disk={self.root}" for setting in super().setting(name)]

    def test_an_upload_that_is_larger_than_the_free_space_waits_for_room(self):
        self.seed("old", 68, DISK_BYTES // 80, 1)
        self.begin("size=free=10%")
        self.wait(lambda: self.node.totals(CACHE)["live"] == 68, "the list")
        self.assertEqual(201, self.server.request("PUT", "large", bytes(DISK_BYTES // 5))[0])
        self.assertGreater(len(self.stored()), 40)


if __name__ == "__main__":
    unittest.main()
