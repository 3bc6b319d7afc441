"""What is in the package."""

import re
import unittest

from debian_package import built, output
from harness import REPOSITORY

SETTINGS = [
    f"/usr/share/leasehold/{form}{name}" for form in ("", "reported/")
    for name in ("leasehold.yaml", "sidecar.yaml", "nginx-cache.conf")]
FILES = {
    "/usr/bin/leasehold", "/usr/bin/ccache-storage-leasehold", "/usr/share/man/man1/leasehold.1.gz",
    "/usr/share/man/man1/leasehold-node.1.gz", "/usr/share/leasehold/janitor.env",
    "/usr/share/bash-completion/completions/leasehold", "/usr/share/zsh/vendor-completions/_leasehold",
    "/usr/share/fish/vendor_completions.d/leasehold.fish", "/usr/share/doc/leasehold/copyright",
    "/usr/share/doc/leasehold/examples/node.yaml", "/lib/systemd/system/leasehold-node.service",
    "/lib/systemd/system/leasehold-sidecar.service", "/lib/systemd/system/leasehold-janitor@.service", *SETTINGS,
    *(f"/usr/share/leasehold/{name}" for name in ("alerts.yaml", "grafana.json", "leasehold.schema.json", "openapi.json"))}
# Foundation's language data alone has 40 MB. It comes along when a file of ours or of a dependency imports Foundation instead of
# FoundationEssentials.
MOST_MEGABYTES = 54
# The symbol versions of glibc 2.34 and GCC 11, which RHEL 9 and Amazon Linux 2023 have.
NEWEST_SYMBOLS = {"GLIBC": "2.34", "GLIBCXX": "3.4.29", "CXXABI": "1.3.13", "GCC": "7.0.0", "XCRYPT": "2.0", "ZLIB": "1.2.9"}


def numbers(version):
    return [int(part) for part in version.split(".")]


class PackageFiles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.fields = dict(
            line.split(": ", 1) for line in output("dpkg-deb", "--field", built()).splitlines() if ": " in line[:20])
        folder = built().parent
        output("tar", "-xzf", next(folder.glob("leasehold-*.tar.gz")), "-C", folder)

    def test_files_are_where_they_belong(self):
        listing = [line.split()[5] for line in output("dpkg-deb", "--contents", built()).splitlines()]
        # Later releases have no /lib of its own.
        self.assertLessEqual(FILES, {path.removeprefix(".").replace("/usr/lib/systemd", "/lib/systemd") for path in listing})

    def test_the_package_and_the_archive_have_the_manual_and_the_example_of_the_readme(self):
        pages = [path.relative_to(REPOSITORY) for path in REPOSITORY.glob("docs/**/*.md")]
        files = ["README.md", "CHANGELOG.md", "examples/callback-server", "Config/compose.yaml", *pages]
        listing = output("dpkg-deb", "--contents", built()).split()
        self.assertEqual([], [file for file in files if f"./usr/share/doc/leasehold/{file}" not in listing])
        self.assertEqual([], [file for file in files if not (built().parent / "leasehold" / file).is_file()])

    def test_it_has_no_file_in_etc_that_an_upgrade_would_replace(self):
        listing = [line.split() for line in output("dpkg-deb", "--contents", built()).splitlines()]
        self.assertEqual([], [words[5] for words in listing if words[5].startswith("./etc/") and words[0][0] != "d"])

    def test_it_needs_libraries_of_the_system_only_and_is_small(self):
        needed = self.fields["Depends"]
        self.assertIn("libc6", needed)
        self.assertNotIn("swift", needed)
        self.assertNotIn("mimalloc", needed, "its name differs between the releases of Debian")
        self.assertLess(int(self.fields["Installed-Size"]) / 1_000, MOST_MEGABYTES)

    def test_the_archive_has_every_library_that_the_smallest_debian_lacks(self):
        folder = built().parent
        lines = [line for line in output("ldd", folder / "leasehold/leasehold").splitlines() if "=>" in line]
        outside = {line.split()[0].split(".")[0] for line in lines if str(folder) not in line}
        self.assertLessEqual(outside, {"libc", "libm", "libpthread", "libcrypt", "libz", "libstdc++", "libgcc_s"})
        self.assertIn("leasehold", output(folder / "leasehold/leasehold", "--version"))

    def test_no_file_of_the_archive_needs_more_than_glibc_2_34(self):
        if not self.fields["Version"].endswith("~debian12"):
            self.skipTest("only a build on Debian 12 promises glibc 2.34")
        files = [path for path in (built().parent / "leasehold").rglob("*") if path.is_file()]
        binaries = [path for path in files if path.read_bytes().startswith(b"\x7fELF")]
        self.assertGreater(len(binaries), 1, "the program and its libraries")
        for path in binaries:
            headers = output("objdump", "--private-headers", path, environment={"LC_ALL": "C"})
            needs = re.findall(r"^ +0x.* ([A-Z]+)_(\S+)$", headers.split("Version References:")[1], re.MULTILINE)
            self.assertIn("GLIBC", dict(needs), path.name)
            for family, version in needs:
                # libcrypto is in the archive.
                if family != "OPENSSL":
                    self.assertLessEqual(numbers(version), numbers(NEWEST_SYMBOLS[family]), f"{path.name}: {family}_{version}")

    def test_lintian_finds_no_error(self):
        output("lintian", "--allow-root", "--fail-on", "error", built(), seconds=300)


if __name__ == "__main__":
    unittest.main()
