"""The README's commands, and some of the manual's, work as they are typed, and print what the page shows."""

import hashlib
import re
import shlex
import shutil
import textwrap
import unittest

from folder_site import Folder
from harness import REPOSITORY, SOAK, leasehold, patient, wait_until
from privileges import require_namespaces
from task_pages import EARLIER, blocks, fenced, filled, quoted
from test_folder_service import ALONE

PASTES = 20 if SOAK else 1
DAY_SECONDS = 86_400
# What differs between two runs: IDs, times, durations and sizes.
FIGURES = re.compile(r'(?<="epoch":")\w+|(?<=^lease )\w+|\d[\d.]*(ms|[smhd]| [KMGT]?i?B)?\b( \d+[smh]\b)?|\d+')
# A whole cluster takes seconds to stop in an orderly way.
STOP_JOBS = "trap 'kill -9 $(jobs -p); wait' EXIT\n"


def until(command, shown):
    """Shell code that repeats a command until it prints this text, and fails with its last output after a time."""
    return f"""
        SECONDS=0
        until said=$({command.strip()} 2>&1); [[ $said = *'{shown}'* ]]; do
            (( SECONDS < {int(patient(30))} )) || {{ echo "$said"; exit 1; }}
            sleep 0.1
        done
    """


def start_of_node():
    (example,), _ = blocks("README.md", "Start it with TLS")
    return "".join(example.splitlines(keepends=True)[:2])


def shape(text):
    """The lines of an output without their figures and their alignment, in any order."""
    return sorted(" ".join(FIGURES.sub("0", line).split()) for line in text.splitlines())


