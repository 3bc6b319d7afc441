"""A fleet in the months after its set-up: members change, `doctor` is asked anywhere, and a backup is restored."""

import json
import math
import os
import re
import shlex
import shutil
import signal
import unittest

from fleet import MEMBERS, Namespaces, checked
from fleet_site import FleetSite
from harness import REPOSITORY, Background, LineClient, free_port, leasehold, run, total, wait_until
from task_pages import fenced, quoted

BALANCER = "127.0.0.100"


class Replacement(FleetSite):
    def start_balancer(self, members):
        port, config = free_port(), self.space / "haproxy.cfg"
        servers = "".join(f"  server {name} {self.fleet.url(name, port=0).removeprefix('https://')}\n" for name in members)
        config.write_text("defaults\n  mode tcp\n  retries 9\n  option redispatch 1\n  timeout connect 1s\n  timeout client 1m\n"
                          f"  timeout server 1m\nlisten members\n  bind {BALANCER}:{port}\n{servers}")
        self.space.own(Background(self.space, "haproxy", ["haproxy", "-db", "-f", config]))
        return f"https://{BALANCER}:{port}"

    def restore(self, snapshot, config, *flags):
        return run(leasehold(), "snapshot", "restore", snapshot, "--config-file", config, *flags)

    def save(self, name):
        endpoint = self.fleet.url("m1", port=0)
        checked(leasehold(), "snapshot", "save", self.space / name, "--endpoints", endpoint, *self.fleet.tls())
        return self.space / name

    def test_sidecars_outlive_all_three_members_without_a_copied_file_and_the_new_members_can_be_restored(self):
        self.form()
        self.fleet.typed(quoted("docs/cluster.md", "renew --host", {"cluster.example": BALANCER}))
        self.fleet.start(*MEMBERS)
        balancer = self.start_balancer(MEMBERS + [f"new-{name}" for name in MEMBERS])
        self.attach("server")
        self.fleet.cluster("attach", "balanced")
        self.set_endpoints(self.fleet.folder / "balanced", balancer)
        self.copy("balanced")
        self.start("balanced")
        config = (self.space / "server/sidecar.yaml").read_text()
        self.hit("server", "first")
        early = self.save("early.db")

        for name in MEMBERS:
            self.fleet.kill(name)
            lost = self.copy(name, f"lost-{name}")
            move = quoted("docs/cluster.md", "^replace m2=", {"m2": name, "10.0.0.5": self.fleet.network.address(f"new-{name}")})
            self.assertIn("Revoked 2 former certificates", self.fleet.typed(f"leasehold cluster {move}"))
            self.fleet.start(name)
            self.expect_shut_out(lost, "member", [f"new-{name}"])
            self.hit("server", name)
            # The sidecar must hear of a new member before it has lost all old ones, which takes two seconds here.
            address = self.fleet.network.address(f"new-{name}")
            wait_until(lambda address=address: f"//{address}:" in self.machines["server"].text(), "the list of members")
        self.hit("balanced", "through-haproxy")
        self.assertEqual({balancer}, set(re.findall(r"endpoint=(\S+)", self.machines["balanced"].text())))
        self.assertIn(f'endpoints: "{balancer}"', (self.fleet.folder / "balanced/sidecar.yaml").read_text())
        self.expect_finding(["m1", "server"], "well", r"2 machines are attached: balanced \(at m.\), server \(at m.\)")

        late = self.space / "late.db"
        checked(leasehold(), "snapshot", "save", late, "--endpoints", self.fleet.url("new-m1", port=0), *self.fleet.tls())
        for process in [self.machines["server"], *(self.fleet.processes[name] for name in MEMBERS)]:
            process.process.kill()
            process.process.wait()
        for name in MEMBERS:
            for data in (self.fleet.folder / name).glob("data*"):
                shutil.rmtree(data)
        self.check_restore_of_former_members(early)
        for name in MEMBERS:
            done = self.restore(late, self.fleet.folder / name / "leasehold.yaml")
            self.assertEqual(0, done.returncode, done.stderr)
        self.fleet.start(*MEMBERS)
        self.start("server")
        self.assertEqual(config, (self.space / "server/sidecar.yaml").read_text())
        self.assertEqual(200, self.status("server", "GET", "/v1/caches/c/entries/first"))
        self.expect_finding(["server"], "well", "all 3 members answer")
        self.check_that_a_lost_member_is_not_trusted()

    def check_restore_of_former_members(self, snapshot):
        """A snapshot from before the changes needs the list of members, and then makes one cluster too."""
        members = re.search(r"--initial-cluster (\S+)", self.restore(snapshot, self.fleet.folder / "m1/leasehold.yaml").stderr)[1]
        clusters = set()
        for name in MEMBERS:
            config = self.copy(name, f"elsewhere-{name}") / "leasehold.yaml"
            self.assertIn("is not one of them: give the present members", self.restore(snapshot, config).stderr)
            clusters.add(re.search(r"of cluster (\w+)", self.restore(snapshot, config, "--initial-cluster", members).stdout)[1])
        self.assertEqual(1, len(clusters))

    def check_that_a_lost_member_is_not_trusted(self):
        for name in MEMBERS:
            self.fleet.kill(name)
        lost = self.space.own(Background(self.space, "lost", [
            leasehold(), "node", "--config-file", self.space / "lost-m1/leasehold.yaml"]))
        refusal = re.escape(self.fleet.url("m1", port=0)) + ": [^;]*has been revoked"
        wait_until(lambda: re.search(refusal, self.http("server", "GET", "/health")[1]),
                   lambda: f"the refusal of the lost member in {self.http('server', 'GET', '/health')}", 60, log=lost.log)


