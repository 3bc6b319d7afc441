"""The interfaces of the last release still exist: CONTRIBUTING.md describes how names change."""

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
        self.release = promises.last_release()
        self.promised = promises.read(self.release)

    def check(self, present):
        broken = promises.broken(self.promised, present)
        self.assertEqual([], broken, "\n" + "\n".join(broken))

    def test_the_program_offers_what_the_last_release_offered(self):
        with Present() as present:
            self.check(present.lists(self.release.name, self.promised))

    def test_the_libraries_offer_what_those_of_the_last_release_offered(self):
        if not libraries.are_built():
            self.skipTest("the program stands alone, without the modules of the libraries")
        self.check(libraries.lists())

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
