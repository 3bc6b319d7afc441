"""In a watched folder, a result of Bazel or a narinfo of Nix keeps the files that it names, without a setting."""

import json
import os
import time
import unittest

from folder_site import DAY, Folder, as_user, needs_root
from harness import total, wait_until
from nix_client import StorePath
from operated_cache import bazel, nix
from steady_use import Stalled

UPLOADS = ("--unit", "uploads")
OTHER_USER = 12_345
# A janitor trusts its list of open files for fifty times as long as it took to read, which may be seconds on a busy machine.
OPEN_FILES_SECONDS = 120


class References(Folder):
    def put(self, files, age=0):
        """Returns the keys."""
        for key, content in files.items():
            self.write([key], size=0)
            with as_user():
                (self.root / key).write_bytes(content)
            if age:
                os.utime(self.root / key, (time.time() - age,) * 2)
        return list(files)

    def check(self, used, unused):
        """Each of `used` is the keys of one result. Only its last is read."""
        small = [keys[-1] for keys in used]
        self.outlive(small, unused, ttls=2)
        self.assert_kept([key for keys in used for key in keys])
        self.assert_well()

    def assert_well(self):
        findings = json.loads(self.command("doctor", "--json", check=False))["findings"]
        self.assertEqual([], [one for one in findings if one["mark"] == "fault" or one["topic"] == "sweeps"])

    def wait_read(self, key):
        self.wait(lambda: self.entry(key).get("refs"), f"the references of {key}")


class WithoutASetting(References):
    def test_a_first_start_spares_old_outputs_whose_results_are_in_use(self):
        self.ttl, self.longest_pause = 5.0, 4.5
        used = [self.put(bazel("used", "a/b/c/d/"), age=30 * DAY), self.put(nix("used", "x/"), age=30 * DAY)]
        unused = self.put(bazel("idle", "a/b/c/d/") | nix("idle", "x/") | {"ab/cd": b"x"}, age=30 * DAY)
        for keys in used:
            self.put({keys[-1]: (self.root / keys[-1]).read_bytes()})
        self.watch(*UPLOADS)
        self.check(used, unused)

    def test_a_folder_without_a_unit_becomes_a_cache_of_nix_after_the_start(self):
        self.watch()
        info = self.put({"nix-cache-info": b"StoreDir: /nix/store\n"})
        used = self.put(nix("used"))
        self.check([used], self.put(nix("idle")))
        self.wait_gone(used)
        self.stay(info, ttls=0.5)

    def test_files_that_were_registered_without_references_are_read_at_the_next_start(self):
        self.watch(*UPLOADS, ttl="1h", refs="renew")
        used, unused = [self.put(bazel("used")), self.put(nix("used"))], self.put(bazel("idle") | nix("idle"))
        self.wait_known(used[0] + used[1] + unused)
        self.assertEqual([], self.entry(used[0][-1])["refs"])
        self.server.stop()
        self.watch(*UPLOADS, ttl="1h")
        self.wait_read(used[0][-1])
        for keys in used:
            self.put({keys[-1]: (self.root / keys[-1]).read_bytes()})
        self.command("set", f"ttl={self.ttl:.0f}s", "--yes")
        self.check(used, unused)

    def test_a_result_that_is_written_again_keeps_its_new_outputs(self):
        self.watch(*UPLOADS)
        first = self.put(bazel("first"))
        self.wait_read(first[-1])
        *outputs, (_, result) = bazel("second").items()
        self.check([self.put(dict(outputs) | {first[-1]: result})], first[:-1])

    def test_without_the_kernel_the_rescan_reads_them(self):
        self.ttl, self.longest_pause = 5.0, 4.5
        self.watch(*UPLOADS, kernel="off")
        used, unused = self.put(bazel("used")), self.put(bazel("idle"))
        self.register(used + unused)
        self.outlive(used[-1:], unused, use=self.hit, ttls=2)
        self.assert_kept(used)

    def test_a_download_of_an_archive_keeps_its_narinfo_and_the_closure(self):
        self.watch(*UPLOADS)
        *closure, archive, narinfo = self.put(nix("used"))
        self.check([[*closure, narinfo, archive]], self.put(nix("idle")))

    def test_a_tree_that_comes_after_its_result_keeps_its_files(self):
        self.watch(*UPLOADS)
        *outputs, result = bazel("used").items()
        self.wait_read(self.put(dict([result]))[0])
        self.check([self.put(dict(outputs)) + [result[0]]], self.put(bazel("idle")))

    def test_narinfo_files_that_name_each_other_go(self):
        self.watch(*UPLOADS)
        self.wait_gone(self.put(StorePath("a", StorePath("b")).own | StorePath("b", StorePath("a")).own))

    def test_a_hit_brings_a_result_back_from_the_trash_with_its_outputs(self):
        self.watch(*UPLOADS, grace="10m")
        keys = self.put(bazel("late"))
        self.wait_gone(keys)
        self.wait_known([])
        self.command("set", "ttl=1h", "--yes")
        self.hit(keys[-1])
        self.wait(lambda: self.present(keys) == keys, "the return of all files")


