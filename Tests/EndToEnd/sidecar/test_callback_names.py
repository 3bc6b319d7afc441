"""Which callbacks evictions wait for: on members without the server, after restarts, and on copies of a temporary sidecar."""

import shutil
import unittest

from called_server import CalledServer
from cluster import Cluster
from harness import Node, Sidecar, Workspace, leasehold, run, wait_until
from subscriber_rows import names

SECONDS = 30


class Site(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def callback(self, machine):
        return f"callback=unix:{self.space}/{machine}.sock;kinds=pipeline-cancel"

    def serve(self, machine):
        return CalledServer(self.space, self.space / f"{machine}.sock")

    def wait(self, condition, what):
        return wait_until(condition, what, SECONDS, log=self.node.log)

    def subscribers(self):
        return {one["name"] for one in self.node.call("GET", "/v1/subscribers")[1]["subscribers"] if one["connected"]}

    def evict(self, key):
        self.assertEqual(200, self.node.call("POST", "/v1/caches/c/hits", [key])[0])
        self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/c/entries/{key}")[0])

    def cancel(self, pipeline):
        self.assertEqual(202, self.node.call("POST", f"/v1/pipelines/{pipeline}/cancel", {"by": "ada"})[0])

    def expect_doctor(self, code, pattern, *places):
        for place in places:
            def doctor(place=place):
                self.node.call("POST", "/v1/caches/c/hits", ["used"])
                done = run(leasehold(), "doctor", "--api", f"unix:{place.api_path}")
                return done.returncode, " ".join(done.stdout.split())

            self.wait(lambda: (said := doctor())[0] == code and pattern in said[1], lambda: f"`{pattern}` in {doctor()}")


class WithoutTheServer:
    """`node` has the server. `other` has the same setting, but no server."""

    def test_nothing_waits_until_the_socket_has_had_a_listener(self):
        name = f"callback-c@{self.other.name}"
        self.expect_doctor(1, f"{name} calls {self.space}/other.sock, but there is no such socket", self.node, self.other)
        disk = {"op": "stat", "disk": {"cache": "c", "free": 500, "total": 1_000}}
        self.assertEqual("ok", self.other.call("POST", "/v1/ack?name=callback-c", disk)[1].get("t"))
        self.evict("early")
        first = self.serve("node")
        self.wait(lambda: self.node.entry("c", "early") is None, "the end of the eviction")
        self.assertEqual(["early"], first.keys())
        self.expect_doctor(0, f"{name} has never found a server", self.node, self.other)
        (self.space / "other.sock").touch()
        self.expect_doctor(1, "not a stream socket", self.node)
        (self.space / "other.sock").unlink()

        self.wait(lambda: f"callback-c:pipelines@{self.other.name}" in self.subscribers(), "the name for cancels")
        self.cancel("before")
        self.expect_doctor(1, "there is no such socket; 1 cancel waits", self.node, self.other)
        late = self.serve("other")
        self.wait(lambda: late.events("/pipeline-cancel"), "the cancel at the late server")
        self.expect_doctor(0, "other.sock; no event waits", self.node, self.other)

        late.stop()
        (self.space / "other.sock").unlink()
        self.other.stop()
        self.other.start()
        self.wait(lambda: name in self.subscribers(), "the name after the restart")
        self.evict("later")
        self.wait(lambda: "later" in first.keys(), "the call to the first server")
        self.expect_doctor(1, "there is no such socket; 1 eviction waits", self.node)
        late = self.serve("other")
        self.wait(lambda: self.node.entry("c", "later") is None, "the end of the eviction")
        self.assertEqual(["later"], late.keys())
        self.expect_doctor(0, "other.sock; no event waits", self.node, self.other)


class AMember(WithoutTheServer, Site):
    def setUp(self):
        super().setUp()
        cluster = Cluster(self.space, None, tls=False, names=["node", "other", "third"])
        for member in cluster.members.values():
            member.caches = ["c:ttl=7d" if member.name == "third" else f"c:ttl=7d,{self.callback(member.name)}"]
        cluster.start()
        self.node = cluster["node"]
        self.other = cluster["other"]


class AnAttachedSidecar(WithoutTheServer, Site):
    def setUp(self):
        super().setUp()
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"c:ttl=7d,{self.callback('node')}"])).start()
        self.other = self.space.own(Sidecar(self.space, None, [self.node.endpoint], "other", [f"c:{self.callback('other')}"]))
        self.other.start()


class Copies(Site):
    def test_each_copy_of_a_temporary_sidecar_gets_every_event(self):
        self.node = self.space.own(Node(self.space, None, tls=False, caches=["c:ttl=7d"])).start()
        servers = []
        for machine in ("image", "first", "second"):
            if servers:
                shutil.copytree(self.space / "sidecar-image", self.space / f"sidecar-{machine}")
                # An earlier release has left its names there.
                (self.space / f"sidecar-{machine}/callbacks").write_text("image\ncallback-c@image\n")
            servers.append(self.serve(machine))
            self.space.own(Sidecar(
                self.space, None, [self.node.endpoint], machine, [f"c:{self.callback(machine)}"], ["--temporary"])).start()
            self.wait(lambda: len(self.subscribers()) == 2 * len(servers), lambda: f"more than {self.subscribers()}")
        keys = names("k", 10)
        for key in keys:
            self.cancel(key)
            self.evict(key)
        for server in servers:
            self.wait(lambda server=server: {event["id"] for event in server.events("/pipeline-cancel")} == set(keys),
                      "the cancels")
            self.wait(lambda server=server: set(server.keys()) == set(keys), "the evictions")
        self.expect_doctor(0, "second.sock; no event waits", self.node)


if __name__ == "__main__":
    unittest.main()
