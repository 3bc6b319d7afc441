"""The package on a fresh Debian 12 with a real systemd and without Swift: installation, reload, upgrade, removal."""

import os
import re
import unittest

from booted_machine import Machine
from debian_package import built, changed, fresh_debian, output
from harness import REPOSITORY, Workspace, wait_until

API = "--api unix:/run/leasehold/api.sock"
URL = "http://127.0.0.1:8080/cache"
FILES = "/var/cache/leasehold/ccache"
APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes --no-install-recommends --option Dpkg::Options::=--force-confold"
INSTALL_SECONDS = 120
# The released version has no package: one copies its units and settings.
RELEASE = "a8973e8"


def commands(page, title):
    """The commands to paste in a section of a page."""
    section = (REPOSITORY / page).read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]
    return "\n".join(re.findall(r"^```bash\n(.*?)^```$", section, re.MULTILINE | re.DOTALL))


@unittest.skipUnless(os.geteuid() == 0, "only root can start a system in a container")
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

    def install_cache(self, package="/packages/leasehold_new.deb"):
        """The package with nginx, as docs/deploying.md says."""
        self.install(package, "nginx")
        self.machine.check("sudo() { \"$@\"; }\n" + commands("docs/deploying.md", "A cache with nginx"), INSTALL_SECONDS)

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
        # Every check is passed, also that of the janitor, which is said to be connected when its unit has started.
        checked = self.machine.check(f"leasehold doctor {API}")
        self.assertEqual({"✓"}, {line[0] for line in checked.splitlines()}, checked)

        self.set_ttl("2s")
        self.put("short/lived")
        self.wait_for_entry("short/lived")
        wait_until(lambda: self.files() == ["ab/cd"], lambda: f"the deletion of the expired file ({self.files()})")
        self.assertEqual("", self.machine.check("systemctl --failed --quiet"))

    def test_an_upgrade_keeps_entries_and_settings(self):
        def edit(root):
            """As in the releases, the settings are a conffile, and have no floor of free space."""
            settings = (root / "usr/share/leasehold/leasehold.yaml").read_text()
            (root / "etc/leasehold/leasehold.yaml").write_text(re.sub(r" *size: .*\n", "", settings))
            with open(root / "DEBIAN/conffiles", "a") as conffiles:
                conffiles.write("/etc/leasehold/leasehold.yaml\n")
            for name in ("leasehold/leasehold.yaml", "nginx/sites-available/leasehold"):
                path = root / "etc" / name
                path.write_text(path.read_text() + "# of the older version\n")

        changed(self.packages, "0.0.1", edit)
        self.install_cache("/packages/leasehold-0.0.1.deb")
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        processes = self.machine.check("pidof leasehold").split()

        self.install("/packages/leasehold_new.deb")
        self.assertFalse(set(processes) & set(self.machine.check("pidof leasehold").split()), "all of them run the new version")
        self.assertNotIn('"size"', self.policy(), "an upgrade brings no new way to delete")
        self.assertEqual(["ab/cd"], self.entries())
        self.assertIn("of the older version", self.machine.check("tail -n 1 /etc/leasehold/leasehold.yaml"), "it stays")
        self.assertNotIn("of the older version", self.machine.check("tail -n 1 /etc/nginx/sites-available/leasehold"))
        self.put("ef/gh")
        self.wait_for_entry("ef/gh")
        self.assertEqual({"✓"}, {line[0] for line in self.machine.check(f"leasehold doctor {API}").splitlines()})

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

        self.machine.check(f"{APT} purge leasehold", INSTALL_SECONDS)
        self.machine.check("systemctl restart nginx")
        self.assertEqual("", self.machine.check("find / -xdev -name '*leasehold*' -not -path '/packages*' -not -path '/proc/*'"))
        self.assertEqual("", self.machine.run("getent passwd leasehold; getent group leasehold").stdout)

    def test_the_sidecar_works_on_an_existing_etcd(self):
        self.install_cache()
        self.machine.check("systemctl disable --now leasehold-node")
        self.install("etcd-server")
        self.machine.check("systemctl enable --now leasehold-sidecar")
        wait_until(
            lambda: "janitor-ccache is connected" in self.machine.run(f"leasehold doctor {API}").stdout, "the janitor's return")
        self.put("ab/cd")
        self.wait_for_entry("ab/cd")
        self.machine.check(f"leasehold evict ab/cd --cache ccache {API}")
        wait_until(lambda: self.files() == [], "the deletion of the evicted file")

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

        self.machine.check("sudo() { \"$@\"; }\n" + commands("docs/upgrading.md", "From an installation by hand"), INSTALL_SECONDS)
        self.assertEqual("/usr/bin/leasehold", self.machine.check(program).strip())
        self.assertEqual(["ab/cd"], self.entries())
        self.machine.check(f"leasehold evict ab/cd --cache ccache {API}")
        gone = "test ! -e /var/cache/build/cache/ab/cd"
        wait_until(lambda: self.machine.run(gone).returncode == 0, "the deletion of the evicted file")


if __name__ == "__main__":
    unittest.main()
