"""Deno runs a script that imports an npm package and a module by its URL, both from its cache."""

import conda_forge
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, ServedCase


class Deno(ServedCase):
    profile = "Deno"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.program = conda_forge.installed("deno=2.8") / "bin/deno"
        self.root = site.home / ".cache/deno"
        self.variables |= {"NPM_CONFIG_REGISTRY": self.url, "DENO_NO_UPDATE_CHECK": "1", "NO_COLOR": "1"}
        for project in PROJECTS:
            self.serve_node_package(project)
            self.serve(f"/{project}.ts", b"export const show = (text: string) => console.log(text);\n",
                       {"Content-Type": "application/typescript"})
            self.write(site.home / project, {"deno.json": b"{}", "main.ts": f"""
                import {{ show }} from "{self.url}/{project}.ts";
                import manifest from "npm:{project}@1.0.0/package.json" with {{ type: "json" }};
                show(manifest.name);
                """.encode()})
        # Programs keep their `localStorage` and their key-value store there.
        self.add_secrets(f"location_data/{'0' * 64}/local_storage", f"location_data/{'0' * 64}/kv.sqlite3")

    def use(self, project):
        self.run(self.program, "run", "--allow-import", "main.ts", folder=self.site.home / project)
        return self.downloads()

    def verify(self, project):
        self.use(project)
        [folder] = self.root.glob(f"npm/*/{project}/1.0.0")
        self.check(project, folder)


CASES = [Deno]
