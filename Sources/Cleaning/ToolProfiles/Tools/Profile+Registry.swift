extension Profile {
  /// A client that has the layers of an image asks only for its manifest, so the layers of an image in use look unused.
  static let registry = Profile(
    name: "Docker Registry", triedWith: "2.8", summary: "nothing", ownCleaner: "`registry garbage-collect`",
    layouts: [Layout(signs: [["docker/registry/v2"], ["repositories", "blobs/sha256"]])])
}
