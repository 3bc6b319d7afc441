"""`leasehold cluster init`, and what `doctor`, `top` and the page say of that cluster."""

import json
import re
import unittest

from browser import Chromium
from folder_site import state_of
from harness import Background, LineClient, Workspace, free_port, leasehold, run, wait_until
from page_checks import turn
from preloads import compiled, days_ahead

HOSTS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]


class Prepared(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.folder = self.space / "cluster"

    def init(self, *arguments, code=0):
        done = run(leasehold(), "cluster", "init", "--dir", self.folder, *arguments)
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done.stdout + done.stderr


class Files(Prepared):
    def test_members_get_valid_files_without_the_key_of_the_authority_and_nothing_is_overwritten(self):
        arguments = ["a=Build-1.example", "b=192.0.2.2", "c=[2001:db8::3]", "--cache", "c:ttl=3d,size=high=9GB;free=5%"]
        self.init(*arguments)
        secret = (self.folder / "authority/ca.key").read_text()
        for name in "abc":
            self.assertFalse([file for file in (self.folder / name).iterdir() if secret in file.read_text()])
            self.assertEqual(0, (self.folder / name / "member.key").stat().st_mode & 0o077)
            done = run(leasehold(), "check-config", self.folder / name / "leasehold.yaml")
            self.assertEqual(0, done.returncode, done.stdout + done.stderr)
        before = state_of(self.folder)
        self.assertIn("nothing was written", self.init(*arguments, code=1))
        self.assertEqual(before, state_of(self.folder))

    def test_spellings_of_one_host_share_its_ports_and_certificates_may_last_long(self):
        self.init("2001:db8::1", "2001:DB8:0::01", "a.test.", "--cache", "c", "--days", "5000")
        files = [(self.folder / name / "leasehold.yaml").read_text() for name in ("m1", "m2", "m3")]
        self.assertEqual(["[2001:db8::1]:2379", "[2001:db8::1]:2389", "a.test:2379"],
                         [re.search(r'advertise-client-urls: "https://(.*)"', text)[1] for text in files])

    def test_the_folder_of_an_attached_machine_is_valid_and_takes_only_the_caches_of_the_cluster(self):
        self.init(*HOSTS, "--cache", "c")
        attach = [leasehold(), "cluster", "attach", "--dir", self.folder]
        self.assertIn("systemctl enable --now leasehold-sidecar", run(*attach, "a", "--service").stdout)
        self.assertEqual(0, run(leasehold(), "check-config", self.folder / "a/sidecar.yaml").returncode)
        self.assertIn("'m1' is taken", run(*attach, "m1").stderr)
        self.assertIn("no cache typo, only c", run(*attach, "b", "--cache", "typo:root=/srv/cache").stderr)
        self.assertEqual(["a", "authority", "client", "m1", "m2", "m3"], sorted(path.name for path in self.folder.iterdir()))

    def test_wrong_arguments_are_named_and_leave_nothing(self):
        for arguments, said in (
                ("a b", "three hosts"), ("a b https://c:2380", "leave out scheme"), ("a b localhost", "loopback"),
                ("x=a x=b c", "'x' is taken"), ("a b c --ports 1,1,2", "twice"), ("a b c --cache d:tll=1d", "tll"),
                ("a b 0.0.0.0", "address of a machine"), ("a b [::]", "address of a machine"), ("a b 10.0.0.256", "from 0 to 255")):
            self.assertIn(said, self.init(*arguments.split(), "--cache", "c", code=64))
        self.assertEqual([], list(self.space.path.iterdir()))


class Running(Prepared):
    def setUp(self):
        super().setUp()
        self.ports = [free_port() for _ in range(3)]
        self.init(*HOSTS, "--cache", "c:ttl=1h", "--ports", ",".join(map(str, self.ports)))
        self.folder = self.folder.rename(self.space / "moved: #1")
        client = self.folder / "client"
        self.tls = ["--cacert", client / "ca.crt", "--cert", client / "client.crt", "--key", client / "client.key"]

    def start(self, *last_variables):
        self.members = [
            self.space.own(Background(self.space, name, [
                "env", *variables, leasehold(), "node", "--config-file", self.folder / name / "leasehold.yaml"]))
            for name, variables in (("m1", ()), ("m2", ()), ("m3", last_variables))]
        for place in range(3):
            self.wait_for(place, "all 3 members answer; 1 may fail", "doctor")
            wait_until(lambda: self.ask(place, "ls").returncode == 0, "the sidecar")

    def command(self, place, *arguments):
        return [leasehold(), *arguments, "--api", f"https://{HOSTS[place]}:{self.ports[2]}", *self.tls]

    def ask(self, place, *arguments):
        return run(*self.command(place, *arguments))

    def wait_for(self, place, pattern, *arguments):
        wait_until(
            lambda: re.search(pattern, self.ask(place, *arguments).stdout), lambda: f"{pattern} in {self.ask(place, *arguments)}",
            60, interval=0.3, log=self.members[place].log)

    def test_a_dead_member_is_a_fault_and_no_count_is_negative(self):
        self.start()
        for port in self.ports:
            self.assertNotEqual(0, run("curl", *self.tls[:2], f"https://{HOSTS[0]}:{port}/version").returncode, port)
        subscriber = self.space.own(LineClient(self.folder / "m2/events.sock"))
        subscriber.send("sub me")
        subscriber.expect("hello")
        self.ask(0, "hit", "a", "b", "kept")
        for key in "ab":
            self.ask(2, "evict", key)
            subscriber.send(f"ack {subscriber.expect('evict', key=key)['seq']}")
            subscriber.expect("ok", op="ack")
            for place in range(3):
                self.assertGreaterEqual(min(json.loads(self.ask(place, "show", "--json").stdout)["entries"].values()), 0)
        self.members[0].process.kill()
        for place in (1, 2):
            self.wait_for(place, "✗ +cluster +m1 is down; one more loss stops the cluster", "doctor")
            self.wait_for(place, '"entries":{"live":1,"evicting":0', "show", "--json")
        opened = self.space.own(Background(self.space, "open", self.command(1, "open")))
        url = wait_until(lambda: re.search(r"http://\S+#token=\w+\n", opened.text()), "the page's address", log=opened.log)[0]
        page = self.space.own(Chromium(self.space)).open(url.strip())
        page.wait("document.body?.dataset.shown", "the first view")
        turn(page, "c/store")
        page.wait("document.querySelector('#store-fact').innerText.includes('m1 is down')", "the dead member")
        self.members[2].process.kill()
        self.wait_for(1, "m1, m3 are down; too few members", "doctor")

    def test_doctor_names_a_member_that_is_far_behind_until_it_has_caught_up(self):
        frozen = self.space / "frozen"
        self.start(f"LD_PRELOAD={compiled(self.space, 'frozen_disk')}", f"FROZEN={frozen}")
        frozen.touch()
        # curl takes what follows a colon for the key's password.
        tls = [*self.tls[:3], str(self.tls[3]).replace(":", r"\:"), *self.tls[4:]]

        def is_behind():
            # Each put is a log entry. Some fail if m3 is the leader, until another member takes over.
            run("curl", *tls, "-d", '{"key": "YQ=="}', *[f"https://{HOSTS[0]}:{self.ports[0]}/v3/kv/put"] * 100, timeout=300)
            return re.search(r"! +cluster +m3 is [\d,]+ log entries behind", self.ask(0, "doctor").stdout)

        wait_until(is_behind, lambda: f"a lag in {self.ask(0, 'doctor')}", 60)
        frozen.unlink()
        self.wait_for(0, r"(?s)\A(?!.*entries behind).*all 3 members answer", "doctor")

    def test_doctor_names_an_alarm_and_the_certificate_of_another_member(self):
        done = run(*days_ahead(self.space, -15), leasehold(), "pki", "issue", "--dir", self.folder / "authority", "--name",
                   "member", "--server", "--client", "--host", HOSTS[2], "--days", "40")
        self.assertEqual(0, done.returncode, done.stderr)
        for name in ("member.crt", "member.key"):
            (self.folder / "authority" / name).replace(self.folder / "m3" / name)
        for file in self.folder.glob("*/leasehold.yaml"):
            file.write_text(file.read_text() + "quota-backend-bytes: 200000\nquota-alarm-manual: true\n")
        self.start()
        self.wait_for(0, "! +certificate .*on m3", "doctor")
        for key in "abc":
            run("etcdctl", *self.tls, "--endpoints", f"https://{HOSTS[1]}:{self.ports[0]}", "put", key, "x" * 100_000)
        self.wait_for(0, "✗ +cluster +m. has raised the alarm NOSPACE", "doctor")


if __name__ == "__main__":
    unittest.main()
