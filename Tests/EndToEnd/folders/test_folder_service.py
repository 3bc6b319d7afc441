"""A watched folder has the whole machinery: commands that find it, hit hook, event socket, and the same from a config file."""

import json
import os
import re
import signal
import unittest
from pathlib import Path

import yaml
from folder_site import DAY, ORDINARY, POLICY, Folder, names, needs_root, state_of
from harness import Background, Node, leasehold, run, wait_until
from privileges import require_namespaces

# Without --api the commands also try the places of an installed sidecar. In these namespaces there is none.
ALONE = ["unshare", "--net", "--mount", "sh", "-ec", 'ip link set lo up; mount -t tmpfs none /run; exec "$@"', "sh"]


@needs_root
class Commands(Folder):
    def setUp(self):
        super().setUp()
        require_namespaces()

    def typed(self, *arguments, check=True):
        return self.run_as_user(leasehold(), *arguments, prefix=ALONE, check=check)

    def test_a_watch_takes_hits_and_delivers_evictions_on_its_sockets(self):
        change_folder = "cd ~/.local/state/leasehold/build-cache"
        hit = "curl --unix-socket api.sock -X POST http://s/v1/caches/build-cache/hit/ab/cd"
        subscribe, forget = "printf 'sub me\\n' | nc -U -w 60 events.sock", f"{leasehold()} forget me"
        del self.environment["XDG_STATE_HOME"]
        self.root = self.folder(self.home / "build-cache")
        self.write(["ab/cd"])
        watch = self.background(leasehold(), "watch", self.root)
        wait_until(lambda: "watching /" in watch.text(), "the start", log=watch.log)
        self.run_as_user("sh", "-ec", f"{change_folder}\n{hit}")
        self.assertIn("over HTTP", self.typed("why", "ab/cd").stdout)
        listener = self.background("sh", "-c", f"{change_folder}\n{subscribe}")
        wait_until(lambda: "hello" in listener.text(), "the subscription", log=listener.log)
        self.typed("evict", "ab/cd")
        wait_until(lambda: re.search(r'"t":"evict","seq":1,.*"key":"ab/cd"', listener.text()), "the callback", log=listener.log)
        run("pkill", "--parent", listener.process.pid)
        wait_until(lambda: self.run_as_user("sh", "-ec", forget, check=False).returncode == 0, "the end of the subscriber")
        wait_until(lambda: "ab/cd" not in self.typed("ls").stdout, "the end of the entry", log=watch.log)
        self.assertEqual([], self.present(["ab/cd"]))

    def test_they_find_the_watch_by_themselves(self):
        self.watch(ttl="1h")
        self.wait_known(self.write(["ab/cd"]))
        self.assertIn("ab/cd", self.typed("ls").stdout.split())
        self.assertIn("Last used", self.typed("why", "ab/cd").stdout)
        self.wait(lambda: (done := self.typed("doctor", check=False)).returncode == 0 and str(self.root) in done.stdout,
                  lambda: f"an answer without a fault ({self.typed('doctor', check=False)})")
        for arguments in (["show"], ["advise"], ["dry-run"], ["hit", "ab/cd"], ["evict", "ab/cd"]):
            self.typed(*arguments)
        page = self.space.own(Background(self.space, "open", [*ALONE, *ORDINARY, leasehold(), "open"], env=self.environment))
        address = wait_until(lambda: re.search(r"(http://\S+/)#token=(\w+)\n", page.text()), "the page's address", log=page.log)
        answer = run("nsenter", f"--net=/proc/{page.process.pid}/ns/net", "curl", "-sSf", "--noproxy", "*", "-H",
                     f"Authorization: Bearer {address[2]}", f"{address[1]}v1/caches")
        self.assertEqual(["c"], [cache["cache"] for cache in json.loads(answer.stdout)["caches"]])

    def test_a_name_or_the_working_directory_chooses_among_several_and_a_dead_one_does_not_count(self):
        self.write(["first"])
        self.write(["second"], root=self.space / "d")
        first, second = self.watch(ttl="1h"), self.watch(ttl="1h", root=self.space / "d")
        self.wait(lambda: first.entry("c", "first") and second.entry("d", "second"), "the adoptions")
        self.assertIn("first", self.typed("ls", "--cache", "c").stdout.split())
        self.assertIn("second", self.typed("ls", "--cache", "d").stdout.split())
        self.assertRegex(self.typed("ls").stdout, r"(?s)^c:\n.*first\n\nd:\n.*second\n$")
        self.assertIn("second covers 1 entry", self.typed("pin", "second").stderr)
        self.assertTrue(second.entry("d", "second")["pinned"])
        self.write(["first"], root=self.space / "d")
        self.wait(lambda: second.entry("d", "first"), "the same key in both")
        for name, words in (("first", "more than one cache has first"), ("third", "no watched folder has third")):
            unclear = self.typed("why", name, check=False)
            self.assertEqual(64, unclear.returncode)
            self.assertRegex(unclear.stderr, f"{words}.*--cache")
        inside = self.run_as_user(leasehold(), "ls", prefix=[*ALONE, "env", f"--chdir={self.root}"])
        self.assertEqual((True, False), ("first" in inside.stdout, "second" in inside.stdout))
        first.kill()
        self.assertIn("second", self.typed("ls").stdout.split())


