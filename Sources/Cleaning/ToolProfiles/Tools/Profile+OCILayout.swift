extension Profile {
  /// `index.json` names the manifests, and these name the layers. BuildKit's local cache has this form too.
  static let ociLayout = Profile(
    name: "OCI layout", triedWith: "skopeo 1.9", summary: "nothing",
    ownCleaner: "`umoci gc`, or for BuildKit's local cache `reset=true` in `--cache-to`",
    layouts: [Layout(signs: [["oci-layout"], ["index.json", "blobs/sha256"]])])
}
