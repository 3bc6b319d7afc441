import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Testing

/// Tests what the deletion of a blob means for the entries that refer to it, on small graphs. `a>b` means "a refers to b".
@Suite struct AcknowledgementWalkTests {
  private enum Life { case live, expired, deleted, final, gone }

  private let layout = StoreLayout()

  private func name(_ key: String) -> EntryName { EntryName(cache: "c", key: Bytes(key)) }

  private func stored(_ key: String, _ life: Life, refs: [String]) throws -> StoredEntry {
    var record = EntryRecord(refs: refs.map { Bytes($0) }, registeredAtMilliseconds: 0, ttlMilliseconds: 10_000)
    switch life {
    case .live: break
    case .expired: record.state = .evicting(sequence: 1, reason: .expired)
    case .deleted: record.state = .evicting(sequence: 1, reason: .deleted)
    case .final:
      record.state = .evicting(sequence: 1, reason: .expired)
      record.acknowledged = true
    case .gone: return StoredEntry(absent: name(key))
    }
    let row = KeyRecord(
      key: layout.record(name(key)), value: record.encoded(), createRevision: 5, modRevision: 5, version: 1)
    return try StoredEntry(name(key), record: row, marker: nil)
  }

  /// The verdict on acknowledgements for `entries`. `former` references are only in the lists.
  private func verdict(
    on entries: String..., lives: [String: Life], _ edges: [String], former: [String] = []
  ) throws -> AcknowledgementWalk.Verdict {
    func ends(_ edge: String) -> (from: String, to: String) {
      let sides = edge.split(separator: ">").map(String.init)
      return (sides[0], sides[1])
    }
    func read(_ key: String) throws -> StoredEntry {
      try stored(key, lives[key] ?? .gone, refs: edges.map(ends).filter { $0.from == key }.map(\.to))
    }
    let changes = try entries.map { key in
      EntryChange(entry: name(key), before: try read(key).record, after: nil, comparisons: [], operations: [])
    }
    var walk = AcknowledgementWalk(changes, layout: layout)
    while let need = walk.need {
      switch need {
      case .referrers(let names):
        walk.take(
          referrers: names.map { entry in
            let from = (edges + former).map(ends).filter { Bytes($0.to) == entry.key }.map(\.from)
            return (from.map { layout.referrer(Bytes($0), of: entry) }, 9)
          })
      case .entries(let names): walk.take(entries: try names.map { try read($0.key.text!) })
      }
    }
    return walk.verdict()
  }

  @Test("An acknowledgement counts at once if nothing that may live refers to the entry")
  func free() throws {
    let verdict = try verdict(
      on: "b", lives: ["b": .expired, "final": .final, "other": .live], ["final>b", "gone>b"], former: ["other>b"])
    #expect(verdict.free == [name("b"): 9])
    #expect(verdict.needed.isEmpty && verdict.broken.isEmpty && verdict.endings.isEmpty)
  }

  @Test("An expired entry lives on if a live one refers to it, directly or through others")
  func needed() throws {
    let direct = try verdict(on: "b", lives: ["b": .expired, "a": .live], ["a>b"])
    #expect(direct.needed == [name("b")] && direct.free.isEmpty && direct.broken.isEmpty && direct.endings.isEmpty)
    let indirect = try verdict(on: "c", lives: ["c": .expired, "b": .expired, "a": .live], ["a>b", "b>c"])
    #expect(indirect.needed == [name("c")] && indirect.endings.isEmpty)
  }

  @Test("A live entry goes if what it refers to cannot come back", arguments: [true, false])
  func broken(isFinal: Bool) throws {
    let verdict = try verdict(on: "b", lives: ["b": isFinal ? .final : .deleted, "a": .live], ["a>b"])
    #expect(verdict.broken == [name("a")] && verdict.free.isEmpty && verdict.needed.isEmpty)
  }

  @Test("Evictions become final for all that refers to a deleted blob")
  func endings() throws {
    let verdict = try verdict(on: "c", lives: ["c": .expired, "b": .final, "a": .expired], ["a>b", "b>c"])
    #expect(verdict.endings.map(\.entry) == [name("a")])
    #expect(verdict.endings.first?.after?.acknowledged == true && verdict.free.isEmpty)
  }

  @Test("Of several acknowledged entries, the referrers go first")
  func order() throws {
    let verdict = try verdict(on: "b", "a", lives: ["b": .expired, "a": .expired], ["a>b"])
    #expect(verdict.free == [name("a"): 9] && verdict.endings.isEmpty, "the next walk frees the other")
  }

  @Test("An entry that goes keeps nothing alive")
  func lostTogether() throws {
    let verdict = try verdict(
      on: "gone", "kept", lives: ["gone": .deleted, "kept": .expired, "a": .live], ["a>gone", "a>kept"])
    #expect(verdict.broken == [name("a")] && verdict.needed.isEmpty)
  }
}
