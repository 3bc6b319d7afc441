"""cargo, with an index in git, because Debian's version knows no other kind."""

import hashlib
import json
import re

import conda_forge
from real_tools import shared_cache
from real_tools.package_case import PROJECTS, PackageCase, numbered, payload, tarred, write

NEWEST = "rust=1.96"

BUILD_SCRIPT = """
use std::process::Command;
fn main() {
    let out = std::env::var("OUT_DIR").unwrap();
    assert!(Command::new("cc").args(["-c", "seven.c", "-o", &format!("{out}/seven.o")]).status().unwrap().success());
    assert!(Command::new("ar").args(["rcs", "libseven.a", "seven.o"]).current_dir(&out).status().unwrap().success());
    println!("cargo:rustc-link-search=native={out}\\ncargo:rustc-link-lib=static=seven");
}
"""


def manifest(name):
    return f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2021"\n'


def crate(name):
    """Its function `sum` adds up its data. A crate called `…_sys` also calls a static library that its build script makes."""
    files = payload(name)
    included = ", ".join(f'include_bytes!("../{path}")' for path in files)
    source = f"static DATA: &[&[u8]] = &[{included}];\n"
    check = ""
    if name.endswith("_sys"):
        files |= {"build.rs": BUILD_SCRIPT, "seven.c": "int seven(void) { return 7; }\n"}
        source += 'extern "C" { fn seven() -> i32; }\n'
        check = "assert!(unsafe { seven() } == 7);"
    source += f"pub fn sum() -> u64 {{ {check} let mut n = 0; for f in DATA {{ for b in *f {{ n += *b as u64 }} }} n }}\n"
    return files | {"Cargo.toml": manifest(name), "src/lib.rs": source}


class Cargo(PackageCase):
    profile = "cargo"
    # The ends of the names of a project's crates.
    kinds = ("_sys",)
    # The package of conda-forge that takes the place of Debian's.
    toolchain = None

    def __init__(self, site):
        super().__init__(site)
        self.index, self.home = site.space / "index", site.home / ".cargo"
        self.variables |= {"CARGO_BUILD_JOBS": "1", "RUSTFLAGS": "-C prefer-dynamic -C debuginfo=0 -C codegen-units=1"}
        # rustup's programs find no toolchain in the new home.
        folders = self.variables["PATH"].split(":")
        self.variables["PATH"] = ":".join(folder for folder in folders if not folder.endswith("cargo/bin"))
        if self.toolchain:
            with shared_cache():
                self.variables["PATH"] = f"{conda_forge.installed(self.toolchain)}/bin:/usr/bin:/bin"
        write(self.index, {"config.json": json.dumps({"dl": self.registry.url})})
        self.settings = write(self.home, {
            "config.toml": f'[source.crates-io]\nreplace-with = "local"\n[source.local]\nregistry = "file://{self.index}"\n',
            "credentials.toml": '[registry]\ntoken = "stand-in"\n', "env": "# stand-in\n", "bin/program": "stand-in"})
        self.sources = [path for project in PROJECTS for path in self.make(project, self.crates(project))]

    def crates(self, project):
        return [project + kind for kind in self.kinds]

    def package(self, name):
        if name.endswith("_git"):
            write(self.site.space / name, crate(name))
            self.commit(self.site.space / name)
            return {}
        archive = tarred(f"{name}-1.0.0/", crate(name))
        line = {"name": name, "vers": "1.0.0", "deps": [], "features": {}, "cksum": hashlib.sha256(archive).hexdigest()}
        write(self.index, {f"{name[:2]}/{name[2:4]}/{name}": json.dumps(line) + "\n"})
        return {f"/{name}/1.0.0/download": archive}

    def dependency(self, name):
        return f'{name}.git = "file://{self.site.space / name}"' if name.endswith("_git") else f'{name} = "1"'

    def make(self, project, names):
        if not self._published.issuperset(names):
            self.publish(names)
            self.commit(self.index)
        lines = [self.dependency(name) for name in names]
        total = "".join(f" + {name}::sum()" for name in names)
        # The sum is a test, so the data is in no final program. Those stay in a `target` that is in use.
        return write(self.projects / project, {
            "Cargo.toml": manifest(project) + "[dependencies]\n" + "\n".join(lines), ".gitignore": "target\n",
            "src/main.rs": f'fn main() {{}}\n#[test]\nfn sum() {{ println!("<{{}}>", 0{total}) }}\n'})

    def build(self, project, prefix=()):
        done = self.run(self.projects / project, *prefix, "cargo", "build")
        return self.registry.take_downloads() + re.findall(r"Compiling \S+|Updating git \S+", done.stderr)

    def use(self, project):
        return self.build(project)

    def verify(self, project):
        # The test is linked again, which needs the libraries that an idle build does not open.
        (self.projects / project / "src/main.rs").touch()
        total = sum(sum(content) for name in self.crates(project) for content in payload(name).values())
        self.site.assertIn(f"<{total}>", self.run(self.projects / project, "cargo", "test", "--", "--nocapture").stdout)
        self.registry.take_downloads()


