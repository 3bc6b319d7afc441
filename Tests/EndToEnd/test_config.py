"""The files in Config/: the names in the manifests fit together, and nodes and sidecars accept the settings."""

import os
import re
import shlex
import signal
import unittest

import yaml
from harness import READY, REPOSITORY, PKI, Background, Node, Workspace, free_port, leasehold, run, wait_until

CONFIG = REPOSITORY / "Config"


def flags_of(command):
    """The flags of `leasehold COMMAND`."""
    return set(re.findall(r"--[a-z][a-z0-9-]*", run(leasehold(), command, "--help").stdout))


def shown(space):
    """The policy of the cache, as JSON; empty while no sidecar answers."""
    return run(leasehold(), "show", "--api", f"unix:{space}/run/api.sock", "--cache", "ccache", "--json").stdout


class Kubernetes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        documents = list(yaml.safe_load_all((CONFIG / "kubernetes.yaml").read_text()))
        (cls.data,) = (document["data"] for document in documents if document["kind"] == "ConfigMap")
        cls.services = {document["metadata"]["name"]: document["spec"] for document in documents if document["kind"] == "Service"}
        (cls.set,) = (document["spec"] for document in documents if document["kind"] == "StatefulSet")
        cls.pod = cls.set["template"]["spec"]
        cls.containers = {container["name"]: container for container in cls.pod["containers"]}

    def test_names_fit_together(self):
        labels = self.set["template"]["metadata"]["labels"]
        self.assertEqual(self.set["selector"]["matchLabels"], labels)
        volumes = {volume["name"] for volume in self.pod["volumes"]}
        volumes |= {claim["metadata"]["name"] for claim in self.set["volumeClaimTemplates"]}
        ports = set()
        for container in [*self.pod["initContainers"], *self.pod["containers"]]:
            ports |= {port["name"] for port in container.get("ports", [])}
            self.assertTrue(container["securityContext"]["readOnlyRootFilesystem"])
            self.assertEqual(container["securityContext"]["capabilities"], {"drop": ["ALL"]})
            for mount in container["volumeMounts"]:
                self.assertIn(mount["name"], volumes)
                if mount["name"] == "config":
                    self.assertNotIn("subPath", mount, "a single file of a ConfigMap never changes")
        for service in self.services.values():
            self.assertEqual(service["selector"], labels)
            for port in service["ports"]:
                self.assertIn(port["targetPort"], ports)
        self.assertEqual(self.services[self.set["serviceName"]]["clusterIP"], "None")
        for container in self.containers.values():
            for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
                if probe in container:
                    self.assertIn(container[probe]["httpGet"]["port"], ports)

    def test_every_flag_exists(self):
        for name, command in (("leasehold", "node"), ("janitor", "janitor")):
            program, verb, *arguments = self.containers[name]["command"]
            self.assertEqual((program, verb), ("leasehold", command))
            self.assertLessEqual({word for word in arguments if word.startswith("--")}, flags_of(command))

    def test_the_socket_that_nginx_logs_to_is_the_one_that_the_node_listens_on(self):
        sidecar = yaml.safe_load(self.data["node.yaml"])["sidecar"]
        self.assertIn(f"server=unix:{sidecar['syslog']},", self.data["default.conf"])
        self.assertIn(sidecar["events"], self.containers["janitor"]["command"])
        self.assertEqual(sidecar["caches"]["ccache"]["subscribers"], ["janitor-ccache"])

    @unittest.skipUnless(os.geteuid() == 0, "only root can make a namespace of processes")
    def test_a_changed_config_map_reloads_the_node(self):
        """Replaces the files as a kubelet does, with the script of the container `reload` beside the node."""
        space = Workspace()
        self.addCleanup(space.close)
        folder = space / "config"
        node, peer_port = Node(space, None, tls=False), free_port()
        (space / "run").mkdir()
        _, command, _, file = self.containers["leasehold"]["command"]
        self.assertEqual(os.path.dirname(file), "/etc/leasehold/config")

        def mount(version, ttl):
            (folder / version).mkdir(parents=True)
            (folder / version / "node.yaml").write_text("\n".join([
                f"data-dir: {space}/data", f"listen-client-urls: {node.endpoint}", f"advertise-client-urls: {node.endpoint}",
                f"listen-peer-urls: http://127.0.0.1:{peer_port}",
                f"sidecar: {{api: 'unix:{space}/run/api.sock', caches: {{ccache: {{ttl: {ttl}}}}}}}"]))
            (folder / version / "reload").write_text(self.data["reload"].replace("/etc/leasehold/config", str(folder)))
            (folder / "next").symlink_to(version)
            (folder / "next").replace(folder / "..data")

        mount("..1", "7d")
        for name in ("node.yaml", "reload"):
            (folder / name).symlink_to(f"..data/{name}")
        # The containers see each other's processes, and no others.
        pod = space.own(Background(space, "pod", [
            "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c",
            f"sh {folder}/reload & exec -a leasehold {shlex.quote(leasehold())} {command} --config-file {folder}/node.yaml"]))
        self.addCleanup(pod.signal, signal.SIGKILL)
        wait_until(lambda: '"ttl":"7d"' in shown(space), "the node's start", log=pod.log)

        def watches():
            """Whether the script has seen the first version, and sleeps."""
            script = run("pgrep", "--full", f"^sh {folder}/reload").stdout.split()
            return script and run("pgrep", "--parent", script[0], "sleep").returncode == 0

        wait_until(watches, "the start of the script", log=pod.log)
        mount("..2", "3d")
        wait_until(lambda: '"ttl":"3d"' in shown(space), "the reload", log=pod.log)


