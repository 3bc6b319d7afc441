import Keyspace
import Primitives
import SidecarCore
import Testing

/// Tests which entries are evicted, which ones stay and in which order, on small graphs. `a>b` means "a refers to b".
@Suite struct ReferrerWalkTests {
  private enum Life { case ended, own(Int64), held, evicting, absent, unreadable }

  /// The entries of one cache, with the reads that a walk requests.
  private struct World {
    var lives: [String: Life]
    var refs: [String: [String]] = [:]
    /// References that were removed. Only the keys that record them are left.
    var formerRefs: [String: [String]] = [:]
    var rules: CacheRules
    let layout = StoreLayout()

    init(_ lives: [String: Life], _ edges: String..., flag: String = "c:ttl=10s,window=1s,jitter=0") throws {
      self.lives = lives
      rules = CacheRules(policy: try CachePolicy(flag: flag))
      for edge in edges {
        let sides = edge.split(separator: ">").map(String.init)
        refs[sides[0], default: []].append(sides[1])
      }
    }

    func name(_ key: String) -> EntryName { EntryName(cache: "c", key: Bytes(key)) }

    func stored(_ name: EntryName) throws -> StoredEntry {
      let key = name.key.text!
      let life = lives[key] ?? .absent
      if case .absent = life { return StoredEntry(absent: name) }
      if case .unreadable = life { return StoredEntry(unreadable: name) }
      var record = EntryRecord(
        refs: (refs[key] ?? []).map { Bytes($0) }, registeredAtMilliseconds: 0, ttlMilliseconds: 10_000)
      var marker: EntryMarker?
      switch life {
      case .own: marker = EntryMarker(generation: 1, grantedMilliseconds: 11_000)
      case .held: marker = EntryMarker(generation: 1, grantedMilliseconds: 60_000, isHold: true)
      case .evicting: record.state = .evicting(sequence: 1, reason: .expired)
      case .ended, .absent, .unreadable: break
      }
      func row(_ bytes: Bytes, _ value: Bytes, lease: LeaseID = 0) -> KeyRecord {
        KeyRecord(key: bytes, value: value, createRevision: 5, modRevision: 5, version: 1, lease: lease)
      }
      return try StoredEntry(
        name, record: row(layout.record(name), record.encoded()),
        marker: marker.map { row(layout.marker(name), $0.encoded(), lease: 7) })
    }

    func walk(_ keys: String..., purpose: ReferrerWalk.Purpose = .age) throws -> ReferrerWalk.Verdict {
      var walk = ReferrerWalk(
        try keys.map { try stored(name($0)) }, purpose: purpose, layout: layout, rules: ["c": rules])
      while let need = walk.need {
        switch need {
        case .referrers(let names):
          walk.take(
            referrers: names.map { entry in
              let from = refs.merging(formerRefs) { $0 + $1 }.filter { $0.value.contains(entry.key.text!) }.keys
                .sorted()
              return (from.map { layout.referrer(Bytes($0), of: entry) }, 9)
            })
        case .entries(let names): walk.take(entries: try names.map { try stored($0) })
        case .remaining(let entries):
          walk.take(
            remaining: entries.map { entry in
              if case .own(let time)? = lives[entry.entry.key.text!] { time } else { 1 }
            }, of: entries)
        }
      }
      return walk.verdict()
    }
  }

  private func keys(_ verdict: ReferrerWalk.Verdict) -> [String] { verdict.evictions.map { $0.entry.key.text! } }

  @Test("An unreadable entry holds those that it may refer to")
  func unreadable() throws {
    let world = try World(["a": .unreadable, "b": .ended, "c": .ended], "a>b", "b>c")
    let verdict = try world.walk("b", "c")
    #expect(keys(verdict) == [])
    #expect(verdict.holds.map(\.stored.entry.key) == ["b", "c"])
    #expect(verdict.stale.isEmpty, "the key that tells of it stays")
    #expect(keys(try world.walk("b", purpose: .size)) == [])
    #expect(keys(try world.walk("b", purpose: .removal(.deleted))) == ["b"], "whoever deletes it knows")
  }

  @Test("An entry without referrers is evicted")
  func noReferrers() throws {
    #expect(keys(try World(["a": .ended]).walk("a")) == ["a"])
  }

  @Test("A marker is removed only if it has not changed")
  func markerGuard() throws {
    let world = try World(["a": .own(4_000)])
    for purpose in [ReferrerWalk.Purpose.size, .removal(.deleted)] {
      let candidate = try #require(try world.walk("a", purpose: purpose).evictions.first)
      #expect(candidate.guards.contains(.isAt(world.layout.marker(world.name("a")), revision: 5)))
    }
  }

