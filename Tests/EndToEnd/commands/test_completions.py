"""`leasehold completions`: real shells complete commands, options, their values, files and folders."""

import os
import pty
import re
import select
import time
import unittest

from harness import Workspace, leasehold, patient, run, spawn

# Typed, and what a Tab makes of it. In the folder are ca.crt, a folder capital, and nothing else.
CASES = [
    ("jan", "janitor"),
    ("pki ins", "pki inspect"),
    ("completions f", "completions fish"),
    ("node --quota-back", "node --quota-backend-bytes"),
    ("sidecar --dial", "sidecar --dial-timeout"),
    ("pki issue --ho", "pki issue --host"),
    ("node --data-dir ca", "node --data-dir capital/"),
    ("node --cert-file ca.", "node --cert-file ca.crt"),
    ("node --cert-file=ca.", "node --cert-file=ca.crt"),
    ("janitor --root ca", "janitor --root capital/"),
    ("node --log-level de", "node --log-level debug"),
    ("node --log-level=de", "node --log-level=debug"),
    ("snapshot status ca.", "snapshot status ca.crt"),
    ("node --name ca.", "node --name ca."),
    ("lock x -- pkill-of-nob", "lock x -- pkill-of-nobody"),
]
SHELLS = {
    "bash": (["bash", "--norc", "--noprofile", "-i"], "source {folder}/bash"),
    "zsh": (["zsh", "-f", "-i"], "source {folder}/zsh-start; source {folder}/zsh"),
    # As a package installs it.
    "zsh by itself": (["zsh", "-f", "-i"], "fpath=({folder}/functions $fpath); source {folder}/zsh-start"),
    "fish": (["fish", "--no-config", "--interactive"], "source {folder}/fish"),
}
CONTROL = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\x1b\][^\x07]*\x07|\x1b[()][AB0]|\x1b[=>]|\r")
TO_LINE_START = "\x01"


class Shell:
    """An interactive shell in a terminal."""

    def __init__(self, space, command, folder):
        self._terminal, inner = pty.openpty()
        self._text = ""
        environment = {
            **os.environ, "TERM": "xterm", "HOME": str(space), "LC_ALL": "C.UTF-8", "PATH": f"{folder}/bin:{os.environ['PATH']}"}
        self.process = spawn(
            ["setsid", "--ctty", "--wait", *command], space / "shell.log", stdin=inner, stdout=inner, env=environment,
            cwd=space / "here")
        os.close(inner)

    def send(self, text):
        os.write(self._terminal, text.encode())

    def line(self, marker, seconds=30):
        """The next line of output that begins with the marker, without it."""
        end = time.monotonic() + patient(seconds)
        while True:
            found = re.search(rf"^{re.escape(marker)}(.*)\n", CONTROL.sub("", self._text), re.MULTILINE)
            if found:
                self._text = ""
                return found[1].strip()
            if not select.select([self._terminal], [], [], max(0, end - time.monotonic()))[0]:
                raise AssertionError(f"no line {marker!r} came; the shell printed:\n{CONTROL.sub('', self._text)[-2000:]}")
            self._text += os.read(self._terminal, 65_536).decode(errors="replace")

    def stop(self):
        self.process.kill()
        self.process.wait()
        os.close(self._terminal)


class Completions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        (cls.space / "here" / "capital").mkdir(parents=True)
        (cls.space / "here" / "ca.crt").touch()
        cls.folder = cls.space / "scripts"
        for name in ("functions", "bin"):
            (cls.folder / name).mkdir(parents=True)
        for shell in ("bash", "zsh", "fish"):
            done = run(leasehold(), "completions", shell)
            assert (done.returncode, done.stderr) == (0, ""), done
            (cls.folder / shell).write_text(done.stdout)
        (cls.folder / "functions" / "_leasehold").write_text((cls.folder / "zsh").read_text())
        (cls.folder / "zsh-start").write_text("setopt no_auto_remove_slash\nautoload -Uz compinit\ncompinit -D -u\n")
        for name in ("leasehold", "pkill-of-nobody"):
            (cls.folder / "bin" / name).symlink_to("/bin/true")

    def test_a_tab_completes(self):
        for name, (command, setup) in SHELLS.items():
            shell = self.space.own(Shell(self.space, command, self.folder))
            shell.send(f"{setup.format(folder=self.folder)}; echo READY\n")
            self.assertEqual("", shell.line("READY"))
            for typed, completed in CASES:
                with self.subTest(name, typed=typed):
                    # Prints the line instead of running it.
                    shell.send(f"leasehold {typed}\t{TO_LINE_START}echo : \n")
                    self.assertEqual(f"leasehold {completed}", shell.line(": "))

    def test_scripts_are_clean(self):
        for shell, arguments in (("bash", ["-n"]), ("zsh", ["-n"]), ("fish", ["--no-execute"])):
            done = run(shell, *arguments, self.folder / shell)
            self.assertEqual((0, ""), (done.returncode, done.stderr), shell)
        done = run("shellcheck", "--shell=bash", "--exclude=SC2034", self.folder / "bash")
        self.assertEqual(0, done.returncode, done.stdout)

    def test_another_shell_is_refused_with_the_names_of_those_that_work(self):
        done = run(leasehold(), "completions", "tcsh")
        self.assertEqual(64, done.returncode)
        self.assertIn("zsh", done.stderr)


if __name__ == "__main__":
    unittest.main()