class Settings(unittest.TestCase):
    """The settings in Config/ are accepted, and start a node when only the paths are changed."""

    def check(self, text):
        space = Workspace()
        self.addCleanup(space.close)
        pki = PKI(space / "pki")
        node = Node(space, pki)
        (space / "run").mkdir()
        for old, new in [
            ("/etc/leasehold/pki/node", str(pki.folder / "node")), ("/etc/leasehold/pki/ca.crt", str(pki.authority)),
            ("/etc/leasehold/tls/tls.crt", str(pki.certificate("node"))),
            ("/etc/leasehold/tls/tls.key", str(pki.key("node"))), ("/etc/leasehold/ca/ca.crt", str(pki.authority)),
            ("/var/lib/leasehold", str(space / "data")), ("/run/leasehold", str(space / "run")),
            ("127.0.0.1:2379", f"127.0.0.1:{node.port}"), ("http://0.0.0.0:2381", "http://127.0.0.1:0"),
        ]:
            text = text.replace(old, new)
        (space / "node.yaml").write_text(text)
        node.command = lambda: [leasehold(), "node", "--config-file", space / "node.yaml"]
        space.own(node.start())
        for setting in ('"ttl":"7d"', '"silence":"1d"'):
            self.assertIn(setting, shown(space))

    def test_node_yaml(self):
        self.check((CONFIG / "node.yaml").read_text())

    def test_the_one_in_the_manifest(self):
        documents = list(yaml.safe_load_all((CONFIG / "kubernetes.yaml").read_text()))
        self.check(documents[0]["data"]["node.yaml"])

    def test_the_settings_of_the_package(self):
        for name in ("leasehold.yaml", "sidecar.yaml"):
            checked = run(leasehold(), "check-config", CONFIG / name)
            self.assertEqual((0, "✓  well"), (checked.returncode, checked.stdout.strip()), checked.stderr)

    def test_the_package_serves_etcds_api_only_to_its_group(self):
        space = Workspace()
        self.addCleanup(space.close)
        text = (CONFIG / "leasehold.yaml").read_text()
        self.assertNotIn("http", str(yaml.safe_load(text)), "no port is open")
        (space / "run").mkdir()
        (space / "node.yaml").write_text(
            text.replace("/var/lib/leasehold", str(space / "data")).replace("/run/leasehold", str(space / "run")))
        node = space.own(Background(space, "node", [leasehold(), "node", "--config-file", space / "node.yaml"]))
        wait_until(lambda: READY in node.text(), "readiness", log=node.log)
        socket = space / "run" / "etcd.sock"
        self.assertEqual(socket.stat().st_mode & 0o777, 0o660)
        for command in (["snapshot", "save", space / "backup.db"], ["lock", "job", "--", "true"]):
            done = run(leasehold(), *command, environment={"ETCDCTL_ENDPOINTS": f"unix://{socket}"})
            self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main()
