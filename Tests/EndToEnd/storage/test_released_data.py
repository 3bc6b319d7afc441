"""Data stored by each release can be opened completely by every later build, on any date: a member that was
killed during its work, its sidecar's entries and pending events, a cluster, a snapshot. Data of a later program is rejected
because of its version and stays unchanged."""

import base64
import calendar
import contextlib
import json
import os
import re
import socket
import time
import unittest

import released_data as released
from cluster import Cluster
from folder_site import DAY, TRASH, Watch
from gateway_client import GatewayClient, decoded, encoded
from harness import Node, Workspace, leasehold, run, wait_until
from preloads import days_ahead, sweep_faketime
from test_bad_input import complaint

# The flags with which the released member was started.
CACHES = ["ccache:ttl=7d,window=1h,jitter=0,register=on-hit", "short:ttl=2s,window=1s,jitter=0,register=on-hit"]
# The prefixes of a running sidecar's sessions, which end within seconds without it.
SESSIONS = ("/leasehold/e/", "/leasehold/nodes/")
# The longest time that a released member continued to run after the expected values were recorded. That of 0.8 ran for 13 s.
RAN_ON_SECONDS = 14
# Stored in the cluster's data: the members use these ports to reach each other.
FIRST_CLIENT_PORT, FIRST_PEER_PORT = 26_800, 26_810
ADVICE = "use the program that wrote it, or a later one"
EVERYTHING = {"key": "AA==", "range_end": "AA=="}


def records(answer):
    """The keys of an answer by their names."""
    return {decoded(record["key"]): released.plain(record) for record in answer["kvs"]}


def known(answer, wanted):
    """The answer without fields that a later program has added."""
    if isinstance(answer, dict) and isinstance(wanted, dict):
        return {name: known(answer[name], inner) for name, inner in wanted.items() if name in answer}
    if isinstance(answer, list) and isinstance(wanted, list) and len(answer) == len(wanted):
        return [known(*pair) for pair in zip(answer, wanted)]
    return answer


def lasting(keys):
    return {key: record for key, record in keys.items() if not key.startswith(SESSIONS)}


class Released(unittest.TestCase):
    maxDiff = 4_000
    release = released.FIRST

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.begun = time.monotonic()

    def member(self, caches=()):
        """The released member with its data, not started yet."""
        self.release.unpack("member", self.space.path)
        return self.node(self.space / "data", caches)

    def node(self, data, caches=()):
        node = Node(self.space, None, "release", tls=False, caches=caches)
        node.data = data
        return self.space.own(node)

    def content(self):
        """Keys and versions at the time when the released member was killed, including its last writes."""
        stored = self.release.expected("keys.json")
        events = [event["kv"] for event in self.release.history()]
        later = [event for event in events if event["mod_revision"] > stored["header"]["revision"]]
        return lasting(records(stored) | records({"kvs": later}))

    def keys(self, server, **fields):
        return records(GatewayClient(server).ask("/v3/kv/range", {**EVERYTHING, **fields}))

    def assert_known(self, answer, wanted):
        self.assertEqual(known(answer, wanted), wanted)

    def assert_remaining(self, remaining, then):
        """`then`: the remaining seconds when the released member was asked. Its clock has not advanced since its end."""
        ran = RAN_ON_SECONDS + time.monotonic() - self.begun
        self.assertTrue(then - ran <= remaining <= then, f"{remaining} s are left, {then} s were")

    def assert_leases(self, node, older_seconds=0):
        """`older_seconds`: the data was saved up to this long before the lease was listed."""
        stored = lasting(records(self.release.expected("keys.json")))
        wanted = {record["lease"] for record in stored.values() if "lease" in record}
        found = {int(lease, 16) for lease in node.etcdctl("lease", "list").stdout.splitlines()[1:]}
        self.assertLessEqual(wanted, found)
        shape = r"lease (\w+) granted with TTL\((\d+)s\), remaining\((\d+)s\), attached keys\((.*)\)"
        lease, granted, remaining, keys = re.fullmatch(shape, self.release.expected("lease.txt")[0]).groups()
        said = node.etcdctl("lease", "timetolive", lease, "--keys").stdout.strip()
        found = re.fullmatch(shape, said)
        self.assertIsNotNone(found, said)
        self.assertEqual((found[1], found[2], found[4]), (lease, granted, keys))
        self.assert_remaining(int(found[3]), int(remaining) + older_seconds)


