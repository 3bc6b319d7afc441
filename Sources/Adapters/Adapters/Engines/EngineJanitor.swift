import AdapterCore
import DeliveryCore
import EngineAPI
import HostSupport
import Janitors
import Primitives
import SidecarCore

/// Removes evicted images and volumes through the engine's API, one at a time, so that it hears of each use in between.
///
/// What has to stay is vetoed. While the engine is away, evictions wait.
struct EngineJanitor: EvictionWorker {
  /// No event tells that another program fills the disk.
  private static let diskPollMilliseconds: Int64 = 2_000

  let subscription = (suffix: "", inflight: 1_024)
  let isBusy = false
  let misplacement = ""
  private(set) var totals = Janitor.Totals()
  private let cache: String
  private let monitor: EngineMonitor
  private var conversation = JanitorConversation()
  private var waiting: [EvictEvent] = []
  private var buildCache: BuildCacheKeeper

  init(cache: String, _ monitor: EngineMonitor) {
    self.cache = cache
    self.monitor = monitor
    buildCache = BuildCacheKeeper(monitor)
  }

  var hasUrgentWork: Bool { !waiting.isEmpty && monitor.isHearing }

  var sleep: (wakeup: Wakeup, milliseconds: Int64)? {
    guard isSettled else { return nil }
    let hasFloor = monitor.policy.freeSpace ?? monitor.policy.freeInodes != nil
    return (monitor.host.link.wakeup, min(monitor.idleMilliseconds, hasFloor ? Self.diskPollMilliseconds : .max))
  }

  /// The sidecar knows how far the janitor has come.
  private var isSettled: Bool { waiting.isEmpty && conversation.reportsSinceEvent > 1 }

  var summary: String {
    var parts = [
      "removed \(Figures.count(totals.freed, "entry")); the disk has gained \(Figures.bytes(totals.freedBytes))"
    ]
    let prunedBytes = buildCache.prunedBytes
    if prunedBytes > 0 { parts.append("pruned \(Figures.bytes(prunedBytes)) of build cache") }
    if totals.newer > 0 { parts.append("\(totals.newer) left alone") }
    if totals.refused > 0 { parts.append("\(totals.refused) refused by the engine") }
    return parts.joined(separator: ", ")
  }

  mutating func keepHouse(now: Int64) { monitor.tick() }

  mutating func disconnected() { conversation.isSubscribed = false }

  mutating func take(_ messages: [ReceivedMessage], at now: Int64) -> [UInt8] {
    var reply = JanitorReply()
    for message in messages {
      switch message {
      case .hello:
        waiting = []
        conversation.begin(&reply)
      case .evict(let events):
        let known = Set(waiting.map(\.sequence))
        waiting += events.filter { $0.entry.cache == cache && !known.contains($0.sequence) }
        reply.acknowledge(events.filter { $0.entry.cache != cache }.map(\.sequence))
      case .cancel(let sequence, let of, _, _):
        waiting.removeAll { $0.sequence == of }
        reply.acknowledge([sequence])
      case .other(_, let sequence): if let sequence { reply.acknowledge([sequence]) }
      case .gap(let first):
        monitor.control.report("the journal starts at \(first): older evictions are no longer delivered")
      // A veto has come too late. The next comparison finds the image again.
      case .failure(EventErrorCode.stale.rawValue, _, let sequences): reply.acknowledge(sequences)
      case .failure(let code, let message, _): monitor.control.report("\(code): \(message)")
      case .ok, .heartbeat, .live: continue
      }
      conversation.reportsSinceEvent = 0
    }
    return reply.bytes()
  }

  mutating func tend(at now: Int64) -> [UInt8] {
    guard conversation.isSubscribed else { return [] }
    var reply = JanitorReply()
    if let event = waiting.first, monitor.isHearing {
      let isAnswered = monitor.attempt { () throws(EngineMonitor.Failure) in try answer(event, &reply) }
      if !isAnswered { reply.say("nak", event.sequence, why: "the engine or the store does not answer") }
      waiting.removeFirst()
      if waiting.isEmpty { conversation.toldAt = nil }
    }
    if waiting.isEmpty {
      conversation.prolongedAt = now
      if buildCache.pruneWhatIsDue() { conversation.toldAt = nil }
    } else if conversation.isDue(conversation.prolongedAt, JanitorConversation.prolongMilliseconds, at: now) {
      conversation.prolongedAt = now
      for event in waiting { reply.say("wip", event.sequence) }
    }
    // The report has to follow the answers, or the disk would be judged before they count.
    var bytes = reply.bytes()
    if conversation.isDue(conversation.toldAt, JanitorConversation.reportMilliseconds, at: now) {
      bytes += tell(at: now)
    }
    return bytes
  }

