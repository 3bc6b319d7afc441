import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Checks the format version of the sidecar's keys, and raises it when all sidecars can read the present one. From then on
/// records have their last use, and older sidecars refuse to start.
final class FormatKeeper: Sendable {
  private static let lookMilliseconds: Int64 = 1_000
  /// After the last older sidecar was replaced, there is a way back for this long.
  private static let agreementMilliseconds: Int64 = 30_000
  /// A sidecar that has stopped is waited for this long, because it may be an older one that restarts.
  private static let awaitedMilliseconds: Int64 = 600_000

  private let context: SidecarContext
  private let hearing: HearingKeeper
  /// Whether no sidecar had used the prefix before this one began.
  private let isNew = Atomic(false)
  private let agreedSince = Mutex<Int64?>(nil)

  init(context: SidecarContext, hearing: HearingKeeper) {
    self.context = context
    self.hearing = hearing
  }

  /// Refuses a later format. Must be called before anything is written.
  func open() async throws(SidecarStoreError) {
    let found = try await context.store.get([context.layout.format, context.layout.journalHead])
    if found[1] == nil { isNew.store(true, ordering: .relaxed) }
    let version = found[0]?.value ?? StoreLayout.pairsVersion
    guard [StoreLayout.pairsVersion, StoreLayout.singlesVersion, StoreLayout.formatVersion].contains(version) else {
      throw .refused(
        "what is stored under \(context.layout.prefix) has format version \(version), this program reads up to version "
          + "\(StoreLayout.formatVersion): use the program that wrote it, or a later one")
    }
    if version == StoreLayout.formatVersion { context.hasPresentFormat.store(true, ordering: .relaxed) }
  }

  /// Gives a new prefix the present format before the first request.
  func beginIfNew() async throws(SidecarStoreError) { if isNew.load(ordering: .relaxed) { try await look() } }

  /// Runs until the format is the present one, or until something fails.
  func run() async throws {
    while !context.storesUse {
      try await look()
      try await context.clock.sleep(Self.lookMilliseconds)
    }
  }

  func look() async throws(SidecarStoreError) {
    guard !context.storesUse, context.store.canStoreUse else { return }
    let key = context.layout.format
    let stored = try await context.store.get([key])[0]
    if stored?.value != StoreLayout.formatVersion {
      guard try await isAgreed() else { return }
      let raising = Transition(
        comparisons: [.isAt(key, revision: stored?.modRevision ?? 0)],
        operations: [.put(PutRequest(key, StoreLayout.formatVersion))])
      guard try await context.store.commit([raising])[0].revision != nil else { return }
    }
    context.hasPresentFormat.store(true, ordering: .relaxed)
  }

  /// Every running sidecar is a candidate for evictor. Only those of the present version write their names there.
  private func isAgreed() async throws(SidecarStoreError) -> Bool {
    let candidates = try await context.store.all(.prefix(context.layout.allCandidates)).records.map(\.value)
    let others = try await hearing.otherSidecars(aliveWithinMilliseconds: Self.awaitedMilliseconds)
    let areAllPresent = !candidates.contains(where: \.isEmpty) && others.allSatisfy { candidates.contains(Bytes($0)) }
    let wait = others.isEmpty || isNew.load(ordering: .relaxed) ? 0 : Self.agreementMilliseconds
    let now = context.clock.monotonicMilliseconds()
    return agreedSince.withLock { since in
      since = areAllPresent ? since ?? now : nil
      return since.map { now - $0 >= wait } ?? false
    }
  }
}
