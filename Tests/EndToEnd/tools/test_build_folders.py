"""A build folder is deleted only with what its build has made, and not while a program needs it. The tools are real."""

import json
import os
import shutil
import unittest

from folder_site import DAY, ORDINARY, as_user, needs_root
from harness import leasehold, wait_until
from silent_server import end_silence, with_silent_mount
from test_clean import Once

LISTS = "cmake_minimum_required(VERSION 3.20)\nproject(app NONE)\n"
GIT = "git -c user.name=Test -c user.email=test@example.org"


class Projects(Once):
    def shell(self, script):
        variables = {"PATH": "/usr/bin:/bin", "TMPDIR": str(self.space.path)}
        return self.run_as_user("sh", "-ec", script, cwd=self.root, environment=variables).stdout

    def put(self, files):
        with as_user():
            for name, text in files.items():
                (self.root / name).parent.mkdir(parents=True, exist_ok=True)
                (self.root / name).write_text(text)

    def clean_all(self):
        """Dates everything back, and cleans. Returns the preview."""
        self.shell("find . -depth -exec touch -h -d '90 days ago' {} +")
        preview = self.clean("--unit", "projects", "--ttl", "14d", "--dry-run", "--list")
        self.clean("--unit", "projects", "--ttl", "14d", "--yes")
        return preview


class WhatTheBuildHasNotMade(Projects):
    def test_cargo_loses_its_units_but_no_key_and_no_linked_folder(self):
        self.shell("for name in plain keyed linked orphan; do cargo new -q --vcs none $name; (cd $name; cargo build -q);"
                   "done; (cd keyed; cargo check -q);"
                   "mkdir keyed/target/deploy big; echo key >keyed/target/deploy/program-keypair.json;"
                   "mv linked/target big/t; ln -s $PWD/big/t linked/target; rm -r orphan/Cargo.* orphan/src")
        self.assertIn("has not made deploy", self.clean_all())
        kept = ["keyed/target/deploy/program-keypair.json", "big/t/CACHEDIR.TAG", "orphan/target/debug/orphan"]
        self.assertEqual(kept, self.present([*kept, "plain/target", "big/t/debug"]))
        # Files that were dated back look as if they had just been unpacked, so only a limit takes single units.
        self.clean("--unit", "projects", "--max-size", "1", "--yes", code=5)
        self.assertEqual([], list(self.root.glob("keyed/target/debug/deps/*.rmeta")))
        self.assertEqual(kept, self.present(kept))
        self.shell("cd linked; cargo build -q; cd ../keyed; cargo build -q")

    def test_cmake_keeps_older_files_changed_clones_and_a_folder_without_sources(self):
        if not shutil.which("cmake"):
            self.skipTest("cmake is missing")
        fetching = LISTS + f"include(FetchContent)\nFetchContent_Declare(dep GIT_REPOSITORY {self.root}/dep GIT_TAG main)\n"
        changes = {"clean": "true", "edited": "echo more >>file", "new": "echo >idea", "staged": "echo 2 >file; git add file",
                   "committed": f"git checkout -qb fix; echo 3 >file; {GIT} commit -qam Fix"}
        self.put({"tool/CMakeLists.txt": LISTS, "gone/CMakeLists.txt": LISTS, "notes/chapter1.tex": "text", "dep/file": "1\n"})
        self.put({f"{name}/CMakeLists.txt": fetching + "FetchContent_MakeAvailable(dep)\n" for name in changes})
        self.shell(f"cd dep; git init -qb main; git add .; {GIT} commit -qm First")
        self.shell("cmake -S tool -B tool/build; cmake -S tool -B outside; cmake -S gone -B orphan; rm -r gone;"
                   "cd notes; cmake ../tool")
        for name, change in changes.items():
            self.shell(f"cd {name}; cmake -B build; cd build/_deps/dep-src; {change}")
        preview = self.clean_all()
        kept = ["notes/chapter1.tex", "orphan", *(f"{name}/build" for name in changes if name != "clean")]
        self.assertEqual(kept, self.present([*kept, "tool/build", "outside", "clean/build"]), preview)
        for reason in ("chapter1.tex in it is older", "_deps/dep-src in it has edits or commits", "no project was found"):
            self.assertIn(reason, preview)

    def test_the_packages_of_installed_programs_and_an_environment_without_a_project_stay(self):
        places = [".vscode/extensions/a", "Applications/b/resources/app", ".local/share/nvim/mason/packages/c", "src/d"]
        files = ["package.json", "node_modules/.package-lock.json", "requirements.txt", "venv/pyvenv.cfg"]
        self.root = self.home
        self.write([f"{place}/{file}" for place in places for file in files] + ["src/alone/venv/pyvenv.cfg"], age=90 * DAY)
        for root in (".vscode", "Applications", ".local/share/nvim", "src"):
            self.root = self.home / root
            self.clean_all()
        self.root = self.home
        folders = [f"{place}/{name}" for place in places for name in ("node_modules", "venv")]
        self.assertEqual([*folders[:-2], "src/alone/venv"], self.present([*folders, "src/alone/venv"]))

    def test_a_folder_that_was_just_copied_stays_if_one_of_its_units_was_used(self):
        self.write([f"{name}/{file}" for name in ("used", "idle")
                    for file in ("tox.ini", ".tox/.gitignore", ".tox/py/pyvenv.cfg")], age=90 * DAY)
        self.read("used/.tox/py/pyvenv.cfg")
        self.clean("--unit", "projects", "--ttl", "14d", "--yes")
        self.assertEqual(["used/.tox/py"], self.present(["used/.tox/py", "idle/.tox"]))


