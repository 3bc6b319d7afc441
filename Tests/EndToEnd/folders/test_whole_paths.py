"""A limit takes whole store paths of Nix and whole results of Bazel, however the cache has come into its folder."""

import os
import random
import re
import shutil
import sys
import time
import unittest
from pathlib import Path

from bazel_client import Action
from fleet import MEMBERS, Fleet
from folder_site import DAY, ORDINARY, needs_root
from harness import REPOSITORY, SOAK, Node, leasehold, only_in_soak, run, wait_until
from nix_client import StorePath
from test_folder_references import OTHER_USER, References

OLD, NEW, BLOB_BYTES = 200, 30, 98_400
LIMIT = "24MB"
LIMIT_BYTES = 24_000_000
LOW_MARK_BYTES = 21_000_000
# The mark at which the deletions end, and the few uploads that may follow them.
SETTLED_BYTES = 22_100_000
# After so many equal sizes, the deletions count as ended between the two marks.
RESTING_SAMPLES = 40
# So many stay below the limit.
FITTING = 220
TTL = "365d"


def store_paths(count, size=BLOB_BYTES, links=0):
    """The files of each path, with its narinfo as the last. With `links`, it names that many earlier ones, and a common base."""
    chance, paths = random.Random(1), []
    for number in range(count):
        needed = paths[:2] + chance.sample(paths, min(links, number)) if links else []
        paths.append(StorePath(f"path{number}", *needed, size=size))
    return [path.own for path in paths]


def linked_paths(count):
    """With more links, the closures of the new paths alone would exceed the limit. Those that arrive during the deletions have
    none, because a real client would upload a missing path again."""
    return store_paths(count, links=2)[:FITTING] + store_paths(count)[FITTING:]


def results(count):
    """Each has an output, a tree with a file, and an output that all share."""
    actions = (
        Action(f"a{number}", [b"common", f"out{number}".encode().ljust(49_000)], tree=[f"leaf{number}".encode().ljust(49_000)])
        for number in range(count))
    return [action.blobs | {action.key: action.result} for action in actions]


def referrer(group):
    return list(group)[-1]