class Member(Released):
    def test_keys_history_leases_and_users(self):
        node = self.member().start()
        self.assertEqual(lasting(self.keys(node)), self.content())
        stored = self.release.expected("keys.json")
        self.assertEqual(self.keys(node, revision=stored["header"]["revision"]), records(stored))
        self.assertEqual(self.history(node), self.release.history())
        self.assert_leases(node)
        self.assertEqual(node.etcdctl("user", "get", "builder").stdout, "User: builder\nRoles: cache\n")
        role = GatewayClient(node).ask("/v3/auth/role/get", {"role": "cache"})
        self.assertEqual(
            role["perm"], [{"permType": "READWRITE", "key": encoded("/app/"), "range_end": encoded("/app0")}])

    def history(self, node):
        """The events of a watch from the first retained revision on."""
        first, last = (self.release.history()[place]["kv"]["mod_revision"] for place in (0, -1))
        create = {"create_request": {**EVERYTHING, "start_revision": first}}
        events = []
        with contextlib.closing(GatewayClient(node).stream("/v3/watch", create)) as stream:
            while not events or events[-1]["kv"]["mod_revision"] < last:
                answer = stream.next()["result"]
                self.assertNotIn("canceled", answer)
                events += [released.plain(event) for event in answer.get("events", [])]
        # Sessions may have ended since.
        return [event for event in events if event["kv"]["mod_revision"] <= last]

    def test_entries_policies_debts_and_confirmations(self):
        node = self.member(CACHES).start()
        for cache in ("ccache", "short"):
            self.assert_cache(node, cache)
        self.assertEqual(node.call("GET", "/v1/caches/ccache/pins")[1], {"pins": [{"prefix": "release/"}]})
        confirmation = node.call("GET", "/v1/confirmations/deploy-17")[1]
        self.assert_remaining(confirmation.pop("remaining"), 8_640_000)
        self.assert_known(confirmation, {
            "id": "deploy-17", "state": "open", "timeout": "100d", "opened": self.release.opened})
        owed = [json.loads(line) for line in self.release.expected("owed.ndjson")]
        self.assert_owed(node, owed)
        node.kill()
        node.start()
        keeper = self.assert_owed(node, owed)
        last = owed[-1]["seq"]
        keeper.send(f"ack to {last}")
        keeper.expect("ok", acked=last)
        keeper.stop()
        wait_until(lambda: node.entries("short") == {}, "the end of what was acknowledged")
        node.stop()
        node.start()
        # Only new events are delivered.
        self.assertEqual(node.call("POST", "/v1/confirmations/deploy-17/approve", {"by": "ada"})[0], 200)
        keeper = self.space.own(node.subscribe("keeper"))
        self.assertEqual(keeper.expect("hello")["acked"], last)
        self.assertEqual(keeper.expect("confirm-resolved")["seq"], last + 1)
        self.assert_no_more(keeper)

    def assert_no_more(self, subscriber):
        """Beats come every 15 s."""
        self.assertEqual([line for line in subscriber.lines if line["t"] != "hb"], [])

    def assert_cache(self, node, cache):
        policy = self.release.expected(f"{cache}-policy.json")
        # Counts hits that a running sidecar remembers.
        del policy["window_keys"]
        wait_until(lambda: node.call("GET", f"/v1/caches/{cache}")[1]["exact"], f"the count of {cache}")
        self.assert_known(node.call("GET", f"/v1/caches/{cache}")[1], policy)
        found = node.entries(cache)
        entries = {entry["key"]: entry for entry in self.release.expected(f"{cache}-entries.json")["entries"]}
        self.assertEqual(set(found), set(entries))
        for key, entry in entries.items():
            for elapsed in ("age", "idle"):
                entry.pop(elapsed, None)
            if entry["state"] == "live":
                self.assert_remaining(found[key]["remaining"], entry.pop("remaining"))
                # The same value as a date, which changes.
                del entry["deadline"]
        self.assert_known(found, entries)

    def assert_owed(self, node, owed):
        """`keeper` receives exactly these events, once; it acknowledges none of them."""
        keeper = self.space.own(node.subscribe("keeper"))
        hello, *events = owed
        greeting = keeper.expect("hello")
        self.assertLessEqual(set(hello["caps"]), set(greeting["caps"]))
        self.assert_known(greeting, {**hello, "caps": greeting["caps"]})
        self.assert_known([keeper.expect(event["t"], seq=event["seq"]) for event in events], events)
        self.assert_no_more(keeper)
        return keeper

    def test_entries_move_to_the_leases_of_their_markers(self):
        node = self.member(CACHES).start()
        markers = {key: record for key, record in self.content().items() if key.startswith("/leasehold/m/ccache/")}
        self.assertGreater(len(markers), 0)
        wait_until(lambda: not any(key.startswith("/leasehold/m/") for key in self.keys(node)), "the end of all markers")
        records = self.keys(node)
        for key, marker in markers.items():
            self.assertEqual(records[key.replace("/m/", "/r/", 1)]["lease"], marker["lease"], key)
        self.assert_cache(node, "ccache")
        entries = node.entries("ccache")
        node.kill()
        node.start()
        self.assertEqual(set(node.entries("ccache")), set(entries))

    def test_content_survives_a_stop_and_a_kill(self):
        node = self.member().start()
        content = lasting(self.keys(node))
        for end in (node.stop, node.kill, node.stop):
            end()
            node.start()
            self.assertEqual(lasting(self.keys(node)), content)
        self.assertEqual(content, self.content())


