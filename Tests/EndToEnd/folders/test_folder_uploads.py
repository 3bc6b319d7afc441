"""A watched folder is judged once, so no name that a client uploads ends its cleaning. UPLOAD_SEED=7 draws other names."""

import contextlib
import os
import random
import re
import shlex
import unittest

from folder_site import DAY, Folder, Watch, as_user, names
from harness import REPOSITORY
from test_folder_service import Configured

SEED = int(os.environ.get("UPLOAD_SEED", "73"))
LIMIT_BYTES = 8_000_000
HARD_MARK_BYTES = 9_000_000
BLOB_BYTES = 128 << 10
ROUNDS = 4


def known_words():
    """Each word in the texts of the classification, of the rules, and of the profiles' signs and own files."""
    core = REPOSITORY / "Sources/Cleaning/FolderCore"
    files = [core / "Classification/FileKind.swift", core / "Classification/FolderKind.swift",
             *sorted(core.glob("FolderRules*.swift"))]
    lines = [line for file in files for line in file.read_text().splitlines()]
    for profile in (REPOSITORY / "Sources/Cleaning/ToolProfiles/Tools").iterdir():
        lines += [line for line in profile.read_text().splitlines() if re.search("signs|[nN]ames:|manifests", line)]
    code = "\n".join(line for line in lines if not line.strip().startswith("//"))
    texts = re.findall(r'(?s)"""(.*?)"""', code) + re.findall(r'"([^"\n]*)"', code.replace('"""', ""))
    words = set(re.findall(r"[\w.+-]+(?:/[\w.+-]+)*", " ".join(texts)))
    return sorted(word for word in words if not {".", ".."} & set(word.split("/")) and not word.startswith(".leasehold-"))


class Uploads(Folder):
    def blobs(self, draw, count):
        return self.write([f"cas/{draw.getrandbits(256):064x}" for _ in range(count)], BLOB_BYTES)

    def upload(self, name):
        """A server refuses a name that is a folder already, or that leads through a file."""
        with as_user(), contextlib.suppress(FileExistsError, NotADirectoryError, IsADirectoryError, FileNotFoundError):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_bytes(b"abc")

    def faults(self):
        return [line for line in self.findings("folder").splitlines() if line.startswith("fault")]

    def check_any_name(self, start):
        draw, words = random.Random(SEED), known_words()
        self.assertLessEqual({"pyvenv.cfg", "meta", ".git", "pem", "_cacache"}, set(words))
        draw.shuffle(words)
        start()
        # A node is healthy before its janitor has judged the folder. The janitor makes the trash after that.
        self.wait((self.root / ".leasehold-trash").exists, "the trash")
        self.blobs(draw, 20)
        for round_ in range(ROUNDS):
            for word in words[round_::ROUNDS]:
                place = draw.choice(["", "", "cas/", "job-7/"])
                self.upload(place + draw.choice([word, word, f"{word}/latest", f"a.{word}"]))
            self.blobs(draw, 80)

            def holds_or_is_explained():
                return self.disk_usage() <= HARD_MARK_BYTES or any("stays because" in fault for fault in self.faults())

            self.wait(holds_or_is_explained, lambda: f"the limit with seed {SEED} ({self.disk_usage()} bytes)", 60)
            self.server.stop()
            start()

    def test_a_watch_keeps_its_limit_or_doctor_names_the_cause(self):
        self.check_any_name(lambda: self.watch("--max-size", str(LIMIT_BYTES), ttl="7d"))

    def root_with(self, **settings):
        self.server = self.space.own(Configured(self.space, None, tls=False))
        self.server.configure(c={"root": str(self.root), "size": str(LIMIT_BYTES), "grace": "0s", **settings})
        return self.server.start

    def test_a_root_keeps_its_limit_or_doctor_names_the_cause(self):
        self.check_any_name(self.root_with())

    def test_doctor_names_the_mark_of_a_checkout_that_has_arrived_before_the_judgement(self):
        start = self.root_with()
        start()
        judgement = self.server.data / "judgement-c"
        self.wait(lambda: judgement.exists() and (self.root / ".leasehold-trash").exists(), "the end of the first start")
        self.server.stop()
        judgement.unlink()
        self.upload(".svn")
        self.blobs(random.Random(SEED), 80)
        start()
        self.wait_for_finding("hearing", f"fault: {self.root}: this is a source checkout", f"uploaded {self.root}/.svn, remove it")
        # Another janitor would not help.
        self.assertEqual("", self.findings("janitor"))
        (self.root / ".svn").unlink()
        self.wait(lambda: self.disk_usage() <= HARD_MARK_BYTES, "the limit", 60)

    def test_a_root_of_uploads_always_keeps_its_limit(self):
        self.check_any_name(self.root_with(unit="uploads"))
        self.wait(lambda: self.disk_usage() <= HARD_MARK_BYTES, "the limit")
        self.assertEqual([], self.faults())


