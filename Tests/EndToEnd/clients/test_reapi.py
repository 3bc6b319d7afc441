"""`leasehold reapi` between gRPC clients and a gRPC cache: everything passes unchanged, and what is in use is reported."""

import re
import socket
import threading
import unittest
import urllib.request

import grpc
from harness import (
    PKI, REPOSITORY, Background, Node, Workspace, free_port, leasehold, one_line, parse_metrics, run, wait_until)
from remote_cache import CacheClient, RemoteCache, digest, messages


class Relay(Background):
    """A `leasehold reapi` that is ready."""

    def __init__(self, space, name, upstream, api, *flags, cache="bazel"):
        self.port = free_port()
        super().__init__(space, name, [
            leasehold(), "reapi", "--upstream", upstream, "--listen", f"127.0.0.1:{self.port}", "--api", f"unix:{api}",
            "--cache", cache, *flags])
        space.own(self)
        wait_until(lambda: "ready" in self.text() or self.process.poll() is not None, "the start of reapi", log=self.log)

    def metric(self, name):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/metrics", timeout=100) as answer:
            return parse_metrics(answer.read().decode())[f"leasehold_reapi_{name}"]

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def most_memory(self):
        """The largest memory so far, in bytes."""
        with open(f"/proc/{self.process.pid}/status") as status:
            return int(re.search(r"VmHWM:\s*(\d+) kB", status.read())[1]) * 1024