class Verdict(FleetSite):
    def add_root(self, name, member, *flags):
        root = self.space / f"root-{name}"
        root.mkdir()
        (root / f"only-{name}").write_text(name)
        self.attach(name, "--cache", f"c:root={root}", *flags, member=member)
        return root

    def test_every_machine_has_the_same_faults_and_sees_the_sidecars_of_all_members(self):
        self.form()
        self.fleet.start(*MEMBERS)
        root = self.add_root("a", "m1")
        self.add_root("b", "m2")
        places = [*MEMBERS, "a", "b"]
        self.expect_faults(places)
        self.expect_finding(places, "well", r"2 machines are attached: a \(at m.\), b \(at m.\)")
        self.expect_finding(MEMBERS, "well", r"root-b: .* free")
        self.expect_finding(["m3"], "well", "root-b: .* 1 entry without a file in this folder")

        def is_heard():
            (root / "only-a").read_text()
            return not math.isnan(total(self.metrics("m3"), "leasehold_cache_heard_seconds"))

        wait_until(is_heard, "the news of a use at another member", 60)

        def top():
            done = self.command("m3", "top", "--count", "1", "--json")
            if done.returncode != 0:
                return done.stderr
            shown = json.loads(done.stdout)
            return [one["name"] for one in shown["attached"]], [one["connected"] for one in shown["subscribers"]]

        wait_until(lambda: top() == (["a", "b"], [True, True]), lambda: f"both machines in {top()}")

        def advised_hits(member):
            return sum(one["hits"] for one in json.loads(self.http(member, "GET", "/v1/caches/c/advice")[1]).get("ages", []))

        for _ in range(3):
            self.hit("a", "often")
        wait_until(lambda: advised_hits("m1") == advised_hits("m3") > 0, "the same hits in the advice of two members")

        self.machines["b"].stop()
        self.expect_faults([*MEMBERS, "a"], "janitor-c@b is not connected")
        self.copy("a", "clone")
        config = self.space / "clone/sidecar.yaml"
        config.write_text(config.read_text().replace("root-a", "root-b"))
        self.start("clone")
        self.expect_finding(["m3", "a"], "fault", "2 sidecars are attached under the name a.*another `name`")
        self.assertNotIn("scope=node", str(self.findings("m3", "fault")))

    def test_wrong_settings_of_one_machine_are_a_fault_everywhere_with_one_remedy(self):
        self.form()
        self.fleet.start(*MEMBERS)
        self.attach("a", "--cache", f"c:root={self.space}/missing")
        places = [*MEMBERS, "a"]
        self.expect_faults(places, "missing on a: .* → check that the cache's root")
        (self.space / "missing").mkdir()
        self.expect_faults(places)
        config = self.fleet.folder / "m2/leasehold.yaml"
        right = config.read_text()
        config.write_text(right.replace('"1h"', '"2h"'))
        self.fleet.processes["m2"].signal(signal.SIGHUP)
        disagreement = "the members disagree about ttl: 1h on m1, 2h on m2, 1h on m3"
        self.expect_faults(places, disagreement, "the members disagree about")
        wait_until(lambda: disagreement in self.fleet.processes["m2"].text(), "the warning in the log")
        config.write_text(right)
        self.fleet.processes["m2"].signal(signal.SIGHUP)
        (self.space / "a/sidecar.yaml").write_text("typo: 1\n")
        self.machines["a"].signal(signal.SIGHUP)
        self.expect_faults(places, "the last reload (on a )?was refused")

    def test_a_runner_that_has_left_is_not_a_fault_and_its_removal_says_what_remains(self):
        self.form()
        self.fleet.start(*MEMBERS)
        self.add_root("runners", None, "--temporary")
        self.hit("runners", "k")
        listener = self.space.own(LineClient(self.space / "runners/events.sock"))
        (request,) = fenced("docs/reference/events.md", "Subscribing", "text")
        listener.send(request.strip())
        listener.expect("hello")
        self.expect_finding(["m1"], "well", "janitor-c@.* is connected")
        self.machines["runners"].stop()
        self.expect_finding(MEMBERS, "well", "temporary machines clean their own folders")
        self.expect_faults(MEMBERS)
        wait_until(lambda: total(self.metrics("m1"), "leasehold_subscriber_expires", subscriber="runner-17") == 1, "the metric")
        wait_until(lambda: "janitor-c@" not in self.http("m1", "GET", "/v1/subscribers")[1], "the end of its janitor")
        self.assertRegex(self.fleet.cluster("remove", "runners"), "(?s)Nothing waits.*a subscriber of your own")