class Outputs(Folder):
    maxDiff = None

    def setUp(self):
        super().setUp()
        require_namespaces()
        self.mount("relatime,size=20G", at=self.home)
        (self.folder(self.space / "bin") / "leasehold").symlink_to(leasehold())
        self.environment = {"HOME": str(self.home), "PATH": f"{self.space}/bin:/usr/bin:/bin"}

    def typed(self, commands):
        return self.run_as_user("bash", "-ec", commands, prefix=ALONE, cwd=self.home).stdout.replace(str(self.home), "~")

    def assert_shown(self, shown, printed):
        self.assertEqual(shape(shown), shape(printed), f"the program prints:\n{printed}")

    def example_in_help(self, command):
        return "".join(re.findall(r"(?m)^  ((?:leasehold|curl) .*\n)", self.typed(f"{command} --help").split("USAGE:")[0]))

    def test_the_first_example_shows_a_callback_and_leaves_nothing_in_the_checkout(self):
        (prepare, example, stop), (shown,) = blocks("README.md", "See a callback")
        self.assertIn(textwrap.indent(example, "  "), self.typed("COLUMNS=50 leasehold --help").split("USAGE:")[0])
        checkout = self.folder(self.home / "checkout/Examples")
        shutil.copy(REPOSITORY / "Examples/callback-server", checkout)
        # A busy machine needs longer from one read to the next.
        example = filled(example, {"ttl=5s": "ttl=15s", "{1..12}": "{1..30}"})
        printed = self.typed(f"cd checkout\n{prepare}{example}{stop}")
        # The server may report its uploads before the node has started.
        self.assert_shown(shown, re.sub(r"(?m)^default.etcd/api.sock: .*trying again\n", "", printed))
        self.assertEqual("checkout/Examples/callback-server\n", self.typed("find checkout ! -type d"))

    def test_the_start_with_tls(self):
        (example,), _ = blocks("README.md", "Start it with TLS")
        self.assertRegex(self.typed(f"{STOP_JOBS}{example}leasehold show ab/cd"), r"(?m)^ttl +7d$")

    def test_a_node_without_the_package_takes_another_cache_at_sighup(self):
        (settings,) = fenced("docs/install.md", "Run it without the package", "yaml")
        (start,), _ = blocks("docs/install.md", "Run it without the package")
        (teams,) = fenced("docs/space.md", "A quota for each team", "yaml")
        self.typed("\n".join([
            STOP_JOBS, f"printf %s {shlex.quote(settings)} >leasehold.yaml", start, until("leasehold ls", "ab/cd"),
            "test -S default.etcd/api.sock -a -S default.etcd/events.sock",
            f"printf %s {shlex.quote(teams.partition('caches:')[2])} >>leasehold.yaml; kill -HUP $!",
            until("leasehold show --cache web", "200GB")]))

    def test_the_earlier_example_shows_an_expiry_and_leaves_no_subscriber(self):
        (example,), (callback,) = blocks(EARLIER, "Fetch the events")
        for _ in range(PASTES):
            printed = self.typed(f"rm -rf cluster\n{STOP_JOBS}{example}echo ====\nleasehold ls --subscribers --json")
            shown, left = printed.split("====\n")
            self.assertIn(example.splitlines()[1].partition(" >")[0], shown)
            self.assert_shown(callback, shown[shown.index("registered\n"):])
            self.assertNotIn('"me"', left)

    def test_the_example_of_the_node(self):
        example = self.example_in_help("leasehold node")
        for _ in range(PASTES):
            self.assertRegex(self.typed(f"rm -rf default.etcd\n{STOP_JOBS}{example}"), r"(?m)^live .* ab/cd$")

    def test_the_task_pages_work_with_that_node_as_they_are(self):
        sections = [
            blocks("docs/expiry.md", "Change the TTL"), blocks("docs/expiry.md", "A TTL for a prefix"),
            blocks("docs/expiry.md", "A TTL for one upload"), blocks("docs/expiry.md", "Pins")]
        pasted = "".join(block for commands, _ in sections for block in commands)
        printed = self.typed(f"{STOP_JOBS}{start_of_node()}{pasted}leasehold hit pr/1; leasehold show pr/1")
        self.assertRegex(printed, r"(?ms)It is pinned.*^ttl +2d$")

    def test_etcdctl(self):
        (look,), (leases,) = blocks("docs/reference/etcd.md", "Look at the leases with etcdctl")
        # A busy machine needs longer from one command to the next.
        look = look.replace('"5s"', '"15s"').replace("timeout 10", "timeout 30")
        keys = quoted("docs/reference/etcd.md", "etcdctl get")
        printed = self.typed(f"{STOP_JOBS}{start_of_node()}leasehold ls\necho ====\n{look}echo ====\n{keys}")
        _, shown, listed = printed.split("====\n")
        self.assert_shown(leases, shown)
        self.assertIn("/leasehold/r/blobs/ef/01", listed)

    def test_commands_find_the_node_and_a_holiday_does_not_empty_it(self):
        start = start_of_node()
        self.typed("\n".join([STOP_JOBS, start, until("leasehold hit ab/cd && leasehold ls", "ab/cd")]))
        self.assertIn("as over a holiday, its entries age by at most 1d", (self.home / "node.log").read_text())

    def test_backup(self):
        start = start_of_node()
        (save, restore), _ = blocks("docs/operation.md", "Back up a node without the package")
        api = "--api unix:cluster/m1/api.sock"
        self.typed("\n".join([
            STOP_JOBS, start, until(f"leasehold hit saved {api} && echo stored", "stored"), save, "kill $!; wait",
            "mv backup.db whole.db; head -c 9000 whole.db >backup.db", restore, "test ! -e cluster/m1/data.old",
            "mv whole.db backup.db", save, "test -s backup.db",
            "mv cluster/m1/leasehold.yaml away.yaml", f"{restore.strip()} || test -d cluster/m1/data/member",
            "mv away.yaml cluster/m1/leasehold.yaml",
            restore, start.splitlines()[1], until(f"leasehold ls {api}", "saved")]))

    def test_cluster(self):
        (start, doctor), _ = blocks("docs/cluster.md", "Form it")
        (attach, hit), _ = blocks("docs/cluster.md", "Attach a machine")
        (runners,), _ = blocks("docs/cluster.md", "Runners that come and go")
        (role,), _ = blocks("docs/security.md", "Certificates with a role")
        (revoke,), _ = blocks("docs/security.md", "Shut out a machine")
        printed = self.typed("\n".join([
            STOP_JOBS, start, until(doctor, "all 3 members answer; 1 may fail"), attach, hit, runners, role, revoke]))
        self.assertRegex(printed, r"(?m)^live .* ab/cd$")
        self.assertIn("Serial Number", self.typed("openssl crl -noout -text -in cluster/m1/ca.crl"))

    def test_token(self):
        (commands,), _ = blocks("docs/security.md", "The sidecar's sockets and API")
        self.assertRegex(self.typed(STOP_JOBS + commands), r"(?m)^live .* ab/cd$")
        self.assertIn("ca.crl", self.typed(quoted("docs/troubleshooting.md", "pki revoke")))

    def test_watch(self):
        (start,), _ = blocks("README.md", "Without writing a server")
        prepare, watch = start.splitlines()
        watching = self.background("sh", "-ec", f"{prepare}\nexec {watch}")
        wait_until(lambda: "watching /" in watching.text(), "the start", log=watching.log)
        wait_until(lambda: re.search(r"(?m)^live .* 6 B +object$", self.typed("leasehold ls")), "the lease", log=watching.log)

    def test_clean(self):
        caches = self.home / ".cache"
        self.write(["rclone/vfsMeta/drive/thesis.odt", "rclone/vfs/drive/thesis.odt"], 1 << 20, root=caches)
        self.write(["go-build/README", "go-build/trim.txt"], root=caches)
        for megabytes, days in (9, 45), (4, 40), (6, 0):
            digest = hashlib.sha256(bytes(days)).hexdigest()
            self.write([f"go-build/{digest[:2]}/{digest}-d"], megabytes << 20, age=days * DAY_SECONDS, root=caches)
        (commands,), (shown, *_) = blocks("docs/folders.md", "Find your caches")
        self.assert_shown(shown, self.typed(commands))
        (delete,), _ = blocks("docs/folders.md", "Delete")
        self.assertIn("deleted 2 of 3 entries", self.typed(delete))


if __name__ == "__main__":
    unittest.main()