class Arrivals(Folder):
    def test_a_later_checkout_or_key_protects_only_itself_and_counts_towards_the_limit(self):
        self.watch("--max-size", "10MB", ttl="7d")
        blobs = self.write(names("blob", 60), BLOB_BYTES)
        self.run_as_user("git", "init", "-q", self.root / "clone")
        kept = self.write(["clone/picture.png"], 5 << 20) + self.write(["id_rsa"])
        self.wait_for_finding("folder", f"{self.root}/clone stays", "that is 5.", "id_rsa")
        self.wait(lambda: self.disk_usage() <= 10_000_000, "the limit")
        self.assertTrue(self.present(blobs))
        # The kernel reports nothing from inside a checkout.
        kept += self.write(["clone/film.mp4"], 10 << 20)
        self.wait_for_finding("folder", "fault", "size limit of 10MB cannot be kept", f"{self.root}/clone stays")
        self.assertEqual(kept, self.present(kept))

    def test_what_was_kept_at_the_first_start_stays_when_blobs_outnumber_it(self):
        kept = self.write(["thesis/one.tex", "thesis/figure.pdf"])
        self.write(names("blob", 10))
        self.watch(ttl="1s").stop()
        kept += self.write(names("thesis/a", 30))
        self.watch(ttl="1s")
        self.wait_gone(self.write(["blob"]))
        self.stay(kept, ttls=0.5)

    def test_the_strays_that_the_first_pass_leaves_are_not_a_project(self):
        self.write(["cleanup.sh", "README.md"])
        self.write(names("blob", 30), age=40 * DAY)
        self.assertIn("had to be deleted", self.watch(ttl="30d").text())
        self.wait_known(["README.md", *self.write(["new"])])

    def test_another_folder_at_the_same_path_is_judged_for_itself(self):
        self.watch(ttl="1s")
        self.wait_gone(self.write(["blob"]))
        backup = self.write(["config", "index/1", *names("data/", 9)], root=self.space / "backup")
        self.root.rename(self.space / "former")
        (self.space / "backup").rename(self.root)
        self.wait_for_finding("folder", "fault", "nothing is cleaned")
        self.stay(backup, ttls=0.7)

    def test_a_damaged_judgement_is_refused_with_its_remedy(self):
        self.watch(ttl="1h")
        file = self.server.data / "judgement-c"
        self.wait(file.exists, "the judgement")
        self.server.stop()
        file.write_bytes(file.read_bytes()[:-1])
        watch = self.watcher("--yes").spawn()
        self.assertEqual(1, watch.refusal())
        self.assertIn("judgement-c: it is damaged; remove it", watch.text())


class StuckBeforeTheUpgrade(Folder):
    """Release 0.5 has stored no judgement, so the uploads are there when the folder is judged."""

    def get_stuck(self, *uploads):
        self.watch(ttl="1h").stop()
        (self.server.data / "judgement-c").unlink(missing_ok=True)
        (self.server.data / "profiles-c").write_text("0.5")
        self.write(uploads)
        self.write([f"cas/{number:064x}" for number in range(40)], BLOB_BYTES)

    def start(self):
        return self.watch("--max-size", "2MB", ttl="1h")

    def assert_freed(self):
        self.wait(lambda: self.disk_usage() <= 2_000_000, "the limit")

    def test_one_file_in_meta_frees_itself(self):
        self.get_stuck("meta/latest")
        self.start()
        self.assert_freed()

    def test_doctor_has_the_command(self):
        self.get_stuck("index/1", "index/2")
        self.start()
        self.wait_for_finding("folder", "fault", "cannot be kept")
        command = re.search(r"cannot be kept.*leasehold watch (.*)", self.findings("folder"))[1]
        self.server.stop()
        watch = Watch(self.server.log, [*shlex.split(command), "--yes"], self.server.data, self.environment)
        self.server = self.space.own(watch).start()
        self.assert_freed()

    def test_a_folder_that_a_profile_claims_is_freed_only_on_the_users_own_word(self):
        self.get_stuck("pyvenv.cfg")
        self.start()
        self.wait_for_finding("folder", "fault", "cannot be kept")
        self.assertNotIn("--unit uploads", self.findings("folder"))
        self.server.stop()
        self.watch("--max-size", "2MB", "--unit", "uploads", ttl="1h")
        self.assert_freed()

    def test_a_key_is_named_but_nothing_advises_its_removal(self):
        self.get_stuck("config.json", "cert.pem")
        self.start()
        self.wait_for_finding("folder", "fault", "(cert.pem, config.json)")
        self.assertNotRegex(self.findings("folder"), "remove|--unit")
        self.server.stop()
        for name in ("config.json", "cert.pem"):
            (self.root / name).unlink()
        self.start()
        self.assert_freed()

    def test_the_mark_of_a_checkout_is_named(self):
        self.get_stuck(".git/x")
        watch = self.watcher("--yes").spawn()
        self.assertEqual(1, watch.refusal())
        self.assertIn(f"uploaded {self.root}/.git, remove it", watch.text())


if __name__ == "__main__":
    unittest.main()
