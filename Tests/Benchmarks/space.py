"""A size limit under a skewed load through real nginx, beside an exact LRU of the same size on the same requests.

The cache holds a tenth of the keys, and its disk twice the limit. A miss is followed by an upload. It needs root, for the disk.
"""

import collections
import contextlib
import http.client
import itertools
import random
import shutil
import subprocess
import time
from pathlib import Path

import bulk_shortage
import fleet
import servers
import shortage

KEYS = 20_000
BLOB_BYTES = 64 << 10
LIMIT_BYTES = KEYS // 10 * BLOB_BYTES
POLICY = f"c:ttl=7d,size={LIMIT_BYTES >> 10}KiB"
REQUESTS_PER_SECOND = 300
SECONDS, QUICK_SECONDS = 90, 30
ZIPF_EXPONENT = 0.9
GOAL = 1.05


def requests(count):
    weights = itertools.accumulate(rank ** -ZIPF_EXPONENT for rank in range(1, KEYS + 1))
    return random.Random(1).choices(range(KEYS), cum_weights=list(weights), k=count)


def misses_of_exact_lru(keys):
    cache, misses = collections.OrderedDict(), 0
    for key in keys:
        if key in cache:
            cache.move_to_end(key)
            continue
        misses += 1
        cache[key] = None
        if len(cache) * BLOB_BYTES > LIMIT_BYTES:
            cache.popitem(last=False)
    return misses


def make_root(folder, stack):
    disk = folder / "disk"
    disk.mkdir(parents=True)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"noatime,size={2 * LIMIT_BYTES}", "benchmark", disk], check=False).returncode:
        raise SystemExit("no disk can be mounted: run this section as root")
    stack.callback(subprocess.run, ["umount", "--lazy", disk], check=True)
    (disk / "cache").mkdir()
    return disk / "cache"


def start_nginx(folder, root, stack):
    """Returns a connection to it."""
    port = servers.free_port()
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary = " ".join(f"{kind}_temp_path {root.parent}/{kind};" for kind in kinds)
    (folder / "nginx.conf").write_text(f"""
        daemon off; master_process off; pid {folder}/pid; user root; events {{ }}
        http {{ access_log off; log_not_found off; keepalive_requests 1000000; {temporary}
          server {{ listen 127.0.0.1:{port}; root {root}; dav_methods PUT; create_full_put_path on; }} }}""")
    nginx = subprocess.Popen(["nginx", "-e", folder / "nginx.log", "-c", folder / "nginx.conf"], preexec_fn=servers.die_with_parent)
    stack.callback(nginx.wait)
    stack.callback(nginx.kill)
    fleet.wait_for((folder / "pid").exists, "the start of nginx")
    return stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)))


class NodeWithRoot(servers.Server):
    def __init__(self, binary, folder, root):
        self.root = root
        super().__init__("node", binary, str(folder), None)

    def arguments(self):
        return ["node", *self.common_arguments(), "--sidecar-api", f"unix:{self.folder}/api", "--sidecar-events",
                f"{self.folder}/events", "--cache", f"{POLICY},root={self.root},unit=uploads"]


def start_node(context, folder, root, stack):
    node = stack.enter_context(context.own(NodeWithRoot(context.leasehold, folder / "node", root)))
    fleet.wait_for(lambda: "as janitor-c" in Path(node.log_path).read_text(), "the start of the janitor")


def start_attached(context, folder, root, stack):
    """Returns the members."""
    folder /= "cluster"
    ports = ",".join(str(servers.free_port()) for _ in range(3))
    for arguments in (["init", "127.0.0.2", "127.0.0.3", "127.0.0.4", "--cache", POLICY, "--ports", ports],
                      ["attach", "server", "--cache", f"c:root={root},unit=uploads"]):
        subprocess.run([context.leasehold, "cluster", *arguments, "--dir", folder], check=True, stdout=subprocess.DEVNULL)

    def start(name, command, file):
        return stack.enter_context(context.own(fleet.Machine(context.leasehold, folder / name, command, file)))

    members = [start(name, "node", "leasehold.yaml") for name in fleet.MEMBERS]
    sidecar = start("server", "sidecar", "sidecar.yaml")
    fleet.wait_for(lambda: "as janitor-c" in sidecar.log(), "the start of the janitor")
    return members


def start_cut_off(context, folder, root, stack):
    for member in start_attached(context, folder, root, stack):
        member.stop()


def load(connection, root, keys):
    """Returns the misses, the failed uploads, and the size of the entries at each second."""
    def status(method, key, body=None):
        connection.request(method, f"/{key % 256:02x}/{key:064x}", body)
        answer = connection.getresponse()
        answer.read()
        return answer.status

    begun, misses, failures, sizes = time.monotonic(), 0, 0, []
    for number, key in enumerate(keys):
        time.sleep(max(0, begun + number / REQUESTS_PER_SECOND - time.monotonic()))
        if status("GET", key) != 200:
            misses += 1
            failures += status("PUT", key, bytes(BLOB_BYTES)) >= 300
        if number % REQUESTS_PER_SECOND == 0:
            sizes.append(BLOB_BYTES * sum(1 for _ in root.glob("??/*")))
    return misses, failures, sizes


def run(context):
    keys = requests(REQUESTS_PER_SECOND * (QUICK_SECONDS if context.quick else SECONDS))
    least = misses_of_exact_lru(keys)
    print(f"| {len(keys):,} requests; an exact LRU has {least:,} misses | misses (goal: {GOAL} times) | failed uploads "
          "| size in the second half, over the limit: mean; largest |\n|---|---|---|---|")
    for title, start in (("a node's root", start_node), ("an attached root", start_attached),
                         ("an attached root, with the cluster stopped", start_cut_off)):
        folder = Path(context.folder) / "space"
        with contextlib.ExitStack() as stack:
            stack.callback(shutil.rmtree, folder)
            root = make_root(folder, stack)
            start(context, folder, root, stack)
            misses, failures, sizes = load(start_nginx(folder, root, stack), root, keys)
        late = [size / LIMIT_BYTES for size in sizes[len(sizes) // 2:]]
        print(f"| {title} | {misses / least:.2f} | {failures} | {sum(late) / len(late):.2f}; {max(late):.2f} |", flush=True)
    print()
    shortage.run(context)
    print()
    bulk_shortage.run(context)
