"""The usual installation, each machine in a network namespace: three members with mutual TLS, nginx with ccache on a fourth
machine, and listeners on two more, also behind nginx and HAProxy. Every part fails in turn."""

import itertools
import json
import os
import shutil
import time
import unittest

from fleet import MEMBERS, Fleet, Namespaces, Poller, Repeater, Subscriber, checked
from harness import Background, Workspace, leasehold, run, wait_until
from live_paths import live_files
from proxies import PROXIES
from steady_use import Stalled, again_after_a_stall
from task_pages import quoted

TTL = 8
RUNNERS = ["runner1", "runner2"]
USED_BLOBS = [f"used{number}" for number in range(5)]
OUTCOMES = ("confirm-timeout", "confirm-resolved")
# As many as `doctor` needs to suspect a second program with the same name.
GIVEN_UP_POLLS = 4


@unittest.skipUnless(Namespaces.is_possible(), "only root can make network namespaces")
class Installation(unittest.TestCase):
    """The cache `ccache` has a root on the server. The cache `blobs` is reported over `api.sock`, and has a subscriber."""

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.network = Namespaces(self.space)
        self.fleet = Fleet(self.space, [f"ccache:ttl={TTL}s", f"blobs:ttl={TTL}s"], self.network)
        self.root = self.space / "www/cache"
        self.root.mkdir(parents=True)
        self.fleet.start(*MEMBERS)
        self.fleet.attach("server", "--role", "runner", "--cache", f"ccache:root={self.root}")
        self.fleet.attach("runner1", "--role", "engine", "--temporary")
        self.fleet.attach("runner2", "--role", "runner", "--temporary")
        self.start_nginx()
        kinds = "kinds=pipeline-cancel,confirm-timeout,confirm-resolved"
        self.listeners = [Subscriber(self.space, self.fleet.events(name), f"sub {name} {kinds}") for name in RUNNERS]
        self.deleter = Subscriber(self.space, self.fleet.events("server"), "sub deleter cache=blobs")
        wait_until(lambda: all(one.connections for one in [*self.listeners, self.deleter]), "the subscriptions")
        self.proxies = {
            name: start(self.space, self.fleet.folder / "runner2/api.sock", f"{self.network.address('runner2')}:{port}",
                        self.network.on("runner2")) for port, (name, start) in enumerate(PROXIES.items(), 8081)}
        self.pollers = [Poller(self.space, self.network.on("runner1"), url, name, kinds.removeprefix("kinds="))
                        for name, url in self.proxies.items()]
        self.listeners += self.pollers
        self.numbers, self.unused_blobs, self.cancels, self.confirmations = itertools.count(1), [], [], []

    def start_nginx(self):
        folder = self.space / "nginx"
        folder.mkdir()
        temporary = " ".join(f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (folder / "nginx.conf").write_text(f"""
            daemon off; pid {folder}/pid; user root; events {{ }}
            http {{ access_log off; {temporary}
              server {{ listen 8080; root {self.root.parent}; dav_methods PUT DELETE; create_full_put_path on; }} }}""")
        self.space.own(Background(self.space, "nginx", [
            *self.network.on("server"), "nginx", "-e", folder / "error.log", "-c", folder / "nginx.conf"]))
        self.url = f"http://{self.network.address('server')}:8080/cache"
        wait_until(lambda: run(*self.network.on("runner1"), "curl", "-s", self.url).returncode == 0, "nginx's first answer")

    # ---- the work ----

    def compile(self, number):
        """Returns whether the result came from nginx."""
        source, log = self.space / f"{number}.c", self.space / f"{number}.stats"
        if not source.exists():
            source.write_text(f"int f(void) {{ return {number}; }}\n")
            os.utime(source, (0, 0))
        log.unlink(missing_ok=True)
        checked(*self.network.on("runner1"), "env", f"CCACHE_DIR={self.space}/ccache", "CCACHE_REMOTE_ONLY=1",
                f"CCACHE_REMOTE_STORAGE={self.url}|connect-timeout=20000", f"CCACHE_STATSLOG={log}", "CCACHE_NODIRECT=1",
                "ccache", "gcc", "-c", source, "-o", self.space / f"{number}.o")
        return "remote_storage_hit" in log.read_text()

    def files(self):
        return set(live_files(self.root))

    def succeed(self, sidecar, method, path, body=None, also=()):
        def is_done():
            status = self.fleet.call(sidecar, method, path, body)[0]
            self.assertIn(status, (200, 201, 202, 204, 503, None, *also), path)
            return status not in (503, None)

        wait_until(is_done, f"{method} {path}", 60, log=self.fleet.processes[sidecar].log)

    def add_work(self):
        """An unused entry in each cache, a cancel, and two confirmations, of which one gets an answer."""
        number = next(self.numbers)
        self.assertFalse(self.compile(number))
        self.succeed("server", "POST", f"/v1/caches/blobs/hit/unused{number}")
        self.unused_blobs.append(f"unused{number}")
        self.succeed("runner1", "POST", f"/v1/pipelines/build{number}/cancel", {"by": "test"})
        self.cancels.append(f"build{number}")
        for name in (f"ignored{number}", f"answered{number}"):
            self.succeed("runner1", "PUT", f"/v1/confirmations/{name}", {"timeout": "3s"}, also=[409])
            self.confirmations.append(name)
        self.succeed("runner1", "POST", f"/v1/confirmations/answered{number}/approve", {"by": "test"}, also=[409])

    def wait_for_listeners(self):
        def missing(listener):
            heard = {event["id"] for event in listener.of_kind("pipeline-cancel", *OUTCOMES)}
            return set(self.cancels + self.confirmations) - heard

        wait_until(lambda: not any(map(missing, self.listeners)),
                   lambda: f"the arrival of {list(map(missing, self.listeners))}", 60)

    def curl(self, name, *arguments):
        return self.space.own(Background(self.space, name, [*self.network.on("runner1"), "curl", "-fsN", *arguments]))

    def pass_through_the_proxies(self):
        """A stream delivers at once, and a cancel is not lost to a poll whose client has gone."""
        for name, url in self.proxies.items():
            options = "kinds=pipeline-cancel&from=now&ackwait=1h&expire=1s"
            stream = self.curl(f"{name}-stream", f"{url}/v1/events?name={name}-stream&{options}")
            wait_until(lambda: "hello" in stream.text(), f"the stream's beginning behind {name}")
            poll = f"{url}/v1/events?name={name}-poll&{options.replace('=1s', '=1h')}&limit=1&wait=40s"
            first = self.curl(f"{name}-first", poll)
            wait_until(lambda: self.is_connected(f"{name}-poll"), "the poll")
            first.stop()
            self.succeed("runner1", "POST", f"/v1/pipelines/behind-{name}/cancel")
            self.cancels.append(f"behind-{name}")
            wait_until(lambda: f"behind-{name}" in stream.text(), f"the event in the stream behind {name}")
            second = self.curl(f"{name}-second", "--retry", "9", poll)
            wait_until(lambda: f"behind-{name}" in second.text(), f"the event in the next poll behind {name}")
            stream.stop()

    def is_connected(self, name):
        subscribers = (self.fleet.call("runner2", "GET", "/v1/subscribers")[1] or {}).get("subscribers", [])
        return any(one["name"] == name and one["connected"] for one in subscribers)

    def outlast_the_ttl(self):
        end = time.monotonic() + 1.5 * TTL
        wait_until(lambda: time.monotonic() > end, "the end of the TTL", 2 * TTL)

    # ---- the failures ----

    def kill_each_part(self):
        for name in [self.fleet.member_of("server"), "server", "runner2"]:
            self.fleet.kill(name)
            if name in MEMBERS:
                self.add_work()
            self.fleet.start(name)
            self.add_work()
        for name in MEMBERS:
            self.fleet.kill(name)
        self.fleet.start(*MEMBERS)
        self.add_work()

    def cut_off_the_member(self):
        member = self.fleet.member_of("server")
        with self.network.cut(member, set(MEMBERS) - {member}):
            wait_until(lambda: self.fleet.member_of("server") != member, "the move to another member")
            self.add_work()
            self.wait_for_listeners()

    def cut_off_the_sidecar(self):
        # Older files may be evicted already, and the janitor goes on deleting those.
        older = self.files()
        self.assertFalse(self.compile(next(self.numbers)))
        due_in_the_cut = self.files() - older
        with self.network.cut("server", MEMBERS):
            wait_until(lambda: self.fleet.call("server", "POST", "/v1/caches/blobs/hit/used0")[0] == 503, "the refusal of a hit")
            self.assertIn("reaches no member", self.fleet.call("server", "GET", "/health")[1]["reason"])
            self.outlast_the_ttl()
            self.assertTrue(due_in_the_cut)
            self.assertLessEqual(due_in_the_cut, self.files())
            self.assertIn("the sidecar server is not attached", self.fleet.doctor("runner1"))
        self.add_work()

    def replace_a_member(self):
        self.fleet.kill("m2")
        shutil.rmtree(self.fleet.folder / "m2/data")
        self.fleet.typed(quoted("docs/cluster.md", "cluster replace m2"))
        self.fleet.start("m2")
        self.add_work()

    def renew_the_certificates(self):
        self.fleet.cluster("renew", "--days", "700")
        expected = (self.fleet.folder / "m1/member.crt").read_text().strip()
        address = self.fleet.url("m1", port=0).removeprefix("https://")
        show = [*self.network.on("operator"), "openssl", "s_client", "-connect", address]
        wait_until(lambda: expected in run(*show, input="").stdout, "the new certificate at the member's port")
        # Each sidecar of this member has to connect again, with its own new certificate.
        member = self.fleet.member_of("server")
        self.fleet.processes[member].stop()
        self.add_work()
        self.fleet.start(member)

    @again_after_a_stall
    def test_what_is_used_stays_what_is_unused_goes_and_every_listener_hears_everything(self):
        self.assertFalse(self.compile(0))
        used_files, results = self.files(), []
        builds = Repeater(self.space, lambda: results.append(self.compile(0)), 0.5)
        hits = Repeater(self.space, lambda: self.fleet.call("server", "POST", "/v1/caches/blobs/hits", USED_BLOBS), 0.3)
        jobs = [self.curl(f"{name}-job", "--retry", "999", "--retry-delay", "1", "--retry-all-errors",
                          f"{url}/v1/pipelines/last?wait=1d") for name, url in self.proxies.items()]
        wait_until(lambda: all(poller.given_up > GIVEN_UP_POLLS for poller in self.pollers), "polls that are given up", 60)
        self.assertNotIn("several programs", self.fleet.doctor("runner2"))
        self.pass_through_the_proxies()
        self.add_work()
        for failure in (self.kill_each_part, self.cut_off_the_member, self.cut_off_the_sidecar, self.replace_a_member,
                        self.renew_the_certificates):
            failure()
        self.assertEqual([None, None], [job.process.poll() for job in jobs])
        self.succeed("runner1", "POST", "/v1/pipelines/last/cancel")
        self.cancels.append("last")
        for job in jobs:
            self.assertEqual(0, job.process.wait(60))
            self.assertTrue(json.loads(job.text())["cancelled"])
        self.wait_for_listeners()
        for poller in self.pollers:
            poller.finish()
            self.assertGreater(poller.given_up, 0)

        def evicted():
            return {event["key"] for event in self.deleter.of_kind("evict")}

        wait_until(lambda: evicted() >= set(self.unused_blobs) and self.files() <= used_files,
                   lambda: f"the eviction of {set(self.unused_blobs) - evicted()} and {self.files() - used_files}", 10 * TTL)
        builds.finish()
        hits.finish()
        pause = max(builds.longest_pause, hits.longest_pause)
        has_lost = evicted() != set(self.unused_blobs) or not all(results)
        if has_lost and pause >= TTL / 4:
            raise Stalled(f"{pause:.1f} s between two uses, with a TTL of {TTL} s")
        self.assertEqual(set(self.unused_blobs), evicted())
        self.assertEqual([True], sorted(set(results)))
        for listener in self.listeners:
            self.assertEqual([], listener.of_kind("evict", "cancel"))
            outcomes = {(event["id"], event["seq"]) for event in listener.of_kind(*OUTCOMES)}
            self.assertEqual(sorted(self.confirmations), sorted(name for name, _ in outcomes))
        self.assertRegex(checked(leasehold(), "doctor", "--api", f"unix:{self.fleet.folder}/server/api.sock"), r"\d listeners")


if __name__ == "__main__":
    unittest.main()
