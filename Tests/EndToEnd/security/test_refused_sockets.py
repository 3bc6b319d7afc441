"""The message of a command that cannot use a socket: which socket, the reason, and a remedy. The user without permissions is
`nobody`."""

import os
import shutil
import stat
import unittest

from harness import Background, Node, Workspace, leasehold, one_line, run, wait_until

NOBODY = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
INTERNALS = ("descriptor", "errno", "IOError", "(addr", "NIO")
LONGEST = 107


class RefusedSockets(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.node = cls.space.own(Node(cls.space, None, tls=False, caches=["c:ttl=1h,register=on-hit"])).start()
        cls.root = cls.space / "cache"
        cls.root.mkdir()

    @classmethod
    def tearDownClass(cls):
        cls.space.close()

    def refusal(self, code, *command, prefix=()):
        result = run(*prefix, leasehold(), *command, timeout=60)
        line = one_line(result.stderr)
        self.assertEqual(result.returncode, code, line)
        self.assertFalse([word for word in INTERNALS if word in line], line)
        return line

    def test_no_such_socket(self):
        path = self.space / "none.sock"
        for command in (["ls"], ["hit", "k"], ["show"], ["top", "--count", "1"], ["import", "--root", self.root]):
            cache = [] if command[0] == "top" else ["--cache", "c"]
            line = self.refusal(69, *command, *cache, "--api", f"unix:{path}")
            self.assertIn(f"unix:{path} (cannot connect: there is no such socket)", line)
            self.assertIn("--api (LEASEHOLD_API)", line)
        elect = [leasehold(), "elect", "--listen", "x", "--endpoints", f"unix://{path}", "--command-timeout", "1s"]
        listener = self.space.own(Background(self.space, "listener", elect))
        wait_until(lambda: f"cannot connect to {path}: there is no such socket" in listener.text(), "the reason", log=listener.log)
        self.assertIsNone(listener.process.poll(), "it keeps trying")
        self.assertIn("Connection refused", self.refusal(69, "ls", "--cache", "c", "--api", "127.0.0.1:1"))
        self.assertIn("no host is called", self.refusal(69, "ls", "--cache", "c", "--api", "nowhere.invalid:1"))

    def test_a_janitor_names_the_socket_it_waits_for(self):
        path = self.space / "none.sock"
        janitor = Background(self.space, "janitor", [
            leasehold(), "janitor", "--cache", "c", "--root", self.root, "--events", path])
        self.addCleanup(janitor.stop)
        wait_until(lambda: "again in" in janitor.text(), "the janitor's complaint")
        self.assertIn(f"{path} (--events): there is no such socket; again in", janitor.text())

    @unittest.skipIf(os.geteuid() != 0, "only root can become somebody else")
    def test_permission_denied_names_owner_and_group(self):
        os.chmod(self.space.path, 0o755)
        ls = ["ls", "--cache", "c", "--api", f"unix:{self.node.api_path}"]
        group = "daemon"
        shutil.chown(self.node.api_path, "root", group)
        line = self.refusal(77, *ls, prefix=NOBODY)
        self.assertIn(f"{self.node.api_path} belongs to root:{group}", line)
        self.assertIn(f"nobody has to join the group {group} (usermod -aG {group} nobody)", line)
        os.chmod(self.node.api_path, 0o600)
        self.assertIn(f"{self.node.api_path} belongs to root:{group}, mode 0600", self.refusal(77, *ls, prefix=NOBODY))
        # A folder on the path is not accessible.
        folder = self.space / "closed"
        folder.mkdir(mode=0o750)
        shutil.chown(folder, "root", group)
        line = self.refusal(77, "ls", "--cache", "c", "--api", f"unix:{folder}/api.sock", prefix=NOBODY)
        self.assertIn(f"{folder} belongs to root:{group}", line)
        elect = ["elect", "x", "--endpoints", f"unix://{folder}/etcd.sock", "--command-timeout", "1s", "--", "true"]
        self.assertIn("nobody has to join", self.refusal(77, *elect, prefix=NOBODY))
        owned = self.space / "owned"
        owned.mkdir()
        shutil.chown(owned, "nobody", "nogroup")
        dry = ["janitor", "--cache", "c", "--root", owned, "--events", f"{folder}/events.sock", "--dry-run"]
        self.assertIn("nobody has to join", run(*NOBODY, leasehold(), *dry).stderr)
        self.assertEqual(run(*NOBODY, leasehold(), *dry).returncode, 77)

    def test_paths_as_long_as_the_system_takes_them(self):
        """All sockets, from both sides: etcd's, the API, the event stream and the hits."""
        folder = self.space / ("d" * (LONGEST - len(f"{self.space}//s")))
        folder.mkdir()
        etcd, api, events, hits = (folder / name for name in "abch")
        self.assertEqual(len(str(api)), LONGEST)
        node = Node(self.space, None, name="long", tls=False)
        node.extra = [
            "--cache", "c:ttl=1h,register=on-hit", "--listen-client-urls", f"{node.endpoint},unix://{etcd}",
            "--sidecar-api", f"unix:{api}", "--sidecar-events", events, "--sidecar-syslog", hits]
        self.space.own(node.start())
        self.assertTrue(all(stat.S_ISSOCK(path.stat().st_mode) for path in (etcd, api, events, hits)))
        at = ["--cache", "c", "--api", f"unix:{api}"]
        self.assertEqual(run(leasehold(), "hit", "k", *at).stdout, "registered\n")
        elected = run(leasehold(), "elect", "x", "--endpoints", f"unix://{etcd}", "--", "echo", "leads")
        self.assertEqual(elected.stdout, "leads\n", elected.stderr)
        janitor = Background(self.space, "long-janitor", [
            leasehold(), "janitor", "--cache", "c", "--root", self.root, "--events", events])
        self.addCleanup(janitor.stop)
        wait_until(lambda: "connected to" in janitor.text(), lambda: f"the janitor's connection ({janitor.text()})")
        line = self.refusal(69, "ls", "--cache", "c", "--api", f"unix:{api}x")
        self.assertIn(f"at most {LONGEST} bytes", line)
        refused = Node(self.space, None, name="longer", tls=False)
        refused.extra = ["--cache", "c", "--sidecar-api", f"unix:{api}x"]
        result = run(*refused.command(), timeout=60)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn(f"at most {LONGEST} bytes", result.stderr)


class TheVariableOfTheCache(unittest.TestCase):
    """`LEASEHOLD_CACHE` contains the name of a command's cache, which may be followed by its policy."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def start(self, variable, *flags):
        node = Node(self.space, None, tls=False, extra=[
            "--sidecar-api", f"unix:{self.space}/api.sock", "--sidecar-events", self.space / "events.sock", *flags])
        node.environment = {"LEASEHOLD_CACHE": variable}
        self.space.own(node.start())
        return node

    def shown(self, variable):
        result = run(leasehold(), "show", "--api", f"unix:{self.space}/api.sock", environment={"LEASEHOLD_CACHE": variable})
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def test_a_name_with_its_policy_serves_all_commands(self):
        self.start("c:ttl=5m,window=10s")
        for variable in ("c", "c:ttl=5m,window=10s"):
            self.assertRegex(self.shown(variable), r"ttl +5m")
        root = self.space / "cache"
        root.mkdir()
        janitor = Background(self.space, "janitor", [
            "env", "LEASEHOLD_CACHE=c:ttl=5m", leasehold(), "janitor", "--root", root, "--events",
            self.space / "events.sock"])
        self.addCleanup(janitor.stop)
        wait_until(lambda: "as janitor-c" in janitor.text(), "the janitor's connection")

    def test_a_name_alone_beside_the_flag_is_no_contradiction(self):
        node = self.start("c", "--cache", "c:ttl=5m")
        self.assertNotIn("does not count", node.log.read_text())
        self.assertRegex(self.shown("c"), r"ttl +5m")


if __name__ == "__main__":
    unittest.main()
