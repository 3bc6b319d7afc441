"""The first days of a cache server: a dry run, the import of its list, and a cache that leaves the settings and comes back."""

import json
import os
import re
import shlex
import signal
import time
import unittest

import pypi
import yaml
from cache_clients import Ccache
from called_server import CalledServer, listing
from harness import Background, Node, Workspace, free_port, leasehold, listens, run, wait_until
from task_pages import fenced, filled, quoted
from terminal import at_terminal

DAY_SECONDS = 86_400


class FromFile(Node):
    def __init__(self, space):
        super().__init__(space, None, tls=False, caches=["from the file"])
        self.file = space / "leasehold.yaml"

    def write(self, sidecar):
        sockets = {"api": f"unix:{self.api_path}", "events": str(self.events_path)}
        self.file.write_text(json.dumps({
            "name": self.name, "data-dir": str(self.data), "listen-client-urls": self.endpoint,
            "advertise-client-urls": self.endpoint, "sidecar": sockets | sidecar}))
        return self

    def reload(self, sidecar):
        count = self.current_log().count("was read again")
        self.write(sidecar).process.send_signal(signal.SIGHUP)
        wait_until(lambda: self.current_log().count("was read again") > count, "the reload", log=self.log)

    def command(self):
        return [leasehold(), "node", "--config-file", self.file]


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.node = self.space.own(FromFile(self.space))
        self.socket = self.space / "server.sock"
        self.environment = {"LEASEHOLD_API": f"unix:{self.node.api_path}",
                            "PATH": f"{os.path.dirname(leasehold())}:{os.environ['PATH']}"}

    def serve(self, days):
        """A server whose blobs have 1,000 bytes, and these ages."""
        self.blobs = {key: {"key": key, "size": 1_000, "written": time.time() - age * DAY_SECONDS} for key, age in days.items()}

        def evict(event):
            self.blobs.pop(event.get("key"), None)
            return 204

        self.server = CalledServer(self.space, self.socket, evict, lambda _: listing([json.dumps([*self.blobs.values()]).encode()]))

    def command(self, *words, **options):
        """It has no terminal."""
        done = run("setsid", "--wait", *words, environment=self.environment, **options)
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    def wait(self, condition, what):
        return wait_until(condition, what, 40, log=self.node.log)

    def expect_doctor(self, pattern):
        self.wait(lambda: (said := self.command("leasehold", "doctor"))[0] == 0 and re.search(pattern, said[1]),
                  lambda: f"`{pattern}` in {self.command('leasehold', 'doctor')}")

    def hit(self, *keys, cache="blobs"):
        self.assertEqual(200, self.node.call("POST", f"/v1/caches/{cache}/hits", keys)[0])


class DryRun(Site):
    def test_nothing_is_deleted_and_afterwards_only_what_is_due(self):
        (block,) = fenced("docs/cache-server.md", "Try it without deleting", "yaml")
        sidecar = yaml.safe_load(filled(block, {"/run/my-cache/callback.sock": self.socket, "100GB": "2KB"}))["sidecar"]
        self.node.write(sidecar).start()
        self.serve({f"old{number}": 1 for number in range(5)})
        self.wait(lambda: self.node.totals("blobs")["live"] == 5, "the list")
        self.node.call("POST", "/v1/caches/blobs/entries", [{"key": key, "ttl": "1s"} for key in ("expired", "rescued")])
        self.hit("old0")
        self.expect_doctor("is a dry run, and calls for no eviction; 2 evictions wait")
        self.assertRegex(self.command(*quoted("docs/cache-server.md", "^leasehold dry-run").split())[1], "size old")
        self.node.stop()
        self.node.start()
        self.node.call("PUT", "/v1/caches/blobs/entries/rescued", {"ttl": "1d"})
        self.expect_doctor("is a dry run, and calls for no eviction; 1 eviction waits")
        self.assertEqual(([], {"live": 6, "evicting": 1}), (self.server.calls, self.node.totals("blobs")))
        sidecar["caches"]["blobs"] |= {"dry-run": False, "size": {"high": "1MB"}}
        self.node.reload(sidecar)
        self.wait(lambda: self.node.totals("blobs") == {"live": 6, "evicting": 0}, "the deletion")
        self.expect_doctor("^(?!.*dry).*server.sock; no event waits")
        self.assertEqual(["expired"], self.server.keys())


