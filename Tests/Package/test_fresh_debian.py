"""The package on a fresh Debian 12 with a real systemd and without Swift: installation, reload, upgrade, removal."""

import json
import re
import unittest

from booted_machine import Machine
from debian_package import built, fresh_debian, output, released
from failing_device import FailingDevice
from harness import REPOSITORY, Workspace, run, wait_until
from privileges import needs_namespaces
from task_pages import EARLIER, blocks, quoted

API = "--api unix:/run/leasehold/api.sock"
URL = "http://127.0.0.1:8080/cache"
FILES = "/var/cache/leasehold/ccache"
APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes --no-install-recommends --option Dpkg::Options::=--force-confold"
INSTALL_SECONDS = 120
SITE = "/etc/nginx/sites-available/leasehold"
SETTINGS = "/etc/leasehold/leasehold.yaml"
RELEASE = "0a86d5d2"


def commands(page, title):
    """The first block of commands in a section of a page."""
    text = (REPOSITORY / page).read_text()
    section = text.split(f"# {title}\n")[1].split("\n## ")[0]
    return re.search(r"^```(?:bash)?\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)[1]


@needs_namespaces
class FreshDebian(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = fresh_debian()

    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.packages = self.space / "packages"
        self.packages.mkdir()
        (self.packages / "leasehold_new.deb").write_bytes(built().read_bytes())
        self.machine = Machine(self.space, self.root, [f"--bind-ro={self.packages}:/packages"])

    def install(self, *packages):
        self.machine.check(f"{APT} install {' '.join(packages)}", INSTALL_SECONDS)

    def paste(self, block):
        self.machine.check("set -e; sudo() { \"$@\"; }\n" + block, INSTALL_SECONDS)

    def follow(self, page, title):
        (block,), _ = blocks(page, title)
        self.paste(block)

    def install_cache(self, package="/packages/leasehold_new.deb"):
        """The package with nginx, as the manual says."""
        self.install(package, "nginx")
        self.paste(commands("docs/nginx.md", "A cache with nginx"))

    def doctor(self):
        return self.machine.run(f"leasehold doctor {API}").stdout

    def wait_for_ticks(self):
        wait_until(lambda: {line[0] for line in self.doctor().splitlines()} == {"✓"}, lambda: f"only ticks ({self.doctor()})")

    def programs(self):
        """The command lines of all processes of Leasehold."""
        return self.machine.check("for id in $(pidof leasehold); do xargs -0 </proc/$id/cmdline; done").splitlines()

    def assert_eviction_deletes(self, key):
        self.assertIn(key, self.files())
        self.machine.check(f"leasehold evict {key} --cache ccache {API}")
        wait_until(lambda: key not in self.files(), lambda: f"the deletion of {key} ({self.doctor()})")

    def put(self, key):
        self.machine.check(f"curl --silent --show-error --fail --upload-file /etc/hostname {URL}/{key}")

    def entries(self):
        """The keys of the entries that live."""
        lines = self.machine.run(f"leasehold ls {API} --cache ccache").stdout.splitlines()
        return [line.split()[-1] for line in lines if line.startswith("live ")]

    def policy(self):
        return self.machine.check(f"leasehold show {API} --cache ccache --json")

    def wait_for_entry(self, key):
        wait_until(lambda: key in self.entries(), lambda: f"the registration of {key} ({self.entries()})")

    def files(self):
        return self.machine.run(f"find {FILES} -type f -not -path '*/.leasehold-trash/*' -printf '%P\\n'").stdout.split()

    def set_ttl(self, ttl):
        self.machine.check(f"sed -i 's/ttl: .*/ttl: {ttl}/' /etc/leasehold/leasehold.yaml")
        self.machine.check("systemctl reload leasehold-node")
        wait_until(lambda: f'"ttl":"{ttl}"' in self.policy(), "the reload of the policy")

    def test_a_cache_works_after_the_installation(self):
        self.install_cache()
        self.put("ab/cd")
        self.assertEqual(
            self.machine.check("cat /etc/hostname"), self.machine.check(f"curl --silent --show-error --fail {URL}/ab/cd"))
        self.wait_for_entry("ab/cd")
        self.wait_for_ticks()
        self.assertEqual(1, len(self.programs()), "one service does it all")

        self.set_ttl("2s")
        self.put("short/lived")
        self.wait_for_entry("short/lived")
        wait_until(lambda: self.files() == ["ab/cd"], lambda: f"the deletion of the expired file ({self.files()})")
        self.assertEqual("", self.machine.check("systemctl --failed --quiet"))

    def test_the_service_sees_a_disk_that_is_mounted_after_its_start(self):
        self.install("/packages/leasehold_new.deb")
        self.machine.check(f"mount -t tmpfs late-disk {FILES}")
        self.assertIn("late-disk", self.machine.check("cat /proc/$(pidof leasehold)/mounts"))

    def caller_of_approval(self, user, name):
        self.machine.check(f"systemd-run leasehold confirm ask {name} {API}")
        wait_until(lambda: name in self.machine.run(f"leasehold confirm ls {API}").stdout, "the question")
        self.machine.check(f"runuser -u {user} -- leasehold confirm approve {name} --by somebody")
        records = map(json.loads, self.machine.check(f"leasehold confirm ls --all --json {API}").splitlines())
        return next(one for one in records if one["id"] == name).get("caller")

    def assert_callers_are_named(self, unit):
        for user in ("ada", "bob"):
            self.machine.check(f"useradd --groups leasehold {user}")
            self.assertEqual(f"user {user}", self.caller_of_approval(user, f"for-{user}"))
        self.put("of/ada")
        self.wait_for_entry("of/ada")
        self.machine.check("runuser -u ada -- leasehold evict of/ada")
        wait_until(lambda: "user ada deleted it" in self.machine.run("leasehold why of/ada").stdout, "the deleter's name")

        self.machine.check(f"""
            set -e
            mkdir /etc/systemd/system/{unit}.service.d
            printf '[Service]\\nPrivateUsers=yes\\n' >/etc/systemd/system/{unit}.service.d/own.conf
            systemctl daemon-reload
            systemctl restart {unit}
        """)
        self.assertIsNone(self.caller_of_approval("ada", "hidden"))
        self.assertEqual("user root", self.caller_of_approval("root", "mapped"))

    def test_two_users_approve_and_each_record_names_the_right_one(self):
        self.install_cache()
        self.assert_callers_are_named("leasehold-node")

    def assert_is_on_disk(self, device):
        """Compares the files with those in a copy of the device, which lacks the kernel's cache as after a power cut."""
        image = self.space / "image"
        output("cp", "--sparse=always", self.space / "store", image)
        self.assertIn(run("e2fsck", "-y", "-E", "journal_only", image).returncode, (0, 1))
        files = {str(path.relative_to(device.folder)): path.read_text() for path in device.folder.glob("*/*")}
        self.assertIn("sidecar:", files["settings/leasehold.yaml"])
        self.assertIn("location", files["sites/leasehold"])
        self.assertEqual(files, {name: output("debugfs", "-R", f"cat {name}", image) for name in files})

    def test_settings_and_certificates_are_on_the_disk_when_their_command_ends(self):
        device = FailingDevice(self.space)
        options = [f"--bind-ro={self.packages}:/packages"]
        for name, place in (("settings", "/etc/leasehold"), ("sites", "/etc/nginx/sites-available")):
            (device.folder / name).mkdir()
            options.append(f"--bind={device.folder / name}:{place}")
        space = Workspace()
        self.addCleanup(space.close)
        self.machine = Machine(space, self.root, options)
        self.install("/packages/leasehold_new.deb")
        self.assert_is_on_disk(device)
        for command in ("init cache --service", "renew"):
            self.paste(re.search("sudo install .*", self.machine.check(f"leasehold cluster {command}"))[0])
            self.assert_is_on_disk(device)

    def reinstall(self):
        return self.machine.check("dpkg --install /packages/leasehold_new.deb 2>&1", INSTALL_SECONDS)

    def test_installing_again_refills_empty_settings_unless_they_may_have_been_the_users_own(self):
        self.install_cache()
        files = f"/etc/leasehold/* {SITE}"
        shipped = self.machine.check(f"tail -n +1 {files}")
        for emptied in (SETTINGS, files):
            self.machine.check(f"systemctl stop leasehold-node && truncate -s 0 {emptied}")
            self.assertIn(f"{SETTINGS} was empty", self.reinstall())
            self.assertEqual(shipped, self.machine.check(f"tail -n +1 {files}"))
            self.put("ab/cd")
            self.wait_for_entry("ab/cd")

        for emptied in (f"/etc/leasehold/janitor.env {SITE}", SETTINGS, f"/etc/leasehold/member.crt {files}"):
            self.machine.check(f"truncate -s 0 {emptied}")
            self.assertIn(" is empty. ", self.reinstall())
            self.assertEqual("", self.machine.check(f"cat {emptied}"))

    def test_uploads_while_the_node_is_stopped_are_adopted_and_a_hit_restores_a_file_of_nginx(self):
        self.install_cache()
        self.machine.check("systemctl stop leasehold-node")
        self.put("ab/cd/ef")
        self.machine.check("systemctl start leasehold-node")
        self.wait_for_entry("ab/cd/ef")

        self.set_ttl("2s")
        self.put("short/lived/file")
        wait_until(lambda: self.files() == ["ab/cd/ef"], lambda: f"the deletion of the expired file ({self.doctor()})")
        self.set_ttl("7d")
        self.machine.check(f"leasehold hit short/lived/file --cache ccache {API}")
        wait_until(lambda: "short/lived/file" in self.files(), lambda: f"the return of the file ({self.doctor()})")
        # nginx can use the folders that the node has made again.
        self.machine.check(f"curl --silent --show-error --fail {URL}/short/lived/file")
        self.put("short/lived/other/file")
        self.wait_for_entry("short/lived/other/file")
        self.assert_eviction_deletes("short/lived/other/file")

    def test_no_janitor_starts_for_the_folder_of_the_node_but_one_for_another_cache_adopts(self):
        self.install_cache()
        self.machine.check("systemctl enable --now leasehold-janitor@ccache")
        self.assertEqual(1, len(self.programs()))
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.wait_for_ticks()
        self.assert_eviction_deletes("ab/cd")

        self.machine.check("""
            set -e
            echo '    other: {ttl: 7d}' >>/etc/leasehold/leasehold.yaml
            systemctl restart leasehold-node
            install -d -o www-data -g www-data /var/cache/leasehold/other
            install -o www-data /etc/hostname /var/cache/leasehold/other/unreported
            systemctl enable --now leasehold-janitor@other
        """)
        wait_until(lambda: "unreported" in self.machine.run(f"leasehold ls {API} --cache other").stdout,
                   lambda: f"the adoption ({self.doctor()})")

    def test_an_upgrade_changes_no_setting_and_restarts_all_services(self):
        self.install_cache(f"/packages/{released(self.packages, RELEASE).name}")
        self.follow(EARLIER, "A separate janitor")
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        policy = json.loads(self.policy())["policy"]
        settings = f"tail -n +1 /etc/leasehold/* /etc/nginx/sites-enabled/leasehold; stat -c '%U %G %a' {FILES}"
        before = self.machine.check(settings), sorted(self.programs())
        processes = self.machine.check("pidof leasehold").split()

        self.install("/packages/leasehold_new.deb")
        self.machine.check("systemctl restart nginx")
        self.assertFalse(set(processes) & set(self.machine.check("pidof leasehold").split()), "all of them run the new version")
        self.assertEqual(before, (self.machine.check(settings), sorted(self.programs())))
        self.assertEqual(policy, json.loads(self.policy())["policy"], "an upgrade brings no new way to delete")
        self.put("ef/gh")
        self.wait_for_entry("ef/gh")
        self.assertEqual(["ab/cd", "ef/gh"], self.entries())
        self.assert_eviction_deletes("ef/gh")
        self.assert_purge_leaves_nothing()

    def test_the_manual_leads_from_one_service_to_a_separate_janitor(self):
        self.install_cache()
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.follow(EARLIER, "A separate janitor")
        self.assertEqual(2, len(self.programs()))
        self.put("ef/gh")
        self.wait_for_entry("ef/gh")
        self.wait_for_ticks()
        for key in ("ab/cd", "ef/gh"):
            self.assert_eviction_deletes(key)

    def test_a_first_installation_beside_cached_files_leaves_them_alone(self):
        self.machine.check(f"install -d -o www-data -g www-data {FILES} && install -o www-data /etc/hostname {FILES}/unreported")
        self.install_cache()
        self.machine.check("systemctl enable --now leasehold-janitor@ccache")
        self.paste(quoted("docs/reference/logs-and-janitor.md", "usermod") + "; systemctl restart nginx")
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.assertEqual(["ab/cd"], self.entries())
        self.assertNotIn("--adopt-every", str(self.programs()))
        self.assert_eviction_deletes("ab/cd")

    def test_removal_keeps_the_data_and_purge_leaves_nothing(self):
        self.install_cache()
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.machine.check(f"{APT} remove leasehold", INSTALL_SECONDS)
        self.assertEqual("", self.machine.run("pidof leasehold").stdout)
        self.machine.check("systemctl restart nginx")
        self.assertEqual(["ab/cd"], self.files())
        self.install("/packages/leasehold_new.deb")
        self.assertEqual(["ab/cd"], self.entries())
        self.assert_purge_leaves_nothing()

    def assert_purge_leaves_nothing(self):
        self.machine.check(quoted("docs/install.md", "purge", {"apt-get": APT}), INSTALL_SECONDS)
        self.machine.check("systemctl restart nginx")
        self.assertEqual("", self.machine.check("find / -xdev -name '*leasehold*' -not -path '/packages*' -not -path '/proc/*'"))
        self.assertEqual("", self.machine.run("getent passwd leasehold; getent group leasehold leasehold-cache").stdout)

    def test_the_sidecar_works_on_an_existing_etcd(self):
        self.install_cache()
        self.machine.check(quoted("docs/reference/etcd.md", "systemctl disable"))
        self.install("etcd-server")
        self.machine.check(quoted("docs/reference/etcd.md", "systemctl enable"))
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.assert_eviction_deletes("ab/cd")
        self.assert_callers_are_named("leasehold-sidecar")


if __name__ == "__main__":
    unittest.main()
