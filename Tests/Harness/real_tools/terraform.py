"""Terraform and OpenTofu link a project's providers to the plugin cache. The providers come from a mirror of archives in a folder,
because both tools insist on TLS for a registry."""

import platform

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, ServedCase, as_zip, payload

PLATFORM = "linux_" + {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]


class Terraform(ServedCase):
    profile = "Terraform"
    package, command, host = "terraform=1.15", "terraform", "registry.terraform.io"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed(self.package) / "bin" / self.command
        self.root, mirror = site.home / ".terraform.d", site.home / "mirror"
        self.variables |= {"CHECKPOINT_DISABLE": "1"}
        self.write(site.home, {".terraformrc": f"""
            plugin_cache_dir = "{site.folder(self.root / "plugin-cache")}"
            provider_installation {{
              filesystem_mirror {{ path = "{mirror}" }}
            }}
            """.encode()})
        for project in PROJECTS:
            name = f"terraform-provider-{project}"
            self.write(mirror, {f"{self.host}/test/{project}/{name}_1.0.0_{PLATFORM}.zip": as_zip(payload(project) | {name: b""})})
            self.write(site.home / project, {"main.tf": f"""
                terraform {{
                  required_providers {{
                    {project} = {{ source = "test/{project}" }}
                  }}
                }}
                """.encode()})
        self.secrets += self.write(self.root, {"credentials.tfrc.json": b'{"credentials": {"example.org": {"token": "stand-in"}}}'})
        self.add_secrets(f"plugins/{self.host}/test/own/1.0.0/{PLATFORM}/terraform-provider-own")

    def use(self, project):
        is_cached = (self.root / f"plugin-cache/{self.host}/test/{project}/1.0.0/{PLATFORM}").exists()
        self.run(self.program, "init", "-no-color", folder=self.site.home / project)
        return [] if is_cached else [project]

    def verify(self, project):
        self.use(project)
        self.check(project, self.site.home / f"{project}/.terraform/providers/{self.host}/test/{project}/1.0.0/{PLATFORM}")


class OpenTofu(Terraform):
    package, command, host = "opentofu=1.11", "tofu", "registry.opentofu.org"


CASES = [Terraform, OpenTofu]
