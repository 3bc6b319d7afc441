"""One request does not empty the cache of nginx's site, and the manifests keep out the pods of other namespaces."""

import unittest

import yaml
from cache_servers import ShippedNginx, ShippedNode
from checkups import wait_for_no_fault
from harness import Workspace
from shipped import CONFIG

METRICS_PORT = 2381


class Site(unittest.TestCase):
    def test_it_deletes_a_file_but_no_folder(self):
        space = Workspace()
        self.addCleanup(space.close)
        (space / "blobs").mkdir()
        nginx = ShippedNginx(space, space / "blobs")
        node = ShippedNode(space, space / "blobs").start().wait_for_janitor()
        for key in ("ab/cd", "ab/ef", "a%0Ab/cd"):
            nginx.put(key)
        files = nginx.files()
        self.assertEqual(3, len(files))
        for folder in ("", "ab/", "ab//", "ab/.", "ab/cd/..", "ab%2F", "ab/?x", "a%0Ab/"):
            self.assertEqual(403, nginx.request("DELETE", folder)[0], folder)
        self.assertEqual(409, nginx.request("DELETE", "ab")[0])
        self.assertEqual(files, nginx.files())
        self.assertEqual(207, nginx.request("PROPFIND", "ab/")[0])
        self.assertEqual(204, nginx.request("DELETE", "ab/cd")[0])
        self.assertEqual(set(files) - {"ab/cd"}, set(nginx.files()))
        wait_for_no_fault(node)


def selected_apps(selector):
    if "matchLabels" in selector:
        return {selector["matchLabels"]["app"]}
    (expression,) = selector["matchExpressions"]
    return set(expression["values"]) if (expression["key"], expression["operator"]) == ("app", "In") else set()


class Manifests(unittest.TestCase):
    def test_each_pod_admits_only_its_namespace_and_scrapers(self):
        for name in ("pod.yaml", "cluster.yaml", "kubernetes.yaml"):
            with self.subTest(name):
                documents = list(yaml.safe_load_all((CONFIG / name).read_text()))
                pods = [one["spec"]["template"]["metadata"] for one in documents if one["kind"] in ("StatefulSet", "Deployment")]
                (policy,) = [one["spec"] for one in documents if one["kind"] == "NetworkPolicy"]
                self.assertEqual({pod["labels"]["app"] for pod in pods}, selected_apps(policy["podSelector"]))
                self.assertEqual(["Ingress"], policy["policyTypes"])
                self.assertEqual([{"from": [{"podSelector": {}}]}, {"ports": [{"port": METRICS_PORT}]}], policy["ingress"])
                scraped = {pod["annotations"]["prometheus.io/port"] for pod in pods if "annotations" in pod}
                self.assertEqual({str(METRICS_PORT)}, scraped)


if __name__ == "__main__":
    unittest.main()
