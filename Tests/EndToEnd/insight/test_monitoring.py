"""Config/grafana.json and Config/alerts.yaml: a real Prometheus scrapes a node and its sidecar, every panel has data, and alerts
fire with words that tell what to do."""

import contextlib
import http.client
import json
import re
import unittest

import yaml
from called_server import CalledServer
from fault_rows import hasty_rules
from harness import PKI, REPOSITORY, Background, Node, Workspace, free_port, leasehold, run, wait_until
from prometheus_server import METRIC, RULES, Prometheus, alerts, numbers, with_certificates

RULE_TESTS = REPOSITORY / "Tests" / "EndToEnd" / "insight" / "alerts_test.yaml"
BOARD = json.loads((REPOSITORY / "Config" / "grafana.json").read_text())
SOURCE, *CHOICES = BOARD["templating"]["list"]
PAGE = REPOSITORY / "docs" / "operation.md"
# The values that Grafana puts in when everything is selected.
VARIABLES = {"$job": ".*", "$instance": ".*", "$cache": ".*", "$__rate_interval": "10s", "$__range": "5m"}


def targets():
    """The queries of the board: (title of the panel, query, legend)."""
    for panel in BOARD["panels"]:
        for target in panel.get("targets", []):
            yield panel["title"], target["expr"], target["legendFormat"]


def filled(query):
    for name, value in VARIABLES.items():
        query = query.replace(name, value)
    return query


class Files(unittest.TestCase):
    def test_the_rules_fire_when_they_should_and_only_then(self):
        for arguments in (["check", "rules", RULES], ["test", "rules", RULE_TESTS]):
            done = run("promtool", *arguments)
            self.assertEqual(0, done.returncode, done.stdout + done.stderr)
        cases = [case for test in yaml.safe_load(RULE_TESTS.read_text())["tests"] for case in test["alert_rule_test"]]
        for fires in (True, False):
            tested = {case["alertname"] for case in cases if bool(case.get("exp_alerts")) == fires}
            self.assertEqual(set(alerts()), tested, f"fires: {fires}")

    def test_every_alert_has_a_severity_of_the_guide_and_explains_itself(self):
        for name, rule in alerts().items():
            self.assertIn(f"`{rule['labels']['severity']}`", PAGE.read_text(), name)
            self.assertTrue(rule["annotations"]["summary"], name)

    def test_the_board_can_be_imported_and_provisioned(self):
        """Provisioning fills no inputs. Grafana needs panels with their own numbers and places."""
        self.assertNotIn("__inputs", BOARD)
        self.assertEqual(("datasource", "prometheus"), (SOURCE["type"], SOURCE["query"]))
        panels = BOARD["panels"]
        self.assertEqual(len(panels), len({panel["id"] for panel in panels}))
        places = [
            (x, y) for panel in panels for place in [panel["gridPos"]]
            for x in range(place["x"], place["x"] + place["w"]) for y in range(place["y"], place["y"] + place["h"])]
        self.assertEqual(len(places), len(set(places)), "panels overlap")
        self.assertLess(max(x for x, _ in places), 24)
        for thing in [*CHOICES, *(panel for panel in panels if panel["type"] != "row")]:
            self.assertEqual(f"${{{SOURCE['name']}}}", thing["datasource"]["uid"])


