"""A build folder stays while a unit in it is used, although its tool touches nothing else in the folder."""

import unittest

from folder_site import DAY, Folder, needs_root
from harness import leasehold

UNIT_BYTES = 1 << 20
# Two of the three units have to go.
LIMIT = "1800KiB"
PROJECTS = ("--unit", "projects")


class UsedUnits(Folder):
    """The project `hot` has a used and an unused unit, and `old` an unused one. The other files of `hot` are the oldest."""

    def unit(self, project, number, age):
        return self.write([f"{project}/.turbo/cache/{number:016}.tar.zst"], UNIT_BYTES, age)

    def fill(self, used_age):
        for project, age in (("hot", 20 * DAY), ("old", 15 * DAY)):
            self.write([f"{project}/package.json", f"{project}/.turbo/turbo-build.log"], age=age)
        self.unused = self.unit("hot", 1, 14 * DAY) + self.unit("old", 1, 13 * DAY)
        self.used = self.unit("hot", 2, used_age)

    def assert_only_the_used_unit_stays(self):
        self.wait_gone(self.unused)
        self.command("doctor")
        self.server.stop()
        self.assertEqual(self.used, self.present(self.used), self.server.text())

    def test_a_limit_after_a_read(self):
        self.fill(used_age=18 * DAY)
        self.watch(*PROJECTS, ttl="30d")
        self.wait(lambda: len(self.known()) == 5, "three units and two build folders")
        self.read(self.used[0])
        self.wait(lambda: any(self.entry(key)["idle"] < DAY for key in self.known()), "the hit")
        self.command("set", f"size={LIMIT}", "--yes")
        self.assert_only_the_used_unit_stays()

    def test_a_limit_at_the_first_start(self):
        self.fill(used_age=2 * DAY)
        self.watch(*PROJECTS, "--max-size", LIMIT, ttl="30d")
        self.assert_only_the_used_unit_stays()

    def test_a_limit_of_clean(self):
        self.fill(used_age=2 * DAY)
        self.run_as_user(leasehold(), "clean", self.root, *PROJECTS, "--max-size", LIMIT, "--yes")
        self.assertEqual(self.used, self.present(self.used + self.unused))

    def test_changed_rights_make_no_old_build_folder_recent(self):
        self.write(["hot/package.json", "old/pyproject.toml", "old/.mypy_cache/.gitignore"])
        used = self.unit("hot", 1, 2 * DAY)
        unused = self.write(["old/.mypy_cache/3.11/cache.db"], UNIT_BYTES)
        self.run_as_user("find", self.root / "old", "-exec", "touch", "-d", "40 days ago", "{}", "+")
        self.run_as_user("chmod", "-R", "g+w", self.root / "old")
        self.run_as_user(leasehold(), "clean", self.root, *PROJECTS, "--max-size", LIMIT, "--yes")
        self.assertEqual(used, self.present(used + unused))

    def test_the_ttl_at_the_first_start(self):
        self.fill(used_age=2 * DAY)
        self.watch(*PROJECTS, ttl="7d")
        self.assertIn("2 entries (2.0 MiB) had to be deleted at once", self.server.text())
        self.assert_only_the_used_unit_stays()

    def outlive_the_other_units(self):
        self.outlive(self.used, [*self.unused, "old/.turbo"], ttls=3)
        self.command("doctor")
        self.wait_gone(["hot/.turbo"])

    @needs_root
    def test_the_ttl_where_only_the_kernel_shows_a_read(self):
        self.mount("noatime")
        self.fill(used_age=0)
        self.watch(*PROJECTS)
        self.outlive_the_other_units()

    @needs_root
    def test_the_ttl_of_projects_that_arrive_later(self):
        self.mount("noatime")
        self.watch(*PROJECTS)
        self.fill(used_age=0)
        self.outlive_the_other_units()

    def test_a_read_makes_no_entry_of_a_folder_that_has_only_units(self):
        self.write(["hot/package.json"])
        (file,) = self.unit("hot", 1, 2 * DAY)
        self.watch(*PROJECTS, ttl="30d")
        (key,) = self.wait(self.known, "the unit")
        self.read(file)
        self.wait(lambda: self.entry(key)["idle"] < DAY, "the hit")
        self.assertEqual({key}, self.known())


if __name__ == "__main__":
    unittest.main()
