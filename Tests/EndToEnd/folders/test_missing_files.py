"""A result or a narinfo that lacks a file ends only when the file is still absent a minute after a client's read."""

import time
import unittest

from folder_site import WINDOW
from harness import leasehold, total
from nix_client import StorePath
from operated_cache import bazel, nix
from steady_use import Stalled
from test_folder_references import UPLOADS, References

PATIENCE_SECONDS = 60


class Watched(References):
    settings = {}
    kinds = (bazel, nix)

    def begin(self):
        self.watch(*UPLOADS, ttl="1h", **self.settings)

    def settle(self, keys):
        for key in keys:
            self.wait_read(key)
        self.wait_for_finding("folder", "note", "which is missing")

    def use(self, key):
        self.read(key)

    def work(self):
        """A watch does that by itself."""

    def check_words(self, key, missing, unread):
        self.assertIn(f"because it needs {missing}, which was still missing", self.command("why", key))
        self.assertIn(missing, self.server.text())
        self.assertIn("which is missing", self.command("why", unread))
        self.assertGreaterEqual(total(self.server.sidecar_metrics(), "leasehold_actions_read_total", outcome="evicted"), 1)
        self.assert_well()

    def incomplete(self, name, prefix=""):
        """Returns the key of each referrer, with the file that it lacks."""
        lacks = {}
        for kind in self.kinds:
            files = kind(name, prefix)
            missing = list(files)[-2]
            content = files.pop(missing)
            lacks[self.put(files)[-1]] = {missing: content}
        return lacks

    def test_only_one_that_was_read_goes(self):
        self.folder(self.root / "linked")
        for name in ("cas", "nar"):
            (self.root / "linked" / name).symlink_to(self.folder(self.space / name))
        self.begin()
        read, unread, late = map(self.incomplete, ("read", "unread", "late"))
        linked = self.incomplete("linked", "linked/")
        self.settle([*read, *unread, *late, *linked])
        self.run_as_user("chmod", "g+w", *(self.root / key for key in unread))
        begun = time.monotonic()
        for key in [*late, *linked, *read]:
            self.use(key)
        for file in late.values():
            self.put(file)
        self.wait(lambda: self.work() or self.present(read) != list(read), "the first eviction", PATIENCE_SECONDS + 20)
        self.assertGreater(time.monotonic() - begun, PATIENCE_SECONDS - 1)
        self.wait(lambda: self.work() or not self.present(read), "the other eviction")
        self.stay([*unread, *late, *linked], ttls=0.5)
        for key, (missing,) in read.items():
            self.check_words(key, missing, list(unread)[0])


class WithTheSetting(Watched):
    """The sidecar opens each narinfo too, which is not a client's read."""

    settings = {"refs": "nix"}
    kinds = (nix,)

    def settle(self, keys, mark="ab/cd"):
        """Two opens of a file in one round are one report, which counts as the sidecar's. A later file shows the round's end."""
        super().settle(keys)
        self.put({mark: b"x"})
        self.wait(lambda: self.entry(mark), "the end of the round with the sidecar's own reads")

    def test_the_first_read_after_an_upload_is_a_use(self):
        """The janitor opens a new narinfo when the sidecar does, and the kernel may make one event of the two opens."""
        self.begin()
        for batch in range(40):
            keys = [key for name in "abcd" for key in self.incomplete(f"{name}{batch}")]
            self.settle(keys, mark=f"ab/{batch}")
            self.wait(lambda: min(self.entry(key)["age"] for key in keys) > 2 * WINDOW, "the end of the uploads' window")
            begun = time.monotonic()
            for key in keys:
                self.read(key)
            self.wait(lambda: all(self.is_used_since(key, begun) for key in keys), f"the use of each of {keys}", 10)
        self.assert_well()

    def is_used_since(self, key, begun):
        return self.entry(key)["age"] < time.monotonic() - begun + WINDOW


class WithoutTheKernel(Watched):
    settings = {"kernel": "off", "adopt_every": "2s", "ignore_times": "true"}
    use = Watched.hit

    def settle(self, keys):
        super().settle(keys)
        self.wait(lambda: min(self.entry(key)["idle"] for key in keys) > 3, "a time that tells a hit from the registration")


class Cleaned(Watched):
    def begin(self):
        self.said, self.cleaned_at = "", 0
        self.server = self.watcher()
        self.server.log.touch()

    def settle(self, keys):
        written = time.monotonic()
        self.wait(lambda: time.monotonic() > written + 0.1, "a later tick of the files' clock")

    def work(self):
        if time.monotonic() > self.cleaned_at + 2:
            self.said += self.run_as_user(leasehold(), "clean", self.root, *UPLOADS, "--yes", "--list").stdout
            self.cleaned_at = time.monotonic()

    def check_words(self, key, missing, _):
        self.assertIn(f"{key}: it needs {missing}, which was still missing", self.said)


class SlowMove(References):
    def test_a_move_to_another_disk_that_takes_over_a_minute_loses_no_narinfo(self):
        self.watch(*UPLOADS, ttl="1h")
        paths = [StorePath(str(number)) for number in range(330)]
        self.wait_read([self.put(path.own) for path in paths][-1][-1])
        other, last = self.folder(self.space / "nar"), time.monotonic()
        for path in paths:
            time.sleep(0.2)
            (self.root / path.nar).rename(self.space / path.nar)
            if time.monotonic() - last > 1.5:
                raise Stalled("the move has had a pause")
            last = time.monotonic()
        (self.root / "nar").rmdir()
        (self.root / "nar").symlink_to(other)
        self.wait_for_finding("folder", "note", "nar is a symbolic link")
        self.wait(lambda: "which is missing" not in self.findings("folder"), "the end of the note about missing files", 40)
        self.stay([path.key for path in paths])
        self.assert_well()


class Deleted(References):
    def test_doctor_names_a_file_that_has_gone_while_nothing_watched(self):
        self.watch(*UPLOADS, ttl="1h")
        lost, *rest = self.put(bazel("app"))
        self.wait_read(rest[-1])
        self.server.stop()
        (self.root / lost).unlink()
        self.watch(*UPLOADS, ttl="1h")
        self.wait_for_finding("folder", "note", f"names {lost}, which is missing")
        self.stay(rest, ttls=0.5)

    def test_why_and_the_log_name_the_file_that_has_taken_its_referrers_along(self):
        self.watch(*UPLOADS, ttl="1h")
        for keys, place in ((self.put(nix("app")), 0), (self.put(bazel("app")), 1)):
            self.wait_read(keys[-1])
            (self.root / keys[place]).unlink()
            self.wait_gone(keys[-1:])
            reason = f"it needs {keys[place]}, which was deleted"
            self.wait(lambda: reason in self.command("why", keys[-1]), lambda: self.command("why", keys[-1]))
            self.assertIn(reason, self.server.text())
        self.assert_well()


if __name__ == "__main__":
    unittest.main()