class KeptReferrers(References):
    def shorten_ttl_of(self, keys):
        self.wait(lambda: self.known() >= set(keys), "the adoption")
        self.shorten_ttl()

    def check_kept(self, groups):
        kept = [key for keys in groups for key in keys]
        self.wait_gone(self.put(bazel("idle") | nix("idle")))
        self.stay(kept, ttls=2)
        self.assert_well()

    def test_an_open_one_keeps_its_files_until_it_is_closed(self):
        groups = [self.put(bazel("open")), self.put(nix("open"))]
        script = 'exec 3<"$0" 4<"$1"; echo opened; exec sleep infinity'
        holder = self.background("sh", "-c", script, *(self.root / keys[-1] for keys in groups))
        wait_until(lambda: "opened" in holder.text(), "the open files")
        self.watch(*UPLOADS, ttl="1h")
        for keys in groups:
            self.wait_read(keys[-1])
        self.shorten_ttl_of(groups[0] + groups[1])
        self.check_kept(groups)
        self.wait(lambda: f"{groups[0][-1]} stays and names it" in self.server.text(), "the reason in the log")
        holder.process.kill()
        self.wait_gone(groups[0] + groups[1], OPEN_FILES_SECONDS)

    def test_an_excluded_one_keeps_its_files(self):
        groups = [self.put(bazel("one")), self.put(nix("one")), self.put(bazel("folder", "team/"))]
        self.watch(*UPLOADS, *(f"--exclude={path}" for path in (groups[0][-1], groups[1][-1], "team/ac")), ttl="1h")
        self.shorten_ttl_of([key for keys in groups for key in keys[:-1]])
        self.check_kept(groups)

    def test_results_behind_a_link_keep_the_outputs_beside_it_and_doctor_says_so(self):
        keys = self.put(bazel("linked", "team/"))
        (self.root / "team/ac").symlink_to((self.root / "team/ac").rename(self.space / "ac"))
        self.watch(*UPLOADS, ttl="1h")
        self.wait_for_finding("folder", "fault", "team/ac is a symbolic link")
        self.shorten_ttl_of(keys[:-1])
        self.wait_gone(self.put(bazel("idle")))
        self.stay(keys)


class AfterAListing(References):
    def test_a_read_that_may_be_a_backups_keeps_the_archive(self):
        """Further first reads keep that question open while the leases end."""
        self.watch(*UPLOADS, ttl="16s")
        groups = [self.put(StorePath(f"used{number}").own) for number in range(20)]
        begun = time.monotonic()
        self.wait(lambda: time.monotonic() > begun + 10, "the later uploads")
        others = [self.put(StorePath(f"other{number}").own)[-1] for number in range(100)]
        self.run_as_user("du", self.root)
        for keys in groups:
            self.read(keys[-1])
        read_at = time.monotonic()
        self.wait(lambda: self.present(others[-1:]) and self.read(others.pop()) or time.monotonic() > begun + 21, "the expiry")
        lost = [keys for keys in groups if self.present(keys) != keys]
        if read_at > begun + 15 or time.monotonic() > read_at + 15:
            raise Stalled("the reads or the check have come too late")
        self.assertEqual([], lost)
        self.assertEqual([], [line for line in self.command("doctor", check=False).splitlines() if "✗" in line])


