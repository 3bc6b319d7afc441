import DeliveryCore
import HostSupport
import Primitives

/// The janitor's reports and questions to the sidecar, and the times at which it sent them, on a monotonic clock.
struct JanitorConversation {
  /// The time between two reports on the directory and the disk.
  static let reportMilliseconds: Int64 = 2_000
  /// The time between two questions for live entries.
  static let questionMilliseconds: Int64 = 1_000
  /// The same while no eviction waits for the answer.
  static let idleQuestionMilliseconds: Int64 = 4_000
  /// The time between two extensions of waiting events. It is shorter than `ackwait` (a minute), so that they are not
  /// delivered again.
  static let prolongMilliseconds: Int64 = 20_000
  static let reminderMilliseconds: Int64 = 3_600_000
  /// The number of live entries whose files are looked for at a time.
  static let sampleSize = 16

  var isSubscribed = false
  /// Parked evictions are requested once in each run, because the flags may have changed.
  var hasCalledBack = false
  var toldAt: Int64?
  var askedAt: Int64?
  var prolongedAt: Int64?
  var explainedAt: Int64?
  var lookedAgainAt: Int64?
  /// When the sidecar was last asked about hits on what is in the trash.
  var askedForHitsAt: Int64?
  /// A live entry whose file was not found.
  var missingKey: Bytes?
  /// The number of reports without a question that have not been answered yet.
  var plainAnswersDue = 0

  func isDue(_ last: Int64?, _ interval: Int64, at now: Int64) -> Bool { last.map { now - $0 >= interval } ?? true }
}

/// Finds out whether the janitor's directory is the cache's. Until this is known, events wait without an answer, so
/// that no eviction is lost. They continue as soon as a file of the cache is found.
extension Janitor {
  /// What a directory of unknown size is taken to hold, so that they are evicted one by one.
  private static let unknownInodes: Int64 = 1 << 30

  /// A subscription has begun: events without an answer are delivered again.
  mutating func begin(_ reply: inout JanitorReply) {
    (open, busy) = ([:], [:])
    if conversation.hasCalledBack { keeper?.compareSoon() }
    conversation.isSubscribed = true
    conversation.plainAnswersDue = 0
    conversation.toldAt = nil
    conversation.askedAt = nil
    if !conversation.hasCalledBack { callBack(&reply) }
  }

  /// Called when the connection is lost.
  package mutating func disconnected() { conversation.isSubscribed = false }

  private mutating func callBack(_ reply: inout JanitorReply) {
    conversation.hasCalledBack = true
    reply.line { $0.member("op", "kick") }
  }

  /// Returns the lines to send. Must be called several times a second.
  package mutating func tend(at now: Int64 = monotonicMilliseconds()) -> [UInt8] {
    guard !options.isDryRun, conversation.isSubscribed else { return [] }
    var reply = JanitorReply()
    lookAgain(&reply, now)
    if conversation.isDue(conversation.toldAt, JanitorConversation.reportMilliseconds, at: now) {
      if refreshDirectory() == nil, let key = openEntryWithFile { noteProof(key, &reply, now) }
      if !open.isEmpty, evidence.fits(at: now) { reconsider(&reply, now) }
      tell(&reply, now)
    }
    if open.isEmpty {
      conversation.prolongedAt = now
    } else if conversation.isDue(conversation.prolongedAt, JanitorConversation.prolongMilliseconds, at: now) {
      conversation.prolongedAt = now
      for sequence in open.keys.sorted() { reply.say("wip", sequence) }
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
    for case .eviction(let event) in open.values {
      if let components = try? rules.layout.components(of: event.entry.key),
        directory.holds(components, asDirectory: rules.hasDirectories)
      {
        return event.entry.key
      }
    }
    return nil
  }

  /// Reports on the directory and the disk. Also asks for live entries while nothing proves that the directory is the
  /// cache's.
  private mutating func tell(_ reply: inout JanitorReply, _ now: Int64) {
    conversation.toldAt = now
    var told = JanitorReport(cache: options.cache, root: directory.path, layout: rules.layout.description)
    told.found = Int64(totals.found)
    told.absent = Int64(totals.absent)
    told.waiting = Int64(open.count)
    switch evidence.state {
    case .unknown: break
    case .fits: told.fits = true
    case .misses: told.fits = false
    }
    told.disk = directory.disk(trash: trash, inodesPerEntry: keeper?.inodesPerEntry ?? Self.unknownInodes)
    let interval = open.isEmpty ? JanitorConversation.idleQuestionMilliseconds : 0
    let asks = !evidence.fits(at: now) && conversation.isDue(conversation.askedAt, interval, at: now)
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
    let found = keys.first { key in
      guard let components = try? rules.layout.components(of: key) else { return false }
      return directory.holds(components, asDirectory: rules.hasDirectories)
    }
    if let found {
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
    callBack(&reply)
  }

  /// Opens the directory again if it was replaced. Returns a description of the error, or nil if the directory can be
  /// used.
  mutating func refreshDirectory() -> String? {
    if directory.isCurrent { return nil }
    do throws(JanitorError) {
      if keeper?.options.adopts == true, let reason = FolderGuard.refusal(of: options.folder) {
        throw .unsuitable(directory.path, reason)
      }
      try work(in: CacheDirectory(path: directory.path, isReadOnly: options.isDryRun))
      return nil
    } catch {
      return error.description
    }
  }

  private mutating func explain(_ now: Int64) {
    conversation.explainedAt = now
    report(misplacement)
  }

  /// Says where a file should be, and names one that exists.
  package var misplacement: String {
    var text = "no file of this cache is where --root '\(directory.path)' and --layout '\(rules.layout)' lead"
    if let key = exampleOfAbsence, let components = try? rules.layout.components(of: key) {
      text += ": the entry \(key) should be \(shown(components))"
    }
    text += firstFile.map { "; a file that is there: \($0)" } ?? "; the folder is empty"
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

  private var firstFile: String? {
    guard let walk = try? CacheWalk(path: directory.path, report: { _ in }) else { return nil }
    while let file = walk.next() {
      if !ProgramFiles.standard.leavesOut(file.components) { return shown(file.components) }
    }
    return nil
  }

  private func shown(_ components: [[UInt8]]) -> String {
    ([directory.path] + components.map { String(decoding: $0, as: UTF8.self) }).joined(separator: "/")
  }
}
