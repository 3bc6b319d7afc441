"""The user nobody tries every port and socket of each node and sidecar that the manual prints, on a machine of the test's own."""

import json
import os
import re
import shlex
import unittest
from pathlib import Path

import test_store_choice
import yaml
from harness import READY, REPOSITORY, leasehold, run, wait_until
from shipped import CONFIG, image_instructions, reported
from task_pages import EARLIER, FENCED, fenced, filled, quoted, section

KEY = "private-key-name"
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
START = re.compile(r"\bleasehold ((?:node|sidecar) --[^&>#\n]*)")
PREPARATION = re.compile(r"(?m)^(?:leasehold (?:pki (?:init|issue)|cluster (?:init|attach)) |\(umask ).*")
SETTINGS = "/etc/leasehold/leasehold.yaml"


def blocks_with_starts(page, title=""):
    blocks = [block.replace("\\\n", " ") for _, block in FENCED.findall(section(page, title))]
    return [block for block in blocks if START.search(block)]


def starts(text):
    """The arguments of each node and sidecar in these commands."""
    members = re.search(r"for member in (.*?);", text)
    lines = START.findall(text)
    if members:
        lines = [line.replace("$member", name) for line in lines for name in members[1].split()]
    return [shlex.split(line) for line in lines]


class OwnMachine(test_store_choice.Machine):
    """Its folders are open to all users, so only Leasehold keeps a stranger out."""

    def setUp(self):
        super().setUp()
        self.servers = []
        self.space.path.chmod(0o755)
        self.shell("for folder in /var/lib /var/cache /dev/shm; do mount -t tmpfs own $folder; done; mkdir /etc/leasehold")
        # The workspace may be in /dev/shm.
        self.shell(f"mkdir -p {self.space}; mount --no-canonicalize --bind . {self.space}")
        self.make_folders()

    def make_folders(self):
        self.shell("mkdir -p -m 755 /run/leasehold /var/lib/leasehold /var/cache/leasehold/ccache")

    def shell(self, script):
        program = shlex.quote(os.path.abspath(leasehold()))
        done = run(*self.inside, "bash", "-ec", f'leasehold() {{ {program} "$@"; }}\n{script}', environment=self.variables)
        self.assertEqual(0, done.returncode, done.stderr)
        return done.stdout

    def typed(self, *words):
        return run(*self.inside, os.path.abspath(leasehold()), *words, environment=self.variables)

    def serve(self, *commands):
        """Starts them together, because a member is ready only with others."""
        started = [self.start(*words) for words in commands]
        self.servers += started
        for words, server in zip(commands, started, strict=True):
            self.await_text(server, READY if words[0] == "node" else "events.sock")

    def stop_servers(self):
        while self.servers:
            self.servers.pop().stop()

    def listeners(self, kinds):
        """The local addresses at which the servers listen."""
        lines = self.shell(f"ss --no-header --listening --numeric --processes {kinds}").splitlines()
        return [line.split()[4] for line in lines if any(f"pid={server.process.pid}," in line for server in self.servers)]

    def ports(self):
        return {int(address.rpartition(":")[2]) for address in self.listeners("--tcp --udp")}

    def port_findings(self, *flags):
        findings = json.loads(self.typed("doctor", "--json", *flags).stdout)["findings"]
        return [finding["text"] for finding in findings if finding["topic"] == "port"]


class Strangers(OwnMachine):
    def follow(self, page, title=""):
        for block in blocks_with_starts(page, title):
            self.shell("\n".join(PREPARATION.findall(block)))
            self.serve(*starts(block))

    def sockets(self):
        """A socket is bound under another name than its file gets, so only their numbers can be compared."""
        def files():
            return self.shell("find . /run /var/lib /var/cache -type s").split()

        wait_until(lambda: len(files()) == len(self.listeners("--unix")), lambda: f"a file for each of {self.listeners('--unix')}")
        return files()

    def attempts(self, cache):
        sockets = self.sockets()
        if cache:
            api = next(path for path in sockets if path.endswith("/api.sock"))
            wait_until(lambda: self.typed("hit", KEY, f"--cache={cache}", f"--api=unix:{api}").returncode == 0, "an entry")
        done = run(*self.inside, *AS_NOBODY, "/usr/bin/python3", "-", cache or "none", KEY, *self.ports(), *sockets,
                   input=(REPOSITORY / "Tests/Harness/stranger.py").read_text(), timeout=60)
        self.assertEqual(0, done.returncode, done.stderr)
        return json.loads(done.stdout)

    def assert_closed(self, cache, plain=()):
        """`plain`: the ports without TLS that the settings name. They must refuse the stranger too."""
        attempts = self.attempts(cache)
        self.assertEqual({}, {place: result["allowed"] for place, result in attempts.items() if result["allowed"]})
        self.assertEqual(set(plain), {int(place) for place, result in attempts.items() if result["plain"]})
        apis = [place for place in attempts if place.endswith("/api.sock")]
        self.assertTrue(apis, attempts)
        self.assertEqual([], self.port_findings(f"--api=unix:{apis[0]}"))

    def example_in_help(self, command):
        (words,) = starts(self.typed(command, "--help").stdout.partition("USAGE")[0])
        return words


