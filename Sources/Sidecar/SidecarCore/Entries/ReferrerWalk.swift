import Keyspace
import Primitives

/// Decides what happens to entries that are due for eviction, given the entries that refer to them. It reads nothing
/// itself: `need` says what has to be read next, `take` accepts it, and once nothing is needed any more, `verdict`
/// returns the result.
///
/// An entry whose lease has ended is evicted unless it is pinned, or something that lives in its own right (by a
/// running lease of its own, or by a pin) refers to it, directly or through others. Then it is held until the last of
/// those would expire. Held entries do not hold others, so a cycle of entries that refer to each other is evicted as a
/// whole.
///
/// An entry that is evicted for another reason takes everything that refers to it with it (`cascade`).
///
/// Referrers are evicted before the entries that they refer to.
package struct ReferrerWalk: Sendable {
  package enum Purpose: Hashable, Sendable {
    case age
    /// Eviction by size marks. Entries that a pinned entry refers to are spared.
    case size
    case removal(EvictionReason)

    var reason: EvictionReason {
      switch self {
      case .age: .expired
      case .size: .size
      case .removal(let reason): reason
      }
    }
  }

  package enum Need: Hashable, Sendable {
    /// The keys under `StoreLayout.referrers(of:)` for each entry, and the revision at which they were read.
    case referrers(of: [EntryName])
    case entries([EntryName])
    /// The remaining time of their leases.
    case remaining([StoredEntry])
  }

  package struct Verdict: Sendable {
    /// In the order in which they are delivered.
    package var evictions: [EvictionCandidate] = []
    package var holds: [(stored: StoredEntry, milliseconds: Int64)] = []
    package var pinned: [StoredEntry] = []
    /// Entries with more referrers than one transaction can guard. They are examined again once those are gone.
    package var deferred: [EntryName] = []
    /// Outdated referrer keys, each with the guard under which it may be deleted.
    package var stale: [(key: Bytes, guardedBy: Comparison)] = []
  }

  private struct Node {
    var stored: StoredEntry
    /// LIVE entries known to refer to it.
    var referrers: [EntryName] = []
    /// Referrers in its list whose records were read before the list. The list may reflect newer changes to them.
    var readBefore: [EntryName] = []
    /// Revision at which its referrers were read; nil: not yet.
    var readAt: Int64?
    /// Whether the walk was started for this entry.
    var isAsked = false
  }

  /// How long entries are held if the walk became too large to decide. Then they are examined again.
  package static let holdWhenUndecidedMilliseconds: Int64 = 60_000
  private static let minHoldMilliseconds: Int64 = 100

  private let layout: StoreLayout
  private let purpose: Purpose
  private let rules: [String: CacheRules]
  private var nodes: [EntryName: Node] = [:]
  /// The entries that the walk was started for, in their order.
  private var asked: [EntryName] = []
  private var unexplored: [EntryName] = []
  private var unread: [EntryName: [EntryName]] = [:]
  /// Entries that live in their own right, with the minimum time that they have left.
  private var roots: [EntryName: Int64] = [:]
  /// Roots whose remaining time has to be read.
  private var unmeasured: [StoredEntry] = []
  private var stale: [(key: Bytes, guardedBy: Comparison)] = []
  /// Whether any referrer key was found.
  private var hasReferrers = false

  /// `entries` that are not LIVE are ignored.
  package init(_ entries: [StoredEntry], purpose: Purpose, layout: StoreLayout, rules: [String: CacheRules]) {
    self.layout = layout
    self.purpose = purpose
    self.rules = rules
    nodes.reserveCapacity(entries.count)
    for stored in entries where stored.record?.state == .live && nodes[stored.entry] == nil {
      nodes[stored.entry] = Node(stored: stored, isAsked: true)
      asked.append(stored.entry)
      place(stored)
    }
  }

  package var need: Need? {
    if nodes.count <= Limits.maxReferrerWalk {
      if !unexplored.isEmpty { return .referrers(of: unexplored) }
      if !unread.isEmpty { return .entries(unread.keys.sorted { $0.path < $1.path }) }
    }
    return unmeasured.isEmpty ? nil : .remaining(unmeasured)
  }

  /// `lists` are in the order of the need.
  package mutating func take(referrers lists: [(keys: [Bytes], revision: Int64)]) {
    let explored = unexplored
    unexplored = []
    for (entry, list) in zip(explored, lists) {
      nodes[entry]?.readAt = list.revision
      if list.keys.isEmpty { continue }
      hasReferrers = true
      let count = layout.referrers(of: entry).count
      for key in list.keys {
        let referrer = EntryName(cache: entry.cache, key: Bytes(key.array[count...]))
        if let known = nodes[referrer]?.stored {
          nodes[entry]?.readBefore.append(referrer)
          link(known, to: entry)
        } else {
          unread[referrer, default: []].append(entry)
        }
      }
    }
  }

  /// `staying` has entries that live in their own right without such a lease, with the time that they have left.
  package mutating func take(entries: [StoredEntry], staying: [EntryName: Int64] = [:]) {
    for stored in entries {
      guard let referred = unread.removeValue(forKey: stored.entry) else { continue }
      if stored.isUnreadable {
        // It may be live and refer to them.
        roots[stored.entry] = Self.holdWhenUndecidedMilliseconds
        for entry in referred { nodes[entry]?.referrers.append(stored.entry) }
        continue
      }
      // An entry that no longer refers to them does not affect them.
      if let record = stored.record, record.state == .live, referred.contains(where: { record.refs.contains($0.key) }) {
        nodes[stored.entry] = Node(stored: stored)
        if let time = staying[stored.entry] { roots[stored.entry] = time } else { place(stored) }
      }
      for entry in referred { link(stored, to: entry) }
    }
  }

  package mutating func take(remaining times: [Int64?], of entries: [StoredEntry]) {
    for (stored, time) in zip(entries, times) { roots[stored.entry] = time ?? 0 }
    unmeasured = []
  }

  /// Determines whether an entry lives in its own right or depends on its referrers.
  private mutating func place(_ stored: StoredEntry) {
    guard isRoot(stored, rules[stored.entry.cache]) else { return unexplored.append(stored.entry) }
    if stored.lease != 0 {
      roots[stored.entry] = 0
      unmeasured.append(stored)
    } else {
      // It is pinned, and about to get a new lease.
      let terms = stored.record.flatMap { rules[stored.entry.cache]?.policy.terms(for: stored.entry.key, $0) }
      roots[stored.entry] = terms?.grantedMilliseconds ?? Self.holdWhenUndecidedMilliseconds
    }
  }

  /// `rules` are those of the entry's cache.
  private func isRoot(_ stored: StoredEntry, _ rules: CacheRules?) -> Bool {
    func isPinned() -> Bool { rules?.isPinned(stored.entry.key) ?? false }
    return switch purpose {
    case .age: isPinned() || stored.marker.map { !$0.isHold } ?? false
    case .size: isPinned()
    case .removal: false
    }
  }

  private mutating func link(_ referrer: StoredEntry, to entry: EntryName) {
    if let record = referrer.record, record.refs.contains(entry.key) {
      // One that is being evicted may live again, so its key stays.
      if record.state == .live { nodes[entry]?.referrers.append(referrer.entry) }
    } else {
      stale.append(
        (
          layout.referrer(referrer.entry.key, of: entry),
          .isAt(layout.record(referrer.entry), revision: referrer.recordRevision)
        ))
    }
  }
}

