import Primitives

/// The answer of `/v1/pipelines/ID/waiting`, from just before a cancel.
struct PipelineWaiters: Decodable {
  var id: String
  var cancelled: Bool
  var jobs: Int
  var confirmations: Int
  var complete: Bool

  /// Nil if nothing has waited.
  var summary: String? {
    let parts = [(jobs, "running job"), (confirmations, "open confirmation")].filter { $0.0 > 0 }
    guard !parts.isEmpty else { return nil }
    let list = parts.map { Figures.count($0.0, $0.1) }.joined(separator: " and ")
    return "It had \(complete ? "" : "at least ")\(list)."
  }

  var warning: String? {
    if cancelled { return "\(id) was cancelled already, and keeps the time, name and note of that cancel" }
    guard summary == nil else { return nil }
    let limit = complete ? "" : " at the sidecars that could be asked"
    return "no job or confirmation was waiting for \(id)\(limit): check the ID. "
      + "Subscribers still get the cancel. So do jobs that wait through a listener, which are not counted. "
      + "Later jobs with this ID do not start"
  }
}
