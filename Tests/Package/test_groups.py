"""Who gets the service's sockets: the package with nginx, on a copy of this machine with a real systemd."""

import json
import re
import unittest

from booted_machine import Machine
from debian_package import built, released
from harness import Workspace, wait_until
from privileges import needs_namespaces
from task_pages import EARLIER, blocks, filled, quoted

INSTALL_SECONDS = 120
# This release has one group for the files and the sockets.
RELEASE = "35b4a173"
CACHES = "/var/cache/leasehold"
GROUPS = f"cat /etc/group; find {CACHES} -printf '%p %u %g %m\\n' | sort"
AS_WEB_USER = "runuser -u www-data -- curl -fsS --unix-socket /run/leasehold/api.sock"


@needs_namespaces
class Groups(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)
        self.packages = self.space / "packages"
        self.packages.mkdir()
        self.machine = Machine(self.space, options=[f"--bind-ro={self.packages}:/packages", f"--bind-ro={built()}:/new.deb"])
        self.machine.install("nginx")
        # The copy has this machine's users.
        self.machine.run("dpkg --purge leasehold")

    def paste(self, block):
        return self.machine.check("set -e; sudo() { \"$@\"; }\n" + block, INSTALL_SECONDS)

    def install(self, package="/new.deb"):
        said = self.paste(f"dpkg --install {package}")
        self.paste(blocks("docs/nginx.md", "A cache with nginx")[0][0].partition("\n")[2])
        return said

    def findings(self):
        return json.loads(self.machine.run("leasehold doctor --json").stdout)["findings"]

    def assert_only_ticks(self):
        wait_until(lambda: {one["mark"] for one in self.findings()} == {"well"}, lambda: f"only ticks ({self.findings()})")

    def upload(self, key):
        self.paste(f"curl -fsS --upload-file /etc/hosts http://127.0.0.1:8080/cache/{key}")
        wait_until(lambda: re.search(f"(?m)^live .* {key}$", self.machine.run("leasehold ls --cache ccache").stdout),
                   lambda: f"the entry of {key} ({self.findings()})")

    def evict(self, key):
        self.paste(f"leasehold evict --cache ccache {key}")
        wait_until(lambda: self.machine.run(f"test -e {CACHES}/ccache/{key}").returncode == 1,
                   lambda: f"the deletion of {key} ({self.findings()})")

    def assert_web_user_is_kept_out(self):
        self.paste("""curl -fsS --unix-socket /run/leasehold/api.sock -X PUT s/v1/confirmations/d -d '{"timeout":"1h"}'""")
        for path in ("confirmations/d/approve", "pipelines/p/cancel"):
            self.assertIn("connect", self.machine.run(f"{AS_WEB_USER} -X POST s/v1/{path}").stderr)
        self.assertEqual("open", json.loads(self.paste("leasehold confirm ls --json"))["state"])
        self.assertEqual("", self.paste("for file in /run/leasehold/*; do runuser -u www-data -- test ! -w $file; done"))

    def test_a_new_installation_gives_nginx_the_files_and_only_recipes_give_it_the_sockets(self):
        self.install()
        self.assert_web_user_is_kept_out()
        self.upload("ab/cd/ef")
        self.evict("ab/cd/ef")
        self.paste(filled(blocks(EARLIER, "A shared folder")[0][0], {"100GB": "1MB"}))
        self.paste(f"runuser -u www-data -- touch {CACHES}/builds/object")
        self.assert_only_ticks()

        self.paste("dpkg --install /new.deb")
        self.assert_web_user_is_kept_out()

        (proxy,), (locations,) = blocks("docs/security.md", "Behind a reverse proxy")
        self.paste(filled(proxy, {"passwd -6": "passwd -6 secret"}))
        self.paste(f"cat >/etc/nginx/conf.d/page.conf <<'END'\nserver {{ listen 127.0.0.1:8081;\n{locations}}}\nEND")
        self.paste("systemctl restart nginx")
        approval = "-X POST -u ada:secret -H 'Sec-Fetch-Site: same-origin' 127.0.0.1:8081/leasehold/v1/confirmations/d/approve"
        self.assertEqual("approved", json.loads(self.paste(f"curl -fsS {approval}"))["state"])
        self.assert_only_ticks()

        self.paste("dpkg --purge leasehold")
        self.assertNotIn("leasehold", self.paste("cat /etc/group"))

    def test_the_recipe_for_a_separate_janitor_lets_nginx_report(self):
        self.install()
        self.upload("ab/cd")
        self.paste(blocks(EARLIER, "A separate janitor")[0][0])
        self.upload("ef/gh")
        self.evict("ab/cd")
        self.assert_only_ticks()

    def test_an_installation_beside_cached_files_says_how_nginx_can_report(self):
        self.paste(f"install -d -o www-data {CACHES}/ccache; install -o www-data /etc/hosts {CACHES}/ccache/old")
        said = self.install()
        self.assert_web_user_is_kept_out()
        command = quoted("docs/reference/logs-and-janitor.md", "usermod")
        self.assertIn(command.removeprefix("sudo "), said)
        self.paste(f"{command}; systemctl restart nginx; systemctl start leasehold-janitor@ccache")
        self.upload("ab/cd")
        self.evict("ab/cd")

    def test_an_upgrade_changes_no_group_and_the_commands_of_the_doctor_do(self):
        self.install(f"/packages/{released(self.packages, RELEASE).name}")
        self.upload("ab/old")
        self.paste("useradd --groups leasehold builder")
        before = self.paste(GROUPS)
        self.paste("dpkg --install /new.deb")
        self.assertEqual(before, self.paste(GROUPS))
        self.paste(f"{AS_WEB_USER} s/v1/status")

        (note,) = wait_until(lambda: [one for one in self.findings() if "www-data" in one["text"]], "the note")
        self.assertEqual("note", note["mark"])
        self.assertIn("www-data", self.machine.run("leasehold doctor --api unix:/run/leasehold/api.sock").stdout)
        for command in re.findall("`(.*?)`", note["remedy"]):
            self.paste(command)
        self.paste("systemctl restart nginx")
        self.assert_web_user_is_kept_out()
        self.paste(f"runuser -u builder -- touch {CACHES}/ccache/ab/of-builder")
        self.upload("ab/new/file")
        for key in ("ab/old", "ab/new/file"):
            self.evict(key)
        self.assert_only_ticks()


if __name__ == "__main__":
    unittest.main()