class UnderALimit(Projects):
    def setUp(self):
        super().setUp()
        self.make_tracked_packages()

    def make_tracked_packages(self):
        self.put({"app/package.json": "{}", "app/node_modules/.package-lock.json": "{}"})
        self.shell("cd app; git init -q; git add -f node_modules")

    def findings_after_a_rescan(self):
        """The first scan measures more than the later ones, because it makes the preview."""
        self.watch("--unit", "projects", "--max-size", "2MB", "--set", "adopt-every=1s", ttl="7d")
        self.put({"later/package.json": "{}", "later/node_modules/.package-lock.json": "{}"})
        self.wait_for_finding("folder", "1 known at the last rescan")
        return self.findings("folder")

    def test_a_kept_build_folder_that_exceeds_the_limit_remains_a_fault(self):
        self.write(["app/node_modules/large/index.js"], size=8 << 20)
        self.assertRegex(self.findings_after_a_rescan(), "the size limit of 2MB cannot be kept.*app/node_modules stays")

    @needs_root
    def test_a_kept_build_folder_is_not_blamed_for_a_disk_that_other_files_fill(self):
        self.mount("size=40m", at=self.space / "disk")
        self.root = self.folder(self.space / "disk/c")
        self.make_tracked_packages()
        self.write(["app/node_modules/large/index.js"], size=8 << 20)
        self.put({"idle/package.json": "{}", "idle/node_modules/.package-lock.json": "{}"})
        self.write(["idle/node_modules/large/index.js"], size=11 << 20)
        self.write(["other"], size=20 << 20, root=self.root.parent)
        self.watch("--unit", "projects", "--min-free", "30MB", ttl="7d", grace="10m")
        self.wait_gone(["idle/node_modules"])
        self.wait_for_finding("folder", "fault", "is not kept", "other files")
        self.assertNotIn("cannot be kept", self.findings("folder"))

    def test_sources_do_not_count(self):
        self.write(["app/src/film.mp4", "notes/film.mp4"], size=8 << 20)
        self.assertNotIn("fault", self.findings_after_a_rescan())


