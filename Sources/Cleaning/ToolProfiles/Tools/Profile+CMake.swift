extension Profile {
  static let cmake = Profile(
    name: "CMake", triedWith: "3.25", manifests: ["CMakeLists.txt"],
    summary: "a build folder, unless it contains its sources",
    layouts: [
      // FetchContent clones into `_deps`. Without that folder, a checkout may be somebody's work.
      Layout(signs: [["CMakeCache.txt", "CMakeFiles", "_deps"]], whole: Unit(keeps: cmakeSources, holdsClones: true)),
      Layout(signs: [["CMakeCache.txt", "CMakeFiles"]], whole: Unit(keeps: cmakeSources)),
    ])

  /// The recorded path does not match in a folder that was moved or mounted elsewhere, so the usual names count too.
  private static let cmakeSources: [Unit.Keep] = [
    .ifHas("CMakeLists.txt"), .ifHas("src/CMakeLists.txt"), .ifHas(".git"),
    .ifFile("CMakeCache.txt", contains: "CMAKE_HOME_DIRECTORY:INTERNAL={self}/"),
  ]
}
