extension Profile {
  /// The storage has no file of its own, so each version of a module is recognised by itself. Nothing tells a version that
  /// Athens has fetched from one that was put there for a server without a network.
  static let athens = Profile(
    name: "Athens", triedWith: "not run",
    summary: "nothing; with `--unit marker=source.zip`, a version of a module",
    layouts: [
      Layout(
        signs: [["source.zip", "go.mod", "*.info"]], whole: Unit(keeps: [.always(athensDoubt)]), holds: .downloads)
    ])

  private static let athensDoubt =
    "Athens may have the only copy. If it can fetch every module again, give --unit marker=source.zip"
}
