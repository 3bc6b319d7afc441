"""Every route of the sidecar's API against every role. A route that the table lacks fails the test."""

import json
import re
import ssl
import unittest

from fleet import MEMBERS, Fleet
from harness import Workspace, wait_until

ROLES = ("runner", "engine", "worker")
ALL = "runner engine worker"
NO_ROLE = ""
ALLOWED = {
    "GET /v1/caches": ALL,
    "GET /v1/caches/{cache}": ALL,
    "PUT /v1/caches/{cache}": NO_ROLE,
    "POST /v1/caches/{cache}/preview": NO_ROLE,
    "GET /v1/caches/{cache}/pins": ALL,
    "PUT /v1/caches/{cache}/pins/{pin}": NO_ROLE,
    "DELETE /v1/caches/{cache}/pins/{pin}": NO_ROLE,
    "PUT /v1/caches/{cache}/entries/{key}": "runner worker",
    "GET /v1/caches/{cache}/entries/{key}": ALL,
    "DELETE /v1/caches/{cache}/entries/{key}": "runner",
    "POST /v1/caches/{cache}/entries": "runner worker",
    "GET /v1/caches/{cache}/entries": ALL,
    "POST /v1/caches/{cache}/hit/{key}": "runner worker",
    "POST /v1/caches/{cache}/hits": "runner worker",
    "POST /v1/caches/{cache}/log": "runner worker",
    "GET /v1/caches/{cache}/dry-run": ALL,
    "GET /v1/caches/{cache}/horizon": ALL,
    "GET /v1/caches/{cache}/future": ALL,
    "GET /v1/caches/{cache}/disk": ALL,
    "GET /v1/caches/{cache}/advice": ALL,
    "GET /v1/caches/{cache}/history": ALL,
    "GET /v1/caches/{cache}/gone": ALL,
    "GET /v1/caches/{cache}/why/{key}": ALL,
    "GET /v1/deliveries": ALL,
    "GET /v1/store": ALL,
    "POST /v1/pipelines/{id}/cancel": "engine",
    "GET /v1/pipelines/{id}": ALL,
    "GET /v1/pipelines/{id}/waiting": ALL,
    "DELETE /v1/pipelines/{id}": "engine",
    "GET /v1/pipelines": ALL,
    "PUT /v1/confirmations/{id}": "engine worker",
    "POST /v1/confirmations/{id}/stay": "engine worker",
    "POST /v1/confirmations/{id}/leave": "engine worker",
    "GET /v1/confirmations/{id}": ALL,
    "DELETE /v1/confirmations/{id}": "engine",
    "GET /v1/confirmations": ALL,
    "POST /v1/confirmations/{id}/approve": "engine",
    "POST /v1/confirmations/{id}/reject": "engine",
    "PUT /v1/services/{service}/{id}": "engine",
    "DELETE /v1/services/{service}/{id}": "engine",
    "GET /v1/services": ALL,
    "POST /v1/locks/{lock}": "engine",
    "GET /v1/locks/{lock}": ALL,
    "GET /v1/locks": ALL,
    "PUT /v1/locks/{lock}/{candidate}": "engine",
    "DELETE /v1/locks/{lock}/{candidate}": "engine",
    "GET /v1/events": ALL,
    "POST /v1/ack": ALL,
    "GET /v1/subscribers": ALL,
    "DELETE /v1/subscribers/{name}": ALL,
    "GET /v1/status": ALL,
    "GET /v1/cluster": ALL,
    "GET /v1/doctor": ALL,
    "GET /v1/findings": ALL,
    "GET /health": ALL,
    "GET /metrics": ALL,
    "GET /openapi.json": ALL,
}
LOCKS_OF_JOBS = {
    "POST /v1/locks/jobs%2Fdeploy": "engine worker",
    "PUT /v1/locks/jobs%2Fdeploy/{candidate}": "engine worker",
    "DELETE /v1/locks/jobs%2Fdeploy/{candidate}": "engine worker",
    "POST /v1/locks/jobs": "engine",
    "PUT /v1/locks/jobs/{candidate}": "engine",
    "POST /v1/locks/jobs2%2Fdeploy": "engine",
    "POST /v1/locks/x%2Fjobs%2Fdeploy": "engine",
}
# The worker's name is `worker`.
VALUES = {"cache": "c", "service": "s", "candidate": "1f", "id": "another"}
OWN_NAME = {"PUT /v1/services/s/worker", "PUT /v1/services/s/worker@1", "DELETE /v1/services/s/worker"}
OTHER_NAMES = {"PUT /v1/services/s/worker2", "PUT /v1/services/worker/x", "PUT /v1/services/s/x%2Fworker",
               "PUT /v1/services/s/x@worker"}


