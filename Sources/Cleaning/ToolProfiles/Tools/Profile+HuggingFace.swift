extension Profile {
  static let huggingFace = Profile(
    name: "Hugging Face", triedWith: "2.8", places: ["$HF_HOME", "$HF_HUB_CACHE", "$XDG_CACHE_HOME/huggingface"],
    summary: "a model, data set or space with all its revisions, unless the cache has shared blobs",
    ownCleaner: "`hf cache rm`",
    layouts: [
      Layout(
        signs: ["CACHEDIR.TAG", "models--*", "datasets--*"].map { [".locks", $0] }, units: huggingFaceUnits(in: "")),
      // `HF_HOME` may have a token before the first download.
      Layout(
        signs: [["hub/.locks"], ["stored_tokens"]] + ["hub", "token", "datasets"].map { ["=huggingface", $0] },
        units: huggingFaceUnits(in: "hub/")),
    ])

  /// There is no lock for a whole repository. Files from Xet storage lie in a shared `blobs`, and a repository only links to them.
  /// Then neither can go: an offline load needs blobs that it never opens, and a load by commit opens nothing in the repository.
  private static func huggingFaceUnits(in prefix: String) -> [Unit] {
    ["models", "datasets", "spaces"].map {
      Unit(parts: ["\(prefix)\($0)--{name}/"], keeps: [.ifHas("../blobs/.huggingface-shared-blobs")])
    }
  }
}
