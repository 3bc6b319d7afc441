"""Buckets without a proxy: the webhook for log lines, and the janitor's comparison of a bucket with its entries.
`--soak`: sccache at a real MinIO, which comes from conda-forge if micromamba is installed."""

import json
import os
import shlex
import time
import unittest

import conda_forge
from harness import Background, Node, Workspace, free_port, leasehold, listens, run, wait_until
from pypi import installed
from task_pages import fenced, filled, quoted
from test_buckets import SOAK, BucketCase
from test_compiler_caches import SCCACHE


def record(operation, key, status=200, **more):
    api = {"name": operation, "bucket": "builds", "object": key, "statusCode": status}
    return json.dumps({"version": "1", "time": "2026-12-26T17:48:22Z", "api": api, **more}) + "\n"


def doctor(node):
    return run(leasehold(), "doctor", "--api", f"unix:{node.api_path}").stdout


class Webhook(unittest.TestCase):
    def start(self, prefix):
        space = Workspace()
        self.addCleanup(space.close)
        self.node = space.own(Node(space, None, tls=False, caches=["c:ttl=1h"], extra=["--sidecar-strip", prefix]).start())

    def send(self, *lines):
        status, answer = self.node.call("POST", "/v1/caches/c/log", "".join(lines))
        self.assertEqual(200, status, answer)
        return answer

    def test_selects_sources_of_copies_and_every_success_are_uses(self):
        self.start("/builds/c/")
        source = {"X-Amz-Copy-Source": "builds/c/a%20b?versionId=1"}
        self.send(
            record("SelectObject", "c/selected"), "PUT 202 2 /builds/c/accepted\n", "GET 203 2 /builds/c/proxied\n",
            record("CopyObject", "c/a b", requestPath="/builds/c/copy", requestHeader=source),
            record("CopyObjectPart", "c/unfinished", requestHeader={"X-Amz-Copy-Source": "/builds/c/part"}))
        self.assertEqual({"selected", "accepted", "proxied", "a b", "copy", "part"}, set(self.node.entries("c")))

    def test_lines_of_any_format_are_stored_in_their_order_before_the_answer(self):
        self.start("/builds/c/")
        self.assertEqual({"reports": 0, "outside": 0, "unreadable": 0}, self.send("{}"))
        answer = self.send(
            record("PutObject", "c/a", requestHeader={"Content-Length": "7"}), record("DeleteObject", "c/a", 204),
            record("PutObject", "c/a", requestHeader={"Content-Length": "9"}), record("AbortMultipartUpload", "c/a", 204),
            "PUT 201 5 /builds/c/b\r\n", record("GetObject", "other/x"), "not a log line")
        self.assertEqual({"reports": 4, "outside": 1, "unreadable": 1}, answer)
        found = {key: (entry["state"], entry["size"]) for key, entry in self.node.entries("c").items()}
        self.assertEqual({"a": ("live", 9), "b": ("live", 5)}, found)
        self.assertNotIn("/the webhook", doctor(self.node), "its name is not a path")

    def test_a_wrong_prefix_stops_the_aging_although_the_store_reports_other_operations(self):
        self.start("/c/")
        self.send(record("ListObjectsV2", ""), *(record("GetObject", f"c/{number}") for number in range(3)))
        self.assertEqual("deaf", self.node.call("GET", "/v1/caches/c")[1]["hearing"]["state"])
        self.assertIn("no request lies below /c/", doctor(self.node))


