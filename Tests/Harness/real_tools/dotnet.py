"""`bin` and `obj` of .NET projects that need no package."""

import conda_forge
from real_tools import shared_cache
from real_tools.build_case import joined_payload
from real_tools.build_folder_case import BuildFolderCase

PROJECT = """<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><OutputType>Exe</OutputType><TargetFramework>net{version}.0</TargetFramework></PropertyGroup>
  <ItemGroup><EmbeddedResource Include="data" LogicalName="data" /></ItemGroup>
</Project>
"""
PROGRAM = """var data = new System.IO.MemoryStream();
System.Reflection.Assembly.GetExecutingAssembly().GetManifestResourceStream("data").CopyTo(data);
System.Console.Write(System.Convert.ToHexString(data.ToArray()));
"""


class DotNet(BuildFolderCase):
    profile = "dotnet"
    version = 10
    outputs = ("obj/Debug/*/app.dll", "bin/Debug/*/app.dll")

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            installation = conda_forge.installed(f"dotnet-sdk={self.version}") / "lib/dotnet"
        self.program = installation / "dotnet"
        self.variables |= {
            "DOTNET_ROOT": installation, "DOTNET_CLI_TELEMETRY_OPTOUT": "1", "DOTNET_NOLOGO": "1",
            "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE": "1", "DOTNET_GENERATE_ASPNET_CERTIFICATE": "0",
            "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": "1"}
        self.add_secrets("old", {
            f"bin/Debug/net{self.version}.0/{name}": "the only copy"
            for name in ("customers.db", "Vendor.Plugin.dll", "runtimes/linux-x64/native/libmine.so")})

    def sources(self, project):
        return {
            "app.csproj": PROJECT.format(version=self.version), "main.cs": PROGRAM, "data": joined_payload(project),
            "nuget.config": "<configuration><packageSources><clear/></packageSources></configuration>"}

    def build(self, project):
        """A build with nothing to do opens nothing in `bin`, so the program runs too."""
        self.run(project, self.program, "build", "--disable-build-servers")
        self.check_program(project, f"bin/Debug/net{self.version}.0/app")

    verify = build


CASES = [DotNet]
