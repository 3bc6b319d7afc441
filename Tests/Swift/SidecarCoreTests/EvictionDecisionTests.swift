import Keyspace
import Primitives
import SidecarCore
import Testing

/// The rules of `EvictionDecision`, one by one and together. Entries have a TTL of 10 s, and it is now 100 s.
@Suite struct EvictionDecisionTests {
  private let layout = StoreLayout()
  private let now = StoreMoment(store: 100_000, wall: 100_000)

  /// An entry whose lease is over.
  private func entry(_ key: Bytes, usedAt: Int64 = 0, refs: [Bytes] = []) -> StoredEntry {
    var stored = StoredEntry(absent: EntryName(cache: "c", key: key), form: .single)
    stored.record = EntryRecord(refs: refs, registeredAtMilliseconds: 0, ttlMilliseconds: 10_000, hasOwnTTL: false)
    stored.record?.lastUse = LastUse(at: StoreMoment(store: usedAt, wall: usedAt), windowMilliseconds: 0)
    stored.recordRevision = 5
    return stored
  }

  private func decide(
    _ entries: [StoredEntry], others: [StoredEntry] = [], _ policy: String = "ttl=10s",
    purpose: ReferrerWalk.Purpose = .age,
    pins: [Bytes] = [], missingSince: Int64? = nil, actionsAreRead: Bool = true
  ) throws -> EvictionDecision.Verdict {
    var rules = CacheRules(policy: try CachePolicy(flag: "c:window=0s,jitter=0,\(policy)"))
    for key in pins { rules.pins.insert(.key(key)) }
    var heard = HeardTime()
    heard.missingSinceMilliseconds = missingSince
    let basis = EvictionDecision.Basis(
      rules: rules, aging: Aging(rules.policy, heard, at: now), hearingGuard: .isAbsent("gap"))
    var decision = EvictionDecision(entries, of: "c", purpose: purpose, basis: basis, layout: layout)
    let all = entries + others
    while let need = decision.need {
      switch need {
      case .actionsAreRead: decision.take(actionsAreRead: actionsAreRead)
      case .hasReferences: decision.take(hasReferences: all.contains { $0.record?.refs != [] })
      case .walk(.entries(let names)): decision.take(entries: all.filter { names.contains($0.entry) })
      case .walk(.remaining(let roots)): decision.take(remaining: roots.map { _ in 1_000 }, of: roots)
      case .walk(.referrers(let names)):
        decision.take(
          referrers: names.map { name in
            (all.filter { $0.record!.refs.contains(name.key) }.map { layout.referrer($0.entry.key, of: name) }, 9)
          })
      }
    }
    return decision.verdict(at: now.wallMilliseconds) { 1 }
  }

  private func leases(_ changes: [EntryChange]) -> [Bytes: Int64] {
    changes.reduce(into: [:]) { $0[$1.entry.key] = $1.grants.first?.ttlMilliseconds }
  }

  @Test("An entry that no rule keeps is evicted, if policy, hearing and references stay as they were")
  func evicts() throws {
    let verdict = try decide([entry("a")])
    #expect(
      verdict.evictions.map { [$0.entry.key, Bytes("\($0.reason) \($0.idleMilliseconds)")] } == [
        ["a", "expired 100000"]
      ])
    #expect(
      Set(verdict.guards) == [
        .isEmpty(.prefix(layout.referrers(of: "c"))), .isAt(layout.rulesVersion(of: "c"), revision: 0),
        .isAbsent("gap"),
      ])
  }

  @Test("A raised TTL and an open gap leave an entry time")
  func timeLeft() throws {
    let raised = try decide([entry("old"), entry("young", usedAt: 80_000)], "ttl=60s")
    #expect(raised.evictions.map(\.entry.key) == ["old"])
    #expect(leases(raised.rests) == ["young": 40_000])
    let deaf = try decide([entry("old")], missingSince: 99_000)
    #expect(deaf.evictions.isEmpty && deaf.rests.count == 1)
  }

  @Test("An entry of another share ends without an eviction, even if it is pinned")
  func share() throws {
    let verdict = try decide([entry("k0"), entry("k1")], "ttl=10s,share=1/2", pins: ["k1"])
    #expect(verdict.evictions.map(\.entry.key) == ["k0"])
    #expect(verdict.departures.map(\.entry.key) == ["k1"] && verdict.holds.isEmpty)
  }

  @Test("Blobs stay while actions are unread, and actions do not")
  func unreadActions() throws {
    let digest = String(repeating: "a", count: 64)
    let (action, blob) = (Bytes("ac/\(digest)"), Bytes("cas/\(digest)"))
    let verdict = try decide([entry(action), entry(blob)], "ttl=10s,refs=bazel", actionsAreRead: false)
    #expect(verdict.evictions.map(\.entry.key) == [action])
    #expect(leases(verdict.holds) == [blob: 1_000])
    #expect(try decide([entry(action), entry(blob)], "ttl=10s,refs=bazel").evictions.count == 2)
  }

  @Test("A pin counts against age and size, and not against a removal", arguments: [false, true])
  func pins(hasReferences: Bool) throws {
    let others = hasReferences ? [entry("x", refs: ["y"])] : []
    let aged = try decide([entry("p")], others: others, pins: ["p"])
    #expect(aged.evictions.isEmpty && leases(aged.holds) == ["p": 10_000])
    let shrunk = try decide([entry("p"), entry("a")], others: others, purpose: .size, pins: ["p"])
    #expect(shrunk.evictions.map(\.entry.key) == ["a"] && shrunk.holds.isEmpty)
    #expect(try decide([entry("p")], others: others, purpose: .removal(.deleted), pins: ["p"]).evictions.count == 1)
  }

  @Test(
    "A referrer whose lease is over keeps what it refers to for the time that it has left", arguments: [false, true])
  func referrerWithTimeLeft(isAsked: Bool) throws {
    let referrer = [entry("action", usedAt: 80_000, refs: ["blob"])]
    let verdict = try decide([entry("blob")] + (isAsked ? referrer : []), others: isAsked ? [] : referrer, "ttl=60s")
    #expect(verdict.evictions.isEmpty)
    #expect(leases(verdict.holds) == ["blob": 40_000])
    #expect(leases(verdict.rests) == (isAsked ? ["action": 40_000] : [:]))
    #expect(try decide([entry("blob")], others: referrer).evictions.map(\.entry.key) == ["action", "blob"])
  }
}
