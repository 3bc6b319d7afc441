"""Follows each command and setting that Leasehold prints, on a copy of the folder, with a disk that is short."""

import json
import re
import shlex
import shutil
import unittest

from folder_site import CACHE_TAG, DAY, Folder, Watch, as_user, names, needs_root
from harness import REPOSITORY, leasehold
from runner_layouts import GitHub

LARGE = 256 << 10
PLANNING = REPOSITORY / "Sources/Cleaning/FolderCore/Planning"
COMMAND = r"(?m)(?:^    |are a cache: )(leasehold (?:clean|watch) .*)$"


def package(folder):
    return [f"{folder}/{name}" for name in ("installVersion", "include/uv.h", "include/v8.h", "include/node.h")]


def digests(folder):
    return [f"{folder}/{number:064x}" for number in range(1, 9)]


# The files of each unknown folder: those that the advice frees, those that must stay, and those among them that were just read.
UNKNOWN = {
    "headers": (package("20.1.0"), package("22.3.0"), ["22.3.0/include/node.h"]),
    "managers": (package("v1/pnpm/8.1.0"), package("v1/yarn/4.1.0"), ["v1/yarn/4.1.0/installVersion"]),
    "listed": ([], [*package("1.0.0"), *package("2.0.0"), "installed.json"], ["2.0.0/installVersion"]),
    "blobs": (names("blob", 8), [], []),
    "indexed": ([*digests("data"), "index/1", "index/2"], [], []),
    "keys": ([], [*digests("data"), "config", "cert.pem"], []),
}