class WhatRuns(Projects):
    def setUp(self):
        super().setUp()
        self.put({f"{name}/{file}": "{}" for name in ("inside", "outside", "idle") for file in ("package.json", "pyproject.toml")})
        self.shell("for name in *; do mkdir $name/node_modules; echo {} >$name/node_modules/.package-lock.json;"
                   "echo 'console.log(`up`); setInterval(() => 0, 1000)' >$name/server.js;"
                   "python3 -m venv --without-pip $name/.venv; done")

    def started(self, *command, folder="."):
        process = self.background(*command, cwd=self.root / folder)
        wait_until(lambda: "up" in process.text(), "the start", log=process.log)

    def left(self):
        return self.present([f"{name}/{folder}" for name in ("idle", "inside", "outside") for folder in ("node_modules", ".venv")])

    def test_an_interpreter_keeps_the_folder_of_its_language_and_an_idle_shell_nothing(self):
        self.started("node", "server.js", folder="inside")
        self.started("outside/.venv/bin/python", "-uc", "import time; print('up'); time.sleep(600)")
        self.started("sh", "-c", "echo up; exec sleep 600", folder="idle")
        self.clean_all()
        self.assertEqual(["inside/node_modules", "outside/.venv"], self.left())

    def test_a_server_that_hides_its_command_line_keeps_the_projects_below_it(self):
        self.write([f"{top}/apps/web/{file}" for top in ("inside", "outside", "idle", "bare")
                    for file in ("package.json", "app/page.js", ".next/BUILD_ID")])
        for top in ("inside", "bare"):
            self.started("node", "-e", "process.title = 'next-server (v16)'; require('../idle/server.js')", folder=top)
        self.started("node", "-r", "os", "outside/server.js", "--dir=outside/apps/web")
        self.clean_all()
        folders = [f"{top}/apps/web/.next" for top in ("inside", "outside", "bare", "idle")]
        self.assertEqual(folders[:-1], self.present(folders))

    def test_an_environment_is_found_behind_links(self):
        self.shell("ln -s inside/.venv activated; ln -s outside/.venv started")
        program = "import time; print('up'); time.sleep(600)"
        self.started("env", f"VIRTUAL_ENV={self.root}/activated/", "/usr/bin/python3", "-uc", program)
        self.started("env", f"PATH={self.root}/started/bin", "python", "-uc", program)
        self.clean_all()
        self.assertEqual(["inside/.venv", "outside/.venv"], self.left())

    def test_watch_keeps_them_too(self):
        self.started("node", self.root / "outside/server.js")
        self.started("/usr/bin/python3", "-uc", "import time; print('up'); time.sleep(600)", folder="inside")
        self.watch("--unit", "projects")
        self.wait_gone(["idle/.venv", "idle/node_modules", "inside/node_modules", "outside/.venv"])
        self.stay(["inside/.venv", "outside/node_modules"])

    def start_beside_silent_server(self):
        """Each process names the file server in another way. Returns the folder of that server."""
        server = self.folder(self.space / "server")
        program = "import time; print('up'); time.sleep(600)"
        self.started("env", f"VIRTUAL_ENV={server}/one", "sh", "-c", "echo up; exec sleep 600")
        self.started("env", f"PATH={server}/two/bin:{self.root}/outside/.venv/bin", "python", "-uc", program)
        self.started("env", f"VIRTUAL_ENV={server}/three", "/usr/bin/python3", "-uc", program)
        self.started("node", self.root / "inside/server.js", f"--data={server}/four", folder="..")
        self.started("sh", "-c", "echo up; sleep 600", f"{server}/idle/.venv/script", folder="..")
        return server

    def test_a_file_server_that_hangs_does_not_stop_clean(self):
        server = self.start_beside_silent_server()
        self.shell("find . -depth -exec touch -h -d '90 days ago' {} +")
        said = self.clean("--unit", "projects", "--ttl", "14d", "--yes", prefix=with_silent_mount(server))
        self.assertEqual(["inside/node_modules", "outside/.venv"], self.left())
        self.assertEqual(1, said.count(f"{server} does not answer"), said)

    def test_nor_watch(self):
        server = self.start_beside_silent_server()
        self.watch("--unit", "projects", prefix=[*with_silent_mount(server), *ORDINARY])
        self.wait_gone(["idle/.venv", "idle/node_modules", "inside/.venv", "outside/node_modules"], 40)
        self.assertEqual(["inside/node_modules", "outside/.venv"], self.left())
        self.wait_for_finding("folder", "note: ", f"{server} does not answer")
        # The one wait was longer than this TTL, so the evictions are late until the janitor has answered them.
        self.wait(lambda: "✗" not in self.command("doctor", check=False), lambda: self.command("doctor", check=False))
        end_silence(self.server.process, server)
        self.wait(lambda: "does not answer" not in self.findings("folder"), "the end of the note", 40)


class Scan(Once):
    def rows(self, **variables):
        lines = self.run_as_user(leasehold(), "scan", "--json", environment=variables).stdout.splitlines()
        return {os.path.relpath(row["place"], self.root): row.get("tool") for row in map(json.loads, lines)}

    def test_it_follows_settings_files_and_lists(self):
        self.write([f"{name}/cache/download/github.com/a/@v/list" for name in ("a/pkg/mod", "b/pkg/mod", "moved")])
        self.write(["npm files/_cacache/index-v5/aa/bb/c", "c/urls.txt", "c/urls", "d/urls.txt", "d/urls"])
        with as_user():
            (self.home / ".npmrc").write_bytes(f"\ufeffcache-min=3\r\ncache = \"{self.root}/npm files\"\r\n".encode())
            (self.folder(self.home / ".config/go") / "env").write_text(f"GOMODCACHE={self.root}/moved\n")
        rows = self.rows(GOPATH=f"{self.root}/a:{self.root}/b", CONDA_PKGS_DIRS=f"{self.root}/c,{self.root}/d")
        expected = {"a/pkg/mod": "Go", "b/pkg/mod": "Go", "moved": "Go", "npm files": "npm", "c": "conda", "d": "conda"}
        self.assertEqual(expected, {place: rows.get(place) for place in expected})

    def test_an_unknown_layout_has_its_size_and_no_figure_of_use(self):
        self.write(["_cacache/content-v99/blob"], size=3 << 20, age=90 * DAY)
        self.assertRegex(self.run_as_user(leasehold(), "scan", self.root).stdout, r"npm +\S+ +3\.0 MiB +\? ")
        self.assertRegex(self.clean("--dry-run"), r"3\.0 MiB +kept +_cacache/content-v99")

    def test_dates_ten_years_ahead_are_not_a_use(self):
        self.write(["blob"], age=-3_650 * DAY)
        self.assertIn("deleted 1 of 1", self.clean("--ttl", "1ms", "--yes"))


if __name__ == "__main__":
    unittest.main()
