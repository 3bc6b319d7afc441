"""Half of the minimum is the hard mark. Above it, a running build keeps its inputs. Below it, a tool's lock keeps only what
the tool may need. The tools are real."""

import errno
import os
import shutil
import time
import unittest
import zipfile

import pypi
from folder_site import DAY, ORDINARY, as_user, names, needs_root
from harness import leasehold, only_in_soak, patient, wait_until
from live_paths import live_glob
from preloads import days_ahead, faketime_library
from silent_server import with_silent_mount
from space_site import MIB, Site

# The kernel's PROC_PID_INIT_INO.
SEES_MACHINE = os.stat("/proc/self/ns/pid").st_ino == 0xEFFFFFFC


@needs_root
class SmallDisk(Site):
    def make_disk(self, mebibytes):
        self.top = self.space / "disk"
        self.mount(f"relatime,size={mebibytes}M", at=self.top)
        self.root = self.folder(self.top / "c")
        self.environment["TMPDIR"] = str(self.folder(self.space / "tmp"))

    def leave_free(self, size):
        """Another program's file takes the disk, up to this rest."""
        with open(self.top / "download", "ab") as file:
            file.write(bytes(max(0, self.free() - size)))

    def sources(self, folder, files):
        with as_user():
            for name, text in files.items():
                (folder / name).parent.mkdir(parents=True, exist_ok=True)
                (folder / name).write_text(text)

    def age(self, folder, seconds=3 * DAY):
        for path in [folder, *folder.rglob("*")]:
            os.utime(path, (time.time() - seconds,) * 2, follow_symlinks=False)

    def wait_on_full_disk(self, condition, what):
        """The download goes on during the wait, because an entry's blocks are freed some time after its name has gone."""

        def fill_and_check():
            try:
                self.leave_free(0)
            except OSError as error:
                # The janitor may have taken a block since the measurement.
                self.assertEqual(errno.ENOSPC, error.errno)
            return condition()

        self.wait(fill_and_check, what, 40)

    def check_lock_below_hard_mark(self, old, holder):
        """`old` lists the entries from before the lock. In a container, Leasehold cannot know when that was taken."""
        before = old()
        self.leave_free(10 * MIB)
        if SEES_MACHINE:
            self.wait(lambda: self.free() >= 20 * MIB, lambda: f"the hard mark: {self.findings('folder')}")
            self.wait_on_full_disk(lambda: not old(), lambda: f"the deletion of {old()}")

            def names_holder():
                found = self.findings("folder")
                return "fault: " in found and f"its tool holds a lock: {holder}" in found

            self.wait_on_full_disk(names_holder, lambda: f"a fault and {holder} in {self.findings('folder')!r}")
        else:
            self.wait_for_finding("folder", "fault: ", "its tool holds a lock")
        self.assertEqual(set() if SEES_MACHINE else before, old())
        (self.top / "download").unlink()

    def assert_only_a_note(self):
        self.wait_for_finding("folder", "note: ", "is not kept", "stays while half of the minimum is free")
        self.assertNotIn("✗", self.command("doctor"))