@unittest.skipUnless(os.environ.get("SOAK"), "it runs with --soak")
class LostQuorum(FleetSite):
    def test_the_steps_of_the_manual_make_a_cluster_of_the_last_member(self):
        self.form()
        self.fleet.start(*MEMBERS)
        self.attach("a")
        self.hit("a", "k")
        wait_until(lambda: self.http("m1", "GET", "/v1/caches/c/entries/k")[0] == 200, "the entry at m1")
        for name in MEMBERS:
            self.fleet.kill(name)
        config = self.fleet.folder / "m1/leasehold.yaml"
        usual = config.read_text()
        config.write_text(usual + quoted("docs/cluster.md", "^force-new-cluster") + "\n")
        self.fleet.start("m1")
        config.write_text(usual)
        refused = run(leasehold(), "cluster", "add", "m2=127.0.0.3", "--dir", self.fleet.folder)
        self.assertIn("`leasehold cluster replace m2=127.0.0.3`", refused.stderr)
        for name in ("m2", "m3"):
            self.fleet.typed(quoted("docs/cluster.md", "replace NAME", {"NAME": name}))
            self.fleet.start(name)
        self.expect_finding(["m1"], "well", "all 3 members answer")
        self.hit("a", "later")
        self.assertEqual(200, self.status("m2", "GET", "/v1/caches/c/entries/k"))