class Pages(Strangers):
    def test_this_class_has_each_page_that_starts_a_server(self):
        pages = ["README.md", *(str(path.relative_to(REPOSITORY)) for path in REPOSITORY.glob("docs/**/*.md"))]
        tests = Path(__file__).read_text()
        self.assertEqual([], [page for page in pages if blocks_with_starts(page) and f'"{page}"' not in tests])

    def test_readme(self):
        self.follow("README.md")
        self.assert_closed("blobs")

    def test_a_node_without_the_package(self):
        (settings,) = fenced("docs/install.md", "Run it without the package", "yaml")
        self.shell(f"printf %s {shlex.quote(settings)} >leasehold.yaml")
        self.follow("docs/install.md")
        self.assert_closed("blobs")

    def test_the_token(self):
        self.follow("docs/security.md")
        self.assert_closed("blobs")

    def test_a_cluster_with_an_attached_machine(self):
        self.follow("docs/cluster.md")
        self.assert_closed("blobs")

    def test_failover(self):
        self.follow(EARLIER, "Start the cluster")
        self.assert_closed("blobs")

    def test_ci_engine(self):
        self.follow("docs/ci-engine.md")
        self.assert_closed(None)

    def test_flags(self):
        (block,) = blocks_with_starts("docs/reference/settings.md")
        self.shell(f"""
            cp {CONFIG}/node.yaml .
            leasehold pki init --dir /etc/leasehold/pki
            leasehold pki issue --dir /etc/leasehold/pki --name node --server --host 127.0.0.1""")
        for words in starts(block):
            self.serve(words)
            self.assert_closed("ccache")
            self.stop_servers()

    def test_sidecars_with_flags(self):
        self.shell("leasehold cluster init localhost --cache bazel; cp cluster/client/* .")
        self.serve(["node", "--config-file=cluster/m1/leasehold.yaml"])
        for page, title in (EARLIER, "Attach with flags"), ("docs/reference/etcd.md", "The sidecar on an existing etcd"):
            (block,) = blocks_with_starts(page, title)
            self.serve(*starts(re.sub(r"https://a:\S+", "https://localhost:2379", block)))
            self.assert_closed("bazel")
            self.servers.pop().stop()

    def test_the_nodes_that_replace_an_etcd_open_only_the_port_that_the_page_names(self):
        """This also shows that the stranger gets in where nothing keeps it out."""
        for block in blocks_with_starts("docs/reference/etcd.md", "From etcd and back"):
            self.serve(*starts(block))
            port = re.search(r"--listen-client-urls http://127.0.0.1:(\d+)", block)[1]
            self.assertEqual({port: {"plain": True, "allowed": ["/v3/kv/range", "/v3/kv/put"]}}, self.attempts(None))
            self.stop_servers()

    def test_minio(self):
        flags = quoted("docs/buckets.md", "^--sidecar-api").split()
        self.shell("(umask 077; openssl rand -hex 32 >/etc/leasehold/tokens)")
        self.serve(["node", "--cache=objects", *flags])
        self.assert_closed("objects", plain=[7380])
        self.shell("leasehold ls; leasehold pipeline ls")

    def test_the_examples_in_the_help(self):
        self.serve(self.example_in_help("node"))
        self.assert_closed("blobs")
        self.stop_servers()
        self.start_etcd()
        self.serve(self.example_in_help("sidecar"))
        self.assert_closed("blobs")

    def test_watch(self):
        self.shell("mkdir files")
        self.servers.append(self.await_text(self.start("watch", "files", "--yes"), "watching /"))
        self.assert_closed("files")


class ShippedSettings(Strangers):
    def check_file(self, command, text, cache, plain=()):
        (self.space / "settings.yaml").write_text(text)
        self.serve([command, "--config-file=settings.yaml"])
        self.assert_closed(cache, plain)
        self.stop_servers()
        self.shell("rm -r /var/lib/leasehold /var/cache/leasehold")
        self.make_folders()

    def test_the_package(self):
        for command, name in (("node", "leasehold.yaml"), ("sidecar", "sidecar.yaml")):
            if command == "sidecar":
                self.start_etcd()
            for text in ((CONFIG / name).read_text(), reported(name)):
                self.check_file(command, text, "ccache")

    def test_the_image(self):
        (self.space / "reported.yaml").write_text(reported("leasehold.yaml"))
        self.shell(f"cp reported.yaml {SETTINGS}; " + re.search(rf"sed -i .*? {SETTINGS}", image_instructions()["RUN"])[0])
        self.variables["LEASEHOLD_IMAGE"] = "1"
        for words, cache in ((["node"], "ccache"), (["node", "--cache=blobs"], "blobs")):
            self.serve(words)
            self.assert_closed(cache)
            self.stop_servers()

    def test_the_manifests(self):
        self.shell("""
            leasehold pki init --dir tls
            leasehold pki issue --dir tls --name member --server --client --host leasehold-0.leasehold
            mv tls/member.crt tls/tls.crt; mv tls/member.key tls/tls.key
            echo 127.0.0.1 leasehold-0.leasehold >>/etc/hosts""")
        self.variables["HOSTNAME"] = "leasehold-0"
        for name, file, cache in (("kubernetes", "node", "ccache"), ("pod", "leasehold", "blobs"), ("cluster", "member", "blobs")):
            documents = yaml.safe_load_all((CONFIG / f"{name}.yaml").read_text())
            text = next(one for one in documents if one["kind"] == "ConfigMap")["data"][f"{file}.yaml"]
            if name == "cluster":
                # Its members have the same ports, so one must do.
                text = filled(text, {f"  - leasehold-{n}=https://leasehold-{n}.leasehold:2380\n": "" for n in (1, 2)})
            self.check_file("node", text.replace(" /tls/", " tls/"), cache, plain=[2381])


if __name__ == "__main__":
    unittest.main()