  @Test("Former referrers stay when an entry is evicted")
  func formerReferrers() throws {
    var world = try World(["a": .own(4_000), "b": .own(4_000), "c": .held], "a>c")
    world.formerRefs = ["a": ["b"], "c": ["b"]]
    for purpose in [ReferrerWalk.Purpose.size, .removal(.deleted)] {
      let verdict = try world.walk("b", purpose: purpose)
      #expect(keys(verdict) == ["b"])
      #expect(verdict.stale.map(\.key) == ["a", "c"].map { world.layout.referrer($0, of: world.name("b")) })
    }
  }

  @Test("An entry is held as long as its live referrer")
  func held() throws {
    let verdict = try World(["a": .own(4_000), "b": .ended], "a>b").walk("b")
    #expect(verdict.evictions.isEmpty)
    #expect(verdict.holds.map(\.milliseconds) == [4_000])
  }

  @Test("The referrer that lives longest counts")
  func longest() throws {
    let verdict = try World(["a": .own(4_000), "z": .own(9_000), "b": .ended], "a>b", "z>b").walk("b")
    #expect(verdict.holds.map(\.milliseconds) == [9_000])
  }

  @Test("Entries are held through other held entries")
  func transitive() throws {
    let verdict = try World(["top": .own(3_000), "mid": .held, "leaf": .ended], "top>mid", "mid>leaf").walk("leaf")
    #expect(verdict.holds.map(\.milliseconds) == [3_000])
  }

  @Test("Referrers are evicted first, in whatever order they expire")
  func order() throws {
    let world = try World(["a": .ended, "b": .ended, "c": .ended], "a>b", "b>c")
    #expect(keys(try world.walk("c", "b", "a")) == ["a", "b", "c"])
    #expect(keys(try world.walk("c")) == ["a", "b", "c"], "with what has ended and nobody has told of")
  }

  @Test("A ring of references is evicted as a whole")
  func ring() throws {
    let world = try World(["a": .ended, "b": .held, "c": .held], "a>b", "b>c", "c>a")
    let verdict = try world.walk("a")
    #expect(Set(keys(verdict)) == ["a", "b", "c"])
    #expect(verdict.evictions.allSatisfy { $0.guards.contains { $0.target == .modRevision(10) } })
  }

  @Test("A ring with a live referrer stays")
  func heldRing() throws {
    let verdict = try World(["x": .own(5_000), "a": .ended, "b": .held], "a>b", "b>a", "x>b").walk("a")
    #expect(verdict.evictions.isEmpty)
    #expect(verdict.holds.map(\.milliseconds) == [5_000])
  }

  @Test("An entry may refer to itself")
  func selfReference() throws {
    #expect(keys(try World(["a": .ended], "a>a").walk("a")) == ["a"])
  }

  @Test("Entries that are gone or going hold nothing")
  func staleReferences() throws {
    var world = try World(["gone": .absent, "going": .evicting, "b": .ended], "gone>b", "going>b")
    let verdict = try world.walk("b")
    #expect(keys(verdict) == ["b"])
    let stale = [world.layout.referrer("gone", of: world.name("b"))]
    #expect(verdict.stale.map(\.key) == stale, "the other one may live again")
    world.lives["gone"] = .own(1)
    #expect(try world.walk("b").evictions.isEmpty)
  }

  @Test("An entry is evicted only if the evictions of its referrers are committed")
  func evictedReferrers() throws {
    let world = try World(["a": .ended, "b": .ended], "a>b")
    let record = world.layout.record(world.name("a"))
    for walk in [try world.walk("a", "b"), try world.walk("b")] {
      let last = try #require(walk.evictions.last)
      let guards = last.guards.filter { $0.range == .single(record) }
      #expect(last.entry.key == "b" && guards.count == 2)
      func hold(_ value: Bytes) throws -> Bool {
        var keyspace = Keyspace()
        var events: [KeyspaceEvent] = []
        _ = try keyspace.put(PutRequest(record, value), leaseExists: { _ in false }, events: &events)
        let request = TransactionRequest(comparisons: guards)
        return try keyspace.transact(request, leaseExists: { _ in false }, events: &events).succeeded
      }
      var referrer = try #require(try world.stored(world.name("a")).record)
      referrer.lastUse = LastUse(at: StoreMoment(store: 1, wall: 2), windowMilliseconds: 3)
      #expect(try !hold(referrer.encoded()))
      #expect(try !hold(referrer.encoded(with: EntryMarker(generation: 1, grantedMilliseconds: 9))))
      for sequence in [0, 1, .max] as [UInt64] {
        referrer.state = .evicting(sequence: sequence, reason: .expired)
        #expect(try hold(referrer.encoded()))
      }
    }
  }