@unittest.skipUnless(shutil.which("go"), "Go is missing")
class RunningBuild(SmallDisk):
    """Go's linker reads the packages from the cache, long after the build has found them there."""

    MINIMUM = 40 * MIB
    WAITING_LINKER = """
case "$1 $2" in */link\\ -o) touch "${0%/*}/begun"; until [ -e "${0%/*}/go-on" ]; do sleep 0.05; done ;; esac
exec "$@"
"""

    def setUp(self):
        super().setUp()
        self.make_disk(160)
        self.project = self.folder(self.space / "project")
        self.environment |= {"GOCACHE": str(self.root), "GOTOOLCHAIN": "local", "CGO_ENABLED": "0", "GOFLAGS": "-p=1"}
        self.old = self.old_files([f"00/{number:064x}-d" for number in range(3)], bytes(MIB))
        self.wait_for_build(self.build(0))

    def build(self, version, *flags):
        data = ", ".join(str(version + number) for number in range(20_000))
        packages = {f"p{number}/p.go": f"package p{number}\nvar Data = []int{{{data}}}\n" for number in range(4)}
        imports = "".join(f'import _ "project/p{number}"\n' for number in range(4))
        self.sources(self.project, packages | {
            "go.mod": "module project\ngo 1.19\n", "main.go": f"package main\n{imports}func main() {{}}\n"})
        return self.background("go", "build", *flags, "-o", self.space / "program", cwd=self.project)

    def wait_for_build(self, build):
        self.assertEqual(0, build.process.wait(patient(120)), build.text())

    def check_builds_during_a_download(self, clean=lambda: None):
        first = set(self.root.glob("*/*-d")) - {self.root / key for key in self.old}
        for version in range(1, 5):
            build = self.build(version)
            for step in range(3):
                self.leave_free(self.MINIMUM + (4 - 3 * version - step) * MIB)
                clean()
                time.sleep(0.2)  # the pace of the download
            self.wait_for_build(build)
        wait_until(lambda: not self.present(self.old), "the deletion of the old entries")
        self.assertTrue(first and all(path.exists() for path in first))
        self.assertLess(self.free(), self.MINIMUM)

    def test_under_watch(self):
        self.watch(f"--min-free={self.MINIMUM}", ttl="7d")
        self.check_builds_during_a_download()
        self.assert_only_a_note()
        self.leave_free(self.MINIMUM // 2 - MIB // 4)
        self.wait(lambda: self.free() >= self.MINIMUM // 2, "the hard mark")

    def test_beside_clean(self):
        codes = []
        command = [leasehold(), "clean", self.root, f"--min-free={self.MINIMUM}", "--yes", "--quiet"]
        self.check_builds_during_a_download(lambda: codes.append(self.run_as_user(*command, check=False).returncode))
        self.assertEqual(5, codes[-1])
        self.assertLessEqual(set(codes), {0, 5})

    @unittest.skipUnless(faketime_library(), "libfaketime is missing")
    def test_clean_spares_a_warm_build_whose_reads_relatime_hides(self):
        def clean():
            return self.run_as_user(*days_ahead(self.space, 11 * 60 / DAY), leasehold(), "clean", self.root,
                                    f"--min-free={self.MINIMUM}", "--yes", check=False)

        (self.space / "program").unlink()
        self.sources(self.space, {"tool": self.WAITING_LINKER})
        self.wait_for_build(self.build(0))
        (self.space / "program").unlink()
        self.leave_free(self.MINIMUM * 5 // 8)
        build = self.build(0, f"-toolexec=sh {self.space}/tool")
        wait_until((self.space / "begun").exists, build.text, 120)
        done = clean()
        (self.space / "go-on").touch()
        self.wait_for_build(build)
        self.assertEqual((5, []), (done.returncode, self.present(self.old)))
        self.assertIn("under relatime all that was read within a day", done.stderr)
        self.leave_free(self.MINIMUM // 2 - MIB // 8)
        self.assertIn("order of use is unknown", clean().stderr)
        self.assertGreaterEqual(self.free(), self.MINIMUM // 2)


class Uv(SmallDisk):
    version = "0.9.0"
    # It loads its data only when it is asked to, and keeps no file open.
    SERVER = """
import importlib.resources, os, time
def main():
    print("ready", flush=True)
    while not os.path.exists("ask"):
        time.sleep(0.05)
    print(len(importlib.resources.files(__name__).joinpath("data").read_bytes()))
"""
    SLOW_BACKEND = """
import os, shutil, time
def build_wheel(folder, *_, **__):
    open("../begun", "w").close()
    while not os.path.exists("../go-on"):
        time.sleep(0.05)
    return os.path.basename(shutil.copy("{wheel}", folder))
"""
    # It does not even import that package before.
    LATE_SERVER = SERVER.replace("__name__", "'server'") + "main()\n"

    def setUp(self):
        super().setUp()
        self.make_disk(100)
        self.uv = shutil.copy(pypi.installed([f"uv=={self.version}"]) / "bin/uv", self.space / "uv")
        self.environment |= {"UV_CACHE_DIR": str(self.root), "UV_OFFLINE": "1", "UV_PYTHON": "/usr/bin/python3"}

    def wheel(self, name, mebibytes):
        path = self.space / f"{name}-1-py3-none-any.whl"
        files = {"METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n", "RECORD": "",
                 "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
                 "entry_points.txt": f"[console_scripts]\n{name}={name}:main\n"}
        if not path.exists():
            with zipfile.ZipFile(path, "w") as wheel:
                wheel.writestr(f"{name}/data", os.urandom(mebibytes * MIB))
                wheel.writestr(f"{name}/__init__.py", self.SERVER)
                for file, content in files.items():
                    wheel.writestr(f"{name}-1.dist-info/{file}", content)
        return path

    def job(self, name, mebibytes=5):
        """uv links the wheel's files into the job's folder."""
        self.run_as_user(self.uv, "pip", "install", f"--target={self.top}/job", self.wheel(name, mebibytes))
        self.assertEqual(mebibytes * MIB, (self.top / "job" / name / "data").stat().st_size)
        shutil.rmtree(self.top / "job")

    def cached(self):
        return {path.parent.name for path in live_glob(self.root, "archive-v0/*/*/data")}

    def test_a_size_limit_holds(self):
        self.job("first")
        self.watch("--max-size=24MiB", ttl="7d")
        for name in names("new", 12):
            self.job(name)
            self.wait(lambda: self.disk_usage() <= 27 * MIB, lambda: f"the hard mark, with {self.disk_usage()} bytes", 5)
        self.wait_for_health()

    def start_server(self, *command):
        """It takes the lock of a cache whose entries are old."""
        for name in names("old", 8):
            self.job(name)
        self.age(self.root)
        aged = time.monotonic()
        wait_until(lambda: time.monotonic() > aged + 0.1, "a later tick of the kernel's clock")
        server = self.background(self.uv, *command)
        wait_until(lambda: "ready" in server.text(), server.text)
        return server

    def check_answer(self, server):
        (self.space / "ask").touch()
        self.assertEqual(0, server.process.wait(patient(20)), server.text())
        self.assertIn(str(MIB), server.text())

    def check_server(self, *command):
        server = self.start_server(*command)
        self.watch("--min-free=40MiB", ttl="7d")
        self.check_lock_below_hard_mark(lambda: self.cached() - {"server"}, f"uv (process {server.process.pid})")
        self.job("old0")
        self.check_answer(server)

    def test_the_lock_of_uv_run_has_a_bound(self):
        self.check_server("run", "--no-project", "--with", self.wheel("server", 1), "server")

    def test_the_lock_of_uvx_has_a_bound(self):
        self.check_server("tool", "run", "--from", self.wheel("server", 1), "server")

    def test_an_installation_keeps_its_cached_wheels_while_it_builds_another_package(self):
        for name in [*names("old", 8), "needed"]:
            self.job(name)
        self.age(self.root)
        self.watch("--min-free=40MiB", ttl="7d")
        # A second read within a day leaves no trace in the files' times.
        self.job("needed")
        project = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'
        self.sources(self.space, {"slow/pyproject.toml": f'{project}[project]\nname = "slow"\nversion = "1"\n',
                                  "slow/backend.py": self.SLOW_BACKEND.format(wheel=self.wheel("slow", 0))})
        target = f"--target={self.space}/job"
        install = self.background(self.uv, "pip", "install", target, "--no-index", f"--find-links={self.space}", "needed", "./slow")
        self.wait((self.space / "begun").exists, install.text)
        self.check_lock_below_hard_mark(lambda: self.cached() - {"needed"}, f"uv (process {install.process.pid})")
        (self.space / "go-on").touch()
        self.assertEqual(0, install.process.wait(patient(20)), install.text())
        self.assertEqual(5 * MIB, (self.space / "job/needed/data").stat().st_size)

    def link_into_cache(self):
        self.environment["UV_LINK_MODE"] = "symlink"
        self.sources(self.space, {"late.py": self.LATE_SERVER})

    def make_linked_environment(self):
        self.link_into_cache()
        self.run_as_user(self.uv, "venv")
        del self.environment["UV_PYTHON"]
        self.run_as_user(self.uv, "pip", "install", self.wheel("server", 1))

    def test_a_server_keeps_the_wheels_that_its_environment_links_to(self):
        self.make_linked_environment()
        self.check_server("run", "--no-project", "late.py")

    def test_the_same_while_the_file_server_of_the_environment_hangs(self):
        self.make_linked_environment()
        server = self.start_server("run", "--no-project", "late.py")
        self.watch("--min-free=40MiB", ttl="7d", prefix=[*with_silent_mount(self.space / ".venv"), *ORDINARY])
        self.leave_free(MIB)
        self.wait_for_finding("folder", "fault: ", "its tool holds a lock", ".venv does not answer")
        self.assertEqual({"server", *names("old", 8)}, self.cached())
        self.check_answer(server)

    def test_the_same_in_an_environment_that_uv_has_cached(self):
        self.link_into_cache()
        command = ["run", "--no-project", "--with", self.wheel("server", 1)]
        self.run_as_user(self.uv, *command, "python", "-c", "")
        self.check_server(*command, "late.py")


@only_in_soak
class NewerUv(Uv):
    version = "0.14.0"


@unittest.skipUnless(os.path.exists("/usr/bin/cargo"), "cargo is missing")
class Cargo(SmallDisk):
    # The crate that needs `library` is compiled only after it.
    BUILD_SCRIPT = """
fn main() {
    std::fs::write("../begun", "").unwrap();
    while !std::path::Path::new("../go-on").exists() { std::thread::sleep(std::time::Duration::from_millis(50)) }
}
"""

    def build(self, flags=""):
        variables = {"PATH": "/usr/bin:/bin", "CARGO_TARGET_DIR": str(self.root), "CARGO_INCREMENTAL": "0"}
        return self.background("cargo", "build", "--offline", *flags.split(), cwd=self.project, env=self.environment | variables)

    def crate(self, name, more=""):
        return f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2021"\n{more}'

    def test_earlier_builds_go_during_a_long_one_and_its_inputs_stay(self):
        self.make_disk(100)
        self.project = self.folder(self.space / "project")
        data = "pub static DATA: [u8; 3_000_000] = [1; 3_000_000];\n"
        for name in ["library", *names("old", 5)]:
            self.sources(self.project, {f"{name}/Cargo.toml": self.crate(name), f"{name}/src/lib.rs": data})
        workspace = '[dependencies]\nlibrary = { path = "library" }\n[workspace]\nmembers = ["old*"]\n'
        self.sources(self.project, {"Cargo.toml": self.crate("app", workspace), "src/lib.rs": "pub use library::DATA;\n"})
        self.age(self.project, 4 * DAY)
        first = self.build("--workspace")
        self.assertEqual(0, first.process.wait(patient(120)), first.text())
        for path in self.root.glob("debug/*.rlib"):  # the second names of the results
            path.unlink()
        self.age(self.root)
        self.watch("--min-free=40MiB", ttl="7d")
        self.sources(self.project, {"build.rs": self.BUILD_SCRIPT})
        build = self.build()
        self.wait((self.space / "begun").exists, build.text, 120)
        self.check_lock_below_hard_mark(lambda: set(self.root.glob("debug/deps/libold*")), f"cargo (process {build.process.pid})")
        (self.space / "go-on").touch()
        self.assertEqual(0, build.process.wait(patient(120)), build.text())
        self.assertNotIn("Compiling library", build.text())


if __name__ == "__main__":
    unittest.main()
