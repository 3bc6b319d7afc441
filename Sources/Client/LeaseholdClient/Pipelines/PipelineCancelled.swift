/// The error with which ``PipelineClient/run(_:operation:)`` ends when its pipeline is cancelled.
public struct PipelineCancelled: Error, Hashable, Sendable, CustomStringConvertible {
  /// The ID of the pipeline.
  public let pipeline: String
  /// The name that came with the cancel, which nobody has verified. It may be empty.
  public let by: String
  /// The note that came with the cancel. It may be empty.
  public let note: String

  /// Creates the error, for example in a test of your own code.
  public init(pipeline: String, by: String = "", note: String = "") {
    self.pipeline = pipeline
    self.by = by
    self.note = note
  }

  /// One line for people.
  public var description: String {
    "pipeline \(pipeline) is cancelled" + (by.isEmpty ? "" : " by \(by)") + (note.isEmpty ? "" : ": \(note)")
  }
}
