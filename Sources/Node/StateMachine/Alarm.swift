import Keyspace
import Primitives

/// A condition that operators must know about and that the cluster has agreed on: an etcd alarm.
package struct Alarm: Hashable, Comparable, Sendable {
  package enum Kind: UInt8, Hashable, Comparable, Sendable {
    case noSpace = 1
    case corrupt = 2
    package static func < (left: Kind, right: Kind) -> Bool { left.rawValue < right.rawValue }
  }

  package var memberID: UInt64
  package var kind: Kind

  package init(memberID: UInt64, kind: Kind) {
    self.memberID = memberID
    self.kind = kind
  }

  package static func < (left: Alarm, right: Alarm) -> Bool {
    (left.memberID, left.kind) < (right.memberID, right.kind)
  }
}

package enum AlarmAction: UInt8, Hashable, Sendable {
  case activate = 1
  case deactivate = 2
}

extension StateMachine {
  /// etcd's `applierV3backend.Alarm`: an activation returns the alarm, even if it was already active; a deactivation
  /// returns it only if it was active.
  mutating func alarm(_ action: AlarmAction, _ alarm: Alarm) -> CommandResult {
    let position = alarms.firstIndex { $0 >= alarm } ?? alarms.count
    let stands = position < alarms.count && alarms[position] == alarm
    switch action {
    case .activate:
      if !stands { alarms.insert(alarm, at: position) }
      hash.mix(action, alarm)
      return .alarms([alarm], revision: keyspace.revision)
    case .deactivate:
      if stands { alarms.remove(at: position) }
      hash.mix(action, alarm)
      return .alarms(stands ? [alarm] : [], revision: keyspace.revision)
    }
  }

  package func isActive(_ kind: Alarm.Kind) -> Bool { alarms.contains { $0.kind == kind } }

  /// The error with which an active alarm of any member rejects the command. Every member decides the same.
  ///
  /// No space (etcd's `applierV3Capped`): rejects puts, transactions with a put in either branch, and grants. Unlike
  /// etcd, it also checks the puts of nested transactions. Corruption (`applierV3Corrupt`): rejects every change.
  /// Lasting keys begin together with a put, or not at all.
  func refusal(of command: Command) -> CommandError? {
    guard !alarms.isEmpty else { return nil }
    if isActive(.corrupt) {
      switch command {
      case .put, .delete, .transaction, .deleteUnchanged, .putUnchanged, .compact, .leaseGrant, .leaseRevoke,
        .leaseExpire, .grantAndTransact, .lastingKeys:
        return .corrupt
      case .leaseRenew, .alarm, .member, .clusterVersion, .auth, .tick: return nil
      case .authored(_, let inner): return refusal(of: inner)
      }
    }
    guard isActive(.noSpace) else { return nil }
    switch command {
    case .put, .putUnchanged, .leaseGrant, .lastingKeys: return .noSpace
    case .grantAndTransact(let grants, let request, _): return grants.isEmpty && !request.puts ? nil : .noSpace
    case .transaction(let request): return request.puts ? .noSpace : nil
    case .authored(_, let inner): return refusal(of: inner)
    case .delete, .deleteUnchanged, .compact, .leaseRevoke, .leaseRenew, .leaseExpire, .alarm, .member, .clusterVersion,
      .auth, .tick:
      return nil
    }
  }
}

extension TransactionRequest {
  fileprivate var puts: Bool {
    (success + failure).contains { operation in
      switch operation {
      case .range, .delete: false
      case .put: true
      case .transaction(let nested): nested.puts
      }
    }
  }
}
