"""Every kind of root keeps its limits on space at its own disk: a member's, one without the kernel's reports, a separate
janitor's, and one whose entries refer to each other."""

import json
import socket
import unittest

from fleet import MEMBERS, checked
from harness import Background, leasehold, run
from test_attached_space import FILE_BYTES, MIB, Disks


class Roots(Disks):
    def give_root_to_member(self, name, disk):
        """The member starts again, so another one is the evictor."""
        (disk / "c").mkdir()
        file = self.fleet.folder / name / "leasehold.yaml"
        file.write_text(file.read_text().replace('"c": {', f'"c": {{root: "{disk}/c", '))
        self.fleet.processes[name].stop()
        self.fleet.start(name)
        self.wait(lambda: "as janitor-c" in self.fleet.processes[name].text(), "the janitor", name)
        return disk / "c"

    def upload(self, sidecar, root, prefix, count, **registration):
        """Writes files, and reports them over HTTP."""
        keys = self.write(root, prefix, count)
        for key in keys:
            body = json.dumps({"size": FILE_BYTES, **registration})
            self.assertIn(self.fleet.call(sidecar, "PUT", f"/v1/caches/c/entries/{key}", body)[0], (200, 201))
        return keys

    def check_hit_files_stay(self, sidecar, root):
        """The hits lie within the window, and no file is read."""
        used = self.upload(sidecar, root, f"{sidecar}-used", 5)
        for round_ in range(8):
            self.upload(sidecar, root, f"{sidecar}-unused-{round_}-", 4)
            for key in used:
                self.assertEqual(204, self.fleet.call(sidecar, "POST", f"/v1/caches/c/hit/{key}")[0])
        self.wait(lambda: len(self.files(root) - {"never-reported"}) * FILE_BYTES <= 5 * MIB, "the size limit", sidecar)
        self.assertLessEqual(set(used), self.files(root))

    def why(self, sidecar, key):
        return run(leasehold(), "why", key, "--cache=c", "--api", f"unix:{self.fleet.folder / sidecar}/api.sock").stdout


class MembersRoot(Roots):
    def is_live(self, key, cache="c"):
        return '"live"' in self.fleet.curl("m2", "GET", f"/v1/caches/{cache}/entries/{key}")[1]

    def wait(self, condition, what, name="m1"):
        return super().wait(condition, what, name)

    def test_its_own_member_decides_by_the_hits_within_the_window(self):
        self.begin("c:ttl=7d,size=5MiB")
        root = self.give_root_to_member("m1", self.disk("m1", 50))
        gone = sorted(set(self.check_used_files_stay(root, "m1")) - self.files(root))
        story = " ".join(json.loads(self.fleet.curl("m1", "GET", f"/v1/caches/c/why/{gone[0]}")[1])["text"])
        self.assertIn(f"Space was short in {root} on {socket.gethostname()} (the disk at {root.parent}).", story)
        self.assertRegex(self.fleet.processes["m1"].text(), f"deleted .* of {root} for space: unused-0-")

    def test_its_shortage_deletes_nothing_on_an_attached_machine(self):
        self.begin("c:ttl=7d,size=free=40%")
        small = self.disk("m1", 10)
        own = self.give_root_to_member("m1", small)
        server = self.attach("a", self.disk("a", 100))
        keys = self.write(server, "blob", 40)
        self.wait_live(keys)
        self.write(own, "blob", 36)
        self.wait(lambda: self.free_share(small) >= 0.2, "the hard mark")
        self.assertGreaterEqual(len(self.files(own)), 28)
        self.assertEqual(set(keys), self.files(server))
        self.assertEqual(keys, [key for key in keys if self.is_live(key)])

    def test_its_disk_does_not_fill_without_a_quorum(self):
        self.begin("c:ttl=7d,size=free=60%")
        root = self.give_root_to_member("m1", self.disk("m1", 20))
        pinned, old = self.write(root, "pinned", 1), self.write(root, "old", 5)
        self.wait_live(pinned + old)
        checked(leasehold(), "pin", *pinned, "--cache=c", "--api", self.fleet.url("m1"), *self.fleet.tls())
        for name in ("m2", "m3"):
            self.fleet.kill(name)
        for round_ in range(8):
            self.write(root, f"new-{round_}-", 20)
            self.wait(lambda: self.free_share(root) >= 0.3, "the hard mark")
        self.assertEqual(set(pinned), self.files(root) & set(pinned + old))
        self.fleet.start("m2", "m3")
        self.wait(lambda: not any(map(self.is_live, old)), "the end of the deleted entries")


