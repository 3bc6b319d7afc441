"""CI runners as they are installed: the command that `scan` prints, the service, and what a job can leave."""

import json
import os
import shutil
import unittest
from pathlib import Path

from booted_machine import Machine
from folder_site import DAY, TRASH, Folder, as_user, names, needs_root
from harness import leasehold, wait_until
from runner_layouts import GitHub, GitLab, Jenkins
from task_pages import blocks

MIB = 1 << 20


class Site(Folder):
    def sh(self, script):
        return self.run_as_user("bash", "-ec", script).stdout

    def follow_scan(self, gone, kept):
        self.environment["PATH"] = f"{Path(leasehold()).parent}:{self.environment['PATH']}"
        rows = [json.loads(line) for line in self.sh("leasehold scan --json").splitlines()]
        (command,) = {row["command"] for row in rows if "leasehold watch" in row["command"]}
        self.server = self.background("bash", "-c", f"{command} --yes")
        self.wait_gone(gone)
        self.wait(lambda: self.sh("leasehold doctor >/dev/null 2>&1 && echo well || :"), lambda: self.sh("leasehold doctor || :"))
        self.assertEqual(kept, self.present(kept))
        return command


@needs_root
class Scan(Site):
    def setUp(self):
        super().setUp()
        self.mount("relatime,size=40M", at=self.home)

    def test_gitlabs_archives_go_for_space_before_a_newer_workspace(self):
        runner = GitLab(self.home)
        self.sh(runner.install() + runner.past_job("old", 30) + runner.past_job("app", 1))
        self.write([runner.archive("old"), runner.archive("old").with_name("metadata.json")], 17 * MIB, age=3 * DAY)
        kept = [runner.workspace("app"), runner.archive("app"), *self.write([self.home / ".npmrc"])]
        self.follow_scan([runner.archive("old"), runner.workspace("old")], kept)

    def test_gitlabs_cache_is_watched_before_a_job_has_made_it(self):
        runner = GitLab(self.home)
        self.sh(runner.install() + runner.past_job("old", 30) + "rm -r ~/cache")
        self.follow_scan([runner.workspace("old")], [self.home / "cache"])

    def test_a_runner_that_is_unpacked_in_the_home(self):
        runner = GitHub(self.home)
        runner.folder = self.home
        runner.work = self.home / "_work"
        self.sh(runner.install() + runner.past_job("old", 30))
        self.follow_scan([runner.workspace("old")], runner.own_files())

    def test_an_agent_whose_folder_is_the_home(self):
        runner = Jenkins(self.home)
        runner.folder = self.home / "workspace"
        self.sh(runner.install() + runner.past_job("old", 30))
        self.follow_scan([runner.workspace("old")], runner.own_files())

    def check_work_elsewhere(self, work, connect=""):
        runner = GitHub(self.home)
        self.sh(runner.install())
        runner.work = work
        self.mount("relatime,size=40M", at=work)
        self.sh(runner.past_job("old", 30) + f"find {work} -exec touch -d '30 days ago' {{}} +; cd {runner.folder}; {connect}")
        self.watch(root=runner.folder, ttl="7d")
        self.wait_for_finding("folder", f"fault: {runner.folder}: the runner has its workspaces in {work}")
        self.server.stop()
        self.run_as_user(leasehold(), "watch", runner.folder, "--uninstall")
        self.follow_scan([runner.workspace("old")], runner.own_files())

    def test_work_behind_a_link(self):
        self.check_work_elsewhere(self.space / "disk", f"ln -s {self.space}/disk _work")

    def test_work_by_the_runners_settings(self):
        self.check_work_elsewhere(self.space / "disk", f"""echo '\ufeff{{"workFolder": "{self.space}/disk"}}' >.runner""")

    def test_a_job_cannot_get_a_path_of_another_user_into_the_command(self):
        runner = GitHub(self.home)
        self.sh(runner.install() + runner.past_job("old", 30))
        own = self.home / "new/work"
        for path in (own, "/var/lib/not-installed-yet"):
            self.sh(f"""echo '{{"workFolder": "{path}"}}' >{runner.folder}/.runner""")
            self.assertEqual(path == own, f" {path} && " in self.sh(f"{leasehold()} scan --json"), path)

    def test_work_on_a_mount(self):
        self.check_work_elsewhere(self.home / "actions-runner/_work")


