"""What `leasehold doctor` says of a node or a sidecar."""

import json

from harness import leasehold, run, wait_until


def faults(sidecar):
    said = run(leasehold(), "doctor", "--json", "--api", f"unix:{sidecar.api_path}")
    return [one["text"] for one in json.loads(said.stdout)["findings"] if one["mark"] == "fault"]


def wait_for_no_fault(sidecar):
    wait_until(lambda: not faults(sidecar), lambda: f"the end of the faults {faults(sidecar)}")