class WithoutKernel(Roots):
    def test_a_root_goes_by_the_reported_hits_and_keeps_its_hard_mark_without_the_cluster(self):
        self.begin("c:ttl=7d,size=5MiB")
        root = self.disk("a", 50) / "c"
        root.mkdir()
        self.fleet.attach("a", f"--cache=c:root={root},kernel=off")
        self.wait(lambda: "as janitor-c@" in self.fleet.processes["a"].text(), "the janitor")
        self.check_hit_files_stay("a", root)
        for name in MEMBERS:
            self.fleet.kill(name)
        recent = self.write(root, "recent", 60)
        self.wait(lambda: len(self.files(root)) * FILE_BYTES <= 5 * MIB * 9 // 8, "the hard mark")
        self.assertLessEqual(self.files(root), set(recent))

    def test_each_separate_janitor_keeps_its_own_folder(self):
        self.begin("c:ttl=7d,size=5MiB")
        roots = {}
        for name in ("a", "b"):
            roots[name] = self.disk(name, 50) / "c"
            roots[name].mkdir()
            self.fleet.attach(name)
            janitor = self.space.own(Background(self.space, f"janitor-{name}", [
                leasehold(), "janitor", "--cache=c", "--root", roots[name], "--events", self.fleet.events(name),
                "--name", f"janitor-{name}", "--grace=0s"]))
            self.wait(lambda janitor=janitor: "connected to" in janitor.text(), "the janitor", name)
        keys = self.upload("b", roots["b"], "a-unused-0-", 18)
        (roots["a"] / "never-reported").write_bytes(b"stays")
        self.check_hit_files_stay("a", roots["a"])
        self.assertIn("never-reported", self.files(roots["a"]))
        self.assertEqual(set(keys), self.files(roots["b"]))
        self.assertEqual(keys, [key for key in keys if self.is_live(key)])
        self.wait(lambda: f"Its copy in {roots['a']} on {socket.gethostname()}" in self.why("a", keys[0]), "the story")
        self.assertNotIn("✗", self.fleet.doctor("a"))


class References(Roots):
    def test_a_blob_goes_only_with_what_needs_it_and_never_without_the_cluster(self):
        self.begin("c:ttl=7d,size=3MiB")
        self.attach("b", self.disk("b", 10))
        root = self.attach("a", self.disk("a", 50))
        blobs = self.upload("a", root, "blob", 2)
        pinned = self.upload("a", root, "pinned", 1, refs=blobs[:1])
        unused = self.upload("a", root, "action", 1, refs=blobs[1:])
        checked(leasehold(), "pin", *pinned, "--api", f"unix:{self.fleet.folder}/a/api.sock")

        def has_lost_blob():
            self.upload("a", root, f"other-{len(rounds)}-", 1)
            rounds.append(self.files(root))
            return blobs[1] not in rounds[-1]

        rounds = []
        self.wait(has_lost_blob, "the deletion of the unused blob")
        self.assertEqual({*pinned, blobs[0]}, self.files(root) & {*blobs, *pinned, *unused})
        for name in MEMBERS:
            self.fleet.kill(name)
        self.wait(lambda: self.fleet.call("a", "GET", "/health")[0] == 503, "the end of the session")
        recent = self.write(root, "recent", 20)
        self.wait(lambda: "whose references only the cluster knows" in self.fleet.processes["a"].text(), "the fault")
        self.assertLessEqual(set(recent), self.files(root))


if __name__ == "__main__":
    unittest.main()