class Lists(Site):
    def setUp(self):
        super().setUp()
        self.node.write({"caches": {"blobs": {"ttl": "7d"}}}).start()

    def adopt(self, text, *flags):
        (self.space / "list").write_bytes(text if isinstance(text, bytes) else text.encode())
        return self.command("sh", "-c", f'leasehold import - "$@" <{self.space}/list', "-", *flags)

    def test_old_blobs_need_consent_and_are_deleted_once_the_socket_is_named(self):
        self.serve({"ab/old": 30, "ab/new": 2})
        (block,) = fenced("docs/cache-server.md", "Import the blobs that you have", "bash")
        line = filled(block.strip(), {"/run/my-cache/callback.sock": self.socket})
        code, said = self.command("sh", "-c", line)
        self.assertEqual(1, code)
        self.assertRegex(said, "1 file .* would be evicted at once.*--yes")
        on_terminal = ["env", *(f"{name}={value}" for name, value in self.environment.items()), "setsid", "-cw", "sh", "-c", line]
        self.assertEqual(1, at_terminal(on_terminal, "n")[0])
        self.assertEqual({}, self.node.entries("blobs"))
        self.assertEqual(0, at_terminal(on_terminal, "y")[0])
        self.node.reload({"caches": {"blobs": {"ttl": "7d", "callback": f"unix:{self.socket}"}}})
        self.wait(lambda: set(self.blobs) == set(self.node.entries("blobs")) == {"ab/new"}, "the deletion")
        self.assertLess(self.node.entry("blobs", "ab/new")["remaining"], 6.5 * DAY_SECONDS)

    def test_a_list_as_people_save_it_gives_the_same_entries_or_names_the_cause(self):
        for number, (end, encoding) in enumerate((("\n", "utf-8"), ("\r\n", "utf-8-sig"), ("\r", "utf-8"))):
            lines = [json.dumps({"key": f"{number}/{name}", "size": 5, "written": time.time()}) for name in "aü"]
            self.assertEqual(0, self.adopt(end.join([*lines, ""]).encode(encoding))[0])
            self.assertLessEqual({f"{number}/a", f"{number}/ü"}, set(self.node.entries("blobs")))
        causes = {'["a"]'.encode("utf-16"): "not in UTF-8", '["a", {"key": "b"': "cut off", '["a", {}]': "element 2"}
        for text, cause in causes.items():
            code, said = self.adopt(text, "--yes")
            self.assertEqual(1, code)
            self.assertRegex(said, f"nothing was imported.*{cause}")
        self.assertEqual(6, len(self.node.entries("blobs")))
        self.assertEqual(64, self.adopt("[]", "--exclude", "a")[0])

    def test_a_folder_of_encoded_keys_is_refused_unless_the_layout_is_given(self):
        (self.space / "blobs").mkdir()
        for name in ("01%2Fold1", "02%2fold2", "plain"):
            (self.space / "blobs" / name).write_text("x")
        words = ["leasehold", "import", "--root", self.space / "blobs"]
        code, said = self.command(*words)
        self.assertEqual((1, True, {}), (code, "| leasehold import -" in said, self.node.entries("blobs")))
        self.assertEqual(0, self.command(*words, "--layout", "{key}")[0])
        self.assertEqual(3, len(self.node.entries("blobs")))


class Messages(Site):
    def test_they_name_the_cause_and_the_step(self):
        self.node.write({"caches": {"blobs": {"ttl": "3d", "callback": f"unix:{self.socket}"}}}).start()
        self.serve({"listed": 19})
        self.wait(lambda: self.node.entry("blobs", "listed"), "the list")
        for words, code, text in (
                ("set callback=unix:/x", 64, "write it below sidecar.caches.NAME in the config file"),
                ("set ttl 3d", 64, "'ttl' has no value: write NAME=VALUE"), ("help callback", 64, "is a setting of a cache"),
                ("node --ttl 7d", 64, "it belongs to a cache"), ("why never", 3, "The cache's history begins at"),
                ("why listed", 0, "A server's list gives a whole lease")):
            said = self.command("leasehold", *words.split())
            self.assertEqual((code, True), (said[0], text in said[1]), said)

    def test_doctor_does_not_give_a_stopped_janitor_with_a_command_a_root(self):
        self.node.write({"caches": {"blobs": {}}}).start()
        self.node.subscribe("janitor-blobs-exec", cache="blobs").stop()
        self.hit("k")
        self.wait(lambda: "start it again with its --exec" in self.command("leasehold", "doctor")[1], "the remedy")

    def test_a_listener_prints_no_control_character_of_a_leader(self):
        self.node.write({"caches": {"blobs": {}}}).start()
        self.node.call("POST", "/v1/locks/e", {"ttl": "1h", "value": "\x1b[31mred"})
        words = [leasehold(), "elect", "--listen", "e", f"--api=unix:{self.node.api_path}"]
        listener = self.space.own(Background(self.space, "listener", words))
        self.wait(lambda: "red" in listener.text(), "the leader")
        self.assertNotIn("\x1b", listener.text())