class Service(FleetSite):
    def test_the_printed_steps_let_the_unit_write_to_a_root(self):
        self.form()
        said = self.fleet.cluster("attach", "a", "--service", "--cache", "c:root=/srv/my blobs")
        writer = re.search(r"&& (printf .*) \| sudo tee /etc/systemd/system/leasehold-sidecar.service.d/", said)[1]
        self.assertEqual('[Service]\nReadWritePaths="/srv/my blobs"\n', checked("sh", "-c", writer))
        self.assertNotIn("ReadWritePaths", self.fleet.cluster("attach", "b", "--service", "--cache=c:root=/var/cache/leasehold/c"))

    @unittest.skipUnless(Namespaces.is_possible(), "only root can make namespaces")
    def test_the_commands_of_the_manual_work_as_typed_on_a_member(self):
        network, folder = Namespaces(self.space), self.space / "cluster"
        checked(leasehold(), "cluster", "init", "--service", "--dir", folder, "--cache", "ccache:ttl=1h",
                *map(network.address, MEMBERS))
        machines = {name: self.boot(network, name) for name in MEMBERS}

        def start():
            members = [self.space.own(Background(self.space, name, [
                *machine, leasehold(), "node", "--config-file", "/etc/leasehold/leasehold.yaml"]))
                for name, machine in machines.items()]
            for machine in machines.values():
                wait_until(lambda machine=machine: run(*machine, leasehold(), "ls").returncode == 0,
                           lambda machine=machine: run(*machine, leasehold(), "ls").stderr, 60)
            return members

        def typed(name, page, words):
            """The block with these words. These machines have neither systemd nor the package's user."""
            blocks = re.findall(r"```bash\n(.*?)```", (REPOSITORY / "docs" / page).read_text(), re.DOTALL)
            program = shlex.quote(str(leasehold()))
            sudo = f'sudo() {{ case $1 in leasehold) {program} "${{@:2}}" ;; systemctl | chown) ;; *) "$@" ;; esac; }}\n'
            return checked(*machines[name], "bash", "-c", sudo + next(block for block in blocks if words in block))

        members = start()
        checked(*machines["m1"], leasehold(), "hit", "k")
        doctor = [*machines["m1"], leasehold(), "doctor", "--json"]
        wait_until(lambda: "all 3 members answer" in run(*doctor).stdout, lambda: run(*doctor))
        self.assertIn("if that port has TLS, give --cacert", run(*doctor, "--api", "127.0.0.1:7379").stderr)
        self.assertEqual("660\n", checked(*machines["m1"], "stat", "-c", "%a", "/run/leasehold/api.sock"))
        typed("m1", "operation.md", "leasehold snapshot save")
        for member in members:
            member.stop()
        for name in MEMBERS:
            typed(name, "operation.md", "leasehold snapshot restore")
        start()
        self.assertRegex(checked(*machines["m3"], leasehold(), "ls"), r"\bk\b")

    def boot(self, network, name):
        """Returns the beginning of a command on a machine with the package's folders. All share the backups."""
        (self.space / "backups").mkdir(exist_ok=True)
        layers = self.space / f"layers-{name}"
        layers.mkdir()
        script = f"""
            mount -t tmpfs none /run; mount -t tmpfs none /var; mkdir -p /run/leasehold /var/lib/leasehold /var/backups
            mount --bind {self.space}/backups /var/backups
            mount -t tmpfs none {layers}; mkdir -p {layers}/leasehold; cp {self.space}/cluster/{name}/* {layers}/leasehold
            cp /etc/passwd /etc/group /etc/ld.so.cache {layers}; mount --bind {layers} /etc
            echo booted; exec sleep infinity"""
        holder = self.space.own(Background(self.space, f"machine-{name}", [
            *network.on(name), "unshare", "--mount", "sh", "-ec", script]))
        wait_until(lambda: "booted" in holder.text(), "the machine's folders", log=holder.log)
        return ["nsenter", "--target", str(holder.process.pid), "--mount", "--net"]


if __name__ == "__main__":
    unittest.main()
