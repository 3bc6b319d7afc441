"""A store that refuses some requests stops no deletion. `--soak`: real SeaweedFS and MinIO behind nginx, as docs/buckets.md has it.

boto3 is the client of the real stores. What it uses stays, the rest goes, and a size limit holds."""

import datetime
import io
import re
import shlex
import time
import unittest

import real_stores
from harness import REPOSITORY, Background, Nginx, Node, Workspace, leasehold, run, wait_until
from preloads import KEEPS_MEMORY, faketime_library, sweep_faketime
from refusing_store import RefusingStore
from steady_use import again_after_a_stall, keep_using
from test_buckets import SOAK, BucketCase

MIB = 1 << 20


class Refusals(BucketCase):
    """So few evictions wait that the janitor asks for each object with HEAD, whose answer gives no reason."""

    buckets = ["head", "single", "token", "files"]
    caches = [f"{name}:ttl=1h" for name in buckets]
    unused = [f"unused{number}" for number in range(5)]

    def fill(self, name, evicted):
        with self.store.client() as client:
            for key in ("used", *self.unused):
                client.put(name, key, age=60)
        self.hit(name, ["used", *evicted])
        for key in evicted:
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{name}/entries/{key}")[0])

    def start(self, name, refusal, **variables):
        self.front = RefusingStore(self.space, self.store, refusal)
        janitor = Background(self.space, f"janitor-{name}", [
            leasehold(), "janitor", "--cache", name, "--s3", name, "--endpoint", self.front.url, "--events",
            self.node.events_path], env=self.environment(**variables))
        self.addCleanup(janitor.stop)
        return janitor

    def wait_for_deletions(self, name, janitor, owed=0):
        wait_until(lambda: self.node.totals(name)["evicting"] == owed, "the acknowledgements", log=janitor.log)
        self.assertEqual({"used"}, self.store.keys(name))

    def test_an_object_whose_look_is_refused_is_named_and_stops_no_other(self):
        self.fill("head", ["secret", *self.unused])
        janitor = self.start("head", lambda request: (403, "AccessDenied") if request.path == "/head/secret" else None)
        self.wait_for_deletions("head", janitor, owed=1)
        wait_until(lambda: re.search(r"secret.*403", janitor.text()), "the object's name in the log", log=janitor.log)
        self.assertEqual(["secret"], list(self.node.entries("head", "evicting")))

    def test_a_store_without_deletion_in_batches_gets_single_deletions(self):
        self.fill("single", self.unused)
        janitor = self.start("single", lambda request: (501, "NotImplemented") if request.command == "POST" else None)
        self.wait_for_deletions("single", janitor)
        self.assertTrue(self.front.refused)

    def test_a_renewed_session_token_is_read_from_its_file(self):
        file = self.space / "credentials"

        def save(token):
            (self.space / "fresh").write_text(
                f"[default]\naws_access_key_id = {self.store.key}\naws_secret_access_key = {self.store.secret}\n"
                f"aws_session_token = {token}\n")
            (self.space / "fresh").rename(file)

        self.fill("token", self.unused)
        save("old")
        janitor = self.start(
            "token", lambda request: (400, "ExpiredToken") if request.headers["x-amz-security-token"] == "old" else None,
            AWS_SHARED_CREDENTIALS_FILE=str(file))
        wait_until(lambda: "ExpiredToken" in janitor.text(), "the complaint", log=janitor.log)
        save("new")
        self.wait_for_deletions("token", janitor)

    def test_keys_in_variables_are_enough_when_the_named_files_are_missing(self):
        variables = {
            **self.store.environment, "AWS_SHARED_CREDENTIALS_FILE": f"{self.space}/none", "AWS_CONFIG_FILE": f"{self.space}/none"}
        self.fill("files", self.unused)
        self.wait_for_deletions("files", self.janitor("files", "files", environment=self.environment(**variables)))
        done = run(*self.import_command("files", "files"), environment=self.environment(**variables))
        self.assertEqual(0, done.returncode, done.stderr)
        self.assertIn("1 known already", done.stdout)


