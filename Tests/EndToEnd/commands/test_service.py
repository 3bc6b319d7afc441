"""Services under systemd: what they report, how their watchdog is fed, reloads that cut no connection, slow starts, and
`leasehold check-config`."""

import contextlib
import json
import os
import pty
import re
import signal
import socket
import time
import unittest

from cluster import Cluster
from harness import (
    PKI, Background, Etcd, Node, Sidecar, UnixHTTP, Workspace, free_port, leasehold, run, spawn, tail, wait_until)
from preloads import compiled
from privileges import needs_namespaces
from systemd_socket import SystemdSocket

# Seconds after which systemd would restart a silent service. The longer time has room for a machine that stands still.
WATCHDOG, LONG_WATCHDOG = 4, 14


def watched(systemd, seconds=WATCHDOG):
    """The environment of a service with a watchdog."""
    return {**systemd.environment, "WATCHDOG_USEC": str(seconds * 1_000_000)}


class Reports(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def test_a_node_with_the_settings_of_etcds_own_unit(self):
        """The unit has Type=notify, ETCD_NAME and ETCD_DATA_DIR; the URLs are this test's own."""
        systemd = SystemdSocket(self.space, is_abstract=True)
        node = Node(self.space, None, tls=False)
        node.command = lambda: [leasehold(), "node"]
        node.environment = {
            **watched(systemd, LONG_WATCHDOG), "ETCD_NAME": "n0", "ETCD_DATA_DIR": str(node.data),
            "ETCD_LISTEN_CLIENT_URLS": node.endpoint, "ETCD_ADVERTISE_CLIENT_URLS": node.endpoint}
        self.space.own(node.spawn())
        ready = systemd.expect("READY", "1")
        self.assertEqual(ready["STATUS"], "leads 1 member")
        self.assertEqual(node.get("/health", timeout=60)[0], 200, "it is ready when it serves")
        self.assertFalse(any("WATCHDOG" in message for message in systemd.messages), "the watchdog begins when it is ready")
        last = time.monotonic()
        for _ in range(2):
            systemd.expect("WATCHDOG", "1")
            self.assertLess(time.monotonic() - last, LONG_WATCHDOG)
            last = time.monotonic()
        node.stop()
        systemd.expect("STOPPING", "1")

    def test_a_start_that_fails_says_why(self):
        systemd = SystemdSocket(self.space)
        node = Node(self.space, None, tls=False)
        node.environment = systemd.environment
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", node.port))
            taken.listen()
            self.assertNotEqual(node.spawn().process.wait(30), 0)
        self.assertIn("in use", systemd.expect("STATUS", "failed: ")["STATUS"])
        self.assertFalse(any("READY" in message for message in systemd.messages))

    def test_a_sidecar_and_a_janitor(self):
        etcd = self.space.own(Etcd(self.space, None, tls=False).start())
        systemd, janitors = SystemdSocket(self.space), SystemdSocket(self.space, "janitor")
        files = self.space / "files"
        files.mkdir()
        sidecar = Sidecar(self.space, None, [etcd.endpoint], caches=["c:ttl=1h"], extra=["--command-timeout", "1s"])
        janitor = Background(
            self.space, "janitor", [
                leasehold(), "janitor", "--cache", "c", "--root", files, "--events", sidecar.events_path],
            env={**os.environ, **watched(janitors)})
        self.space.own(janitor)
        janitors.expect("STATUS", "no connection to the sidecar's event socket")
        self.assertFalse(any("READY" in message for message in janitors.messages), "it has no sidecar yet")
        sidecar.environment = watched(systemd)
        self.space.own(sidecar.spawn())
        self.assertEqual(systemd.expect("READY", "1")["STATUS"], "serves c")
        self.assertTrue(sidecar.serves())
        self.assertIn("connected to", janitors.expect("READY", "1")["STATUS"])
        for receiver in (systemd, janitors):
            receiver.expect("WATCHDOG", "1")
            receiver.expect("WATCHDOG", "1")
        janitor.stop()
        janitors.expect("STOPPING", "1")
        etcd.kill()
        systemd.expect("STATUS", "the cluster does not answer")
        systemd.expect("WATCHDOG", "1")
        sidecar.stop()
        systemd.expect("STOPPING", "1")

    def test_a_node_that_waits_for_a_quorum_lives(self):
        cluster = Cluster(self.space, None, size=2, tls=False)
        first, second = cluster["m0"], cluster["m1"]
        systemd = SystemdSocket(self.space)
        first.environment = watched(systemd)
        first.spawn()
        waiting = systemd.expect("STATUS", "waits for other members")
        self.assertGreater(int(waiting["EXTEND_TIMEOUT_USEC"]), 30_000_000)
        self.assertFalse(any("READY" in message for message in systemd.messages))
        second.spawn()
        systemd.expect("READY", "1")
        second.kill()
        systemd.expect("STATUS", "waits for other members")
        begun = time.monotonic()
        while time.monotonic() < begun + 2 * WATCHDOG:
            systemd.expect("WATCHDOG", "1")

    def test_a_command_under_a_lock_reports_by_itself(self):
        node = self.space.own(Node(self.space, None, tls=False).start())
        script = 'export WATCHDOG_PID=$$ WATCHDOG_USEC=9 NOTIFY_SOCKET=/n; exec "$@"'
        seen = run("sh", "-c", script, "sh", leasehold(), "lock", "--endpoints", node.endpoint, "l", "--", "env").stdout
        self.assertIn("NOTIFY_SOCKET=/n\n", seen)
        self.assertIn("WATCHDOG_USEC=9\n", seen)
        self.assertNotIn("WATCHDOG_PID", seen, "the command has another ID")


class Disks(unittest.TestCase):
    """A disk that is slow or stands still."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.systemd = SystemdSocket(self.space)
        self.node = Node(self.space, None, tls=False)

    def test_a_slow_start_says_what_it_is_doing(self):
        armed = self.space / "armed"
        armed.write_text("fdatasync slow=1200 /member")
        self.node.environment = {
            **self.systemd.environment, "LD_PRELOAD": str(compiled(self.space, "failing_disk")), "FAIL_ARM": str(armed)}
        self.space.own(self.node.spawn())
        wait_until(lambda: "still starting: " in self.node.log.read_text(), "a line about the slow start", 60)
        armed.unlink()
        self.systemd.expect("READY", "1")
        self.assertRegex(self.node.log.read_text(), "(?s)still starting: .*recovered", "it comes before the recovery has ended")
        steps = [message for message in self.systemd.messages if "EXTEND_TIMEOUT_USEC" in message]
        self.assertIn("opening the data directory", [message["STATUS"] for message in steps])

    def stall(self, library, value="v", **variables):
        """Starts a node and lets a sync of its log stand still. Returns when the node has noticed it, with the file that keeps
        the disk so."""
        stuck = self.space / "stuck"
        self.node.environment = {
            **watched(self.systemd), "LD_PRELOAD": str(compiled(self.space, library)),
            **{name: str(stuck) for name in variables}}
        self.space.own(self.node.start())
        self.systemd.expect("WATCHDOG", "1")
        before = len(self.node.log.read_text())
        stuck.write_text("fdatasync stuck /member/wal")
        put = Background(self.space, "put", [
            "etcdctl", "--endpoints", self.node.endpoint, "--dial-timeout=5m", "--command-timeout=5m", "put", "k", value])
        self.addCleanup(put.stop)
        wait_until(lambda: re.search("the disk takes long|does not answer", self.node.log.read_text()[before:]),
                   "a word about the silent thread", 60)
        self.systemd.drain()
        self.systemd.messages.clear()
        return stuck

    def test_a_thread_that_hangs_starves_the_watchdog(self):
        self.assert_starves(self.stall("failing_disk", FAIL_ARM=True))

    def test_so_does_the_thread_of_the_log_which_gets_the_large_writes(self):
        self.assert_starves(self.stall("failing_disk", "v" * 120_000, FAIL_ARM=True))
        self.assertIn("log thread", self.node.log.read_text())

    def assert_starves(self, stuck):
        end = time.monotonic() + 1.5 * WATCHDOG
        while time.monotonic() < end:
            self.systemd.receive(end - time.monotonic())
        self.assertNotIn({"WATCHDOG": "1"}, self.systemd.messages)
        stuck.unlink()
        self.systemd.expect("WATCHDOG", "1")

    def test_a_disk_that_stands_still_does_not(self):
        stuck = self.stall("frozen_disk", FROZEN=True)
        for _ in range(3):
            self.systemd.expect("WATCHDOG", "1")
        stuck.unlink()
        self.systemd.expect("WATCHDOG", "1")


class Reload(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.systemd = SystemdSocket(self.space)
        self.node = Node(self.space, None, tls=False)
        self.file, self.log = self.space / "node.yaml", self.space / "node-file.log"
        self.settings = {
            "name": "n0", "data-dir": str(self.node.data), "listen-client-urls": self.node.endpoint,
            "advertise-client-urls": self.node.endpoint, "log-outputs": f"stderr,{self.log}", "sidecar": {
                "api": f"unix:{self.node.api_path}", "events": str(self.node.events_path),
                "syslog": str(self.node.hits_path), "strip": ["a=/a/"],
                "caches": {"a": {"ttl": "1h"}, "b": {"ttl": "1h"}, "gone": None}}}
        self.write()
        self.node.command = lambda: [leasehold(), "node", "--config-file", self.file]
        self.node.environment = self.systemd.environment
        self.space.own(self.node.start())
        self.systemd.expect("READY", "1")

    def write(self):
        # JSON is YAML.
        self.file.write_text(json.dumps(self.settings, indent=1))

    def reload(self):
        """Sends SIGHUP. Returns the text that is logged until the end of the reload, and the last message to systemd."""
        length = len(self.node.log.read_text())
        self.node.process.send_signal(signal.SIGHUP)
        begun = self.systemd.expect("RELOADING", "1")
        self.assertAlmostEqual(int(begun["MONOTONIC_USEC"]) / 1e6, time.monotonic(), delta=30)
        ready = self.systemd.expect("READY", "1")
        return self.node.log.read_text()[length:], ready

    def policy(self, cache):
        return self.node.call("GET", f"/v1/caches/{cache}")[1]["policy"]

    def test_everything_that_can_change_changes_without_a_lost_connection(self):
        watch = Background(self.space, "watch", ["etcdctl", "--endpoints", self.node.endpoint, "watch", "k"])
        self.space.own(watch)
        wait_until(lambda: self.node.etcdctl("put", "k", "before") and "before" in watch.text(), "the watch's first event")
        subscriber = self.space.own(self.node.subscribe("s"))
        subscriber.expect("hello")
        self.assertEqual(self.node.call("PUT", "/v1/caches/b", {"ttl": "5h"})[0], 200)
        with contextlib.closing(UnixHTTP(self.node.api_path)) as api:
            self.assertEqual(api.call("GET", "/health")[0], 200)
            connection = api.sock
            sidecar = self.settings["sidecar"]
            sidecar["caches"] = {"a": {"ttl": "2h"}, "b": {"ttl": "3h"}, "new": {"ttl": "4h"}}
            sidecar["strip"] = ["a=/b/", "new=/new/"]
            self.settings |= {"log-level": "debug", "quota-backend-bytes": 123456789, "name": "other", "max-txn-ops": 5}
            self.write()
            said, ready = self.reload()
            changed = re.search(r'the configuration was read again, and these changes are in force changed="(.*)"', said)[1]
            self.assertEqual(
                set(changed.split(", ")),
                {"cache a", "cache b", "cache gone", "cache new", "log-level", "quota-backend-bytes", "sidecar-strip"})
            waiting = re.search(r'changed settings apply after a restart settings="(.*)"', said)[1]
            self.assertEqual(set(waiting.split(", ")), {"name", "max-txn-ops"})
            self.assertEqual(ready["STATUS"], "leads 1 member; serves a, b, new")
            self.assertEqual((self.policy("a")["ttl"], self.policy("new")["ttl"]), ("2h", "4h"))
            self.assertEqual(self.policy("b")["ttl"], "5h", "what the API has set stays")
            self.assertEqual(self.node.metrics()["etcd_server_quota_backend_bytes"], 123456789)
            self.assertEqual(api.call("GET", "/health")[0], 200)
            self.assertIs(api.sock, connection, "the same connection")
        # Log lines are read by the new prefixes.
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as hits:
            for tag, path in (("a", "/b/one"), ("new", "/new/two")):
                hits.sendto(f"<190>Jan  1 00:00:00 host {tag}: PUT 201 5 {path}".encode(), str(self.node.hits_path))
        wait_until(lambda: self.node.entry("a", "one") and self.node.entry("new", "two"), "the entries of both caches")
        self.assertEqual(self.node.call("DELETE", "/v1/caches/new/entries/two")[0], 202)
        subscriber.expect("evict", key="two")
        self.node.etcdctl("put", "k", "after")
        wait_until(lambda: "after" in watch.text(), "the watch's event after the reload")
        self.assertIsNone(watch.process.poll())

    def differences(self):
        done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}")
        return [f"{one['text']} → {one['remedy']}" for one in json.loads(done.stdout)["findings"] if one["topic"] == "config"]

    def test_doctor_names_what_the_file_says_and_is_not_in_force(self):
        self.assertEqual([], self.differences())
        self.settings["sidecar"]["caches"]["a"]["ttl"] = "2h"
        self.write()
        (difference,) = self.differences()
        self.assertRegex(difference, "node.yaml differs from the settings in force: cache a → reload")
        self.assertEqual("1h", self.policy("a")["ttl"])
        self.reload()
        self.assertEqual([], self.differences())
        self.settings |= {"max-txn-ops": 5, "initial-cluster-state": "existing"}
        self.write()
        self.reload()
        (difference,) = self.differences()
        self.assertIn("in force: max-txn-ops → restart", difference)
        self.file.write_text("no such: setting")
        (difference,) = self.differences()
        self.assertIn("cannot be used", difference)

    def test_each_variable_that_the_file_hides_gets_a_warning_but_none_of_a_service(self):
        of_services = {f"{name}_{end}": "1" for name in ("ETCD", "LEASEHOLD") for end in (
            "SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_API", "PORT", "PORT_7379_TCP", "PORT_7379_TCP_ADDR")}
        hidden = {"LEASEHOLD_CACHE": "blobs:ttl=1d", "ETCD_NAME": "other"}
        done = run(leasehold(), "check-config", self.file, environment=of_services | hidden)
        self.assertEqual(set(hidden), set(re.findall(r"(\w+) is ignored", done.stdout + done.stderr)))
        for arguments in ([self.file], ["node"]):
            done = run(leasehold(), "check-config", *arguments, environment=of_services)
            self.assertNotRegex(done.stdout + done.stderr, "ETCD_|LEASEHOLD_")

    def test_a_wrong_file_changes_nothing(self):
        self.settings["sidecar"]["caches"]["a"]["ttl"] = "2h"
        self.settings["sidecar"]["caches"]["b"]["ttl"] = "soon"
        self.settings["log-levle"] = "debug"
        self.write()
        lines = self.file.read_text().splitlines()
        places = [1 + next(n for n, line in enumerate(lines) if word in line) for word in ("soon", "log-levle")]
        said, ready = self.reload()
        for place in places:
            self.assertIn(f"nothing has changed: {self.file}:{place}: ", said)
        self.assertIn("the last reload was refused: ", ready["STATUS"])
        self.assertEqual(self.policy("a")["ttl"], "1h")
        self.file.write_text("")
        self.assertIn(f"nothing has changed: {self.file}: the file is empty", self.reload()[0])
        self.file.unlink()
        self.assertIn("cannot read the config file", self.reload()[0])
        self.settings["sidecar"]["caches"]["b"]["ttl"] = "1h"
        del self.settings["log-levle"]
        self.write()
        self.assertNotIn("refused", self.reload()[1]["STATUS"])
        self.assertEqual(self.policy("a")["ttl"], "2h")

    def test_followed_logs_change_too(self):
        first, second = self.space / "first.log", self.space / "second.log"
        for path in (first, second):
            path.touch()
        sidecar = self.settings["sidecar"]
        sidecar["tail"] = [f"a={first}"]
        self.write()
        self.reload()
        with open(first, "a") as log:
            log.write("PUT 201 5 /a/one\n")
        wait_until(lambda: self.node.entry("a", "one"), "the entry of a log that is new")
        sidecar["tail"] = [f"b={second}", f"a={first}"]
        sidecar["strip"] = ["a=/c/", "b=/b/"]
        self.write()
        self.reload()
        for path, line in ((first, "PUT 201 5 /c/two\n"), (second, "PUT 201 5 /b/three\n")):
            with open(path, "a") as log:
                log.write(line)
        wait_until(lambda: self.node.entry("a", "two") and self.node.entry("b", "three"), "the entries of both logs")
        self.node.stop()
        position, = self.node.data.glob("tail-a-*.state")
        position.rename(self.node.data / "tail-a-1.state")   # as version 1 names it
        with open(first, "a") as log:
            log.write("PUT 201 5 /c/four\n")
        self.node.start()
        wait_until(lambda: self.node.entry("a", "four"), "the entry of a line that was written while the node was down")

    def test_log_files_are_opened_again(self):
        rotated = self.space / "rotated.log"
        self.log.rename(rotated)
        self.assertIn("has not changed", self.reload()[0])
        wait_until(lambda: self.log.exists() and "has not changed" in self.log.read_text(), "a line in the new file")
        self.assertNotIn("has not changed", rotated.read_text())

    def test_a_closed_terminal_ends_the_node(self):
        self.node.stop()
        terminal, inner = pty.openpty()
        process = spawn(
            ["setsid", "--ctty", "--wait", *self.node.command()], self.node.log, stdin=inner, env=dict(os.environ))
        self.addCleanup(process.kill)
        os.close(inner)
        wait_until(self.node.serves, "the node's sidecar", log=self.node.log)
        os.close(terminal)
        wait_until(lambda: process.poll() is not None, "the node's end", log=self.node.log)
        self.assertIn("stopping", tail(self.node.log))


class CheckConfig(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.pki = PKI(cls.space / "pki")

    def check(self, text, *command):
        """Returns exit code and lines of the output. `text` may name the port, the data directory and the certificates."""
        file = self.space / "checked.yaml"
        file.write_text(text.format(port=free_port(), data=self.space / "data", pki=self.pki.folder))
        done = run(leasehold(), "check-config", *(command or [file]))
        self.assertFalse((self.space / "data").exists(), "it creates nothing")
        return done.returncode, done.stdout.replace(f"{file}:", "").splitlines()

    NODE = """\
name: a
data-dir: {data}
listen-client-urls: https://127.0.0.1:{port}
client-transport-security:
  cert-file: {pki}/node.crt
  key-file: {pki}/node.key
  trusted-ca-file: {pki}/ca.crt
"""

    def test_a_file_that_is_well(self):
        self.assertEqual(self.check(self.NODE), (0, ["✓  the settings are valid"]))
        self.assertEqual(
            self.check(self.NODE + "enable-v2: true\n"),
            (0, ["!  8: --enable-v2 has no effect: there is no v2 API", "✓  the settings are valid"]))

    def test_every_fault_has_its_line(self):
        code, lines = self.check(self.NODE.replace("node.key", "operator.key") + "sidecar: {{caches: {{c: {{ttl: 7d}}}}}}\n")
        self.assertEqual((code, len(lines)), (1, 1))
        self.assertRegex(lines[0], r"^✗  5: --cert-file, --key-file: .*operator.key")
        code, lines = self.check(
            "log-level: loud\nnmae: a\nelection-timeout: soon\n"
            "sidecar:\n  caches:\n    c:\n      ttl: never\n      jitter: much\n    d: {{tll: 1d}}\n")
        self.assertEqual(code, 1)
        self.assertEqual([re.match(r"✗  (\d+)", line)[1] for line in lines], ["1", "2", "3", "7", "8", "9"], lines)

    def test_a_sidecars_file_and_flags(self):
        text = "endpoints: http://127.0.0.1:{port}\ndata-dir: {data}\nsidecar:\n  caches:\n    c:\n      scope: {scope}\n"
        self.assertEqual(self.check(text.replace("{scope}", "group")), (0, ["✓  the settings are valid"]))
        code, lines = self.check(text.replace("{scope}", "node"))
        self.assertEqual((code, len(lines)), (1, 1))
        self.assertIn("give each sidecar a --name", lines[0])
        flags = ["sidecar", "--endpoints", "http://127.0.0.1:1", "--cache", "c:ttl=1d"]
        self.assertEqual(self.check("", *flags), (0, ["✓  the settings are valid"]))
        self.assertEqual(self.check("", "node", "--election-timeout=5")[0], 1)

    def test_a_file_without_settings_is_not_well(self):
        file = self.space / "empty.yaml"
        for text in ("", " \n\n", "# name: a\n", "---\n", "{}", "\ufeff", "sidecar: {}\n", "\0" * 500):
            file.write_text(text)
            for words in ([], ["node", "--config-file"], ["sidecar", "--config-file"]):
                done = run(leasehold(), "check-config", *words, file)
                self.assertEqual(1, done.returncode, (text, words))
                self.assertIn("cannot read" if "\0" in text else f"✗  {file}: the file is empty", done.stdout)
        self.assertEqual(0, run(leasehold(), "check-config", "node").returncode)

    @needs_namespaces
    def test_a_node_starts_with_an_empty_file_and_warns(self):
        (self.space / "empty.yaml").write_text("")
        node = self.space.own(Background(self.space, "node", [
            "unshare", "--net", "sh", "-ec", 'ip link set lo up; cd "$1"; exec "$0" node --config-file empty.yaml',
            os.path.abspath(leasehold()), self.space.path]))
        wait_until(lambda: "ready to serve" in node.text(), "the start", log=node.log)
        self.assertIn("empty.yaml: the file is empty", node.text())

    def test_wrong_usage(self):
        self.assertEqual(self.check("", "one", "two")[0], 64)
        self.assertEqual(run(leasehold(), "check-config").returncode, 64)
        self.assertEqual(self.check("", self.space / "absent")[0], 1)


if __name__ == "__main__":
    unittest.main()