class Snapshot(Released):
    def test_a_snapshot_is_read_and_restored(self):
        status = json.loads(run(leasehold(), "snapshot", "status", self.release.snapshot, "-w", "json").stdout)
        self.assert_known(status, self.release.status)
        data = self.space / "restored"
        result = run(leasehold(), "snapshot", "restore", self.release.snapshot, "--data-dir", data, "--name", "release")
        self.assertEqual(result.returncode, 0, result.stderr)
        node = self.node(data).start()
        self.assertEqual(lasting(self.keys(node)), lasting(records(self.release.expected("keys.json"))))
        self.assert_leases(node, older_seconds=2)


class ThreeMembers(Released):
    def test_members_meet_at_their_addresses_and_take_writes(self):
        # Only one such cluster can run on a machine at a time. An abstract socket name disappears with this process.
        alone = self.space.own(OneAtATime())
        wait_until(alone.begins, "the end of another run's cluster", 60)
        self.release.unpack("cluster", self.space.path)
        cluster = Cluster(self.space, None, 3, tls=False)
        for number, member in enumerate(cluster.members.values()):
            member.data = self.space / member.name
            member.port, member.peer_port = FIRST_CLIENT_PORT + number, FIRST_PEER_PORT + number
        cluster.start()
        leader = cluster.leader()
        self.assertEqual(
            sorted(leader.etcdctl("member", "list").stdout.splitlines()), self.release.expected("cluster-members.txt"))
        stored = records(self.release.expected("cluster-keys.json"))
        for member in cluster.members.values():
            self.assertEqual(self.keys(member), stored, member.name)
        for number, member in enumerate(cluster.members.values()):
            # An election may come between.
            wait_until(lambda: member.etcdctl("put", f"/new/{number}", member.name).stdout == "OK\n", "a write")
        for member in cluster.members.values():
            values = member.etcdctl("get", "--prefix", "/new/", "--print-value-only").stdout
            self.assertEqual(values.split(), list(cluster.members))


