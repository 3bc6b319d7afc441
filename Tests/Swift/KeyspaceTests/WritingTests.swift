import Keyspace
import Primitives
import TestSupport
import Testing

@Suite("Puts and deletions give revisions, versions and generations as etcd does")
struct WritingTests {
  @Test("A fresh keyspace is at revision 1 and empty")
  func fresh() throws {
    let trial = Trial()
    #expect(trial.revision == 1)
    #expect(trial.keyspace.compactRevision == 0)
    #expect(trial.keyspace.keyCount == 0)
    #expect(try trial.all().isEmpty)
  }

  @Test("Each put is a revision; the create revision stays and the version counts until the key is deleted")
  func generations() throws {
    var trial = Trial()
    #expect(try trial.put("k", "a") == nil)
    #expect(try trial.put("k", "b")?.value == "a")
    #expect(
      try trial.get("k") == KeyRecord(key: "k", value: "b", createRevision: 2, modRevision: 3, version: 2))
    #expect(trial.delete(.single("k")).deleted == 1)
    #expect(try trial.get("k") == nil)
    try trial.put("k", "c")
    #expect(
      try trial.get("k") == KeyRecord(key: "k", value: "c", createRevision: 5, modRevision: 5, version: 1))
    #expect(trial.keyspace.keyCount == 1)
  }

  @Test("Deleting nothing does not raise the revision")
  func deletingNothing() throws {
    var trial = Trial()
    try trial.put("k", "a")
    trial.delete(.single("other"))
    trial.delete(.halfOpen(start: "z", end: "a"))
    trial.keyspace.delete(keys: ["x", "y"], of: 7, cause: .leaseExpired, events: &trial.events)
    #expect(trial.revision == 2)
    trial.delete(.single("k"))
    trial.delete(.single("k"))
    #expect(trial.revision == 3)
  }

  @Test("Unchanged keys are deleted at one revision, and changed ones stay")
  func deletingUnchanged() throws {
    var trial = Trial()
    for key in ["a", "b", "c", "a"] as [Bytes] { try trial.put(key, "v") }
    trial.events = []
    var request = DeleteUnchangedRequest(
      comparisons: [Comparison(.single("c"), .equal, .version(2))],
      items: [
        .init("a", modRevision: 2), .init("b", modRevision: 3), .init("c", modRevision: 4), .init("d", modRevision: 5),
      ])
    #expect(trial.keyspace.delete(request, events: &trial.events) == [0, 1, 2, 3])
    #expect(trial.revision == 5)
    request.comparisons[0].target = .version(1)
    #expect(trial.keyspace.delete(request, events: &trial.events) == [0, 3])
    #expect(trial.revision == 6)
    #expect(trial.events.map(\.text) == ["delete b @6", "delete c @6"])
    #expect(trial.keyspace.delete(request, events: &trial.events) == [0, 1, 2, 3])
    #expect(trial.revision == 6)
  }

  @Test("Unchanged keys are written at one revision without a lease, and changed ones stay")
  func puttingUnchanged() throws {
    var trial = Trial()
    trial.leases = [7]
    try trial.put("a", "1", lease: 7)
    for key in ["b", "c", "b'"] as [Bytes] { try trial.put(key, "1") }
    trial.events = []
    var request = PutUnchangedRequest(
      comparisons: [Comparison(.single("c"), .equal, .version(2))],
      items: [
        .init("a", modRevision: 2, value: "2", absentKey: "a'"),
        .init("b", modRevision: 3, value: "2", absentKey: "b'"),
        .init("c", modRevision: 3, value: "2", absentKey: "c'"),
        .init("d", modRevision: 0, value: "2", absentKey: "d'"),
      ])
    #expect(trial.keyspace.put(request, events: &trial.events) == [0, 1, 2, 3])
    #expect(trial.revision == 5)
    request.comparisons[0].target = .version(1)
    #expect(trial.keyspace.put(request, events: &trial.events) == [1, 2, 3])
    #expect(trial.revision == 6)
    #expect(trial.events.map(\.text) == ["put a=2 @6"])
    #expect(trial.events[0].record.lease == 0 && trial.events[0].previous?.lease == 7)
    #expect(trial.events[0].record.version == 2 && trial.events[0].record.createRevision == 2)
    trial.delete(.single("b'"))
    #expect(trial.keyspace.put(request, events: &trial.events) == [0, 2, 3], "its counterpart is gone by now")
    #expect(trial.revision == 8)
  }

  @Test("A range is deleted at one revision, each key with an event and its previous record")
  func deletingRange() throws {
    var trial = Trial()
    for key in ["a", "b/1", "b/2", "c"] as [Bytes] { try trial.put(key, "v") }
    trial.events = []
    let result = trial.delete(.prefix("b/"))
    #expect(result.deleted == 2)
    #expect(result.previous.map(\.key) == ["b/1", "b/2"])
    #expect(trial.revision == 6)
    #expect(trial.events.map(\.text) == ["delete b/1 @6", "delete b/2 @6"])
    #expect(trial.events.map(\.previous?.modRevision) == [3, 4])
    #expect(try trial.all() == ["a=v", "c=v"])
  }

  @Test("The end of a lease deletes its keys at one revision, and the events name the cause")
  func deletingByLease() throws {
    var trial = Trial()
    trial.leases = [7]
    try trial.put("a", "1", lease: 7)
    try trial.put("b", "2", lease: 7)
    trial.events = []
    trial.keyspace.delete(keys: ["a", "gone", "b"], of: 7, cause: .leaseExpired, events: &trial.events)
    #expect(trial.revision == 4)
    #expect(trial.events.map(\.kind) == [.delete(.leaseExpired), .delete(.leaseExpired)])
    #expect(try trial.history(from: 4).events == trial.events)
  }

  @Test("A lasting key stays when its lease ends, without a lease and at the same revision")
  func lastingKeys() throws {
    var trial = Trial()
    trial.leases = [7]
    try trial.put("a", "1", lease: 7)
    try trial.put("b", "2", lease: 7)
    trial.events = []
    trial.keyspace.delete(
      keys: ["a", "b"], of: 7, cause: .leaseExpired, isLasting: { $0 == "a" }, events: &trial.events)
    #expect(trial.events.map(\.text) == ["put a=1 @4", "delete b @4"])
    #expect(trial.events.map(\.previousLease) == [7, 7])
    #expect(try trial.get("a")?.lease == 0)
    #expect(trial.keyspace.keyCount == 1)
  }

  @Test("A bulk write needs another key's absence only where it names one")
  func absentKeys() throws {
    var trial = Trial()
    for key in ["a", "b", "c"] as [Bytes] { try trial.put(key, "old") }
    let request = PutUnchangedRequest(items: [
      .init("a", modRevision: 2, value: "new"), .init("b", modRevision: 3, value: "new", absentKey: "c"),
      .init("c", modRevision: 4, value: "new", absentKey: "d"), .init("a", modRevision: 2, value: "newer"),
    ])
    #expect(trial.keyspace.put(request, events: &trial.events) == [1, 3])
    #expect(try trial.all() == ["a=new", "b=old", "c=new"])
  }

  @Test("A put with an unknown lease is refused and changes nothing")
  func unknownLease() throws {
    var trial = Trial()
    #expect(throws: KeyspaceError.leaseNotFound) { try trial.put("k", "v", lease: 9) }
    #expect(trial.revision == 1)
    trial.leases = [9]
    try trial.put("k", "v", lease: 9)
    #expect(try trial.get("k")?.lease == 9)
    try trial.put("k", "v")
    #expect(try trial.get("k")?.lease == 0)
  }

  @Test("A put may keep the value or the lease that the key has, but needs the key")
  func ignoring() throws {
    var trial = Trial()
    trial.leases = [7, 8]
    var keepsValue = PutRequest("k", "", lease: 8)
    keepsValue.ignoresValue = true
    var keepsLease = PutRequest("k", "new")
    keepsLease.ignoresLease = true
    #expect(throws: KeyspaceError.keyNotFound) { try trial.put(keepsValue) }
    #expect(throws: KeyspaceError.keyNotFound) { try trial.put(keepsLease) }
    #expect(trial.revision == 1)

    try trial.put("k", "old", lease: 7)
    try trial.put(keepsValue)
    #expect(try trial.get("k")?.value == "old")
    #expect(try trial.get("k")?.lease == 8)
    try trial.put(keepsLease)
    #expect(try trial.get("k")?.value == "new")
    #expect(try trial.get("k")?.lease == 8)
  }

  @Test("The previous record is returned only on request, and events always have it")
  func previous() throws {
    var trial = Trial()
    try trial.put("k", "a")
    #expect(try trial.put(PutRequest("k", "b")) == nil)
    #expect(trial.events.last?.previous?.value == "a")
    #expect(trial.keyspace.delete(DeleteRequest(.single("k")), events: &trial.events).previous.isEmpty)
  }

  @Test("A key's counters are right after more revisions than 32 bits can count")
  func distantRevisions() throws {
    var trial = Trial()
    trial.leases = [7]
    try trial.put("k", "a", lease: 7)
    let isBumped = trial.keyspace.bumpRevision(by: 1 << 33)
    #expect(isBumped)
    trial.keyspace.keysWithPrevious = .none
    for version in 2...4 as ClosedRange<Int64> {
      try trial.put(PutRequest("k", "b", lease: version == 3 ? 0 : 7))
      let record = try #require(try trial.get("k"))
      #expect((record.createRevision, record.version) == (2, version))
      #expect(trial.events.last?.previousLease == (version == 4 ? 0 : 7))
    }
  }

  @Test("A copy and its original do not see each other's writes")
  func copies() throws {
    var trial = Trial()
    for number in 0..<1_000 { try trial.put(Bytes("key/\(number)"), "old") }
    let bytes = trial.keyspace.encoded()
    let snapshot = trial
    var branch = trial
    for number in 0..<1_000 { try trial.put(Bytes("key/\(number)"), "new") }
    trial.delete(.prefix("key/5"))
    try trial.keyspace.compact(to: trial.revision)
    while trial.keyspace.compactStep(maxKeys: 100) {}
    for number in 1_000..<2_000 { try branch.put(Bytes("key/\(number)"), "branch") }

    #expect(firstDifference(snapshot.keyspace.encoded(), bytes) == nil)
    #expect(snapshot.revision == 1_001)
    #expect(snapshot.keyspace.keyCount == 1_000)
    #expect(try snapshot.get("key/500")?.value == "old")
    #expect(try trial.get("key/500") == nil)
    #expect(try trial.get("key/1")?.value == "new")
    #expect(try branch.get("key/500")?.value == "old")
    #expect(branch.keyspace.keyCount == 2_000)
    #expect(trial.keyspace.keyCount == 1_000 - 111)
  }
}
