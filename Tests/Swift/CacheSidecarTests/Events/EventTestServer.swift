import CacheSidecar
import DeliveryCore
import EmbeddedStore
import Keyspace
import NIOPosix
import Primitives
import SidecarCore
import SidecarServer
import TestSupport
import Wire

/// A journal with the epoch 7f3a on a virtual node. Tests write evictions into it, also while no sidecar runs.
struct EventTestBackend {
  let node = VirtualNode()
  let store: NodeStore
  private let layout = StoreLayout()

  init() async throws {
    store = node.makeStore()
    try await store.prepare()
    try await store.beginEntries()
    node.put(layout.journalHead, JournalHead(epoch: 0x7f3a, appendID: 1).encoded())
  }

  func head() async throws -> JournalHead {
    try JournalHead(decoding: try await store.get([layout.journalHead])[0]!.value)
  }

  /// Up to ten evictions get a chunk each, so that the journal can be trimmed between them.
  func evict(_ keys: [String], cache: String = "c", registeredAt: Int64 = 0) async throws {
    let record = EntryRecord(sizeBytes: 5, registeredAtMilliseconds: registeredAt, ttlMilliseconds: 3_600_000)
    for part in keys.parts(of: keys.count <= 10 ? 1 : Limits.maxJournalChunkItems) {
      let names = part.map { EntryName(cache: cache, key: Bytes($0)) }
      let puts = names.map { Operation.put(PutRequest(layout.record($0), record.encoded())) }
      guard case .done(_, let revision) = try await store.commit([Transition(operations: puts)])[0] else {
        throw TestFailure(description: "the records are not written")
      }
      let candidates = names.map { name in
        var candidate = EvictionCandidate(
          entry: name, record: record, recordRevision: revision, reason: .expired, form: .single)
        (candidate.idleMilliseconds, candidate.decidedAtMilliseconds) = (9_000, registeredAt)
        return candidate
      }
      // A trim may move the head meanwhile.
      while try await store.commit(JournalPlanner(layout: layout).evictions(candidates, after: head(), appendID: 2))
        == nil
      {}
    }
  }

  /// The evictions that have a record.
  func records() async throws -> [UInt64: EntryRecord] {
    try await store.all(.prefix(layout.allRecords)).records.reduce(into: [:]) { records, stored in
      let record = try EntryRecord(decoding: stored.value)
      if case .evicting(let sequence, _) = record.state { records[sequence] = record }
    }
  }

  func due() async throws -> Set<UInt64> { Set(try await records().keys) }

  func record(of name: String) async throws -> SubscriberRecord? {
    try await store.get([layout.subscriber(name)])[0].map { try SubscriberRecord(decoding: $0.value) }
  }
}

/// A sidecar that delivers events and trims the journal, with its socket in a temporary folder. It evicts nothing.
struct EventTestServer {
  let backend: EventTestBackend
  let sidecar: Sidecar
  let server = WireServer(group: MultiThreadedEventLoopGroup.singleton, logger: quietLogger)
  let directory: TemporaryDirectory
  private let running: Task<Void, Never>

  var hub: EventHub { sidecar.hub }
  var socket: String { directory.path + "/events.sock" }

  static func start(
    _ given: EventTestBackend? = nil, in directory: TemporaryDirectory = TemporaryDirectory(),
    policy: String = "c:ttl=1h",
    _ adjust: (inout StreamOutlet.Timing) -> Void = { _ in }
  ) async throws -> EventTestServer {
    let backend = if let given { given } else { try await EventTestBackend() }
    let sidecar = try await Sidecar.open([policy], on: backend.node.makeStore()) { setup in
      setup.nodeName = "n1"
      adjust(&setup.streamTiming)
    }
    sidecar.metrics.setEvictor(true)
    let revision = backend.node.read { $0.keyspace.revision }
    let running = Task {
      async let serving: Void = sidecar.hub.run()
      // Only a cancellation ends this watch.
      try? await sidecar.journal.follow(from: revision)
      await serving
    }
    let result = EventTestServer(backend: backend, sidecar: sidecar, directory: directory, running: running)
    try await EventSocket.listen(sidecar.hub, on: result.server, path: result.socket)
    return result
  }

  /// Returns when the sidecar knows of the evictions.
  func evict(_ keys: [String], cache: String = "c", registeredAt: Int64 = 0) async throws {
    try await backend.evict(keys, cache: cache, registeredAt: registeredAt)
    try await sidecar.journal.catchUp()
  }

  func stop() async {
    await server.stop(grace: .milliseconds(10))
    running.cancel()
    await running.value
  }

  func nc(reads: Bool = true) throws -> TestProcess { try TestProcess.start("nc", ["-U", socket], reads: reads) }

  func curl(_ arguments: [String]) throws -> TestProcess {
    try TestProcess.start("curl", ["-sN", "--unix-socket", socket] + arguments)
  }
}