  /// A referrer may be registered again between the read of its entry and the read of the list that names it.
  @Test("An entry read before the list of referrers must not have changed since")
  func guards() throws {
    let world = try World(["a": .ended, "b": .ended], "a>b")
    let guardOfKey = Comparison.isUnchanged(.single(world.layout.referrer("a", of: world.name("b"))), since: 5)
    var walk = ReferrerWalk(
      try ["b", "a"].map { try World(["a": .ended, "b": .ended]).stored(world.name($0)) }, purpose: .age,
      layout: world.layout, rules: ["c": world.rules])
    walk.take(referrers: [([world.layout.referrer("a", of: world.name("b"))], 9), ([], 9)])
    let news = try #require(walk.verdict().evictions.first)
    #expect(news.entry.key == "b" && news.guards.contains(guardOfKey), "a did not refer to b when it was read")
  }

  @Test("Pinned entries stay, with those that they refer to")
  func pins() throws {
    var world = try World(["p": .ended, "b": .ended], "p>b")
    world.rules.pins.insert(.key("p"))
    let verdict = try world.walk("b", "p")
    #expect(verdict.evictions.isEmpty)
    #expect(verdict.pinned.map { $0.entry.key } == ["p"])
    #expect(verdict.holds.map { $0.stored.entry.key } == ["b"])
  }

  @Test("A rule can pin a prefix")
  func pinnedPrefix() throws {
    let world = try World(["keep/a": .ended, "b": .ended], flag: "c:ttl=10s,rules=keep/;pin")
    #expect(keys(try world.walk("keep/a", "b")) == ["b"])
  }

  @Test("A deletion includes the referrers in the walk")
  func deletion() throws {
    let world = try World(["top": .own(9_000), "mid": .own(9_000), "leaf": .own(9_000)], "top>mid", "mid>leaf")
    let verdict = try world.walk("leaf", purpose: .removal(.deleted))
    #expect(keys(verdict) == ["top", "mid", "leaf"])
    #expect(verdict.evictions.map(\.reason) == [.cascade, .cascade, .deleted])
  }

  @Test("Size limits spare entries that a pinned one refers to")
  func size() throws {
    var world = try World(["p": .own(9_000), "b": .own(1_000), "x": .own(1_000)], "p>b")
    world.rules.pins.insert(.prefix("p"))
    let verdict = try world.walk("b", "x", purpose: .size)
    #expect(keys(verdict) == ["x"])
    #expect(verdict.evictions[0].reason == .size)
  }

  /// Random graphs: no entry is evicted while a live entry with its own lease reaches it. Every referrer is evicted
  /// before the entries that it refers to, unless both are in one ring.
  @Test("In random graphs, referrers are evicted first and held entries stay", arguments: 0..<200) func randomGraphs(
    seed: Int
  ) throws {
    var random = SeededGenerator(seed: UInt64(seed))
    let names = (0..<8).map { "n\($0)" }
    var world = try World([:])
    for name in names {
      world.lives[name] = [.ended, .held, .own(.random(in: 1...9_000, using: &random)), .absent].randomElement(
        using: &random)
      world.refs[name] = names.filter { _ in Int.random(in: 0..<5, using: &random) == 0 }
    }
    let ended = names.filter { if case .ended? = world.lives[$0] { true } else { false } }
    guard let first = ended.first else { return }
    let gone = keys(try world.walk(first))
    func reaches(_ from: String, _ to: String) -> Bool {
      var seen: Set = [from]
      var open = [from]
      while let next = open.popLast() {
        for ref in world.refs[next] ?? [] {
          if ref == to { return true }
          if case .absent? = world.lives[ref] { continue }
          if seen.insert(ref).inserted { open.append(ref) }
        }
      }
      return false
    }
    for name in names {
      guard case .own? = world.lives[name] else { continue }
      for victim in gone { #expect(!reaches(name, victim), "\(name) lives and refers to \(victim): \(world)") }
    }
    for (index, victim) in gone.enumerated() {
      for later in gone[(index + 1)...] where world.refs[later]!.contains(victim) {
        #expect(reaches(victim, later), "\(later) refers to \(victim), which goes before it: \(world)")
      }
    }
  }
}
