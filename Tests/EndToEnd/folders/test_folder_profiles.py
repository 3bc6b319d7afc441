"""`watch` recognises a tool's cache without a flag, also later and in an existing set-up, and treats each unit as one entry."""

import fcntl
import unittest

from folder_site import Folder, names
from harness import leasehold

SECRET = "credentials.toml"


def crate(name):
    return [f"registry/src/i/{name}/.cargo-ok", f"registry/src/i/{name}/src/lib.rs", f"registry/cache/i/{name}.crate"]


def keys(*crates):
    return [f"registry/src/i/{name}" for name in crates]


class Profiles(Folder):
    def test_a_cache_that_appears_later_has_one_entry_and_one_event_for_each_unit(self):
        self.watch(ttl="1h")
        self.wait_known(self.write(["other/blob", "late/early"]))
        self.root /= "late"
        kept = self.write([".package-cache", SECRET, "bin/tool", *crate("used"), *crate("pinned")]) + ["early"]
        unused = self.write(crate("unused"))
        units = {f"late/{key}" for key in keys("used", "pinned", "unused")}
        self.wait(lambda: {key for key in self.known() if "registry" in key} == units,
                  lambda: f"units among {self.known()}")
        subscriber = self.background("sh", "-c", 'echo sub me | nc -U -w 600 "$0"', self.server.events_path)
        self.wait(lambda: "hello" in subscriber.text(), "the subscription")
        pinned = self.run_as_user(leasehold(), "pin", self.root / crate("pinned")[2])
        self.assertEqual("pinned\n", pinned.stdout)
        self.assertIn("late/registry/src/i/pinned covers", pinned.stderr)
        self.write(crate("used")[2:])
        self.command("set", "ttl=3s", "--yes")
        self.outlive(crate("used")[2:], unused)
        self.assert_kept(kept)
        self.wait(lambda: "i/unused" in subscriber.text(), "the event")
        self.assertEqual(1, sum("i/unused" in line and "expired" in line for line in subscriber.text().splitlines()))

    def test_the_entries_of_an_existing_set_up_merge_with_their_newest_use_and_their_pins(self):
        clone = self.write(["git/checkouts/a/1/.git/HEAD"])
        self.write([".package-cache", SECRET, *crate("used"), *crate("pinned"), *crate("unused")])
        self.watch(ttl="1h", tools="off")
        self.command("pin", crate("pinned")[1])
        self.wait(lambda: self.entry(crate("used")[2])["idle"] >= 8, "eight seconds without a use")
        self.hit(crate("used")[2])
        self.server.stop()
        # Earlier releases have not written these files.
        next(self.root.glob(".leasehold-trash/rules-*")).unlink()
        (self.server.data / "profiles-c").unlink()
        self.watch(ttl="1h")
        self.wait_known([".package-cache", SECRET, *keys("used", "pinned", "unused")])
        entries = self.server.entries("c")
        self.assertGreater(entries[keys("unused")[0]]["idle"], entries[keys("used")[0]]["idle"] + 2)
        self.command("set", "ttl=1s", "--yes")
        self.wait_gone(crate("unused") + crate("used"))
        self.stay([SECRET, *clone, *crate("pinned")], ttls=0.5)
        self.wait_for_finding("folder", "git/checkouts/a", "tools=on")
        self.server.stop()
        self.watch(ttl="1s", tools="on")
        self.wait_gone(clone)

    def test_a_folder_of_the_last_release_needs_consent_for_what_that_release_has_kept(self):
        self.root = self.folder(self.home / ".cache")
        flags = ["--cache", "c", "--data-dir", self.space / "s/leasehold/.cache"]
        self.watch(*flags).stop()
        (self.server.data / "profiles-c").write_text("0.5")
        self.write(["nix/nix-cache-info", "cargo/.package-cache"])
        archive, known = self.write(["nix/nar/a.nar"]), self.write([f"cargo/{path}" for path in crate("old")])
        self.watch(*flags, ttl="1s")
        self.wait_gone(known)
        self.wait_for_finding("folder", "nix stays", "tools=on")
        self.server.stop()
        self.watch(*flags, ttl="1s", tools="on")
        self.wait_gone(archive)

    def test_units_wait_for_the_lock_of_their_tool_and_hold_up_nothing_else(self):
        units = self.write([f"cargo/{path}" for name in names("c", 300) for path in crate(name)])
        with open(self.root / self.write(["cargo/.package-cache"])[0]) as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)
            self.assertIn("cargo: 300 entries", self.watch(ttl="1s").text())
            self.wait(lambda: self.server.totals("c")["evicting"] == 300, "the end of all leases")
            self.wait_gone(self.write(["blob"]))
            self.assertEqual(len(units), len(self.present(units)))
        self.wait_gone(units)

    def test_in_the_users_cache_a_tagged_folder_is_one_entry_and_an_unknown_one_is_none(self):
        self.root = self.folder(self.home / ".cache")
        self.write(["used/stamp", "used/deep/data", "unused/deep/data", "ci/cargo/.package-cache", "huggingface/token", "other/a"])
        self.tag("used", "unused", "ci")
        self.server = self.watcher("--yes", "--cache", "c", "--data-dir", self.space / "s/leasehold/.cache", ttl="1h").start()
        self.wait_known(["used", "unused"])


if __name__ == "__main__":
    unittest.main()
