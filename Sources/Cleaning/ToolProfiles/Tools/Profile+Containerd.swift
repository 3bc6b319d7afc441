extension Profile {
  static let containerd = Profile(
    name: "containerd", triedWith: "1.6", places: ["$XDG_DATA_HOME/containerd"], summary: "nothing",
    ownCleaner: "`nerdctl system prune` or `crictl rmi --prune`",
    layouts: [Layout(signs: [["io.containerd.metadata.v1.bolt"], ["io.containerd.content.v1.content"]])])
}
