import Keyspace
import Primitives
import StateMachine
import Synchronization

/// The limit for the state's size, by etcd's rules (3.5: `NewBackendQuota`, `backendQuota.Available`). Unlike etcd it
/// measures the logical bytes of live data, so that deletion and compaction free space without a defragmentation.
package final class SpaceQuota: Sendable {
  private let currentSetting: Atomic<Int64>
  private let used = Atomic<Int>(0)
  /// A refused request has asked for the alarm already.
  private let alarmAsked = Atomic<Bool>(false)

  /// - Parameter setting: `--quota-backend-bytes`: 0 for etcd's default, negative for no limit.
  package init(setting: Int64) { currentSetting = Atomic(setting) }

  package var setting: Int64 {
    get { currentSetting.load(ordering: .relaxed) }
    set { currentSetting.store(newValue, ordering: .relaxed) }
  }

  /// nil for no limit.
  package var limitBytes: Int64? {
    let setting = setting
    return setting < 0 ? nil : setting == 0 ? Limits.defaultQuotaBytes : setting
  }

  package var usedBytes: Int { used.load(ordering: .relaxed) }

  package func note(usedBytes: Int) { used.store(usedBytes, ordering: .relaxed) }

  /// Whether these commands may be proposed. Commands that add no data are always admitted.
  package func admits(_ commands: [Command]) -> Bool {
    guard let limitBytes else { return true }
    let cost = commands.reduce(0) { $0 + $1.quotaBytes }
    return cost == 0 || Int64(usedBytes + cost) < limitBytes
  }

  /// Returns true for the first refused request, which has to ask the raft thread for the alarm.
  func claimAlarm() -> Bool { !alarmAsked.exchange(true, ordering: .acquiringAndReleasing) }

  /// Call it when the alarm has ended or could not be raised. The next refused request asks for it again.
  func releaseAlarm() { alarmAsked.store(false, ordering: .releasing) }

  /// Usage is far enough below the limit to clear the alarm.
  package var isRelaxed: Bool {
    guard let limitBytes else { return true }
    return Double(usedBytes) < Double(limitBytes) * Limits.quotaAlarmEndShare
  }
}

extension StateMachine {
  /// Bytes that count towards the quota.
  package var quotaBytes: Int { keyspace.sizeInBytes + leases.count * Limits.quotaLeaseBytes }
}

extension Command {
  /// Bytes that the command may add, by etcd's estimate; 0 if it adds nothing.
  var quotaBytes: Int {
    switch self {
    case .put(let put): put.quotaBytes
    case .transaction(let request): request.quotaBytes
    case .grantAndTransact(let grants, let request, _): grants.count * Limits.quotaLeaseBytes + request.quotaBytes
    case .leaseGrant: Limits.quotaLeaseBytes
    case .authored(_, let inner): inner.quotaBytes
    default: 0
    }
  }
}

extension PutRequest {
  fileprivate var quotaBytes: Int { Limits.quotaPutBytes + key.count + value.count }
}

extension TransactionRequest {
  fileprivate var quotaBytes: Int {
    max(success.reduce(0) { $0 + $1.quotaBytes }, failure.reduce(0) { $0 + $1.quotaBytes })
  }
}

extension Operation {
  fileprivate var quotaBytes: Int {
    switch self {
    case .put(let put): put.quotaBytes
    case .transaction(let request): request.quotaBytes
    case .range, .delete: 0
    }
  }
}
