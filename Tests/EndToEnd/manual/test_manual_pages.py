"""`leasehold manual`: man and its tools accept every page, and the pages tell what the program knows of its commands."""

import re
import unittest

from harness import Workspace, leasehold, one_line, run


def flags(text):
    return set(re.findall(r"(?<![\w-])--[a-z][a-z0-9-]+", text))


class ManualPages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.space = Workspace()
        cls.addClassCleanup(cls.space.close)
        cls.folder = cls.space / "new" / "man1"
        done = run(leasehold(), "manual", cls.folder)
        assert (done.returncode, done.stdout, done.stderr) == (0, "", ""), done
        cls.pages = sorted(cls.folder.iterdir())

    def shown(self, page):
        """The page as a reader sees it. man complains about unknown macros, lines that cannot be broken, and so on."""
        done = run("man", "--warnings", "--encoding=UTF-8", "-l", page, environment={"MANWIDTH": "120", "LC_ALL": "C.UTF-8"})
        self.assertEqual((0, ""), (done.returncode, done.stderr), page)
        return done.stdout

    def test_there_is_a_page_for_the_program_and_for_each_command(self):
        listed = re.findall(r"^  ([a-z-]+)  +\S", run(leasehold(), "--help").stdout.partition("SUBCOMMANDS:")[2], re.MULTILINE)
        self.assertGreater(len(listed), 15)
        self.assertEqual({"leasehold.1", *(f"leasehold-{name}.1" for name in listed)}, {page.name for page in self.pages})

    def test_help_begins_with_ten_commands_and_the_settings_of_caches(self):
        first, *others = run(leasehold(), "--help").stdout.split("SUBCOMMANDS:\n")[1:]
        self.assertEqual(["node", "hit", "ls", "why", "set", "pin", "evict", "doctor", "open", "watch"],
                         re.findall(r"(?m)^  (\S+)", first))
        self.assertNotRegex("".join([first, *others]), r"(?m)^   ", "each command has one line")
        for command in ("node", "sidecar"):
            text = run(leasehold(), "help", command).stdout
            self.assertEqual(text, run(leasehold(), command, "--help").stdout)
            self.assertLess(text.index("\n  --cache\n"), text.index("\n  --name\n"))

    def test_the_tools_of_man_accept_every_page(self):
        for page in self.pages:
            with self.subTest(page.name):
                self.assertIn("SYNOPSIS", self.shown(page))
                done = run("lexgrog", page)
                self.assertEqual(0, done.returncode, done.stdout + done.stderr)
                self.assertRegex(done.stdout, rf': "{page.stem} - .+"')

    def test_pages_name_every_flag_that_help_names(self):
        for command in ("node", "sidecar", "janitor", "ls", "pki issue", "elect"):
            with self.subTest(command):
                words = command.split()
                page = self.shown(self.folder / f"leasehold-{words[0]}.1")
                helped = run(leasehold(), *words, "--help").stdout.partition("Taken without effect")[0]
                self.assertGreater(len(flags(helped)), 4)
                self.assertEqual(set(), flags(helped) - flags(page))

    def test_a_setting_has_its_variable_its_key_and_its_default(self):
        page = re.sub(r"\s+", " ", self.shown(self.folder / "leasehold-node.1"))
        self.assertIn(
            "--cert-file file Certificate of the client port (PEM, chain). Variable: ETCD_CERT_FILE. "
            "Key in the file: client-transport-security.cert-file.", page)
        self.assertIn("Variable: ETCD_HEARTBEAT_INTERVAL. Key in the file: heartbeat-interval. Default: 100.", page)

    def test_a_folder_that_cannot_be_written_is_an_error(self):
        (self.space / "file").touch()
        done = run(leasehold(), "manual", self.space / "file" / "man1")
        self.assertEqual(1, done.returncode)
        self.assertIn("file/man1", one_line(done.stderr))


if __name__ == "__main__":
    unittest.main()
