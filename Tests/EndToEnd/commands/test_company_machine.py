"""The README's commands cope with a proxy, a noexec /tmp, Windows' line ends, and a folder that a container shares."""

import shutil
import unittest

from harness import REPOSITORY, Workspace, run
from privileges import needs_namespaces

LOOPBACK = "localhost,127.0.0.1,127.0.0.0/8,::1"


class CompanyMachine(unittest.TestCase):
    def setUp(self):
        self.space = Workspace()
        self.addCleanup(self.space.close)

    def output(self, *command, **options):
        done = run(*command, **options)
        self.assertEqual(0, done.returncode, done.stderr)
        return done.stdout

    def test_loopback_is_added_once_to_the_exceptions_of_a_proxy(self):
        rows = {
            "": "",
            "https_proxy=p": LOOPBACK,
            "ALL_PROXY=p NO_PROXY=.example": f".example,{LOOPBACK}",
            "http_proxy=p no_proxy=*": "*"}
        twice = ["bash", "-euc", '. "$0"; . "$0"; printf %s "${no_proxy:-}"', REPOSITORY / "Config/no-proxy.bash"]
        for variables, expected in rows.items():
            self.assertEqual(expected, self.output("env", "-i", *variables.split(), *twice, input=""))

    @needs_namespaces
    def test_a_noexec_folder_for_temporary_files_gets_one_sentence(self):
        mounted = ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs -o noexec none "$TMPDIR"; exec "$0"']
        for script in ("Config/compile", "Examples/quickstart", "Tests/run"):
            done = run(*mounted, REPOSITORY / script, environment={"TMPDIR": str(self.space), "LEASEHOLD": ""})
            self.assertEqual(69, done.returncode, done.stderr)
            self.assertRegex(done.stderr, r"\A(note: .*\n)*Programs cannot run in .* set TMPDIR .*\n\Z")

    def test_a_checkout_with_autocrlf_keeps_the_line_ends(self):
        for file in (".gitattributes", "Examples/quickstart"):
            shutil.copy(REPOSITORY / file, self.space.path)
        git = ["git", "-C", self.space, "-c", "core.autocrlf=true"]
        self.output(*git, "init")
        self.output(*git, "add", ".")
        self.output(*git, "checkout-index", "--all", "--prefix=checkout/")
        self.assertNotIn(b"\r", (self.space / "checkout/quickstart").read_bytes())

    def test_the_shell_of_a_container_has_a_copy_without_builds_and_keeps_it(self):
        shared = self.space / "shared"
        shutil.copytree(REPOSITORY / "Config", shared / "Config")
        (shared / ".build-quick").mkdir()
        (shared / "page").write_text("shipped\n")
        (self.space / "copy").mkdir()
        shell = ["env", f"--chdir={self.space}/copy", "LC_ALL=C", shared / "Config/helpers/container-shell"]
        self.assertRegex(self.output(*shell, input="echo files: $(ls -A); echo changed >page"), r"files: Config page\n\Z")
        self.assertRegex(self.output(*shell, input="cat page"), r"changed\n\Z")
        self.assertEqual("shipped\n", (shared / "page").read_text())


if __name__ == "__main__":
    unittest.main()
