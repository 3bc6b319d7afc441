import AdapterCore
import DeliveryCore
import FolderCore
import HostSupport
import Janitors
import Primitives
import SidecarCore
import SpaceRule

/// What the limits on space will remove from an engine at once, beside the folders on its disk.
struct EngineForecast {
  /// The keys of the entries that go, the least recently used first.
  private(set) var victims: [String] = []
  private(set) var prunedBytes: Int64 = 0
  /// See `SpaceForecast.Outcome`.
  private(set) var lackingBytes: Int64?
  private let cache: String
  private let joint: JointPreview
  private var store: SpacePlan.Store
  private var candidates: [(key: String, candidate: SpaceCandidate)] = []
  private var buildCache: [BuildCache.Record] = []
  private let nowMilliseconds = wallMilliseconds()
  private var hasOutcome = false

  init(_ monitor: EngineMonitor, _ joint: JointPreview) throws(EngineMonitor.Failure) {
    let policy = monitor.policy
    cache = policy.name
    self.joint = joint
    store = SpaceForecast.store(under: policy)
    let uses = try monitor.usesForSpace()
    for (key, entry) in monitor.ledger.entries {
      // The hash orders images of the same second as it does in `SpaceLedger`.
      let rank = UseOrder.Rank(usedMilliseconds: uses[Bytes(key)] ?? nowMilliseconds, name: pathHash(Array(key.utf8)))
      let gain = UseOrder.Gain(folderBytes: entry.sizeBytes, diskBytes: entry.sizeBytes)
      let candidate = SpaceCandidate(rank, gain, isPinned: false, isUndeletable: monitor.stuckKeys.contains(key))
      store.add(candidate, now: nowMilliseconds)
      candidates.append((key, candidate))
    }
    let disk = monitor.session?.disk?.measure()
    if disk?.isShort(under: policy) == true {
      buildCache = BuildCacheKeeper(monitor).prunableRecords(clockShift: nowMilliseconds - monotonicMilliseconds())
    }
    for record in buildCache { store.candidates.add(record.rank(), UseOrder.Gain(diskBytes: record.bytes)) }
    joint.add(store, of: policy, on: disk)
  }

  /// Returns false while the previews of the folders are waited for.
  mutating func takeOutcome() -> Bool {
    guard !hasOutcome else { return true }
    guard let outcome = joint.outcome(for: cache) else { return false }
    let verdict = SpaceVerdict(outcome.decision, for: store, now: nowMilliseconds)
    victims = candidates.filter { verdict.takes($0.candidate) }.sorted { $0.candidate.rank < $1.candidate.rank }.map(
      \.key)
    prunedBytes = buildCache.filter { outcome.decision.takes($0.rank()) }.reduce(0) { $0 + $1.bytes }
    lackingBytes = outcome.lackingBytes
    hasOutcome = true
    return true
  }
}
