/// A manual confirmation that has ended.
public struct Confirmation: Hashable, Sendable {
  /// How a confirmation has ended. Later versions may add outcomes, so go on only after ``approved``.
  public struct Outcome: Hashable, Sendable, CustomStringConvertible {
    /// The name of the outcome in the HTTP API.
    public let description: String

    /// Somebody has approved it in time.
    public static let approved = Outcome(description: "approved")
    /// Somebody has rejected it, or has cancelled its pipeline.
    public static let rejected = Outcome(description: "rejected")
    /// Nobody has decided in time.
    public static let timedOut = Outcome(description: "timed-out")
  }

  /// How it has ended.
  public let outcome: Outcome
  /// The name that came with the decision, which nobody has verified. It may be empty.
  public let by: String
  /// The note that came with the decision. It may be empty.
  public let note: String
  /// The certificate or the Unix user that has sent the decision, if the sidecar knows it.
  public let caller: String?

  /// Creates a result, for example in a test of your own code.
  public init(outcome: Outcome, by: String = "", note: String = "", caller: String? = nil) {
    self.outcome = outcome
    self.by = by
    self.note = note
    self.caller = caller
  }
}
