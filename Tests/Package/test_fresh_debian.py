"""The package on a fresh Debian 12 with a real systemd and without Swift: installation, reload, upgrade, removal."""

import json
import re
import unittest

from booted_machine import Machine
from debian_package import built, fresh_debian, output, released
from failing_device import FailingDevice
from harness import REPOSITORY, Workspace, run, wait_until
from privileges import needs_namespaces
from task_pages import blocks, quoted

API = "--api unix:/run/leasehold/api.sock"
URL = "http://127.0.0.1:8080/cache"
FILES = "/var/cache/leasehold/ccache"
APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes --no-install-recommends --option Dpkg::Options::=--force-confold"
INSTALL_SECONDS = 120
SITE = "/etc/nginx/sites-available/leasehold"
SETTINGS = "/etc/leasehold/leasehold.yaml"
# This release has no package: one copies its units and settings.
RELEASE = "a8973e8"
PACKAGED_RELEASE = "5c15c3d8"


def commands(page, title, commit=None):
    """The first block of commands in a section of a page."""
    text = output("git", "-C", REPOSITORY, "show", f"{commit}:{page}") if commit else (REPOSITORY / page).read_text()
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

    def install_cache(self, package="/packages/leasehold_new.deb", manual=None):
        """The package with nginx, as the manual says, or said in the commit `manual`."""
        self.install(package, "nginx")
        self.paste(commands("docs/deploying.md" if manual else "docs/nginx.md", "A cache with nginx", manual))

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

    def test_the_commands_of_the_release_start_no_second_janitor_but_one_for_another_cache_adopts(self):
        self.install_cache(manual=PACKAGED_RELEASE)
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

    def test_an_upgrade_changes_no_setting_and_the_manual_leads_to_one_service(self):
        self.install_cache(f"/packages/{released(self.packages, PACKAGED_RELEASE).name}", manual=PACKAGED_RELEASE)
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.machine.check(f"install -o www-data /etc/hostname {FILES}/unreported")
        settings = f"tail -n +1 /etc/leasehold/* /etc/nginx/sites-enabled/leasehold; stat -c '%U %G %a' {FILES}"
        before = self.machine.check(settings), sorted(self.programs())
        processes = self.machine.check("pidof leasehold").split()

        self.install("/packages/leasehold_new.deb")
        self.machine.check("systemctl restart nginx")
        self.assertFalse(set(processes) & set(self.machine.check("pidof leasehold").split()), "all of them run the new version")
        self.assertEqual(before, (self.machine.check(settings), sorted(self.programs())))
        self.assertNotIn('"size"', self.policy(), "an upgrade brings no new way to delete")
        self.put("ef/gh")
        self.wait_for_entry("ef/gh")
        self.assertEqual(["ab/cd", "ef/gh"], self.entries())
        self.assert_eviction_deletes("ef/gh")

        self.follow("docs/reference/early-releases.md", "Let the node watch the folder")
        self.assertEqual(1, len(self.programs()))
        self.put("ab/new/file")
        for key in ("unreported", "ab/new/file"):
            self.wait_for_entry(key)
        # The release's open port is a note, and no fault.
        wait_until(lambda: self.machine.run(f"leasehold doctor {API}").returncode == 0, lambda: f"no fault ({self.doctor()})")
        for key in ("ab/cd", "unreported", "ab/new/file"):
            self.assert_eviction_deletes(key)
        self.assert_purge_leaves_nothing()

    def test_the_manual_leads_from_one_service_to_a_separate_janitor(self):
        self.install_cache()
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.follow("docs/install.md", "A separate janitor")
        self.assertEqual(2, len(self.programs()))
        self.put("ef/gh")
        self.wait_for_entry("ef/gh")
        self.wait_for_ticks()
        for key in ("ab/cd", "ef/gh"):
            self.assert_eviction_deletes(key)

    def test_a_first_installation_beside_cached_files_leaves_them_alone(self):
        self.machine.check(f"install -d -o www-data -g www-data {FILES} && install -o www-data /etc/hostname {FILES}/unreported")
        self.install_cache(manual=PACKAGED_RELEASE)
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
        self.machine.check(quoted("docs/install.md", "systemctl disable"))
        self.install("etcd-server")
        self.machine.check(quoted("docs/install.md", "systemctl enable"))
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.assert_eviction_deletes("ab/cd")
        self.assert_callers_are_named("leasehold-sidecar")

    def test_an_installation_by_hand_goes_on_and_moves_to_the_package(self):
        self.install("nginx", "adduser", "libnghttp2-14", "liblmdb0", "libmimalloc2.0", "libssl3", "libyaml-0-2")
        release = self.space / "packages" / "release"
        release.mkdir()
        for name in ("node.yaml", "nginx-cache.conf", "systemd/leasehold-node.service", "systemd/leasehold-janitor@.service"):
            text = output("git", "-C", REPOSITORY, "show", f"{RELEASE}:Config/{name}")
            (release / name.rpartition("/")[2]).write_text(text)
        output("dpkg-deb", "--extract", built(), self.space / "extracted")
        (self.space / "extracted" / "usr" / "bin" / "leasehold").rename(release / "leasehold")
        self.machine.check("""
            set -e
            cd /packages/release
            useradd --system leasehold
            usermod -aG leasehold www-data
            install -d -o www-data /var/cache/build/cache
            install -D -t /usr/local/bin leasehold
            cp leasehold-*.service /etc/systemd/system/
            cp nginx-cache.conf /etc/nginx/conf.d/
            install -D -m 644 node.yaml /etc/leasehold/node.yaml
            cd /etc/leasehold
            echo ROOT=/var/cache/build/cache >janitor-ccache.env
            leasehold pki init --dir pki
            leasehold pki issue --dir pki --name node --server --client --host 127.0.0.1
            chown -R leasehold: pki
            systemctl daemon-reload
            systemctl enable --now leasehold-node leasehold-janitor@ccache
            systemctl restart nginx
        """)
        wait_until(lambda: self.machine.run("test -S /run/leasehold/hits.sock").returncode == 0, "the node's start")
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")

        self.install("/packages/leasehold_new.deb")
        program = "readlink /proc/$(systemctl show --property MainPID --value leasehold-node)/exe"
        self.assertEqual("/usr/local/bin/leasehold", self.machine.check(program).strip())
        self.assertEqual(["ab/cd"], self.entries())

        self.follow("docs/reference/early-releases.md", "From an installation by hand")
        self.assertNotIn("--adopt-every", str(self.programs()))
        self.assertEqual("/usr/bin/leasehold", self.machine.check(program).strip())
        self.assertEqual(["ab/cd"], self.entries())
        self.machine.check(f"leasehold evict ab/cd --cache ccache {API}")
        gone = "test ! -e /var/cache/build/cache/ab/cd"
        wait_until(lambda: self.machine.run(gone).returncode == 0, "the deletion of the evicted file")


if __name__ == "__main__":
    unittest.main()
