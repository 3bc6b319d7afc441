import AdapterCore
import DeliveryCore
import EngineAPI
import HostSupport
import JanitorCore
import Janitors
import Primitives
import SidecarCore
import SpaceRule

/// Removes evicted images and volumes through the engine's API, one at a time, so that it hears of each use in between.
///
/// What has to stay is vetoed. While the engine is away, evictions wait.
struct EngineJanitor: JanitorStore {
  /// What has chosen an entry for its removal.
  enum Cause {
    case eviction(EvictionReason)
    case ownPlan(SpaceLimit)
  }

  enum Outcome {
    case removed
    /// It is needed after all.
    case kept
    /// The engine has answered with an error.
    case failed
  }

  /// No event tells that another program fills the disk.
  private static let diskPollMilliseconds: Int64 = 2_000

  let subscription = (suffix: "", inflight: 1_024)
  private(set) var totals = JanitorTotals()
  private let cache: String
  let monitor: EngineMonitor
  private var waiting: [EvictEvent] = []
  var buildCache: BuildCacheKeeper
  /// The `EngineMonitor.marksVersion` that the ledger of space has.
  var weighedVersion: Int?
  /// The last plan has further victims.
  var isInPlan = false
  var syncs = Interval()
  /// Whether the last report has shown a short disk; nil once the build cache has been told.
  private var hasReportedShortage: Bool?
  private var hasPruned = false

  init(cache: String, _ monitor: EngineMonitor) {
    self.cache = cache
    self.monitor = monitor
    buildCache = BuildCacheKeeper(monitor)
  }

  var hasUrgentWork: Bool {
    let hasRemovals = !waiting.isEmpty || monitor.space.status.hasUrgentWork
    return hasRemovals && monitor.isHearing || hasReportedShortage == true
  }

  var unanswered: [UInt64] { waiting.map(\.sequence) }
  var hasUnanswered: Bool { !waiting.isEmpty }
  var isCalm: Bool { waiting.isEmpty }

  var sleepMilliseconds: Int64? {
    let hasFloor = monitor.policy.freeSpace ?? monitor.policy.freeInodes != nil
    return min(
      monitor.idleMilliseconds, hasFloor || monitor.space.status.needsAttention ? Self.diskPollMilliseconds : .max)
  }

  var summary: String {
    var parts = [
      "removed \(Figures.count(totals.freed, "entry")); the disk has gained \(Figures.bytes(totals.freedBytes))"
    ]
    let prunedBytes = buildCache.prunedBytes
    if prunedBytes > 0 { parts.append("pruned \(Figures.bytes(prunedBytes)) of build cache") }
    if totals.newer > 0 { parts.append("\(totals.newer) left alone") }
    if totals.refused > 0 { parts.append("\(totals.refused) refused by the container engine") }
    return parts.joined(separator: ", ")
  }

  mutating func keepHouse() {
    monitor.tick()
    if let isShort = hasReportedShortage.take(), !monitor.space.status.isDeciding {
      buildCache.noteDisk(isShort: isShort)
    }
    if waiting.isEmpty, !isInPlan, buildCache.pruneWhatIsDue() { hasPruned = true }
    keepSpace()
  }

  mutating func begin(epoch: UInt32, isFirst: Bool) { waiting = [] }

  mutating func evict(_ events: [EvictEvent], _ reply: inout JanitorReply, at now: Int64) {
    let known = Set(unanswered)
    waiting += events.filter { !known.contains($0.sequence) }
  }

  mutating func cancel(_ cancel: CancelledEviction, _ reply: inout JanitorReply, at now: Int64) {
    waiting.removeAll { $0.sequence == cancel.evictionSequence }
    reply.acknowledge([cancel.sequence])
  }

  mutating func work(_ reply: inout JanitorReply, at now: Int64) {
    if let event = waiting.first, monitor.isHearing {
      let isAnswered = monitor.attempt { () throws(EngineMonitor.Failure) in try answer(event, &reply) }
      if !isAnswered { reply.say("nak", event.sequence, why: "the container engine or the store does not answer") }
      waiting.removeFirst()
      reply.wantsReport = waiting.isEmpty
    }
    if exchange(&hasPruned, with: false) { reply.wantsReport = true }
  }

  // MARK: One eviction

  private mutating func answer(_ event: EvictEvent, _ reply: inout JanitorReply) throws(EngineMonitor.Failure) {
    try monitor.catchUpForRemoval()
    let key = event.entry.key
    // A use has cancelled the eviction, and the message is on its way.
    guard try monitor.askSidecar(.living([key])).entries.isEmpty else { return reply.acknowledge([event.sequence]) }
    let decision = monitor.ledger.decide(
      event, obstacles: monitor.obstacles(isForSpace: event.reason == .size), due: try dueDependents(of: key),
      ttlMilliseconds: monitor.policy.ttlMilliseconds, at: wallMilliseconds())
    switch decision {
    case .absent:
      totals.absent += 1
      reply.acknowledge([event.sequence])
    case .keep(let obstacle):
      totals.newer += 1
      monitor.control.report("left alone, \(obstacle.text): \(key)")
      reply.say("keep", event.sequence)
    case .remove(let things):
      switch try remove(things, for: .eviction(event.reason)) {
      case .removed:
        totals.found += 1
        if event.reason == .size { monitor.wantPrune(afterRemovalOfIdleMilliseconds: event.idleMilliseconds) }
        reply.acknowledgeGone([event.sequence])
      case .failed where event.reason != .size:
        reply.say("nak", event.sequence, why: "the removal has failed")
        // The sidecar parks an event after many tries, and the engine may be mended later than that.
        reply.requestParkedEvents()
      // A limit would count on the space of an eviction that waits, and choose nothing else.
      case .failed, .kept: reply.say("keep", event.sequence)
      }
    }
  }

