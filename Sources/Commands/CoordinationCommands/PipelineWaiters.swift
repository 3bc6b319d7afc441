import Primitives

/// The answer of `/v1/pipelines/ID/waiting`, from just before a cancel.
struct PipelineWaiters: Decodable {
  var id: String
  var cancelled: Bool
  var jobs: Int
  var confirmations: Int
  var complete: Bool
  /// Absent at a sidecar of 0.12.
  var engines: [String]?

  private static let maxNamedEngines: Int = 3

  /// Nil if nothing has waited, and no engine gets the cancel.
  var summary: String? {
    let sentences: [String] = [waiting, receivers].compactMap(\.self)
    return sentences.isEmpty ? nil : sentences.joined(separator: " ")
  }

  private var waiting: String? {
    let parts = [(jobs, "running job"), (confirmations, "open confirmation")].filter { $0.0 > 0 }
    guard !parts.isEmpty else { return nil }
    let list = parts.map { Figures.count($0.0, $0.1) }.joined(separator: " and ")
    return "It had \(complete ? "" : "at least ")\(list)."
  }

  private var receivers: String? {
    guard let engines, !engines.isEmpty else { return nil }
    let names: String = engines.prefix(Self.maxNamedEngines).joined(separator: ", ")
    let further: Int = engines.count - Self.maxNamedEngines
    return "The CI engine gets the cancel, as \(names)\(further > 0 ? " and \(further) more" : "")."
  }

  var warning: String? {
    if cancelled { return "\(id) was cancelled already, and keeps the time, name and note of that cancel" }
    guard summary == nil else { return nil }
    let limit = complete ? "" : " at the sidecars that could be asked"
    return "no job or confirmation was waiting for \(id)\(limit): check the ID. "
      + "`leasehold pipeline run` starts no later job with this ID"
  }
}
