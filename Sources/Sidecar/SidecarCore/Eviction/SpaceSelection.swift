import Primitives
import SpaceRule

/// Finds the victims of a size limit, or of the caches on one disk, in one walk. Previews use it. It keeps only the least
/// recently used entries of each cache in memory.
package struct SpaceSelection: Sendable {
  package struct Victim: Hashable, Sendable {
    package let cache: String
    package let key: Bytes
    /// What its eviction counts towards the goal.
    package let sizeBytes: Int64
    /// The size in its record.
    package let lengthBytes: Int64
    package let remainingMilliseconds: Int64
    package let idleMilliseconds: Int64

    init(_ entry: IdleEntry, of cache: String, countedBytes: Int64? = nil) {
      self.cache = cache
      key = entry.key
      sizeBytes = countedBytes ?? entry.sizeBytes
      lengthBytes = entry.sizeBytes
      remainingMilliseconds = entry.remainingMilliseconds
      idleMilliseconds = entry.idleMilliseconds
    }
  }

  package struct Plan: Sendable {
    package enum Shortfall: Hashable, Sendable {
      /// A round takes only so many victims.
      case round
      /// The order of this cache has ended.
      case order(of: String)
    }

    package var victims: [Victim] = []
    /// Why the victims may be too few; nil if no other entry would go.
    package var shortfall: Shortfall?
    /// Whether all entries that matter were known. Otherwise the three results below may be too pessimistic.
    package var isCertain = true
    package var kept: [String: SpacePlan.Kept] = [:]
    /// Even all candidates together do not free enough.
    package var isTooLittle = false
    /// Some victims of the size limit were used within the minimum age, or evicting all candidates is not enough.
    package var isAlarming = false
  }

  private static let moment = IdleOrder.Moment(steady: 0, wall: 0)

  private let goal: SpaceGoal
  private var sources: [SpaceGoal.Source]

  /// For a size limit. `expectedBytes` is the approximate size of the cache.
  package init(
    expectedBytes: Int64, marks: SizeMarks, rules: CacheRules, usage: DiskUsage = DiskUsage()
  ) {
    let name = rules.policy.name
    self.init(.size(cache: name, bytes: expectedBytes, marks), rules: [name: rules], usages: [name: usage])
  }

  /// For a disk.
  package init(_ shortage: DiskShortage, rules: [String: CacheRules], usages: [String: DiskUsage] = [:]) {
    self.init(.disk(shortage), rules: rules, usages: usages)
  }

  private init(_ goal: SpaceGoal, rules: [String: CacheRules], usages: [String: DiskUsage]) {
    self.goal = goal
    sources = goal.caches.compactMap { name in
      guard let rules = rules[name] else { return nil }
      let order = IdleOrder(for: goal.need(of: name), of: CacheTotals(), rules: rules, at: Self.moment)
      return SpaceGoal.Source(order, rules: rules, usage: usages[name] ?? DiskUsage())
    }
  }

  /// What the entries count towards the size limit, with the files that are kept among them.
  package var liveBytes: Int64 {
    ByteSum(of: sources.map { $0.order.walkedBytes &+ $0.usage.keptBytes(under: $0.rules.policy.ownSize) }).bytes
  }

  /// A size limit has only one cache, which needs no name.
  package mutating func add(_ entry: AgedEntry, of name: String? = nil) {
    guard let place = name == nil ? 0 : sources.firstIndex(where: { $0.rules.policy.name == name }) else { return }
    let usage = sources[place].usage
    sources[place].order.add(entry, usage: usage, isKept: false)
  }

  package mutating func plan() -> Plan {
    for place in sources.indices { sources[place].order.admit([]) }
    var goal = goal
    if case .size(let cache, _, let marks) = goal { goal = .size(cache: cache, bytes: liveBytes, marks) }
    return goal.plan(from: sources, mostVictims: .max, at: Self.moment)
  }
}
