import DeliveryCore
import FolderCore
import FolderIO
import HostSupport
import Primitives
import SidecarCore

/// Finds out whether the janitor's directory is the cache's. Until this is known, events wait without an answer, so
/// that no eviction is lost. They continue as soon as a file of the cache is found.
extension Janitor {
  /// A subscription has begun: events without an answer are delivered again.
  mutating func begin(_ reply: inout JanitorReply) {
    (open, busy) = ([:], [:])
    if conversation.hasCalledBack { monitor?.isStale = true }
    conversation.begin(&reply)
  }

  /// Called when the connection is lost.
  package mutating func disconnected() { conversation.isSubscribed = false }

  /// Returns the lines to send. Must be called several times a second.
  package mutating func tend(at now: Int64 = monotonicMilliseconds()) -> [UInt8] {
    guard !options.isDryRun, conversation.isSubscribed else { return [] }
    var reply = JanitorReply()
    lookAgain(&reply, now)
    let interval = isHurried ? FillRate.hurriedMilliseconds : JanitorConversation.reportMilliseconds
    if conversation.isDue(conversation.toldAt, interval, at: now) {
      if followRoot() == nil, let key = openEntryWithFile { noteProof(key, &reply, now) }
      if !open.isEmpty, evidence.fits(at: now) { reconsider(&reply, now) }
      tell(&reply, now)
    }
    if open.isEmpty, busy.isEmpty {
      conversation.prolongedAt = now
    } else if conversation.isDue(conversation.prolongedAt, JanitorConversation.prolongMilliseconds, at: now) {
      conversation.prolongedAt = now
      for sequence in open.keys.sorted() + busy.keys { reply.say("wip", sequence) }
    }
    if evidence.state == .misses,
      conversation.isDue(conversation.explainedAt, JanitorConversation.reminderMilliseconds, at: now)
    {
      explain(now)
    }
    return reply.bytes()
  }

  /// An entry whose file exists after all. The disk may have been mounted, or the cache restored.
  private var openEntryWithFile: Bytes? {
    for case .eviction(let event) in open.values where hasFile(event.entry.key) { return event.entry.key }
    return nil
  }

  private func hasFile(_ key: Bytes) -> Bool {
    guard let status = try? folder.root.status(layout.path(of: key)) else { return false }
    return folder.rules.knowsTools || (folder.rules.hasDirectories ? status.isFolder : status.isFile)
  }

  /// Reports on the directory and the disk. Also asks for live entries while nothing proves that the directory is the
  /// cache's.
  private mutating func tell(_ reply: inout JanitorReply, _ now: Int64) {
    conversation.toldAt = now
    var told = JanitorReport(cache: options.cache, root: folder.root.path, layout: layout.description)
    told.found = Int64(totals.found)
    told.absent = Int64(totals.absent)
    told.waiting = Int64(open.count)
    switch evidence.state {
    case .unknown: break
    case .fits: told.fits = true
    case .misses: told.fits = false
    }
    told.disk = disk
    told.keepsSpace = monitor?.ownSpace?.isInCharge == true
    let interval = open.isEmpty ? JanitorConversation.idleQuestionMilliseconds : 0
    let asks = !evidence.fits(at: now) && conversation.isDue(conversation.askedAt, interval, at: now)
    conversation.reportsSinceEvent = open.isEmpty && busy.isEmpty ? conversation.reportsSinceEvent + 1 : 0
    // Only a report on the socket keeps its place behind the acknowledgements.
    if !asks, isSettled, let host = monitor?.host { return floorBytes = host.take(told) ?? 0 }
    if asks { conversation.askedAt = now } else { conversation.plainAnswersDue += 1 }
    reply.line { writer in
      writer.member("op", "stat")
      writer.object("janitor") { told.encode(into: &$0) }
      if asks { writer.member("live", JanitorConversation.sampleSize) }
    }
  }

  /// Asks at once because events wait, but not again before the previous question could be answered.
  mutating func resolve(_ reply: inout JanitorReply, _ now: Int64) {
    if evidence.fits(at: now) { return reconsider(&reply, now) }
    let isDue = conversation.isDue(conversation.askedAt, JanitorConversation.questionMilliseconds, at: now)
    if isDue, evidence.state != .misses { tell(&reply, now) }
  }

  /// Takes the answer to a report. A sidecar that does not support the question answers it like any other report.
  mutating func takePlainAnswer(_ reply: inout JanitorReply, _ now: Int64) {
    if conversation.plainAnswersDue > 0 {
      conversation.plainAnswersDue -= 1
    } else {
      look(for: [], &reply, now)
    }
  }

  /// Checks whether any of these live entries has its file.
  mutating func look(for keys: [Bytes], _ reply: inout JanitorReply, _ now: Int64) {
    conversation.missingKey = keys.first
    if let found = keys.first(where: hasFile) {
      noteProof(found, &reply, now)
      reconsider(&reply, now)
    } else if evidence.foundNothing(ofLiving: keys.count, evictionsWait: !open.isEmpty) {
      explain(now)
    }
  }

  /// Records that the file of an evicted entry existed.
  mutating func noteFound(_ key: Bytes, _ reply: inout JanitorReply, _ now: Int64) {
    totals.found += 1
    noteProof(key, &reply, now)
  }

  private mutating func noteProof(_ key: Bytes, _ reply: inout JanitorReply, _ now: Int64) {
    guard evidence.foundFile(at: now), !options.isDryRun else { return }
    report("a file of this cache is found again (\(key)); \(open.count) evictions go on")
    conversation.explainedAt = nil
    reply.line { $0.member("op", "kick") }
  }

  private mutating func explain(_ now: Int64) {
    conversation.explainedAt = now
    report(misplacement)
  }

  /// Says where a file should be, and names one that exists.
  package var misplacement: String {
    var text = "no file of this cache is where --root '\(folder.root.path)' and --layout '\(layout)' lead"
    if let key = exampleOfAbsence, let path = try? layout.path(of: key) {
      text += ": the entry \(key) should be \(folder.root.shown(path))"
    }
    let walk = FolderWalk(folder.root, folder.rules)
    walk.sortedAfter = []
    let blob = walk.first { $0.protection == nil && !ProgramFiles.all.contains($0.path) }
    text += blob.map { "; a file that is there: \(folder.root.shown($0.path))" } ?? "; the folder is empty"
    return text + ". Nothing is acknowledged until one is found: correct the flags, or mount the disk. If somebody has "
      + "emptied the cache, start the janitor once with --emptied"
  }

  private var exampleOfAbsence: Bytes? {
    switch open.min(by: { $0.key < $1.key })?.value {
    case .eviction(let event): event.entry.key
    case .cancel(_, let entry): entry.key
    case nil: conversation.missingKey
    }
  }
}
