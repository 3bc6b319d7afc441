import CacheSidecar
import DeliveryCore
import EmbeddedStore
import Keyspace
import Logging
import Primitives
import SidecarCore
import SidecarServer
import Testing

/// An opened sidecar on a virtual node.
struct EntryFixture {
  let node: VirtualNode
  let store: NodeStore
  let sidecar: Sidecar
  let links = ShareLinks()
  let layout = StoreLayout()

  init(
    _ flags: String..., node: VirtualNode = VirtualNode(), hearer: Hearer = "sidecar",
    adjust: (inout Sidecar.Setup) -> Void = { _ in }
  ) async throws {
    self.node = node
    store = node.makeStore()
    sidecar = try await Sidecar.open(flags.isEmpty ? ["c:ttl=10s,window=1s,jitter=0"] : flags, on: store) { setup in
      (setup.clock, setup.hearer) = (node.clock, hearer)
      adjust(&setup)
    }
  }

  var cache: SidecarCache { sidecar.caches["c"]! }

  func entry(_ key: Bytes) -> EntryName { EntryName(cache: "c", key: key) }

  func perform(_ requests: [(key: Bytes, request: EntryRequest)]) async -> [EntryOutcome?] {
    await sidecar.perform(requests, in: cache, hook: .batch).map { try? $0.get() }
  }

  func hit(_ key: Bytes) async -> EntryOutcome? { await perform([(key, .hit)])[0] }

  func register(_ key: Bytes, size: Int64? = nil) async -> EntryOutcome? {
    await perform([(key, .register(EntryRegistration(sizeBytes: size)))])[0]
  }

  func evict(_ key: Bytes) async -> EntryOutcome? { await perform([(key, .evict)])[0] }

  /// Registers an entry with references, and returns once these have been touched too.
  func refer(_ key: Bytes, to refs: [Bytes]) async throws {
    try await sidecar.renewingRefs(Set(refs).subtracting([key]).count) {
      #expect(await perform([(key, .register(EntryRegistration(refs: refs)))])[0] != nil)
    }
  }

  func record(_ key: Bytes) async throws -> EntryRecord? { try await sidecar.entry(key, in: cache)?.record }

  func journal() async throws -> [(sequence: UInt64, item: JournalItem)] {
    try await sidecar.journal.items(from: 1, limit: 1_000_000)
  }

  func acknowledge(_ sequence: UInt64, _ key: Bytes, generation: UInt64 = 1, isLast: Bool, gone: Bool = false)
    async throws -> AcknowledgementRule.Verdict
  {
    try await sidecar.committer.settle(
      [
        Acknowledgement(
          sequence: sequence, entry: entry(key), generation: generation, isLast: isLast, blobIsGone: gone)
      ], rosterRevision: 0, cursors: []
    ).verdicts[0]
  }
}

let quietLogger = {
  var logger = Logger(label: "test")
  logger.logLevel = .critical
  return logger
}()

extension Sidecar {
  static func open(
    _ flags: [String], on store: any SidecarStore, adjust: (inout Setup) -> Void = { _ in }
  ) async throws -> Sidecar {
    var setup = Setup(policies: try flags.map { try CachePolicy(flag: $0) })
    // No heartbeats: tests compare the next line.
    setup.streamTiming.heartbeatMilliseconds = 3_600_000
    adjust(&setup)
    return try await open(setup, on: store, logger: quietLogger)
  }

  /// Evicts the entries that wait on their leases, as `run` does all the time.
  func evictDue() async throws {
    try await (context.store as? NodeStore)?.takeDue { due async throws(SidecarStoreError) in try await self.evict(due)
    }
  }

  /// Evicts all that is due, and counts the entries.
  func scan() async throws {
    try await evictDue()
    try await recount()
  }

  /// Returns once this many entries have been touched because entries that `work` hits refer to them. A hit does not
  /// wait for these renewals. They would count as uses at a later time.
  func renewingRefs(_ count: Int, _ work: () async -> Void) async throws {
    func touches() -> Int { Int(metrics.snapshot.touches.values.reduce(0, +)) }
    let before = touches()
    await work()
    try await eventually("\(count) renewals of what is referred to") { touches() == before + count }
  }
}

extension JournalPlanner.Evictions {
  /// The append, followed by the change of each entry.
  var transitions: [Transition] {
    let lead = Transition(comparisons: append.comparisons, operations: append.operations)
    return switch changes {
    case .each(let changes):
      [lead] + changes.map { Transition(comparisons: $0.comparisons, operations: $0.operations) }
    case .inBulk(let request): [lead] + request.transitions
    }
  }
}