class Limited(References):
    # How the old files arrive

    def aged(self, groups):
        for number, group in enumerate(groups):
            self.put(group, age=30 * DAY - 600 * number)

    def copied(self, groups, referrers_first=True):
        small = {referrer(group) for group in groups}
        files = {key: content for group in groups for key, content in group.items()}
        self.put({key: files[key] for key in sorted(files, key=lambda key: ((key in small) != referrers_first, key))})

    def copied_blobs_first(self, groups):
        self.copied(groups, referrers_first=False)

    def by_rsync(self, groups):
        root, self.root = self.root, self.folder(self.space / "source")
        self.aged(groups)
        source, self.root = self.root, root
        self.run_as_user("rsync", "-a", f"{source}/", root)

    # Who keeps the limit

    def by_watch(self):
        self.watch("--max-size", LIMIT, ttl=TTL)

    def by_root(self):
        self.server = Node(self.space, None, tls=False, caches=[f"c:ttl={TTL},size={LIMIT},root={self.root},unit=uploads,grace=0s"])
        self.server.prefix = ORDINARY
        self.space.own(self.server).start()

    def by_janitor(self):
        """It counts lengths, not blocks. Without reports of use, only the hard mark applies."""
        self.node(ttl=TTL, size="high=22200KB;hard=22200KB")
        self.janitor("--adopt-every", "1s")

    def by_minimum(self):
        """The hard mark leaves as much room as the size limit."""
        self.watch("--min-free", "40MB", ttl=TTL)

    # Checks

    def whole(self, groups):
        """Fails if a referrer lacks a file."""
        offered = [group for group in groups if self.present([referrer(group)])]
        for group in offered:
            named = re.findall(rb" (\w{32})-", group[referrer(group)])
            needed = [*group, *(f"{name.decode()}.narinfo" for name in named)]
            self.assertEqual(needed, self.present(needed))
        return offered

    def wait_for_limit(self, limit=SETTLED_BYTES, accepts_high_mark=False):
        """Uploads during the deletions may end their plan, and no new plan begins below the high mark."""
        sizes = []

        def has_settled():
            sizes.append(self.disk_usage())
            if accepts_high_mark and sizes[-1] <= LIMIT_BYTES and sizes[-RESTING_SAMPLES:] == RESTING_SAMPLES * sizes[-1:]:
                return True
            return sizes[-1] <= limit and sizes[-4:] == 4 * sizes[-1:]

        wait_until(has_settled, lambda: f"the limit, at {sizes[-1]} bytes", 60, interval=0.25, log=self.server and self.server.log)

    def push(self, groups):
        for group in groups:
            self.put(group)

    def wait_adopted(self, groups):
        """rsync copies the blobs after their referrers. Files that the janitor finds in one round are equally recent."""
        self.wait_known([key for group in groups for key in group])
        for group in groups[::20]:
            self.wait_read(referrer(group))

    def begin_anew(self):
        self.doCleanups()
        self.setUp()

    def kept(self, kind, keeper, arrival, is_adopted=True):
        self.begin_anew()
        if keeper == self.by_minimum:
            self.mount("relatime,size=44000000")
        groups = kind(OLD + NEW)
        if not is_adopted:
            keeper()
        arrival(groups[:OLD])
        if is_adopted:
            keeper()
        self.wait_adopted(groups[:OLD])
        self.push(groups[OLD:FITTING])
        self.wait_read(referrer(groups[FITTING - 1]))
        self.push(groups[FITTING:])
        self.wait_for_limit(accepts_high_mark=True)
        self.assertEqual(NEW, len(self.whole(groups[OLD:])))
        if keeper in (self.by_watch, self.by_root):
            self.assert_well()
        if arrival == self.aged and kind != linked_paths:
            self.assertEqual(OLD // 2, len(self.whole(groups[OLD // 2:OLD])), "the younger half")
        # A run that has ended above the low mark must not raise the bar for the others.
        used_bytes = self.disk_usage()
        share = LOW_MARK_BYTES / used_bytes if used_bytes > SETTLED_BYTES else 1
        return share * len(self.whole(groups))

    def compare(self, keeper, *short_form):
        """`short_form` has pairs of a kind and an arrival. The soak tries all, and also copies into the kept folder."""
        arrivals = [self.aged, self.by_rsync, self.copied, self.copied_blobs_first]
        if keeper == self.by_minimum:
            # Old files go for the whole minimum, so they cannot be compared with new ones.
            arrivals.remove(self.aged)
        rows = [(kind, arrivals) for kind in (store_paths, linked_paths, results)]
        for kind, chosen in rows if SOAK else [(kind, [arrival]) for kind, arrival in short_form]:
            watched = self.kept(kind, keeper, self.push, is_adopted=False)
            self.assertGreater(watched, 0.85 * OLD)
            for arrival, is_adopted in [(one, True) for one in chosen] + SOAK * [(self.by_rsync, False)]:
                with self.subTest(kind=kind.__name__, arrival=arrival.__name__, is_adopted=is_adopted):
                    self.assertGreaterEqual(self.kept(kind, keeper, arrival, is_adopted), 0.95 * watched)


class AsIfWatchedFromTheBeginning(Limited):
    def test_watch(self):
        self.compare(self.by_watch, (store_paths, self.aged), (results, self.by_rsync))

    def test_root(self):
        self.compare(self.by_root, (linked_paths, self.copied))

    def test_separate_janitor(self):
        self.compare(self.by_janitor, (results, self.aged))

    @needs_root
    def test_minimum_of_free_space(self):
        self.compare(self.by_minimum, (store_paths, self.copied))


class OtherWays(Limited):
    def test_an_attached_machine(self):
        groups = [group for pair in zip(store_paths(115), results(115)) for group in pair]
        self.copied(groups)
        fleet = Fleet(self.space, [f"c:ttl={TTL},size={LIMIT}"])
        fleet.start(*MEMBERS)
        fleet.cluster("attach", "a", f"--cache=c:root={self.root},unit=uploads,grace=0s")
        fleet.start("a")
        self.wait_for_limit()
        self.assertGreater(len(self.whole(groups)), 0.95 * OLD)

    def test_clean_leaves_no_blob_without_its_referrer(self):
        for kind in (store_paths, linked_paths, results):
            for arrival in (self.by_rsync, self.copied, self.copied_blobs_first):
                with self.subTest(kind=kind.__name__, arrival=arrival.__name__):
                    self.begin_anew()
                    groups = kind(60)
                    arrival(groups)
                    said = [
                        self.run_as_user(leasehold(), "clean", self.root, "--max-size", "5MB", mode).stdout
                        for mode in ("--dry-run", "--yes")]
                    self.assertEqual(*(re.search(r"\d+ of \d+ entries \(.*?\)", text)[0] for text in said))
                    whole = self.whole(groups)
                    self.assertEqual(46, len(whole))
                    self.assertEqual(set().union(*whole), set(self.present(set().union(*groups))))

    def test_the_preview_of_a_watch_names_what_goes(self):
        groups = results(OLD + NEW)
        self.copied(groups)
        self.watch("--max-size", LIMIT, ttl=TTL, grace="1s")
        self.wait_for_limit()
        named = re.findall(r"(?:ac|cas)/\w{64}", self.server.text().split("watching /")[0])
        self.assertTrue(named, self.server.text())
        self.assertEqual([], self.present(named))
        self.assertGreater(len(self.whole(groups)), 0.95 * OLD)

    def test_pinned_and_later_used_files_stay(self):
        for kind in (store_paths, results):
            self.begin_anew()
            groups = kind(OLD + NEW)
            self.aged(groups[:OLD])
            self.by_watch()
            self.wait_adopted(groups[:OLD])
            pinned_blob, read_blob = (list(group)[-2] for group in groups[:2])
            for key in (pinned_blob, referrer(groups[2])):
                self.command("pin", key)
            for key in (read_blob, referrer(groups[3])):
                self.read(key)
            self.push(groups[OLD:])
            self.wait_for_limit()
            self.assertEqual([pinned_blob], self.present([pinned_blob]))
            self.assertEqual(list(map(referrer, groups[1:4])), list(map(referrer, self.whole(groups[:20]))))
            self.assert_well()

    @needs_root
    def test_after_a_restart_the_ranks_need_no_read_of_another_users_files(self):
        for kind in (linked_paths, results):
            self.begin_anew()
            self.mount("strictatime")
            groups = kind(OLD + NEW)
            self.copied(groups[:OLD])
            small = [referrer(group) for group in groups[:OLD]]
            for key in small:
                os.chown(self.root / key, OTHER_USER, OTHER_USER)
            self.by_watch()
            self.wait_adopted(groups[:OLD])
            self.server.stop()
            stopped_at = time.time()
            self.by_watch()
            self.push(groups[OLD:])
            self.wait_for_limit()
            self.assertGreater(len(self.whole(groups)), 0.95 * OLD)
            self.assertEqual([], [key for key in self.present(small) if (self.root / key).stat().st_atime > stopped_at])


@only_in_soak
class RealNix(Limited):
    def nix(self, *arguments):
        settings = f"experimental-features = nix-command\nsubstituters =\nstore = {self.home}/store"
        variables = {"NIX_CONFIG": settings, "PATH": "/usr/bin", "TMPDIR": str(self.home)}
        return self.run_as_user("nix", *arguments, environment=variables).stdout

    def fetchable(self, arrival):
        self.begin_anew()
        paths = self.nix("eval", "--raw", "--expr", f"""with builtins;
            let libc = toFile "libc" "text"; filler = concatStringsSep "" (genList (_: "0123456789") {BLOB_BYTES // 10});
            in toString (genList (n: toFile "p${{toString n}}" "${{toString n}} ${{libc}} ${{filler}}") {OLD + NEW})""").split()
        first = self.space / "source" if arrival == "copied" else self.root
        if arrival == "watched":
            self.by_watch()
        self.nix("copy", "--to", f"file://{first}?compression=none", *paths[:OLD])
        if arrival == "copied":
            self.run_as_user("rsync", "-a", f"{first}/", self.root)
        if arrival != "watched":
            self.by_watch()
        self.nix("copy", "--to", f"file://{self.root}?compression=none", *paths[OLD:])
        self.wait_for_limit()
        offered = [path for path in paths if self.present([f"{Path(path).name[:32]}.narinfo"])]
        self.assert_well()
        self.nix("copy", "--no-check-sigs", "--from", f"file://{self.root}", "--to", self.home / "client", *offered)
        return len(offered)

    def test_an_adopted_or_copied_cache_delivers_as_many_paths(self):
        installed = run(REPOSITORY / "Config/install-packages", "nix", timeout=600)
        self.assertTrue(shutil.which("nix"), installed.stderr)
        counts = {arrival: self.fetchable(arrival) for arrival in ("watched", "adopted", "copied")}
        print(counts, file=sys.stderr)
        self.assertGreaterEqual(min(counts.values()), 0.95 * max(counts["watched"], OLD), counts)


if __name__ == "__main__":
    unittest.main()