  private func dueDependents(of key: Bytes) throws(EngineMonitor.Failure) -> Set<String> {
    var due: Set<String> = []
    for part in monitor.ledger.dependentKeys(of: key.text ?? "").map({ Bytes($0) }).parts(of: JanitorRequest.maxKeys) {
      due.formUnion(
        try monitor.askSidecar(.entriesWithKeys(Array(part))).entries.filter(\.isDue).compactMap(\.key.text))
    }
    return due
  }

  /// Returns what has become of the last of them.
  mutating func remove(_ things: [EngineLedger.Thing], for cause: Cause) throws(EngineMonitor.Failure) -> Outcome {
    // An event may be older than the decision, and arrive after it.
    let knownUses = monitor.ledger.usedAt
    let freeBefore = freeBytes
    defer { totals.freedBytes += max(0, freeBytes - freeBefore) }
    for (place, thing) in things.enumerated() {
      // Each use of a dependent is a use of the last.
      try monitor.catchUp(isUrgent: true)
      let left = Array(things[place...])
      guard left.allSatisfy({ monitor.ledger.usedAt[$0] == knownUses[$0] }) else { return .kept }
      guard !monitor.lacksRoomToRemove else { return .kept }
      let name = monitor.ledger.name(of: thing)
      let bytes = monitor.ledger.entries[name]?.sizeBytes ?? 0
      let attemptedAt = wallMilliseconds()
      do throws(EngineMonitor.Failure) {
        switch try remove(thing, called: name, unless: { [monitor] in monitor.hasNewUse(of: left) }) {
        case .done: break
        case .overtaken: return .kept
        case .mounted: return noteRefusal(of: thing, reason: "it is mounted")
        }
      } catch {
        guard case .engine(let failure) = error, failure.isAnswer else { throw error }
        if failure.isConflict { return noteRefusal(of: thing, reason: failure.description) }
        monitor.noteFailedRemoval(of: left, failure, begunAt: attemptedAt)
        return .failed
      }
      totals.freed += 1
      monitor.ledger.noteRemoved(thing, isEvicted: thing == things.last)
      switch cause {
      case .ownPlan(let limit): monitor.space.noteOwnDeletion(of: Bytes(name), bytes: bytes, under: limit)
      case .eviction(.size): monitor.space.note(.deletedForSpace(bytes: bytes), about: Bytes(name))
      case .eviction: monitor.space.note(.gone, about: Bytes(name))
      }
    }
    return .removed
  }

  private mutating func noteRefusal(of thing: EngineLedger.Thing, reason: String) -> Outcome {
    totals.refused += 1
    monitor.refusals[thing] = reason
    monitor.control.report("left alone, \(reason): \(monitor.ledger.name(of: thing))")
    return .kept
  }

  private func remove(_ thing: EngineLedger.Thing, called name: String, unless isUsed: @escaping () -> Bool)
    throws(EngineMonitor.Failure) -> ImageRemoval.Result
  {
    switch thing {
    case .volume(let volume):
      if isUsed() { return .overtaken }
      try monitor.ask { try $0.remove(volume: volume) }
      return .done
    case .image(let id):
      let ledger = monitor.ledger
      guard let image = ledger.family.images[id] else { return .done }
      // The engines take a name from an image that a container has, as long as another name is left.
      let containers = image.names.count > 1 ? try monitor.ask { try $0.containers() } : []
      if containers.flatMap(ledger.things(of:)).contains(thing) { return .overtaken }
      return try monitor.ask { client in
        let removal = ImageRemoval(
          client: client, image: image, ignoresMount: ledger.wasMountedByContainer(id), isUsed: isUsed,
          report: monitor.control.report)
        return try removal.perform(key: name)
      }
    }
  }

  // MARK: The disk

  private var freeBytes: Int64 { monitor.session?.disk?.measure()?.freeBytes ?? 0 }

  mutating func makeReport(_ reply: inout JanitorReply, at now: Int64) -> JanitorReport? {
    var told = JanitorReport(cache: cache, root: monitor.address.description, layout: "{key}")
    told.found = Int64(totals.found)
    told.absent = Int64(totals.absent)
    // Without an engine, the other caches of the disk have to make the room.
    told.fits = monitor.isHearing ? true : nil
    told.disk = monitor.session?.disk?.measure()
    told.isAboveHardMark = monitor.space.status.isAboveHardMark
    told.duty = monitor.space.status.duty
    hasReportedShortage = told.disk?.isShort(under: monitor.policy) == true
    return told
  }
}