def documented_proxy():
    """nginx's log format and the sidecar's flags in docs/buckets.md."""
    (row,) = re.findall(r"(?m)^\| nginx: .*", (REPOSITORY / "docs/buckets.md").read_text())
    return re.search(r"`('\$request_method.*?')`", row)[1], re.search(r"`(--sidecar-strip .*?)`", row)[1]


class Proxy(Nginx):
    def __init__(self, space, store, log, log_format):
        self.store, self.log_format = store, log_format
        super().__init__(space, log)

    def configuration(self, access_log):
        return f"""
  log_format leasehold {self.log_format};
  server {{
    listen 127.0.0.1:{self.port};
    location / {{
      proxy_pass {self.store.url}; proxy_set_header Host $http_host; client_max_body_size 100m;
      access_log {access_log} leasehold;
    }}
  }}"""


class AgedUploads(RefusingStore):
    """Passes on a store's answers, but unfinished uploads with `old` in their keys have begun 25 hours earlier. No clock can be
    moved instead: Go programs ignore libfaketime, and a store refuses a janitor whose clock is a day ahead."""

    def __init__(self, space, store):
        super().__init__(space, store, lambda _: None)

    def relay(self, request):
        def earlier(found):
            begun = datetime.datetime.fromisoformat(found[2]) - datetime.timedelta(hours=25)
            return found[1] + begun.isoformat()

        status, headers, body = super().relay(request)
        return status, headers, re.sub(r"(<Upload><Key>[^<]*old.*?<Initiated>)([-\dT:]{19})", earlier, body)


