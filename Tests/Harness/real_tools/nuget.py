""".NET restores a project from a feed on loopback."""

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, ServedCase, as_json, as_zip, below, payload


class NuGet(ServedCase):
    profile = "NuGet"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed("dotnet-sdk=10") / "lib/dotnet/dotnet"
        self.root = site.home / ".nuget"
        self.variables |= dict.fromkeys([
            "DOTNET_CLI_TELEMETRY_OPTOUT", "DOTNET_NOLOGO", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "MSBUILDDISABLENODEREUSE",
            "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE"], "1") | {"DOTNET_GENERATE_ASPNET_CERTIFICATE": "false"}
        self.serve_index("/index.json", {
            "version": "3.0.0", "resources": [{"@id": f"{self.url}/flat/", "@type": "PackageBaseAddress/3.0.0"}]})
        for project in PROJECTS:
            manifest = f"""<package><metadata><id>{project}</id><version>1.0.0</version><authors>Test</authors>
                <description>Test</description></metadata></package>"""
            self.serve_index(f"/flat/{project}/index.json", {"versions": ["1.0.0"]})
            self.serve(f"/flat/{project}/1.0.0/{project}.1.0.0.nupkg",
                       as_zip(below("data", payload(project)) | {f"{project}.nuspec": manifest}))
            self.write(site.home / project, {f"uses-{project}.csproj": f"""<Project Sdk="Microsoft.NET.Sdk">
                <PropertyGroup><TargetFramework>net10.0</TargetFramework><NuGetAudit>false</NuGetAudit></PropertyGroup>
                <ItemGroup><PackageReference Include="{project}" Version="1.0.0" /></ItemGroup></Project>""".encode()})
        self.secrets += self.write(self.root, {
            "NuGet/NuGet.Config": f"""<configuration><packageSources><clear />
                <add key="local" value="{self.url}/index.json" allowInsecureConnections="true" />
                </packageSources></configuration>""".encode(),
            "packages/own/1.0.0/own.nuspec": b"<package/>",
            "packages/own/1.0.0/.nupkg.metadata": as_json({"version": 2, "source": "/build/output"})})
        self.add_secrets("plugins/netcore/CredentialProvider/CredentialProvider.dll")

    def restore(self, project, *flags):
        self.run(self.program, "restore", "--no-http-cache", *flags, folder=self.site.home / project)
        return self.downloads()

    def use(self, project):
        """As in a fresh checkout. A restore that has nothing to do opens no package."""
        return self.restore(project, "--force")

    def verify(self, project):
        self.restore(project)
        self.check(project, self.root / f"packages/{project}/1.0.0/data")


CASES = [NuGet]
