import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Testing

/// Tests the rounds of an acknowledgement, with invented answers from the store.
@Suite struct AcknowledgementRoundsTests {
  private let layout = StoreLayout()

  private func acknowledgement(_ key: Bytes, isLast: Bool = true, knownAt revision: Int64 = 0) -> Acknowledgement {
    var made = Acknowledgement(sequence: 6, entry: EntryName(cache: "c", key: key), generation: 1, isLast: isLast)
    made.recordRevision = revision
    return made
  }

  private func settling(_ acknowledgements: Acknowledgement...) -> AcknowledgementRounds {
    AcknowledgementRounds(acknowledgements, rosterRevision: 3, layout: layout)
  }

  /// Returns the record as the eviction left it, written again at a revision.
  private func evicting(_ key: Bytes, at revision: Int64) throws -> StoredEntry {
    let entry = EntryName(cache: "c", key: key)
    var record = EntryRecord(sizeBytes: 9, registeredAtMilliseconds: 1, ttlMilliseconds: 10_000)
    record.state = .evicting(sequence: 6, reason: .expired)
    let stored = KeyRecord(
      key: layout.record(entry), value: record.encoded(), createRevision: 2, modRevision: revision, version: 1)
    return try StoredEntry(entry, record: stored, marker: nil)
  }

  @Test("Records with a known revision are removed without another read")
  func known() {
    var settling = settling(acknowledgement("known", knownAt: 8), acknowledgement("also", knownAt: 9))
    #expect(settling.removal?.items.map(\.modRevision) == [8, 9])
    #expect(
      settling.removal?.comparisons == [
        .isAt(layout.roster, revision: 3), .isEmpty(.prefix(layout.referrers(of: "c"))),
      ])
    let gone = settling.noteRemoved([12, 12])
    #expect(gone.map(\.revision) == [12] && gone.map(\.count) == [2])
    #expect(!settling.isOpen && settling.verdicts == [.accepted, .accepted])
    #expect(settling.removed == SequenceSet([6...6]))
  }

  @Test("Only a last acknowledgement removes a record without a read")
  func onlyLast() {
    let settling = settling(acknowledgement("first", isLast: false, knownAt: 8), acknowledgement("unknown"))
    #expect(settling.removal == nil)
    #expect(settling.openEntries.map(\.key) == ["first", "unknown"])
  }

  @Test("A record that has changed is read and then removed")
  func changed() throws {
    var settling = settling(acknowledgement("k", knownAt: 8))
    #expect(settling.noteRemoved([nil]).isEmpty)
    #expect(settling.removed.isEmpty)
    let changes = settling.plan([try evicting("k", at: 10)])
    #expect(changes.map(\.after) == [nil], "nobody else has to hear of it")
    #expect(settling.noteCommitted([13]).done.count == 1)
    #expect(!settling.isOpen)
  }

  @Test("A record waits for a new subscriber")
  func newSubscriber() throws {
    var settling = settling(acknowledgement("k", knownAt: 8))
    _ = settling.noteRemoved([nil])
    #expect(settling.hasConflicts)
    settling.noteRoster(revision: 4)
    let changes = settling.plan([try evicting("k", at: 8)])
    #expect(changes.map { $0.after?.acknowledged } == [true])
  }

  /// Two subscribers are in one batch, and the second is known to be the last. Before the first one is checked, the key
  /// is registered again.
  @Test("A new entry of the same name does not make an acknowledgement stale")
  func registeredAgain() throws {
    var settling = settling(acknowledgement("k", isLast: false), acknowledgement("k", knownAt: 8))
    #expect(settling.noteRemoved([12]).map(\.count) == [1])
    var anew = try evicting("k", at: 13)
    anew.record?.state = .live
    #expect(settling.plan([anew]).isEmpty)
    #expect(settling.verdicts == [.accepted, .accepted])
    anew.record?.generation = 2
    var late = self.settling(acknowledgement("k", isLast: false))
    #expect(late.plan([anew]).isEmpty)
    #expect(late.verdicts == [.stale(livingGeneration: 2)], "called off")
  }

  @Test("A change that fails is planned again")
  func conflict() throws {
    var settling = settling(acknowledgement("k"), acknowledgement("gone"))
    let gone = StoredEntry(absent: EntryName(cache: "c", key: "gone"))
    #expect(settling.plan([try evicting("k", at: 8), gone]).count == 1)
    let (done, clearing) = settling.noteCommitted([nil])
    #expect(done.isEmpty && clearing.isEmpty)
    #expect(settling.openEntries.map(\.key) == ["k"])
    #expect(settling.verdicts == [.accepted, .accepted])
  }

  private func isUnreferred(_ key: Bytes, since revision: Int64? = nil) -> Comparison {
    let referrers = KeyRange.prefix(layout.referrers(of: EntryName(cache: "c", key: key)))
    return revision.map { .isUnchanged(referrers, since: $0) } ?? .isEmpty(referrers)
  }

  @Test("Entries that refer to others are settled first, and each only while nothing refers to it")
  func references() throws {
    var settling = AcknowledgementRounds(
      [acknowledgement("blob", knownAt: 8), acknowledgement("action")], rosterRevision: 3, cachesWithReferences: ["c"],
      layout: layout)
    #expect(settling.removal == nil && settling.openEntries.map(\.key) == ["action"])
    let first = settling.plan([try evicting("action", at: 8)])
    #expect(first.count == 1 && first[0].comparisons.contains(isUnreferred("action")))
    _ = settling.noteCommitted([12])
    #expect(settling.openEntries.map(\.key) == ["blob"])
    let second = settling.plan([try evicting("blob", at: 8)])
    #expect(second.count == 1 && second[0].comparisons.contains(isUnreferred("blob")))
    _ = settling.noteCommitted([nil])
    #expect(settling.hasConflicts && settling.openEntries.map(\.key) == ["blob"])
    settling.noteRoster(revision: 3)
    #expect(settling.plan([try evicting("blob", at: 8)]).count == 1)
    #expect(settling.admit([:]).isEmpty)
    _ = settling.noteCommitted([])
    #expect(settling.openEntries.map(\.key) == ["blob"], "something still refers to it")
    _ = settling.plan([try evicting("blob", at: 8)])
    let last = settling.admit([EntryName(cache: "c", key: "blob"): 20])
    #expect(last.count == 1 && last[0].comparisons.contains(isUnreferred("blob", since: 20)))
    #expect(last[0].after == nil)
    _ = settling.noteCommitted([21])
    #expect(!settling.isOpen)
  }
}
