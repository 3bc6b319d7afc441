"""SwiftPM refuses two targets with one name, so a new module must not take a name that a user's package may have."""

import json
import re
import tempfile
import unittest

from harness import REPOSITORY, run

# Users have had to avoid these since the libraries' names were promised. Add none: give a new module the prefix `Leasehold`.
TAKEN = set("""
    AccessLogs AdapterCore AttachedSidecars AttachmentCore BoltFormat CacheSidecar CChecksum CFolders CLibcrypt CLibcrypto CLibyaml
    CLinux CLMDB ClusterNode CMimalloc CNghttp2 CommandSupport Coordination CoordinationCore CPrefetch CZlib DeliveryCore
    EmbeddedStore EmbedFiles EngineAPI EtcdAPI EtcdClient EtcdCoding EtcdFile EtcdStore FolderCleaner FolderCommands FolderCore
    FolderIO FreedMemory HostSupport InsightCore JanitorCore Janitors Keyspace Leases LogFormat LogStorage NodeChoice NodeCore
    PeerProtocol PeerTransport PKI Primitives Raft References ServerMetrics SidecarCore SidecarServer SpaceRule StateMachine
    StateStorage SystemCalls TextFormats ToolProfiles Wire""".split())
# With these, the manifest has other targets than a user's build sees.
DEVELOPERS_VARIABLES = ["LEASEHOLD_EXAMPLES", "LEASEHOLD_ONLY", "LEASEHOLD_DECISIONS", "LEASEHOLD_MICROBENCHMARKS"]


def manifest():
    with tempfile.TemporaryDirectory() as scratch:
        done = run("env", *(f"--unset={name}" for name in DEVELOPERS_VARIABLES), "swift", "package", "--package-path", REPOSITORY,
                   "--scratch-path", scratch, "dump-package", timeout=120)
    if done.returncode != 0:
        raise AssertionError(done.stderr)
    return json.loads(done.stdout)


def modules_of_products(package):
    """SwiftPM loads these into a user's build, also those of products that it does not use."""
    targets = {target["name"]: target for target in package["targets"]}
    found = set()
    waiting = [name for product in package["products"] for name in product["targets"]]
    while waiting:
        name = waiting.pop()
        if name in targets and name not in found:
            found.add(name)
            references = targets[name]["dependencies"] + targets[name].get("pluginUsages", [])
            waiting += [words[0] for reference in references for kind, words in reference.items() if kind != "product"]
    return found


class ModuleNames(unittest.TestCase):
    def test_a_new_module_has_our_prefix(self):
        names = {name for name in modules_of_products(manifest()) if not name.startswith(("Leasehold", "leasehold"))}
        self.assertEqual(set(), names - TAKEN, "add the folder's name to `prefixed` in Package.swift")
        self.assertEqual(set(), TAKEN - names, "these names are free again: delete them here and in the manual")

    def test_the_manual_lists_the_other_names(self):
        page = (REPOSITORY / "docs/swift-server.md").read_text()
        listed = page.split("## Names that are taken")[1].split("and these:")[1].split("\n## ")[0]
        self.assertEqual(TAKEN, set(re.findall(r"`(\w+)`", listed)))


if __name__ == "__main__":
    unittest.main()