@needs_root
class Advice(Folder):
    def setUp(self):
        super().setUp()
        self.mount("relatime,size=40M", at=self.home)
        self.write(["other"], 12 << 20, root=self.home)

    def said(self, *arguments, codes=(0, 5)):
        done = self.run_as_user(leasehold(), *arguments, check=False)
        self.assertIn(done.returncode, codes, f"{arguments}: {done.stderr}")
        return done.stdout + done.stderr

    def begin(self, root):
        for folder in (self.root, self.space / "s"):
            shutil.rmtree(folder, ignore_errors=True)
        self.root = self.folder(root)

    def age(self):
        self.run_as_user("find", self.root, "-exec", "touch", "-h", "-d", "40 days ago", "{}", "+")

    def commands(self, root):
        rows = [json.loads(line) for line in self.run_as_user(leasehold(), "scan", root, "--json").stdout.splitlines()]
        commands = {row["command"] for row in rows if re.match("leasehold |install ", row["command"])}
        return commands | set(re.findall(COMMAND, self.said("clean", root, "--min-free", "90%", "--dry-run")))

    def follow(self, command):
        *preparations, last = command.split(" && ")
        for preparation in preparations:
            self.run_as_user(*shlex.split(preparation))
        words = shlex.split(last)[1:] + ([] if "--dry-run" in command else ["--yes"])
        if words[0] == "clean":
            return self.said(*words)
        self.space.own(Watch(self.space / "advice.log", words[1:], self.space / "s", self.environment)).start().stop()

    def build_listing(self, listing):
        """Returns the key of each path, or `stays`."""
        self.begin(self.home / "site")
        keys = {}
        for line in listing.read_text().splitlines():
            if not line or line.startswith("#"):
                continue
            name, keys[name], *given = line.split("\t")
            path = self.root / name
            self.folder(path if name.endswith("/") else path.parent)
            usual = CACHE_TAG.decode() if name.endswith("CACHEDIR.TAG") else "data" * 20_000
            content = (given or [usual])[0].replace("\\n", "\n").replace("{self}", str(path.parent))
            with as_user():
                if content.startswith("-> "):
                    path.symlink_to(content[3:])
                elif not name.endswith("/"):
                    path.write_text(content)
        self.age()
        return keys

    def test_the_layout_of_each_profile_keeps_what_must_stay_and_loses_only_whole_entries(self):
        deleted = 0
        for listing in sorted((REPOSITORY / "Tests/Profiles").glob("*.txt")):
            self.build_listing(listing)
            for command in self.commands(self.root):
                with self.subTest(listing.stem, command=command):
                    keys = self.build_listing(listing)
                    self.follow(command)
                    left = self.present(keys)
                    gone = {key for path, key in keys.items() if path not in left}
                    self.assertEqual(set(), gone & {"stays", *(keys[path] for path in left)}, set(keys) - set(left))
                    deleted += len(gone)
        self.assertGreater(deleted, 100)

    def test_each_kind_of_remedy_frees_an_unknown_folder_and_breaks_no_package(self):
        reached = set()
        for name, (going, kept, used) in UNKNOWN.items():
            def build():
                self.begin(self.home / ".cache" / name)
                self.write(going + kept, LARGE)
                self.age()
                for key in used:
                    self.read(key)

            build()
            commands = self.commands(self.root) | self.commands(self.root.parent)
            self.watch("--min-free=90%", ttl="30d")
            self.wait_for_finding("folder", "at the last rescan")
            commands |= set(re.findall(COMMAND, self.findings("folder") + "\n" + self.server.text()))
            self.server.stop()
            self.assertEqual(bool(going), any("--dry-run" not in command for command in commands), (name, commands))
            for command in commands:
                with self.subTest(command):
                    build()
                    self.follow(command)
                    self.assertEqual(kept + (going if "--dry-run" in command else []), self.present(kept + going))
                    if "--dry-run" not in command:
                        reached.add("depth" if "depth=" in command else "unitFile" if "--unit file" in command else "name")
        self.assertEqual(set(re.findall(r"case (\w+)", (PLANNING / "Remedy.swift").read_text())), reached)

    # For each setting: the flags that bring the advice, those that follow it, and the paths that then go.

    def for_buildfolders(self):
        self.write(["app/.git/HEAD", "app/package.json", "app/package-lock.json"])
        return [], ["--unit=projects"], self.write(["app/node_modules/.package-lock.json"])

    def for_checkouts(self):
        return ["--unit=depth=1"], ["--unit=depth=1", "--set=delete-checkouts=true"], self.write(["a/.git/HEAD"])

    def for_runner(self):
        runner = GitHub(self.home)
        self.begin(runner.folder)
        self.run_as_user("bash", "-ec", runner.install() + runner.past_job("old", 30))
        return [], [], [runner.workspace("old")]

    def for_consent(self):
        going = self.for_runner()[2]
        self.write([".leasehold-trash/rules-0.5"], 0)
        return [], ["--set=tools=on"], going

    def for_profileofrunner(self):
        return ["--unit=marker=none"], ["--set=tools=on"], self.for_runner()[2]

    def for_brokenuploads(self):
        return [], ["--set=include=*.tmp"], self.write(["upload.tmp"], 8 * LARGE)

    def for_references(self):
        self.folder(self.root / "ac")
        return [], ["--set=refs=bazel"], self.write(digests("cas"))

    def test_each_setting_is_accepted_and_ends_its_own_advice(self):
        settings = re.findall(r'case (\w+) =\s+"(.*)"', (PLANNING / "Remedies+Settings.swift").read_text())
        self.assertTrue(settings)
        for kind, sentence in settings:
            with self.subTest(kind):
                self.begin(self.home / "c")
                before, after, going = getattr(self, f"for_{kind.lower()}")()
                self.age()
                if kind == "runner":
                    self.assertIn(sentence, self.said("clean", self.root, "--dry-run"))
                else:
                    self.watch(*before, ttl="90d")
                    self.wait_for_finding("folder", sentence)
                    self.server.stop()
                self.watch(*after, "--min-free=90%", ttl="1s")
                self.wait_gone(going)
                self.assertNotIn(sentence, self.findings("folder"))
                self.server.stop()

    def test_the_few_files_between_programs_stay_with_them(self):
        files = self.write([f"wheels/{path}" for path in package("a-1.0") + package("b-1.0")], LARGE, age=40 * DAY)
        files += self.write([f"{folder}/{name}" for folder in ("infos", "notes") for name in names("info", 5)], age=40 * DAY)
        self.said("clean", self.root, "--yes")
        self.watch(ttl="1s")
        self.stay(files, ttls=0.8)

    def test_scan_knows_common_build_caches_and_a_repository(self):
        self.root = self.home
        going = self.write([*digests("disk/cas"), *digests(".cache/shared/cas"), f".cache/vcpkg/archives/ab/{1:064}.zip"])
        kept = self.write([".bazelrc", "app/.git/HEAD", "app/package.json", "app/package-lock.json", "redis/dump.rdb"])
        named = self.write([f"app/node_modules/.cache/turbo/{1:016}.tar.zst", f"app/.turbo/{1:016}.tar.zst"])
        going += self.write(["app/node_modules/.package-lock.json"])
        (self.home / ".bazelrc").write_text("build --disk_cache=~/disk\ncommon --disk_cache ~/.cache/shared\n")
        self.age()
        for archive in named:
            self.said("clean", (self.root / archive).parent, "--yes")
        self.assertEqual([], self.present(named))
        self.age()
        self.said("clean", "--all", "--yes")
        for line in self.said("scan", self.home / "app", self.home / "redis", "--json").splitlines():
            if command := json.loads(line)["command"]:
                self.follow(command)
        self.assertEqual(kept, self.present(kept + going))


if __name__ == "__main__":
    unittest.main()
