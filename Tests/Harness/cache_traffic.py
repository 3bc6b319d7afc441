"""A client of a cache server, for tests that run it in the server's network. It prints how often each status came, as JSON.

    cache_traffic.py ask URL STOP_FILE       asks ten times a second, until that file exists
    cache_traffic.py upload URL MEGABYTES    uploads that much, and reads a few of the first blobs all the time"""

import collections
import http.client
import json
import os
import sys
import time
import urllib.error
import urllib.request

PAUSE_SECONDS = 0.1
BLOB_BYTES = 1_000_000
USED_BLOBS = 5
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def status(method, url, body=None):
    try:
        with OPENER.open(urllib.request.Request(url, body, method=method), timeout=60) as answer:
            answer.read()
            return f"{method} {answer.status}"
    except urllib.error.HTTPError as error:
        return f"{method} {error.code}"
    except (OSError, http.client.HTTPException) as error:
        return f"{method} {error}"


def paced(steps):
    for step in steps:
        end = time.monotonic() + PAUSE_SECONDS
        yield step
        time.sleep(max(0, end - time.monotonic()))


def ask(url, stop_file):
    for _ in paced(iter(lambda: os.path.exists(stop_file), True)):
        yield status("GET", url)


def upload(url, megabytes):
    for number in paced(range(int(megabytes))):
        yield status("PUT", f"{url}/blob{number}", bytes(BLOB_BYTES))
        yield status("GET", f"{url}/blob{number % USED_BLOBS}")


def command(*arguments):
    return ["/usr/bin/python3", __file__, *map(str, arguments)]


def without_failures(megabytes):
    """What `upload` prints if all is well."""
    return {"PUT 201": megabytes, "GET 200": megabytes}


if __name__ == "__main__":
    print(json.dumps(collections.Counter({"ask": ask, "upload": upload}[sys.argv[1]](*sys.argv[2:]))))
