"""What becomes of an object that is written between the janitor's look and its deletion, and of Amazon's directory buckets.

Amazon's servers are known by their names. A mock plays them as the proxy of a program whose network has nothing but that mock."""

import hashlib
import socket
import sys
import time
import unittest
from email.utils import formatdate
from urllib.parse import urlsplit
from xml.etree import ElementTree

from harness import Background, leasehold, patient, wait_until
from privileges import require_namespaces
from refusing_store import RefusingStore
from test_buckets import BucketCase
from web_mocks import EMPTY_LISTING, Mock

OWN_NETWORK = ["unshare", "--net"]
# Hands a listening socket of its network to the test, and becomes the program.
WITH_PROXY = """
import os, socket, subprocess, sys
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket(fileno=os.dup(0)) as test:
    socket.send_fds(test, [b"."], [listener.fileno()])
    os.environ.update(http_proxy=f"127.0.0.1:{listener.getsockname()[1]}", no_proxy="")
os.execvp(sys.argv[1], sys.argv[1:])
"""
REGIONAL, ZONAL = "http://s3.us-west-2.amazonaws.com", "http://s3express-usw2-az1.us-west-2.amazonaws.com"


def refusal(status, code):
    return status, {}, f"<Error><Code>{code}</Code></Error>"


class AmazonBucket:
    """The tag of an object is the MD5 of its content. Each of `uploads` arrives just before its object's deletion."""

    def __init__(self, keys, uploads, has_batches):
        self.objects = dict.fromkeys(keys, (b"first", time.time() - 60))
        self.uploads, self.has_batches = uploads, has_batches

    def tag(self, key):
        return f'"{hashlib.md5(self.objects[key][0]).hexdigest()}"'

    def delete(self, key, tag):
        if key in self.uploads:
            # Later than the two seconds that the janitor allows after the last reported use.
            self.objects[key] = (self.uploads.pop(key), time.time() + 10)
        if tag not in (None, self.tag(key)):
            return False
        del self.objects[key]
        return True

    def delete_batch(self, body):
        results = ""
        for one in ElementTree.fromstring(body):
            key = one.findtext("{*}Key")
            if self.delete(key, one.findtext("{*}ETag")):
                results += f"<Deleted><Key>{key}</Key></Deleted>"
            else:
                results += f"<Error><Key>{key}</Key><Code>PreconditionFailed</Code></Error>"
        return 200, {}, f"<DeleteResult>{results}</DeleteResult>"

    def answer(self, request):
        key = urlsplit(request.path).path.removeprefix("/")
        if request.command == "POST":
            return self.delete_batch(request.body) if self.has_batches else refusal(501, "NotImplemented")
        if key not in self.objects:
            return refusal(404, "NoSuchKey")
        if request.command == "DELETE":
            return (204, {}, "") if self.delete(key, request.headers["If-Match"]) else refusal(412, "PreconditionFailed")
        content, written = self.objects[key]
        return 200, {"ETag": self.tag(key), "Last-Modified": formatdate(written, usegmt=True)}, content.decode()


