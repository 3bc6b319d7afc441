"""Consent covers one resolved path: a link that appears or changes later does not lead a janitor into another folder."""

import re
import unittest

from folder_site import DAY, TRASH, Folder, names, state_of
from harness import leasehold


class Links(Folder):
    def setUp(self):
        super().setUp()
        self.root = self.folder(self.space / "own/c")
        self.other = self.folder(self.space / "other/c")
        self.documents = self.write(names("document", 5), age=400 * DAY, root=self.other)

    def swap(self, path, target):
        path.rename(self.space / "former")
        path.symlink_to(target)

    def assert_paused(self):
        self.wait_for_finding("hearing", "fault", f"leads to {self.other}")
        self.stay(self.documents)

    def restart(self):
        self.server.stop()
        self.server.spawn().wait_for(lambda: "--agree" in self.server.text() and self.server.serves(), "the pause")

    def test_a_link_in_place_of_the_folder_pauses_the_watch_until_the_user_agrees(self):
        self.watch()
        self.command("pin", self.documents[0])
        before = state_of(self.other)
        self.swap(self.root, self.other)
        self.assert_paused()
        for _ in range(2):
            self.restart()
        self.assert_paused()
        command = re.search("`leasehold (watch .* --agree)`", self.findings("hearing"))[1].split()
        self.assertIn(f"leads to {self.other}", self.run_as_user(leasehold(), *command, check=False).stdout)
        self.assertEqual(before, state_of(self.other))
        self.run_as_user(leasehold(), *command, "--yes")
        self.wait_gone(self.documents[1:])
        self.server.stop()
        self.server.start()
        self.wait_gone(self.write(["later"]))
        self.assertEqual(self.documents[:1], self.present(self.documents))

    def test_a_link_above_the_folder_counts_too_and_a_trash_is_not_consent(self):
        self.watch().stop()
        self.folder(self.other / TRASH)
        self.swap(self.root.parent, self.other.parent)
        self.restart()
        self.assert_paused()
        self.root.parent.unlink()
        (self.space / "former").rename(self.root.parent)
        self.wait_gone(self.write(["unused"]))

    def test_a_folder_that_was_a_link_works_until_the_link_changes(self):
        self.swap(self.root, self.folder(self.space / "disk/c"))
        self.watch().stop()
        self.server.start()
        self.wait_gone(self.write(["unused"]))
        self.root.unlink()
        self.root.symlink_to(self.other)
        self.restart()
        self.assert_paused()

    def test_a_node_does_not_follow_a_new_link(self):
        self.node(root=self.root)
        self.wait_gone(self.write(["unused"]))
        self.swap(self.root, self.other)
        self.assert_paused()


if __name__ == "__main__":
    unittest.main()