class BehindNginx:
    """The tests of each real store. `self.s3` passes nginx, and `self.store.client` does not."""

    kind = None

    @classmethod
    def setUpClass(cls):
        space = Workspace()
        cls.addClassCleanup(space.close)
        cls.store = cls.kind(space)

    def begin(self, policy, has_query=True):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.bucket = f"builds{time.monotonic_ns()}"
        self.store.client.create_bucket(Bucket=self.bucket)
        log_format, flags = documented_proxy()
        log = self.space / "access.log"
        proxy = Proxy(self.space, self.store, log, log_format if has_query else log_format.replace("$request_uri", "$uri"))
        self.proxy_url = f"http://127.0.0.1:{proxy.port}"
        self.s3 = real_stores.s3_client(self.proxy_url)
        self.addCleanup(self.s3.close)
        self.node = self.space.own(Node(self.space, None, tls=False, caches=[f"ccache:{policy}"], extra=[
            "--sidecar-tail", f"ccache={log}", *shlex.split(flags.replace("builds", self.bucket))]).start())
        self.place = ["--s3", f"{self.bucket}/ccache", "--endpoint", self.store.url]

    def start_janitor(self, *flags, **variables):
        self.janitor = self.space.own(Background(self.space, "janitor", [
            leasehold(), "janitor", "--cache", "ccache", *self.place, "--events", self.node.events_path, *flags],
            env={**self.store.environment, **variables}))

    def command(self, *arguments):
        done = run(
            leasehold(), *arguments, "--cache", "ccache", "--api", f"unix:{self.node.api_path}", environment=self.store.environment)
        self.assertEqual(0, done.returncode, done.stdout + done.stderr)
        return done.stdout

    def at(self, key):
        return {"Bucket": self.bucket, "Key": f"ccache/{key}"}

    def objects(self, field="LastModified"):
        listing = self.store.client.list_objects_v2(Bucket=self.bucket, Prefix="ccache/")
        return {one["Key"].removeprefix("ccache/"): one[field] for one in listing.get("Contents", [])}

    def sizes(self):
        return {key: entry.get("size") for key, entry in self.node.entries("ccache", "live").items()}

    def read(self, key, **options):
        return self.s3.get_object(**self.at(key), **options)["Body"].read()

    def settle(self):
        """Returns when the sidecar has read the log and the janitor has answered all evictions, of which one is its own."""
        self.s3.put_object(**self.at("last"), Body=b"x")
        wait_until(lambda: self.node.entry("ccache", "last"), "the last line of the log", log=self.node.log)
        self.assertEqual(202, self.node.call("DELETE", "/v1/caches/ccache/entries/last")[0])
        wait_until(lambda: self.node.totals("ccache")["evicting"] == 0, "the janitor's answers", 60, log=self.janitor.log)

    @again_after_a_stall
    def test_what_is_read_or_pinned_stays_and_the_rest_goes(self):
        ttl, odd = 6, "a b+%2F&ü"
        self.begin("ttl=1h,window=500ms,jitter=0")
        self.command("pin", "pinned")
        self.start_janitor()
        self.store.client.put_object(Bucket=self.bucket, Key="other/x", Body=b"x")
        used = ["read", "probed", "range", odd]
        for key in (*used, "pinned"):
            self.s3.put_object(**self.at(key), Body=b"content")
        kept = self.objects()
        self.assertEqual({*used, "pinned"}, set(kept))
        for key in (f"unused/{odd}", *(f"unused/{number}" for number in range(20))):
            self.s3.put_object(**self.at(key), Body=b"content")

        def use():
            self.assertEqual([b"content"] * 2, [self.read("read"), self.read(odd)])
            self.s3.head_object(**self.at("probed"))
            self.assertEqual(b"co", self.read("range", Range="bytes=0-1"))

        since = time.monotonic()
        use()
        self.settle()
        self.command("set", f"ttl={ttl}s", "--yes")
        keep_using(use, self.objects, kept, ttl, since, self.janitor.log)
        self.assertEqual(1, self.store.client.head_object(Bucket=self.bucket, Key="other/x")["ContentLength"])

    @again_after_a_stall
    def test_imported_objects_that_are_older_than_the_ttl_get_a_whole_one(self):
        # An import gives even an overdue entry some seconds, so the TTL must be longer than those.
        ttl = 16
        self.begin(f"ttl={ttl}s,window=500ms,jitter=0")
        for number in range(10):
            self.store.client.put_object(**self.at(number), Body=b"content")
        written = self.objects()
        wait_until(lambda: time.time() - max(written.values()).timestamp() > ttl + 2, "the objects' old age", 60)
        since = time.monotonic()
        self.assertIn("10 files registered of 10", self.command("import", *self.place))
        entries = self.node.entries("ccache")
        # The API gives whole seconds.
        least = ttl - (time.monotonic() - since) - 1
        self.assertEqual([], [entry for entry in entries.values() if entry.get("remaining", 0) < least])
        self.assertEqual(dict.fromkeys(written, 7), {key: entry["size"] for key, entry in entries.items()})
        self.start_janitor()
        kept = {key: written[key] for key in "012"}
        keep_using(lambda: [self.read(key) for key in kept], self.objects, kept, ttl, since, self.janitor.log)

    def comparison(self):
        """What `doctor` says once the janitor has compared the bucket with the entries."""
        def said():
            text = run(leasehold(), "doctor", "--api", f"unix:{self.node.api_path}").stdout
            return "at the last rescan" in text and text

        return wait_until(said, "the comparison", 60, log=self.janitor.log)

    def test_the_janitors_looks_are_hits_only_if_they_pass_the_proxy(self):
        def idle():
            return self.node.entry("ccache", "unused")["idle"]

        self.begin("ttl=1h,window=100ms")
        self.s3.put_object(**self.at("unused"), Body=b"x")
        wait_until(lambda: self.node.entry("ccache", "unused") and idle() >= 3, "an idle entry", log=self.node.log)
        since = time.monotonic()
        # The flag counts before the variable, which the janitor may have inherited from the builds.
        self.start_janitor("--adopt-every", "1h", AWS_ENDPOINT_URL=self.proxy_url)
        self.comparison()
        self.settle()
        self.assertLess(time.monotonic() - since, idle())
        self.assertNotIn("HEAD", (self.space / "access.log").read_text())
        self.janitor.stop()

        since, self.place = time.monotonic(), self.place[:2]
        self.start_janitor("--adopt-every", "1h", AWS_ENDPOINT_URL=self.proxy_url)
        wait_until(lambda: idle() <= time.monotonic() - since, "a hit by the janitor's look", log=self.janitor.log)
        self.assertRegex((self.space / "access.log").read_text(), rf"(?m)^HEAD 200 \S+ /{self.bucket}/ccache/unused$")

    def check_aborts_and_tags(self, has_query):
        self.begin("ttl=1h,window=100ms", has_query)
        self.start_janitor()
        self.command("pin", "pinned/*")
        aborted, untagged = ["aborted", "pinned/aborted"], ["untagged", "pinned/untagged"]
        for key in (*aborted, *untagged, "deleted"):
            self.s3.put_object(**self.at(key), Body=b"good", Tagging="job=1")
        self.settle()
        for key in aborted:
            upload = self.s3.create_multipart_upload(**self.at(key))["UploadId"]
            self.s3.upload_part(**self.at(key), UploadId=upload, PartNumber=1, Body=b"half of another")
            self.s3.abort_multipart_upload(**self.at(key), UploadId=upload)
        for key in untagged:
            self.s3.delete_object_tagging(**self.at(key))
        self.s3.delete_object(**self.at("deleted"))
        self.settle()
        good = dict.fromkeys([*aborted, *untagged], 4)
        self.assertEqual(good, self.objects("Size"))
        self.assertEqual(set(good), set(self.sizes()), "their entries live on, so they go when they are unused")
        return good

    def test_an_abort_and_a_deleted_tag_keep_the_object_and_its_size(self):
        self.assertEqual(self.check_aborts_and_tags(has_query=True), self.sizes())

    def test_an_abort_and_a_deleted_tag_keep_the_object_with_a_log_that_has_no_query(self):
        self.check_aborts_and_tags(has_query=False)

    def test_a_size_limit_holds_with_multipart_uploads_a_copy_and_a_tag(self):
        self.begin("ttl=1h,window=100ms,size=high=100MiB;low=90MiB")
        self.start_janitor("--adopt-every", "2s")
        for number in range(6):
            self.s3.upload_fileobj(io.BytesIO(bytes(40 * MIB)), **self.at(number))
        self.assertIn("-5", self.objects("ETag")["5"], "five parts")
        self.s3.put_object(**self.at("small"), Body=bytes(MIB))
        self.s3.copy_object(**self.at("small"), CopySource=self.at("small"), MetadataDirective="REPLACE", Metadata={"used": "now"})
        self.s3.put_object_tagging(**self.at("small"), Tagging={"TagSet": [{"Key": "job", "Value": "1"}]})
        self.settle()
        newest = {"4": 40 * MIB, "5": 40 * MIB, "small": MIB}
        wait_until(lambda: self.objects("Size") == self.sizes() == newest,
                   lambda: f"the limit (objects {self.objects('Size')}, entries {self.sizes()})", 60, log=self.janitor.log)


