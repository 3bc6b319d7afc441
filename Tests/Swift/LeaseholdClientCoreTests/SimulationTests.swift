import LeaseholdClientCore
import Primitives
import Testing

/// A server whose tasks advance one step at a time, in a random order, beside a model of the sidecar.
private final class World {
  struct Blob {
    /// The step of its upload, which is also its size.
    var version: Int
    var lastHit = 0
  }

  enum Deleter {
    case idle
    case claimed(DeletionOrder)
    case looked(DeletionOrder, Blob?)
    case confirmed(DeletionOrder, Blob?)
    case deleting(DeletionOrder)
    case deleted(DeletionOrder)

    var order: DeletionOrder? {
      switch self {
      case .idle: nil
      case .claimed(let order), .looked(let order, _), .confirmed(let order, _): order
      case .deleting(let order), .deleted(let order): order
      }
    }
  }

  enum Sender {
    case idle
    case answering(CacheState.Round)
    case looking(CacheState.Round)
    case reporting(CacheState.Round)
  }

  static let keys = (0..<5).map { Bytes("k\($0)") }
  static let stepsPerSecond = 200
  /// The timers of the rounds run faster than the wall clock, so that there are kicks.
  static let millisecondsPerStep = 500
  static let deletionsAtOnce = 3
  /// A chain, a cycle, and a key whose refs are unknown.
  static let refs: [Bytes: [Bytes]] = ["k0": ["k1"], "k1": ["k2", "k3"], "k2": [], "k3": ["k1"]]

  var random: SeededGenerator
  var state: CacheState
  var sidecar = ModelSidecar()
  var disk: [Bytes: Blob] = [:]
  var step = 0
  var hasFaults = true
  /// One more than the state may keep busy.
  var deleters = Array(repeating: Deleter.idle, count: deletionsAtOnce + 1)
  var sender = Sender.idle
  var uploads: [(key: Bytes, isWritten: Bool)] = []
  /// Readers that have opened a blob, and have not called `hit` yet.
  var readers: [Bytes] = []
  var listing: [(key: Bytes, size: Int)]?
  var stepOfEviction: [UInt64: Int] = [:]
  /// The keys that the server has deleted by itself since their last upload. No other client reports a hit on them.
  var withdrawn: Set<Bytes> = []
  var deletions = 0
  var violations: [String] = []

  init(seed: UInt64) {
    random = SeededGenerator(seed: seed)
    var bounds = CacheState.Bounds()
    bounds.backlogBytes = seed.isMultiple(of: 2) ? 150 : 10_000
    bounds.filterBytes = 8
    bounds.batchKeys = 3
    bounds.deletionsAtOnce = Self.deletionsAtOnce
    state = CacheState(bounds)
  }

  func fails() -> Bool { hasFaults && Int.random(in: 0..<8, using: &random) == 0 }

  func evict(_ key: Bytes, isExplicit: Bool) {
    let seconds = Int64(step / Self.stepsPerSecond)
    guard let number = sidecar.evict(key, refs: Self.refs[key], isExplicit: isExplicit, at: seconds) else { return }
    stepOfEviction[number] = step
  }

  func disturb() {
    step += 1
    let key = Self.keys.randomElement(using: &random)!
    switch Int.random(in: 0..<40, using: &random) {
    case 0 where state.beginUpload(key): uploads.append((key, false))
    case 1...2 where disk[key] != nil: readers.append(key)
    case 3...6: evict(key, isExplicit: false)
    case 7: evict(key, isExplicit: true)
    case 8 where !withdrawn.contains(key): sidecar.rescue(key, byHit: true)
    case 9 where Int.random(in: 0..<3, using: &random) == 0:
      disk[key] = nil
      withdrawn.insert(key)
      _ = state.noteDeletion(of: key)
    default: break
    }
  }

  func advance() {
    step += 1
    switch Int.random(in: 0..<14, using: &random) {
    case 0: advanceUpload()
    case 1: advanceReader()
    case 2: advanceListing()
    case 3 where fails(): state.loseSubscription()
    case 3: state.receive(sidecar.unanswered.sorted { $0.key < $1.key }.map(\.value))
    case 4...6: sender = next(sender)
    default:
      let place = Int.random(in: deleters.indices, using: &random)
      deleters[place] = next(deleters[place])
    }
  }

  private func advanceUpload() {
    guard let upload = uploads.popLast() else { return }
    if upload.isWritten || fails() { return state.endUpload(upload.key, isStored: upload.isWritten) }
    disk[upload.key] = Blob(version: step)
    withdrawn.remove(upload.key)
    uploads.insert((upload.key, true), at: 0)
  }

  private func advanceReader() {
    guard let key = readers.popLast() else { return }
    state.hit(key)
    disk[key]?.lastHit = step
  }

  private func advanceListing() {
    if let blob = listing?.last, !fails() {
      if state.adopt(blob.key, size: blob.size) { listing?.removeLast() }
    } else if let rest = listing.take() {
      state.endListing(isComplete: rest.isEmpty)
    } else if state.needsListing, readers.isEmpty {
      state.beginListing(atMilliseconds: 0)
      listing = Self.keys.compactMap { key in disk[key].map { (key, $0.version) } }
    }
  }

