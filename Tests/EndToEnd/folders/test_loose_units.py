"""The three files of a task of Turborepo are one entry, whatever the folder is called."""

import json
import os
import unittest

from folder_site import DAY, Folder, needs_root
from harness import leasehold, run

ENDINGS = (".tar.zst", "-manifest.json", "-meta.json")


def files(tasks, endings=ENDINGS, folder=""):
    return [f"{folder}{task:016x}{ending}" for task in tasks for ending in endings]


def archives(tasks, folder=""):
    return files(tasks, ENDINGS[:1], folder)


class Turborepo(Folder):
    def hit_task(self, key):
        """While its outputs are unchanged, Turborepo only asks whether the archive exists."""
        if key.endswith(".json"):
            self.read(key)

    def test_archives_stay_while_only_the_other_files_are_read(self):
        self.write(files(range(10)))
        self.watch(ttl="1h")
        self.write(files(range(10, 20), folder="later/"))
        self.wait_known(archives(range(10)) + archives(range(10, 20), "later/"))
        used = files(range(3)) + files([10, 11], folder="later/")
        self.write(used)
        self.shorten_ttl()
        self.outlive(used, files(range(3, 10)) + files(range(12, 20), folder="later/"), self.hit_task)
        self.command("doctor")
        self.wait_gone(used)
        self.wait_known([])

    def test_clean_takes_whole_tasks_and_the_rest_of_one(self):
        self.write(files(range(200)) + files([200], ENDINGS[1:]), age=10 * DAY)
        for key in files(range(5), ENDINGS[2:]):
            os.utime(self.root / key)
        done = self.run_as_user(leasehold(), "clean", self.root, "--dry-run", "--json")
        self.assertEqual(201, json.loads(done.stdout)["entries"])
        self.run_as_user(leasehold(), "clean", self.root, "--yes")
        self.assertEqual(sorted(files(range(5))), sorted(os.listdir(self.root)))

    def test_no_file_goes_that_would_stay_by_itself(self):
        self.write(files(range(5)), age=10 * DAY)
        excluded, link = files([0], ENDINGS[2:]) + files([1], ENDINGS[2:])
        (self.root / link).unlink()
        (self.root / link).symlink_to(self.home)
        self.run_as_user(leasehold(), "clean", self.root, "--exclude", excluded, "--yes")
        self.assertEqual([excluded, link], self.present([excluded, link, *files(range(2, 5))]))

    def test_a_folder_whose_files_were_entries_keeps_their_uses_and_pins(self):
        self.write(files(range(5)), age=DAY)
        self.watch(ttl="30d", tools="off")
        self.wait_known(files(range(5)))
        (pinned,) = files([0], ENDINGS[2:])
        self.command("pin", pinned)
        self.server.stop()
        self.watch(ttl="30d", tools="auto")
        self.wait(lambda: self.known() - {pinned} == set(archives(range(5))), lambda: f"one entry for each task in {self.known()}")
        self.shorten_ttl()
        self.wait_gone(files(range(1, 5)))
        self.stay(files([0]), ttls=1)
        self.command("doctor")

    @needs_root
    def test_a_backup_keeps_no_task(self):
        self.rely_on_times()
        self.mount("noatime")
        self.watch(ttl="1h")
        self.write(files(range(20)))
        self.wait_known(archives(range(20)))
        self.assertEqual(0, run("sh", "-c", 'tar -cf - -C "$0" . | wc -c', self.root).returncode)
        self.wait(lambda: "as a backup does" in self.server.text(), "the line about the backup")


if __name__ == "__main__":
    unittest.main()
