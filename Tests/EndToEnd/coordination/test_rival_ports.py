"""Beside the package's service, a command refuses a default port that has another store, and still takes the service's own."""

import json
import os
import re
import shlex
import unittest

import test_store_choice
from harness import READY, leasehold, run, wait_until
from shipped import CONFIG

SOCKET = "unix:/run/leasehold/api.sock"
SETTINGS = "/etc/leasehold/leasehold.yaml"
THROUGH_STORE = [["lock", "l", "--", "true"], ["elect", "e", "--", "true"], ["service", "ls"], ["snapshot", "save", "b.db"]]
THROUGH_API = [["pipeline", "cancel", "p"], ["confirm", "ls"], ["hit", "k"], ["ls"], ["lock", "l", "--", "true"],
               ["pipeline", "run", "q", "--", "true"]]
OTHER_SIDECAR = ["--data-dir=/run/other", "--cache=ccache", "--sidecar-api=127.0.0.1:7379"]
OTHER_STORE = [f"--{kind}-client-urls=http://127.0.0.1:3379" for kind in ("listen", "advertise")]
CERTIFICATES = ["--cacert=cluster/client/ca.crt", "--cert=cluster/client/client.crt", "--key=cluster/client/client.key"]
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "env", "--chdir=/"]


class Service(test_store_choice.Machine):
    """A machine with the package's settings and folders."""

    def setUp(self):
        super().setUp()
        # Every user can run the program from there.
        self.shell(f"""
            touch /run/program; mount --bind {os.path.abspath(leasehold())} /run/program
            mount -t tmpfs own /var/lib; mount -t tmpfs own /var/cache
            mkdir /etc/leasehold; install -m 644 {CONFIG}/leasehold.yaml {CONFIG}/sidecar.yaml /etc/leasehold""")

    def shell(self, script):
        done = run(*self.inside, "bash", "-ec", script)
        self.assertEqual(0, done.returncode, done.stderr)
        return done.stdout

    def typed(self, *words, user=()):
        return run(*self.inside, *user, "/run/program", *words, environment=self.variables)

    def start_service(self, kind="node", file=SETTINGS):
        self.shell("mkdir -p -m 750 /run/leasehold /var/lib/leasehold /var/cache/leasehold/ccache")
        self.node = self.start(kind, f"--config-file={file}")
        wait_until(lambda: self.typed("hit", "own", f"--api={SOCKET}").returncode == 0, "the service", log=self.node.log)

    def start_other_node(self, *flags):
        self.await_text(self.start("node", *flags), READY)

    def enable(self, *units):
        wanted = "/etc/systemd/system/multi-user.target.wants"
        self.shell(f"rm -rf {wanted}; mkdir -p /run/systemd/system {wanted}")
        for unit in units:
            self.shell(f"touch {wanted}/{unit}.service")

    def assert_works(self, *words, user=()):
        done = self.typed(*words, user=user)
        self.assertEqual(0, done.returncode, (words, done.stderr))
        return done

    def assert_refuses(self, *words, user=()):
        """Returns the printed flags for the service and for the port."""
        done = self.typed(*words, user=user)
        self.assertEqual(64, done.returncode, (words, done.stderr))
        self.assertIn("has another store than the package's service", done.stderr)
        return [shlex.split(flag) for flag in re.findall(r"give (--\S+ \S+)", done.stderr)]

    def rival_notes(self):
        findings = json.loads(self.typed("doctor", "--json").stdout)["findings"]
        return [(one["mark"], one["text"].split()[0]) for one in findings if "another store" in one["text"]]


