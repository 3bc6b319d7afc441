"""Go, with a module proxy on loopback. The projects are libraries, so the runtime is not compiled."""

import re

from real_tools.package_case import PROJECTS, PackageCase, numbered, payload, write, zipped


def module(name):
    return f"example.org/{name}"


class Go(PackageCase):
    profile = "Go"

    def __init__(self, site):
        super().__init__(site)
        self.builds, self.modules = site.home / ".cache/go-build", site.home / "go/pkg/mod"
        self.variables |= {"GOPROXY": self.registry.url, "GOSUMDB": "off", "GOFLAGS": "-mod=mod", "GOTOOLCHAIN": "local",
                           "GOMAXPROCS": "1", "CGO_ENABLED": "0"}
        # The folders of modules are read-only, which would stop the removal of the workspace.
        site.addCleanup(site.run_as_user, "chmod", "-R", "u+w", site.home, check=False)
        write(site.home, {".config/go/telemetry/mode": "off"})
        for project in PROJECTS:
            self.make(project, [project])

    def package(self, name):
        files, manifest = payload(name), f"module {module(name)}\ngo 1.19\n"
        text = b"".join(files.values()).hex()
        files |= {"go.mod": manifest, "text.go": f'package {name}\nvar Text = "{text[:len(text) // 2]}"\n'}
        stem = f"/{module(name)}/@v/v1.0.0"
        return {f"{stem}.info": '{"Version":"v1.0.0"}', f"{stem}.mod": manifest,
                f"{stem}.zip": zipped(f"{module(name)}@v1.0.0/", files)}

    def make(self, project, names):
        self.publish(names)
        write(self.projects / project, {
            "go.mod": f"module {project}\ngo 1.19\n" + "".join(f"require {module(name)} v1.0.0\n" for name in names),
            "project.go": "package project\n" + "".join(f'import _ "{module(name)}"\n' for name in names)})

    def build(self, project, prefix=()):
        done = self.run(self.projects / project, *prefix, "go", "build", "-v")
        return self.registry.take_downloads() + re.findall(rf"(?m)^(?:example\.org/\w+|{project})$", done.stderr)

    def use(self, project):
        return self.build(project)

    def verify(self, project):
        # A new package makes the compiler read the dependency's archive.
        name = self.site.unique("check")
        write(self.projects / project / name, {"check.go": f'package check\nimport "{module(project)}"\nvar _ = {project}.Text\n'})
        self.run(self.projects / project, "go", "build", ".", f"./{name}")
        self.run(self.projects / project, "go", "mod", "verify")
        self.check_payload(project, self.modules / f"{module(project)}@v1.0.0")
        self.registry.take_downloads()


class GoBuilds(Go):
    def __init__(self, site):
        super().__init__(site)
        self.root, self.job_roots = self.builds, [self.builds, self.modules]
        self.secrets = write(self.root, {"fuzz/hot/FuzzText/0123456789abcdef": "stand-in"})

    def job(self, numbers, prefix=()):
        self.make("job", numbered(numbers))
        return self.build("job", prefix)


class GoModules(Go):
    def __init__(self, site):
        super().__init__(site)
        self.root = site.home / "go"
        self.secrets = write(self.root, {"bin/program": "stand-in", "src/mine/main.go": "package main\n"})


CASES = [GoBuilds, GoModules]
