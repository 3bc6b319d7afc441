import Primitives
import SidecarCore
import Testing

private func lease(_ id: LeaseID = 1, revision: Int64 = 1, issuedAt: Int64, window: Int64 = 100) -> RenewedLease {
  RenewedLease(
    lease: id, generation: 1, markerRevision: revision, issuedAtMilliseconds: issuedAt, windowMilliseconds: window)
}

extension KeyMark: ExpressibleByStringLiteral {
  package init(stringLiteral text: String) { self.init(Bytes(text)) }
}

@Suite struct HitCoalescerTests {
  @Test("A hit within the window after a renewal writes nothing")
  func window() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    #expect(coalescer.hit("k", at: 0) == .renew(nil, number: 0))
    coalescer.remember("k", lease(issuedAt: 0), at: 1)
    coalescer.finish("k")
    #expect(coalescer.hit("k", at: 100) == .coalesced)
    #expect(coalescer.hit("k", at: 101) == .renew(lease(issuedAt: 0), number: 0))
  }

  @Test("A hit that is written behind stays in the memory")
  func writtenHit() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    coalescer.remember("k", lease(issuedAt: 0), at: 1)
    #expect(coalescer.hit("k", at: 20) == .coalesced)
    coalescer.noteWrittenHit("k", on: 1, issuedAt: 50)
    #expect(coalescer.lastHit("k") == 51)
  }

  @Test("Beside a limit, a renewal covers hits for a quarter of the victims' age, which grows until the next ones go")
  func quickTurnover() {
    var coalescer = HitCoalescer(memoryMilliseconds: 3_600_000, now: 0)
    let renewal = lease(issuedAt: 60_000, window: 3_600_000)
    coalescer.remember("k", renewal, at: 60_000)
    coalescer.noteVictims(usedAt: 0)
    #expect(coalescer.hit("k", at: 80_000) == .coalesced)
    let isFresh = coalescer.isFresh("k", markerRevision: 1, at: 81_000)
    #expect(!isFresh)
    #expect(coalescer.hit("k", at: 81_000) == .renew(renewal, number: 0))
  }

  @Test("After the end of its cover, a key is renewed once, and its last hit is still known")
  func endedCover() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    coalescer.remember("k", lease(issuedAt: 0), at: 0)
    #expect(coalescer.hit("k", at: 5) == .coalesced)
    coalescer.endCovers(at: 10)
    #expect(coalescer.lastHit("k") == 5)
    #expect(coalescer.hit("k", at: 10) == .renew(lease(issuedAt: 0), number: 0))
    coalescer.remember("k", lease(revision: 2, issuedAt: 10), at: 11)
    coalescer.finish("k")
    #expect(coalescer.hit("k", at: 12) == .coalesced)
  }

  @Test("A hit with a size is looked up if the entry has none, or a smaller one")
  func sizes() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    var unsized = lease(issuedAt: 0)
    unsized.lacksSize = true
    coalescer.remember("k", unsized, at: 0)
    #expect(coalescer.hit("k", at: 1) == .coalesced)
    #expect(coalescer.hit("k", sizeBytes: 5, at: 1) == .renew(nil, number: 0))
    #expect(coalescer.hit("k", sizeBytes: 5, at: 1) == .join(number: 0))
    var sized = lease(revision: 2, issuedAt: 0)
    sized.size = CompactSize(5)
    coalescer.remember("k", sized, at: 1)
    coalescer.finish("k")
    #expect(coalescer.hit("k", sizeBytes: 5, at: 1) == .coalesced)
    #expect(coalescer.hit("k", sizeBytes: 6, at: 1) == .renew(nil, number: 0))
  }

  @Test("Hits during a renewal join it")
  func joining() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    #expect(coalescer.hit("k", at: 0) == .renew(nil, number: 0))
    #expect(coalescer.hit("k", at: 5) == .join(number: 0))
    coalescer.finish("k")
    #expect(coalescer.hit("k", at: 6) == .renew(nil, number: 0), "a renewal that failed is not remembered")
  }

  @Test("Renewals under way have distinct numbers, none higher than the most that were open at once", arguments: 0..<4)
  func numbers(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    var open: [KeyMark: Int] = [:]
    var most = 0
    for _ in 0..<5_000 {
      let key = KeyMark(Bytes("k\(Int.random(in: 0..<200, using: &random))"))
      if Bool.random(using: &random) {
        #expect(coalescer.finish(key) == open.removeValue(forKey: key))
        continue
      }
      switch coalescer.hit(key, at: 0) {
      case .coalesced: Issue.record("no renewal was remembered")
      case .join(let number): #expect(open[key] == number)
      case .renew(_, let number):
        #expect(open[key] == nil && !open.values.contains(number))
        open[key] = number
        most = max(most, open.count)
        #expect(number < most)
      }
      #expect(coalescer.inFlightCount == open.count)
    }
  }

  @Test("Without renewals and coalesced hits, all keys are forgotten after the memory time")
  func quiet() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    coalescer.remember("k", lease(issuedAt: 0), at: 0)
    #expect(coalescer.hit("k", at: 30) == .coalesced)
    #expect(coalescer.emptyAtMilliseconds == 131)
    coalescer.forgetOld(at: 130)
    #expect(coalescer.lastHit("k") != nil)
    coalescer.forgetOld(at: 131)
    #expect(coalescer.knownCount == 0 && coalescer.emptyAtMilliseconds == nil)
  }

  @Test("In a busy cache, a key is forgotten after twice the memory time")
  func memory() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    for number in 0..<50 { coalescer.remember(KeyMark(Bytes("k\(number)")), lease(issuedAt: 0), at: 0) }
    #expect(coalescer.knownCount == 50)
    for time: Int64 in [75, 150] { coalescer.remember("other", lease(issuedAt: time), at: time) }
    #expect(coalescer.knownCount == 52)
    for time: Int64 in [225, 260] { coalescer.remember("other", lease(issuedAt: time), at: time) }
    #expect(coalescer.knownCount == 2)
  }

  @Test("Leases are remembered even when every hit renews")
  func tinyWindow() throws {
    let policy = try CachePolicy(name: "c", settings: [(key: "ttl", value: "1h"), (key: "window", value: "1ms")])
    var coalescer = HitCoalescer(memoryMilliseconds: policy.memoryMilliseconds, now: 0)
    coalescer.remember("k", lease(issuedAt: 0, window: 1), at: 0)
    #expect(coalescer.hit("k", at: 9_000) == .renew(lease(issuedAt: 0, window: 1), number: 0))
  }

  @Test("The later of two renewals counts, in whatever order they arrive")
  func laterRenewal() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    coalescer.remember("k", lease(issuedAt: 50), at: 60)
    coalescer.remember("k", lease(issuedAt: 10), at: 61)
    #expect(coalescer.hit("k", at: 150) == .coalesced)
  }

  @Test("News of an older revision does not restore a lost entry")
  func oldNews() {
    var coalescer = HitCoalescer(memoryMilliseconds: 100, now: 0)
    coalescer.forget("k", revision: 11, at: 5)
    coalescer.remember("k", lease(revision: 10, issuedAt: 4), at: 6)
    #expect(coalescer.hit("k", at: 7) == .renew(nil, number: 0))
    coalescer.finish("k")
    coalescer.remember("k", lease(revision: 12, issuedAt: 8), at: 9)
    #expect(coalescer.hit("k", at: 10) == .coalesced)
    coalescer.forget("k", revision: 11, at: 11)
    #expect(coalescer.hit("k", at: 12) == .coalesced, "and older news of a loss does not remove a newer life")
  }

  /// Guarantees G1 and G9 for random sequences of hits: the lease never ends before the last accepted hit plus the TTL,
  /// and there are at most ⌈TTL/w⌉ + 1 writes per TTL, whatever the hit rate.
  @Test("Leases outlast the TTL of each hit, and writes are limited", arguments: 0..<60) func guarantees(seed: Int)
    throws
  {
    var random = SeededGenerator(seed: UInt64(seed))
    let ttl = Int64.random(in: 1_000...20_000, using: &random)
    let window = Int64.random(in: 0...ttl / 2, using: &random)
    let policy = try CachePolicy(
      name: "c", settings: [(key: "ttl", value: "\(ttl)ms"), (key: "window", value: "\(window)ms")])
    let terms = policy.terms(for: "k")
    #expect(terms.jitterMilliseconds >= 0 && terms.jitterMilliseconds <= ttl / 4)
    var coalescer = HitCoalescer(memoryMilliseconds: window, now: 0)
    var now: Int64 = 0
    var leaseEnd: Int64 = 0
    var writes: [Int64] = []
    for step in 0..<2_000 {
      now += Int64.random(in: 0...max(1, window / 3), using: &random)
      switch coalescer.hit("k", at: now) {
      case .coalesced: break
      case .join: Issue.record("nothing is in flight at step \(step)")
      case .renew:
        // The renewal is issued some time after the hit, and its answer comes even later.
        let issuedAt = now
        now += Int64.random(in: 0...3, using: &random)
        leaseEnd = now + terms.grantedMilliseconds
        writes.append(now)
        now += Int64.random(in: 0...3, using: &random)
        coalescer.remember(
          "k", lease(revision: Int64(step), issuedAt: issuedAt, window: terms.windowMilliseconds), at: now)
        coalescer.finish("k")
        continue
      }
      #expect(leaseEnd >= now + ttl)
    }
    let bound = Int((ttl + max(1, window) - 1) / max(1, window)) + 1
    for (index, first) in writes.enumerated() where window > 0 {
      let inOneTTL = writes[index...].prefix { $0 < first + ttl }.count
      #expect(inOneTTL <= bound)
    }
  }
}
