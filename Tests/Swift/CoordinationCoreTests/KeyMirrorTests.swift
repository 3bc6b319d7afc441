import CoordinationCore
import Primitives
import Testing

private typealias Mirror = KeyMirror<String>
private func entry(_ text: String, _ revision: Int64, created: Int64? = nil) -> Mirror.Entry {
  Mirror.Entry(text, createRevision: created ?? revision, modRevision: revision)
}

@Suite("Coordination: a copy of keys") struct KeyMirrorTests {
  @Test("Events that a snapshot contains are not applied again")
  func events() {
    var mirror = Mirror()
    #expect(mirror.replace(with: [[1]: entry("a", 5)], revision: 10, askedAt: 0) == .taken(hasChanged: true))
    #expect(!mirror.put([2], entry("old", 8)) && !mirror.delete([1], at: 9))
    #expect(mirror.put([2], entry("b", 11)) == true)
    mirror.advance(to: 11)
    #expect(mirror.delete([1], at: 12) && !mirror.delete([3], at: 12))
    mirror.advance(to: 12)
    #expect(mirror.entries.mapValues(\.record) == [[2]: "b"] && mirror.revision == 12)
    #expect(mirror.replace(with: mirror.entries, revision: 20, askedAt: 12) == .taken(hasChanged: false))
  }

  @Test(
    "An outdated snapshot is dropped, unless the store was restored")
  func lateSnapshots() {
    var mirror = Mirror()
    _ = mirror.replace(with: [:], revision: 10, askedAt: 0)
    _ = mirror.put([1], entry("a", 15))
    mirror.advance(to: 15)
    #expect(mirror.replace(with: [:], revision: 12, askedAt: 10) == .outrun)
    #expect(mirror.entries.count == 1 && mirror.history == 0)
    #expect(mirror.replace(with: [[9]: entry("z", 3)], revision: 4, askedAt: 15) == .taken(hasChanged: true))
    #expect(mirror.history == 1, "whoever follows the old history must begin anew")
    #expect(mirror.revision == 4 && mirror.put([1], entry("a", 5)))
  }

  @Test("The oldest key leads, whatever its name and however often it is written")
  func first() {
    var mirror = Mirror()
    _ = mirror.replace(
      with: [[1]: entry("second", 20, created: 7), [9]: entry("first", 30, created: 5)], revision: 30, askedAt: 0)
    #expect(mirror.first?.entry.record == "first")
    _ = mirror.delete([9], at: 31)
    #expect(mirror.first?.entry.record == "second")
  }

  @Test("Snapshots and events in any order lead to the right state")
  func random() {
    for seed in UInt64(1)...200 {
      var generator = SeededGenerator(seed: seed)
      var truth: [[UInt8]: Mirror.Entry] = [:]
      var history: [(key: [UInt8], entry: Mirror.Entry?, revision: Int64)] = []
      var mirror = Mirror()
      var delivered = 0
      for revision in Int64(1)...60 {
        let key = [UInt8.random(in: 0..<5, using: &generator)]
        let value = Bool.random(using: &generator) ? entry("\(revision)", revision) : nil
        truth[key] = value
        history.append((key, value, revision))
        let (snapshot, at, asked) = (truth, revision, mirror.revision)
        while delivered < history.count, Int.random(in: 0..<3, using: &generator) > 0 {
          let event = history[delivered]
          if let entry = event.entry {
            _ = mirror.put(event.key, entry)
          } else {
            _ = mirror.delete(event.key, at: event.revision)
          }
          mirror.advance(to: event.revision)
          delivered += 1
        }
        // The snapshot was requested before some of these events and arrives after them.
        if Int.random(in: 0..<8, using: &generator) == 0 {
          _ = mirror.replace(with: snapshot, revision: at, askedAt: asked)
        }
      }
      for event in history[delivered...] {
        if let entry = event.entry {
          _ = mirror.put(event.key, entry)
        } else {
          _ = mirror.delete(event.key, at: event.revision)
        }
        mirror.advance(to: event.revision)
      }
      #expect(mirror.entries == truth, "seed \(seed)")
    }
  }
}