extension ReferrerWalk {
  /// Call this when `need` is nil.
  package func verdict() -> Verdict {
    var verdict = Verdict()
    verdict.stale = stale
    if !hasReferrers, unexplored.isEmpty {
      // Each entry is judged by itself.
      for node in asked.lazy.compactMap({ nodes[$0] }) {
        if roots[node.stored.entry] == nil {
          if let candidate = candidate(node) { verdict.evictions.append(candidate) }
        } else if purpose == .age {
          verdict.pinned.append(node.stored)
        }
      }
      return verdict
    }
    let isUndecided = nodes.count > Limits.maxReferrerWalk
    let held = heldTimes(isUndecided: isUndecided)
    var going: [EntryName] = []
    for name in order() {
      guard let node = nodes[name] else { continue }
      if roots[name] != nil {
        if node.isAsked, purpose == .age { verdict.pinned.append(node.stored) }
      } else if let time = held[name] {
        if node.isAsked, purpose == .age {
          verdict.holds.append((node.stored, max(time, Self.minHoldMilliseconds)))
        }
      } else {
        going.append(name)
      }
    }
    let levels = levels(of: going)
    going = going.enumerated().sorted { (levels[$0.element] ?? 0, $0.offset) < (levels[$1.element] ?? 0, $1.offset) }
      .map(\.element)
    let places = Dictionary(uniqueKeysWithValues: going.enumerated().map { ($1, $0) })
    for (place, name) in going.enumerated() {
      guard let guards = guards(for: name, at: place, places) else {
        verdict.deferred.append(name)
        continue
      }
      if let node = nodes[name], var candidate = candidate(node) {
        candidate.guards += guards
        candidate.level = levels[name] ?? 0
        verdict.evictions.append(candidate)
      }
    }
    return verdict
  }

