import Wire

/// What to do after an attempt has ended.
package enum Verdict: Equatable {
  case succeeded
  case failed(EtcdError)
  /// Try again: the request was certainly not carried out, or repeating it does no harm. The text is the reason,
  /// reported if the time runs out.
  case again(String)
  /// Try again with a new token.
  case againWithNewToken(String)

  /// Temporary errors that a server returns before it proposes anything. `no leader` comes from the check of the
  /// request's metadata, or, with Leasehold, from a proposal that is known to have failed. `too many requests` and
  /// `raft proposal dropped` mean that a proposal was refused. `not a primary lessor` (with the code Unknown) answers a
  /// renewal on a member that has just lost the leadership.
  private static let passingRefusals: Set<String> = [
    "etcdserver: no leader", "etcdserver: too many requests", "raft proposal dropped",
    "etcdserver: rpc not supported for learner", "not a primary lessor",
  ]

  /// Errors about the user or the token, returned before the request is processed.
  private static let tokenRefusals: Set<String> = [
    "etcdserver: invalid auth token", "etcdserver: revision of auth store is old", "etcdserver: user name is empty",
  ]

  package static func of(_ end: GRPCCallEnd, _ repetition: UnaryMethod.Repetition, hasCredentials: Bool) -> Verdict {
    let message = end.status.message
    switch end.reach {
    case .untouched: return .again(message)
    case .lost: return repetition == .write ? .failed(.unanswered(message)) : .again(message)
    case .unusable: return .failed(.badAnswer(message))
    case .answered: break
    }
    if end.status.code == .ok { return .succeeded }
    if passingRefusals.contains(message) { return .again(message) }
    if hasCredentials, isAboutToken(message) { return .againWithNewToken(message) }
    switch end.status.code {
    case .unavailable, .deadlineExceeded, .cancelled:
      return repetition == .write ? .failed(.unanswered(message)) : .again(message)
    case .unknown, .internal, .aborted, .dataLoss:
      return .failed(repetition == .write ? .unanswered(message) : refusal(end.status))
    default: return .failed(refusal(end.status))
    }
  }

  /// Whether the token has expired, or the user's permissions have changed since it was issued.
  static func isAboutToken(_ message: String) -> Bool { tokenRefusals.contains(message) }

  /// Whether the member cannot serve requests at the moment, while another may.
  static func isAboutMember(_ message: String) -> Bool {
    [
      "etcdserver: no leader", "etcdserver: rpc not supported for learner", "etcdserver: server stopped",
      "raft proposal dropped", "not a primary lessor",
    ].contains(message)
  }

  static func refusal(_ status: GRPCStatus) -> EtcdError {
    if status.code == .outOfRange, status.message == "etcdserver: mvcc: required revision has been compacted" {
      return .compacted(compactRevision: nil)
    }
    let code = EtcdError.Code(rawValue: status.code.rawValue) ?? .unknown
    return .refused(EtcdError.Refusal(code: code, message: status.message))
  }
}
