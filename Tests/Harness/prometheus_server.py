"""A real Prometheus that scrapes servers of a test every second."""

import json
import math
import re
import shutil
import urllib.error
import urllib.parse
import urllib.request

import yaml
from harness import REPOSITORY, free_port, run, spawn, tail

SCRAPE_INTERVAL = "1s"
RULES = REPOSITORY / "Config" / "alerts.yaml"
METRIC = re.compile(r"\b(?:leasehold|etcd)_[a-z_]+\b")


def alerts():
    """The shipped rules by the name of their alert."""
    groups = yaml.safe_load(RULES.read_text())["groups"]
    return {rule["alert"]: rule for group in groups for rule in group["rules"] if "alert" in rule}


def lacking_alerts(prometheus):
    """The alerts that need a metric of which this Prometheus has no series, without `Leasehold` in their names."""
    present = set(prometheus.ask("label/__name__/values") or [])
    needed = {name: set(METRIC.findall(rule["expr"].partition("unless")[0])) for name, rule in alerts().items()}
    return {name.removeprefix("Leasehold") for name, metrics in needed.items() if metrics - present}


def with_certificates(pki, ports):
    """A scrape configuration for the client ports of nodes."""
    return {
        "scheme": "https",
        "tls_config": {
            "ca_file": str(pki.authority), "cert_file": str(pki.certificate("operator")), "key_file": str(pki.key("operator"))},
        "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in ports]}]}


class Prometheus:
    """`jobs`: scrape configurations by job name. `rules`: the path of a file with rules. `prefix` enters other namespaces."""

    def __init__(self, space, jobs, rules=None, prefix=()):
        self.prefix = prefix
        self.port = free_port()
        self.log = space / "prometheus.log"
        (space / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": SCRAPE_INTERVAL, "evaluation_interval": SCRAPE_INTERVAL},
            "rule_files": [str(rules)] if rules else [],
            "scrape_configs": [{"job_name": name, **job} for name, job in jobs.items()]}))
        self.process = spawn([
            *prefix, shutil.which("prometheus"), f"--config.file={space}/prometheus.yml",
            f"--storage.tsdb.path={space}/prometheus",
            f"--web.listen-address=127.0.0.1:{self.port}"], self.log)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def ask(self, path, **query):
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        if self.prefix:
            done = run(*self.prefix, "curl", "-fs", "--noproxy", "*", url)
            return json.loads(done.stdout)["data"] if done.returncode == 0 else None
        try:
            with urllib.request.urlopen(url, timeout=60) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            if error.code == 503:  # It has not finished its start.
                return None
            raise AssertionError(f"{path} {query}: {error.read().decode()}") from None
        except OSError:
            if self.process.poll() is not None:
                raise AssertionError(f"prometheus ended:\n{tail(self.log)}") from None
            return None

    def series(self, query):
        data = self.ask("query", query=query)
        return data["result"] if data else []


def numbers(series):
    """The values of a result. A quantile of nothing is not a number and left out."""
    return [value for value in (float(each["value"][1]) for each in series) if not math.isnan(value)]