class Unpinned(References):
    def test_an_entry_whose_lease_still_runs_is_not_late(self):
        self.watch()
        self.command("pin", "kept")
        self.write(["kept"])
        self.wait(lambda: self.entry("kept").get("idle", 0) > 24 and self.entry("kept")["remaining"] > 2.5, "a new lease", 60)
        self.command("unpin", "kept")
        self.assert_well()
        self.wait_gone(["kept"])


class Lookalikes(References):
    def test_they_are_plain_entries(self):
        self.watch(*UPLOADS)
        contents = [b"", b"\xcc\xac\x00 an entry of ccache", b"\xcc\xac".ljust(100_000), b"\x12".ljust(17 << 20), bytes(range(256))]
        used = {f"ac/{number:064x}": content for number, content in enumerate(contents)}
        used |= {f"{number:032d}.narinfo": content for number, content in enumerate(contents)}
        unused = {f"other/{key}": content for key, content in used.items()} | {"cas/" + 64 * "a": b"x"}
        unused["large/nix-cache-info"] = bytes(10_000)
        self.check([[key] for key in self.put(used)], self.put(unused))

    def test_a_cache_without_such_keys_has_no_reads(self):
        self.watch(*UPLOADS)
        self.wait_gone(self.put({"ac/short": b"x", "ab/" + 62 * "c": b"x", "a.narinfo": b"x"}))
        self.assertEqual(0, total(self.server.sidecar_metrics(), "leasehold_actions_read_total"))


class Setting(References):
    def test_set_works_on_a_root_and_a_written_value_keeps_its_meaning(self):
        self.watch(*UPLOADS, ttl="1h")
        for count, (rule, read) in enumerate([("bazel", [True, False]), ("nix", [False, True]), ("renew", [False, False])]):
            self.command("set", f"refs={rule}")
            small = [self.put(bazel(rule))[-1], self.put(nix(rule))[-1]]
            self.wait(lambda: [bool(self.entry(key).get("refs")) for key in small] == read, f"the references under {rule}")
            self.wait(lambda: len(self.known()) == 8 * (count + 1), "all entries")
            self.assert_well()
        self.command("set", "refs=")
        for key in small:
            self.wait_read(key)

    def test_a_program_that_sends_the_policy_back_has_not_written_refs(self):
        self.watch(*UPLOADS, ttl="1h")
        policy = self.server.call("GET", "/v1/caches/c")[1]["policy"]
        self.assertEqual(200, self.server.call("PUT", "/v1/caches/c", policy | {"ttl": "2h"})[0])
        self.wait_read(self.put(bazel("used"))[-1])


@needs_root
class OfAnotherUser(References):
    def test_a_result_that_cannot_be_read_holds_only_the_outputs_of_bazel(self):
        self.watch(*UPLOADS, ttl="1h")
        *outputs, (result, content) = bazel("closed").items()
        outputs = self.put(dict(outputs))
        self.folder(self.root / "ac")
        upload = self.space / "upload"
        upload.write_bytes(content)
        upload.chmod(0o600)
        upload.rename(self.root / result)
        self.wait_for_finding("folder", "fault", f"{result} cannot be read", "no output of Bazel expires", "chmod -R g+rwX")

        def use(key):
            with open(self.root / key, "rb"):
                self._written[key] = time.monotonic()

        use(result)
        self.hit(result)
        self.shorten_ttl()
        self.outlive([result], self.put(nix("idle") | {"ab/cd": b"x"}), use=use)
        self.assert_kept(outputs)
        (self.root / result).chmod(0o644)
        self.live([result], lambda: "fault" not in self.findings("folder"), "the end of the fault")
        self.wait_gone([result, *outputs])

    def test_the_janitors_own_read_is_no_use_although_it_sets_the_access_time(self):
        self.mount("strictatime")
        keys = self.put({key: content for number in range(20) for key, content in bazel(f"old{number}").items()}, age=60)
        for key in keys:
            os.chown(self.root / key, OTHER_USER, OTHER_USER)
        self.watch(*UPLOADS, ttl="90s", adopt_every="1s", sweeps="use")
        result = keys[-1]
        self.wait_read(result)
        self.assertGreater((self.root / result).stat().st_atime, time.time() - 30)
        before = self.entry(result)["idle"]
        self.wait(lambda: self.entry(result)["idle"] > before + 3, "three rescans without a renewal")
        self.assert_well()


if __name__ == "__main__":
    unittest.main()
