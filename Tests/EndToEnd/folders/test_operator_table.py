"""Whatever an operator does to a cache of Bazel and Nix, what is used stays whole, what is idle goes, and `doctor` is right.

Without `--soak`, it runs a sample of the table, which `table_seed` draws. `--soak` also has real Nix and Bazel.
The states of a boot are in test_boot_table."""

import contextlib
import os
import random
import time
import unittest

import cache_clients
from fleet import Repeater
from folder_site import needs_root
from harness import Nginx
from live_paths import live_files
from operated_cache import Attached, Cleaned, OperatedCache, Rooted, Watched, bazel, nix, put
from steady_use import Stalled, again_after_a_stall
from table_seed import table_seed

SOAK = "SOAK" in os.environ
SEED = table_seed()
KEEPERS = [Watched, Rooted, Attached, Cleaned]
COPIES_IN = ["rsync_in", "cp_in", "tar_in"]
READS = ["rsync_out", "cp_out", "tar_out", "du", "ls", "checksum"]
ACTIONS = [*COPIES_IN, *READS, "mv_away_and_back", "link_in_place", "rm_of_a_blob", "restart_on_a_full_disk"]
# Only an attached machine has a cluster that can be away.
TABLE = [(keeper, action) for keeper in KEEPERS for action in ACTIONS] + [(Attached, "cluster_away")]
ALWAYS = [(Watched, "rsync_in"), (Watched, "restart_on_a_full_disk"), (Rooted, "link_in_place"), (Attached, "cluster_away")]
SAMPLE = ALWAYS + random.Random(SEED).sample([cell for cell in TABLE if cell not in ALWAYS], 6)


@needs_root
class MadeUp(OperatedCache):
    def stock(self, folder, word):
        kinds = [lambda name: bazel(name, size=20_000), lambda name: nix(name, size=20_000), lambda name: {f"ab/{name}": b"x"}]
        groups = [put(folder, kind(f"{word}{number}")) for number in range(8) for kind in kinds]
        self.groups += groups
        return groups

    def use(self):
        for keys in self.used:
            with contextlib.suppress(FileNotFoundError):
                (self.root / keys[-1]).read_bytes()

    def rm_of_a_blob(self):
        """Only `clean` has not seen the deletion, and waits for a minute after a read."""
        self.let_it_work()
        self.use()
        lost, self.used = self.used[:2], self.used[2:]
        # The first narinfo names the archive, and the second one names the first.
        (self.root / lost[1][1]).read_bytes()
        self.shell("rm " + " ".join(f"c/{keys[0]}" for keys in lost))
        seconds = 70 if isinstance(self.keeper, Cleaned) else self.ttl / 2
        self.wait(lambda: self.keeper.clean() or not self.broken(), lambda: f"the end of {self.broken()}", seconds)

    def check(self, keeper, action):
        self.new_workspace()
        self.begin(keeper)
        folder = self.old if action in COPIES_IN else self.root
        self.used = self.stock(folder, "used")
        client = Repeater(self.space, self.use, 0.5)
        self.stock(folder, "idle")
        try:
            if action not in COPIES_IN:
                self.let_it_work(1)
            getattr(self, action)()
            self.keeper.clean()
            self.keeper.pass_a_ttl(self.use)
            self.judge()
        except AssertionError:
            if client.longest_pause > self.ttl / 2:
                raise Stalled(f"the client has stood still for {client.longest_pause:.1f} s") from None
            raise

    def judge(self):
        used = [key for keys in self.used for key in keys]
        idle = [key for keys in self.groups if keys not in self.used for key in keys]
        idle = [key for key in idle if not (self.root / key).parent.is_symlink()]
        end = time.monotonic() + (0 if isinstance(self.keeper, Cleaned) else 1.5 * self.ttl)

        def is_clean():
            self.keeper.clean()
            self.assertEqual([], sorted(set(used) - set(self.present(used))), "files in use are lost")
            self.assertEqual([], self.broken(), "these are offered, and lack a file")
            return time.monotonic() > end and not self.present(idle)

        self.wait(is_clean, lambda: f"the deletion of {self.present(idle)[:5]}", 6 * self.ttl)
        self.wait(lambda: not self.keeper.faults(), lambda: f"the end of {self.keeper.faults()}")


@needs_root
@unittest.skipUnless(SOAK, "needs real Nix and Bazel: --soak")
class Real(OperatedCache):
    """One cache goes through the actions in turn. After each, a fresh machine fetches all that it needs."""

    ttl = 3_600

    def use(self):
        for client in self.clients:
            client.build("used")

    def files(self):
        return set(live_files(self.root))

    def check(self, keeper):
        self.new_workspace()
        url = Nginx(self.space, "/dev/null").url + "/c"
        self.begin(keeper, disk="blobs/cache")
        self.clients = [cache_clients.Nix(self.space, url), cache_clients.Bazel(self.space, url)]
        self.use()
        used = self.files()
        self.shell("mkdir old; cp -a c/* old")
        for action in [action for one, action in TABLE if one is keeper and action != "rm_of_a_blob"]:
            if action in COPIES_IN:
                self.shell("rm -r c/*")
                self.let_it_work()
            getattr(self, action)()
            self.let_it_work()
            for client in self.clients:
                client.fetch("used")
            if action == "link_in_place":
                self.shell("rm c/nar c/cas; mv $elsewhere/nar $elsewhere/cas c")
        self.check_repair()
        self.keeper.set_ttl(30)
        self.keeper.pass_a_ttl(self.use)
        self.wait(lambda: self.use() or self.keeper.clean() or self.files() <= used, lambda: f"{self.files() - used}", 150)
        for client in self.clients:
            client.fetch("used")
        self.wait(lambda: not self.keeper.faults(), lambda: f"the end of {self.keeper.faults()}")

    def check_repair(self):
        """The next push brings back an archive that was deleted."""
        archive = self.root / "nar" / min(os.listdir(self.old / "nar"))
        narinfo = next(self.root / path.name for path in self.old.glob("*.narinfo") if archive.name in path.read_text())
        archive.unlink()
        self.wait(lambda: self.keeper.clean() or not narinfo.exists(), "the end of the narinfo", 70)
        self.use()
        self.clients[0].fetch("used")


def add_class(name, base, *arguments):
    """Each cell is a class, so that the lanes share them."""
    test = again_after_a_stall(lambda self: self.check(*arguments))
    globals()[name] = type(name, (base,), {"test_cell": test, "__module__": __name__})


for cell in TABLE if SOAK else SAMPLE:
    add_class(f"{cell[0].__name__}_{cell[1]}", MadeUp, *cell)
for one in KEEPERS:
    add_class(f"Real{one.__name__}", Real, one)


if __name__ == "__main__":
    unittest.main()