class Rivals(Service):
    def test_another_etcd_gets_neither_a_lock_nor_the_backup(self):
        self.start_service()
        self.assertEqual([], self.rival_notes())
        self.hold("lock", "deploy", "--ttl=10m")
        self.start_etcd()
        for words in THROUGH_STORE + [["service", "ls", "--prefix=/own/"]]:
            self.assert_refuses(*words)
        self.assertFalse((self.space / "b.db").exists())
        self.assertEqual("k\nv\n", self.shell("etcdctl get --prefix ''"))
        self.assertEqual([("note", "127.0.0.1:2379")], self.rival_notes())

        to_service, to_port = self.assert_refuses("lock", "deploy", "--", "true")
        self.try_lock(*to_service, code=75)
        self.try_lock(*to_port)
        for flags, is_service in zip(self.assert_refuses("snapshot", "save", "b.db"), (True, False), strict=True):
            self.assert_works("snapshot", "save", "b.db", *flags)
            self.assertEqual(is_service, b"ccache" in (self.space / "b.db").read_bytes())
        for words in (["ls"], ["pipeline", "cancel", "p"]):
            self.assertNotIn("package's service", self.assert_works(*words).stderr)
        self.variables["LEASEHOLD_API"] = SOCKET
        self.try_lock(code=75)
        self.assert_refuses("lock", "deploy", "--command-timeout=1m", "--", "true")

    def test_another_sidecar_gets_no_cancel(self):
        self.start_service()
        job = self.hold("pipeline", "run", "p")
        self.start_other_node(*OTHER_SIDECAR, *OTHER_STORE)
        for words in THROUGH_API:
            self.assertEqual([["--api", SOCKET], ["--api", "127.0.0.1:7379"]], self.assert_refuses(*words))
        self.assertNotIn('"p"', self.assert_works("pipeline", "ls", "--json", "--api=127.0.0.1:7379").stdout)
        self.assertEqual([("note", "127.0.0.1:7379")], self.rival_notes())
        self.assert_works("snapshot", "save", "b.db")
        self.assert_works("pipeline", "cancel", "p", "--api", SOCKET)
        self.finish(job, 143)

    def test_stores_that_cannot_be_compared_are_told_apart_by_the_settings(self):
        self.start_service()
        self.start_etcd()
        self.shell("echo 0123456789abcdef >tokens; etcdctl user add root:secret; etcdctl auth enable")
        self.start_other_node(*OTHER_SIDECAR, *OTHER_STORE, "--sidecar-token-file=tokens")
        self.assert_refuses("lock", "l", "--", "true")
        self.assert_refuses("pipeline", "cancel", "p", "--token-file=tokens")
        self.assert_refuses("lock", "l", "--", "true", user=AS_NOBODY)

    def test_a_stopped_service_counts_unless_it_is_disabled_or_has_never_run(self):
        self.start_etcd()
        self.try_lock()
        self.start_service()
        self.node.stop()
        for words in THROUGH_STORE:
            self.assert_refuses(*words)
        self.enable("leasehold-node")
        self.shell("rm -r /run/leasehold")
        self.assert_refuses("lock", "l", "--", "true", user=AS_NOBODY)
        self.assertIn("systemctl start leasehold-node", self.typed("doctor").stderr)
        self.enable()
        self.try_lock()

    def test_a_port_with_tls_is_a_rival_only_with_certificates(self):
        self.start_service()
        service = self.node
        self.hold("lock", "deploy", "--ttl=10m")
        self.start_member()
        self.try_lock(code=75)
        self.assert_works("pipeline", "ls")
        self.assertEqual([], self.rival_notes())
        for words in (["ls"], ["service", "ls"], ["snapshot", "save", "b.db"]):
            _, to_port = self.assert_refuses(*words, *CERTIFICATES)
            self.assert_works(*words, *CERTIFICATES, *to_port)
        self.assertIsNone(service.process.poll())


class NoRivals(Service):
    def test_the_ports_of_the_service(self):
        self.shell(f"sed -i 's|unix:///run/leasehold/etcd.sock|http://127.0.0.1:2379|; s|api: |&127.0.0.1:7379,|' {SETTINGS}")
        self.start_service()
        for words in THROUGH_STORE + THROUGH_API:
            self.assertNotIn("package's service", self.assert_works(*words).stderr)
        for words in THROUGH_API:
            self.assert_works(*words, user=AS_NOBODY)
        self.shell(f"chmod 600 {SETTINGS}")
        self.assert_works("lock", "l", "--", "true", user=AS_NOBODY)
        self.assertEqual([], self.rival_notes())
        self.shell("etcdctl user add root:secret; etcdctl user grant-role root root; etcdctl auth enable")
        self.assert_works("lock", "l", "--user=root:secret", "--", "true")

    def test_the_ports_of_the_service_with_tls(self):
        self.assert_works("cluster", "init", "localhost", "--service")
        self.shell("install -m 600 -t /etc/leasehold cluster/n0/*")
        self.start_service()
        for words in THROUGH_STORE + THROUGH_API:
            end = words.index("--") if "--" in words else len(words)
            self.assert_works(*words[:end], *CERTIFICATES, *words[end:])
        self.assertEqual([], self.rival_notes())

    def start_container(self):
        """A node with the package's paths, in mounts and a network of its own."""
        script = f"""
            ip link set lo up; for folder in /run /var/lib /var/cache; do mount -t tmpfs own $folder; done
            mkdir -p /run/leasehold /var/lib/leasehold /var/cache/leasehold/ccache
            exec {os.path.abspath(leasehold())} node --config-file={SETTINGS}"""
        self.await_text(self.start("-mn", "sh", "-ec", script, program="unshare"), READY)

    def test_the_etcd_of_the_service_also_while_the_sidecar_is_down(self):
        self.start_container()
        self.start_etcd()
        self.start_service("sidecar", "/etc/leasehold/sidecar.yaml")
        for words in THROUGH_STORE:
            self.assertEqual("", self.assert_works(*words).stderr)
        self.assert_works("lock", "l", "--", "true", user=AS_NOBODY)
        self.assertEqual([], self.rival_notes())
        self.node.stop()
        self.try_lock()
        self.enable("leasehold-sidecar")
        self.try_lock()

    def test_a_second_sidecar_on_the_same_etcd(self):
        self.start_etcd()
        self.start_service("sidecar", "/etc/leasehold/sidecar.yaml")
        job = self.hold("pipeline", "run", "p")
        second = self.start("sidecar", "--name=second", "--endpoints=127.0.0.1:2379", *OTHER_SIDECAR)
        wait_until(lambda: self.typed("ls", "--api=127.0.0.1:7379").returncode == 0, "the second sidecar", log=second.log)
        self.assert_works("pipeline", "cancel", "p")
        self.finish(job, 143)


if __name__ == "__main__":
    unittest.main()