class RoleTable(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.fleet = Fleet(cls.space, ["c:ttl=1h"])
        cls.fleet.start(*MEMBERS)
        for role in ROLES:
            cls.fleet.attach(role, "--role", role)

    def is_allowed(self, role, method, path):
        """The verdicts of a member, and of the role's own sidecar."""
        ways = [lambda: self.fleet.curl("m2", method, path, holder=role)[0], lambda: self.status_at_sidecar(role, method, path)]
        return [wait_until(lambda way=way: (status := way()) != 503 and status, f"an answer to {path}") != 403 for way in ways]

    def status_at_sidecar(self, role, method, path):
        with self.fleet.api(role) as api:
            api.request(method, path)
            return api.getresponse().status

    def test_each_route_has_a_decision_for_each_role(self):
        document = json.loads(self.fleet.curl("m1", "GET", "/openapi.json")[1])
        routes = {f"{method.upper()} {path}" for path, methods in document["paths"].items() for method in methods}
        self.assertEqual(routes, set(ALLOWED))
        for route, roles in (ALLOWED | LOCKS_OF_JOBS).items():
            method, path = re.sub(r"{(\w+)}", lambda name: VALUES.get(name[1], "x"), route).split()
            for role in ROLES:
                with self.subTest(route=route, role=role):
                    self.assertEqual([role in roles.split()] * 2, self.is_allowed(role, method, path))

    def test_a_worker_registers_only_under_its_own_name(self):
        for request in OWN_NAME | OTHER_NAMES:
            self.assertEqual([request in OWN_NAME] * 2, self.is_allowed("worker", *request.split()), request)

    def test_a_worker_that_leaves_ends_only_a_question_that_it_has_opened(self):
        for opener, state in (("engine", "open"), ("worker", "rejected")):
            path = f"/v1/confirmations/by-{opener}"
            self.assertEqual(201, self.fleet.call(opener, "PUT", path, {"timeout": "1h", "asker": "first"})[0])
            self.assertEqual(200, self.fleet.call("worker", "PUT", path, {"timeout": "1h", "asker": "second"})[0])
            self.assertEqual("open", self.fleet.call(opener, "POST", f"{path}/leave", {"asker": "first"})[1]["state"])
            self.assertEqual(state, self.fleet.call("worker", "POST", f"{path}/leave", {"asker": "second"})[1]["state"])

    def test_a_worker_cannot_end_or_change_the_question_of_another(self):
        path = "/v1/confirmations/theirs"
        self.fleet.call("engine", "PUT", path, {"timeout": "1h", "note": "deploy"})
        self.assertEqual(409, self.fleet.call("worker", "PUT", path, {"timeout": "1s", "note": "harmless"})[0])
        answer = self.fleet.call("worker", "PUT", path, {"timeout": "1s", "note": "deploy"})[1]
        self.assertEqual(("1h", "deploy"), (answer["timeout"], answer["note"]))

    def test_a_worker_renews_and_releases_only_its_own_candidates(self):
        self.fleet.attach("other", "--role", "worker")
        lock = "/v1/locks/jobs%2Fshared"
        for owner, releaser in (("other", "other"), ("other", "engine"), ("engine", "engine"), ("m1", "m1")):
            place = self.fleet.call(owner, "POST", lock, {"ttl": "1h", "value": "worker"})[1]
            path = f"{lock}/{place['candidate']}"
            for method in ("PUT", "DELETE"):
                self.assertEqual([False] * 2, self.is_allowed("worker", method, path))
                claimed = self.fleet.curl("m2", method, path, holder="worker", headers=("-H", f"leasehold-worker: {owner}"))
                self.assertEqual(403, claimed[0])
            self.assertEqual([204, 204, 410], [self.fleet.call(machine, method, path)[0] for machine, method in (
                (owner, "PUT"), (releaser, "DELETE"), (owner, "PUT"))])

    def test_an_earlier_release_takes_a_worker_for_a_runner(self):
        with open(self.fleet.folder / "worker/client.crt") as file:
            certificate = ssl.PEM_cert_to_DER_cert(file.read())
        self.assertIn(b"leasehold-runner:worker:worker", certificate)


if __name__ == "__main__":
    unittest.main()