class CargoHome(Cargo):
    kinds = ("_lib", "_git")

    def __init__(self, site):
        super().__init__(site)
        self.root, self.secrets = self.home, self.settings
        self.job_roots = [self.home, self.projects / "job/target"]

    def verify(self, project):
        super().verify(project)
        self.check_payload(f"{project}_lib", *self.home.glob(f"registry/src/*/{project}_lib-*"))
        self.check_payload(f"{project}_git", *self.home.glob(f"git/checkouts/{project}_git-*/*"))

    def job(self, numbers, prefix=()):
        self.make("job", numbered(numbers))
        return self.build("job", prefix)


class CargoProjects(Cargo):
    flags = ("--unit", "projects")

    def __init__(self, site):
        super().__init__(site)
        self.root, self.secrets = self.projects, self.sources
        for project in PROJECTS:
            self.commit(self.projects / project)


class CargoTarget(Cargo):
    """Both projects build into one folder."""

    def __init__(self, site):
        super().__init__(site)
        self.root = self.variables["CARGO_TARGET_DIR"] = site.home / "target"
        self.secrets = [self.root / "debug/hot"]


class CargoNewestHome(CargoHome):
    is_in_ci, toolchain = False, NEWEST


class CargoNewLayout(CargoTarget):
    """Each fingerprint has one folder with its files. This version needs a flag for that, and later ones do it by default."""

    is_in_ci, toolchain = False, NEWEST

    def __init__(self, site):
        super().__init__(site)
        self.variables |= {"RUSTC_BOOTSTRAP": "1", "CARGO_UNSTABLE_BUILD_DIR_NEW_LAYOUT": "true"}


class CargoBuildDir(CargoNewestHome):
    """All but the final programs lies in cargo's home."""

    def __init__(self, site):
        super().__init__(site)
        self.variables["CARGO_BUILD_BUILD_DIR"] = "{cargo-cache-home}/build/{workspace-path-hash}"


class CargoUntagged(CargoProjects):
    """An editor has made each `target`, so it has no tag. `old` has a key in it."""

    is_in_ci, toolchain = False, NEWEST

    def __init__(self, site):
        super().__init__(site)
        self.variables["CARGO_CACHE_RUSTC_INFO"] = "0"
        write(self.projects, {f"{project}/target/flycheck0/stdout": "" for project in PROJECTS})
        self.secrets += write(self.projects, {"old/target/deploy/program-keypair.json": "stand-in"})


class CargoRevisions(Cargo):
    """One repository has a revision for `hot`, and two earlier ones for `old`. Those are large only when checked out."""

    is_in_ci = False
    revisions = {"old": ["first", "second"], "hot": ["hot"]}

    def __init__(self, site):
        self.repository, self.commits = site.space / "repository", {}
        super().__init__(site)
        self.root, self.secrets = self.home, self.settings

    def crates(self, project):
        return self.revisions[project]

    def publish(self, _):
        if self.commits:
            return
        for project, names in self.revisions.items():
            for name in names:
                write(self.repository, crate(name) | {"filler": bytes(10_000_000 if project == "old" else 0)})
                self.commit(self.repository)
                self.commits[name] = self.run(self.repository, "git", "rev-parse", "HEAD").stdout.strip()

    def dependency(self, name):
        return f'{name} = {{ git = "file://{self.repository}", rev = "{self.commits[name]}" }}'


CASES = [CargoHome, CargoProjects, CargoTarget, CargoNewestHome, CargoNewLayout, CargoBuildDir, CargoUntagged, CargoRevisions]
