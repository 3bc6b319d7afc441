extension Profile {
  static let deno = Profile(
    name: "Deno", triedWith: "2.8", places: ["$DENO_DIR", "$XDG_CACHE_HOME/deno"],
    manifests: ["deno.json", "deno.jsonc"],
    summary: "an npm package; a remote module; a compiled module; what programs have stored stays",
    holds: .downloads,
    layouts: [
      // `location_data` stays, because it has the `localStorage` and the key-value stores of programs.
      Layout(
        signs: [["dep_analysis_cache_v2"], ["dep_analysis_cache_v1"], ["=deno", "npm", "gen"], ["=deno", "remote"]],
        units: [
          // Deno runs a package where it lies, and trusts it if its folder exists. Registries and scopes add levels above it.
          Unit(parts: ["npm/{registry}/{package**}/{version}/"], marker: "package.json", since: .v05),
          Unit(parts: ["npm/{registry}/{package**}/registry.json"]),
          Unit(parts: ["remote/{scheme}/{host}/{hash:64}"]),
          // Deno 1 has the headers in a second file.
          Unit(parts: ["deps/{scheme}/{host}/{hash:64}", "deps/{scheme}/{host}/{hash:64}.metadata.json"]),
          // Deno 1 has the checksum of the source in a second file.
          Unit(parts: ["gen/{module**}.js", "gen/{module**}.meta"]),
        ]),
      // The programs of `deno install`.
      Layout(signs: [["=.deno", "bin"]]),
    ])
}
