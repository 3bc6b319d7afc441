"""The calls that waited for a server under release 0.11 arrive after the upgrade, also at a server that starts late."""

import unittest

import released_data as released
from called_server import CalledServer
from harness import Node, Workspace, leasehold, run, wait_until
from test_released_data import known

# The flags with which the released member was started. The folder of the sockets is left open.
CACHES = {
    "served": "served:ttl=30d,window=1s,jitter=0,rules=short/;ttl=2s,callback=unix:{}/served.sock"
              ";kinds=pipeline-cancel+confirm-timeout+confirm-resolved",
    "unserved": "unserved:ttl=30d,callback=unix:{}/unserved.sock"}
SUBSCRIBERS = ["callback-served:pipelines@release", "callback-served@release", "callback-unserved@release"]


class WaitingCalls(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        released.ELEVENTH.unpack("callbacks", self.space.path)
        self.wanted = released.ELEVENTH.expected("calls.json")
        flags = [flag.format(self.space) for flag in CACHES.values()]
        self.node = self.space.own(Node(self.space, None, "release", tls=False, caches=flags))
        self.node.data = self.space / "data"

    def serve(self):
        return {cache: CalledServer(self.space, self.space / f"{cache}.sock") for cache in CACHES}

    def wait(self, condition, what):
        wait_until(condition, what, 30, log=self.node.log)

    def expect_doctor(self, code, words):
        def doctor():
            return run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}")

        def says_so():
            done = doctor()
            return done.returncode == code and " ".join(done.stdout.split()).count(words) >= len(CACHES)

        for cache in CACHES:
            self.assertEqual(204, self.node.call("POST", f"/v1/caches/{cache}/hit/used")[0])
        self.wait(says_so, lambda: f"`{words}` for each cache in {doctor().stdout}")

    def unanswered(self):
        return {one["name"]: one["unacked"] for one in self.node.call("GET", "/v1/subscribers")[1]["subscribers"]}

    def assert_all_arrive_once(self, servers):
        for cache, server in servers.items():
            self.wait(lambda: len(server.calls) >= len(self.wanted[cache]), lambda: f"all calls, after {server.calls},")
            self.wait(lambda: list(self.node.entries(cache)) == ["used"], f"the end of the evicted entries of {cache}")
        self.wait(lambda: self.unanswered() == dict.fromkeys(SUBSCRIBERS, 0), lambda: f"all answers in {self.unanswered()}")
        self.expect_doctor(0, ".sock; no event waits")
        for cache, server in servers.items():
            calls = [{"path": path, "body": body} for path, body in sorted(server.calls, key=lambda call: call[1]["seq"])]
            self.assertEqual(self.wanted[cache], known(calls, self.wanted[cache]))

    def test_a_server_that_runs_gets_them(self):
        servers = self.serve()
        self.node.start()
        self.assert_all_arrive_once(servers)

    def test_a_server_that_starts_after_two_starts_of_the_node_gets_them_and_a_later_eviction(self):
        self.node.start()
        self.expect_doctor(1, "there is no such socket")
        self.node.stop()
        self.node.start()
        for cache in CACHES:
            self.assertEqual(201, self.node.call("PUT", f"/v1/caches/{cache}/entries/later")[0])
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{cache}/entries/later")[0])
            self.wanted[cache].append({"path": "/evict", "body": {"cache": cache, "key": "later"}})
        self.expect_doctor(1, "there is no such socket")
        self.assert_all_arrive_once(self.serve())


if __name__ == "__main__":
    unittest.main()
