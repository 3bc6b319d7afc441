"""Config/grafana.json and Config/alerts.yaml: a real Prometheus scrapes a node and its sidecar, every panel has data, and alerts
fire with words that tell what to do."""

import contextlib
import http.client
import json
import re
import unittest

import yaml
from harness import PKI, REPOSITORY, Background, Node, Workspace, free_port, leasehold, run, wait_until
from prometheus_server import Prometheus, numbers, with_certificates

RULES = REPOSITORY / "Config" / "alerts.yaml"
RULE_TESTS = REPOSITORY / "Tests" / "EndToEnd" / "insight" / "alerts_test.yaml"
BOARD = json.loads((REPOSITORY / "Config" / "grafana.json").read_text())
PAGE = REPOSITORY / "docs" / "operation.md"
METRIC = re.compile(r"\b(?:leasehold|etcd)_[a-z_]+\b")
# The values that Grafana puts in when everything is selected.
VARIABLES = {"$job": ".*", "$instance": ".*", "$cache": ".*", "$__rate_interval": "10s", "$__range": "5m"}


def alerts():
    """The rules by the name of their alert."""
    groups = yaml.safe_load(RULES.read_text())["groups"]
    return {rule["alert"]: rule for group in groups for rule in group["rules"]}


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

    def test_the_board_can_be_imported(self):
        """Grafana asks for each input, and needs panels with their own numbers and places."""
        inputs = {f"${{{each['name']}}}" for each in BOARD["__inputs"]}
        plugins = {each["id"] for each in BOARD["__requires"]}
        panels = BOARD["panels"]
        self.assertEqual(len(panels), len({panel["id"] for panel in panels}))
        places = [
            (x, y) for panel in panels for place in [panel["gridPos"]]
            for x in range(place["x"], place["x"] + place["w"]) for y in range(place["y"], place["y"] + place["h"])]
        self.assertEqual(len(places), len(set(places)), "panels overlap")
        self.assertLess(max(x for x, _ in places), 24)
        for thing in [*BOARD["templating"]["list"], *(panel for panel in panels if panel["type"] != "row")]:
            self.assertIn(thing["datasource"]["uid"], inputs)
        self.assertLessEqual({panel["type"] for panel in panels} - {"row"}, plugins)


class Monitored(unittest.TestCase):
    """One cache in use with a janitor, and one whose evictions nobody handles."""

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
        cls.node = space.own(Node(space, pki, extra=[
            "--cache", f"used:{policy}", "--cache", f"alone:{policy}", "--sidecar-api", f"127.0.0.1:{cls.port}",
            "--sidecar-events", events, "--sidecar-tail", f"used={cls.log}", "--sidecar-strip", "/cache/"]).start())
        space.own(Background(space, "janitor", [
            leasehold(), "janitor", "--cache", "used", "--root", root, "--events", events, "--grace", "0s"]))
        # The same rules, without the time for which a condition must hold.
        rules = yaml.safe_load(RULES.read_text())
        for group in rules["groups"]:
            for rule in group["rules"]:
                rule.pop("for", None)
        (space / "alerts.yaml").write_text(json.dumps(rules))
        cls.prometheus = space.own(Prometheus(space, {
            "node": with_certificates(pki, [cls.node.port]),
            "sidecar": {"static_configs": [{"targets": [f"127.0.0.1:{cls.port}"]}]}}, space / "alerts.yaml"))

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
        queries += [variable["query"] for variable in BOARD["templating"]["list"]]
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
            lambda: [values(variable) for variable in BOARD["templating"]["list"]] == wanted, f"the choices {wanted}", 60, 0.3)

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


if __name__ == "__main__":
    unittest.main()
