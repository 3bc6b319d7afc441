"""A deletion needs evidence: what no profile knows stays unless it has a tag or the user names it, and the output names it."""

import json
import os
import shlex
import sqlite3
import unittest

from folder_site import DAY, as_user, names, needs_root
from harness import leasehold
from privileges import require_namespaces
from test_clean import Once

MIB = 1 << 20
OLD = 40 * DAY


def digests(folder, count):
    return [f"{folder}{number * 37 % 256:02x}/{number + 1:032x}" for number in range(count)]


class CacheHome(Once):
    def setUp(self):
        super().setUp()
        self.root = self.folder(self.home / ".cache")
        self.kept = self.write(["rclone/vfs/remote/backup.tar.gz", "rclone/vfsMeta/remote/backup.tar.gz"], 2 * MIB, age=OLD)
        self.kept += self.write(["vim/undo/%notes.txt", "passwords.ini", *names("history/", 20)], age=OLD)
        self.kept += self.write(digests("lfs/objects/", 20), age=OLD)
        self.blobs = self.write(digests("pictures/", 20), age=OLD)
        self.tag("pictures")
        self.environment_files = self.write(["poetry/envs/old/pyvenv.cfg", "poetry/envs/old/lib/a.py"], age=OLD)
        self.kept += self.write(["poetry/envs/envs.toml", "poetry/artifacts/a.whl"], age=OLD)
        self.tagged = self.write(["tagged/CACHEDIR.TAG", "tagged/index.db", "tagged/data"])
        self.tag("tagged")
        self.run_as_user("find", self.root, "-depth", "-exec", "touch", "-d", "40 days ago", "{}", "+")
        self.going = self.blobs + self.environment_files + self.tagged

    def test_clean_takes_what_has_evidence_and_names_the_rest_with_its_flag(self):
        preview = self.clean("--ttl", "30d", "--dry-run")
        self.assertRegex(preview, r"4.0 MiB +kept +rclone stays because it has a database, an index or settings \(vfsMeta/\)")
        self.assertRegex(preview, "kept +history, lfs, poetry, passwords.ini, vim; --list")
        self.assertIn(f"leasehold clean {self.root}/rclone --unit file --ttl 30d\n", preview)
        self.clean("--ttl", "30d", "--yes")
        self.assertEqual(self.kept, self.present(self.kept + self.going))
        self.root /= "history"
        self.assertIn("deleted 20 of 20", self.clean("--ttl", "30d", "--yes"))

    def test_no_flag_for_the_cache_home_thins_out_a_programs_folder(self):
        self.clean("--yes", "--unit", "file")
        self.clean("--yes", "--set", "tools=off")
        self.assertEqual([path for path in self.kept if "/" in path], self.present(self.kept))

    def test_watch_does_the_same_and_doctor_says_that_its_limit_cannot_be_kept(self):
        self.watch("--cache", "c", "--data-dir", self.space / "s/leasehold/.cache", "--max-size", "1MB", ttl="30d")
        self.wait_gone(self.going)
        self.wait_for_finding("folder", "note", f"{self.root}/rclone stays", "vim", f"watch {self.root}/rclone --unit file")
        self.wait_for_finding("folder", "fault", "the size limit of 1MB cannot be kept")
        self.assertIn("nothing shows that it is a cache", self.command("why", self.root / "history/1", check=False))
        self.assertEqual(self.kept, self.present(self.kept))