class Comparison(BucketCase):
    buckets = ["drift", "wrong", "unreported"]
    caches = ["drift:ttl=1h,jitter=0", "wrong:ttl=1h,jitter=0", "unreported:ttl=6s,window=250ms,jitter=0"]

    def put(self, bucket, *keys, **options):
        with self.store.client() as client:
            for key in keys:
                client.put(bucket, key, **options)

    def register(self, cache, sizes):
        lines = "".join(json.dumps({"key": key, "size": size}) + "\n" for key, size in sizes.items())
        self.assertEqual(200, self.node.call("POST", f"/v1/caches/{cache}/entries", lines)[0])

    def sizes(self, cache):
        return {key: entry["size"] for key, entry in self.node.entries(cache).items()}

    def test_unknown_objects_are_adopted_absent_ones_forgotten_and_sizes_corrected(self):
        self.put("drift", "cc/right", "cc/parts", "cc/a b+%2F", "cc/.sccache_check", "other/x", content=b"1234567", age=86_400)
        self.register("drift", {"right": 7, "parts": 0, "absent": 100})
        janitor = self.janitor("drift", "drift/cc", "--adopt-every", "1h")
        wait_until(lambda: self.sizes("drift") == {"right": 7, "parts": 7, "a b+%2F": 7}, "the comparison", log=janitor.log)
        self.assertGreater(self.node.entries("drift")["a b+%2F"]["remaining"], 3_000, "an old object gets its whole TTL")
        wait_until(lambda: "now; 3 objects (21 B), 2 known, 1 adopted" in doctor(self.node), lambda: doctor(self.node))
        self.assertEqual(5, len(self.store.keys("drift")))

    def test_a_wrong_prefix_adopts_and_forgets_nothing(self):
        sizes = {f"k{number}": 1 for number in range(5)}
        self.put("wrong", "photos/holiday", *(f"cc/{key}" for key in sizes))
        self.register("wrong", sizes)
        janitor = self.janitor("wrong", "wrong/photos", "--adopt-every", "1s")
        wait_until(lambda: janitor.text().count("nothing is adopted") >= 2, "two comparisons", log=janitor.log)
        self.assertEqual((sizes, 5), (self.sizes("wrong"), self.node.totals("wrong")["live"]))

    def test_an_unreported_object_goes_and_a_used_one_stays(self):
        self.put("unreported", "used", age=60)
        self.register("unreported", {"used": 1})
        janitor = self.janitor("unreported", "unreported", "--adopt-every", "1s")
        self.put("unreported", "lost", age=60)

        def has_gone():
            self.hit("unreported", ["used"])
            return "lost" not in self.store.keys("unreported")

        wait_until(has_gone, "the deletion", 60, log=janitor.log)
        self.assertEqual({"used"}, self.store.keys("unreported"))


