extension Profile {
  /// bazel-remote keeps an index in memory, and would promise deleted files to its clients.
  static let bazelRemote = Profile(
    name: "bazel-remote", triedWith: "none", places: ["$BAZEL_REMOTE_DIR"], summary: "nothing",
    ownCleaner: "`bazel-remote --max_size`", layouts: [Layout(signs: [["cas.v2", "ac.v2"]])])
}
