"""A fleet whose attached machines run from copies of their folders, so that no command of the operator changes their files."""

import json
import re
import shutil
import unittest

from fleet import MEMBERS, Fleet, checked, line_of
from harness import REPOSITORY, Background, Workspace, free_port, leasehold, listens, parse_metrics, run, wait_until


class FleetSite(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.machines, self._starts = {}, 0

    def form(self, *caches, program=None):
        self.fleet = Fleet(self.space, caches or ["c:ttl=1h"], program=program)

    def scrape_job(self):
        """For a Prometheus that reads the sidecars of all members."""
        client = self.fleet.folder / "client"
        files = {"ca_file": "ca.crt", "cert_file": "client.crt", "key_file": "client.key"}
        return {
            "scheme": "https", "tls_config": {name: str(client / file) for name, file in files.items()},
            "static_configs": [{"targets": [self.fleet.url(member).removeprefix("https://") for member in MEMBERS]}]}

    def cache_server(self, machine, *flags):
        """Starts Examples/cache-server beside a machine's sidecar. Returns its process and its URL."""
        port, root = free_port(), self.space / f"blobs-{machine}"
        self._starts += 1
        server = self.space.own(Background(self.space, f"server-{machine}-{self._starts}", [
            REPOSITORY / "Examples/cache-server", "--sidecar", self.socket(machine), "--root", root, "--cache", "c",
            "--port", port, *flags]))
        wait_until(lambda: listens(port), "the cache server's start", log=server.log)
        return server, f"http://127.0.0.1:{port}"

    def copy(self, name, machine=None):
        """Copies a folder of the cluster's folder to a machine, and returns the copy."""
        return shutil.copytree(self.fleet.folder / name, self.space / (machine or name), dirs_exist_ok=True,
                               ignore=shutil.ignore_patterns("*.sock", "data*"))

    def spawn(self, machine, program=None):
        self._starts += 1
        self.machines[machine] = self.space.own(Background(self.space, f"machine-{machine}-{self._starts}", [
            program or leasehold(), "sidecar", "--config-file", self.space / machine / "sidecar.yaml"]))
        return self.machines[machine]

    def start(self, *machines, program=None):
        for process in [self.spawn(machine, program) for machine in machines]:
            wait_until(lambda process=process: re.search(line_of("ready"), process.text()),
                       f"the start of {process.name}", 60, log=process.log)

    def attach(self, name, *flags, member=None):
        """With `member`, the machine knows only that one."""
        self.fleet.cluster("attach", name, *flags)
        self.copy(name)
        if member:
            self.set_endpoints(self.space / name, self.fleet.url(member, port=0))
        self.start(name)

    @staticmethod
    def set_endpoints(folder, endpoints):
        file = folder / "sidecar.yaml"
        file.write_text(re.sub(r"endpoints: .*", f'endpoints: "{endpoints}"', file.read_text()))

    def socket(self, place):
        """The API of a member or of an attached machine."""
        return (self.space if place in self.machines else self.fleet.folder) / place / "api.sock"

    def command(self, place, *arguments):
        return run(leasehold(), *arguments, "--api", f"unix:{self.socket(place)}")

    def http(self, place, method, path):
        """Returns status and text; status 0 if nothing answers."""
        done = run("curl", "-s", "-w", "\n%{http_code}", "-X", method, "--unix-socket", self.socket(place), f"http://s{path}")
        text, _, status = done.stdout.rpartition("\n")
        return int(status), text

    def hit(self, machine, key):
        wait_until(lambda: self.http(machine, "POST", f"/v1/caches/c/hit/{key}")[0] in (201, 204), f"a hit at {machine}", 60,
                   log=self.machines[machine].log)

    def status(self, place, method, path):
        """The status of the first answer that is not a request to try again."""
        return wait_until(lambda: {self.http(place, method, path)[0]} - {0, 503}, f"an answer to {method} {path}", 60).pop()

    def metrics(self, *places):
        return parse_metrics("".join(self.http(place, "GET", "/metrics")[1] for place in places))

    def findings(self, place, mark):
        """The texts and remedies of `doctor` with this mark; its complaint if it has no findings."""
        done = self.command(place, "doctor", "--json")
        if done.returncode not in (0, 1) or not done.stdout:
            return [done.stderr]
        answer = json.loads(done.stdout)
        self.assertEqual(answer["well"], done.returncode == 0)
        return [f"{one['text']} → {one.get('remedy', '')}" for one in answer["findings"] if one["mark"] == mark]

    def expect_faults(self, places, *patterns):
        """Waits until `doctor` has these faults and no others in each place."""
        def matches(texts):
            is_complete = all(any(re.search(pattern, text) for text in texts) for pattern in patterns)
            return is_complete and all(any(re.search(pattern, text) for pattern in patterns) for text in texts)

        for place in places:
            wait_until(lambda place=place: matches(self.findings(place, "fault")),
                       lambda place=place: f"{patterns} in place of {self.findings(place, 'fault')} at {place}", 60)

    def expect_finding(self, places, mark, pattern):
        for place in places:
            wait_until(lambda place=place: any(re.search(pattern, text) for text in self.findings(place, mark)),
                       lambda place=place: f"{pattern} in {self.findings(place, mark)} at {place}", 60)

    def is_let_in(self, member, folder, file="client"):
        """Whether the member's client port accepts the certificate in this folder."""
        done = run("curl", "-s", "--cacert", folder / "ca.crt", "--cert", folder / f"{file}.crt", "--key", folder / f"{file}.key",
                   f"{self.fleet.url(member, port=0)}/version")
        return done.returncode == 0

    def expect_shut_out(self, folder, file="client", members=MEMBERS):
        for member in members:
            wait_until(lambda member=member: not self.is_let_in(member, folder, file), f"the refusal of {folder} at {member}")
            self.assertTrue(self.is_let_in(member, self.fleet.folder / "client"))

    def revoke(self, certificate):
        return checked(leasehold(), "pki", "revoke", "--dir", self.fleet.folder / "authority", "--cert", certificate)
