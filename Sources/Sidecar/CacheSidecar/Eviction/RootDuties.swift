import DeliveryCore
import Primitives
import SidecarCore
import Synchronization

/// Remembers what the subscribers of this sidecar do about space, and makes the `CacheRoots` of a cache from that.
final class RootDuties: Sendable {
  private enum Knowledge {
    /// It has subscribed here, and has not reported so far.
    case silent(sinceMilliseconds: Int64)
    case reported(SpaceDuty)
  }

  /// A janitor reports at once. A subscriber that has not done so after this time is a user's own program.
  private static let patienceMilliseconds: Int64 = 5_000

  private let context: SidecarContext
  private let roster: SubscriberRoster
  private let hearing: HearingKeeper
  /// See `SubscriberRecord.owner`.
  private let owner: UInt64
  /// By cache and subscriber.
  private let known = Mutex<[String: [String: Knowledge]]>([:])

  init(context: SidecarContext, roster: SubscriberRoster, hearing: HearingKeeper, owner: UInt64) {
    self.context = context
    self.roster = roster
    self.hearing = hearing
    self.owner = owner
  }

  /// Takes a report, and returns who keeps that root's limits now.
  func settle(_ report: JanitorReport, from subscriber: String) -> SpaceDuty {
    guard let cache = context.caches[report.cache] else { return .sidecar }
    known.withLock { $0[cache.name, default: [:]][subscriber] = .reported(report.duty) }
    return report.duty
  }

  func roots(of cache: SidecarCache) -> CacheRoots {
    let directory = roster.directory
    let names = directory.waiters(for: .max, cache: cache.name)
    let hasCompany = hearing.account(of: cache).hasCompany
    let now = context.clock.monotonicMilliseconds()
    let subscribers = known.withLock { known in
      var ofCache = known[cache.name, default: [:]].filter { names.contains($0.key) }
      defer { known[cache.name] = ofCache }
      return names.sorted().map { name in
        let server = server(of: directory.records[name], hasCompany: hasCompany)
        var subscriber = CacheRoots.Subscriber(name, server: server)
        switch ofCache[name] {
        case .reported(let duty):
          subscriber.duty = duty
          subscriber.hasReported = true
        case .silent(let since): if now - since >= Self.patienceMilliseconds { subscriber.duty = .sidecar }
        case nil: if server == .this { ofCache[name] = .silent(sinceMilliseconds: now) }
        }
        return subscriber
      }
    }
    let mayGainRoots = hearing.hasAttachedSidecars(of: cache.name) || cache.policy.scope == .node && hasCompany
    return CacheRoots(cache.policy, subscribers: subscribers, mayGainRoots: mayGainRoots)
  }

  /// A sidecar that is alone has had the other numbers in earlier runs.
  private func server(of record: SubscriberRecord?, hasCompany: Bool) -> CacheRoots.Subscriber.Server {
    guard let last = record?.owner, last != 0 else { return .none }
    if last == owner { return .this }
    return hasCompany ? .other : .none
  }
}