class NamedFolders(Once):
    def database(self, name, rows):
        with as_user(), sqlite3.connect(self.root / name) as database:
            database.execute("create table files (name)")
            database.executemany("insert into files values (?)", [(row,) for row in rows])
        database.close()
        os.utime(self.root / name, (1.5, 1.5))

    def test_a_database_keeps_the_files_that_it_names_until_the_user_gives_a_unit(self):
        files = self.write(digests("files/", 30), size=8_192, age=OLD)
        self.database("library.sqlite", [os.path.basename(path) for path in files])
        self.assertIn("are not known to be a cache", self.clean("--max-size", "10kB", "--yes", code=5))
        self.assertEqual(files, self.present(files))
        self.clean("--unit", "file", "--yes")
        self.assertEqual([], os.listdir(self.root))

    def test_a_database_about_something_else_is_a_stray(self):
        self.write(digests("files/", 30), age=OLD)
        self.database("visits.sqlite", ["monday", "tuesday"])
        self.assertIn("visits.sqlite stays because", self.clean("--yes"))
        self.assertEqual(["visits.sqlite"], os.listdir(self.root))

    def test_a_job_leaves_no_half_of_a_package(self):
        files = self.write(["gems/a-1.0/lib/a.rb", "gems/a-1.0/lib/late.rb", "gems/a-1.0/words", "specifications/a-1.0.gemspec"])
        self.assertIn("kept", self.clean("--ttl", "0", "--", "cat", self.root / files[0]))
        self.assertEqual(files, self.present(files))

    def test_scan_gives_the_reason_that_keeps_named_units(self):
        self.write(["a/.git/HEAD", "a/file", "b/.git/HEAD", "b/file"], age=OLD)
        self.assertIn("source checkout", self.run_as_user(leasehold(), "scan", self.root, "--unit", "depth=1").stdout)

    def test_an_index_keeps_a_file_that_has_a_short_name_before_its_version(self):
        files = self.write(["org/own/1.0/own-1.0.jar", "org/own/1.0/local.repositories"], age=OLD)
        (self.root / files[1]).write_text("own-1.0.jar>=\n")
        blobs = self.write(names("blob", 20), age=OLD)
        self.clean("--yes")
        self.assertEqual(files, self.present(files + blobs))

    def test_a_script_in_an_empty_store_does_not_make_it_a_project(self):
        script = self.write(["cleanup.sh"])
        self.watch()
        self.wait_gone(self.write(names("blob", 30)))
        self.stay(script, ttls=0.5)

    def test_a_unit_of_the_last_release_is_not_the_users_word(self):
        store = self.write(["config", "index/1", "data/1"], age=OLD)
        unit = "leasehold-watch-c.service"
        self.watch(ttl="1s").stop()
        (self.server.data / "unit").write_text(unit)
        (self.folder(self.home / ".config/systemd/user") / unit).write_text('ExecStart="leasehold" "watch" "--unit=file"\n')
        self.environment.pop("XDG_CONFIG_HOME", None)
        self.watch("--unit=file", ttl="1s")
        self.stay(store, ttls=0.7)
        self.server.stop()
        self.watch("--unit", "file", ttl="1s")
        self.wait_gone(store)

    @needs_root
    def test_the_home_of_a_service_may_be_a_cache_but_its_keys_and_its_programs_folders_are_not(self):
        kept = self.write([".ssh/authorized_keys", ".config/app/rc", ".bashrc", ".cache/app/a", ".cache/app/b"], age=OLD)
        blobs = self.write(names("blob", 5), age=OLD)
        accounts = self.space / "passwd"
        accounts.write_text(f"runner:x:998:998::{self.root}:/bin/sh\n")
        script = 'mount --bind "$0" /etc/passwd; exec "$@"'
        as_root = ["unshare", "--mount", "sh", "-ec", script, accounts, leasehold(), "clean", "--yes"]
        require_namespaces()
        self.as_root(*as_root, self.root / ".cache")
        self.as_root(*as_root, self.root)
        self.assertEqual(kept, self.present(kept + blobs))
        self.root /= ".ssh"
        self.assertIn("personal files", self.clean("--unit", "file", "--yes", code=1))