class MemberOfSecondRelease(Member):
    release = released.SECOND
    # It has no markers.
    test_entries_move_to_the_leases_of_their_markers = None


class SnapshotOfSecondRelease(Snapshot):
    release = released.SECOND


class ThreeMembersOfSecondRelease(ThreeMembers):
    release = released.SECOND


class MemberOfThirdRelease(MemberOfSecondRelease):
    release = released.THIRD


class SnapshotOfThirdRelease(Snapshot):
    release = released.THIRD


class ThreeMembersOfThirdRelease(ThreeMembers):
    release = released.THIRD


class WatchOfThirdRelease(Released):
    release = released.THIRD

    def setUp(self):
        super().setUp()
        self.assertEqual(0, run("tar", "-xf", self.release.folder / "watch.tar.xz", "-C", self.space.path).returncode)
        for path in [*self.space.path.glob("state/*/root"), *self.space.path.glob("state/*/leasehold.yaml")]:
            path.write_text(path.read_text().replace("ROOT", str(self.space.path)))

    def watch(self, name, *flags):
        data = self.space / "state" / name
        # Unpacking has given the files new change times, which would count as use.
        arguments = [self.space / name, "--data-dir", data, "--set", "ignore-times=true", *flags]
        return self.space.own(Watch(self.space / f"{name}.log", arguments, data, None, prefix=())).start()

    def assert_whole(self, watch, name):
        stored = self.release.expected(f"watch-{name}-policy.json")
        wait_until(lambda: watch.call("GET", f"/v1/caches/{name}")[1]["exact"], f"the count of {name}")
        self.assert_known(watch.call("GET", f"/v1/caches/{name}")[1],
                          {part: stored[part] for part in ("policy", "overrides", "pins", "entries", "bytes")})
        found, entries = watch.entries(name), self.release.expected(f"watch-{name}-entries.json")["entries"]
        self.assertEqual({entry["key"] for entry in entries}, set(found))
        for entry in entries:
            self.assert_remaining(found[entry["key"]]["remaining"], entry.pop("remaining"))
            del entry["deadline"], entry["idle"], entry["age"]
            self.assert_known(found[entry["key"]], entry)
            self.assertTrue((self.space / name / entry["key"]).exists())

    def test_files_with_a_pin_an_override_and_a_past(self):
        watch = self.watch("files", "--ttl", "30d", "--max-size", "1GB", "--set", "memory=3650d")
        # Releases before 0.5 did not say who may have deleted the entry.
        why = [line.replace("it was deleted.", "it was deleted with `leasehold evict`, over the API, or by another program.")
               for line in self.release.expected("watch-why.txt")]
        self.assertEqual(why, watch.call("GET", "/v1/caches/files/why/aa/10")[1]["text"])
        watch.stop()
        watch = self.watch("files", "--ttl", "30d", "--max-size", "1GB", "--grace", "0s")
        self.assert_whole(watch, "files")
        self.assertIn("leasehold set ttl=20d", watch.text())
        wait_until(lambda: all(path.match("rules-*") for path in (self.space / "files" / TRASH).iterdir()), "an empty trash")

    def test_directories(self):
        self.assert_whole(self.watch("builds", "--ttl", "14d", "--unit", "depth=1"), "builds")

    def test_a_flag_that_has_changed_since_the_release_wins(self):
        self.assertEqual("40d", self.watch("files", "--ttl", "40d").call("GET", "/v1/caches/files")[1]["policy"]["ttl"])


class MemberOfFourthRelease(MemberOfSecondRelease):
    release = released.FOURTH


class SnapshotOfFourthRelease(Snapshot):
    release = released.FOURTH


class ThreeMembersOfFourthRelease(ThreeMembers):
    release = released.FOURTH


