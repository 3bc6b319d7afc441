"""The interfaces on which programs rely since a release still exist: CONTRIBUTING.md describes how names change."""

import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "Interface"))

import libraries
import pages
import promises
from present import Present


class Interface(unittest.TestCase):
    def setUp(self):
        self.releases = {folder.name: promises.read(folder) for folder in promises.releases()}
        released = {
            "a8973e8", "5c15c3d8", "2b5e4284", "9ed465c2", "cd3140e3", "69082a5b", "419b5869", "f1826b13", "c846c910", "0cf47428"}
        self.assertLessEqual(released, set(self.releases))

    def check(self, release, present):
        broken = promises.broken(self.releases[release], present)
        with self.subTest(release):
            self.assertEqual([], broken, "\n" + "\n".join(broken))

    def test_the_program_offers_what_releases_offered(self):
        with Present() as present:
            for release, promised in self.releases.items():
                self.check(release, present.lists(release, promised))

    def test_the_libraries_offer_what_those_of_releases_offered(self):
        if not libraries.are_built():
            self.skipTest("the program stands alone, without the modules of the libraries")
        declarations = libraries.lists()
        for release in self.releases:
            self.check(release, declarations)

    def test_what_has_left_or_changed_is_named_and_what_is_new_is_not(self):
        old = {"flags": promises.parse(["node --a  text  default 1", "node --b  flag", "node --c"])}
        new = {"flags": promises.parse(["node --a  text  default 2", "node --c  text", "node --d"])}
        first, second = promises.broken(old, new)
        self.assertIn("flags: node --a was 'default 1' and is 'default 2'", first)
        self.assertIn("flags: node --b has left", second)


class Manual(unittest.TestCase):
    def test_its_tables_are_those_of_this_program(self):
        self.assertEqual([], pages.differences(), "Tests/Interface/run --pages writes them again")

    def test_it_explains_every_setting_of_a_cache(self):
        text = (pages.FOLDER / "settings.md").read_text()
        self.assertEqual([], [name for name in pages.policy_settings() if f"\n| `{name}` |" not in text])


if __name__ == "__main__":
    unittest.main()