class RemoteCaches(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.server = cls.space.own(RemoteCache())
        cls.node = cls.space.own(Node(
            cls.space, None, tls=False, caches=["bazel:ttl=1h,jitter=0", "later:ttl=1h,jitter=0", "blobs:ttl=1h"]).start())
        cls.relay = Relay(cls.space, "reapi", f"grpc://127.0.0.1:{cls.server.port}", cls.node.api_path)
        cls.client = cls.space.own(CacheClient(f"127.0.0.1:{cls.relay.port}"))

    def reported(self, key, cache="bazel"):
        return wait_until(lambda: self.node.entry(cache, key), f"the entry {key}", log=self.relay.log)

    # What is in use

    def test_a_blob_that_a_client_finds_is_in_use(self):
        there, away = b"there already", b"not there"
        self.server.blobs[digest(there).hash] = there
        self.assertEqual(self.client.missing(digest(there), digest(away)), [digest(away).hash])
        self.assertEqual(self.reported(f"cas/{digest(there).hash}")["size"], len(there))
        self.assertIsNone(self.node.entry("bazel", f"cas/{digest(away).hash}"))

    def test_an_uploaded_blob_is_registered(self):
        small, large, wrong = b"small", b"large" * 500_000, b"wrong"
        self.assertEqual(self.client.write(large), len(large))
        answer = self.client.store(small, wrong, digests=[digest(small), digest(b"other")])
        self.assertEqual([stored.status.code for stored in answer.responses], [0, 3])
        for blob in (small, large):
            self.assertEqual(self.reported(f"cas/{digest(blob).hash}")["size"], len(blob))
        self.assertIsNone(self.node.entry("bazel", f"cas/{digest(b'other').hash}"))

    def put(self, *blobs):
        """Stores blobs past Leasehold, as a worker does."""
        self.server.blobs.update({digest(blob).hash: blob for blob in blobs})

    def test_a_downloaded_blob_is_in_use(self):
        streamed, batched, packed, away = b"streamed" * 400_000, b"batched" * 400_000, b"packed" * 1_000, b"never there"
        self.put(streamed, batched, packed)
        with self.assertRaises(grpc.RpcError):
            self.client.read(digest(away))
        self.assertEqual(self.client.read(digest(streamed)), streamed)
        self.assertEqual(self.client.fetch(digest(away), digest(batched)), [b"", batched])
        self.assertEqual(self.client.fetch(digest(away), digest(packed), instance="gzip"), [b"", packed])
        for blob in (streamed, batched, packed):
            self.assertEqual(self.reported(f"cas/{digest(blob).hash}")["size"], len(blob))
        self.assertIsNone(self.node.entry("bazel", f"cas/{digest(away).hash}"))

    def test_chunks_and_their_blobs_are_in_use(self):
        split, spliced = [b"split 1\n", b"split 2\n"], [b"spliced 1\n", b"spliced 2\n"]
        self.put(b"".join(split), *spliced)
        self.assertEqual(self.client.split(digest(b"".join(split))), [digest(chunk) for chunk in split])
        self.client.splice(digest(b"".join(spliced)), map(digest, spliced))
        for blob in (*split, b"".join(split), *spliced, b"".join(spliced)):
            self.assertEqual(self.reported(f"cas/{digest(blob).hash}")["size"], len(blob))

    def action(self, name):
        """An action with a file, a directory with two files, and an output to stdout. Returns its digest and result."""
        inner = [f"{name} {part}".encode() for part in ("root", "child")]
        tree = messages.Tree(
            root=messages.Directory(files=[messages.FileNode(name="a", digest=digest(inner[0]))]),
            children=[messages.Directory(files=[messages.FileNode(name="b", digest=digest(inner[1]))])]).SerializeToString()
        blobs = [f"{name} file".encode(), tree, f"{name} stdout".encode()]
        self.put(*blobs, *inner)
        result = messages.ActionResult(
            output_files=[messages.OutputFile(path="f", digest=digest(blobs[0]))],
            output_directories=[messages.OutputDirectory(path="d", tree_digest=digest(tree))],
            stdout_digest=digest(blobs[2]))
        return digest(name.encode()), result, [digest(blob).hash for blob in blobs], [digest(blob).hash for blob in inner]

    def test_an_action_refers_to_its_outputs(self):
        name, result, outputs, inner = self.action("compile")
        with self.assertRaises(grpc.RpcError) as refusal:
            self.client.result(name)
        self.assertEqual(refusal.exception.code(), grpc.StatusCode.NOT_FOUND)
        self.assertEqual(self.client.update(name, result), result)
        entry = self.reported(f"ac/{name.hash}")
        self.assertEqual(set(entry["refs"]), {f"cas/{output}" for output in outputs})
        tree = f"cas/{outputs[1]}"
        refs = wait_until(
            lambda: (self.node.entry("bazel", tree) or {}).get("refs"), "the tree's references", log=self.relay.log)
        self.assertEqual(set(refs), {f"cas/{file}" for file in inner})
        self.assertEqual(self.client.result(name), result)
        self.assertEqual(len([read for read in self.server.reads if outputs[1] in read]), 1, "each tree is read once")

    def test_an_executed_action_refers_to_its_outputs(self):
        for kind in ("executed", "awaited"):
            name, result, outputs, inner = self.action(kind)
            self.server.outcomes[name.hash] = result
            if kind == "awaited":
                self.server.breaks_off.add(name.hash)
            self.assertEqual(self.client.execute(name, instance="farm"), result)
            self.assertEqual(set(self.reported(f"farm/ac/{name.hash}")["refs"]), {f"cas/{output}" for output in outputs})
            for blob in (*outputs, *inner):
                self.reported(f"cas/{blob}")

    def test_a_directory_is_read_as_the_client_would(self):
        """With its digest function and its headers. A token of Leasehold's own replaces the client's."""
        blake3, token = 9, self.space / "upstream.token"
        token.write_text("a-token-of-leasehold-0123456789\n")
        relay = Relay(
            self.space, "reapi-token", f"grpc://127.0.0.1:{self.server.port}", self.node.api_path, "--upstream-token-file", token)
        other = CacheClient(f"127.0.0.1:{relay.port}")
        self.addCleanup(other.stop)
        for client, expected in [(self.client, "Basic Y2k6c2VjcmV0"), (other, f"Bearer {token.read_text().strip()}")]:
            name, result, _, inner = self.action(expected)
            self.server.actions["main", name.hash] = result
            own = [("x-api-key", "k"), ("trace-bin", b"\xfe\0")]
            client.result(name, instance="main", function=blake3, headers=[("authorization", "Basic Y2k6c2VjcmV0"), *own])
            self.reported(f"cas/{inner[0]}")
            tree = result.output_directories[0].tree_digest
            headers = self.server.read_headers[f"main/blobs/blake3/{tree.hash}/{tree.size_bytes}"]
            self.assertCountEqual([one for one in headers if one[0] != "user-agent"], [("authorization", expected), *own])

    def test_instances_share_blobs_but_not_actions(self):
        name, result, outputs, _ = self.action("shared")
        self.client.update(name, result, instance="main")
        self.assertIn(f"cas/{outputs[0]}", self.reported(f"main/ac/{name.hash}")["refs"])

    def test_a_server_may_keep_results_among_its_blobs(self):
        relay = Relay(
            self.space, "reapi-blobs", f"grpc://127.0.0.1:{self.server.port}", self.node.api_path, "--results-in-cas",
            cache="blobs")
        client = CacheClient(f"127.0.0.1:{relay.port}")
        self.addCleanup(client.stop)
        name, result, outputs, _ = self.action("link")
        stored = digest(client.update(name, result).SerializeToString())
        entry = self.reported(f"cas/{stored.hash}", cache="blobs")
        self.assertEqual(entry["size"], stored.size_bytes)
        self.assertEqual(set(entry["refs"]), {f"cas/{output}" for output in outputs})
        self.assertIsNone(self.node.entry("blobs", f"ac/{name.hash}"))

    # Everything else

    def test_calls_of_any_service_pass_unchanged(self):
        for compression in (grpc.Compression.NoCompression, grpc.Compression.Gzip):
            echo = self.client.channel.stream_stream("/any/Echo")
            pieces = [b"", b"a", b"b" * 3_000_000]
            call = echo(iter(pieces), timeout=500, metadata=[("token-bin", b"\xfe\0")], compression=compression)
            self.assertEqual(dict(call.initial_metadata())["first-bin"], b"\xfe\0")
            self.assertEqual(list(call), pieces)
            trailing = dict(call.trailing_metadata())
            self.assertEqual(trailing["last-bin"], b"\0\xff\n")
            self.assertIn(int(trailing["left"]), range(1, 510), "the server knows the deadline")

    def test_errors_pass_unchanged(self):
        with self.assertRaises(grpc.RpcError) as failure:
            self.client.channel.unary_unary("/any/Fail")(b"")
        self.assertEqual(failure.exception.code(), grpc.StatusCode.FAILED_PRECONDITION)
        self.assertEqual(failure.exception.details(), "100 % naïve")
        self.assertEqual(dict(failure.exception.trailing_metadata())["grpc-status-details-bin"], b"\x08\x05")
        with self.assertRaises(grpc.RpcError) as failure:
            self.client.channel.unary_unary("/any/Nothing")(b"")
        self.assertEqual(failure.exception.code(), grpc.StatusCode.UNIMPLEMENTED)

    def test_the_server_hears_when_a_client_leaves(self):
        call = self.client.channel.unary_stream("/any/Wait")(b"")
        self.assertEqual(next(call), b"begun")
        call.cancel()
        self.assertTrue(self.server.cancelled.wait(600))

    def test_a_slow_side_holds_up_the_other_instead_of_filling_memory(self):
        size, count, before = 1 << 20, 96, self.relay.most_memory()
        sent = []

        def requests():
            for number in range(count):
                sent.append(number)
                yield bytes(size)

        call = self.client.channel.stream_unary("/any/Slow").future(requests(), timeout=300)
        # Other calls go on meanwhile, until the client can send no more.
        wait_until(lambda: (self.client.missing(digest(b"x")), len(sent) > 1), "the first bytes")
        most = wait_until(lambda: self.standstill(sent), "the client's wait")
        self.assertLess(most, count // 2)
        self.server.may_read.set()
        self.assertEqual(call.result(), b"done")
        self.assertEqual(self.server.taken, size * count)

        large = bytes(size * count)
        self.server.blobs[digest(large).hash] = large
        self.assertEqual(len(self.client.read(digest(large))), len(large))
        self.assertLess(self.relay.most_memory() - before, 40 << 20)

    @staticmethod
    def standstill(values):
        """The number of values if it stays the same for half a second."""
        before = len(values)
        threading.Event().wait(0.5)
        return before if len(values) == before else None

    # When one of them is away

    def test_a_client_learns_that_the_server_is_away(self):
        port = free_port()
        relay = Relay(self.space, "reapi-alone", f"grpc://127.0.0.1:{port}", self.node.api_path)
        client = CacheClient(f"127.0.0.1:{relay.port}")
        self.addCleanup(client.stop)
        with self.assertRaises(grpc.RpcError) as failure:
            client.missing(digest(b"x"))
        self.assertEqual(failure.exception.code(), grpc.StatusCode.UNAVAILABLE)
        self.assertIn("refused", failure.exception.details())
        server = self.space.own(RemoteCache(port))
        self.assertEqual(len(client.missing(digest(b"x"))), 1, "the next call finds it")
        call = client.channel.unary_stream("/any/Wait")(b"")
        self.assertEqual(next(call), b"begun")
        server.stop()
        with self.assertRaises(grpc.RpcError) as failure:
            next(call)
        self.assertIn(failure.exception.code(), (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED))

    def test_builds_go_on_without_the_sidecar(self):
        api = self.space / "later.sock"
        relay = Relay(self.space, "reapi-later", f"grpc://127.0.0.1:{self.server.port}", api, cache="later")
        client = CacheClient(f"127.0.0.1:{relay.port}")
        self.addCleanup(client.stop)
        blob = b"stored without a sidecar"
        client.write(blob)
        wait_until(lambda: relay.metric("waiting") == 1, "the report in waiting", log=relay.log)
        self.assertEqual(client.read(digest(blob)), blob)
        wait_until(lambda: relay.metric("waiting") == 2, "the download's report in waiting", log=relay.log)
        api.symlink_to(self.node.api_path)
        self.assertEqual(self.reported(f"cas/{digest(blob).hash}", cache="later")["size"], len(blob))
        wait_until(lambda: (relay.metric("waiting"), relay.metric("reported_total")) == (0, 2), "the count of it")
        self.assertEqual(relay.metric("lost_total"), 0)

    def test_a_stop_loses_no_report(self):
        relay = Relay(self.space, "reapi-stopped", f"grpc://127.0.0.1:{self.server.port}", self.node.api_path)
        client = CacheClient(f"127.0.0.1:{relay.port}")
        blobs = [f"last words {number}".encode() for number in range(50)]
        client.store(*blobs)
        relay.process.terminate()
        client.stop()
        self.assertEqual(relay.process.wait(60), 0, relay.text())
        for blob in blobs:
            self.assertIsNotNone(self.node.entry("bazel", f"cas/{digest(blob).hash}"), relay.text())

    def stopped_while_reading(self, action):
        """Stops a relay whose server holds back the action's directory. Returns both, and a file in that directory."""
        server = self.space.own(RemoteCache())
        relay = Relay(self.space, f"reapi-{action}", f"grpc://127.0.0.1:{server.port}", self.node.api_path)
        name, result, _, inner = self.action(action)
        server.blobs.update(self.server.blobs)
        server.may_send.clear()
        client = CacheClient(f"127.0.0.1:{relay.port}")
        client.update(name, result)
        client.stop()
        wait_until(lambda: server.reads, "the request for the directory", log=relay.log)
        self.reported(f"ac/{name.hash}")
        relay.process.terminate()
        wait_until(lambda: not relay.listens(), "the end of the listener", log=relay.log)
        return relay, server, f"cas/{inner[0]}"

    def test_a_stop_waits_for_a_directory_that_is_being_read(self):
        relay, server, file = self.stopped_while_reading("slow")
        server.may_send.set()
        self.assertEqual(relay.process.wait(60), 0, relay.text())
        self.assertIsNotNone(self.node.entry("bazel", file), relay.text())

    def test_a_stop_does_not_wait_for_the_timeout_of_a_directory(self):
        """That timeout is a minute."""
        relay, _, _ = self.stopped_while_reading("hanging")
        self.assertEqual(relay.process.wait(40), 0, relay.text())
        self.assertIn("has not sent all directories", relay.text())

    def test_wrong_settings_are_explained(self):
        for flags, words in [
            (["--upstream", "http://x:1"], "--upstream 'http://x:1' is none of grpc://host:port"),
            (["--upstream", "grpc://x"], "--upstream 'x' is neither host:port nor unix:/path"),
            (["--upstream", "grpc://x:1", "--cache", "unknown"], "unknown"),
            (["--upstream", "grpc://x:1", "--upstream-cacert", "ca.pem"], "write grpcs://"),
        ]:
            done = run(leasehold(), "reapi", "--api", f"unix:{self.node.api_path}", "--cache", "bazel", *flags)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(words, one_line(done.stderr))

    def test_both_sides_may_use_tls(self):
        pki = PKI(self.space / "pki")
        inner = Relay(
            self.space, "reapi-inner", f"grpc://127.0.0.1:{self.server.port}", self.node.api_path, "--cert-file",
            pki.certificate("node"), "--key-file", pki.key("node"), "--trusted-ca-file", pki.authority)
        outer = Relay(
            self.space, "reapi-outer", f"grpcs://127.0.0.1:{inner.port}", self.node.api_path, "--upstream-cacert",
            pki.authority, "--upstream-cert", pki.certificate("operator"), "--upstream-key", pki.key("operator"))
        client = CacheClient(f"127.0.0.1:{outer.port}")
        self.addCleanup(client.stop)
        self.assertEqual(len(client.missing(digest(b"x"))), 1)

    def test_nginx_sends_only_what_is_needed(self):
        """With the configuration in the manual."""
        manual = (REPOSITORY / "docs/reference/bazel.md").read_text()
        (block,) = [text for text in re.findall(r"```nginx\n(.*?)```", manual, re.S) if "grpc_pass" in text]
        port = free_port()
        relay = Relay(self.space, "reapi-nginx", f"grpc://127.0.0.1:{self.server.port}", self.node.api_path)
        for old, new in [("8980", relay.port), ("50051", self.server.port), ("listen 9092", f"listen 127.0.0.1:{port}")]:
            self.assertIn(old, block)
            block = block.replace(old, str(new))
        folder = self.space / "nginx-grpc"
        folder.mkdir()
        temporary = " ".join(
            f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (folder / "nginx.conf").write_text(
            f"daemon off; pid {folder}/pid; error_log {folder}/error.log warn; worker_processes 1; events {{ }}\n"
            f"http {{ access_log {folder}/access.log; {temporary}\n{block}\n}}\n")
        nginx = Background(self.space, "nginx-grpc", ["nginx", "-e", folder / "error.log", "-c", folder / "nginx.conf"])
        self.addCleanup(nginx.stop)
        client = CacheClient(f"127.0.0.1:{port}", options=[("grpc.enable_retries", 1)])
        self.addCleanup(client.stop)
        grpc.channel_ready_future(client.channel).result(60)
        name, result, _, _ = self.action("through nginx")
        blob = b"large" * 1_000_000
        client.write(blob)
        self.assertEqual(client.read(digest(blob)), blob)
        self.assertIsNone(self.node.entry("bazel", f"cas/{digest(blob).hash}"), "the upload went straight to the server")
        client.update(name, result)
        self.reported(f"ac/{name.hash}")
        self.assertEqual(client.missing(digest(blob)), [])
        self.reported(f"cas/{digest(blob).hash}")
        self.assertGreater(relay.metric("reported_total"), 0)
        relay.process.kill()
        relay.process.wait(30)
        self.assertEqual(client.missing(digest(blob)), [], "the server gets the calls while reapi is down")


if __name__ == "__main__":
    unittest.main()
