"""With one processor, each long-running command does its work. Those with other clients are in test_one_processor_clients."""

import http.client
import re

from folder_site import DAY, Folder
from harness import Node, Sidecar, leasehold, patient, wait_until
from one_processor import OnOneProcessor


class Folders(OnOneProcessor, Folder):
    def test_a_janitor_deletes_what_was_imported(self):
        self.node()
        keys = self.write(["unused"], age=DAY)
        self.command("import", "--cache", "c", "--root", self.root)
        self.janitor()
        self.wait_gone(keys)

    def test_a_janitor_runs_its_command(self):
        self.node(ttl="1s", subscriber="janitor-c-exec")
        self.subscriber("--exec", f"cd {self.root} && xargs rm -f")
        self.wait_gone(self.register(self.write(["unused"])))

    def test_watch_deletes(self):
        self.watch()
        self.wait_gone(self.write(["unused"]))

    def test_clean_deletes_what_its_command_has_not_used(self):
        keys = self.write(["used", "unused"])
        self.run_as_user(leasehold(), "clean", self.root, "--ttl", "0", "--", "cat", self.root / "used")
        self.assertEqual(["used"], self.present(keys))


class Servers(OnOneProcessor, Folder):
    def printed(self, process, pattern):
        return wait_until(lambda: re.search(pattern, process.text()), f"the output {pattern}", log=process.log)

    def test_a_sidecar_evicts(self):
        store = self.space.own(Node(self.space, None, tls=False)).start()
        self.server = self.space.own(Sidecar(self.space, None, [store.endpoint], caches=["c:ttl=2s,subscribers=me"])).start()
        events = self.space.own(self.server.subscribe("me"))
        self.hit("unused")
        self.assertEqual("unused", events.expect("evict")["key"])

    def test_top_and_open_show_the_cache(self):
        api = ["--api", f"unix:{self.node(ttl='1h').api_path}"]
        self.printed(self.background(leasehold(), "top", *api), r"(?m)^c +1h ")
        port, token = self.printed(self.background(leasehold(), "open", *api), r":(\d+)/#token=(\w+)\n").groups()
        page = http.client.HTTPConnection("127.0.0.1", int(port), timeout=patient(10))
        self.addCleanup(page.close)
        page.request("GET", "/v1/caches/c", headers={"Authorization": f"Bearer {token}"})
        self.assertIn(b'"ttl":"1h"', page.getresponse().read())

    def test_lock_and_elect_run_their_commands(self):
        endpoint = self.node().endpoint
        for command in ("lock", "elect"):
            done = self.run_as_user(leasehold(), command, "--endpoints", endpoint, "name", "--", "echo", "it runs")
            self.assertIn("it runs", done.stdout)

    def test_a_registered_service_is_seen(self):
        store = ["--endpoints", self.node().endpoint]
        watcher = self.background(leasehold(), "service", "watch", "builders", *store)
        self.background(leasehold(), "service", "register", "--name", "builders", "--address", "first.invalid:80", *store)
        self.printed(watcher, "first.invalid:80")