class WatchOfFourthRelease(WatchOfThirdRelease):
    release = released.FOURTH

    def watch(self, name, *flags):
        """The data says that downtime counts, which would make the remaining times depend on the date."""
        return super().watch(name, "--downtime", "pause", *flags)

    def test_the_trash_knows_the_path_of_its_file(self):
        done = run(leasehold(), "undo", self.space / "files/aa/10")
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertEqual(6, (self.space / "files/aa/10").stat().st_size)


class JobsOfFourthRelease(Released):
    """The cache has three files, and the time at which a job last used each."""

    release = released.FOURTH

    def test_the_stored_uses_decide_what_the_next_job_deletes(self):
        self.assertEqual(0, run("tar", "-xf", self.release.folder / "job.tar.xz", "-C", self.space.path).returncode)
        cache = self.space / "cache"
        blobs = sorted(cache.glob("[0-9]*"))
        self.assertEqual(3, len(blobs))
        # Without the stored uses, all files would count as used now.
        done = run(leasehold(), "clean", cache, "--ttl", "1m", "--", "cat", blobs[0])
        self.assertEqual((0, blobs[:1]), (done.returncode, list(cache.glob("[0-9]*"))), done.stderr)


class MemberOfFifthRelease(MemberOfSecondRelease):
    release = released.FIFTH

    def test_etcdctl_prints_the_same_values(self):
        printed = self.member().start().etcdctl("get", "--prefix", "/app/").stdout
        self.assertEqual(self.release.expected("app.txt"), printed.splitlines())


class SnapshotOfFifthRelease(Snapshot):
    release = released.FIFTH


class ThreeMembersOfFifthRelease(ThreeMembers):
    release = released.FIFTH


class WatchOfFifthRelease(WatchOfFourthRelease):
    release = released.FIFTH


class JobsOfFifthRelease(JobsOfFourthRelease):
    release = released.FIFTH


class MemberOfSixthRelease(MemberOfFifthRelease):
    release = released.SIXTH

    def node(self, data, caches=()):
        """The timeout of its confirmation also runs while the member is down, so the member starts on the day of the opening."""
        node = super().node(data, caches)
        if caches:
            sweep_faketime()
            opened = calendar.timegm(time.strptime(self.release.opened, "%Y-%m-%dT%H:%M:%SZ"))
            node.prefix = days_ahead(self.space, (opened + RAN_ON_SECONDS - time.time()) / DAY)
        return node


class SnapshotOfSixthRelease(Snapshot):
    release = released.SIXTH


class ThreeMembersOfSixthRelease(ThreeMembers):
    release = released.SIXTH


class WatchOfSixthRelease(WatchOfFourthRelease):
    release = released.SIXTH


class JobsOfSixthRelease(JobsOfFourthRelease):
    release = released.SIXTH


class MemberOfSeventhRelease(MemberOfSixthRelease):
    release = released.SEVENTH


class SnapshotOfSeventhRelease(Snapshot):
    release = released.SEVENTH


class ThreeMembersOfSeventhRelease(ThreeMembers):
    release = released.SEVENTH


class WatchOfSeventhRelease(WatchOfFourthRelease):
    release = released.SEVENTH


class JobsOfSeventhRelease(JobsOfFourthRelease):
    release = released.SEVENTH


class MemberOfEighthRelease(MemberOfSixthRelease):
    release = released.EIGHTH


class SnapshotOfEighthRelease(Snapshot):
    release = released.EIGHTH


class ThreeMembersOfEighthRelease(ThreeMembers):
    release = released.EIGHTH


class WatchOfEighthRelease(WatchOfFourthRelease):
    release = released.EIGHTH


class JobsOfEighthRelease(JobsOfFourthRelease):
    release = released.EIGHTH


class MemberOfNinthRelease(MemberOfSixthRelease):
    release = released.NINTH


class SnapshotOfNinthRelease(Snapshot):
    release = released.NINTH


class ThreeMembersOfNinthRelease(ThreeMembers):
    release = released.NINTH


class WatchOfNinthRelease(WatchOfFourthRelease):
    release = released.NINTH


class JobsOfNinthRelease(JobsOfFourthRelease):
    release = released.NINTH