  /// How many evictions must precede each entry one after another. `going` is in eviction order. Referrers that a cycle
  /// places after an entry do not count.
  private func levels(of going: [EntryName]) -> [EntryName: Int] {
    var levels: [EntryName: Int] = [:]
    for name in going {
      let before = (nodes[name]?.referrers ?? []).compactMap { $0 == name ? nil : levels[$0] }
      levels[name] = before.max().map { $0 + 1 } ?? 0
    }
    return levels
  }

  /// The entries that something living in its own right refers to, directly or through others, and how long they are
  /// held.
  private func heldTimes(isUndecided: Bool) -> [EntryName: Int64] {
    var held: [EntryName: Int64] = [:]
    if case .removal = purpose { return held }
    var refs: [EntryName: [EntryName]] = [:]
    for (name, node) in nodes { for referrer in node.referrers { refs[referrer, default: []].append(name) } }
    // The longest-living roots come first, so that each entry gets the longest time that applies.
    var sources = roots.map { (name: $0.key, time: $0.value) }
    if isUndecided {
      for name in unexplored + unread.values.joined() {
        sources.append((name, Self.holdWhenUndecidedMilliseconds))
        held[name] = Self.holdWhenUndecidedMilliseconds
      }
    }
    for source in sources.sorted(by: { ($0.time, $1.name.path) > ($1.time, $0.name.path) }) {
      var reached = [source.name]
      while let name = reached.popLast() {
        for ref in refs[name] ?? [] where held[ref] == nil && roots[ref] == nil {
          held[ref] = min(source.time, CachePolicy.maxTTLMilliseconds)
          reached.append(ref)
        }
      }
    }
    return held
  }

  /// The conditions that ensure that an entry is evicted only together with everything that refers to it. The evictions
  /// of referrers earlier in the order must have been committed: a hit may have kept one of them. Referrers that a cycle
  /// places later must be unchanged. A new reference writes its key again, so a key that is newer than the record of any
  /// other entry in the list stops the eviction. Nil if one transaction cannot hold that many conditions.
  private func guards(for name: EntryName, at place: Int, _ places: [EntryName: Int]) -> [Comparison]? {
    let referrers = Set(nodes[name]?.referrers ?? []).subtracting([name])
    guard referrers.count <= Limits.maxEvictionGuards else { return nil }
    var guards: [Comparison] = []
    var known: Set = [name]
    for referrer in referrers.sorted(by: { $0.path < $1.path }) {
      guard let stored = nodes[referrer]?.stored, let other = places[referrer] else { continue }
      guards += other < place ? Comparison.isEvicting(layout.record(referrer)) : stored.isUnchanged(layout)
      known.insert(referrer)
    }
    for referrer in nodes[name]?.readBefore ?? [] where !known.contains(referrer) {
      guard let stored = nodes[referrer]?.stored else { continue }
      let key = layout.referrer(referrer.key, of: name)
      guards.append(.isUnchanged(.single(key), since: stored.recordRevision))
    }
    return guards.count <= Limits.maxEvictionGuards ? guards : nil
  }

  private func candidate(_ node: Node) -> EvictionCandidate? {
    var candidate = EvictionCandidate(
      node.stored, reason: node.isAsked || purpose == .age ? purpose.reason : .cascade, layout)
    if let readAt = node.readAt {
      candidate?.guards.append(.isUnchanged(.prefix(layout.referrers(of: node.stored.entry)), since: readAt))
    }
    return candidate
  }

  /// Referrers before the entries that they refer to, as far as cycles permit; otherwise in the requested order.
  private func order() -> [EntryName] {
    var order: [EntryName] = []
    var state: [EntryName: Bool] = [:]  // false: its referrers are being placed; true: done
    let extra = nodes.keys.filter { nodes[$0]?.isAsked == false }.sorted { $0.path < $1.path }
    for start in asked + extra where state[start] == nil {
      var stack: [(name: EntryName, next: Int)] = [(start, 0)]
      state[start] = false
      while let top = stack.last {
        let referrers = nodes[top.name]?.referrers ?? []
        if top.next < referrers.count {
          stack[stack.count - 1].next += 1
          let referrer = referrers[top.next]
          if state[referrer] == nil, nodes[referrer] != nil {
            state[referrer] = false
            stack.append((referrer, 0))
          }
        } else {
          state[top.name] = true
          order.append(top.name)
          stack.removeLast()
        }
      }
    }
    return order
  }
}