class Monitored(unittest.TestCase):
    """One cache in use with a janitor and a callback, and one whose evictions nobody handles."""

    @classmethod
    def setUpClass(cls):
        space = cls.space = Workspace()
        cls.addClassCleanup(space.close)
        pki = PKI(space / "pki")
        cls.log, root, events = space / "access.log", space / "files", space / "events.sock"
        cls.log.touch()
        root.mkdir()
        cls.root, cls.port, cls.count = root, free_port(), 0
        policy = "ttl=1h,register=on-hit"
        CalledServer(space, space / "server.sock")
        cls.node = space.own(Node(space, pki, extra=[
            "--cache", f"used:{policy},callback=unix:{space}/server.sock", "--cache", f"alone:{policy}",
            "--sidecar-api", f"127.0.0.1:{cls.port}",
            "--sidecar-events", events, "--sidecar-tail", f"used={cls.log}", "--sidecar-strip", "/cache/"]).start())
        space.own(Background(space, "janitor", [
            leasehold(), "janitor", "--cache", "used", "--root", root, "--events", events, "--grace", "0s"]))
        cls.prometheus = space.own(Prometheus(space, {
            "node": with_certificates(pki, [cls.node.port]),
            "sidecar": {"static_configs": [{"targets": [f"127.0.0.1:{cls.port}"]}]}}, hasty_rules(space)))

    def call(self, method, path):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as api:
            api.request(method, path)
            answer = api.getresponse()
            return answer.status, answer.read().decode()

    def use(self):
        """Uses the cache a little: a file is put, read and evicted, and another one stays."""
        type(self).count += 1
        for key in (f"old-{self.count}", "new"):
            (self.root / key).write_text("x")
            with open(self.log, "a") as log:
                log.write(f"PUT 201 1 /cache/{key}\nGET 200 1 /cache/{key}\n")
        key = f"/v1/caches/used/entries/old-{self.count}"
        wait_until(lambda: self.call("GET", key)[0] == 200, "the entry of a logged upload")
        self.assertIn(self.call("DELETE", key)[0], (200, 202, 204))

    def test_every_metric_is_served(self):
        queries = [query for _, query, _ in targets()] + [rule["expr"] for rule in alerts().values()]
        queries += [variable["query"] for variable in CHOICES]
        asked = {name.removesuffix("_bucket") for query in queries for name in METRIC.findall(query)}
        self.assertGreater(len(asked), 30)

        def missing():
            """Some metrics come with the janitor's first report."""
            served = self.node.get("/metrics")[1] + self.call("GET", "/metrics")[1]
            return asked - set(re.findall(r"^# HELP (\S+) ", served, re.MULTILINE))

        wait_until(lambda: not missing(), lambda: f"the appearance of {missing()}")

    def test_every_panel_has_data_with_the_labels_of_its_legend(self):
        missing = []

        def is_complete():
            self.use()
            missing.clear()
            for title, query, legend in targets():
                series = self.prometheus.series(filled(query))
                labels = set(re.findall(r"{{(\w+)}}", legend))
                if not numbers(series) or any(labels - each["metric"].keys() for each in series):
                    missing.append(f"{title}: {filled(query)}")
            return not missing

        wait_until(is_complete, lambda: "data for\n" + "\n".join(missing) + "\n", 60, 0.3)

    def test_the_variables_find_the_sidecar_and_its_caches(self):
        def values(variable):
            selector, label = re.fullmatch(r"label_values\((.+), (\w+)\)", filled(variable["query"])).groups()
            return {each["metric"][label] for each in self.prometheus.series(f"count by ({label}) ({selector})")}

        wanted = [{"sidecar"}, {f"127.0.0.1:{self.port}"}, {"used", "alone"}]
        wait_until(
            lambda: [values(variable) for variable in CHOICES] == wanted, f"the choices {wanted}", 60, 0.3)

    def test_an_alert_fires_for_a_cache_without_a_janitor(self):
        self.assertEqual(201, self.call("PUT", "/v1/caches/alone/entries/k")[0])
        self.assertIn(self.call("DELETE", "/v1/caches/alone/entries/k")[0], (200, 202, 204))

        def firing():
            found = (self.prometheus.ask("alerts") or {"alerts": []})["alerts"]
            return [each for each in found if each["state"] == "firing" and each["labels"].get("cache") == "alone"]

        alert = wait_until(firing, "an alert", 60, 0.3)[0]
        self.assertEqual("LeaseholdEvictionsUnattended", alert["labels"]["alertname"])
        self.assertTrue(alert["annotations"]["summary"].startswith("1 evicted entries of the cache alone"), alert)
        self.assertIn("Start leasehold janitor", alert["annotations"]["summary"])


class BothPaths(unittest.TestCase):
    def test_two_jobs_double_no_sum_and_no_alert(self):
        space = Workspace()
        self.addCleanup(space.close)
        port = free_port()
        node = space.own(Node(space, PKI(space / "pki"), caches=["c:ttl=1h"],
                              extra=["--listen-metrics-urls", f"http://127.0.0.1:{port}"]).start())
        both = run("curl", "-fs", f"http://127.0.0.1:{port}/metrics").stdout
        samples = [line.rpartition(" ")[0] for line in both.splitlines() if not line.startswith("#")]
        self.assertEqual(len(samples), len(set(samples)))
        self.assertLessEqual({"etcd_server_has_leader", "leasehold_evictor_leader"}, set(samples))
        self.assertNotIn("leasehold_cache_", node.get("/metrics")[1], "the client port has other rules of access")

        targets_ = {"static_configs": [{"targets": [f"127.0.0.1:{port}"]}]}
        prometheus = space.own(Prometheus(
            space, {"node": targets_, "sidecar": targets_ | {"metrics_path": "/sidecar/metrics"}}, hasty_rules(space)))
        wait_until(lambda: prometheus.series("leasehold:repeated_job"), "both scrapes", 60, 0.3)
        node.call("PUT", "/v1/caches/c/entries/k")
        node.call("DELETE", "/v1/caches/c/entries/k")
        firing = wait_until(lambda: prometheus.series('ALERTS{alertname="LeaseholdEvictionsUnattended"}'), "the alert", 60, 0.3)
        self.assertEqual(["sidecar"], [one["metric"]["job"] for one in firing])
        (evictors,) = [query for _, query, _ in targets() if query.startswith("sum(") and "evictor_leader" in query]
        self.assertEqual([1], numbers(prometheus.series(filled(evictors))))
        for title, query, _ in targets():
            self.assertNotRegex(query, r"sum( by \([^)]*\) )?\((?!max )", title)


if __name__ == "__main__":
    unittest.main()
