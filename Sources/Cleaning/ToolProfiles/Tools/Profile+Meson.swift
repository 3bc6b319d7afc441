extension Profile {
  static let meson = Profile(
    name: "Meson", triedWith: "1.3, 1.13", manifests: ["meson.build"],
    summary: "a build folder that was empty before `meson setup`",
    ownCleaner: "`meson compile --clean`",
    layouts: [
      // Meson writes `.hgignore` once, right after `.gitignore`, and only into an empty folder.
      Layout(
        signs: [["meson-private/coredata.dat", ".hgignore"]],
        whole: Unit(
          locks: ["meson-private/meson.lock"],
          keeps: [.ifHas("meson.build"), .ifOlderThan(".hgignore", except: [".gitignore"])],
          sources: [.sign("../meson.build"), .pathIn("meson-info/intro-buildsystem_files.json", after: "\"")],
          since: .v05)),
      Layout(signs: [["meson-private/coredata.dat"]]),
    ])
}
