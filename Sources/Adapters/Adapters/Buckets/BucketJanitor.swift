import AdapterCore
import DeliveryCore
import HostSupport
import Janitors
import Primitives
import SidecarCore
import Synchronization

/// Handles the messages of the event stream for a cache in a bucket. `BucketSweep` decides, `BucketJobs` talks to the
/// store, and this connects both with the sidecar.
struct BucketJanitor: EvictionWorker {
  /// Many unanswered events are neighbours in the bucket, which one listing shows.
  let subscription = (suffix: "-s3", inflight: 10_000)
  private let options: JanitorProgram
  private let layout: JanitorLayout
  private let place: BucketPlace
  private let jobs: BucketJobs
  /// Nil unless the janitor follows an access log.
  private let clearance: LogClearance?
  private let report: (String) -> Void
  private var sweep: BucketSweep
  private var conversation = JanitorConversation()
  private var refused = 0
  /// The search for objects of live entries is under way.
  private var isProving = false
  /// An object below the prefix that is not the cache's, for messages.
  private var other: Bytes?

  init(
    _ options: JanitorProgram, _ layout: JanitorLayout, client: BucketClient, clearance: LogClearance? = nil,
    report: @escaping (String) -> Void
  ) {
    (self.options, self.layout) = (options, layout)
    place = client.place
    jobs = BucketJobs(client, clearance: clearance)
    self.clearance = clearance
    self.report = report
    sweep = BucketSweep(emptiedAtMilliseconds: options.emptiedAtMilliseconds, isDryRun: options.isDryRun)
  }

  var isBusy: Bool { sweep.isBusy }

  // MARK: Messages

  mutating func take(_ messages: [ReceivedMessage], at now: Int64) -> [UInt8] {
    var reply = JanitorReply()
    for message in messages {
      switch message {
      case .hello:
        sweep.restart()
        conversation.begin(&reply)
      case .evict(let events): for event in events { take(event, &reply, now) }
      case .cancel(let sequence, let of, let entry, _): cancel(sequence, of, entry, &reply, now)
      case .other(_, let sequence): if let sequence { reply.acknowledge([sequence]) }
      case .gap(let first): report("the journal starts at \(first): older evictions are no longer delivered")
      case .failure(let code, let text, let sequences): take(code, text, sequences, &reply)
      case .live(let keys): prove(keys, now)
      case .ok, .heartbeat: break
      }
    }
    return options.isDryRun ? [] : reply.bytes()
  }

  private mutating func take(_ event: EvictEvent, _ reply: inout JanitorReply, _ now: Int64) {
    guard event.entry.cache == options.cache else { return reply.acknowledge([event.sequence]) }
    do throws(JanitorLayout.Refusal) {
      sweep.take(
        event, object: try layout.object(of: event.entry.key, in: place), at: now, wall: wallMilliseconds())
    } catch {
      refused += 1
      report("refused: \(event.entry.key): \(error)")
      reply.say("term", event.sequence, why: error.description)
    }
  }

  private mutating func cancel(
    _ sequence: UInt64, _ of: UInt64, _ entry: EntryName, _ reply: inout JanitorReply, _ now: Int64
  ) {
    guard entry.cache == options.cache, let object = try? layout.object(of: entry.key, in: place) else {
      return reply.acknowledge([sequence])
    }
    say(sweep.cancel(sequence, of: of, entry, object: object, at: now), &reply)
  }

  /// A stale acknowledgement belongs to an entry that lives again; its cancel follows. A stale veto came too late.
  private func take(_ code: String, _ message: String, _ sequences: [UInt64], _ reply: inout JanitorReply) {
    let isStale = code == EventErrorCode.stale.rawValue
    if isStale { reply.acknowledge(sequences) }
    if !isStale || options.isVerbose { report("\(code): \(message)") }
  }

  mutating func disconnected() { conversation.isSubscribed = false }

  // MARK: Work

  mutating func tend(at now: Int64) -> [UInt8] {
    var reply = JanitorReply()
    for result in jobs.takeResults() { take(result, &reply, now) }
    guard conversation.isSubscribed else { return [] }
    if let clearance { sweep.reportedUntilMilliseconds = clearance.readAtMilliseconds.load(ordering: .acquiring) }
    while let job = sweep.nextJob(at: now) { jobs.start(job) }
    guard !options.isDryRun else { return [] }
    for sequence in sweep.prolong(at: now) { reply.say("wip", sequence) }
    if conversation.isDue(conversation.toldAt, JanitorConversation.reportMilliseconds, at: now) { tell(&reply, now) }
    return reply.bytes()
  }

  private mutating func take(_ result: BucketJobs.Result, _ reply: inout JanitorReply, _ now: Int64) {
    switch result {
    case .looked(let id, let look):
      let (outputs, deletion) = sweep.looked(id, look, at: now)
      say(outputs, &reply)
      if let deletion { jobs.start(deletion) }
    case .deleted(let id, let outcomes): say(sweep.deleted(id, outcomes, at: now), &reply)
    case .failed(let id, let reason):
      isProving = false
      say(sweep.failed(id, reason, at: now), &reply)
    case .proved(let id, let found, let count, let other):
      isProving = false
      self.other = other
      let (outputs, isMisplaced) = sweep.proved(id, found: found, ofLiving: count, at: now)
      say(outputs, &reply)
      if isMisplaced { report(misplacement) }
    }
  }

