"""Some test reads each command of the task pages."""

import re
import unittest

from harness import REPOSITORY
from task_pages import FENCED, fenced, quoted, quotes

PAGES = sorted(f"docs/{path.name}" for path in REPOSITORY.glob("docs/*.md"))
MANUAL = [page for page in REPOSITORY.glob("docs/**/*.md") if page.parent.name != "internals"]
MAX_WORDS = 50_000
PROGRAM = r"(sudo|leasehold|etcdctl|systemctl|apt-get|curl|podman|docker|export|(Config|Examples)/\S+) "
PLACEHOLDER = r"\b[A-Z]{3,}\b"
NOT_RUN = {
    "leasehold import --dry-run": "names a flag",
    "leasehold clean --begin": "names a flag",
    "leasehold clean --end": "names a flag",
    "systemctl edit leasehold-node": "opens an editor",
    "apt-get install prometheus": "needs a network",
    "apt-get install redis-server": "needs a network",
    "Config/compile --product leasehold-lite": "is a build of its own"}


class Claims(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        paths = [*REPOSITORY.glob("Tests/EndToEnd/*/test_*.py"), *REPOSITORY.glob("Tests/Package/*.py")]
        cls.tests = "".join(path.read_text() for path in paths)

    def test_a_test_names_each_section_with_commands_or_settings(self):
        """That test takes all blocks of their language, so it fails when the section gets another one."""
        for page in PAGES:
            for section in (REPOSITORY / page).read_text().split("\n## "):
                title = section.splitlines()[0]
                for language in {language for language, _ in FENCED.findall(section) if language}:
                    call = rf'{re.escape(page.removeprefix("docs/"))}", .*"{re.escape(title)}"'
                    if language != "bash":
                        call += f', "{language}"'
                    self.assertTrue(re.search(call, self.tests), f"no test reads the {language} of {page}: {title}")

    def test_no_page_has_a_step_that_deletes_what_is_in_use(self):
        """The deletion of a registry's tag takes all tags of its image. An import counts the blobs of a server that lists twice."""
        self.assertEqual([], [page.name for page in MANUAL if "skopeo delete" in page.read_text()])
        self.assertRegex((REPOSITORY / "docs/operation.md").read_text(), r"Only\s+if\s+your\s+server\s+has\s+no\s+list,\s+\[import")

    def test_the_manual_can_be_read_in_an_afternoon(self):
        self.assertLessEqual(sum(len(page.read_text().split()) for page in MANUAL), MAX_WORDS)

    def test_no_page_edits_a_file_with_sed(self):
        self.assertEqual([], [page.name for page in MANUAL if "sed -i" in page.read_text()])

    def test_a_block_without_a_language_has_no_commands(self):
        for page in PAGES:
            for block in fenced(page, "", ""):
                self.assertNotRegex(block, rf"(?m)^({PROGRAM}|[A-Z_]+=)", f"{page}: name the language of this block")

    def test_a_test_reads_each_whole_command_in_a_sentence_or_a_table(self):
        claimed = {quoted(page, pattern) for page, pattern in re.findall(r'quoted\("(docs/[^"]+)", "([^"]+)"', self.tests)}
        pasted = "".join(block for page in PAGES for block in fenced(page, "", "bash"))
        # Two words only name a command, and nobody types a placeholder.
        commands = {
            code for page in PAGES for code in quotes(page)
            if re.match(PROGRAM, code) and len(code.split()) > 2 and not re.search(PLACEHOLDER, code)}
        self.assertEqual(set(NOT_RUN), {code for code in commands - claimed if not re.search(rf"{re.escape(code)}\s", pasted)})


if __name__ == "__main__":
    unittest.main()
