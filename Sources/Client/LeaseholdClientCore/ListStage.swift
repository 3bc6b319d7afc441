/// What the sidecar is told about a list of all blobs. It needs that after a restore.
package enum ListStage: String, Sendable {
  case begin
  /// All its blobs have been adopted.
  case end
  /// The server has no list that can be used.
  case absent = "none"

  package var query: String { "list=\(rawValue)" }
}
