import CacheSidecar
import EmbeddedStore
import Keyspace
import Primitives
import SidecarCore
import Testing

@Suite("The evictor's watch")
struct LeaseNewsTests {
  private let layout = StoreLayout()

  private func event(
    _ key: String, _ revision: Int64, _ value: Bytes? = nil, from lease: LeaseID = 0
  ) -> KeyspaceEvent {
    let key = layout.record(EntryName(cache: "c", key: Bytes(key)))
    let record = KeyRecord(key: key, value: value ?? "", createRevision: 0, modRevision: revision, version: 0)
    return KeyspaceEvent(
      kind: value == nil ? .delete(.deleted) : .put, record: record, previous: nil, previousLease: lease)
  }

  @Test("leaves out evictions for age, and all removals of one revision but the first")
  func news() {
    let filter = LeaseNews(layout: layout).filter
    var record = EntryRecord(registeredAtMilliseconds: 0, ttlMilliseconds: 1)
    record.state = .evicting(sequence: 1, reason: .expired)
    #expect(!filter.wants(event("a", 5, record.encoded()), true))
    record.state = .evicting(sequence: 2, reason: .size)
    #expect(filter.wants(event("b", 5, record.encoded()), true))
    #expect(["a", "b", "c"].map { filter.wants(event($0, 6), true) } == [true, false, false])
    #expect(filter.wants(event("d", 6, from: 7), true), "a live entry was removed")
    #expect(filter.wants(event("e", 7), true))
    #expect(filter.wants(event("f", 7), false), "history does not tell whether it was live")
  }
}
