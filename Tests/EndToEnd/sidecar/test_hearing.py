"""A blob that is read every second is not evicted, whatever prevents its reports from reaching the sidecar; and `leasehold
doctor` reports the cause until it is fixed."""

import json
import os
import shutil
import threading
import time
import unittest

from harness import PKI, Node, Workspace, leasehold, run, wait_until

# Both the reader and the sidecar may stand still for some seconds.
TTL = 5.0
LIVES = 10
NOBODY = 65534
# The limit for the diagnosis of a cause, in seconds.
DIAGNOSIS_SECONDS = 5
COMMON = '10.0.0.1 - - [21/Dec/2026:05:44:18 +0000] "GET {} HTTP/1.1" 200 5 "-" "ccache/4.10"\n'


def write(path, text):
    with open(path, "a") as file:
        file.write(text)


class Hearing(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.logs = cls.space / "logs"
        cls.logs.mkdir()
        # As with Debian's nginx, the sidecar's user is not in the log's group.
        cls.user = NOBODY if os.geteuid() == 0 else os.geteuid()
        cls.paths = {name: cls.logs / f"{name}.log" for name in (
            "forbidden", "mistyped", "rotated", "format", "prefix", "pipe", "folder", "fine")}
        for name, path in cls.paths.items():
            if name == "pipe":
                os.mkfifo(path)
            elif name == "folder":
                path.mkdir()
            elif name != "mistyped":
                path.touch()
        cls.forbid(cls.paths["forbidden"])
        pki = PKI(cls.space / "pki")
        policies = f"ttl={int(TTL)}s,window=500ms,jitter=0,register=explicit"
        cls.node = cls.space.own(Node(
            cls.space, pki, tls=False, caches=[f"{name}:{policies}" for name in cls.paths],
            extra=[*cls.tails(), "--sidecar-strip", "/cache/", "--sidecar-format", "format=squid"]))
        if os.geteuid() == 0:
            cls.space.path.chmod(0o777)
            cls.node.prefix = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        cls.node.start()

    @staticmethod
    def forbid(path):
        """Sets the mode that Debian's nginx uses for its logs; without root privileges, makes the log write-only."""
        if os.geteuid() == 0:
            path.chmod(0o640)
            shutil.chown(path, group="adm")
        else:
            path.chmod(0o200)

    @classmethod
    def tails(cls):
        return [part for name, path in cls.paths.items() for part in ("--sidecar-tail", f"{name}={path}")]

    def hearing(self, cache):
        return self.node.call("GET", f"/v1/caches/{cache}")[1]["hearing"]

    def read_all(self):
        """Every user reads the blob once. Writes the corresponding lines to the logs."""
        for name, path in self.paths.items():
            if path.is_file():
                write(path, COMMON.format("/ccache/blob" if name == "prefix" else "/cache/blob"))

    def read_until(self, end):
        while not end.wait(0.5):
            self.read_all()

    def troubles(self):
        """The problems that `leasehold doctor` reports, by cache, and its exit code."""
        done = run(leasehold(), "doctor", "--json", "--api", f"unix:{self.node.api_path}")
        self.assertIn(done.returncode, (0, 1), done.stderr)
        found = {}
        for finding in json.loads(done.stdout)["findings"]:
            # This node has no TLS, so its client port is always noted.
            if finding["mark"] != "well" and finding["topic"] != "port":
                text = f"{finding['text']} → {finding.get('remedy')}"
                found[finding.get("cache", "")] = found.get(finding.get("cache", ""), "") + text
        return found, done.returncode

    def wait_for_causes(self, causes):
        """Waits until all causes are reported, within the limit. No problem may be reported for caches whose reports arrive."""
        found = {}

        def are_named():
            found.clear()
            found.update(self.troubles()[0])
            return set(causes) == set(found) and all(word in found[name] for name, words in causes.items() for word in words)

        wait_until(are_named, lambda: f"the causes {causes}, and not {found},", DIAGNOSIS_SECONDS)

    def wait_for_health(self):
        last = []

        def is_well():
            last[:] = self.troubles()
            return last == [{}, 0]

        # `doctor` has a note about the gap until the idle entries have expired.
        wait_until(is_well, lambda: f"health, instead of {last},", 2 * TTL + DIAGNOSIS_SECONDS)

    def rotate_to_unreadable(self):
        path = self.paths["rotated"]
        path.rename(f"{path}.1")
        path.touch()
        self.forbid(path)

    def test_a_blob_in_use_outlives_its_ttl(self):
        for name in self.paths:
            self.assertEqual(201, self.node.call("PUT", f"/v1/caches/{name}/entries/blob", {"size": 5})[0])
            self.assertEqual(201, self.node.call("PUT", f"/v1/caches/{name}/entries/idle", {"size": 5})[0])
        self.space.own(self.node.subscribe("all"))
        self.read_all()
        self.rotate_to_unreadable()
        end = time.monotonic() + LIVES * TTL
        has_ended = threading.Event()
        reader = threading.Thread(target=self.read_until, args=[has_ended], daemon=True)
        reader.start()
        self.addCleanup(has_ended.set)
        self.wait_for_causes({
            "forbidden": [str(self.paths["forbidden"]), "permission denied",
                          "join the group adm" if os.geteuid() == 0 else "chgrp"],
            "mistyped": [str(self.paths["mistyped"]), "does not exist", "--sidecar-tail"],
            "rotated": [str(self.paths["rotated"]), "permission denied"],
            "format": ["not of the format", "/cache/blob", "--sidecar-format format=combined"],
            "prefix": ["no request lies below /cache/", "/ccache/blob", "--sidecar-strip prefix=/ccache/"],
            "pipe": ["not a regular file", "--sidecar-syslog"], "folder": ["not a regular file"]})
        wait_until(lambda: time.monotonic() > end, "the end of the last life", LIVES * TTL + 1)
        self.check_that_all_live_and_causes_stand()
        self.mend()
        for name in self.paths:
            wait_until(lambda name=name: self.node.entry(name, "blob")["state"] == "live", f"{name}: the blob's next life")

    def mend(self):
        """Follows the doctor's advice. Logs that become readable need no restart, other settings do."""
        for name in ("forbidden", "rotated"):
            self.paths[name].chmod(0o644)
        wait_until(lambda: not {"forbidden", "rotated"} & set(self.troubles()[0]), "two caches' recovery")
        self.paths["pipe"].unlink()
        self.paths["folder"].rmdir()
        for name in ("pipe", "folder"):
            self.paths[name].touch()
        self.paths["mistyped"] = self.paths["mistyped"].with_name("right.log")
        self.paths["mistyped"].touch()
        self.node.stop()
        self.node.extra = [*self.tails(), "--sidecar-strip", "/cache/", "--sidecar-strip", "prefix=/ccache/"]
        self.node.start()
        self.space.own(self.node.subscribe("all"))
        self.wait_for_health()

    def check_that_all_live_and_causes_stand(self):
        for name in self.paths:
            with self.subTest(name):
                self.assertEqual("live", self.node.entry(name, "blob")["state"])
        # Control: the reports of this cache arrive, and its unused entries are evicted.
        wait_until(lambda: self.node.entry("fine", "idle")["state"] == "evicting", "the eviction of what is not used")
        hearing = self.hearing("fine")
        self.assertEqual(("hears", []), (hearing["state"], hearing["faults"]))
        for name, reason in {
                "forbidden": "permission denied", "mistyped": "does not exist", "rotated": "permission denied",
                "format": "most lines are not of the format", "prefix": "no request lies below /cache/",
                "pipe": "not a regular file", "folder": "not a regular file"}.items():
            with self.subTest(name):
                hearing = self.hearing(name)
                self.assertEqual("deaf", hearing["state"])
                self.assertIn(reason, hearing["faults"][0]["reason"])
                self.assertEqual(str(self.paths[name]), hearing["faults"][0]["source"])
        log = self.node.log.read_text()
        self.assertEqual(1, log.count(f"source={self.paths['forbidden']}"), "one line, not one a second")


if __name__ == "__main__":
    unittest.main()
