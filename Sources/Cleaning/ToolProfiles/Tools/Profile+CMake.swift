extension Profile {
  static let cmake = Profile(
    name: "CMake", triedWith: "3.25", manifests: ["CMakeLists.txt"],
    summary: "a build folder, unless it contains its sources, older files or a changed clone",
    layouts: [
      // FetchContent clones into `_deps`. Without that folder, a checkout may be somebody's work.
      Layout(signs: [["CMakeCache.txt", "CMakeFiles", "_deps"]], whole: cmakeFolder(holdsClones: true)),
      Layout(signs: [["CMakeCache.txt", "CMakeFiles"]], whole: cmakeFolder(holdsClones: false)),
    ])

  /// The recorded path does not match in a folder that was moved or mounted elsewhere, so the usual names count too.
  private static func cmakeFolder(holdsClones: Bool) -> Unit {
    Unit(
      keeps: [
        .ifHas("CMakeLists.txt"), .ifHas("src/CMakeLists.txt"), .ifHas(".git"),
        .ifFile("CMakeCache.txt", contains: "CMAKE_HOME_DIRECTORY:INTERNAL={self}/"),
        .ifOlderThan("CMakeFiles/*/CMakeSystem.cmake", except: beforeConfiguration), .ifCloneChanged("_deps/*"),
        .ifCloneChanged("*"),
      ],
      sources: [
        .sign("../CMakeLists.txt"), .sign("../../CMakeLists.txt"),
        .pathIn("CMakeCache.txt", after: "CMAKE_HOME_DIRECTORY:INTERNAL="),
      ], holdsClones: holdsClones)
  }

  /// What CMake, editors and package managers write before the first configuration has found the system.
  private static let beforeConfiguration = [
    "CMakeFiles", "CMakeCache.txt", "_deps", ".cmake", ".qtc*", ".gitignore", "CACHEDIR.TAG", "vcpkg*", "generators",
    "conan*", "deactivate_conan*", "CMakePresets.json", "*.cmake",
  ]
}
