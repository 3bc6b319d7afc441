extension Profile {
  static let huggingFace = Profile(
    name: "Hugging Face", triedWith: "2.8",
    places: ["$HF_HOME", "$HF_HUB_CACHE", "$HUGGINGFACE_HUB_CACHE", "$XDG_CACHE_HOME/huggingface"],
    summary: "a model, data set, space or kernel with all its revisions, unless the cache has shared blobs",
    ownCleaner: "`hf cache rm`",
    holds: .downloads,
    layouts: [
      // `.locks` is missing with clients from before October 2023, and after `cp -a cache/* new/`.
      Layout(
        signs: [[".locks", "CACHEDIR.TAG"], ["blobs/.huggingface-shared-blobs"]]
          + huggingFaceKinds.flatMap { kind in
            [[".locks", "\(kind)--*"]] + ["CACHEDIR.TAG", "=hub"].map { [$0, "\(kind)--*/snapshots"] }
          }, units: huggingFaceUnits(in: "")),
      // `HF_HOME` may have a token before the first download.
      Layout(
        signs: [["hub/.locks"], ["stored_tokens"]] + ["hub", "token", "datasets"].map { ["=huggingface", $0] },
        units: huggingFaceUnits(in: "hub/")),
      // A repository that was copied out of its cache stays. It may be there because the machine cannot download it.
      Layout(signs: huggingFaceKinds.map { ["snapshots", "=\($0)--*"] }),
    ])

  private static let huggingFaceKinds = ["models", "datasets", "spaces", "kernels"]

  /// There is no lock for a whole repository. Files from Xet storage lie in a shared `blobs`, and a repository only links to them.
  /// Then neither can go: an offline load needs blobs that it never opens, and a load by commit opens nothing in the repository.
  private static func huggingFaceUnits(in prefix: String) -> [Unit] {
    huggingFaceKinds.map {
      Unit(
        parts: ["\(prefix)\($0)--{name}/"], keeps: [.ifHas("../blobs/.huggingface-shared-blobs")],
        since: $0 == "kernels" ? .v05 : .v03)
    }
  }
}