  // MARK: One eviction

  private mutating func answer(_ event: EvictEvent, _ reply: inout JanitorReply) throws(EngineMonitor.Failure) {
    try monitor.catchUp(isUrgent: true)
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
      guard try remove(things, for: event) else { return reply.say("keep", event.sequence) }
      totals.found += 1
      if event.reason == .size { monitor.pruning.noteEvictionForSpace(idleMilliseconds: event.idleMilliseconds) }
      reply.acknowledgeGone([event.sequence])
    }
  }

  private func dueDependents(of key: Bytes) throws(EngineMonitor.Failure) -> Set<String> {
    var due: Set<String> = []
    for part in monitor.ledger.dependentKeys(of: key.text ?? "").map({ Bytes($0) }).parts(of: FolderRequest.maxKeys) {
      due.formUnion(
        try monitor.askSidecar(.entriesWithKeys(Array(part))).entries.filter(\.isDue).compactMap(\.key.text))
    }
    return due
  }

  /// Returns false if the last of them stays.
  private mutating func remove(_ things: [EngineLedger.Thing], for event: EvictEvent) throws(EngineMonitor.Failure)
    -> Bool
  {
    let begunAt = wallMilliseconds()
    let freeBefore = freeBytes
    defer { totals.freedBytes += max(0, freeBytes - freeBefore) }
    for thing in things {
      // Each use of a dependent is a use of the last.
      try monitor.catchUp(isUrgent: true)
      guard !things.contains(where: { monitor.ledger.usedAt[$0] ?? 0 >= begunAt }) else { return false }
      let name = monitor.ledger.name(of: thing)
      do throws(EngineMonitor.Failure) {
        guard try remove(thing, called: name) else { return false }
      } catch {
        guard case .engine(let failure) = error, case .refused = failure else { throw error }
        totals.refused += 1
        monitor.refusals[thing] = failure.description
        monitor.control.report("left alone, \(failure): \(name)")
        return false
      }
      totals.freed += 1
      monitor.ledger.noteRemoved(thing, isEvicted: thing == things.last)
    }
    return true
  }

  private func remove(_ thing: EngineLedger.Thing, called name: String) throws(EngineMonitor.Failure) -> Bool {
    switch thing {
    case .volume(let volume):
      try monitor.ask { try $0.remove(volume: volume) }
      return true
    case .image(let id):
      guard let image = monitor.ledger.family.images[id] else { return true }
      // The engines take a name from an image that a container has, as long as another name is left.
      if image.names.count > 1, try monitor.ask({ try $0.containers() }).contains(where: { $0.image == id }) {
        return false
      }
      return try monitor.ask { try $0.remove(image, key: name, report: monitor.control.report) }
    }
  }

  // MARK: The disk

  private var freeBytes: Int64 { monitor.session?.disk?.measure()?.freeBytes ?? 0 }

  private mutating func tell(at now: Int64) -> [UInt8] {
    conversation.toldAt = now
    var told = JanitorReport(cache: cache, root: monitor.address.description, layout: "{key}")
    told.found = Int64(totals.found)
    told.absent = Int64(totals.absent)
    // Without an engine, the other caches of the disk have to make the room.
    told.fits = monitor.isHearing ? true : nil
    told.disk = monitor.session?.disk?.measure()
    let isShort = told.disk?.isShort(under: monitor.policy) == true
    monitor.pruning.noteDisk(isShort: isShort, ttlMilliseconds: monitor.policy.ttlMilliseconds, at: now)
    defer { buildCache.noteDisk(isShort: isShort) }
    if isSettled {
      _ = monitor.host.take(told)
      return []
    }
    // Only a report on the socket keeps its place behind the acknowledgements.
    conversation.reportsSinceEvent = waiting.isEmpty ? conversation.reportsSinceEvent + 1 : 0
    var reply = JanitorReply()
    reply.line { writer in
      writer.member("op", "stat")
      writer.object("janitor") { told.encode(into: &$0) }
    }
    return reply.bytes()
  }
}