class Scan(Once):
    def scan(self, *arguments):
        return self.run_as_user(leasehold(), "scan", *arguments).stdout

    def rows(self, *arguments):
        return {row["place"]: row for row in map(json.loads, self.scan("--json", *arguments).splitlines())}

    def age(self, folder):
        self.run_as_user("find", folder, "-depth", "-exec", "touch", "-d", "40 days ago", "{}", "+")

    def assert_commands_delete_their_rows(self, rows):
        """Returns the places of the rows that have a command."""
        cleaned = []
        for place, row in rows.items():
            if row["command"].startswith("leasehold clean") and not row["command"].endswith("--dry-run"):
                done = self.run_as_user(leasehold(), *shlex.split(row["command"])[1:], "--yes", "--json")
                self.assertEqual(row["unused_7d"], json.loads(done.stdout)["deleted_bytes"], row)
                self.assertGreater(row["unused_7d"], 0, row)
                cleaned.append(place)
        return sorted(cleaned)

    def test_the_command_of_a_build_folder_deletes_nothing_else(self):
        kept = self.write(["app/package.json", "thesis/one.tex", "thesis/plot.pdf", "hello/main.c", "notes/todo"])
        kept += self.write(["envs/premkvirtualenv", "envs/postmkvirtualenv", "envs/initialize"])
        going = self.write(["app/node_modules/.package-lock.json", "envs/a/pyvenv.cfg", "envs/b c/pyvenv.cfg"], 8_192)
        self.age(self.root)
        self.assertRegex(self.scan(self.root), "npm .*/app --only node_modules --unit projects\n")
        self.assertEqual(3, len(self.assert_commands_delete_their_rows(self.rows(self.root))))
        self.assertEqual(kept, self.present(kept + going))

    def test_the_command_of_a_store_leaves_the_other_rows_in_it_alone(self):
        self.write([*names("blob", 20), "npm/_cacache/index-v5/00/00/" + "0" * 60])
        self.tag(".")
        self.age(self.root)
        self.assertEqual(2, len(self.assert_commands_delete_their_rows(self.rows(self.root))))

    def test_a_named_folder_without_evidence_gets_only_a_dry_run(self):
        files = self.write(names("chunk", 20), 8_192, age=OLD)
        self.assertRegex(
            self.scan(self.root),
            f"160.0 KiB +160.0 KiB .* leasehold clean {self.root} --dry-run  # cannot tell whether this is a cache")
        self.assertEqual([], self.assert_commands_delete_their_rows(self.rows(self.root)))
        self.assertIn("Leasehold cannot verify that", self.clean("--dry-run"))
        self.assertEqual(files, self.present(files))
        self.tag(".")
        self.assertNotIn("Leasehold cannot verify that", self.clean("--dry-run"))

    def fill_home(self):
        """Returns the files that `clean --all` keeps, and those that it deletes."""
        self.root = self.home
        kept = self.write([".cache/editor/history", ".local/share/game/save", ".tool/model", ".config/app/data"], 2 * MIB)
        kept += self.write([".local/share/pipx/venvs/a/pyvenv.cfg", ".cache/go-build/README", *digests(".cache/pictures/", 9)])
        going = self.write([f".cache/go-build/00/{0:064}-d", ".cache/poetry/envs/a/pyvenv.cfg", ".virtualenvs/a/pyvenv.cfg"], 8_192)
        self.tag(".cache/pictures")
        self.age(self.home)
        return kept, going

    def test_it_shows_unknown_folders_a_total_and_the_free_space(self):
        self.fill_home()
        table = self.scan()
        for place in (".cache/editor", ".local/share/game", ".tool"):
            self.assertRegex(table, rf"\(unknown\) +~/{place} +2.0 MiB +2.0 MiB .* clean ~/{place} --dry-run  # cannot tell")
        self.assertRegex(table, r"(?s)~/.config +2.0 MiB.*\ntotal +8.\d MiB .*\nThe disk of .* has .* free")
        places = [".cache/go-build", ".cache/pictures", ".cache/poetry/envs/a", ".virtualenvs/a"]
        self.assertEqual([f"{self.home}/{place}" for place in places], self.assert_commands_delete_their_rows(self.rows()))

    def test_all_cleans_the_caches_of_known_tools_and_nothing_else(self):
        kept, going = self.fill_home()
        self.assertIn("Together: deleted 3 entries", self.run_as_user(leasehold(), "clean", "--all", "--yes").stdout)
        self.assertEqual(kept, self.present(kept + going))
        self.assertIn("--all finds the caches by itself", self.clean("--all", code=64))


if __name__ == "__main__":
    unittest.main()