@unittest.skipUnless(SOAK, "installs SeaweedFS and takes minutes: --soak")
class SeaweedFS(BehindNginx, unittest.TestCase):
    kind = real_stores.SeaweedFS

    def test_doctor_counts_no_unfinished_upload_because_the_store_does_not_tell_its_age(self):
        self.begin("ttl=1h")
        self.s3.create_multipart_upload(**self.at("old"))
        (upload,) = self.store.client.list_multipart_uploads(Bucket=self.bucket, Prefix="ccache/")["Uploads"]
        self.assertNotIn("Initiated", upload)
        self.start_janitor("--adopt-every", "1h")
        self.assertNotIn("multipart uploads", self.comparison())


@unittest.skipUnless(SOAK, "installs MinIO and takes minutes: --soak")
class MinIO(BehindNginx, unittest.TestCase):
    kind = real_stores.MinIO

    def test_deletions_in_a_bucket_with_versions_are_not_called_freed(self):
        self.begin("ttl=1h")
        self.store.client.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        self.start_janitor()
        self.settle()
        self.assertEqual({}, self.objects())
        self.assertEqual(1, len(self.store.client.list_object_versions(Bucket=self.bucket)["Versions"]))
        doctor = [leasehold(), "doctor", "--api", f"unix:{self.node.api_path}"]
        wait_until(lambda: "NoncurrentVersionExpiration" in run(*doctor).stdout, "the rule's name", log=self.janitor.log)
        self.janitor.stop()
        self.assertIn("freed 0 B in 0 objects, 1 deleted, but kept as old versions", self.janitor.text())

    def doctor_with_uploads(self, prefix, own=(), foreign=()):
        """Leaves these uploads unfinished, in the cache's bucket and in another one. They get a MinIO of their own."""
        space = Workspace()
        self.addCleanup(space.close)
        self.store, self.store_space = real_stores.MinIO(space), space
        self.begin("ttl=1h")
        client = self.store.client
        client.create_bucket(Bucket="foreign")
        for bucket, keys in ((self.bucket, own), ("foreign", foreign)):
            for key in keys:
                upload = client.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]
                client.upload_part(Bucket=bucket, Key=key, UploadId=upload, PartNumber=1, Body=b"half")
        self.place = ["--s3", f"{self.bucket}/{prefix}", "--endpoint", AgedUploads(self.space, self.store).url]
        self.start_janitor("--adopt-every", "1h")
        return self.comparison()

    def test_doctor_counts_no_unfinished_upload_because_the_store_lists_those_of_all_buckets(self):
        self.assertNotIn("multipart uploads", self.doctor_with_uploads("", own=["old1"], foreign=["old2"]))
        listed = self.store.client.list_multipart_uploads(Bucket=self.bucket)["Uploads"]
        self.assertEqual(sorted(upload["Key"] for upload in listed), ["old1", "old2"])

    def test_unfinished_uploads_below_a_prefix_are_hidden_from_doctor_and_removed_by_the_store(self):
        def uploads(prefix):
            return self.store.client.list_multipart_uploads(Bucket=self.bucket, Prefix=prefix).get("Uploads", [])

        self.assertNotIn("multipart uploads", self.doctor_with_uploads("ccache", own=["ccache/old"]))
        self.assertEqual((1, 0), (len(uploads("ccache/old")), len(uploads("ccache/"))), "MinIO takes a prefix for a whole key")
        self.janitor.stop()
        self.store.stop()
        # By default these are a day and six hours.
        self.store = real_stores.MinIO(
            self.store_space, MINIO_API_STALE_UPLOADS_EXPIRY="1s", MINIO_API_STALE_UPLOADS_CLEANUP_INTERVAL="1s")
        wait_until(lambda: not uploads("ccache/old"), "the upload's removal", 60, log=self.store.log)

    def test_a_janitor_whose_clock_the_store_refuses_names_the_clock(self):
        self.begin("ttl=1h")
        self.s3.put_object(**self.at("a"), Body=b"x")
        wait_until(lambda: self.node.entry("ccache", "a"), "the report", log=self.node.log)
        self.assertEqual(202, self.node.call("DELETE", "/v1/caches/ccache/entries/a")[0])
        library = faketime_library()
        self.assertTrue(library, "libfaketime is missing: Config/install-packages tests")
        sweep_faketime()
        self.start_janitor(LD_PRELOAD=library, FAKETIME="+20m", FAKETIME_DONT_FAKE_MONOTONIC="1", **KEEPS_MEMORY)
        wait_until(lambda: "set this machine's clock" in self.janitor.text(), "the advice", log=self.janitor.log)
        self.assertNotIn("must permit", self.janitor.text())
        self.assertEqual(({"a"}, 1), (set(self.objects()), self.node.totals("ccache")["evicting"]))


if __name__ == "__main__":
    unittest.main()
