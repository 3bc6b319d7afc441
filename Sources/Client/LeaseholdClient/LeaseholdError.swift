/// Why a call of this library has failed.
public struct LeaseholdError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failures. Later versions may add some.
  public struct Kind: Hashable, Sendable, CustomStringConvertible {
    /// The name of the kind, for logs.
    public let description: String

    /// An address, a key, an ID or another argument cannot be used.
    public static let invalidArgument = Kind(description: "invalid argument")
    /// No sidecar has answered in time. A change may have been made all the same.
    public static let unavailable = Kind(description: "unavailable")
    /// A certificate, a token, a role or the socket's permissions do not allow the call.
    public static let accessDenied = Kind(description: "access denied")
    /// The sidecar does not know what the call names.
    public static let notFound = Kind(description: "not found")
    /// The call contradicts an earlier one, such as the approval of a confirmation that has timed out.
    public static let conflict = Kind(description: "conflict")
    /// The caller's task was cancelled. A change may have been made all the same.
    public static let taskCancelled = Kind(description: "task cancelled")
  }

  /// The kind of the failure, for programs.
  public let kind: Kind
  /// What has happened, in one line for people. The wording may change.
  public let description: String

  /// Creates an error, for example in a test of your own code.
  public init(kind: Kind, description: String) {
    self.kind = kind
    self.description = description
  }

  init(_ kind: Kind, _ description: String) { self.init(kind: kind, description: description) }

  /// Whether the sidecar has not judged the call, so that it is worth repeating.
  var isPassing: Bool { kind == .unavailable || kind == .taskCancelled }

  static let taskCancelled = LeaseholdError(.taskCancelled, "the task was cancelled")
}