class Leftovers(Site):
    def install(self):
        runner = GitHub(self.home)
        self.root = runner.folder
        self.sh(runner.install())
        return runner

    def test_old_logs_go_in_a_new_set_up_and_doctor_names_what_stays(self):
        self.install()
        kept = self.write(["externals.2.300.0/node", "_work/_update/externals/node"], 2 * MIB, age=30 * DAY)
        logs = self.write(["_diag/Worker_20260101-000000-utc.log"], age=30 * DAY)
        self.run_as_user(leasehold(), "clean", self.root, "--yes")
        self.assertEqual(logs, self.present(logs))
        self.watch("--min-free=1MB", ttl="1s")
        self.wait_gone(logs)
        self.wait_for_finding("folder", "externals.2.300.0 stays", "_update stays", "2.0 MiB")
        self.server.stop()
        (self.server.data / "profiles-actions-runner").write_text("0.6")
        self.write(logs, age=30 * DAY)
        self.watch(ttl="1s")
        self.stay(logs + kept, ttls=0.8)

    def test_new_data_does_not_change_the_rules_of_a_folder(self):
        runner = self.install()
        self.watch().stop()
        mark = next((self.root / TRASH).glob("rules-*"))
        for name, is_cleaned in ((mark.name, True), (None, True), ("rules-0.5", False)):
            mark.unlink()
            if name:
                self.write([mark.with_name(name)], 0)
            shutil.rmtree(self.server.data)
            self.sh(runner.past_job("old", 30))
            self.watch(ttl="1s", hold="0s")
            if is_cleaned:
                self.wait_gone([runner.workspace("old")])
            else:
                self.wait_for_finding("folder", "earlier versions have kept")
            self.server.stop()

    def test_azures_agent_is_not_githubs_runner(self):
        self.root = self.folder(self.home / "agent/_work")
        tool = self.write(["_tool/node/20.1.0/x64.complete", "_tool/node/20.1.0/x64/bin/node"], age=30 * DAY)
        self.write(["_temp/a", "1/s/.git/HEAD", "../.agent"], age=30 * DAY)
        for root in (self.root.parent, self.root, self.root / "_tool"):
            self.assertNotIn("GitHub", self.run_as_user(leasehold(), "clean", root, "--yes", "--list").stdout)
        self.watch("--unit=marker=.git", ttl="1s", delete_checkouts="true")
        self.wait_gone(["1/s"])
        self.assertNotIn("leave out", self.findings("folder"))
        self.assertEqual(tool, self.present(tool))

    def test_any_checkout_has_the_default_hold(self):
        self.watch("--unit=marker=.git", "--max-size=1MB", ttl="7d", delete_checkouts="true")
        self.stay(self.write(["a/build/.git/HEAD", "a/build/output"], MIB), ttls=1)
        self.assertIn("within `hold`", self.command("why", self.root / "a/build"))

    def test_a_pipe_a_deep_trash_and_a_huge_list_stop_nothing(self):
        self.watch().stop()
        self.addCleanup(self.sh, f"rm -rf {self.root}/{TRASH}/deep*")
        self.sh(f"mkdir ~/.config; mkfifo ~/.config/user-dirs.dirs; truncate -s 1G {self.root}/{TRASH}/paths-1")
        with as_user():
            folder = os.open(self.root / TRASH, os.O_RDONLY)
            for _ in range(3_000):
                os.mkdir("deep", dir_fd=folder)
                inner = os.open("deep", os.O_RDONLY, dir_fd=folder)
                os.close(folder)
                folder = inner
            os.close(folder)
        self.watch(ttl="1s")
        self.wait_gone(self.write(names("blob", 3)))
        for words in ("user-dirs.dirs is not a small, ordinary file", "more than 400 folders deep", "paths-1: File too large"):
            self.assertIn(words, self.server.text())


@needs_root
class UnderSystemd(Folder):
    def test_an_administrator_installs_it_for_the_runners_user_and_then_for_root(self):
        (for_user, for_root), _ = blocks("docs/runners.md", "Run it as a service")
        machine = Machine(self.space, options=[f"--bind-ro={Path(leasehold()).resolve()}:/usr/local/bin/leasehold"])
        runner = GitHub(Path("/srv/ci"))
        machine.check("""set -e
            for user in ada ci; do if getent passwd $user; then userdel $user; fi; done
            useradd --no-log-init ada; echo 'ada ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ada
            useradd --no-log-init --create-home --home-dir /srv/ci --shell /bin/bash ci
            mount -t tmpfs -o size=50M,uid=ci,mode=755 disk /srv/ci""")

        def as_account(name, script):
            return machine.check(f"cd /; setpriv --reuid {name} --regid {name} --init-groups bash -e <<'END'\n{script}\nEND")

        def wait_for_health(prefix):
            wait_until(lambda: machine.run(f"{prefix} leasehold doctor").returncode == 0,
                       lambda: machine.run(f"{prefix} leasehold doctor").stdout, interval=0.5)

        as_account("ci", runner.install() + runner.past_job("app", days=1))
        as_account("ada", for_user)
        wait_for_health("sudo -iu ci")
        self.assertIn("/etc/systemd/system/", as_account("ada", for_root))
        unit = "leasehold-watch-actions-runner"
        machine.check(f"systemctl is-enabled {unit} && systemctl stop {unit}")
        self.assertIn(f"`systemctl status {unit}", machine.run("sudo leasehold doctor 2>&1").stdout)
        machine.check(runner.past_job("old", days=3, megabytes=45) + f"systemctl start {unit}")
        wait_until(lambda: int(machine.check("df -BM --output=avail /srv/ci | tr -dc 0-9")) >= 10, "the minimum", interval=0.5)
        wait_for_health("sudo")
        machine.check(f"cat {runner.folder}/.credentials {runner.workspace('app')}/README")
        as_account("ada", "sudo leasehold watch ~ci/actions-runner --uninstall")
        self.assertEqual("", machine.check("find /etc/systemd/system /srv/ci -name 'leasehold-watch*'"))


if __name__ == "__main__":
    unittest.main()
