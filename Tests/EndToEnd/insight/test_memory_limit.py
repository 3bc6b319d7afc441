"""A node gives back the memory of a burst. If its entries may not fit into its cgroup, it says so before it reads them."""

import re
import unittest
from pathlib import Path

from folder_site import needs_root
from harness import Node, Workspace, leasehold, run, wait_until
from privileges import require_namespaces

ENTRIES = 20_000
WARNING = r"memory limit of 70\.0 MiB is too low for 20,0\d\d entries"


class Burst(unittest.TestCase):
    def test_an_idle_node_keeps_only_its_entries(self):
        """A node keeps about 30 MB of a burst whose commits were all small. With this many entries, that fits the bound too."""
        count = 600_000
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["c:ttl=7d,window=1s"])).start()

        def anonymous_bytes():
            return int(re.search(r"RssAnon:\s+(\d+) kB", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10

        empty_bytes = anonymous_bytes()
        for first in range(0, count, 1_000):
            keys = "\n".join(f"{number:064x}"[::-1] for number in range(first, first + 1_000))
            self.assertEqual(200, node.call("POST", "/v1/caches/c/hits", keys)[0])

        def bytes_per_entry():
            return (anonymous_bytes() - empty_bytes) // count

        wait_until(lambda: bytes_per_entry() < 350, lambda: f"the return of the memory, with {bytes_per_entry()} B an entry", 45)


@needs_root
class MemoryLimit(unittest.TestCase):
    def start(self, node, limit):
        """The node sees this limit in the files of both versions of cgroups. The kernel does not enforce it."""
        script = f"""mount -t tmpfs none /sys/fs/cgroup; cd /sys/fs/cgroup; mkdir memory
                     echo {limit} | tee memory.max >memory/memory.limit_in_bytes; exec "$@" """
        node.prefix = ["unshare", "--mount", "sh", "-ec", script, "sh"]
        node.start()

    def test_the_log_and_doctor_name_the_limit_that_is_needed(self):
        require_namespaces()
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["c:ttl=7d"]))

        def doctor():
            return run(leasehold(), "doctor", "--api", f"unix:{node.api_path}").stdout

        self.start(node, 70 << 20)
        self.assertNotIn("memory limit", doctor())
        for first in range(0, ENTRIES, 1_000):
            self.assertEqual(200, node.call("POST", "/v1/caches/c/hits", "\n".join(map(str, range(first, first + 1_000))))[0])
        wait_until(lambda: "too low for 20,000 entries" in doctor(), doctor)
        self.assertRegex(doctor(), WARNING + r".*\n.*to 93 MiB")
        self.assertEqual(22, int(node.sidecar_metrics()["leasehold_memory_lacking_bytes"]) >> 20)
        node.stop()
        self.start(node, 70 << 20)
        self.assertRegex(node.log.read_text(), WARNING + ".*\n.* recovered")
        for enough in (93 << 20, "max"):
            node.stop()
            self.start(node, enough)
            self.assertNotIn("memory limit", doctor())
            self.assertEqual(0, node.sidecar_metrics()["leasehold_memory_lacking_bytes"])
        self.assertEqual(1, node.log.read_text().count("memory limit"))


if __name__ == "__main__":
    unittest.main()
