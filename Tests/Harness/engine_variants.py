"""Runs the tests of a class with each container engine."""

import json
import subprocess
import sys

from container_engines import Docker, OlderDocker, OlderPodman, Podman
from engine_site import environment
from harness import SOAK, leasehold, only_in_soak, patient
from processes import run_to_end

DOCKERS = [Docker, OlderDocker]
PODMANS = [Podman, OlderPodman]
ALL = DOCKERS + PODMANS


def with_engines(kinds, in_ci):
    """Decorates an `EngineSite`. With --soak its tests run with all `kinds`, and otherwise with those `in_ci`.

    The class keeps its name for the first engine. The others get a class such as `ByAgeWithPodman` in the same module."""
    def decorate(site):
        first, *others = kinds if SOAK else in_ci or kinds[:1]
        site.kind = first
        for kind in others:
            name = f"{site.__name__}With{kind.__name__}"
            setattr(sys.modules[site.__module__], name, type(name, (site,), {"kind": kind, "__module__": site.__module__}))
        return site if in_ci else only_in_soak(site)

    return decorate


class AsksDoctor:
    """For an `EngineSite`: reads `doctor` by its JSON and its exit code."""

    def doctor(self):
        return run_to_end([str(word) for word in [*self.engine.beside, leasehold(), "doctor", "--json"]], text=True,
                          env=environment(self.space), stdin=subprocess.DEVNULL, capture_output=True, timeout=patient(60))

    def wait_for_finding(self, mark, words):
        """Returns the text of the finding, with its remedy."""
        def find():
            done = self.doctor()
            findings = [found for found in json.loads(done.stdout)["findings"] if found["mark"] == mark]
            if findings and mark == "fault":
                self.assertNotEqual(0, done.returncode)
            texts = [f"{found['text']}; {found.get('remedy')}" for found in findings]
            return next((text for text in texts if words in text), None)

        return self.wait(find, lambda: f"a {mark} with `{words}` in {self.doctor().stdout}")

    def assert_healthy(self):
        self.wait(lambda: self.doctor().returncode == 0, lambda: f"the end of the faults in {self.doctor().stdout}")
