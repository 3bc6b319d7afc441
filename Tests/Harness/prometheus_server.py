"""A real Prometheus that scrapes servers of a test every second."""

import json
import math
import urllib.error
import urllib.parse
import urllib.request

from harness import free_port, spawn, tail

SCRAPE_INTERVAL = "1s"


def with_certificates(pki, ports):
    """A scrape configuration for the client ports of nodes."""
    return {
        "scheme": "https",
        "tls_config": {
            "ca_file": str(pki.authority), "cert_file": str(pki.certificate("operator")), "key_file": str(pki.key("operator"))},
        "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in ports]}]}


class Prometheus:
    """`jobs`: scrape configurations by job name. `rules`: the path of a file with rules."""

    def __init__(self, space, jobs, rules=None):
        self.port = free_port()
        self.log = space / "prometheus.log"
        (space / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": SCRAPE_INTERVAL, "evaluation_interval": SCRAPE_INTERVAL},
            "rule_files": [str(rules)] if rules else [],
            "scrape_configs": [{"job_name": name, **job} for name, job in jobs.items()]}))
        self.process = spawn([
            "prometheus", f"--config.file={space}/prometheus.yml", f"--storage.tsdb.path={space}/prometheus",
            f"--web.listen-address=127.0.0.1:{self.port}"], self.log)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def ask(self, path, **query):
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(query)}"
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