class MemberOfTenthRelease(MemberOfSixthRelease):
    release = released.TENTH


class SnapshotOfTenthRelease(Snapshot):
    release = released.TENTH


class ThreeMembersOfTenthRelease(ThreeMembers):
    release = released.TENTH


class WatchOfTenthRelease(WatchOfFourthRelease):
    release = released.TENTH


class JobsOfTenthRelease(JobsOfFourthRelease):
    release = released.TENTH


class MemberOfEleventhRelease(MemberOfSixthRelease):
    release = released.ELEVENTH


class SnapshotOfEleventhRelease(Snapshot):
    release = released.ELEVENTH


class ThreeMembersOfEleventhRelease(ThreeMembers):
    release = released.ELEVENTH


class WatchOfEleventhRelease(WatchOfFourthRelease):
    release = released.ELEVENTH


class JobsOfEleventhRelease(JobsOfFourthRelease):
    release = released.ELEVENTH


class MemberOfTwelfthRelease(MemberOfSixthRelease):
    release = released.TWELFTH


class SnapshotOfTwelfthRelease(Snapshot):
    release = released.TWELFTH


class ThreeMembersOfTwelfthRelease(ThreeMembers):
    release = released.TWELFTH


class WatchOfTwelfthRelease(WatchOfFourthRelease):
    release = released.TWELFTH


class JobsOfTwelfthRelease(JobsOfFourthRelease):
    release = released.TWELFTH


@unittest.skipUnless("SOAK" in os.environ, "writes more than a million entries for each release: --soak")
class Growth(Released):
    BATCH, BATCHES = 5_000, 300
    # For a start, and for the count of all entries. Four such nodes share the processors.
    LOADING_SECONDS = 120

    def test_the_store_grows_to_a_second_run_of_keys_and_stays_whole(self):
        node = self.member([*CACHES, "many:ttl=7d"]).start()
        stored, entries = self.release.expected("keys.json"), set(node.entries("ccache"))
        for batch in range(self.BATCHES):
            keys = "".join(f"{number}/{batch}\n" for number in range(self.BATCH))
            self.assertEqual(200, node.call("POST", "/v1/caches/many/hits", keys)[0])
        for end in (node.kill, node.stop):
            end()
            node.start(self.LOADING_SECONDS)
            self.assertEqual(records(stored), self.keys(node, revision=stored["header"]["revision"]))
            self.assertEqual(entries, set(node.entries("ccache")))
            wait_until(lambda: node.call("GET", "/v1/caches/many")[1]["entries"]["live"] == self.BATCH * self.BATCHES, "the count",
                       self.LOADING_SECONDS, interval=0.5)
        node.stop()
        self.assertTrue(b"stateLHST\5\0\0\0" in (node.data / "member/state/data.mdb").read_bytes(), "it has several runs")


class GrowthOfSecondRelease(Growth):
    release = released.SECOND


class GrowthOfThirdRelease(Growth):
    release = released.THIRD


class GrowthOfFourthRelease(Growth):
    release = released.FOURTH


class GrowthOfFifthRelease(Growth):
    release = released.FIFTH


class GrowthOfSixthRelease(Growth):
    release = released.SIXTH


class GrowthOfSeventhRelease(Growth):
    release = released.SEVENTH


class GrowthOfEighthRelease(Growth):
    release = released.EIGHTH


class GrowthOfNinthRelease(Growth):
    release = released.NINTH


class GrowthOfTenthRelease(Growth):
    release = released.TENTH


class GrowthOfEleventhRelease(Growth):
    release = released.ELEVENTH


class GrowthOfTwelfthRelease(Growth):
    release = released.TWELFTH


class OneAtATime:
    def __init__(self):
        self.socket = socket.socket(socket.AF_UNIX)

    def begins(self):
        with contextlib.suppress(OSError):
            self.socket.bind(f"\0leasehold-test-{FIRST_PEER_PORT}")
            return True

    def stop(self):
        self.socket.close()


