"""Runs the rows of the table of faults. A row is a generator: it provokes a fault, yields, and then follows the remedy."""

import functools
import json
import re
import shlex

import yaml
from harness import Background, leasehold, run, wait_until
from prometheus_server import RULES, Prometheus

# These alerts judge rates and delays over minutes, which depend on the test's machine. alerts_test.yaml covers them.
ALERTS_OF_SPEED = {
    "ReportsLost", "EvictionsLate", "StoreSlow", "LeaderChanges", "LogDiskSlow", "MemberBusy", "WritesFail", "LeasesLate"}
KINDS_WITH_A_ROW = set()


def hasty_rules(space):
    """The path of the shipped rules, without the time for which a condition must hold."""
    rules = yaml.safe_load(RULES.read_text())
    for group in rules["groups"]:
        for rule in group["rules"]:
            rule.pop("for", None)
    (space / "alerts.yaml").write_text(json.dumps(rules))
    return space / "alerts.yaml"


def fault(kind, says, alert=None, beside=(), seconds=40):
    """`says` is a pattern for "TEXT → REMEDY". `beside`: other kinds that follow from the same cause."""
    KINDS_WITH_A_ROW.add(kind)

    def decorate(row):
        @functools.wraps(row, assigned=("__module__", "__name__", "__qualname__", "__doc__"))
        def test(self):
            steps = row(self)
            next(steps)
            found = [self.expect_fault(socket, kind, says, beside, seconds) for socket in self.sockets()]
            if alert:
                wait_until(lambda: alert in self.alerts(), lambda: f"{alert} among {self.alerts()}", 40, 0.3)
            with self.assertRaises(StopIteration):
                steps.send(found[0]["remedy"])
            self.expect_health()

        return test

    return decorate


class Examined:
    """For a test case with `space`, and with `sockets()`: the APIs at which `doctor` is asked."""

    def monitor(self, job):
        # A scrape waits up to two seconds for the store.
        times = {"scrape_interval": "4s", "scrape_timeout": "4s"}
        self.prometheus = self.space.own(Prometheus(self.space, {"leasehold": job | times}, hasty_rules(self.space)))

    def alerts(self):
        series = self.prometheus.series('ALERTS{alertstate="firing"}')
        return {one["metric"]["alertname"].removeprefix("Leasehold") for one in series} - ALERTS_OF_SPEED

    def faults(self, socket):
        done = run(leasehold(), "doctor", "--json", "--api", f"unix:{socket}")
        if not done.stdout:
            return [{"kind": "no answer", "text": done.stderr, "remedy": ""}]
        found = [one for one in json.loads(done.stdout)["findings"] if one["mark"] == "fault"]
        self.assertEqual(1 if found else 0, done.returncode)
        return found

    def expect_fault(self, socket, kind, says, beside, seconds):
        def named():
            found = self.faults(socket)
            if any(one["kind"] not in (kind, *beside) for one in found):
                return None
            return next((one for one in found if one["kind"] == kind and re.search(says, f"{one['text']} → {one['remedy']}")), None)

        return wait_until(named, lambda: f"{kind} with `{says}` in place of {self.faults(socket)} at {socket}", seconds, 0.3)

    def expect_health(self):
        for socket in self.sockets():
            wait_until(lambda: not self.faults(socket), lambda: f"the end of {self.faults(socket)} at {socket}", 60, 0.3)
        # An alert is absent before the first scrape too.
        self.wait_for_scrapes()
        wait_until(lambda: not self.alerts(), lambda: f"the end of the alerts {self.alerts()}", 40, 0.3)

    def wait_for_scrapes(self):
        query = "min(count_over_time(up[1m])) >= 2 and min(up) == 1"
        wait_until(lambda: self.prometheus.series(query), "two scrapes", 40, 0.3, log=self.prometheus.log)

    def typed(self, remedy, beginning, **values):
        """The words of the command in a remedy that begins like this. `values` replace its placeholders."""
        command = re.search(rf"{beginning}[^`);]*", remedy)[0]
        words = [str(values.get(word, word)) for word in shlex.split(command)]
        return [leasehold(), *words[1:]] if words[0] == "leasehold" else words

    def background(self, name, arguments):
        return self.space.own(Background(self.space, name, arguments))