class Machinery(Folder):
    def test_the_hit_hook_keeps_a_file_and_the_socket_tells_of_the_other(self):
        self.watch()
        lines = self.space.own(self.server.subscribe("me"))
        lines.expect("hello")
        used, unused = self.write(["ab/used"]), self.write(["ab/unused"], size=7)
        self.outlive(used, unused, use=self.hit)
        event = lines.expect("evict", key="ab/unused")
        self.assertEqual(("c", "expired", 7), (event["cache"], event["why"], event["size"]))
        lines.send(f"ack {event['seq']}")
        self.wait(lambda: not self.entry("ab/unused"), "the end of the entry")

    def test_it_opens_no_port_and_keeps_its_data_in_the_home(self):
        del self.environment["XDG_STATE_HOME"]
        pid = self.watch(ttl="1h").process.pid
        self.assertTrue((self.home / ".local/state/leasehold/c/api.sock").is_socket())
        self.assertTrue((self.home / ".local/state/leasehold/c/events.sock").is_socket())
        sockets = set(re.findall(r"socket:\[(\d+)\]", run("ls", "-l", f"/proc/{pid}/fd").stdout))
        tables = [Path("/proc/net", name) for name in ("tcp", "tcp6", "udp", "udp6")]
        ports = {line.split()[9] for table in tables if table.exists() for line in table.read_text().splitlines()[1:]}
        self.assertGreaterEqual(len(sockets), 2)
        self.assertEqual(set(), sockets & ports)

    def test_the_api_cannot_change_the_settings_of_the_folder(self):
        self.watch(ttl="1h")
        for setting in ({"root": str(self.home)}, {"unit": "depth=1"}, {"dry-run": True}, {"exclude": []}):
            self.assertEqual(400, self.server.call("PUT", "/v1/caches/c", setting)[0], setting)
        self.assertEqual(200, self.server.call("PUT", "/v1/caches/c", {"ttl": "2h"})[0])


class Configured(Node):
    """A node with a config file that has `caches` at its top."""

    def configure(self, **caches):
        self.caches = list(caches)
        self.file = self.space / "leasehold.yaml"
        self.file.write_text(yaml.safe_dump({
            "name": self.name, "data-dir": str(self.data), "listen-client-urls": self.endpoint,
            "advertise-client-urls": self.endpoint, "caches": caches,
            "sidecar": {"api": f"unix:{self.api_path}", "events": str(self.events_path)}}))
        self.file.chmod(0o644)

    def command(self):
        return [*ORDINARY, leasehold(), "node", "--config-file", self.file]


class ConfigFile(Folder):
    def setUp(self):
        super().setUp()
        self.server = self.space.own(Configured(self.space, None, tls=False))

    def cache(self, root=None, **settings):
        return {"root": str(root or self.root), "ttl": "3s", "grace": "0s", **POLICY, **settings}

    def test_one_service_keeps_a_folder_clean(self):
        kept, unused = self.write(["a.keep"]), self.write(["early"])
        self.server.configure(c=self.cache(exclude=["*.keep"], size="100GB"))
        self.run_as_user(leasehold(), "check-config", self.server.file)
        self.server.start()
        self.outlive(self.write(["used"]), unused + self.write(["late"]))
        self.assertEqual(kept, self.present(kept))
        self.assertNotIn("fault", self.findings("janitor") + self.findings("hearing") + self.findings("folder"))

    def test_at_the_first_start_of_a_service_old_files_count_as_used_now_but_a_size_limit_applies(self):
        old = self.write(names("", 10), size=100_000, age=10 * DAY)
        self.server.configure(c=self.cache(ttl="7d", size="850KB"))
        self.server.start()
        self.wait(lambda: len(self.present(old)) <= 8 and self.known() == set(self.present(old)), "the size limit's work")
        self.assertGreaterEqual(len(self.present(old)), 6)
        for entry in self.server.entries("c", "live").values():
            self.assertGreater(entry["remaining"], 6 * DAY)

    def test_a_reload_adds_a_folder_and_changes_a_ttl(self):
        other = self.space / "d"
        self.write(["unused"], root=other)
        self.server.configure(c=self.cache(ttl="1h"))
        self.server.start()
        self.wait_known(self.write(["blob"]))
        self.server.configure(c=self.cache(ttl="2h"), d=self.cache(other, ttl="1s"))
        self.server.process.send_signal(signal.SIGHUP)
        self.wait(lambda: not (other / "unused").exists(), "the deletion in the new folder")
        self.wait(lambda: self.entry("blob")["remaining"] > 3600, "the longer TTL")
        self.wait_known(["blob", *self.write(["later"])])

    def test_a_dry_run_changes_nothing(self):
        unused = self.write(names("", 3))
        before = state_of(self.root)
        self.server.configure(c=self.cache(ttl="1s", **{"dry-run": True}))
        self.server.start()
        self.wait(lambda: self.server.totals("c")["evicting"] == 3, "the end of all leases")
        self.wait_for_finding("janitor", "note", "dry run")
        self.stay(unused, ttls=0.5)
        self.assertEqual(before, state_of(self.root))

    def test_a_checkout_and_a_wrong_setting_are_faults_of_the_file(self):
        self.write([".git/HEAD"], root=self.space / "checkout")
        for cache, word in ((self.cache(self.space / "checkout"), "checkout"), (self.cache(unit="tree"), "unit")):
            self.server.configure(c=cache)
            done = self.run_as_user(leasehold(), "check-config", self.server.file, check=False)
            self.assertEqual(1, done.returncode, done.stdout)
            self.assertIn(word, done.stdout + done.stderr)
            self.assertNotEqual(0, self.server.spawn().process.wait(30))
        self.assertEqual([".git"], os.listdir(self.space / "checkout"))


if __name__ == "__main__":
    unittest.main()