class LaterFormats(Released):
    """Valid data in which only a version number was raised."""

    def refused(self, command, path, version):
        result = run(*command, timeout=60)
        self.assertGreater(result.returncode, 0, "an exit code, not success and not a signal")
        line = complaint(result.stderr)
        for words in (str(path), f"version {version}", ADVICE):
            self.assertIn(words, line)

    def test_a_members_files(self):
        for change, version in (
                (released.raise_directory, '"leasehold 3"'), (released.raise_log, 2), (released.raise_commands, 4),
                (released.raise_store, 6), (released.raise_engine, "2 of LMDB")):
            with self.subTest(change.__name__), contextlib.closing(Workspace()) as space:
                self.release.unpack("member", space.path)
                path = change(space / "data")
                before = released.digests(space.path)
                self.refused(self.node(space / "data").command(), path, version)
                self.assertEqual(released.digests(space.path), before)

    def test_a_snapshot(self):
        path = released.later_snapshot(self.space.path)
        before = released.digests(self.space.path)
        self.refused([leasehold(), "snapshot", "status", path], path, 6)
        self.refused([leasehold(), "snapshot", "restore", path, "--data-dir", self.space / "never"], path, 6)
        self.assertEqual(released.digests(self.space.path), before)
        self.assertFalse((self.space / "never").exists())

    def value(self, node, key):
        return base64.b64decode(self.keys(node).get(key, {}).get("value", ""))

    def test_what_a_sidecar_reads_at_its_start(self):
        """The sidecar does not start, and neither does its member. Without caches the member serves."""
        plain = self.member().start()
        full = self.node(plain.data, CACHES)
        for key, version, name in (
                ("/leasehold/format", 4, "under /leasehold/"), ("/leasehold/h", 2, "/leasehold/h"),
                ("/leasehold/s/keeper", 3, "subscriber keeper"),
                ("/leasehold/p/ccache/policy", 2, "/leasehold/p/ccache/policy")):
            value = self.value(plain, key)
            GatewayClient(plain).put(key, bytes([version]) + value[1:] if value else str(version))
            before = lasting(self.keys(plain))
            plain.stop()
            self.refused(full.command(), name, version)
            plain.start()
            self.assertEqual(lasting(self.keys(plain)), before)
            GatewayClient(plain).put(key, value or "1")

    def test_one_entry_and_one_confirmation(self):
        """Requests for these two report the reason. Everything else is served."""
        plain = self.member().start()
        entry, confirmation = "/leasehold/r/ccache/ac/1", "/leasehold/f/deploy-17"
        for key, version in ((entry, 6), (confirmation, 2)):
            GatewayClient(plain).put(key, bytes([version]) + self.value(plain, key)[1:])
        before = self.keys(plain)
        plain.stop()
        node = self.node(plain.data, CACHES).start()
        for method, path, words in (
                ("GET", "caches/ccache/entries/ac/1", ("ccache/ac/1", "version 6")),
                ("PUT", "caches/ccache/entries/ac/1", ("ccache/ac/1", "version 6")),
                ("POST", "caches/ccache/hit/ac/1", ("ccache/ac/1", "version 6")),
                ("DELETE", "caches/ccache/entries/ac/1", ("ccache/ac/1", "version 6")),
                ("GET", "confirmations/deploy-17", ("deploy-17", "version 2")),
                ("POST", "confirmations/deploy-17/approve", ("deploy-17", "version 2"))):
            status, answer = node.call(method, f"/v1/{path}")
            self.assertEqual(status, 500, (path, answer))
            for word in (*words, ADVICE):
                self.assertIn(word, answer["detail"])
        self.assertEqual(node.call("POST", "/v1/caches/ccache/hit/plain")[0], 204)
        wait_until(lambda: re.search(f"error .*{entry}.*version 6", node.log.read_text()), "word of it in the log")
        after = self.keys(node)
        for key in (entry, confirmation):
            self.assertEqual(after[key], before[key])


if __name__ == "__main__":
    unittest.main()
