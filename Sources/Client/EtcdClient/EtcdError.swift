import Wire

/// Why a call has failed. `mayHaveBeenApplied` says whether a failed write may have taken effect.
public enum EtcdError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The server has refused the request, and repeating it would not help. Nothing was changed.
  case refused(Refusal)
  /// The requested revision has been compacted. For a watch, `compactRevision` is the oldest revision that is still
  /// available.
  case compacted(compactRevision: Int64?)
  /// The request was not sent or not processed within the timeout or the number of attempts: there is no connection or
  /// no leader, or the server is overloaded.
  case unreachable(String)
  /// The request was sent, but its result is unknown. A write may have been applied, or may still be applied later.
  case unanswered(String)
  /// The caller's task was cancelled. A write may have been applied.
  case cancelled
  /// The client has been closed. A write may have been applied.
  case closed
  /// The answer is invalid or too large.
  case badAnswer(String)
  /// Endpoints, certificates or parameters cannot be used. Nothing was sent.
  case configuration(String)

  /// An error with the server's own message. Clients of etcd compare these messages literally.
  public struct Refusal: Hashable, Sendable {
    public var code: Code
    public var message: String

    public init(code: Code, message: String) {
      self.code = code
      self.message = message
    }
  }

  /// gRPC's status codes.
  public enum Code: Int, Hashable, Sendable, CaseIterable {
    case cancelled = 1
    case unknown, invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied
    case resourceExhausted, failedPrecondition, aborted, outOfRange, unimplemented, `internal`, unavailable, dataLoss
    case unauthenticated

    /// The name that Go programs print.
    var goName: String { GRPCCode(rawValue: rawValue)!.name }
  }

  /// Whether a write that failed with this error may have changed something.
  public var mayHaveBeenApplied: Bool {
    switch self {
    case .unanswered, .cancelled, .badAnswer, .closed: true
    case .refused, .compacted, .unreachable, .configuration: false
    }
  }

  public var isLeaseNotFound: Bool { isRefusal("etcdserver: requested lease not found") }
  /// The store has exceeded its quota: only deletes and compaction work.
  public var isSpaceExceeded: Bool { isRefusal("etcdserver: mvcc: database space exceeded") }
  public var isPermissionDenied: Bool {
    if case .refused(let refusal) = self { refusal.code == .permissionDenied } else { false }
  }

  private func isRefusal(_ message: String) -> Bool {
    if case .refused(let refusal) = self { refusal.message == message } else { false }
  }

  public var description: String {
    switch self {
    case .refused(let refusal): refusal.message
    case .compacted(let revision?): "the revision has been compacted; the oldest that is left is \(revision)"
    case .compacted(nil): "the revision has been compacted"
    case .unreachable(let reason): "the request was not carried out: \(reason)"
    case .unanswered(let reason): "it is not known whether the request was carried out: \(reason)"
    case .cancelled: "the call was cancelled"
    case .closed: "the client has been closed"
    case .badAnswer(let reason): "the server's answer cannot be used: \(reason)"
    case .configuration(let reason): reason
    }
  }
}