  private func next(_ sender: Sender) -> Sender {
    var unsent: CacheState.Round
    switch sender {
    case .idle: return .answering(state.beginRound(atMilliseconds: Int64(step * Self.millisecondsPerStep)))
    case .answering(let round):
      unsent = round
      guard deliver({ for answer in round.answers { sidecar.take(answer) } }) else { break }
      unsent.answers = []
      return .looking(unsent)
    case .looking(var round):
      round.deletions.removeAll { disk[$0] != nil }
      round.reports.removeAll { $0.needsLook && disk[$0.key] == nil }
      for (place, report) in round.reports.enumerated() where report.needsLook {
        round.reports[place].size = disk[report.key]!.version
      }
      return .reporting(round)
    case .reporting(let round):
      unsent = round
      if deliver({ round.deletions.forEach(reportDeletion) }) { unsent.deletions = [] }
      if deliver({ for report in round.reports { sidecar.take(report) } }) { unsent.reports = [] }
    }
    state.endRound(unsent: unsent, refused: [])
    return .idle
  }

  private func reportDeletion(of key: Bytes) {
    guard sidecar.entries[key]?.eviction == nil else { return }
    evict(key, isExplicit: true)
    // The reported blob is gone, so any blob that this eviction deletes is a newer one.
    if let order = sidecar.entries[key]?.eviction { stepOfEviction[order.eviction] = 0 }
  }

  /// Either the request or its answer may be lost.
  private func deliver(_ call: () -> Void) -> Bool {
    if fails() { return false }
    call()
    return !fails()
  }

  private func next(_ deleter: Deleter) -> Deleter {
    switch deleter {
    case .idle:
      guard let order = state.claimOrder() else { break }
      checkClaim(order)
      return .claimed(order)
    case .claimed(let order): return .looked(order, disk[order.key])
    case .looked(let order, _) where fails(): state.finish(order, .unconfirmed)
    case .looked(let order, let blob):
      if sidecar.isDue(order) { return .confirmed(order, blob) }
      state.finish(order, .stale)
    case .confirmed(let order, let blob):
      guard state.decide(order, writtenSeconds: blob.map { Int64($0.version / Self.stepsPerSecond) }) else { break }
      if !order.isExplicit { check(disk[order.key]?.lastHit, isBefore: order, "hit") }
      return .deleting(order)
    case .deleting(let order) where fails(): state.finish(order, .failed)
    case .deleting(let order):
      check(disk.removeValue(forKey: order.key)?.version, isBefore: order, "upload")
      deletions += 1
      return .deleted(order)
    case .deleted(let order): state.finish(order, .deleted(bytes: 1))
    }
    return .idle
  }

  private func checkClaim(_ order: DeletionOrder) {
    let others = deleters.compactMap(\.order)
    if others.count == Self.deletionsAtOnce { violations.append("step \(step): too many deletions") }
    for other in others {
      let isReferrer = other.eviction < order.eviction && other.refs?.contains(order.key) != false
      if isReferrer || other.key == order.key { violations.append("step \(step): \(order.key) overtakes \(other.key)") }
    }
  }

  private func check(_ use: Int?, isBefore order: DeletionOrder, _ kind: String) {
    guard let use, use > stepOfEviction[order.eviction]! else { return }
    violations.append("step \(step): \(order.key) is deleted after its \(kind) at step \(use)")
  }

  /// Lets all tasks end their work.
  func settle() {
    hasFaults = false
    var calmSteps = 0
    for _ in 0..<20_000 where calmSteps < 100 {
      advance()
      let hasRequests = !uploads.isEmpty || !readers.isEmpty
      let hasReports = state.hasNews || state.needsListing || listing != nil
      calmSteps = hasRequests || hasReports || !sidecar.unanswered.isEmpty ? 0 : calmSteps + 1
    }
    hasFaults = true
  }
}

@Suite("Leased cache: random orders") struct LeasedCacheSimulationTests {
  @Test("What is used stays, what is idle goes, and the entries equal the store, in any order of steps and losses")
  func randomOrders() throws {
    var deletions = 0
    for seed in UInt64(1)...100 {
      let world = World(seed: seed)
      for _ in 0..<5 {
        for _ in 0..<400 {
          world.disturb()
          world.advance()
        }
        world.settle()
        try #require(world.violations == [], "seed \(seed)")
        try #require(world.sidecar.unanswered.isEmpty, "seed \(seed)")
        try #require(world.sidecar.entries.mapValues(\.size) == world.disk.mapValues(\.version), "seed \(seed)")
      }
      deletions += world.deletions
      for key in World.keys { world.evict(key, isExplicit: false) }
      world.settle()
      try #require(world.disk.isEmpty && world.sidecar.entries.isEmpty, "seed \(seed)")
    }
    #expect(deletions > 500, "deletions race with the other steps at all")
  }
}
