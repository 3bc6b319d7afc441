"""A node with a sidecar has etcd's API at a socket unless it is given a port, and commands find that socket."""

import os
import signal
import unittest
from pathlib import Path

from harness import leasehold, run, wait_until
from shipped import CONFIG
from test_strangers import AS_NOBODY, SETTINGS, OwnMachine

ALONE = "--initial-cluster=default=http://localhost:2380"
PORT = "--listen-client-urls=http://localhost:2379"


class Ports(OwnMachine):
    def ports_with(self, *flags):
        self.serve(["node", *flags])
        ports = self.ports()
        self.stop_servers()
        return ports

    def test_each_kind_of_sidecar_closes_the_default_ports(self):
        for flag in ("--cache=c", "--sidecar-api=unix:api.sock", "--sidecar-callback=unix:/run/engine.sock"):
            self.assertEqual(set(), self.ports_with(flag, ALONE), flag)

    def test_a_node_without_a_sidecar_has_the_ports_of_etcd(self):
        self.assertEqual({2379}, self.ports_with())
        self.assertEqual({2379, 2380}, self.ports_with(ALONE))

    def test_two_members_reach_each_other_at_the_peer_urls_of_their_list(self):
        second = "http://localhost:3380"
        both = ["node", "--cache=c", f"{ALONE},second={second}"]
        self.serve(both, [*both, "--name=second", f"--listen-peer-urls={second}", f"--initial-advertise-peer-urls={second}"])
        self.assertEqual({2380, 3380}, self.ports())

    def test_a_node_that_had_the_port_starts_on_its_data_without_it(self):
        self.serve(["node", "--cache=c", PORT, ALONE, "--listen-peer-urls=http://localhost:2380"])
        self.shell("leasehold hit earlier")
        self.assertEqual({2379, 2380}, self.ports())
        self.assertRegex("".join(self.port_findings()), "every user who can reach http://localhost:2379")
        self.stop_servers()
        self.serve(["node", "--cache=c", ALONE])
        self.assertEqual((set(), []), (self.ports(), self.port_findings()))
        self.assertIn("earlier", self.shell("leasehold ls"))
        members = self.shell("etcdctl --endpoints unix://default.etcd/etcd.sock member list")
        self.assertIn("unix://default.etcd/etcd.sock", members)

    def test_a_data_directory_that_is_too_deep_for_the_socket_prevents_no_start(self):
        self.serve(["node", "--cache=c", f"--data-dir={'d' * 110}", "--sidecar-api=unix:api.sock", "--sidecar-events=events.sock"])
        self.assertIn("etcd's API has no socket: give --listen-client-urls", self.servers[0].text())
        self.shell("leasehold hit a --api unix:api.sock")
        self.assertEqual(set(), self.ports())

    def test_a_reload_says_that_the_port_needs_a_restart(self):
        self.shell("echo 'sidecar: {caches: {c: {ttl: 7d}}}' >node.yaml")
        self.serve(["node", "--config-file=node.yaml"])
        self.shell("echo 'listen-client-urls: http://localhost:2379' >>node.yaml")
        self.servers[0].signal(signal.SIGHUP)
        self.await_text(self.servers[0], "changed settings apply after a restart")


class Commands(OwnMachine):
    def assert_reached(self, api):
        """The commands that need etcd's API get the store of this sidecar."""
        self.shell(f"leasehold hit mark-of-the-node --api {api}")
        self.assertEqual(set(), self.ports())
        self.shell("leasehold snapshot save b.db; grep -q mark-of-the-node b.db; leasehold service ls --prefix /own/")
        holder = self.hold("lock", "deploy", "--ttl=10m", f"--api={api}")
        self.assertIn("is held by", self.try_lock("--command-timeout=1m", code=75))
        holder.stop()

    def test_in_the_folder_of_the_node(self):
        self.serve(["node", "--cache=c"])
        self.assert_reached("unix:default.etcd/api.sock")
        self.assertEqual("", self.typed("snapshot", "save", "b.db").stderr)

    def test_another_user_is_told_that_the_socket_is_closed(self):
        self.serve(["node", "--cache=c"])
        self.shell(f"touch /run/program; mount --bind {os.path.abspath(leasehold())} /run/program")
        done = run(*self.inside, *AS_NOBODY, "/run/program", "pipeline", "ls")
        self.assertIn("this user may not open default.etcd/api.sock", done.stderr)

    def test_in_the_folder_of_a_node_whose_api_is_elsewhere(self):
        self.serve(["node", "--cache=c", "--sidecar-api=unix:/run/own.sock"])
        self.assert_reached("unix:/run/own.sock")

    def test_beside_the_socket_of_the_variable(self):
        self.serve(["node", "--cache=c", "--data-dir=/run/data"], ["node", "--cache=other"])
        self.variables["LEASEHOLD_API"] = "unix:/run/data/api.sock"
        self.assert_reached("unix:/run/data/api.sock")
        self.assertEqual("", self.typed("snapshot", "save", "b.db").stderr)

    def test_a_service_whose_settings_have_no_client_url(self):
        self.shell(f"sed /client-urls/d {CONFIG}/leasehold.yaml >{SETTINGS}")
        self.serve(["node", f"--config-file={SETTINGS}"])
        self.assert_reached("unix:/run/leasehold/api.sock")

    def test_a_backup_right_after_the_start_waits_for_the_node_and_leaves_another_etcd_alone(self):
        self.start_etcd()
        node = self.start("node", "--cache=c")
        wait_until(lambda: Path(f"/proc/{node.process.pid}/cmdline").read_bytes().split(b"\0")[1:2] == [b"node"], "the start")
        self.shell("leasehold snapshot save b.db")
        self.assertIn(b"unix://default.etcd/etcd.sock", (self.space / "b.db").read_bytes())

    def test_a_backup_that_finds_no_node_names_the_way(self):
        self.serve(["node", "--cache=c", "--data-dir=/run/data"])
        done = self.typed("snapshot", "save", "b.db", "--command-timeout=1s")
        self.assertEqual(69, done.returncode, done.stderr)
        self.assertIn("give --endpoints unix://DATA-DIR/etcd.sock", done.stderr)
        self.shell("leasehold snapshot save b.db --endpoints unix:///run/data/etcd.sock")


if __name__ == "__main__":
    unittest.main()
