import LeaseholdNodeAccess

/// The IDs and names that commands take letter for letter, although `pin` and `evict` take patterns.
enum LiteralName: String {
  case pipeline, confirmation, lock, election, service, instance

  /// Warns if the name looks like a pattern or a prefix.
  func check(_ name: String) {
    let meaning = "this means only the \(rawValue) that is called exactly '\(name)'"
    if name.contains("*") {
      SidecarClient.warnOnce("a * is not a pattern here: \(meaning)")
    } else if name.hasSuffix("/") {
      SidecarClient.warnOnce("a closing / does not make a prefix here: \(meaning)")
    }
  }
}
