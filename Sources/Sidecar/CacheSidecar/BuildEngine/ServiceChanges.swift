import Keyspace
import Logging
import Primitives
import SidecarCore

/// Reports when instances of services appear and disappear. An instance is a key `/services/NAME/ID`, which
/// `leasehold service register` and the library `Coordination` maintain.
///
/// A change in the store only says where to look. The last report on each instance is recorded in the store, in the
/// same transaction as the journal. No change is therefore reported twice, and a scan finds the changes that no watch
/// has seen.
final class ServiceChanges: Sendable {
  private static let prefix = StoreLayout.allServices
  private static let maxRounds = 64

  private let context: SidecarContext
  private let journal: JournalWriter
  private let logger: Logger

  init(context: SidecarContext, journal: JournalWriter, logger: Logger) {
    self.context = context
    self.journal = journal
    self.logger = logger
  }

  /// Scans, and then watches from the revision of the scan on, until something fails.
  func follow() async throws {
    let revision = try await scan()
    for try await batch in context.store.watch(prefix: Self.prefix, from: revision + 1, telling: .changes) {
      for event in batch.events { try await look(at: Self.rest(of: event.record.key, behind: Self.prefix)) }
    }
    throw SidecarStoreError.unavailable("the watch on services has ended")
  }

  private func scan() async throws(SidecarStoreError) -> Int64 {
    let found = try await context.store.all(.prefix(Self.prefix), keysOnly: true)
    var differing: [Bytes: Int64] = [:]
    for record in found.records {
      differing[Self.rest(of: record.key, behind: Self.prefix)] = Self.registration(of: record)
    }
    let base = context.layout.allToldServices
    for told in try await context.store.all(.prefix(base)).records {
      let instance = Self.rest(of: told.key, behind: base)
      let registration = try ToldRevision.read(told)
      differing[instance] = differing[instance] == registration ? nil : registration
    }
    for instance in differing.keys.sorted() { try await look(at: instance) }
    return found.revision
  }

  private static func rest(of key: Bytes, behind prefix: Bytes) -> Bytes { Bytes(Array(key.array[prefix.count...])) }

  /// Identifies one registration of an instance; 0 if there is none. This is the lease, because an instance that
  /// restarts within its TTL overwrites a key that still exists. Without a lease, it is the revision that created the
  /// key.
  private static func registration(of record: KeyRecord?) -> Int64 {
    guard let record else { return 0 }
    return record.lease == 0 ? record.createRevision : record.lease
  }

  /// `instance` has the form `NAME/ID`.
  private func look(at instance: Bytes) async throws(SidecarStoreError) {
    let parts = (instance.text ?? "").split(separator: "/", maxSplits: 1).map(String.init)
    guard parts.count == 2, parts.allSatisfy(EngineNotice.isValidID) else {
      logger.debug("no service has an instance of this name", metadata: ["key": "\(Self.prefix + instance)"])
      return
    }
    let key = Self.prefix + instance
    let toldKey = context.layout.toldService(instance)
    for _ in 0..<Self.maxRounds {
      let stored = try await context.store.get([key, toldKey])
      // If one registration has replaced another, the old one is reported as ended and the new one as started.
      let registered = Self.registration(of: stored[0])
      var told: Int64 = 0
      if let record = stored[1] { told = try ToldRevision.read(record) }
      if registered == told { return }
      var addition = JournalAddition(
        items: [],
        comparisons: [
          .isAt(key, revision: stored[0]?.modRevision ?? 0),
          .isAt(toldKey, revision: stored[1]?.modRevision ?? 0),
        ],
        operations: [
          registered == 0
            ? .delete(DeleteRequest(.single(toldKey)))
            : .put(PutRequest(toldKey, ToldRevision.encoded(registered)))
        ])
      let stamp = NoticeStamp(timeMilliseconds: context.clock.wallMilliseconds())
      if told != 0 { addition.items.append(.notice(.service(name: parts[0], id: parts[1], isUp: false), stamp)) }
      if registered != 0 { addition.items.append(.notice(.service(name: parts[0], id: parts[1], isUp: true), stamp)) }
      if try await journal.add(addition) != nil { return }
    }
    throw .unavailable("too many changes of the service's instance \(instance) at the same time")
  }
}
