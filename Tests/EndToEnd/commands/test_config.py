"""The files in Config/: the names in the manifests fit together, and nodes and sidecars accept the settings."""

import os
import re
import unittest

import yaml
from harness import READY, PKI, Background, Node, Workspace, leasehold, run, wait_until
from shipped import CONFIG, manifest, reported


def flags_of(command):
    """The flags of `leasehold COMMAND`."""
    return set(re.findall(r"--[a-z][a-z0-9-]*", run(leasehold(), command, "--help").stdout))


def directives(site):
    """The lines of a file of nginx, without comments and indentation."""
    return [line for line in (re.sub(r"(^|\s)#.*", "", line).strip() for line in site.splitlines()) if line]


def moved(settings, space):
    """The settings with their folders in the workspace."""
    for folder in ("run", "cache/ccache"):
        (space / folder).mkdir(parents=True, exist_ok=True)
    for old, new in (("/var/lib/leasehold", "data"), ("/run/leasehold", "run"), ("/var/cache/leasehold", "cache")):
        settings = settings.replace(old, str(space / new))
    return settings


def shown(space):
    """The policy of the cache, as JSON; empty while no sidecar answers."""
    return run(leasehold(), "show", "--api", f"unix:{space}/run/api.sock", "--cache", "ccache", "--json").stdout


class Kubernetes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        (cls.data,) = (document["data"] for document in manifest("ConfigMap"))
        cls.services = {document["metadata"]["name"]: document["spec"] for document in manifest("Service")}
        (cls.set,) = (document["spec"] for document in manifest("StatefulSet"))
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
        program, verb, *arguments = self.containers["leasehold"]["command"]
        self.assertEqual((program, verb), ("leasehold", "node"))
        self.assertLessEqual({word for word in arguments if word.startswith("--")}, flags_of(verb))

    def test_the_site_is_that_of_the_package_on_all_addresses(self):
        site = (CONFIG / "nginx-cache.conf").read_text().replace("listen 127.0.0.1:8080;", "listen 8080;")
        # The pod's clients are other pods, and it has no password.
        site = re.sub(r"(?s)satisfy any;\s*limit_except.*?}", "", site)
        self.assertEqual(directives(site), directives(re.sub("client_body_temp_path.*", "", self.data["default.conf"])))

    def test_the_node_cleans_the_folder_that_nginx_serves(self):
        root = yaml.safe_load(self.data["node.yaml"])["sidecar"]["caches"]["ccache"]["root"]
        self.assertIn(f"alias {root}/;", directives(self.data["default.conf"]))
        for name in ("leasehold", "nginx"):
            self.assertIn(
                {"name": "data", "mountPath": os.path.dirname(root), "subPath": "cache"}, self.containers[name]["volumeMounts"])
        self.assertEqual({"leasehold", "nginx"}, set(self.containers))

    def test_every_container_fits_a_resource_quota_and_is_not_pulled_at_each_start(self):
        for container in [*self.pod["initContainers"], *self.pod["containers"]]:
            with self.subTest(container["name"]):
                self.assertEqual({"cpu", "memory"}, set(container["resources"]["requests"]))
                self.assertIn("memory", container["resources"]["limits"])
                self.assertRegex(container["image"], r":(?!latest$)[\w.-]+$")
                self.assertEqual("IfNotPresent", container["imagePullPolicy"])

    def test_the_kubelet_does_not_walk_the_cache_at_each_start(self):
        self.assertEqual("OnRootMismatch", self.pod["securityContext"]["fsGroupChangePolicy"])

    def test_it_needs_no_secret_and_has_no_port_for_etcds_api(self):
        self.assertEqual([], [volume for volume in self.pod["volumes"] if "secret" in volume])
        self.assertRegex(yaml.safe_load(self.data["node.yaml"])["listen-client-urls"], r"^unix://[^,]*$")


class Settings(unittest.TestCase):
    """The settings in Config/ are accepted, and start a node when only the paths are changed."""

    def test_node_yaml(self):
        space = Workspace()
        self.addCleanup(space.close)
        pki = PKI(space / "pki")
        node = Node(space, pki)
        text = moved((CONFIG / "node.yaml").read_text(), space)
        for old, new in [("/etc/leasehold/pki", str(pki.folder)), ("127.0.0.1:2379", f"127.0.0.1:{node.port}")]:
            text = text.replace(old, new)
        (space / "node.yaml").write_text(text)
        node.command = lambda: [leasehold(), "node", "--config-file", space / "node.yaml"]
        space.own(node.start())
        for setting in ('"ttl":"7d"', '"silence":"1d"'):
            self.assertIn(setting, shown(space))

    def test_the_settings_of_the_package(self):
        space = Workspace()
        self.addCleanup(space.close)
        for name in ("leasehold.yaml", "sidecar.yaml"):
            for text in ((CONFIG / name).read_text(), reported(name)):
                (space / name).write_text(moved(text, space))
                checked = run(leasehold(), "check-config", space / name)
                self.assertEqual((0, "✓  the settings are valid"), (checked.returncode, checked.stdout.strip()), checked.stderr)

    def test_all_settings_clean_the_folder_that_nginx_serves(self):
        site = directives((CONFIG / "nginx-cache.conf").read_text())
        self.assertNotIn("syslog", str(site))
        for name in ("leasehold.yaml", "sidecar.yaml", "node.yaml"):
            sidecar = yaml.safe_load((CONFIG / name).read_text())["sidecar"]
            self.assertIn(f"alias {sidecar['caches']['ccache']['root']}/;", site)

    def test_the_reported_forms_fit_together_and_have_no_root(self):
        site = directives(reported("nginx-cache.conf"))
        self.assertNotIn("access_log off;", site)
        for name in ("leasehold.yaml", "sidecar.yaml"):
            sidecar = yaml.safe_load(reported(name))["sidecar"]
            self.assertIn(f"access_log syslog:server=unix:{sidecar['syslog']},nohostname,tag=ccache leasehold;", site)
            self.assertEqual(["ccache=/cache/"], sidecar["strip"])
            self.assertEqual(["janitor-ccache"], sidecar["caches"]["ccache"]["subscribers"])
            self.assertNotIn("root", sidecar["caches"]["ccache"])

    def test_the_package_serves_etcds_api_only_to_its_group(self):
        space = Workspace()
        self.addCleanup(space.close)
        text = (CONFIG / "leasehold.yaml").read_text()
        self.assertNotIn("http", str(yaml.safe_load(text)), "no port is open")
        (space / "node.yaml").write_text(moved(text, space))
        node = space.own(Background(space, "node", [leasehold(), "node", "--config-file", space / "node.yaml"]))
        wait_until(lambda: READY in node.text(), "readiness", log=node.log)
        socket = space / "run" / "etcd.sock"
        self.assertEqual(socket.stat().st_mode & 0o777, 0o660)
        for command in (["snapshot", "save", space / "backup.db"], ["lock", "job", "--", "true"]):
            done = run(leasehold(), *command, environment={"ETCDCTL_ENDPOINTS": f"unix://{socket}"})
            self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main()
