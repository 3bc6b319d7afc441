"""Runs the scripts under Examples/ like a new user: each exits successfully and has printed what it describes."""

import os
import signal
import subprocess
import sys
import unittest

from harness import REPOSITORY, Background, Node, Workspace, free_port, leasehold, run, wait_until

SOAK = "SOAK" in os.environ


class Examples(unittest.TestCase):
    def tell(self, name, *promises, seconds=600):
        result = subprocess.run(
            [REPOSITORY / "Examples" / name], env={**os.environ, "LEASEHOLD": os.path.abspath(leasehold())}, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=seconds, stdin=subprocess.DEVNULL)
        self.assertEqual(result.returncode, 0, result.stdout[-4_000:])
        for promise in promises:
            self.assertRegex(result.stdout, promise)

    def test_folder(self):
        self.tell("folder", r"unused files have gone", r"compilations came from the cache")

    def test_disk_cache(self):
        self.tell("disk-cache", r"36 files registered of 36", r"36 known already", r"6 hits in the cache",
                  r"all 12 files in use are there", r"freed \S+ \w*B in 24 files")

    @unittest.skipUnless(SOAK, "like test_compiler_caches, and half a minute: --soak")
    def test_ccache(self):
        self.tell("ccache", r"12 files in the folder, 12 entries", r"6 hits of 6", r"freed \S+ \w*B in 12 files")

    def test_redis(self):
        self.tell("redis", r"blob:build-1 blob:build-2",
                  r"5 evictions are owed, Redis still holds 5 keys", r"gets what it has missed: 0 keys, 0 owed")

    @unittest.skipUnless(SOAK, "installs Bazel and takes most of a minute: --soak")
    def test_bazel(self):
        self.tell("bazel", r"21 remote cache hit", r"6 remote cache hit", r"freed \S+ \w*B in \d+ files")

    @unittest.skipUnless(SOAK, "installs Bazel and buildgrid and takes two minutes: --soak")
    def test_reapi(self):
        self.tell("reapi", r"17 remote cache hit", r"7 remote cache hit", r"1 local", r"freed \S+ \w*B in \d+ files")

    @unittest.skipUnless(SOAK, "installs Gradle and takes a minute: --soak")
    def test_gradle(self):
        self.tell("gradle", r"10 tasks FROM-CACHE", r"10 blobs have become 3", r"nginx holds 0 blobs")

    @unittest.skipUnless(SOAK, "installs rclone and takes half a minute: --soak")
    def test_bucket(self):
        self.tell("bucket", r"20 objects have been unused for nine days", r"has deleted all 20 of them",
                  r"the 10 of the program in use are there", r"freed \S+ \w*B in 30 objects")


class RedisConsumer(unittest.TestCase):
    def test_an_entry_that_a_hit_brings_back_without_its_blob_goes(self):
        space = Workspace()
        self.addCleanup(space.close)
        node = space.own(Node(space, None, tls=False, caches=["blobs:ttl=1h"]).start())
        port = free_port()
        space.own(Background(
            space, "redis", ["redis-server", "--port", port, "--bind", "127.0.0.1", "--save", ""]))

        def redis(*words):
            return run("redis-cli", "-p", port, *words).stdout.strip()

        wait_until(lambda: redis("PING") == "PONG", "the start of Redis")
        consumer = space.own(Background(space, "consumer", [
            "env", f"XDG_STATE_HOME={space}/state",
            sys.executable, "-u", REPOSITORY / "Examples/redis-consumer", "--events", node.events_path, "--cache", "blobs",
            "--redis", f"127.0.0.1:{port}"]))

        def told():
            return [subscriber["unacked"] for subscriber in node.call("GET", "/v1/subscribers")[1]["subscribers"]]

        wait_until(lambda: told() == [0], "its subscription")
        consumer.signal(signal.SIGSTOP)
        redis("SET", "blob:a", "x")
        self.assertEqual(node.call("PUT", "/v1/caches/blobs/entries/a")[0], 201)
        self.assertEqual(node.call("DELETE", "/v1/caches/blobs/entries/a")[0], 202)
        wait_until(lambda: told() == [1], "the eviction's delivery")
        self.assertEqual(node.call("POST", "/v1/caches/blobs/hit/a")[0], 204)
        consumer.signal(signal.SIGCONT)
        wait_until(lambda: redis("EXISTS", "blob:a") == "0", "the deletion of the blob")
        wait_until(lambda: (node.entry("blobs", "a") or {}).get("state") != "live", "the end of what has no blob")


if __name__ == "__main__":
    sys.exit(unittest.main())