  private func say(_ outputs: [BucketSweep.Output], _ reply: inout JanitorReply) {
    for output in outputs {
      switch output {
      case .acknowledge(let sequence): reply.acknowledge([sequence])
      case .gone(let sequence): reply.acknowledgeGone([sequence])
      case .keep(let sequence): reply.say("keep", sequence)
      case .callBack: reply.line { $0.member("op", "kick") }
      case .report(let line): report(line)
      case .detail(let line): if options.isVerbose || options.isDryRun { report(line) }
      }
    }
  }

  /// There is no trash: an object is deleted at once.
  mutating func keepHouse(now: Int64) {}

  // MARK: Whether this is the cache's bucket

  /// Reports what was found. Also asks for live entries while nothing proves that the bucket is the cache's.
  private mutating func tell(_ reply: inout JanitorReply, _ now: Int64) {
    conversation.toldAt = now
    var told = JanitorReport(cache: options.cache, root: place.description, layout: layout.description)
    told.found = Int64(sweep.totals.found)
    told.absent = Int64(sweep.totals.absent)
    told.hidden = Int64(sweep.totals.hidden)
    told.waiting = Int64(sweep.doubtedCount)
    switch sweep.evidence.state {
    case .unknown: break
    case .fits: told.fits = true
    case .misses: told.fits = false
    }
    let interval = sweep.doubtedCount == 0 ? JanitorConversation.idleQuestionMilliseconds : 0
    let asks =
      !sweep.evidence.fits(at: now) && !isProving && conversation.isDue(conversation.askedAt, interval, at: now)
    if asks { conversation.askedAt = now }
    reply.line { writer in
      writer.member("op", "stat")
      writer.object("janitor") { told.encode(into: &$0) }
      if asks { writer.member("live", JanitorConversation.sampleSize) }
    }
  }

  /// Looks for the objects of live entries, and for one that is in doubt: the bucket may have been filled again.
  private mutating func prove(_ keys: [Bytes], _ now: Int64) {
    conversation.missingKey = keys.first
    var objects = keys.compactMap { try? layout.object(of: $0, in: place) }
    if let doubted = sweep.doubted { objects.append(doubted.object) }
    guard !isProving, let job = sweep.proof(objects, at: now) else { return }
    isProving = true
    jobs.start(job)
  }

  var misplacement: String {
    var text = "no object of this cache is where --s3 '\(place)' and --layout '\(layout)' lead"
    let missing = sweep.doubted?.entry.key ?? conversation.missingKey
    if let missing, let object = try? layout.object(of: missing, in: place) {
      text += ": the entry \(missing) should be s3://\(place.bucket)/\(object)"
    }
    text += other.map { "; an object that is there: s3://\(place.bucket)/\($0)" } ?? "; there is no object at all"
    return text + ". Nothing is acknowledged until one is found: correct the flags. If somebody has emptied the cache, "
      + "start the janitor once with --emptied"
  }

  // MARK: Totals

  var totals: Janitor.Totals {
    var totals = Janitor.Totals()
    totals.found = sweep.totals.found
    (totals.moved, totals.movedBytes) = (sweep.totals.deleted, sweep.totals.deletedBytes)
    if !options.isDryRun { (totals.freed, totals.freedBytes) = (sweep.totals.deleted, sweep.totals.deletedBytes) }
    totals.absent = sweep.totals.absent
    totals.newer = sweep.totals.newer
    totals.refused = refused
    return totals
  }

  var summary: String {
    let totals = sweep.totals
    var parts = [
      options.isDryRun
        ? "would delete \(Figures.count(totals.deleted, "object")), \(Figures.bytes(totals.deletedBytes))"
        : "freed \(Figures.bytes(totals.deletedBytes)) in \(Figures.count(totals.deleted, "object"))"
    ]
    for (count, what) in [
      (totals.absent, "absent"), (sweep.openCount, "under way"), (totals.newer, "left alone (newer)"),
      (refused, "refused"), (totals.hidden, "deleted, but kept as old versions"),
    ] where count > 0 {
      parts.append("\(count) \(what)")
    }
    return parts.joined(separator: ", ")
  }
}

extension JanitorLayout {
  /// The most bytes that S3 permits in a key.
  private static let maxObjectKeyBytes = 1_024

  /// The object of a key.
  func object(of key: Bytes, in place: BucketPlace) throws(Refusal) -> Bytes {
    let path = try components(of: key).joined(separator: [UInt8(ascii: "/")])
    let object = Bytes(Array(place.prefix.utf8) + path)
    guard object.text != nil else { throw Refusal(description: "the key is not UTF-8, as keys of objects are") }
    guard object.count <= Self.maxObjectKeyBytes else {
      throw Refusal(description: "the object's key would have more than \(Self.maxObjectKeyBytes) bytes")
    }
    return object
  }
}