class DroppedCache(Site):
    def test_its_blobs_stay_and_it_comes_back_with_its_entries_and_pins(self):
        root = self.space / "folder"
        root.mkdir()
        (self.space / "log").touch()
        whole = {"tail": [f"blobs={self.space}/log"], "caches": {
            "blobs": {"ttl": "7d", "callback": f"unix:{self.socket}"}, "files": {"root": str(root), "grace": "0s"}}}
        self.node.write(whole).start()
        self.serve({"kept": 1})
        (root / "file").write_text("x")
        self.wait(lambda: self.node.entry("blobs", "kept") and self.node.entry("files", "file"), "the entries")
        self.assertEqual(0, self.command("leasehold", "pin", "pinned", "--cache", "blobs")[0])
        everything = self.space.own(self.node.subscribe("everything"))
        self.node.call("PUT", "/v1/caches/blobs/entries/pinned", {"ttl": "1s"})
        self.node.reload({"caches": {"other": {}}})
        self.assertEqual(["other"], [one["cache"] for one in self.node.call("GET", "/v1/caches")[1]["caches"]])
        (self.space / "log").write_text("GET 200 0 /late\n")
        self.node.call("PUT", "/v1/caches/other/entries/clock", {"ttl": "3s"})
        everything.send(f"ack {everything.expect('evict', key='clock')['seq']}")
        self.assertEqual([], everything.events())
        self.hit("used", cache="other")
        self.expect_doctor("^(?!.*(blobs|files))")
        self.node.reload({})
        self.assertEqual([], self.node.call("GET", "/v1/caches")[1]["caches"])
        self.assertNotRegex(self.node.current_log(), "(warning|error).*(restart|evictions wait)")
        self.node.reload(whole)
        self.wait(lambda: set(self.node.entries("blobs", "live")) == {"kept", "pinned", "late"}, "the entries")
        self.assertIn("pinned", self.command("leasehold", "pin", "--cache", "blobs")[1])
        self.assertEqual(([], True), (self.server.calls, (root / "file").exists()))
        for cache, key in (("blobs", "kept"), ("files", "file")):
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{cache}/entries/{key}")[0])
        self.wait(lambda: not self.blobs and not (root / "file").exists(), "the deletions")

    def test_its_waiting_evictions_bring_no_warning_and_an_empty_file_drops_nothing(self):
        self.node.write({"caches": {"blobs": {}, "other": {}}}).start()
        self.hit("bad")
        self.node.call("DELETE", "/v1/caches/blobs/entries/bad")
        self.node.stop()
        self.node.write({"caches": {"other": {}}}).start()
        self.node.file.write_text("")
        self.node.process.send_signal(signal.SIGHUP)
        self.wait(lambda: "nothing has changed" in self.node.current_log(), "the refusal")
        self.hit("k", cache="other")
        self.wait(lambda: self.node.call("GET", "/v1/caches/other")[1]["counted"], "the count")
        self.assertNotIn("evictions wait", self.node.current_log())


class UnchangedServer(Site):
    def test_the_recipe_keeps_a_size_limit_for_wsgidav_and_ccache(self):
        port = free_port()
        folder = self.space / "dav/ccache"
        folder.mkdir(parents=True)
        modules = {"PYTHONPATH": str(pypi.installed(["wsgidav", "cheroot"]))}
        words = [pypi.PYTHON, "-m", "wsgidav.server.server_cli", "--root", folder.parent, "--auth", "anonymous", "--port", port]
        server = self.space.own(Background(self.space, "wsgidav", [*words, "--host", "127.0.0.1"], env=os.environ | modules))
        wait_until(lambda: listens(port), "WsgiDAV's start", log=server.log)
        (folder / "ancient").write_text("x")
        os.utime(folder / "ancient", (time.time() - 30 * DAY_SECONDS,) * 2)
        (settings,) = fenced("docs/cache-server.md", "A server that you cannot change", "yaml")
        adoption, janitor = fenced("docs/cache-server.md", "A server that you cannot change", "bash")
        self.node.write(yaml.safe_load(filled(settings, {"/var/log/wsgidav.log": server.log}))["sidecar"]).start()
        self.assertEqual(0, self.command("sh", "-c", filled(adoption.strip(), {"/srv/dav/ccache": folder}) + " --yes")[0])
        events = f" --events {shlex.quote(str(self.node.events_path))}"
        self.space.own(Background(self.space, "janitor", ["sh", "-c", "exec " + filled(janitor.strip(), {"8080": port}) + events],
                                  env=os.environ | self.environment))
        self.wait(lambda: not (folder / "ancient").exists(), "the deletion of the old blob")

        def sizes():
            return {file.name: file.stat().st_size for file in folder.iterdir()}

        def are_entries_the_files():
            return {key: entry["size"] for key, entry in self.node.entries("dav").items()} == sizes()

        ccache = Ccache(self.space, f"http://127.0.0.1:{port}/ccache|layout=flat|connect-timeout=30000|operation-timeout=60000")
        ccache.build("used")
        used = sizes()
        for number in range(3):
            ccache.build(f"idle{number}")
        self.wait(are_entries_the_files, "the reports")
        time.sleep(2)  # the order of use has whole seconds
        ccache.fetch("used")
        self.wait(lambda: (all_ := self.node.entries("dav")) and max(all_[key]["idle"] for key in used)
                  < min(entry["idle"] for key, entry in all_.items() if key not in used), "the hits")
        limit = sum(used.values()) * 3 // 2
        self.assertEqual(0, self.command("leasehold", "set", f"size=high={limit}", "--yes")[0])
        self.wait(lambda: len(os.listdir(folder)) == len(self.node.entries("dav", "live")) <= len(used) + 1, "the limit")
        self.assertLessEqual(sum(sizes().values()), limit)
        ccache.fetch("used")
        self.expect_doctor("janitor-dav-exec is connected")


if __name__ == "__main__":
    unittest.main()
