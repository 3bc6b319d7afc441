import CacheToolsCore
import DeliveryCore
import HostSupport
import Primitives
import SidecarCore

/// Handles the messages of the event stream for a janitor. `JanitorConnection` has the connection.
///
/// An eviction moves the file into the trash, and is answered with `ack`. The file is unlinked after the grace period. A
/// `cancel` within that period puts it back. After a crash between the move and the `ack`, the event is delivered again,
/// and the file is found in the trash.
///
/// The file may be absent because another program has deleted it, or because `--root` or `--layout` is wrong.
/// `RootEvidence` decides which it is. Until it can, the event waits without an answer (`Janitor+Doubts.swift`).
///
/// If the last look (`Janitor+LastLook.swift`) finds a use that nobody has reported, the janitor leaves the file alone and
/// vetoes the eviction, because a file without an entry would never be deleted. If it is too late for a veto, the janitor
/// acknowledges the event, and the next hit creates a new entry.
package struct Janitor {
  package struct Options: Sendable {
    package var cache: String
    package var folder: FolderSettings
    /// The wall time at which the cache was emptied by other means. Entries registered before need not have a file.
    package var emptiedAtMilliseconds: Int64?
    /// Whether this janitor empties the trash of earlier runs.
    package var takesLeftovers = true
    package var isVerbose = false

    package init(cache: String, _ folder: FolderSettings) { (self.cache, self.folder) = (cache, folder) }

    var isDryRun: Bool { folder.isDryRun }
  }

  package struct Totals: Hashable, Sendable {
    /// The number of evicted entries whose files existed.
    package var found = 0
    package var moved = 0
    package var movedBytes: Int64 = 0
    package var freed = 0
    package var freedBytes: Int64 = 0
    package var absent = 0
    package var newer = 0
    package var restored = 0
    package var refused = 0
    package var failed = 0
    package var folders = 0
  }

  /// An event that has not been answered yet.
  enum Open {
    case eviction(EvictEvent)
    case cancel(of: UInt64, EntryName)
  }

  package let options: Options
  package internal(set) var totals = Totals()
  var directory: CacheDirectory
  let rules: FolderRules
  let keeper: FolderKeeper?
  let lastLook: LastLook
  let report: (String) -> Void
  var evidence: RootEvidence
  /// Events whose files are absent, while nothing shows that the janitor looks in the right place.
  var open: [UInt64: Open] = [:]
  /// Evictions of entries that are busy, with the time of the first look.
  var busy: [UInt64: (event: EvictEvent, since: Int64)] = [:]
  var conversation = JanitorConversation()
  var trash: TrashQueue
  /// What could not be deleted from the trash, and when to try again.
  var undeleted: [(item: TrashQueue.Item, notBefore: Int64)] = []
  var folders: EmptiedFolders
  /// The free space that the cache's policy asks for, as the sidecar has last said.
  private(set) var floorBytes: Int64 = 0
  /// More in the trash is due than the last round has deleted.
  var hasDueTrash = false
  /// The journal's epoch, which is part of the names in the trash.
  private var epoch: UInt32 = 0

  /// Takes over the files that earlier runs have left in the trash. `report` prints one line.
  package init(
    _ options: Options, directory: CacheDirectory, keeper: FolderKeeper? = nil, report: @escaping (String) -> Void
  ) throws(JanitorError) {
    (self.options, self.directory, self.keeper, self.report) = (options, directory, keeper, report)
    rules = try FolderRules(options.folder)
    lastLook = keeper?.lastLook ?? LastLook(options.folder)
    evidence = RootEvidence(
      emptiedAtMilliseconds: options.emptiedAtMilliseconds, isCertain: keeper != nil && options.folder.kernel != .off)
    trash = TrashQueue(options.takesLeftovers ? try directory.leftovers() : [])
    folders = EmptiedFolders(in: directory)
  }

  /// Returns the answers to these messages: lines to send, each with its LF. `now` is in milliseconds on a monotonic
  /// clock.
  package mutating func take(_ messages: [ReceivedMessage], at now: Int64 = monotonicMilliseconds()) -> [UInt8] {
    var reply = JanitorReply()
    let trouble = refreshDirectory()
    keeper?.catchUp()
    for message in messages {
      switch message {
      case .hello(let hello):
        epoch = hello.epoch
        begin(&reply)
      case .evict(let events):
        for event in events {
          if let trouble { fail(event, trouble, &reply) } else { remove(event, &reply, now) }
        }
      case .cancel(let sequence, let of, let entry, _): restore(entry, of: of, &reply, sequence: sequence, now)
      case .other(_, let sequence): if let sequence { reply.acknowledge([sequence]) }
      case .gap(let first): report("the journal starts at \(first): older evictions are no longer delivered")
      case .failure(let code, let message, let sequences): take(code, message, sequences, &reply)
      case .live(let keys): look(for: keys, &reply, now)
      case .ok("stat", let floor):
        floorBytes = floor ?? 0
        takePlainAnswer(&reply, now)
      case .ok, .heartbeat: break
      }
    }
    guard !options.isDryRun else { return [] }
    if !open.isEmpty { resolve(&reply, now) }
    return reply.bytes()
  }

  private func take(_ code: String, _ message: String, _ sequences: [UInt64], _ reply: inout JanitorReply) {
    // The acknowledgement was stale: the cancel puts the file back, whether it has arrived yet or not. Or a veto came
    // too late. In both cases, nothing else can be done about the event.
    let isStale = code == EventErrorCode.stale.rawValue
    if isStale { reply.acknowledge(sequences) }
    guard !isStale || options.isVerbose else { return }
    report(
      "\(code): \(message)" + (sequences.isEmpty ? "" : " (\(sequences.map(String.init).joined(separator: ", ")))"))
  }

  /// Looks for the files again. Those that are found are deleted, and those that are still absent count as deleted.
  mutating func reconsider(_ reply: inout JanitorReply, _ now: Int64) {
    let all = open
    open = [:]
    for (sequence, event) in all.sorted(by: { $0.key < $1.key }) {
      switch event {
      case .eviction(let event): remove(event, &reply, now)
      case .cancel(let of, let entry): restore(entry, of: of, &reply, sequence: sequence, now)
      }
    }
  }

  private func trashName(_ sequence: UInt64) -> String { "\(String(epoch, radix: 16))-\(sequence)" }

  // MARK: One eviction

  mutating func remove(_ event: EvictEvent, _ reply: inout JanitorReply, _ now: Int64) {
    // The subscription is for one cache only. Events of other caches need no action.
    guard event.entry.cache == options.cache else { return reply.acknowledge([event.sequence]) }
    let components: [[UInt8]]
    do throws(JanitorLayout.Refusal) {
      components = try rules.layout.components(of: event.entry.key)
    } catch {
      return refuse(event, error.description, &reply)
    }
    let name = trashName(event.sequence)
    let busySince = busy.removeValue(forKey: event.sequence)?.since ?? now
    switch removeUnlessUsed(components, as: name, for: event) {
    case .moved(let bytes, let inodes):
      noteFound(event.entry.key, &reply, now)
      noteMoved(
        components,
        TrashQueue.Item(
          name: name, bytes: bytes, inodes: inodes, movedAtMilliseconds: wallMilliseconds(),
          key: event.reason.isForDisuse ? event.entry.key : nil))
      if !event.reason.isForDisuse { trash.forget(event.entry.key) }
      say("\(options.isDryRun ? "would delete" : "deleted") \(event.entry.key) (\(bytes) bytes, \(event.reason.text))")
      reply.acknowledge([event.sequence])
    case .unlinked(let bytes):
      noteFound(event.entry.key, &reply, now)
      totals.freed += 1
      totals.freedBytes += bytes
      say("deleted \(event.entry.key) (\(bytes) bytes, \(event.reason.text)) without grace, because the disk is full")
      reply.acknowledge([event.sequence])
    case .absent where directory.hasTrashed(name):
      noteFound(event.entry.key, &reply, now)
      reply.acknowledge([event.sequence])
    case .absent where !options.isDryRun && evidence.verdict(onAbsent: event, at: now) == .undecided:
      open[event.sequence] = .eviction(event)
    case .absent:
      totals.absent += 1
      say("absent \(event.entry.key)")
      reply.acknowledge([event.sequence])
    // An eviction for size does not wait: the next entry can go in its place.
    case .busy where event.reason != .size && now - busySince < busyPatienceMilliseconds:
      busy[event.sequence] = (event, busySince)
    case .leftOut(let why):
      report("left alone, \(why): \(event.entry.key)")
      reply.acknowledge([event.sequence])
    case .used, .busy:
      noteFound(event.entry.key, &reply, now)
      totals.newer += 1
      report("left alone, used since the last report: \(event.entry.key)")
      reply.say("keep", event.sequence)
    case .refused(let why): refuse(event, why, &reply)
    case .failed(let why): fail(event, why, &reply)
    }
  }

  private mutating func noteMoved(_ components: [[UInt8]], _ item: TrashQueue.Item) {
    totals.moved += 1
    totals.movedBytes += item.bytes
    guard !options.isDryRun else { return }
    trash.add(item)
    if options.folder.keepsFolders || rules.layout.keepsFolders || rules.hasDirectories { return }
    folders.note(components.dropLast(), in: directory, now: item.movedAtMilliseconds)
  }

  private mutating func refuse(_ event: EvictEvent, _ why: String, _ reply: inout JanitorReply) {
    totals.refused += 1
    report("refused: \(event.entry.key): \(why)")
    reply.say("term", event.sequence, why: why)
  }

  private mutating func fail(_ event: EvictEvent, _ why: String, _ reply: inout JanitorReply) {
    totals.failed += 1
    report("not deleted, will be tried again: \(event.entry.key): \(why)")
    reply.say("nak", event.sequence, why: why)
  }

  func say(_ line: @autoclosure () -> String) {
    if options.isVerbose || options.isDryRun { report(line()) }
  }

  // MARK: One cancel

  private mutating func restore(
    _ entry: EntryName, of: UInt64, _ reply: inout JanitorReply, sequence: UInt64, _ now: Int64
  ) {
    // An event that was still waiting has not deleted anything.
    let wasOpen = open.removeValue(forKey: of) != nil || busy.removeValue(forKey: of) != nil
    guard !options.isDryRun, !wasOpen, entry.cache == options.cache,
      let components = try? rules.layout.components(of: entry.key)
    else { return reply.acknowledge([sequence]) }
    let name = trashName(of)
    switch directory.restore(components, from: name) {
    case .restored:
      totals.restored += 1
      trash.remove(name)
      say("restored \(entry.key)")
    case .notInTrash:
      if !directory.hasFile(components) {
        guard evidence.fits(at: now) else {
          open[sequence] = .cancel(of: of, entry)
          return
        }
        sayGone(entry, of, &reply)
      }
    case .replaced:
      trash.add(trash.remove(name) ?? TrashQueue.Item(name: name, bytes: 0, movedAtMilliseconds: wallMilliseconds()))
      trash.forget(entry.key)
      say("not restored, a newer file is there: \(entry.key)")
    case .failed(let why):
      // Its grace does not end while it is owed.
      trash.remove(name)
      totals.failed += 1
      report("not restored, will be tried again: \(entry.key): \(why)")
      return reply.say("nak", sequence, why: why)
    }
    reply.acknowledge([sequence])
  }

  /// Reports that the blob of a revived entry has already been unlinked, because the cancel came after the grace
  /// period.
  private func sayGone(_ entry: EntryName, _ sequence: UInt64, _ reply: inout JanitorReply) {
    report("cancelled too late, the file is gone: \(entry.key)")
    reply.acknowledgeGone([sequence])
  }

  /// Continues in another directory that has taken the place of the opened one.
  mutating func work(in other: CacheDirectory) throws(JanitorError) {
    trash = TrashQueue(options.takesLeftovers ? try other.leftovers() : [])
    folders = EmptiedFolders(in: other)
    directory = other
  }

  /// Sums up in one line what has been done so far.
  package var summary: String {
    var parts =
      options.isDryRun
      ? ["would delete \(totals.moved) files, \(totals.movedBytes) bytes"]
      : ["freed \(totals.freedBytes) bytes in \(totals.freed) files"]
    if trash.count > 0 { parts.append("\(trash.bytes) bytes in \(trash.count) files wait in the trash") }
    for (count, what) in [
      (totals.absent, "absent"), (open.count, "not acknowledged (no file of this cache is found)"),
      (totals.newer, "left alone (newer)"), (totals.restored, "restored"), (totals.refused, "refused"),
      (totals.failed, "failed"),
    ] where count > 0 {
      parts.append("\(count) \(what)")
    }
    return parts.joined(separator: ", ")
  }
}