class Conditions(BucketCase):
    """So few evictions wait that the janitor asks for each object with HEAD."""

    buckets = ["elsewhere"]
    caches = [f"{name}:ttl=1h" for name in ("batch", "single", "elsewhere", "regional", "zonal")]

    def evict(self, cache, keys):
        self.hit(cache, ["used", *keys])
        for key in keys:
            self.assertEqual(202, self.node.call("DELETE", f"/v1/caches/{cache}/entries/{key}")[0])

    def start_at_amazon(self, answer, *arguments):
        """Returns the program and the mock."""
        require_namespaces()
        ours, theirs = socket.socketpair()
        with ours, theirs:
            program = Background(
                self.space, f"program-{time.monotonic_ns()}",
                [*OWN_NETWORK, sys.executable, "-c", WITH_PROXY, leasehold(), *arguments], env=self.environment(), stdin=theirs)
            self.addCleanup(program.stop)
            ours.settimeout(patient(20))
            (listener,) = socket.recv_fds(ours, 1, 1)[1]
        return program, Mock(self.space, answer, listener=socket.socket(fileno=listener))

    def janitor_at_amazon(self, answer, cache, bucket, endpoint):
        return self.start_at_amazon(
            answer, "janitor", "--cache", cache, "--s3", bucket, "--endpoint", endpoint, "--events", self.node.events_path)

    def check_uploads_at_amazon(self, cache, has_batches):
        keys = ["other", "same", "untouched"]
        bucket = AmazonBucket(["used", *keys], {"other": b"second", "same": b"first"}, has_batches)
        self.evict(cache, keys)
        janitor, _ = self.janitor_at_amazon(bucket.answer, cache, "builds", REGIONAL)
        wait_until(lambda: self.is_settled(cache), "the janitor's answers", log=janitor.log)
        self.assertEqual({"used": b"first", "other": b"second"}, {key: one[0] for key, one in bucket.objects.items()})
        self.assertEqual({"used", "other"}, set(self.node.entries(cache, "live")))

    def test_at_amazon_only_an_object_with_other_content_stays(self):
        self.check_uploads_at_amazon("batch", has_batches=True)

    def test_at_amazon_a_single_deletion_has_the_same_condition(self):
        self.check_uploads_at_amazon("single", has_batches=False)

    def test_at_another_store_even_an_object_with_other_content_is_lost(self):
        deletions = []

        def write_again(request):
            if request.command == "POST":
                with self.store.client() as client:
                    client.put("elsewhere", "other", b"second")
                deletions.append(request.body)

        with self.store.client() as client:
            for key in ("used", "other"):
                client.put("elsewhere", key, b"first", age=60)
        self.evict("elsewhere", ["other"])
        janitor = self.janitor("elsewhere", "elsewhere", "--endpoint", RefusingStore(self.space, self.store, write_again).url)
        wait_until(lambda: self.is_settled("elsewhere"), "the acknowledgement", log=janitor.log)
        self.assertEqual([False], [b"ETag" in body for body in deletions])
        self.assertEqual(({"used"}, {"used"}), (self.store.keys("elsewhere"), set(self.node.entries("elsewhere"))))

    def check_directory_bucket(self, cache, endpoint, answer, reason):
        bucket, keys = "builds--usw2-az1--x-s3", [f"unused{number}" for number in range(5)]
        importer, first = self.start_at_amazon(
            answer, "import", "--cache", cache, "--s3", bucket, "--endpoint", endpoint, "--api", f"unix:{self.node.api_path}")
        self.assertEqual(1, importer.process.wait(60), importer.text())
        self.assertIn(reason, importer.text())
        self.evict(cache, keys)
        janitor, second = self.janitor_at_amazon(answer, cache, bucket, endpoint)
        wait_until(lambda: reason in janitor.text(), "the store's reason in the log", log=janitor.log)
        janitor.stop()
        self.assertEqual({"live": 1, "evicting": len(keys)}, self.node.totals(cache))
        self.assertLessEqual({method for method, _, _ in first.requests + second.requests}, {"GET", "HEAD"})

    def test_a_directory_bucket_is_refused_for_want_of_a_session_and_its_evictions_stay_owed(self):
        def answer(request):
            is_signed_for_it = "/s3express/aws4_request" in request.headers["Authorization"]
            return (200, {}, EMPTY_LISTING) if is_signed_for_it else refusal(403, "AccessDenied")

        self.check_directory_bucket("zonal", ZONAL, answer, "403 AccessDenied")

    def test_a_directory_bucket_is_not_found_at_the_regions_endpoint_and_its_evictions_stay_owed(self):
        self.check_directory_bucket("regional", REGIONAL, lambda _: refusal(404, "NoSuchBucket"), "404 NoSuchBucket")


if __name__ == "__main__":
    unittest.main()
