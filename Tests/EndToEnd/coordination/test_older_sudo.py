"""A stop reaches root's command under sudo 1.9.5, which ignores a signal from its own process group."""

import signal
import unittest

import debian_programs
from harness import run
from privileges import needs_namespaces
from shell_job import TOOL
from test_sudo import ENTER
from test_wrapped_commands import SCRIPT, TIMEOUT, WithNode

# Only the job's own mounts have this sudo, and give it root's rights.
INSTALL = """
mount -t overlay -o lowerdir={files}/usr/lib:/usr/lib overlay /usr/lib
mount -t tmpfs tmpfs {folder}
install -m 4755 {files}/usr/bin/sudo {folder}
PATH={folder}:$PATH
"""
# It signals its process group at SIGUSR1, as a script's `trap 'kill 0' EXIT` does.
PARENT_SCRIPT = ["sh", "-c", """trap : TERM; trap 'kill 0' USR1; "$@" & wait; wait; wait""", "-"]
# The guard repeats the signal of `timeout` after a minute.
STOP_SECONDS = 75


@needs_namespaces
class OlderSudo(WithNode):
    def setUp(self):
        super().setUp()
        files = debian_programs.of_debian_11(["sudo"])
        (files / "usr/bin/sudo").chmod(0o755)
        folder = self.space / "bin"
        folder.mkdir()
        script = INSTALL.format(files=files, folder=folder) + ENTER
        self.as_user = ["unshare", "-m", "--propagation", "private", "sh", "-ec", script, "-"]
        self.space.path.chmod(0o755)
        self.node.api_path.chmod(0o777)

    def test_a_signal_from_within_the_process_group_stops_roots_command(self):
        self.assertIn("version 1.9.5", run(*self.as_user, "sudo", "--version").stdout)
        cases = {
            "timeout": (TIMEOUT, signal.SIGALRM, ["lock"], f"exec sudo {TOOL} a"),
            "timeout-script": (TIMEOUT, signal.SIGALRM, ["elect", "lock"], f"sudo {SCRIPT}"),
            "kill-0": (PARENT_SCRIPT, signal.SIGUSR1, ["lock"], f"exec sudo {TOOL} a")}
        jobs = []
        for name, (caller, number, stack, script) in cases.items():
            wrapper = [word for command in stack for word in self.wrapper([command], f"{name}-{command}")]
            job = self.start(name, [*self.as_user, *caller, *wrapper], script)
            job.await_file("a.pid")
            job.signal(number)
            jobs.append(job)
        for job in jobs:
            self.assertEqual("SIGTERM", job.await_file("a.signals", STOP_SECONDS), job.folder.name)
            job.finish_tools()
            job.await_file("status")
        self.assert_no_lock_and_no_fault()


if __name__ == "__main__":
    unittest.main()
