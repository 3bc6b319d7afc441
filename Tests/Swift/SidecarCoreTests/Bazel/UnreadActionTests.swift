import Keyspace
import Primitives
import References
import ShortForm
import SidecarCore
import TestSupport
import Testing

/// `refs=bazel`: which actions are to be read, and what their references become.
@Suite struct UnreadActionTests {
  private let layout = StoreLayout()
  private let action = EntryName(cache: "c", key: Bytes("ac/" + String(repeating: "a", count: 64)))
  private let blob = EntryName(cache: "c", key: Bytes("cas/" + String(repeating: "b", count: 64)))

  private func planner(_ refs: String = "bazel") throws -> EntryPlanner {
    EntryPlanner(
      layout: layout, policy: try CachePolicy(flag: "c:ttl=10s,window=1s,jitter=0,refs=\(refs)"),
      now: StoreMoment(store: 2, wall: 3))
  }

  private func stored(_ entry: EntryName, refs: [Bytes], isLive: Bool = true) throws -> StoredEntry {
    var record = EntryRecord(sizeBytes: 9, refs: refs, registeredAtMilliseconds: 1, ttlMilliseconds: 10_000)
    record.hasOwnTTL = false
    if !isLive { record.state = .evicting(sequence: 3, reason: .expired) }
    let marker = EntryMarker(generation: 1, grantedMilliseconds: 11_000)
    return try StoredEntry(
      entry,
      record: KeyRecord(
        key: layout.record(entry), value: record.encoded(), createRevision: 2, modRevision: 5, version: 1),
      marker: isLive
        ? KeyRecord(
          key: layout.marker(entry), value: marker.encoded(), createRevision: 2, modRevision: 4, version: 1, lease: 77)
        : nil)
  }

  /// Whether the step of this request lists the entry as unread.
  private func lists(_ request: EntryRequest, _ stored: StoredEntry, refs: String = "bazel") throws -> Bool {
    let unread = Operation.put(PutRequest(layout.unreadAction(stored.entry), Bytes()))
    switch try planner(refs).plan(request, stored, newLease: 7) {
    case .change(let change, _, _, _):
      #expect(change.isUnread == change.operations.contains(unread))
      return change.isUnread
    case .revive(let candidate):
      let append = JournalPlanner(layout: layout).revivals([candidate], after: JournalHead(epoch: 1), appendID: 1)
      #expect(candidate.isUnread == append.operations.contains(unread))
      return candidate.isUnread
    default: return false
    }
  }

  @Test("An action is read after each upload, and after a hit if it has never been read")
  func uploadsAndHits() throws {
    let upload = EntryRequest.register(EntryRegistration(sizeBytes: 9))
    #expect(try lists(upload, StoredEntry(absent: action)))
    #expect(try lists(.hit, StoredEntry(absent: action)))
    #expect(try lists(upload, stored(action, refs: ["x"])))
    #expect(try !lists(.hit, stored(action, refs: ["x"])))
    #expect(try lists(.hit, stored(action, refs: [])))
    #expect(try lists(upload, stored(action, refs: ["x"], isLive: false)))
    #expect(try !lists(.hit, stored(action, refs: ["x"], isLive: false)))
  }

  @Test("Other entries, other policies and given references need no reading")
  func otherEntries() throws {
    let upload = EntryRequest.register(EntryRegistration(sizeBytes: 9))
    #expect(try !lists(upload, StoredEntry(absent: blob)))
    #expect(try !lists(.register(EntryRegistration(refs: ["x"])), StoredEntry(absent: action)))
    for refs in ["renew", "keep"] { #expect(try !lists(upload, StoredEntry(absent: action), refs: refs)) }
  }

  @Test("Blobs that are adopted get a whole lease, and actions the rest of theirs")
  func adoption() throws {
    func granted(_ entry: EntryName) throws -> Int64? {
      let request = EntryRequest.register(EntryRegistration(idleMilliseconds: 9_000_000))
      let plan = try planner().plan(request, StoredEntry(absent: entry), newLease: 7)
      guard case .change(let change, _, _, _) = plan else { return nil }
      return change.grants.first?.ttlMilliseconds
    }
    #expect(try granted(blob) == 10_999)
    #expect(try granted(action) == Limits.minAdoptedLeaseMilliseconds)
  }

  @Test("What was read is written only if nobody has written the action since")
  func reading() throws {
    let known = try stored(action, refs: [])
    let record = try #require(known.record)
    let change = try planner().planReferences(["cas/x"], known, record, unreadRevision: 8)
    #expect(change.after?.refs == ["cas/x"])
    #expect(change.comparisons.contains(.isAt(layout.unreadAction(action), revision: 8)))
    #expect(change.comparisons.contains(.isAt(layout.record(action), revision: 5)))
    #expect(change.grants.isEmpty, "it is not a use")
    let end = Operation.delete(DeleteRequest(.single(layout.unreadAction(action))))
    #expect(!change.operations.contains(end), "its blobs have yet to be looked for")
    let last = try planner().planRead(known, unreadRevision: 8)
    #expect(last.operations == [end] && last.comparisons == change.comparisons)
    let referrer = layout.referrer(action.key, of: EntryName(cache: "c", key: "cas/x"))
    #expect(change.preparation == [.put(PutRequest(referrer, Bytes()))])
  }
}

@Suite struct CarriedReferencesTests {
  private func keys(_ count: Int) -> [Bytes] {
    (0..<count).map { number in
      let digits = String(number, radix: 16)
      return Bytes("cas/" + String(repeating: "0", count: 64 - digits.count) + digits)
    }
  }

  @Test("A few references are in the entry's own record, each once")
  func few() {
    let refs = CarriedReferences(["b", "a", "b"], of: "k")
    #expect(refs.refs == ["a", "b"] && refs.carriers.isEmpty)
  }

  @Test("An entry without references refers to itself, which shows that they are known")
  func none() { #expect(CarriedReferences([], of: "k").refs == ["k"]) }

  @Test(
    "A tree of 10,000 files and one of 300,000 are carried whole by small records", .long, arguments: [10_000, 300_000])
  func many(count: Int) {
    let all = keys(count)
    let refs = CarriedReferences(all, of: "cas/tree")
    #expect(refs.refs == refs.carriers.map(\.key) && Set(refs.refs).count == refs.refs.count)
    #expect(firstDifference(refs.carriers.flatMap(\.refs), all) == nil)
    for part in refs.carriers.map(\.refs) + [refs.refs] {
      #expect(part.reduce(0) { $0 + $1.count + 3 } <= CarriedReferences.maxBytes)
    }
    #expect(refs.carriers.allSatisfy { BazelKey($0.key) == nil })
  }
}