@unittest.skipUnless(SOAK, "needs --soak")
class MinIO(unittest.TestCase):
    """The set-up of docs/buckets.md. The audit webhook is the only report of use."""

    KEY, SECRET = "builder", "builder-secret"

    def start(self, policy):
        program = conda_forge.installed("minio-server") / "bin/minio"
        self.space = Workspace()
        self.addCleanup(self.space.close)
        api, self.url = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
        events, token = self.space / "events.sock", "0123456789abcdef"
        (self.space / "tokens").write_text(token)
        own = {"127.0.0.1:7380": api}
        folders = {"/ccache/": "/c/", "/run/leasehold": self.space, "/etc/leasehold": self.space}
        flags = quoted("docs/buckets.md", "^--sidecar-api", own | folders).split()
        (variables,) = fenced("docs/buckets.md", "Hits", "ini")
        variables = filled(variables, own | {"/objects/": "/c/", "SECRET": token, "/var/lib/minio/audit": self.space / "queue"})
        self.node = self.space.own(Node(self.space, None, tls=False, extra=[
            "--cache", f"c:{policy}", "--sidecar-events", events, *flags]).start())
        self.environment = {
            "PATH": os.environ["PATH"], "HOME": str(self.space), "AWS_ACCESS_KEY_ID": self.KEY,
            "AWS_SECRET_ACCESS_KEY": self.SECRET}
        store = self.space.own(Background(self.space, "minio", [
            program, "server", "--address", self.url.removeprefix("http://"), self.space / "minio"], env={
                "HOME": str(self.space), "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_ROOT_USER": self.KEY,
                "MINIO_ROOT_PASSWORD": self.SECRET, **dict(line.split("=", 1) for line in shlex.split(variables))}))
        wait_until(lambda: self.s3("", "-X", "PUT").returncode == 0, "the bucket", 60, log=store.log)
        self.janitor = self.space.own(Background(self.space, "janitor", [
            leasehold(), "janitor", "--cache", "c", "--s3", "builds/c", "--endpoint", self.url, "--events", events,
            "--adopt-every", "2s"], env=self.environment))

    def s3(self, path, *arguments):
        return run(
            "curl", "-fsS", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{self.KEY}:{self.SECRET}", "-H",
            "x-amz-content-sha256: UNSIGNED-PAYLOAD", *arguments, f"{self.url}/builds{path}")

    def entry(self, key):
        return run("curl", "--fail-with-body", "--unix-socket", self.space / "api.sock", f"http://s/v1/caches/c/entries/{key}")

    def objects(self):
        listing = self.s3("?list-type=2")
        self.assertEqual(0, listing.returncode, listing.stderr)
        return {between(part, "Key") for part in listing.stdout.split("<Contents>")[1:]} - {"c/.sccache_check"}

    def start_sccache(self):
        self.sccache, port = installed([SCCACHE]) / "bin/sccache", free_port()
        self.environment |= {
            "SCCACHE_BUCKET": "builds", "SCCACHE_S3_KEY_PREFIX": "c", "SCCACHE_ENDPOINT": self.url, "SCCACHE_REGION": "us-east-1",
            "SCCACHE_SERVER_PORT": str(port), "AWS_EC2_METADATA_DISABLED": "true"}
        server = self.space.own(Background(self.space, "sccache", [self.sccache], env={
            **self.environment, "SCCACHE_START_SERVER": "1", "SCCACHE_NO_DAEMON": "1"}))
        wait_until(lambda: listens(port), "sccache's server", log=server.log)

    def compile(self, name):
        source = self.space / f"{name}.c"
        source.write_text(f"int {name}(void) {{ return 1; }}\n")
        done = run(self.sccache, "gcc", "-c", source, "-o", self.space / "out.o", environment=self.environment)
        self.assertEqual(0, done.returncode, done.stderr)

    def test_what_sccache_uses_stays_and_the_rest_goes_also_over_a_restart(self):
        self.start("ttl=12s,window=1s,jitter=0")
        self.start_sccache()
        self.compile("used")
        used = wait_until(self.objects, "the upload")
        for name in ("one", "two"):
            self.compile(name)
        wait_until(lambda: len(self.objects()) == 3, "the uploads")
        self.node.kill()
        self.compile("unheard")
        wait_until(lambda: len(self.objects()) == 4, "the upload without a node")
        self.node.start()
        end = time.monotonic() + 36

        def is_clean():
            self.compile("used")
            return self.objects() == used and time.monotonic() > end

        wait_until(is_clean, "three TTLs and the deletion", 90, interval=0.5, log=self.janitor.log)
        shown = run(self.sccache, "--show-stats", "--stats-format", "json", environment=self.environment).stdout
        self.assertEqual(4, sum(json.loads(shown)["stats"]["cache_misses"]["counts"].values()))

    def upload_in_parts(self, key, part):
        upload = between(self.s3(f"/{key}?uploads=", "-X", "POST").stdout, "UploadId")
        parts = ""
        for number in (1, 2):
            tag = self.s3(f"/{key}?partNumber={number}&uploadId={upload}", "-T", part, "-w", "%header{etag}").stdout
            parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>"
        done = self.s3(f"/{key}?uploadId={upload}", "-d", f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>")
        self.assertEqual(0, done.returncode, done.stderr)

    def test_a_copy_uses_its_source(self):
        def idle(key):
            return json.loads(self.entry(key).stdout).get("idle", 0)

        self.start("ttl=1h,window=100ms")
        self.assertEqual(0, self.s3("/c/source", "-X", "PUT", "-d", "blob").returncode)
        wait_until(lambda: idle("source") > 5, "an idle source")
        self.assertEqual(0, self.s3("/elsewhere", "-X", "PUT", "-H", "x-amz-copy-source: /builds/c/source").returncode)
        wait_until(lambda: idle("source") < 5, "the use")

    def test_a_size_limit_holds_with_multipart_uploads_and_an_abort_deletes_nothing(self):
        self.start("ttl=1h,window=100ms,size=high=35MiB;low=30MiB;min-age=1s")
        part = self.space / "part"
        part.write_bytes(bytes(5 << 20))
        for number in range(6):
            self.upload_in_parts(f"c/{number}", part)
            wait_until(lambda number=number: self.entry(number).returncode == 0, "the report")
        upload = between(self.s3("/c/5?uploads=", "-X", "POST").stdout, "UploadId")
        self.assertEqual(0, self.s3(f"/c/5?uploadId={upload}", "-X", "DELETE").returncode)
        wait_until(lambda: len(self.objects()) <= 3, "the limit", 90, log=self.janitor.log)
        self.assertIn("c/5", self.objects())


def between(xml, tag):
    return xml.split(f"<{tag}>")[1].split(f"</{tag}>")[0]


if __name__ == "__main__":
    unittest.main()
